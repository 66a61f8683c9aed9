//! Enrolment entries, which authorize a key to sign for a host. The verifier builds its roster from
//! them.

use hale_model::ledger::{EntryKind, Signed};
use hale_model::{HostName, Keypair, NodeId, Timestamp, canonical};
use serde::{Deserialize, Serialize};

/// The body of an enrolment entry.
#[derive(Debug, Clone, Serialize)]
#[serde(tag = "schema", rename = "hale.enrolment.v1")]
pub struct Enrolment<'a> {
    /// The enrolled key.
    pub node: NodeId,
    /// The node's host.
    pub host: &'a HostName,
    /// The cluster ID, as 16 hexadecimal digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The join token that admitted the node. A founder has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<&'a str>,
    /// The node's release at the time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<&'a str>,
    /// The time of the enrolment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
}

impl<'a> Enrolment<'a> {
    /// Creates an enrolment without the optional fields.
    pub fn of(node: NodeId, host: &'a HostName) -> Self {
        Self {
            node,
            host,
            cluster: None,
            token: None,
            version: None,
            at: None,
        }
    }

    /// Signs the enrolment. A founder signs its own; any other is signed by a member.
    pub fn sign(&self, key: &Keypair) -> Signed {
        // Serializing strings cannot fail.
        let body = canonical::to_bytes(self).unwrap_or_default();
        Signed::new(EntryKind::Enrolment, body, key)
    }
}

/// Signs an enrolment of `node` without the optional fields.
pub fn sign(node: NodeId, host: &HostName, key: &Keypair) -> Signed {
    Enrolment::of(node, host).sign(key)
}

/// Returns the key that the body of an enrolment or a removal names.
pub fn node_of(body: &[u8]) -> Option<NodeId> {
    #[derive(Deserialize)]
    struct Body {
        node: NodeId,
    }
    serde_json::from_slice::<Body>(body).ok().map(|b| b.node)
}

/// Returns the host that the body of an enrolment or a recovery names.
pub fn host_of(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Body {
        host: String,
    }
    serde_json::from_slice::<Body>(body).ok().map(|b| b.host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_enrolment_is_canonical_and_names_its_node() {
        let key = Keypair::from_seed(&[1; 32]);
        let (node, host) = (key.node_id(), HostName::new("db-1").unwrap());
        let whole = Enrolment {
            cluster: Some("00000000000000ff".into()),
            token: Some("tok_1"),
            version: Some("0.1.0"),
            at: Some(Timestamp::from_millis(1_000)),
            ..Enrolment::of(node, &host)
        };
        for (signed, fields) in [(sign(node, &host, &key), 3), (whole.sign(&key), 7)] {
            let value: serde_json::Value = serde_json::from_slice(&signed.body).unwrap();
            assert_eq!(canonical::to_bytes(&value).unwrap(), signed.body);
            assert_eq!(value["schema"], "hale.enrolment.v1");
            assert_eq!(value.as_object().unwrap().len(), fields);
            assert_eq!(node_of(&signed.body), Some(node));
        }
        assert_eq!(node_of(b"{}"), None);
    }
}
