//! Playbook histories: outcome counts per service, reset when the playbook's version changes.

use super::{
    Applied, Ledger, RULES_WITH_EDITIONS, RULES_WITH_SAFETY, Row, bad_entry, full, limits,
};
use hale_model::ledger::{History, Lease, MAX_EDITIONS, Refusal, Sighting};
use hale_model::{Digest, NodeId, OutcomeStatus, PlaybookName, ServiceName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A playbook and a service. `None` stands for the host itself.
pub(super) type HistoryKey = (PlaybookName, Option<ServiceName>);

/// The outcomes of a playbook's runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Outcomes {
    succeeded: u64,
    failed: u64,
    aborted: u64,
}

/// The outcomes of incidents for which the playbook was chosen but did not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Sightings {
    went_away: u64,
    agreed: u64,
    disagreed: u64,
}

impl Ledger {
    /// Returns a playbook's history for a service.
    pub fn history(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> History {
        self.history_at(&(playbook.clone(), service.cloned()))
    }

    /// Returns every recorded history.
    pub fn histories(
        &self,
    ) -> impl Iterator<Item = (&PlaybookName, Option<&ServiceName>, History)> {
        let seen_only = self.sightings.keys();
        let seen_only = seen_only.filter(|key| !self.outcomes.contains_key(*key));
        let keys = self.outcomes.keys().chain(seen_only);
        keys.map(|key| (&key.0, key.1.as_ref(), self.history_at(key)))
    }

    /// Returns the services for which a playbook has a history or a level. `None` is the host
    /// itself.
    pub fn services_of(&self, playbook: &PlaybookName) -> BTreeSet<Option<&ServiceName>> {
        let keys = keys_of(&self.outcomes, playbook)
            .chain(keys_of(&self.sightings, playbook))
            .chain(keys_of(&self.earned, playbook));
        keys.map(|key| key.1.as_ref()).collect()
    }

    /// Returns the digest of the playbook version that the history tracks, if one was reported.
    pub fn edition(&self, playbook: &PlaybookName) -> Option<Digest> {
        self.editions.get(playbook).copied()
    }

    fn history_at(&self, key: &HistoryKey) -> History {
        let ran = self.outcomes.get(key).copied().unwrap_or_default();
        let seen = self.sightings.get(key).copied().unwrap_or_default();
        History {
            succeeded: ran.succeeded,
            failed: ran.failed,
            aborted: ran.aborted,
            went_away: seen.went_away,
            agreed: seen.agreed,
            disagreed: seen.disagreed,
        }
    }

    /// Counts a run that was closed.
    pub(super) fn count(&mut self, lease: &Lease, outcome: OutcomeStatus) {
        if self.uncounted.remove(&lease.fence) {
            self.touched.insert(Row::Uncounted(lease.fence));
            return;
        }
        let mut delta = History::default();
        match outcome {
            // Its node reports when the incident has resolved.
            OutcomeStatus::Success if self.rules() >= RULES_WITH_SAFETY => return,
            OutcomeStatus::Success => delta.succeeded = 1,
            // An abandoned run did not fix the fault either.
            OutcomeStatus::Failed | OutcomeStatus::RolledBack | OutcomeStatus::Abandoned => {
                delta.failed = 1;
            }
            OutcomeStatus::Aborted => delta.aborted = 1,
            OutcomeStatus::Escalated
            | OutcomeStatus::Denied
            | OutcomeStatus::Expired
            | OutcomeStatus::SelfResolved
            | OutcomeStatus::WouldHaveRun => return,
        }
        let key = (lease.playbook.clone(), lease.service.clone());
        self.add_outcome(&lease.holder, key, delta);
    }

    fn add_outcome(&mut self, node: &NodeId, key: HistoryKey, delta: History) {
        let is_full = self.outcomes.len() >= limits::MAX_HISTORIES;
        if is_full && !self.outcomes.contains_key(&key) || !self.attribute(node, &key, delta) {
            return;
        }
        self.touched
            .insert(Row::History(key.0.clone(), key.1.clone()));
        let outcomes = self.outcomes.entry(key).or_default();
        outcomes.succeeded += delta.succeeded;
        outcomes.failed += delta.failed;
        outcomes.aborted += delta.aborted;
    }

    /// Counts the outcome of an incident for which a playbook was chosen.
    pub(super) fn record_sighting(
        &mut self,
        node: NodeId,
        key: HistoryKey,
        sighting: Sighting,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_EDITIONS)?;
        self.follow_sighting(&node, (&key.0, key.1.as_ref()), sighting);
        let mut delta = History::default();
        match sighting {
            Sighting::WentAway => delta.went_away = 1,
            Sighting::Agreed => delta.agreed = 1,
            Sighting::Disagreed => delta.disagreed = 1,
            Sighting::Relapsed => {
                self.check_sender(&node, super::RULES_WITH_RELAPSES)?;
                delta.failed = 1;
                self.add_outcome(&node, key, delta);
                return Ok(Applied::nothing());
            }
            Sighting::Resolved => {
                self.check_sender(&node, RULES_WITH_SAFETY)?;
                delta.succeeded = 1;
                self.add_outcome(&node, key, delta);
                return Ok(Applied::nothing());
            }
        }
        let is_full = self.sightings.len() >= limits::MAX_HISTORIES;
        if is_full && !self.sightings.contains_key(&key) || !self.attribute(&node, &key, delta) {
            return Ok(Applied::nothing());
        }
        let seen = self.sightings.entry(key.clone()).or_default();
        seen.went_away = seen.went_away.saturating_add(delta.went_away);
        seen.agreed = seen.agreed.saturating_add(delta.agreed);
        seen.disagreed = seen.disagreed.saturating_add(delta.disagreed);
        self.touched.insert(Row::Sightings(key.0, key.1));
        Ok(Applied::nothing())
    }

