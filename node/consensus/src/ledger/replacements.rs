//! Lets a joining node take the name of a dead member. The state machine does not know who is alive:
//! the member that admits the node checks that, and so does the leader before it writes.

use super::{Applied, Ledger, RULES_WITH_FLEETS, bad_entry};
use hale_audit::enrolment;
use hale_model::ledger::{EntryKind, Refusal, Replacement};
use hale_model::{HostName, NodeId};

impl Ledger {
    /// Returns the member that has a host name.
    pub fn holder_of(&self, host: &HostName) -> Option<NodeId> {
        self.node_of(host).copied()
    }

    /// Removes the old node and admits the new one, or does neither. The new node inherits only the
    /// name: the removal ends the old one's leases and approvals.
    pub(super) fn replace(
        &mut self,
        index: u64,
        replacement: Replacement,
    ) -> Result<Applied, Refusal> {
        self.check_rules(RULES_WITH_FLEETS)?;
        let is_needed = self.holder_of(&replacement.host) == Some(replacement.old);
        if is_needed {
            self.check_replacement(&replacement)?;
        }
        let Replacement {
            token,
            node,
            host,
            entry,
            old,
            removal,
        } = replacement;
        if !is_needed {
            // This is a retry, or the name has become free or was taken by another node.
            return self.admit(&token, node, host, entry);
        }
        let mut removed = Applied::nothing();
        self.unregister(index, old, host.clone(), &mut removed);
        let mut out = self.finish(removal, removed);
        let admitted = self.register(node, host, entry);
        out.answer = admitted.answer;
        out.entries.extend(admitted.entries);
        out.news.extend(admitted.news);
        self.spend_token(&token, node, &mut out);
        Ok(out)
    }

    fn check_replacement(&self, replacement: &Replacement) -> Result<(), Refusal> {
        let Replacement {
            token,
            node,
            host,
            entry,
            old,
            removal,
        } = replacement;
        self.check(entry, EntryKind::Enrolment)?;
        self.check_enrolment(entry, node, host)?;
        self.check(removal, EntryKind::Removal)?;
        // The leader checks only a command's main entry as strictly as an auditor does.
        if removal.signer != entry.signer || removal.verify_strictly().is_err() {
            return Err(Refusal::BadSignature);
        }
        let named = [&entry.body, &removal.body].map(|body| enrolment::node_of(body));
        if named != [Some(*node), Some(*old)] {
            return bad_entry("the entries must name the new and the old node");
        }
        if entry.signer == *old || self.is_enrolled(node) {
            return bad_entry("only a new node can replace a member, and only through another");
        }
        if self.was_removed(node) {
            return Err(Refusal::WasRemoved(*node));
        }
        self.check_token(token, host, entry)?;
        if !self.token_terms(token).is_some_and(|t| t.may_replace) {
            let (host, node) = (host.clone(), *old);
            return Err(Refusal::HostTaken { host, node });
        }
        Ok(())
    }
}
