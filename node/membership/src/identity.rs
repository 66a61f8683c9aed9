//! A member's gossip identity: its node ID, address and incarnation. The node signs it, so other
//! members can forge neither its address nor a later incarnation.

use hale_model::{Keypair, NodeId, Signature};
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};

/// 2025-01-01 in Unix milliseconds. A clock that reads earlier has not been set.
const MIN_CLOCK_MS: u64 = 1_735_689_600_000;
/// How far an incarnation may be ahead of the local clock: 10 years. The limit can be loose because
/// each node numbers only its own. It keeps a node from reaching the maximum value, which no later
/// incarnation could supersede.
const MAX_AHEAD_MS: u64 = 10 * 365 * 24 * 3_600_000;

/// Returns the highest incarnation accepted at `now_ms`. Both are in Unix milliseconds.
pub const fn latest_life(now_ms: u64) -> u64 {
    let now_ms = if now_ms < MIN_CLOCK_MS {
        MIN_CLOCK_MS
    } else {
        now_ms
    };
    now_ms.saturating_add(MAX_AHEAD_MS)
}

/// A node and its address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Contact {
    /// The node's ID.
    pub node: NodeId,
    /// The node's UDP address.
    pub addr: SocketAddr,
}

/// One incarnation of a contact. The higher incarnation wins. Numbering starts at the node's start
/// time, so a restarted or moved node is accepted immediately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Id {
    pub(crate) contact: Contact,
    pub(crate) incarnation: u64,
    signature: Signature,
}

fn signing_bytes(addr: SocketAddr, incarnation: u64) -> Vec<u8> {
    let mut bytes = b"hale-contact-v1\0".to_vec();
    bytes.extend(incarnation.to_be_bytes());
    bytes.extend(addr.port().to_be_bytes());
    match addr.ip() {
        IpAddr::V4(ip) => bytes.extend(ip.octets()),
        IpAddr::V6(ip) => bytes.extend(ip.octets()),
    }
    bytes
}

impl Id {
    /// Creates the signed identity of the key's node.
    pub(crate) fn sign(addr: SocketAddr, incarnation: u64, key: &Keypair) -> Self {
        Self {
            contact: Contact {
                node: key.node_id(),
                addr,
            },
            incarnation,
            signature: key.sign(&signing_bytes(addr, incarnation)),
        }
    }

    /// Returns a destination whose incarnation is unknown. It is unsigned and never gossiped.
    pub(crate) const fn unknown_incarnation(contact: Contact) -> Self {
        Self {
            contact,
            incarnation: 0,
            signature: Signature::from_bytes([0; 64]),
        }
    }

    /// Returns whether the node itself signed this identity.
    pub(crate) fn is_authentic(&self) -> bool {
        let message = signing_bytes(self.contact.addr, self.incarnation);
        self.contact.node.verify(&message, &self.signature).is_ok()
    }

    /// Returns whether this identity supersedes another of the same node.
    pub(crate) fn is_after(&self, other: &Self) -> bool {
        // Every member must break ties between equal incarnations the same way.
        let rank = |id: &Self| (id.incarnation, id.contact.addr, *id.signature.as_bytes());
        rank(self) > rank(other)
    }
}

impl foca::Identity for Id {
    type Addr = NodeId;

    /// Declines, because [`crate::Membership`] must sign each new incarnation.
    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> NodeId {
        self.contact.node
    }

    fn win_addr_conflict(&self, other: &Self) -> bool {
        self.is_after(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::wire;

    #[test]
    fn altered_identities_fail_verification() {
        let key = Keypair::from_seed(&[1; 32]);
        for addr in ["10.0.0.1:7118", "[fd00::1]:7118"] {
            let id = Id::sign(addr.parse().unwrap(), 7, &key);
            let read: Id = wire::decode(&wire::encode(&id).unwrap()).unwrap();
            assert!(read.is_authentic() && read == id);
            let (mut moved, mut later, mut other) = (id, id, id);
            moved.contact.addr.set_port(7119);
            later.incarnation += 1;
            other.contact.node = Keypair::from_seed(&[2; 32]).node_id();
            for forged in [moved, later, other, Id::unknown_incarnation(id.contact)] {
                assert!(!forged.is_authentic(), "{forged:?}");
            }
        }
    }

    #[test]
    fn the_incarnation_limit_is_finite_and_tolerates_an_unset_clock() {
        let year_2026 = 1_767_225_600_000;
        assert!(latest_life(0) > year_2026);
        assert!(latest_life(year_2026) < 2 * year_2026);
    }
}
