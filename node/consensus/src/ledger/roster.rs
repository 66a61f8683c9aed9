//! Cluster membership, and records that need no lease.

use super::{Applied, Ledger, LedgerEvent, Recent, Row, bad_entry, check, full, limits};
use hale_audit::{enrolment, removal};
use hale_model::ledger::{Answer, EntryKind, EntryRef, Lease, Refusal, Signed};
use hale_model::{Digest, Fence, HostName, NodeId, TokenId};

impl Ledger {
    /// Enrols a node. The first node signs its own entry; a member must sign any other.
    pub(super) fn enrol(
        &mut self,
        node: NodeId,
        host: HostName,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        let is_founder = self.roster.is_empty() && entry.signer == node;
        if !is_founder && !self.is_enrolled(&entry.signer) {
            return Err(Refusal::UnknownNode(entry.signer));
        }
        self.check_signed(&entry, EntryKind::Enrolment)?;
        if self.roster.get(&node) == Some(&host) {
            return Ok(Applied::nothing());
        }
        self.check_newcomer(&node, &host).map_err(|e| match e {
            Refusal::HostTaken { host, node } => {
                let other = node.short();
                Refusal::BadEntry(format!("host {host} is already registered as node {other}"))
            }
            other => other,
        })?;
        Ok(self.register(node, host, entry))
    }

    /// Admits a node that presented a token to a member. A retry does not use the token again.
    pub(super) fn admit(
        &mut self,
        token: &TokenId,
        node: NodeId,
        host: HostName,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        self.check(&entry, EntryKind::Enrolment)?;
        check_named(node, enrolment::node_of(&entry.body))?;
        if self.roster.get(&node) == Some(&host) {
            return Ok(Applied::nothing());
        }
        self.check_enrolment(&entry, &node, &host)?;
        self.check_token(token, &host, &entry)?;
        self.check_newcomer(&node, &host)?;
        let mut out = self.register(node, host, entry);
        self.spend_token(token, node, &mut out);
        Ok(out)
    }

    fn check_newcomer(&self, node: &NodeId, host: &HostName) -> Result<(), Refusal> {
        if self.was_removed(node) {
            return Err(Refusal::WasRemoved(*node));
        }
        if let Some((other, _)) = self.roster.iter().find(|(n, h)| *h == host && *n != node) {
            let (host, node) = (host.clone(), *other);
            return Err(Refusal::HostTaken { host, node });
        }
        if self.roster.len() >= limits::MAX_NODES && !self.is_enrolled(node) {
            return Err(full("registered nodes", limits::MAX_NODES));
        }
        Ok(())
    }

    pub(super) fn register(&mut self, node: NodeId, host: HostName, entry: Signed) -> Applied {
        let mut out = Applied::nothing();
        self.roster.insert(node, host.clone());
        self.touched.insert(Row::Node(node));
        out.news.push(LedgerEvent::Enrolled { node, host });
        self.finish(entry, out)
    }

    /// Returns whether a node is among the remembered removed nodes.
    pub fn was_removed(&self, node: &NodeId) -> bool {
        self.removed.get(node).is_some()
    }

    /// Removes a node and rejects its further commands. Its open grants remain until another node
    /// closes them.
    pub(super) fn remove(
        &mut self,
        index: u64,
        node: NodeId,
        by: &str,
        reason: &str,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        check::text("the name", by, limits::MAX_BY_BYTES)?;
        check::text("the reason", reason, limits::MAX_TEXT_BYTES)?;
        // This precedes the membership check, so that a node can retry its own removal.
        if self.was_removed(&node) && !self.is_enrolled(&node) {
            return Ok(Applied::nothing());
        }
        self.check(&entry, EntryKind::Removal)?;
        check_named(node, removal::node_of(&entry.body))?;
        let Some(host) = self.roster.get(&node).cloned() else {
            return Err(Refusal::UnknownNode(node));
        };
        if self.roster.len() == 1 {
            return Err(Refusal::LastNode);
        }
        let mut out = Applied::nothing();
        self.unregister(index, node, host, &mut out);
        Ok(self.finish(entry, out))
    }

    /// Takes a node off the roster and bans its key.
    pub(super) fn unregister(
        &mut self,
        index: u64,
        node: NodeId,
        host: HostName,
        out: &mut Applied,
    ) {
        let evicted = self.removed.insert(node, index);
        self.touched.insert(Row::Removed(node));
        self.touched.extend(evicted.map(Row::Removed));
        self.forget_node(index, node, host, out);
    }

    /// Takes a node off the roster, with everything that is stored about it.
    pub(super) fn forget_node(
        &mut self,
        index: u64,
        node: NodeId,
        host: HostName,
        out: &mut Applied,
    ) {
        self.roster.remove(&node);
        self.touched.insert(Row::Node(node));
        if self.services.remove(&node).is_some() {
            self.touched.insert(Row::Services(node));
        }
        if self.environments.remove(&node).is_some() {
            self.touched.insert(Row::Environment(node));
        }
        self.forget_tags(&node);
        self.forget_signals(&node, &host);
        self.forget_notifications(&node, &host);
        if self.reserves.remove(&node) {
            self.touched.insert(Row::Reserve(node));
        }
        if self.stopped.remove(&node) {
            self.touched.insert(Row::Stopped(node));
        }
        if self.participations.remove(&node).is_some() {
            self.touched.insert(Row::Participation(node));
        }
        out.news.push(LedgerEvent::Removed { node, host });
        self.orphan_grants_of(&node, out);
        self.end_waits_of(&node, out);
        self.release_shared_leases_of(&node, out);
        self.end_approvals_of(index, &node, out);
    }

    pub(super) fn append_record(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check(&entry, EntryKind::Record)?;
        if let Some(entry_ref) = self.find_duplicate(&entry) {
            return Ok(Applied::logged(entry_ref));
        }
        let mut out = Applied::nothing();
        self.write_record(entry, None, &mut out);
        Ok(out)
    }

    /// Returns the position of an identical recent record, so that a retry is not written twice.
    pub(super) fn find_duplicate(&self, entry: &Signed) -> Option<EntryRef> {
        let number = self.written.get(&signature_of(entry))?;
        self.recent.get(number).map(|r| r.entry.clone())
    }

    /// Appends a record, which may close a grant, and responds with its position. The record is
    /// remembered to detect retries.
    pub(super) fn write_record(
        &mut self,
        signed: Signed,
        closes: Option<&Lease>,
        out: &mut Applied,
    ) {
        let signature = signature_of(&signed);
        let closed = closes.map(|lease| (lease.fence, lease.execution.clone()));
        let entry = self.write(closes.map_or(Fence(0), |lease| lease.fence), signed, out);
        out.answer = Answer::Done {
            entry: Some(entry.clone()),
        };
        let number = entry.index;
        self.written.insert(signature, number);
        self.recent.insert(
            number,
            Recent {
                signature,
                entry,
                closed,
            },
        );
        self.touched.insert(Row::Recent(number));
        while self.recent.len() > limits::MAX_RECENT {
            if let Some((oldest, evicted)) = self.recent.pop_first() {
                self.written.remove(&evicted.signature);
                self.touched.insert(Row::Recent(oldest));
            }
        }
    }
}

/// Checks that the entry names the node, because auditors derive the roster from entries.
pub(super) fn check_named(node: NodeId, named: Option<NodeId>) -> Result<(), Refusal> {
    if named == Some(node) {
        return Ok(());
    }
    let node = node.short();
    bad_entry(format!("the body does not name node {node}"))
}

pub(super) fn signature_of(entry: &Signed) -> Digest {
    Digest::of(entry.signature.as_bytes())
}
