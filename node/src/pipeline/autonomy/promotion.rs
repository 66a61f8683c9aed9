//! Reports the inputs for autonomy levels to the ledger: this node's environment, playbook digests,
//! incident outcomes, and signed promotions and demotions.
//!
//! A node reports only after a local event, never because the ledger differs from its own view.
//! Otherwise two nodes with different playbooks or policies would keep overwriting each other.

use super::shadow::Seen;
use crate::pipeline::autonomy::levels::Levels;
use crate::pipeline::ledger_events::TELL_AGAIN;
use crate::pipeline::reload::Replaced;
use crate::pipeline::{ASK, Line};
use crate::support::now;
use hale_consensus::Ledger;
use hale_consensus::ledger::{RULES_WITH_EDITIONS, RULES_WITH_LEVELS, RULES_WITH_SAFETY};
use hale_decision::confidence;
use hale_model::ledger::{
    Answer, Command, EntryKind, LedgerError, Level, MAX_EDITIONS, Sighting, Signed,
};
use hale_model::{Decision, Digest, ExecutionReport, Incident, PlaybookName, Route, canonical};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Updates that have not been reported yet, by playbook. At start-up this is every playbook.
#[derive(Debug, Default)]
pub(in crate::pipeline) struct Untold {
    texts: Mutex<BTreeMap<PlaybookName, Digest>>,
    evidence: Mutex<BTreeSet<PlaybookName>>,
    more: Notify,
}

impl Untold {
    /// Queues digests that the ledger may not have.
    pub(in crate::pipeline) fn texts(&self, texts: BTreeMap<PlaybookName, Digest>) {
        lock(&self.texts).extend(texts);
        self.wake();
    }

    /// Queues playbooks whose level may have changed.
    pub(in crate::pipeline) fn evidence(&self, playbooks: impl IntoIterator<Item = PlaybookName>) {
        lock(&self.evidence).extend(playbooks);
        self.wake();
    }

