//! What the ledger is told so that playbooks can earn their levels: this node's environment, their texts,
//! what became of incidents that they did not run for, and each promotion and demotion, signed.
//!
//! A node speaks when something has happened on it, never because the ledger differs: so two nodes with
//! other texts or policies do not take turns.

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

/// What is still to be told, by playbook. A node that starts has all of it to tell.
#[derive(Debug, Default)]
pub(in crate::pipeline) struct Untold {
    texts: Mutex<BTreeMap<PlaybookName, Digest>>,
    evidence: Mutex<BTreeSet<PlaybookName>>,
    more: Notify,
}

impl Untold {
    /// These have a text that the ledger may not know.
    pub(in crate::pipeline) fn texts(&self, texts: BTreeMap<PlaybookName, Digest>) {
        lock(&self.texts).extend(texts);
        self.wake();
    }

    /// These may have earned or lost a level.
    pub(in crate::pipeline) fn evidence(&self, playbooks: impl IntoIterator<Item = PlaybookName>) {
        lock(&self.evidence).extend(playbooks);
        self.wake();
    }

    /// The ledger may take now what it did not know of before.
    pub(in crate::pipeline) fn wake(&self) {
        self.more.notify_one();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Line {
    /// Looks at the levels by what this node knows of the ledger.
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

    /// Since it was decided, the playbook may have been changed or have lost its level.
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
                policy.level = "its text was changed during this incident".into();
            }
            confidence::hold_to(decision, &policy);
        }
    }

    /// Tells what is untold, for as long as the node runs.
    pub(in crate::pipeline) async fn keep_levels(self: Arc<Self>) {
        loop {
            self.untold.more.notified().await;
            while let Err(e) = self.tell_untold().await {
                tracing::debug!("levels wait for the ledger: {e}");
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

    /// What a playbook earned is of one text.
    async fn tell_texts(&self) -> Result<(), LedgerError> {
        let texts = lock(&self.untold.texts).clone();
        let unknown: Vec<_> = self.parts.consensus.read_stale(|l| {
            let is_unknown = |(name, digest): &_| l.edition(name) != Some(*digest);
            texts.clone().into_iter().filter(is_unknown).collect()
        });
        for some in unknown.chunks(MAX_EDITIONS) {
            let (node, editions) = (self.parts.key.node_id(), some.to_vec());
            self.tell(
                "which playbooks there are",
                Command::Editions { node, editions },
            )
            .await?;
        }
        lock(&self.untold.texts).retain(|name, digest| texts.get(name) != Some(digest));
        lock(&self.untold.evidence).extend(texts.into_keys());
        Ok(())
    }

    /// Where the ledger refuses since another node has added evidence meanwhile, that node signs.
    async fn sign_levels(&self, playbooks: &BTreeSet<PlaybookName>) -> Result<(), LedgerError> {
        // Outside the group a node's copy may not have what it has just written itself.
        self.parts.consensus.read(|_| ()).await?;
        let unsigned = |playbook| self.levels(|levels| levels.unsigned(playbook, now()));
        let changes: Vec<_> = playbooks.iter().flat_map(unsigned).collect();
        for change in changes {
            if let Some(entry) = self.signed(EntryKind::Level, &change)
                && self.tell("a level", Command::SetLevel { entry }).await?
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
            body.inspect_err(|e| tracing::error!("a {} can't be signed: {e}", kind.as_str()));
        Some(Signed::new(kind, body.ok()?, &self.parts.key))
    }

    /// Whether it became an entry of the chain. A refusal is final, and logged.
    pub(in crate::pipeline) async fn tell(
        &self,
        what: &str,
        command: Command,
    ) -> Result<bool, LedgerError> {
        let answer = self.parts.consensus.propose(command).await?;
        if let Answer::Refused(refusal) = &answer {
            tracing::warn!(%refusal, "the ledger does not take {what}");
        }
        Ok(matches!(answer, Answer::Done { entry: Some(_) }))
    }

    /// Reports to the ledger how incidents ended. What is not reported is not counted.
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
                Sighting::Agreed => tracing::info!(%playbook, "in shadow it was right"),
                Sighting::Disagreed => tracing::info!(%playbook, "in shadow it was wrong"),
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
                    tracing::debug!("what became of an incident is not counted: {e}");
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

    /// Remembers which playbook was chosen where it may not run alone.
    pub(in crate::pipeline) fn note_unrun(&self, incident: &Incident, decision: &Decision) {
        let chosen = decision
            .chosen()
            .filter(|_| decision.route != Route::Execute);
        let Some(playbook) = chosen.map(|m| m.playbook.clone()) else {
            return self.unrun.forget(&incident.id);
        };
        let (level, policy) = self.levels(|l| l.of(&playbook, incident.service.as_ref()));
        // What merely came first of those that do not fit says nothing of it.
        if decision.confidence.total < policy.ask {
            return self.unrun.forget(&incident.id);
        }
        self.unrun
            .chosen(incident, playbook, level == Level::Shadow);
    }
}
