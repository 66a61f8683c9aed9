//! Recovery entries, which record that the ledger continues from one node's copy, the cause, and
//! the revoked keys. The verifier removes those from the roster. It reports every recovery, because
//! acknowledged entries that were missing from that copy are lost.

use hale_model::ledger::{EntryKind, Signed};
use hale_model::{Digest, HostName, Keypair, NodeId, Timestamp, canonical};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The schema of the entry's body.
pub const RECOVERY_SCHEMA: &str = "hale.recovery.v1";

/// The cause of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// A majority of the voters was lost, and a survivor continued alone.
    QuorumLost,
    /// All nodes were lost, and a backup was restored.
    Restored,
}

/// The body of a recovery entry. All fields are fixed in advance, so that a retry produces the same
/// bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// The node whose copy the ledger continues from.
    pub node: NodeId,
    /// Its host.
    pub host: HostName,
    /// The cluster, as 16 hexadecimal digits.
    pub cluster: String,
    /// The cause.
    pub cause: Cause,
    /// The nodes that are removed from the roster.
    pub lost: BTreeSet<NodeId>,
    /// The term of the copy's last Raft entry.
    pub term: u64,
    /// The index of the copy's last Raft entry.
    pub index: u64,
    /// The number of trailing Raft entries that the node did not know to be committed.
    pub unconfirmed: u64,
    /// The digest of the restored backup, if any.
    pub backup: Option<Digest>,
    /// The time, by the recovering host's clock.
    pub at: Timestamp,
}

impl Recovery {
    /// Signs the entry.
    pub fn sign(&self, key: &Keypair) -> Signed {
        let mut body = serde_json::to_value(self).unwrap_or_default();
        body["schema"] = RECOVERY_SCHEMA.into();
        // Serializing strings and integers cannot fail.
        let body = canonical::to_bytes(&body).unwrap_or_default();
        Signed::new(EntryKind::Recovery, body, key)
    }

    /// Parses an entry's body. Returns `None` if it is not a recovery.
    pub fn of(body: &[u8]) -> Option<Self> {
        serde_json::from_slice(body).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recovery_is_canonical_and_round_trips() {
        let key = Keypair::from_seed(&[1; 32]);
        let recovery = Recovery {
            node: key.node_id(),
            host: HostName::new("db-1").unwrap(),
            cluster: format!("{:016x}", 7),
            cause: Cause::QuorumLost,
            lost: [Keypair::from_seed(&[2; 32]).node_id()].into(),
            term: 3,
            index: 300,
            unconfirmed: 1,
            backup: None,
            at: Timestamp::from_millis(1_000),
        };
        let signed = recovery.sign(&key);
        let value: serde_json::Value = serde_json::from_slice(&signed.body).unwrap();
        assert_eq!(canonical::to_bytes(&value).unwrap(), signed.body);
        assert_eq!(value["schema"], RECOVERY_SCHEMA);
        assert_eq!(Recovery::of(&signed.body), Some(recovery));
        assert_eq!(Recovery::of(b"{}"), None);
    }
}
