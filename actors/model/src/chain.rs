//! The audit log's hash chain: entries, their encoding and their links.
//!
//! An entry's bytes are fixed, big-endian and versioned:
//! `"HALE" 0x01 kind(1) index(8) fence(8) previous(32) signer(32) signature(64) len(4) body(len)`.
//! Its hash is the SHA-256 of those bytes; the next entry carries it as `previous`. A Merkle leaf
//! is the same bytes under RFC 6962's leaf prefix.

use crate::crypto::{CryptoError, Digest, NodeId, Signature, verify_batch};
use crate::id::Fence;
use crate::ledger::{EntryKind, MAX_BODY_BYTES, Signed};
use std::collections::{HashSet, VecDeque};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

/// The size of an entry without its body.
pub const HEADER_BYTES: usize = 4 + 1 + 1 + 8 + 8 + 32 + 32 + 64 + 4;
const MAGIC: [u8; 5] = *b"HALE\x01";

/// An entry of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The index. Entries are numbered consecutively from 0.
    pub index: u64,
    /// The type of the body.
    pub kind: EntryKind,
    /// The fencing token of the entry's grant, or zero.
    pub fence: Fence,
    /// The hash of the previous entry, or [`Digest::ZERO`] for the first.
    pub previous: Digest,
    /// The signing node.
    pub signer: NodeId,
    /// The signature over [`signing_bytes`].
    pub signature: Signature,
    /// Canonical JSON.
    pub body: Vec<u8>,
}

/// An entry is malformed or does not link to its predecessor.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    /// The input is too short or too long.
    #[error("invalid entry length: expected {expected} bytes, found {found}")]
    Length {
        /// The expected length.
        expected: usize,
        /// The actual length.
        found: usize,
    },
    /// The magic number, version or kind is unknown.
    #[error("not an audit log entry, or an unsupported entry version or type")]
    NotAnEntry,
    /// The body exceeds the size limit.
    #[error("the entry body of {0} bytes exceeds the limit of {MAX_BODY_BYTES}")]
    TooLarge(usize),
    /// The index is out of sequence.
    #[error("expected entry {expected}, found entry {found}")]
    Index {
        /// The expected index.
        expected: u64,
        /// The entry's index.
        found: u64,
    },
    /// The entry does not link to its predecessor.
    #[error("entry {index} links to {found}, but the previous entry's hash is {expected}")]
    Broken {
        /// The entry's index.
        index: u64,
        /// The hash of the previous entry.
        expected: Digest,
        /// The hash that the entry links to.
        found: Digest,
    },
    /// The signature is invalid.
    #[error("entry {index}: {source}")]
    Signature {
        /// The entry's index.
        index: u64,
        /// The cause.
        source: CryptoError,
    },
}

/// Returns the signed message: a domain separator, the kind and the stored body.
pub fn signing_bytes(kind: EntryKind, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(body.len() + 16);
    out.extend_from_slice(b"hale-entry-v1\0");
    out.push(kind.code());
    out.extend_from_slice(body);
    out
}

/// Smaller batches are no faster than individual verification, and larger ones gain little.
const MIN_BATCH: usize = 3;
const MAX_BATCH: usize = 128;

/// The capacity of the cache of valid signatures.
const MAX_CACHED: usize = 1024;

/// Recently created or verified signatures, by the digest of key, message and signature. A node
/// thus verifies neither its own signatures nor the same one twice.
static VERIFIED: LazyLock<Mutex<SignatureCache>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct SignatureCache {
    known: HashSet<Digest>,
    order: VecDeque<Digest>,
}

impl SignatureCache {
    fn insert(&mut self, cache_key: Digest) {
        if !self.known.insert(cache_key) {
            return;
        }
        self.order.push_back(cache_key);
        if self.order.len() > MAX_CACHED
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
    }
}

impl Signed {
    /// Signs a body.
    pub fn new(kind: EntryKind, body: Vec<u8>, key: &crate::Keypair) -> Self {
        let bytes = signing_bytes(kind, &body);
        let signed = Self {
            kind,
            body,
            signer: key.node_id(),
            signature: key.sign(&bytes),
        };
        cache().insert(signed.cache_key(&bytes));
        signed
    }

    /// Verifies the signature, unless this process recently created or verified it.
    ///
    /// # Errors
    /// If it is invalid.
    pub fn verify(&self) -> Result<(), CryptoError> {
        let bytes = signing_bytes(self.kind, &self.body);
        let cache_key = self.cache_key(&bytes);
        if cache().known.contains(&cache_key) {
            return Ok(());
        }
        self.signer.verify(&bytes, &self.signature)?;
        cache().insert(cache_key);
        Ok(())
    }

