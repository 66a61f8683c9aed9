//! Follows the members through enrolments, removals and recoveries (rules 3, 7 and 8).

use super::{Check, MAX_FAULTS, Place, RecoveryNote, Report};
use crate::claims::Claims;
use crate::enrolment;
use crate::recovery::{Cause, Recovery};
use hale_model::NodeId;
use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use std::collections::{BTreeMap, BTreeSet};

/// The keys that may sign.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// Whether the auditor named the first members.
    is_pinned: bool,
    /// Each member's host. A key that the auditor named has none until it is enrolled.
    hosts: BTreeMap<NodeId, Option<String>>,
    removed: BTreeSet<NodeId>,
}

impl Members {
    pub(super) fn new(keys: &BTreeSet<NodeId>) -> Self {
        Self {
            is_pinned: !keys.is_empty(),
            hosts: keys.iter().map(|key| (*key, None)).collect(),
            removed: BTreeSet::new(),
        }
    }

    pub(super) fn keys(&self) -> BTreeSet<NodeId> {
        self.hosts.keys().copied().collect()
    }

    /// Checks that a key is a member. The error names the key and the reason.
    pub(super) fn check(&self, key: &NodeId) -> Result<(), String> {
        match (self.hosts.contains_key(key), self.removed.contains(key)) {
            (true, _) => Ok(()),
            (false, true) => Err(format!("{}, which was removed earlier", key.short())),
            (false, false) => Err(format!("{}, which no earlier entry enrols", key.short())),
        }
    }

    /// See [`Claims::check_signer`].
    pub(super) fn attribute(&self, signer: &NodeId, claims: &Claims) -> Result<bool, String> {
        let own = self.hosts.get(signer).and_then(Option::as_deref);
        let is_member = |host: &str| self.hosts.values().flatten().any(|h| h == host);
        claims.check_signer(signer, own, is_member)
    }

    /// Adds the member that the body of an enrolment or a recovery names.
    pub(super) fn enrol(&mut self, body: &[u8]) -> Result<(), String> {
        let node = enrolment::node_of(body).ok_or("the enrolment names no key")?;
        if !node.is_usable() {
            return Err("the enrolled key is invalid or weak".into());
        }
        self.hosts.insert(node, enrolment::host_of(body));
        self.removed.remove(&node);
        Ok(())
    }

    /// Checks the signer of an entry with a valid signature, and applies the entry.
    pub(super) fn take(
        &mut self,
        entry: &Entry,
        is_first: bool,
        place: Place,
        report: &mut Report,
    ) {
        let result = match entry.kind {
            EntryKind::Recovery => self.recover(entry, is_first, report),
            _ => self.apply(entry, is_first),
        };
        if let Err(what) = result {
            report.fault(place, Check::Roster, what);
        }
    }

    fn apply(&mut self, entry: &Entry, is_first: bool) -> Result<(), String> {
        let is_enrolment = entry.kind == EntryKind::Enrolment;
        let founds = is_first
            && is_enrolment
            && !self.is_pinned
            && enrolment::node_of(&entry.body) == Some(entry.signer);
        if !founds {
            self.check(&entry.signer)
                .map_err(|who| format!("signed by {who}"))?;
        }
        if is_enrolment {
            return self.enrol(&entry.body);
        }
        if entry.kind == EntryKind::Removal {
            let node = enrolment::node_of(&entry.body).ok_or("the removal names no key")?;
            if !self.remove(&node) {
                return Err(format!("removes {}, which is not a member", node.short()));
            }
        }
        Ok(())
    }

    fn remove(&mut self, node: &NodeId) -> bool {
        let was_member = self.hosts.remove(node).is_some();
        self.removed.extend(was_member.then_some(*node));
        was_member
    }

    /// Applies a recovery. A restore may bring a new key, unless the auditor named the keys.
    fn recover(
        &mut self,
        entry: &Entry,
        is_first: bool,
        report: &mut Report,
    ) -> Result<(), String> {
        let recovery = Recovery::of(&entry.body)
            .filter(|r| r.node == entry.signer)
            .ok_or("the recovery record does not name its signer as the recovering node")?;
        let membership = self.check(&entry.signer);
        let vouched = membership.is_ok();
        let restores = recovery.cause == Cause::Restored
            && !self.is_pinned
            && !is_first
            && !self.removed.contains(&entry.signer);
        if !restores {
            membership.map_err(|who| format!("signed by {who}"))?;
        }
        for lost in &recovery.lost {
            self.remove(lost);
        }
        self.enrol(&entry.body)?;
        if report.recoveries.len() < MAX_FAULTS {
            report.recoveries.push(RecoveryNote {
                entry: entry.index,
                node: entry.signer,
                host: recovery.host,
                cause: recovery.cause,
                lost: recovery.lost.len() as u64,
                vouched,
                at: recovery.at,
            });
        }
        Ok(())
    }
}
