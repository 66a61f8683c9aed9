//! Shared leases. A node that probes a scope blocks exclusive leases on it for a few seconds, and
//! is itself refused while an exclusive lease is held or queued. Shared leases are not written to
//! the audit log and permit no changes.

use super::{Applied, Ledger, LedgerEvent, RULES_WITH_LOOKS, Row, check, limits};
use hale_model::ledger::{Acquire, Answer, Look, Refusal, Scope, SharedLease, Waiting, WaitsFor};
use hale_model::planted::{self, Mistake};
use hale_model::{ExecutionId, Fence, NodeId};

impl Ledger {
    /// Returns the held shared leases, ordered by fencing token.
    pub fn looks(&self) -> impl Iterator<Item = &SharedLease> {
        self.looks.values()
    }

    pub(super) fn look(&mut self, index: u64, look: Look) -> Result<Applied, Refusal> {
        if self.rules() < RULES_WITH_LOOKS {
            return Err(super::too_early());
        }
        check::ttl(look.ttl_ms, &limits::LOOK_TTL_MS)?;
        if let Scope::Custom(name) = &look.scope {
            check::text("the scope", name, limits::MAX_BY_BYTES)?;
        }
        if !self.is_enrolled(&look.node) {
            return Err(Refusal::UnknownNode(look.node));
        }
        if let Some(known) = self.looks.values().find(|l| l.look.id == look.id) {
            return if known.look == look {
                Ok(granted(known))
            } else {
                Err(Refusal::BadEntry(format!(
                    "{} already holds a different shared lease",
                    look.id
                )))
            };
        }
        if let Some(why) = self.exclusive_lease_conflict(&look.scope) {
            return Err(why);
        }
        self.check_shared_lease_limits(&look.node)?;
        let fence = self.next_fence(index);
        let share = SharedLease { fence, look };
        let mut out = granted(&share);
        self.touched.extend([Row::Head, Row::Look(fence)]);
        out.news.push(LedgerEvent::Looks(share.clone()));
        self.looks.insert(fence, share);
        Ok(out)
    }

    /// Returns a refusal if an exclusive lease on the scope is held or queued.
    fn exclusive_lease_conflict(&self, scope: &Scope) -> Option<Refusal> {
        let mut acting = self.grants.values();
        if let Some(lease) = acting.find(|l| self.excludes(l) && l.scope.conflicts(scope)) {
            return Some(super::grants::held(lease));
        }
        // An execution that waits only for a budget will not act soon. Once a shared lease blocks
        // it, it waits for the scope and keeps its queue position.
        let waits_for_it =
            |w: &&Waiting| w.waits_for == WaitsFor::Scope && w.scope.conflicts(scope);
        let ahead: Vec<_> = self.waiting.values().filter(waits_for_it).collect();
        Some(Refusal::Queued {
            scope: scope.clone(),
            position: u32::try_from(ahead.len() + 1).unwrap_or(u32::MAX),
            ahead: ahead.first()?.execution.clone(),
        })
    }

    /// Returns a refusal if a shared lease conflicts with the requested exclusive lease.
    pub(super) fn shared_lease_conflict(&self, ask: &Acquire) -> Option<Refusal> {
        let mut looks = self.looks.values();
        let conflicts = |l: &&SharedLease| {
            l.look.scope.conflicts(&ask.scope) && !planted::is(Mistake::LookIgnored)
        };
        let share = looks.find(conflicts)?;
        Some(Refusal::LookedAt {
            scope: share.look.scope.clone(),
            fence: share.fence,
            node: share.look.node,
        })
    }

    fn check_shared_lease_limits(&self, node: &NodeId) -> Result<(), Refusal> {
        let own = self.looks.values().filter(|l| l.look.node == *node).count();
        let (what, limit) = if self.looks.len() >= limits::MAX_LOOKS {
            ("shared leases in the cluster", limits::MAX_LOOKS)
        } else if own >= limits::MAX_LOOKS_PER_NODE {
            ("shared leases of one node", limits::MAX_LOOKS_PER_NODE)
        } else {
            return Ok(());
        };
        Err(Refusal::Full {
            what: what.into(),
            limit: limit as u64,
        })
    }

    /// Releases a shared lease for its holder. Releasing one that has ended succeeds.
    pub(super) fn release_shared_lease(
        &mut self,
        node: &NodeId,
        id: &ExecutionId,
    ) -> Result<Applied, Refusal> {
        let mut out = Applied::nothing();
        let share = self.looks.values().find(|l| l.look.id == *id);
        match share.map(|l| (l.fence, l.look.node)) {
            Some((fence, holder)) if holder != *node => return Err(Refusal::StaleFence(fence)),
            Some((fence, _)) => self.remove_shared_lease(fence, &mut out),
            None => {}
        }
        Ok(out)
    }

    pub(super) fn expire_shared_lease(&mut self, fence: Fence) -> Result<Applied, Refusal> {
        let mut out = Applied::nothing();
        if self.looks.contains_key(&fence) {
            self.remove_shared_lease(fence, &mut out);
        }
        Ok(out)
    }

    /// Releases all shared leases of a node.
    pub(super) fn release_shared_leases_of(&mut self, node: &NodeId, out: &mut Applied) {
        let own = self.looks.values().filter(|l| l.look.node == *node);
        let own: Vec<Fence> = own.map(|l| l.fence).collect();
        own.into_iter()
            .for_each(|fence| self.remove_shared_lease(fence, out));
    }

    fn remove_shared_lease(&mut self, fence: Fence, out: &mut Applied) {
        self.looks.remove(&fence);
        self.touched.insert(Row::Look(fence));
        out.news.push(LedgerEvent::LookEnded(fence));
    }
}

fn granted(share: &SharedLease) -> Applied {
    Applied::done(Answer::Granted {
        fence: share.fence,
        ttl_ms: share.look.ttl_ms,
    })
}
