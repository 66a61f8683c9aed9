//! A member, with its own ledger, segment files and signing state.

use super::Failure;
use hale_audit::log::{Options, Segments};
use hale_audit::merkle::Subtrees;
use hale_audit::note::{Note, SignatureLine};
use hale_audit::voters::VoterSet;
use hale_consensus::Ledger;
use hale_consensus::checkpoints::SigningState;
use hale_model::ledger::Command;
use hale_model::{HostName, Keypair};
use std::path::Path;

pub(super) struct Host {
    pub(super) name: HostName,
    pub(super) key: Keypair,
    pub(super) ledger: Ledger,
    pub(super) log: Segments,
    /// The number of commands applied.
    pub(super) applied: usize,
    /// The number of commands up to its enrolment.
    pub(super) enrolled: usize,
    signed: SigningState,
}

impl Host {
    /// Creates a host with an empty disk.
    pub(super) fn new(
        name: HostName,
        key: Keypair,
        dir: &Path,
        enrolled: usize,
    ) -> Result<Self, Failure> {
        let options = Options {
            segment_bytes: 4096,
            preallocate_bytes: 4096,
            ..Options::default()
        };
        Ok(Self {
            name,
            key,
            ledger: Ledger::default(),
            log: Segments::open(dir, options)?,
            applied: 0,
            enrolled,
            signed: SigningState::default(),
        })
    }

    /// Applies up to `count` further commands.
    pub(super) fn apply(&mut self, committed: &[Command], count: usize) -> Result<(), Failure> {
        for command in committed.iter().skip(self.applied).take(count) {
            self.applied += 1;
            let applied = self.ledger.apply(self.applied as u64, command.clone());
            self.log.append(&applied.entries)?;
        }
        Ok(())
    }

    /// Cosigns a checkpoint if the voters' rule allows it.
    pub(super) fn cosign(&mut self, set: &VoterSet, note: &Note) -> Option<SignatureLine> {
        let (voter, mut tree) = (set.voter(&self.key.node_id())?, self.log.tree());
        let root_at = |size| tree.tree(size).ok().map(|tree| tree.root);
        self.signed.advance(&note.origin, note.tree, root_at).ok()?;
        Some(set.cosigner(voter).sign(note, &self.key, 1))
    }
}
