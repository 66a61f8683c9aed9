//! Validates the identities in gossip. A member may lie, so it can relay only identities that their
//! owners have signed. It can still report another member as down, which SWIM's refutation handles.

use super::{MAX_PACKET_BYTES, Membership};
use crate::codec;
use crate::identity::{Id, latest_life};
use hale_model::NodeId;
use std::collections::BTreeMap;

/// The result of validating an identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Validity {
    /// Already known, or newer and correctly signed.
    Valid,
    /// Superseded by a known identity. The signature is not checked.
    Superseded,
    /// A later incarnation of this node itself, whose clock or files were rolled back.
    NewerSelf,
    /// Not on the roster, or over the member limit.
    NotAdmitted,
    /// The incarnation is too far in the future, regardless of the signature.
    TooFarAhead,
    /// The signature is invalid.
    Forged,
}

impl Membership {
    /// Returns the highest incarnation that is currently accepted.
    pub(super) fn max_incarnation(&self) -> u64 {
        let since = u64::try_from(self.now.as_millis()).unwrap_or(u64::MAX);
        latest_life(self.settings.started_ms.saturating_add(since))
    }

    /// Classifies an identity against the current membership.
    fn classify(&self, id: &Id) -> Validity {
        let known = self.find(&id.contact.node);
        self.classify_against(id, known.map(|m| m.id()))
    }

    /// Classifies an identity against the known one, which is ignored for this node itself. Gossip
    /// is repetitive, so the signature is verified only if the identity is newer.
    fn classify_against(&self, id: &Id, known: Option<&Id>) -> Validity {
        let (me, node) = (self.foca.identity(), id.contact.node);
        let members = self.foca.iter_membership_state().len();
        let has_capacity = members < self.settings.tuning.max_members;
        let known = match node == me.contact.node {
            true => Some(me),
            false => known,
        };
        match known {
            None if !has_capacity => Validity::NotAdmitted,
            _ if !(self.settings.admit)(&node) => Validity::NotAdmitted,
            Some(known) if known == id => Validity::Valid,
            Some(known) if known.is_after(id) => Validity::Superseded,
            _ if id.incarnation > self.max_incarnation() => Validity::TooFarAhead,
            _ if !id.is_authentic() => Validity::Forged,
            _ if node == me.contact.node => Validity::NewerSelf,
            _ => Validity::Valid,
        }
    }

    /// Counts a rejected identity, or records a later incarnation of this node.
    fn record(&mut self, validity: Validity, id: &Id) {
        match validity {
            Validity::Valid | Validity::Superseded => {}
            Validity::NewerSelf => {
                self.reported_incarnation = self.reported_incarnation.max(id.incarnation)
            }
            Validity::NotAdmitted => self.counts.refused_members += 1,
            Validity::TooFarAhead | Validity::Forged => self.counts.refused_identities += 1,
        }
    }

    /// Returns the packet without its invalid members, or `None` if it has a false source or a
    /// forged identity.
    pub(super) fn validate_packet(&mut self, from: NodeId, bytes: &[u8]) -> Option<Vec<u8>> {
        if bytes.len() > MAX_PACKET_BYTES {
            return None;
        }
        let header = codec::header(bytes).ok()?;
        let me = self.foca.identity().contact.node;
        if header.src.contact.node != from || header.dst.contact.node != me {
            return None;
        }
        let named = [Some(&header.src), codec::third_party(&header.message)];
        if !named.into_iter().flatten().all(|id| self.may_respond(id)) {
            return None;
        }
        let mut seen: Vec<(Validity, Id)> = vec![];
        let is_forged =
            |seen: &[(Validity, Id)]| seen.last().is_some_and(|s| s.0 == Validity::Forged);
        let kept = codec::filter(bytes, |id| {
            // Skip everything after a forgery, because each identity costs a signature check.
            if is_forged(&seen) {
                return false;
            }
            seen.push((self.classify(id), *id));
            seen.last().is_some_and(|s| s.0 == Validity::Valid)
        });
        for (validity, id) in &seen {
            self.record(*validity, id);
        }
        kept.ok().filter(|_| !is_forged(&seen))
    }

    /// Returns whether packets may be sent to an identity's address.
    fn may_respond(&mut self, id: &Id) -> bool {
        match self.classify(id) {
            Validity::Valid => true,
            // A node whose clock was set back needs a response to learn that it is superseded.
            Validity::Superseded if id.is_authentic() => true,
            Validity::Superseded | Validity::Forged | Validity::TooFarAhead => {
                self.counts.refused_identities += 1;
                false
            }
            Validity::NewerSelf | Validity::NotAdmitted => false,
        }
    }

    /// Returns the valid members whose identity or state has changed, or `None` if any is forged.
    pub(super) fn validate_members(
        &mut self,
        members: impl Iterator<Item = foca::Member<Id>>,
    ) -> Option<Vec<foca::Member<Id>>> {
        // Index the members once, to avoid quadratic searches here and in foca.
        let known: BTreeMap<NodeId, foca::Member<Id>> = self
            .known()
            .map(|m| (m.id().contact.node, m.clone()))
            .collect();
        let mut updates = vec![];
        for member in members {
            let before = known.get(&member.id().contact.node);
            let validity = self.classify_against(member.id(), before.map(foca::Member::id));
            self.record(validity, member.id());
            match validity {
                Validity::Valid if before == Some(&member) => {}
                Validity::Valid => updates.push(member),
                Validity::Forged => return None,
                _ => {}
            }
        }
        Some(updates)
    }
}