    /// Records the current playbook versions. A new version resets the playbook's history; earlier
    /// runs remain in the audit log.
    pub(super) fn set_editions(
        &mut self,
        node: NodeId,
        editions: Vec<(PlaybookName, Digest)>,
    ) -> Result<Applied, Refusal> {
        self.check_sender(&node, RULES_WITH_EDITIONS)?;
        if editions.len() > MAX_EDITIONS {
            return Err(full("playbook versions in one command", MAX_EDITIONS));
        }
        if !editions.is_sorted_by(|a, b| a.0 < b.0) {
            return bad_entry("playbook versions must be sorted and unique");
        }
        for (playbook, digest) in editions {
            let known = self.editions.get(&playbook);
            let is_full = self.editions.len() >= limits::MAX_HISTORIES;
            if known == Some(&digest) || (known.is_none() && is_full) {
                continue;
            }
            // History from before the first reported version is assumed to belong to it.
            if known.is_some() {
                self.reset_history(&playbook);
                self.end_standing("its playbook has changed", |one| {
                    one.playbook == playbook && one.digest != digest
                });
            }
            self.touched.insert(Row::Edition(playbook.clone()));
            self.editions.insert(playbook, digest);
        }
        Ok(Applied::nothing())
    }

    fn reset_history(&mut self, playbook: &PlaybookName) {
        self.forget_earned(playbook);
        for (key, _) in self.outcomes.extract_if(.., |key, _| key.0 == *playbook) {
            self.touched.insert(Row::History(key.0, key.1));
        }
        for (key, _) in self.sightings.extract_if(.., |key, _| key.0 == *playbook) {
            self.touched.insert(Row::Sightings(key.0, key.1));
        }
    }

    /// Checks that the sender is a member and that the required rules version is in force.
    pub(super) fn check_sender(&self, node: &NodeId, rules: u32) -> Result<(), Refusal> {
        self.check_rules(rules)?;
        self.check_member(node)
    }
}

fn keys_of<'a, V>(
    table: &'a BTreeMap<HistoryKey, V>,
    playbook: &PlaybookName,
) -> impl Iterator<Item = &'a HistoryKey> {
    let keys = table.range((playbook.clone(), None)..).map(|(key, _)| key);
    keys.take_while(move |key| key.0 == *playbook)
}
