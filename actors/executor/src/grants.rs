//! Detects orphaned grants.
//!
//! A delayed or duplicated lease request can reach the ledger after its run has ended without a
//! grant. The resulting grant would stay open and block its scope until it expires. The node
//! therefore tracks its grants and closes those that no run will close.

use hale_model::ExecutionId;
use hale_model::ledger::Lease;
use std::collections::{BTreeMap, VecDeque};

/// The number of ended runs to remember. A grant may be announced after its run has closed it.
const MAX_ENDED: usize = 256;

/// Tracks the grants of this node.
#[derive(Debug, Default)]
pub struct Grants {
    /// The grants of runs in progress.
    open: BTreeMap<ExecutionId, Lease>,
    /// Runs that have closed their grant.
    ended: VecDeque<ExecutionId>,
}

impl Grants {
    /// Records a grant, and returns it if no run will close it.
    pub fn granted(&mut self, lease: Lease, is_running: bool) -> Option<Lease> {
        if self.ended.contains(&lease.execution) {
            return None;
        }
        if is_running {
            self.open.insert(lease.execution.clone(), lease);
            return None;
        }
        self.remember(lease.execution.clone());
        Some(lease)
    }

    /// Records the end of a run. Returns its grant if the run was unaware of it and left it open.
    pub fn ended(&mut self, execution: &ExecutionId, has_closed: bool) -> Option<Lease> {
        let lease = self.open.remove(execution);
        if has_closed || lease.is_some() {
            self.remember(execution.clone());
        }
        lease.filter(|_| !has_closed)
    }

    /// Removes and returns the grants that were recorded during recovery.
    pub fn take(&mut self) -> Vec<Lease> {
        std::mem::take(&mut self.open).into_values().collect()
    }

    fn remember(&mut self, execution: ExecutionId) {
        if self.ended.len() == MAX_ENDED {
            self.ended.pop_front();
        }
        self.ended.push_back(execution);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::ledger::Scope;
    use hale_model::{Digest, Fence, HostName, Keypair, PlaybookName, Timestamp};

    fn lease(n: u32) -> Lease {
        Lease {
            fence: Fence(n.into()),
            scope: Scope::Host(HostName::new("h").unwrap()),
            holder: Keypair::from_seed(&[1; 32]).node_id(),
            ttl_ms: 1000,
            generation: 0,
            execution: ExecutionId::at(Timestamp::from_secs(0), n),
            plan_digest: Digest::ZERO,
            playbook: PlaybookName::new("p").unwrap(),
            service: None,
            live: true,
        }
    }

    #[test]
    fn a_grant_without_a_run_is_returned_once() {
        let mut grants = Grants::default();
        assert_eq!(grants.granted(lease(1), false), Some(lease(1)));
        assert_eq!(grants.granted(lease(1), false), None);
    }

    #[test]
    fn a_grant_that_its_run_left_open_is_returned() {
        let mut grants = Grants::default();
        assert_eq!(grants.granted(lease(1), true), None);
        assert_eq!(grants.ended(&lease(1).execution, false), Some(lease(1)));
        assert_eq!(grants.ended(&lease(1).execution, false), None);
        assert_eq!(grants.granted(lease(1), false), None);
    }

    #[test]
    fn a_late_announcement_of_a_closed_grant_is_ignored() {
        let mut grants = Grants::default();
        grants.granted(lease(1), true);
        assert_eq!(grants.ended(&lease(1).execution, true), None);
        assert_eq!(grants.ended(&lease(2).execution, true), None);
        for n in [1, 2] {
            assert_eq!(grants.granted(lease(n), false), None);
        }
    }

    #[test]
    fn the_list_of_ended_runs_is_bounded() {
        let mut grants = Grants::default();
        for n in 0..1000 {
            grants.ended(&lease(n).execution, true);
        }
        assert_eq!(grants.ended.len(), MAX_ENDED);
    }
}