    /// Verifies without the cofactor and without consulting the cache. A valid signature is cached
    /// for [`Signed::verify`].
    ///
    /// # Errors
    /// If the signature is invalid.
    pub fn verify_strictly(&self) -> Result<(), CryptoError> {
        let bytes = signing_bytes(self.kind, &self.body);
        self.signer.verify_strictly(&bytes, &self.signature)?;
        cache().insert(self.cache_key(&bytes));
        Ok(())
    }

    /// Verifies signatures in batches and caches them for [`Signed::verify`]. An invalid signature
    /// cancels most of the gain.
    pub fn verify_batch<'a>(signed: impl Iterator<Item = &'a Self>) {
        let mut new = vec![];
        for signed in signed {
            let bytes = signing_bytes(signed.kind, &signed.body);
            let cache_key = signed.cache_key(&bytes);
            if !cache().known.contains(&cache_key) {
                new.push((signed, bytes, cache_key));
            }
        }
        for some in new.chunks(MAX_BATCH) {
            if some.len() < MIN_BATCH {
                for (signed, bytes, cache_key) in some {
                    if signed.signer.verify(bytes, &signed.signature).is_ok() {
                        cache().insert(*cache_key);
                    }
                }
                continue;
            }
            let claims: Vec<_> = some
                .iter()
                .map(|(s, bytes, _)| (s.signer, &bytes[..], &s.signature))
                .collect();
            if verify_batch(&claims) {
                let mut cache = cache();
                for (_, _, cache_key) in some {
                    cache.insert(*cache_key);
                }
            }
        }
    }

    /// Returns the cache key: a digest of the signer, the message and the signature.
    fn cache_key(&self, bytes: &[u8]) -> Digest {
        Digest::of_parts(&[self.signer.as_bytes(), self.signature.as_bytes(), bytes])
    }
}

