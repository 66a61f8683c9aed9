//! Random secrets that stand for a value for a limited time, such as sessions and login links.

use crate::problem::Problem;
use hale_model::access::UserToken;
use hale_model::sync::lock;
use hale_model::{Digest, NodeId};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The most secrets of one owner. A further one replaces the oldest.
const MAX_PER_OWNER: usize = 16;
/// The most secrets of all owners.
const MAX_SECRETS: usize = 4096;

/// Returns 256 random bits in hexadecimal.
///
/// # Errors
/// Fails if the system has no randomness.
pub fn new_secret() -> Result<String, Problem> {
    let random = UserToken::generate().map_err(|e| Problem::internal(e.to_string()))?;
    Ok(NodeId::from_bytes(random.key().seed()).to_string())
}

/// Compares the digests of two secrets, so that the time taken reveals nothing about either.
pub fn is_same_secret(a: &str, b: &str) -> bool {
    Digest::of(a.as_bytes()) == Digest::of(b.as_bytes())
}

struct Entry<T> {
    owner: Digest,
    issued_at: Instant,
    value: T,
}

/// Values in memory, by the digest of their secret.
pub struct Secrets<T> {
    lifetime: Duration,
    entries: Mutex<BTreeMap<Digest, Entry<T>>>,
}

impl<T: Clone> Secrets<T> {
    /// Creates an empty store whose secrets expire after `lifetime`.
    pub fn new(lifetime: Duration) -> Self {
        let entries = Mutex::default();
        Self { lifetime, entries }
    }

    /// Stores a value and returns its secret.
    ///
    /// # Errors
    /// Fails if the store is full.
    pub fn issue(&self, owner: &str, value: T, now: Instant) -> Result<String, Problem> {
        let (secret, owner) = (new_secret()?, Digest::of(owner.as_bytes()));
        let mut entries = self.unexpired(now);
        let owned = entries.iter().filter(|(_, entry)| entry.owner == owner);
        let owned: Vec<_> = owned.map(|(key, entry)| (entry.issued_at, *key)).collect();
        if let Some((_, oldest)) = owned.iter().min().filter(|_| owned.len() >= MAX_PER_OWNER) {
            entries.remove(oldest);
        }
        if entries.len() >= MAX_SECRETS {
            return Err(Problem::unavailable(
                format!("this node has reached its limit of {MAX_SECRETS} console logins"),
                "use another node, or retry later",
            ));
        }
        let entry = Entry {
            owner,
            issued_at: now,
            value,
        };
        entries.insert(Digest::of(secret.as_bytes()), entry);
        Ok(secret)
    }

    /// Returns the value of a secret.
    pub fn get(&self, secret: &str, now: Instant) -> Option<T> {
        let key = Digest::of(secret.as_bytes());
        Some(self.unexpired(now).get(&key)?.value.clone())
    }

    /// Returns the value of a secret, and forgets both.
    pub fn take(&self, secret: &str, now: Instant) -> Option<T> {
        let key = Digest::of(secret.as_bytes());
        Some(self.unexpired(now).remove(&key)?.value)
    }

    fn unexpired(&self, now: Instant) -> MutexGuard<'_, BTreeMap<Digest, Entry<T>>> {
        let mut entries = lock(&self.entries);
        entries.retain(|_, entry| now.duration_since(entry.issued_at) < self.lifetime);
        entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIFETIME: Duration = Duration::from_secs(600);

    #[test]
    fn a_secret_works_until_it_is_taken_or_expires() {
        let (secrets, now) = (Secrets::new(LIFETIME), Instant::now());
        let [taken, expiring] = [1, 2].map(|n| secrets.issue("ana", n, now).unwrap());
        assert_eq!(secrets.take(&taken, now), Some(1));
        assert_eq!(secrets.take(&taken, now), None);
        assert_eq!(secrets.get(&expiring, now + LIFETIME / 2), Some(2));
        assert_eq!(secrets.get(&expiring, now + LIFETIME), None);
    }

    #[test]
    fn one_owner_displaces_only_its_own_secrets() {
        let (secrets, now) = (Secrets::new(LIFETIME), Instant::now());
        let other = secrets.issue("bo", 0, now).unwrap();
        let issue = |n| secrets.issue("ana", n, now + Duration::from_secs(n));
        let own: Vec<_> = (1..=40).map(|n| issue(n).unwrap()).collect();
        let kept = own.iter().filter_map(|secret| secrets.get(secret, now));
        assert_eq!(Vec::from_iter(kept), Vec::from_iter(25..=40));
        assert_eq!(secrets.get(&other, now), Some(0));
    }
}
