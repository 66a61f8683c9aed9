//! What playbooks have earned, environment by environment. Which level follows from the evidence is a
//! node's policy; the ledger sees to it that the evidence on the chain is what it has counted itself.

use super::record::Place;
use super::{Applied, Ledger, RULES_WITH_LEVELS, Row, check, limits};
use hale_model::ledger::{
    Acquire, Answer, EntryKind, History, Level, LevelChange, Refusal, Signed,
};
use hale_model::{Digest, Fence, NodeId, PlaybookName, ServiceName};
use serde::{Deserialize, Serialize};

/// A playbook on a service in one environment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Earned {
    /// The part of its history that came about there.
    history: History,
    /// The level that was signed last.
    level: Option<Level>,
}

/// As much of an intent as tells which text runs.
#[derive(Deserialize)]
struct Intent {
    plan: Plan,
}

#[derive(Deserialize)]
struct Plan {
    playbook_digest: Digest,
}

impl Ledger {
    /// The environment that a node has told.
    pub fn environment(&self, node: &NodeId) -> Option<&str> {
        self.environments.get(node).map(String::as_str)
    }

    /// How a playbook did on a service in an environment. What nodes did before they told theirs counts
    /// in each.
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

    /// The level that was signed last for a playbook on a service in an environment.
    pub fn level(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
        environment: &str,
    ) -> Option<Level> {
        let all = self.earned.get(&(playbook.clone(), service.cloned()))?;
        all.get(environment)?.level
    }

    pub(super) fn tell_environment(
        &mut self,
        node: NodeId,
        environment: String,
    ) -> Result<Applied, Refusal> {
        self.may_tell(&node, RULES_WITH_LEVELS)?;
        check::text(
            "the environment",
            &environment,
            limits::MAX_ENVIRONMENT_BYTES,
        )?;
        self.environments.insert(node, environment);
        self.touched.insert(Row::Environment(node));
        Ok(Applied::nothing())
    }

    /// Puts something down to a node's environment. False where there is no room for it: then it is not
    /// to be counted at all, or it would count everywhere.
    pub(super) fn attribute(&mut self, node: &NodeId, place: &Place, more: History) -> bool {
        let Some(environment) = self.environments.get(node).cloned() else {
            // Of one that was removed it is not known any more.
            return self.is_enrolled(node) || self.rules() < RULES_WITH_LEVELS;
        };
        let earned = self.earned_at(place, environment);
        earned.map(|e| e.history = e.history.plus(more)).is_ok()
    }

    /// In a fleet that is half changed, what the former text does earns the new one nothing.
    pub(super) fn mind_its_text(&mut self, fence: Fence, ask: &Acquire) {
        if let Some(counted) = self.edition(&ask.playbook)
            && let Ok(Intent { plan }) = serde_json::from_slice(&ask.entry.body)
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

    /// Forgets how a playbook did. Its levels stay until their loss is signed.
    pub(super) fn forget_earned(&mut self, playbook: &PlaybookName) {
        let running = self.leases().filter(|l| l.playbook == *playbook);
        for fence in running.map(|l| l.fence).collect::<Vec<_>>() {
            self.leave_uncounted(fence);
        }
        self.earned.retain(|place, all| {
            if place.0 == *playbook {
                all.retain(|_, earned| {
                    earned.history = History::default();
                    earned.level.is_some()
                });
                self.touched
                    .insert(Row::Earned(place.0.clone(), place.1.clone()));
            }
            !all.is_empty()
        });
    }

    pub(super) fn set_level(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.may_tell(&entry.signer, RULES_WITH_LEVELS)?;
        let change: LevelChange = self.read(&entry, EntryKind::Level)?;
        let (playbook, service) = (&change.playbook, change.service.as_ref());
        let signed = self.level(playbook, service, &change.environment);
        if signed == Some(change.to) {
            return Ok(Applied::nothing());
        }
        let refused = |why: &str| Err(Refusal::BadEntry(why.to_owned()));
        if self.environment(&entry.signer) != Some(&change.environment) {
            return refused("a node can only change autonomy levels in its own environment");
        }
        if self.edition(playbook) != Some(change.digest) {
            return refused("the ledger tracks a different version of this playbook");
        }
        let counted = self.history_in(playbook, service, &change.environment);
        if counted != change.evidence || signed.is_some_and(|level| level != change.from) {
            return refused("the evidence or previous level does not match the ledger");
        }
        let place = (change.playbook, change.service);
        self.earned_at(&place, change.environment)?.level = Some(change.to);
        let mut out = Applied::nothing();
        let entry = Some(self.write(Fence(0), entry, &mut out));
        out.answer = Answer::Done { entry };
        Ok(out)
    }

    fn earned_at(&mut self, place: &Place, environment: String) -> Result<&mut Earned, Refusal> {
        let full = |what: &str, limit: usize| Refusal::Full {
            what: what.into(),
            limit: limit as u64,
        };
        if self.earned.len() >= limits::MAX_HISTORIES && !self.earned.contains_key(place) {
            return Err(full("playbooks on services", limits::MAX_HISTORIES));
        }
        let all = self.earned.entry(place.clone()).or_default();
        if all.len() >= limits::MAX_ENVIRONMENTS && !all.contains_key(&environment) {
            return Err(full("environments", limits::MAX_ENVIRONMENTS));
        }
        self.touched
            .insert(Row::Earned(place.0.clone(), place.1.clone()));
        Ok(all.entry(environment).or_default())
    }
}
