//! Removal entries, which revoke a key and give the reason. The verifier removes it from the
//! roster.

/// A removal names its key as an enrolment does.
pub use crate::enrolment::node_of;
use hale_model::ledger::{EntryKind, Signed};
use hale_model::{HostName, Keypair, NodeId, Timestamp, canonical};
use serde_json::{Value, json};

/// The schema of the entry's body.
pub const REMOVAL_SCHEMA: &str = "hale.removal.v1";

/// Returns the body of a removal entry.
pub fn body(node: NodeId, host: &HostName, by: &str, reason: &str, at: Timestamp) -> Value {
    json!({
        "schema": REMOVAL_SCHEMA,
        "node": node,
        "host": host,
        "by": by,
        "reason": reason,
        "at": at,
    })
}

/// Signs the removal of `node`. A leaving node signs its own; any other is signed by a member.
pub fn sign(
    node: NodeId,
    host: &HostName,
    by: &str,
    reason: &str,
    at: Timestamp,
    key: &Keypair,
) -> Signed {
    let body = body(node, host, by, reason, at);
    // Serializing strings cannot fail.
    let body = canonical::to_bytes(&body).unwrap_or_default();
    Signed::new(EntryKind::Removal, body, key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_is_canonical_and_names_its_node() {
        let key = Keypair::from_seed(&[1; 32]);
        let (host, at) = (
            HostName::new("db-1").unwrap(),
            Timestamp::from_millis(1_000),
        );
        let signed = sign(key.node_id(), &host, "ada", "\u{e9}teint \n", at, &key);
        let value: serde_json::Value = serde_json::from_slice(&signed.body).unwrap();
        assert_eq!(canonical::to_bytes(&value).unwrap(), signed.body);
        assert_eq!(value["schema"], REMOVAL_SCHEMA);
        assert_eq!(node_of(&signed.body), Some(key.node_id()));
        assert_eq!(node_of(b"{}"), None);
    }
}
