//! Deposed leaders, a compromised voter, and the loss of committed entries.

use super::{Failure, Host, World};
use crate::event::What;
use hale_audit::merkle::{Subtrees, Tree};
use hale_audit::recovery::{Cause, Recovery};
use hale_model::Digest;
use hale_model::ledger::{Command, Receipt};

/// The archive's name in receipts.
pub(super) const DESTINATION: &str = "archive";

impl World {
    /// A deposed leader collects a checkpoint from its outdated ledger.
    pub(super) fn cosign_stale_tree(&mut self, number: usize) -> Result<(), Failure> {
        let host = &self.hosts[&number];
        if let Some(active) = host.ledger.cosigners().active.clone() {
            let tree = host.log.tree().tree(host.log.len())?;
            self.collect(tree, &[active.set], None)?;
        }
        Ok(())
    }

    /// A compromised voter that is in the minority asks for cosignatures on another history.
    pub(super) fn cosign_forged_tree(&mut self, compromised: usize) -> Result<(), Failure> {
        let active = self.ledger.cosigners().active.clone();
        if let Some(active) = active.filter(|a| a.set.quorum() > 1) {
            self.fault("forged tree");
            let size = self.rng.within(active.entry, self.ledger.tip().entries) + 1;
            let root = Digest::of(b"forged");
            self.collect(Tree { size, root }, &[active.set], Some(compromised))?;
        }
        Ok(())
    }

    /// A compromised voter reports entries as archived that it never uploaded.
    pub(super) fn forge_receipt(&mut self, compromised: usize) {
        let receipt = Receipt {
            destination: DESTINATION.into(),
            first: self.ledger.archive_cursor(DESTINATION).map_or(0, |c| c.end),
            end: self.ledger.tip().entries,
            key: None,
            version_id: None,
            retain_until: None,
        };
        let node = self.hosts[&compromised].key.node_id();
        if self.commit(Command::Archived { node, receipt }) {
            self.fault("forged receipt");
        }
    }

    /// Continues from one host's disk. The commands that it has not applied are lost.
    pub(super) fn recover(&mut self, number: usize) -> Result<(), Failure> {
        let host = &self.hosts[&number];
        self.catch_up(number, host.enrolled.saturating_sub(host.applied))?;
        self.fault("recovery");
        self.continue_from(number, Cause::QuorumLost)
    }

    /// Continues from a backup, on an empty disk that has only the host's key.
    pub(super) fn restore(&mut self, number: usize) -> Result<(), Failure> {
        let (_, _, dir) = self.create();
        let old = &self.hosts[&number];
        let mut host = Host::new(old.name.clone(), old.key.clone(), &dir, old.enrolled)?;
        let backup = self
            .rng
            .within(old.enrolled as u64, self.committed.len() as u64);
        host.apply(&self.committed, backup as usize)?;
        self.hosts.insert(number, host);
        self.fault("restore");
        self.continue_from(number, Cause::Restored)
    }

    fn continue_from(&mut self, number: usize, cause: Cause) -> Result<(), Failure> {
        self.hosts.retain(|n, _| *n == number);
        self.raft_voters = vec![number];
        let host = &self.hosts[&number];
        self.committed.truncate(host.applied);
        self.ledger = host.ledger.clone();
        let (by, first) = (host.key.node_id(), host.log.len());
        let lost: Vec<_> = self
            .ledger
            .roster()
            .map(|(node, _)| *node)
            .filter(|node| *node != by)
            .collect();
        let recovery = Recovery {
            node: by,
            host: host.name.clone(),
            cluster: format!("{:016x}", 1),
            cause,
            lost: lost.iter().copied().collect(),
            term: 1,
            index: host.applied as u64,
            unconfirmed: 0,
            backup: None,
            at: self.now(),
        };
        let entry = recovery.sign(&host.key);
        self.emit(What::Logged {
            first,
            leaves: vec![],
        });
        match self.commit(Command::Recovered { by, lost, entry }) {
            true => self.catch_up(number, usize::MAX),
            false => Err("the ledger refused the recovery".into()),
        }
    }
}
