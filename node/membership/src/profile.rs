//! Node metadata carried by gossip. A profile is signed by its node and fits in one packet.

use crate::MembershipError;
use crate::identity::Id;
use crate::membership::Admit;
use foca::{BroadcastHandler, Invalidates};
use hale_model::{Digest, HostName, Keypair, NodeId, Signature, wire};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};

/// The maximum size of a signed and encoded profile.
pub const MAX_PROFILE_BYTES: usize = 700;

/// The head of a node's audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tip {
    /// The number of entries.
    pub size: u64,
    /// The hash of the last entry.
    pub hash: Digest,
}

/// The metadata that a node publishes about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// Its host.
    pub host: HostName,
    /// Its failure domain: a rack, an availability zone.
    pub zone: String,
    /// The version of its binary.
    pub version: String,
    /// Its HTTP endpoint as `host:port`, or `None` if that accepts only local clients.
    pub http: Option<String>,
    /// The host's tags.
    pub tags: BTreeMap<String, String>,
    /// The head of its audit log, or `None` outside the Raft group.
    pub chain: Option<Tip>,
}

/// A versioned profile with its node's signature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Announcement {
    node: NodeId,
    /// The version: the node's incarnation, then a counter. The higher version wins.
    number: (u64, u64),
    #[serde(with = "hale_model::bytes")]
    body: Vec<u8>,
    signature: Signature,
}

fn signing_bytes(number: (u64, u64), body: &[u8]) -> Vec<u8> {
    let (start, count) = (number.0.to_be_bytes(), number.1.to_be_bytes());
    [b"hale-profile-v1\0", &start[..], &count[..], body].concat()
}

impl Announcement {
    fn is_authentic(&self) -> bool {
        let message = signing_bytes(self.number, &self.body);
        self.node.verify(&message, &self.signature).is_ok()
    }

    /// Signs a profile and encodes it.
    pub(crate) fn sign(
        profile: &Profile,
        number: (u64, u64),
        key: &Keypair,
    ) -> Result<Vec<u8>, MembershipError> {
        let body = wire::encode(profile)?;
        let signature = key.sign(&signing_bytes(number, &body));
        let bytes = wire::encode(&Self {
            node: key.node_id(),
            number,
            body,
            signature,
        })?;
        if bytes.len() > MAX_PROFILE_BYTES {
            return Err(MembershipError::ProfileTooLarge { bytes: bytes.len() });
        }
        Ok(bytes)
    }
}

struct Stored {
    number: (u64, u64),
    profile: Arc<Profile>,
    bytes: Vec<u8>,
}

/// The profiles of all members, shared between foca and the state machine.
#[derive(Clone)]
pub(crate) struct Profiles(Arc<Mutex<Inner>>);

struct Inner {
    admit: Admit,
    limit: usize,
    known: BTreeMap<NodeId, Stored>,
    /// The highest accepted incarnation, in Unix milliseconds.
    max_incarnation: u64,
    refused: u64,
    accepted: u64,
}

impl Profiles {
    pub(crate) fn new(admit: Admit, limit: usize) -> Self {
        let known = BTreeMap::new();
        Self(Arc::new(Mutex::new(Inner {
            admit,
            limit,
            known,
            max_incarnation: u64::MAX,
            refused: 0,
            accepted: 0,
        })))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        hale_model::sync::lock(&self.0)
    }

    pub(crate) fn set_max_incarnation(&self, max_incarnation: u64) {
        self.inner().max_incarnation = max_incarnation;
    }

    pub(crate) fn of(&self, node: &NodeId) -> Option<Arc<Profile>> {
        self.inner().known.get(node).map(|k| k.profile.clone())
    }

    /// Returns all profiles in their signed encoding.
    pub(crate) fn all(&self) -> Vec<Vec<u8>> {
        self.inner()
            .known
            .values()
            .map(|k| k.bytes.clone())
            .collect()
    }

    /// Removes a profile and returns its signed encoding.
    pub(crate) fn remove(&self, node: &NodeId) -> Option<Vec<u8>> {
        self.inner().known.remove(node).map(|k| k.bytes)
    }

    pub(crate) fn retain(&self, keep: impl Fn(&NodeId) -> bool) {
        self.inner().known.retain(|node, _| keep(node));
    }

    /// Returns the number of rejected profiles.
    pub(crate) fn refused(&self) -> u64 {
        self.inner().refused
    }

    /// Returns the number of profiles stored so far, including replaced ones.
    pub(crate) fn accepted(&self) -> u64 {
        self.inner().accepted
    }

