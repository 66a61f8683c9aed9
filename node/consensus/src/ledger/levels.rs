//! Earned autonomy per environment. A node's policy derives a level from the evidence; the ledger
//! checks that the logged evidence matches its own counts.

use super::record::HistoryKey;
use super::{Applied, Ledger, RULES_WITH_LEVELS, Row, bad_entry, check, full, limits};
use hale_model::ledger::{Acquire, EntryKind, History, Level, LevelChange, Refusal, Signed};
use hale_model::{Digest, Fence, NodeId, PlaybookName, ServiceName};
use serde::{Deserialize, Serialize};

/// A playbook on a service in one environment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Earned {
    /// The outcomes recorded in this environment.
    history: History,
    /// The level that was signed last.
    level: Option<Level>,
}

/// The part of an intent that identifies the playbook's version.
#[derive(Deserialize)]
struct Intent {
    plan: Plan,
}

#[derive(Deserialize)]
struct Plan {
    playbook_digest: Digest,
}

impl Ledger {
    /// Returns the environment that a node has reported.
    pub fn environment(&self, node: &NodeId) -> Option<&str> {
        self.environments.get(node).map(String::as_str)
    }

    /// Returns a playbook's history for a service in an environment. Outcomes from nodes that had
    /// not reported an environment count in all of them.
    pub fn history_in(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
        environment: &str,
    ) -> History {
        let all = self.earned.get(&(playbook.clone(), service.cloned()));
        let elsewhere = all.into_iter().flatten().filter(|(e, _)| *e != environment);
        elsewhere.fold(self.history(playbook, service), |left, (_, earned)| {
            left.minus(earned.history)
        })
    }

    /// Returns the latest signed level of a playbook for a service in an environment.
    pub fn level(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
        environment: &str,
    ) -> Option<Level> {
        let all = self.earned.get(&(playbook.clone(), service.cloned()))?;
        all.get(environment)?.level
    }

    pub(super) fn set_environment(
        &mut self,
        node: NodeId,
        environment: String,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_LEVELS)?;
        check::text(
            "the environment",
            &environment,
            limits::MAX_ENVIRONMENT_BYTES,
        )?;
        self.environments.insert(node, environment);
        self.touched.insert(Row::Environment(node));
        Ok(Applied::nothing())
    }

    /// Attributes outcomes to a node's environment. Returns `false` at a size limit; the caller
    /// must then discard them, or they would count in every environment.
    pub(super) fn attribute(&mut self, node: &NodeId, key: &HistoryKey, delta: History) -> bool {
        let Some(environment) = self.environments.get(node).cloned() else {
            // The environment of a removed node is no longer known.
            return self.is_enrolled(node) || self.rules() < RULES_WITH_LEVELS;
        };
        let earned = self.earned_at(key, environment);
        earned.map(|e| e.history = e.history.plus(delta)).is_ok()
    }

    /// Keeps runs of another playbook version, as during a rollout, out of the tracked history.
    pub(super) fn exclude_if_other_version(&mut self, fence: Fence, request: &Acquire) {
        if let Some(counted) = self.edition(&request.playbook)
            && let Ok(Intent { plan }) = serde_json::from_slice(&request.entry.body)
            && plan.playbook_digest != counted
        {
            self.leave_uncounted(fence);
        }
    }

    fn leave_uncounted(&mut self, fence: Fence) {
        if self.rules() >= RULES_WITH_LEVELS {
            self.uncounted.insert(fence);
            self.touched.insert(Row::Uncounted(fence));
        }
    }

    /// Resets a playbook's history. Its levels remain until a demotion is signed.
    pub(super) fn forget_earned(&mut self, playbook: &PlaybookName) {
        let running = self.leases().filter(|l| l.playbook == *playbook);
        for fence in running.map(|l| l.fence).collect::<Vec<_>>() {
            self.leave_uncounted(fence);
        }
        self.earned.retain(|key, all| {
            if key.0 == *playbook {
                all.retain(|_, earned| {
                    earned.history = History::default();
                    earned.level.is_some()
                });
                self.touched
                    .insert(Row::Earned(key.0.clone(), key.1.clone()));
            }
            !all.is_empty()
        });
    }

    pub(super) fn set_level(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_LEVELS)?;
        let change: LevelChange = self.read(&entry, EntryKind::Level)?;
        let (playbook, service) = (&change.playbook, change.service.as_ref());
        let signed = self.level(playbook, service, &change.environment);
        if signed == Some(change.to) {
            return Ok(Applied::nothing());
        }
        if self.environment(&entry.signer) != Some(&change.environment) {
            return bad_entry("a node can only change autonomy levels in its own environment");
        }
        if self.edition(playbook) != Some(change.digest) {
            return bad_entry("the ledger tracks a different version of this playbook");
        }
        let counted = self.history_in(playbook, service, &change.environment);
        if counted != change.evidence || signed.is_some_and(|level| level != change.from) {
            return bad_entry("the evidence or previous level does not match the ledger");
        }
        let key = (change.playbook, change.service);
        self.earned_at(&key, change.environment)?.level = Some(change.to);
        Ok(self.finish(entry, Applied::nothing()))
    }

    fn earned_at(&mut self, key: &HistoryKey, environment: String) -> Result<&mut Earned, Refusal> {
        if self.earned.len() >= limits::MAX_HISTORIES && !self.earned.contains_key(key) {
            return Err(full("playbooks on services", limits::MAX_HISTORIES));
        }
        let all = self.earned.entry(key.clone()).or_default();
        if all.len() >= limits::MAX_ENVIRONMENTS && !all.contains_key(&environment) {
            return Err(full("environments", limits::MAX_ENVIRONMENTS));
        }
        self.touched
            .insert(Row::Earned(key.0.clone(), key.1.clone()));
        Ok(all.entry(environment).or_default())
    }
}
