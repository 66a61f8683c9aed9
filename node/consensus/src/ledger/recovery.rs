//! Resumes the ledger from one node's copy after the loss of its quorum or of all nodes.

use super::{Applied, Ledger, LedgerEvent, Row, bad_entry, full, limits};
use hale_audit::recovery::Recovery;
use hale_model::ledger::{EntryKind, Refusal, Signed};
use hale_model::{HostName, NodeId};

impl Ledger {
    /// Removes the other former Raft members, whose logs may have entries that this one lacks. The
    /// node named in a restored state may enrol itself, once.
    pub(super) fn recovered(
        &mut self,
        index: u64,
        by: NodeId,
        lost: &[NodeId],
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        let restored = self.restored.clone().filter(|(node, _)| *node == by);
        if !self.is_enrolled(&by) && restored.is_none() {
            return Err(Refusal::UnknownNode(by));
        }
        if lost.len() > limits::MAX_NODES {
            return Err(full("nodes in a recovery", limits::MAX_NODES));
        }
        self.check_signed(&entry, EntryKind::Recovery)?;
        check_body(&entry, by, lost)?;
        if let Some(entry_ref) = self.find_duplicate(&entry) {
            return Ok(Applied::logged(entry_ref));
        }
        if let Some((_, host)) = &restored {
            let mut others = self.roster.iter().filter(|(n, _)| **n != by);
            if let Some((node, _)) = others.find(|(n, h)| *h == host && !lost.contains(n)) {
                let (host, node) = (host.clone(), *node);
                return Err(Refusal::HostTaken { host, node });
            }
        }
        let mut out = Applied::nothing();
        for node in lost {
            if let Some(host) = self.roster.get(node).cloned() {
                self.unregister(index, *node, host, &mut out);
            }
        }
        if let Some((_, host)) = restored {
            self.restored = None;
            self.touched.insert(Row::Restored);
            if !self.is_enrolled(&by) {
                self.roster.insert(by, host.clone());
                self.touched.insert(Row::Node(by));
                out.news.push(LedgerEvent::Enrolled { node: by, host });
            }
        }
        self.end_origin();
        self.exempt_from_confinement(by);
        self.write_record(entry, None, &mut out);
        Ok(out)
    }

    /// Prepares a backup's state for the restoring node: invalidates join tokens and leases, and
    /// empties the lease queue.
    pub(crate) fn restored(mut self, by: NodeId, host: HostName) -> Result<Self, Refusal> {
        if self.was_removed(&by) {
            return Err(Refusal::WasRemoved(by));
        }
        self.tokens.values_mut().for_each(|t| t.token.live = false);
        self.grants.values_mut().for_each(|l| l.live = false);
        self.waiting.clear();
        self.positions.clear();
        self.shared_leases.clear();
        self.restored = Some((by, host));
        Ok(self)
    }
}

/// Checks that the entry matches the command, because auditors derive the roster from entries.
fn check_body(entry: &Signed, by: NodeId, lost: &[NodeId]) -> Result<(), Refusal> {
    let Some(recovery) = Recovery::of(&entry.body) else {
        return bad_entry("the body is not a recovery record");
    };
    if recovery.node != by || entry.signer != by {
        return bad_entry("a recovery must be signed by the node that performed it");
    }
    if lost.contains(&by) || !recovery.lost.iter().eq(lost) {
        return bad_entry(
            "the body must list the lost nodes in order, without the recovering node",
        );
    }
    Ok(())
}