fn cache() -> MutexGuard<'static, SignatureCache> {
    VERIFIED.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Entry {
    /// Creates the entry at `index`, linked to `previous`.
    pub fn after(index: u64, previous: Digest, fence: Fence, signed: Signed) -> Self {
        let Signed {
            kind,
            body,
            signer,
            signature,
        } = signed;
        Self {
            index,
            kind,
            fence,
            previous,
            signer,
            signature,
            body,
        }
    }

    /// Returns the encoding that is stored, hashed and exported.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES + self.body.len());
        out.extend_from_slice(&MAGIC);
        out.push(self.kind.code());
        out.extend_from_slice(&self.index.to_be_bytes());
        out.extend_from_slice(&self.fence.0.to_be_bytes());
        out.extend_from_slice(self.previous.as_bytes());
        out.extend_from_slice(self.signer.as_bytes());
        out.extend_from_slice(self.signature.as_bytes());
        out.extend_from_slice(&(self.body.len() as u32).to_be_bytes());
        out.extend_from_slice(&self.body);
        out
    }

    /// Parses the output of [`Entry::to_bytes`].
    ///
    /// # Errors
    /// If the length is wrong, the version is unknown or the body exceeds the limit.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, ChainError> {
        let short = ChainError::Length {
            expected: HEADER_BYTES,
            found: bytes.len(),
        };
        let (head, body) = bytes.split_at_checked(HEADER_BYTES).ok_or(short)?;
        let mut at = 0;
        let mut take = |n: usize| {
            let part = &head[at..at + n];
            at += n;
            part
        };
        if take(5) != MAGIC {
            return Err(ChainError::NotAnEntry);
        }
        let kind = EntryKind::from_code(take(1)[0]).ok_or(ChainError::NotAnEntry)?;
        let u64_of = |b: &[u8]| b.iter().fold(0u64, |n, b| n << 8 | u64::from(*b));
        let index = u64_of(take(8));
        let fence = Fence(u64_of(take(8)));
        let mut previous = [0; 32];
        previous.copy_from_slice(take(32));
        let mut signer = [0; 32];
        signer.copy_from_slice(take(32));
        let mut signature = [0; 64];
        signature.copy_from_slice(take(64));
        let len = u64_of(take(4)) as usize;
        if len > MAX_BODY_BYTES {
            return Err(ChainError::TooLarge(len));
        }
        if body.len() != len {
            return Err(ChainError::Length {
                expected: HEADER_BYTES + len,
                found: bytes.len(),
            });
        }
        Ok(Self {
            index,
            kind,
            fence,
            previous: Digest::from_bytes(previous),
            signer: NodeId::from_bytes(signer),
            signature: Signature::from_bytes(signature),
            body: body.to_vec(),
        })
    }

    /// Returns the SHA-256 of [`Entry::to_bytes`].
    pub fn hash(&self) -> Digest {
        Digest::of(&self.to_bytes())
    }

    /// Checks the entry's index, its link to `previous` and its signature.
    ///
    /// # Errors
    /// Returns the first check that fails.
    pub fn follows(&self, index: u64, previous: Digest) -> Result<(), ChainError> {
        if self.index != index {
            return Err(ChainError::Index {
                expected: index,
                found: self.index,
            });
        }
        if self.previous != previous {
            return Err(ChainError::Broken {
                index,
                expected: previous,
                found: self.previous,
            });
        }
        self.signer
            .verify(&signing_bytes(self.kind, &self.body), &self.signature)
            .map_err(|source| ChainError::Signature { index, source })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keypair;
    use proptest::prelude::*;

    fn entry(body: &[u8]) -> Entry {
        let key = Keypair::from_seed(&[7; 32]);
        let signed = Signed::new(EntryKind::Record, body.to_vec(), &key);
        Entry::after(3, Digest::of(b"before"), Fence(9), signed)
    }

    proptest! {
        #[test]
        fn an_entry_round_trips(body in proptest::collection::vec(any::<u8>(), 0..300)) {
            let e = entry(&body);
            prop_assert_eq!(Entry::from_bytes(&e.to_bytes()), Ok(e));
        }

        #[test]
        fn any_flipped_bit_is_found(at in 0usize..(HEADER_BYTES + 11), bit in 0u8..8) {
            let e = entry(b"{\"a\":\"bc\"}!");
            let mut bytes = e.to_bytes();
            let next = Digest::of(&bytes);
            bytes[at] ^= 1 << bit;
            // Either parsing fails, or the hash no longer matches the next entry's link.
            prop_assert!(Entry::from_bytes(&bytes).map_or(true, |f| f.hash() != next));
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
            let _ = Entry::from_bytes(&bytes);
        }
    }

    #[test]
    fn a_cached_signature_validates_no_other_message() {
        let (key, other) = (Keypair::from_seed(&[7; 32]), Keypair::from_seed(&[8; 32]));
        let signed = Signed::new(EntryKind::Record, b"{}".to_vec(), &key);
        assert_eq!((signed.verify(), signed.verify()), (Ok(()), Ok(())));
        let with = |change: fn(&mut Signed, &Keypair)| {
            let mut changed = signed.clone();
            change(&mut changed, &other);
            changed
        };
        let forged = [
            with(|s, _| s.body = b"[]".to_vec()),
            with(|s, _| s.kind = EntryKind::Intent),
            with(|s, other| s.signer = other.node_id()),
            with(|s, other| s.signature = other.sign(&signing_bytes(s.kind, &s.body))),
        ];
        for forged in forged {
            // Verifies twice, to check that a failure is not cached as a success.
            assert!(
                forged.verify().is_err() && forged.verify().is_err(),
                "{forged:?}"
            );
        }
    }

    #[test]
    fn batch_verification_caches_only_valid_signatures() {
        let keys = [1, 2].map(|n| crate::Keypair::from_seed(&[n; 32]));
        let mut all: Vec<Signed> = (0..9u8)
            .map(|n| Signed::new(EntryKind::Record, vec![n; 4], &keys[usize::from(n % 2)]))
            .collect();
        let known = |signed: &Signed| {
            let bytes = signing_bytes(signed.kind, &signed.body);
            cache().known.contains(&signed.cache_key(&bytes))
        };
        let forget = |all: &[Signed]| {
            for signed in all {
                let bytes = signing_bytes(signed.kind, &signed.body);
                cache().known.remove(&signed.cache_key(&bytes));
            }
        };
        forget(&all);
        Signed::verify_batch(all.iter());
        assert!(all.iter().all(known));
        forget(&all);
        let other = all[0].signer;
        all[4].signer = if all[4].signer == other {
            all[1].signer
        } else {
            other
        };
        Signed::verify_batch(all.iter());
        assert!(!all.iter().any(known));
        assert_eq!(all.iter().filter(|s| s.verify().is_ok()).count(), 8);
    }

    #[test]
    fn an_evicted_signature_is_verified_again() {
        let mut cache = SignatureCache::default();
        for n in 0..2 * MAX_CACHED as u64 {
            cache.insert(Digest::of(&n.to_be_bytes()));
            cache.insert(Digest::of(&n.to_be_bytes()));
        }
        assert_eq!(
            (cache.known.len(), cache.order.len()),
            (MAX_CACHED, MAX_CACHED)
        );
        assert!(!cache.known.contains(&Digest::of(&0u64.to_be_bytes())));
    }

    #[test]
    fn an_entry_follows_only_the_one_it_points_at() {
        let e = entry(b"{}");
        assert_eq!(e.follows(3, Digest::of(b"before")), Ok(()));
        assert!(matches!(
            e.follows(4, Digest::of(b"before")),
            Err(ChainError::Index { .. })
        ));
        assert!(matches!(
            e.follows(3, Digest::ZERO),
            Err(ChainError::Broken { .. })
        ));
        let forged = Entry {
            body: b"[]".to_vec(),
            ..e
        };
        let refused = forged.follows(3, Digest::of(b"before"));
        assert!(matches!(refused, Err(ChainError::Signature { .. })));
    }
}