    /// Stores a profile and returns its key, if it is valid and newer than the known one.
    pub(crate) fn take(&self, bytes: &[u8]) -> Option<Key> {
        let mut inner = self.inner();
        let read = (bytes.len() <= MAX_PROFILE_BYTES)
            .then(|| wire::decode::<Announcement>(bytes).ok())
            .flatten();
        let Some(signed) = read else {
            inner.refused += 1;
            return None;
        };
        let known = inner.known.get(&signed.node).map(|k| k.number);
        if known.is_some_and(|k| k >= signed.number) {
            return None;
        }
        let has_capacity = known.is_some() || inner.known.len() < inner.limit;
        let is_timely = signed.number.0 <= inner.max_incarnation;
        // The signature is checked last because it is the most expensive.
        let profile = (has_capacity && is_timely && (inner.admit)(&signed.node))
            .then(|| wire::decode::<Profile>(&signed.body).ok())
            .flatten()
            .filter(|_| signed.is_authentic());
        let Some(profile) = profile else {
            inner.refused += 1;
            return None;
        };
        let Announcement { node, number, .. } = signed;
        let stored = Stored {
            number,
            profile: Arc::new(profile),
            bytes: bytes.to_vec(),
        };
        inner.known.insert(node, stored);
        inner.accepted += 1;
        Some(Key { node, number })
    }
}

/// Identifies the profile in a broadcast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Key {
    node: NodeId,
    number: (u64, u64),
}

impl Invalidates for Key {
    fn invalidates(&self, other: &Self) -> bool {
        self.node == other.node && self.number >= other.number
    }
}

impl BroadcastHandler<Id> for Profiles {
    type Key = Key;
    type Error = Infallible;

    fn receive_item(&mut self, data: &[u8], _: Option<&Id>) -> Result<Option<Key>, Infallible> {
        Ok(self.take(data))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(zone: &str) -> Profile {
        Profile {
            host: HostName::new("db-1").unwrap(),
            zone: zone.into(),
            version: "1.0.0".into(),
            http: Some("10.0.0.1:7700".into()),
            tags: [("role".to_owned(), "primary".to_owned())].into(),
            chain: Some(Tip {
                size: 9,
                hash: Digest::of(b"tip"),
            }),
        }
    }

    fn key(n: u8) -> Keypair {
        Keypair::from_seed(&[n; 32])
    }

    fn profiles() -> Profiles {
        let me = key(1).node_id();
        Profiles::new(Arc::new(move |n| *n == me), 10)
    }

    #[test]
    fn only_a_newer_profile_replaces_the_stored_one() {
        let p = profiles();
        let sign = |zone: &str, n| Announcement::sign(&profile(zone), (7, n), &key(1)).unwrap();
        assert!(p.take(&sign("b", 2)).is_some());
        assert!(p.take(&sign("a", 1)).is_none() && p.take(&sign("b", 2)).is_none());
        assert_eq!(p.of(&key(1).node_id()).unwrap().zone, "b");
        assert_eq!(p.refused(), 0);
    }

    #[test]
    fn forged_unknown_and_malformed_profiles_are_rejected() {
        let p = profiles();
        let mut forged: Announcement =
            wire::decode(&Announcement::sign(&profile("a"), (7, 1), &key(2)).unwrap()).unwrap();
        forged.node = key(1).node_id();
        assert!(p.take(&wire::encode(&forged).unwrap()).is_none());
        assert!(
            p.take(&Announcement::sign(&profile("a"), (7, 1), &key(2)).unwrap())
                .is_none()
        );
        assert!(p.take(b"garbage").is_none());
        assert_eq!(p.refused(), 3);
    }

    #[test]
    fn a_far_future_version_does_not_block_later_profiles() {
        let p = profiles();
        p.set_max_incarnation(1_000);
        let sign = |n| Announcement::sign(&profile("a"), n, &key(1)).unwrap();
        assert!(p.take(&sign((u64::MAX, u64::MAX))).is_none());
        assert_eq!(p.refused(), 1);
        assert!(p.take(&sign((1_000, 1))).is_some());
    }

    #[test]
    fn signing_rejects_an_oversized_profile() {
        let large = profile(&"z".repeat(MAX_PROFILE_BYTES));
        let error = Announcement::sign(&large, (0, 0), &key(1)).unwrap_err();
        assert!(
            error.to_string().contains("fewer or shorter tags"),
            "{error}"
        );
    }
}