    /// Wakes the reporting task, for example after an upgrade lets the ledger accept new commands.
    pub(in crate::pipeline) fn wake(&self) {
        self.more.notify_one();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Line {
    /// Calls `view` with the levels according to the local copy of the ledger.
    pub(in crate::pipeline) fn levels<T>(&self, view: impl FnOnce(Levels<'_>) -> T) -> T {
        let (config, library) = (&self.parts.config, &*self.parts.library.now());
        self.parts.consensus.read_stale(|ledger| {
            view(Levels {
                config,
                library,
                ledger,
            })
        })
    }

    /// Lowers a decision's route if the playbook has changed or been demoted since it was made.
    pub(in crate::pipeline) fn hold_to_level(
        &self,
        incident: &Incident,
        decision: &mut Decision,
        replaced: &Replaced,
    ) {
        if let Some(chosen) = decision.chosen() {
            let (_, mut policy) =
                self.levels(|l| l.of(&chosen.playbook, incident.service.as_ref()));
            let is_newer = replaced
                .get(&chosen.playbook)
                .is_some_and(|at| *at > incident.opened_at);
            if is_newer && policy.max_route > Route::Ask {
                policy.max_route = Route::Ask;
                policy.level = "the playbook changed during this incident".into();
            }
            confidence::hold_to(decision, &policy);
        }
    }

    /// Reports pending updates for as long as the node runs.
    pub(in crate::pipeline) async fn keep_levels(self: Arc<Self>) {
        loop {
            self.untold.more.notified().await;
            while let Err(e) = self.tell_untold().await {
                tracing::debug!("failed to report autonomy updates; retrying: {e}");
                tokio::time::sleep(TELL_AGAIN).await;
            }
        }
    }

    async fn tell_untold(&self) -> Result<(), LedgerError> {
        let rules = self.parts.consensus.read(Ledger::rules).await?;
        if rules >= RULES_WITH_EDITIONS {
            self.tell_texts().await?;
        }
        if rules >= RULES_WITH_LEVELS {
            self.tell_environment().await?;
            let playbooks = std::mem::take(&mut *lock(&self.untold.evidence));
            let signed = self.sign_levels(&playbooks).await;
            signed.inspect_err(|_| self.untold.evidence(playbooks))?;
        }
        Ok(())
    }

    async fn tell_environment(&self) -> Result<(), LedgerError> {
        let node = self.parts.key.node_id();
        let environment = self.parts.config.node.environment.clone();
        let is_known = |l: &Ledger| l.environment(&node) == Some(&environment);
        if !self.parts.consensus.read_stale(is_known) {
            self.tell(
                "this node's environment",
                Command::Environment { node, environment },
            )
            .await?;
        }
        Ok(())
    }

    /// Reports playbook digests, because an earned level belongs to one revision.
    async fn tell_texts(&self) -> Result<(), LedgerError> {
        let texts = lock(&self.untold.texts).clone();
        let unknown: Vec<_> = self.parts.consensus.read_stale(|l| {
            let is_unknown = |(name, digest): &_| l.edition(name) != Some(*digest);
            texts.clone().into_iter().filter(is_unknown).collect()
        });
        for some in unknown.chunks(MAX_EDITIONS) {
            let (node, editions) = (self.parts.key.node_id(), some.to_vec());
            self.tell("the playbook digests", Command::Editions { node, editions })
                .await?;
        }
        lock(&self.untold.texts).retain(|name, digest| texts.get(name) != Some(digest));
        lock(&self.untold.evidence).extend(texts.into_keys());
        Ok(())
    }

    /// Signs level changes. If the ledger rejects one because another node has added evidence, that
    /// node signs it instead.
    async fn sign_levels(&self, playbooks: &BTreeSet<PlaybookName>) -> Result<(), LedgerError> {
        // Outside the Raft group, the local copy may lack this node's own latest writes.
        self.parts.consensus.read(|_| ()).await?;
        let unsigned = |playbook| self.levels(|levels| levels.unsigned(playbook, now()));
        let changes: Vec<_> = playbooks.iter().flat_map(unsigned).collect();
        for change in changes {
            if let Some(entry) = self.signed(EntryKind::Level, &change)
                && self
                    .tell("a level change", Command::SetLevel { entry })
                    .await?
            {
                let (from, to) = (change.from.as_str(), change.to.as_str());
                tracing::info!(playbook = %change.playbook, from, to, "{}", change.reason);
            }
        }
        Ok(())
    }

    pub(in crate::pipeline) fn signed(
        &self,
        kind: EntryKind,
        body: &impl serde::Serialize,
    ) -> Option<Signed> {
        let body = canonical::to_bytes(body);
        let body =
            body.inspect_err(|e| tracing::error!("failed to sign a {} entry: {e}", kind.as_str()));
        Some(Signed::new(kind, body.ok()?, &self.parts.key))
    }

    /// Proposes a command and returns whether it added an audit entry. A rejection is logged and
    /// not retried.
    pub(in crate::pipeline) async fn tell(
        &self,
        what: &str,
        command: Command,
    ) -> Result<bool, LedgerError> {
        let answer = self.parts.consensus.propose(command).await?;
        if let Answer::Refused(refusal) = &answer {
            tracing::warn!(%refusal, "the ledger rejected {what}");
        }
        Ok(matches!(answer, Answer::Done { entry: Some(_) }))
    }

    /// Reports incident outcomes to the ledger. A report that fails is not retried or counted.
    pub(in crate::pipeline) fn tell_seen(self: &Arc<Self>, mut seen: Vec<Seen>) {
        self.levels(|levels| {
            let is_counted = |what| match what {
                // Earlier rules count a success when its lease is closed.
                Sighting::Resolved => levels.ledger.rules() >= RULES_WITH_SAFETY,
                _ => levels.ledger.rules() >= RULES_WITH_EDITIONS,
            };
            seen.retain(|s| is_counted(s.what) && !levels.is_of_another_text(&s.playbook));
        });
        for Seen {
            playbook,
            service,
            what,
        } in seen
        {
            match what {
                Sighting::Agreed => {
                    tracing::info!(%playbook, "the shadow decision matched the remediation")
                }
                Sighting::Disagreed => {
                    tracing::info!(%playbook, "the shadow decision differed from the remediation")
                }
                Sighting::WentAway | Sighting::Resolved => {}
            }
            let command = Command::Seen {
                node: self.parts.key.node_id(),
                playbook: playbook.clone(),
                service,
                what,
            };
            let line = Arc::clone(self);
            tokio::spawn(async move {
                if let Err(e) = line.parts.consensus.propose(command).await {
                    tracing::debug!("failed to report an incident's outcome: {e}");
                }
                line.untold.evidence([playbook]);
            });
        }
    }

    /// Returns what a report adds to the playbooks' histories.
    pub(in crate::pipeline) async fn seen_in(&self, report: &ExecutionReport) -> Vec<Seen> {
        let (mut seen, id) = (self.unrun.finished(report), &report.incident.id);
        if self.resolving.finished(report) {
            let ask = |reply| hale_decision::actor::Message::Incident(id.clone(), reply);
            let incident = self.slots.decision.ask(ASK, ask).await.flatten();
            // It may have resolved during the verification.
            let resolved_at = incident.and_then(|i| i.resolved_at);
            seen.extend(resolved_at.and_then(|at| self.resolving.resolved(id, at)));
        }
        seen
    }

    /// Tracks a decision whose playbook may not run unattended.
    pub(in crate::pipeline) fn note_unrun(&self, incident: &Incident, decision: &Decision) {
        let chosen = decision
            .chosen()
            .filter(|_| decision.route != Route::Execute);
        let Some(playbook) = chosen.map(|m| m.playbook.clone()) else {
            return self.unrun.forget(&incident.id);
        };
        let (level, policy) = self.levels(|l| l.of(&playbook, incident.service.as_ref()));
        // The top candidate of a poor match is no evidence about that playbook.
        if decision.confidence.total < policy.ask {
            return self.unrun.forget(&incident.id);
        }
        self.unrun
            .chosen(incident, playbook, level == Level::Shadow);
    }
}
