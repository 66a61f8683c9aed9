//! Keys, signatures and digests. A node's Ed25519 public key is its identity everywhere.

mod batch_verify;

pub use batch_verify::{BatchItem, verify_batch};

use crate::bytes;
use ed25519_dalek::{Signer, SigningKey, Verifier, VerifyingKey};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt;
use std::str::FromStr;

/// An invalid key, digest or signature.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CryptoError {
    /// The text is not lower-case hexadecimal of the right length.
    #[error("`{text}` is not {bytes} bytes of lowercase hexadecimal")]
    NotHex {
        /// The text, truncated to 80 characters.
        text: String,
        /// The expected number of bytes.
        bytes: usize,
    },
    /// The 32 bytes are not a point of the curve.
    #[error("invalid Ed25519 public key")]
    NotAKey,
    /// The signature does not match the key and the data.
    #[error("the signature does not match the key and the data")]
    BadSignature,
    /// The system's random number generator failed.
    #[error("failed to get random bytes from the system: {0}")]
    NoEntropy(String),
}

fn to_hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut s = String::with_capacity(bytes.len() * 2);
    for b in bytes {
        s.push(DIGITS[usize::from(b >> 4)] as char);
        s.push(DIGITS[usize::from(b & 15)] as char);
    }
    s
}

/// Parses lowercase hexadecimal only, so that each value has one representation.
fn from_hex<const N: usize>(text: &str) -> Result<[u8; N], CryptoError> {
    let err = || CryptoError::NotHex {
        text: text.chars().take(80).collect(),
        bytes: N,
    };
    let digit = |c: u8| match c {
        b'0'..=b'9' => Some(c - b'0'),
        b'a'..=b'f' => Some(c - b'a' + 10),
        _ => None,
    };
    let raw = text.as_bytes();
    if raw.len() != 2 * N {
        return Err(err());
    }
    let mut out = [0; N];
    for (o, pair) in out.iter_mut().zip(raw.chunks_exact(2)) {
        *o = digit(pair[0])
            .zip(digit(pair[1]))
            .map(|(h, l)| h << 4 | l)
            .ok_or_else(err)?;
    }
    Ok(out)
}

macro_rules! bytes_type {
    ($type:ident, $n:literal, $prefix:literal) => {
        impl $type {
            /// Wraps raw bytes.
            pub const fn from_bytes(bytes: [u8; $n]) -> Self {
                Self(bytes)
            }

            /// Returns the raw bytes.
            pub const fn as_bytes(&self) -> &[u8; $n] {
                &self.0
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}{}", $prefix, to_hex(&self.0))
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $type {
            type Err = CryptoError;
            fn from_str(text: &str) -> Result<Self, CryptoError> {
                let hex = text.strip_prefix($prefix).unwrap_or("");
                from_hex(hex).map(Self).map_err(|e| match e {
                    CryptoError::NotHex { bytes, .. } => CryptoError::NotHex {
                        text: text.chars().take(80).collect(),
                        bytes,
                    },
                    e => e,
                })
            }
        }

        impl Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
                if s.is_human_readable() {
                    s.collect_str(self)
                } else {
                    s.serialize_bytes(&self.0)
                }
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
                if d.is_human_readable() {
                    String::deserialize(d)?
                        .parse()
                        .map_err(serde::de::Error::custom)
                } else {
                    bytes::array(d).map(Self)
                }
            }
        }
    };
}

/// A SHA-256, shown as `sha256:` and 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 32]);
bytes_type!(Digest, 32, "sha256:");

impl Digest {
    /// The digest that the first entry of a chain links to.
    pub const ZERO: Self = Self([0; 32]);

    /// Returns the SHA-256 of `bytes`.
    pub fn of(bytes: &[u8]) -> Self {
        Self(Sha256::digest(bytes).into())
    }

    /// Returns the SHA-256 of the concatenated parts.
    pub fn of_parts(parts: &[&[u8]]) -> Self {
        let mut h = Sha256::new();
        for p in parts {
            h.update(p);
        }
        Self(h.finalize().into())
    }

    /// Copies a stream, and returns its SHA-256.
    ///
    /// # Errors
    /// If reading or writing fails.
    pub fn of_copy(from: impl std::io::Read, mut to: impl std::io::Write) -> std::io::Result<Self> {
        use std::io::BufRead;
        let (mut hash, mut from) = (
            Sha256::new(),
            std::io::BufReader::with_capacity(64 << 10, from),
        );
        while !from.fill_buf()?.is_empty() {
            hash.update(from.buffer());
            to.write_all(from.buffer())?;
            from.consume(from.buffer().len());
        }
        Ok(Self(hash.finalize().into()))
    }

    /// Returns the HMAC-SHA-256 (RFC 2104) of the concatenated parts.
    pub fn keyed(key: &[u8; 32], parts: &[&[u8]]) -> Self {
        let (mut inner, mut outer) = ([0x36; 64], [0x5c; 64]);
        for (i, k) in key.iter().enumerate() {
            inner[i] ^= k;
            outer[i] ^= k;
        }
        let all: Vec<&[u8]> = [&inner[..]]
            .into_iter()
            .chain(parts.iter().copied())
            .collect();
        let inner = Self::of_parts(&all);
        Self::of_parts(&[&outer, inner.as_bytes()])
    }

    /// Compares digests in constant time.
    pub fn same_as(&self, other: &Self) -> bool {
        let pairs = self.0.iter().zip(&other.0);
        pairs.fold(0, |d, (a, b)| d | (a ^ b)) == 0
    }

    /// Returns the first 8 digits, for display.
    pub fn short(&self) -> String {
        to_hex(&self.0[..4])
    }
}

/// An incremental SHA-256.
#[derive(Debug, Clone, Default)]
pub struct Hasher(Sha256);

impl Hasher {
    /// Adds bytes to the input.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest of the input.
    pub fn finish(self) -> Digest {
        Digest(self.0.finalize().into())
    }
}

/// A node: its Ed25519 public key, shown as 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId([u8; 32]);
bytes_type!(NodeId, 32, "");

/// The canonical encodings of the eight points whose order divides the cofactor (Ed25519's curve
/// has no others of small order).
const SMALL_ORDER: [[u8; 32]; 8] = {
    /// A point of order 8. The other 3 are its negations in `x`, in `y` and in both.
    const Y: [u8; 32] = [
        0xc7, 0x17, 0x6a, 0x70, 0x3d, 0x4d, 0xd8, 0x4f, 0xba, 0x3c, 0x0b, 0x76, 0x0d, 0x10, 0x67,
        0x0f, 0x2a, 0x20, 0x53, 0xfa, 0x2c, 0x39, 0xcc, 0xc6, 0x4e, 0xc7, 0xfd, 0x77, 0x92, 0xac,
        0x03, 0x7a,
    ];
    const MINUS_Y: [u8; 32] = [
        0x26, 0xe8, 0x95, 0x8f, 0xc2, 0xb2, 0x27, 0xb0, 0x45, 0xc3, 0xf4, 0x89, 0xf2, 0xef, 0x98,
        0xf0, 0xd5, 0xdf, 0xac, 0x05, 0xd3, 0xc6, 0x33, 0x39, 0xb1, 0x38, 0x02, 0x88, 0x6d, 0x53,
        0xfc, 0x05,
    ];
    const ZERO: [u8; 32] = [0; 32];
    const fn with(mut bytes: [u8; 32], first: u8, last: u8) -> [u8; 32] {
        bytes[0] = first;
        bytes[31] |= last;
        bytes
    }
    const MINUS_ONE: [u8; 32] = {
        let mut bytes = [0xff; 32];
        bytes[0] = 0xec;
        bytes[31] = 0x7f;
        bytes
    };
    [
        with(ZERO, 1, 0),
        MINUS_ONE,
        ZERO,
        with(ZERO, 0, 0x80),
        Y,
        with(Y, Y[0], 0x80),
        MINUS_Y,
        with(MINUS_Y, MINUS_Y[0], 0x80),
    ]
};

/// The capacity of each thread's cache of decompressed keys, at about 200 bytes each.
const MAX_KNOWN_POINTS: usize = 64;

thread_local! {
    static KNOWN_POINTS: RefCell<VecDeque<(NodeId, VerifyingKey)>> =
        const { RefCell::new(VecDeque::new()) };
}

impl NodeId {
    /// Verifies this node's signature over `bytes` (RFC 8032 §5.1.7, with the cofactor). Rejects
    /// malleable signatures, and a key or `R` of small order. [`verify_batch`] gives the same
    /// result.
    ///
    /// # Errors
    /// If the key or the signature is invalid.
    pub fn verify(&self, bytes: &[u8], signature: &Signature) -> Result<(), CryptoError> {
        match self.verify_strictly(bytes, signature) {
            // A signature that is valid without the cofactor is also valid with it.
            Err(CryptoError::BadSignature) if verify_batch(&[(*self, bytes, signature)]) => Ok(()),
            result => result,
        }
    }

    /// Like [`NodeId::verify`], but without the cofactor, as `verify_strict` of ed25519-dalek. `R`
    /// need not be decompressed: the plain check compares it with a canonical encoding, so it has
    /// small order only if it is one of 8 known encodings.
    ///
    /// # Errors
    /// If the key or the signature is invalid.
    pub fn verify_strictly(&self, bytes: &[u8], signature: &Signature) -> Result<(), CryptoError> {
        let key = self.point().ok_or(CryptoError::NotAKey)?;
        let (r, _) = signature.0.split_at(32);
        if SMALL_ORDER.iter().any(|small| small == r) {
            return Err(CryptoError::BadSignature);
        }
        let sig = ed25519_dalek::Signature::from_bytes(&signature.0);
        key.verify(bytes, &sig)
            .map_err(|_| CryptoError::BadSignature)
    }

    /// Verifies a signature exactly as OpenSSL does: without the cofactor, and without rejecting an
    /// `R` of small order. Auditors' tools use that rule, so the audit log's verifier must too.
    ///
    /// # Errors
    /// Fails if the signature is invalid, or if the key is not [usable](NodeId::is_usable).
    pub fn verify_as_openssl(
        &self,
        bytes: &[u8],
        signature: &Signature,
    ) -> Result<(), CryptoError> {
        let key = self.point().ok_or(CryptoError::NotAKey)?;
        key.verify(bytes, &ed25519_dalek::Signature::from_bytes(&signature.0))
            .map_err(|_| CryptoError::BadSignature)
    }

    /// Returns whether the key is on the curve and not of small order. Anyone can sign for a key of
    /// small order.
    pub fn is_usable(&self) -> bool {
        self.point().is_some()
    }

    /// Returns the decompressed key, unless it has small order. Recent keys are cached, because a
    /// few nodes sign most entries.
    fn point(&self) -> Option<VerifyingKey> {
        KNOWN_POINTS.with_borrow_mut(|known| {
            if let Some(at) = known.iter().position(|(node, _)| node == self) {
                return Some(known[at].1);
            }
            let point = VerifyingKey::from_bytes(&self.0).ok()?;
            if point.is_weak() {
                return None;
            }
            if known.len() == MAX_KNOWN_POINTS {
                known.pop_front();
            }
            known.push_back((*self, point));
            Some(point)
        })
    }

    /// Returns the first 8 digits, for display.
    pub fn short(&self) -> String {
        to_hex(&self.0[..4])
    }

    /// Returns the node's Raft ID: the first 8 bytes of its key.
    pub fn raft_id(&self) -> u64 {
        let mut b = [0; 8];
        b.copy_from_slice(&self.0[..8]);
        u64::from_be_bytes(b)
    }
}

/// An Ed25519 signature, shown as 128 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature([u8; 64]);
bytes_type!(Signature, 64, "");

/// A node's private key, which signs its records and authenticates it in TLS.
#[derive(Clone)]
pub struct Keypair(SigningKey);

impl Keypair {
    /// Generates a random key.
    ///
    /// # Errors
    /// If the system's random number generator fails.
    pub fn generate() -> Result<Self, CryptoError> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).map_err(|e| CryptoError::NoEntropy(e.to_string()))?;
        Ok(Self::from_seed(&seed))
    }

    /// Derives the key from a 32-byte seed (RFC 8032 section 5.1.5).
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// Returns the seed, which must be stored where only this node can read it.
    pub fn seed(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    /// Returns the public key, which identifies the node.
    pub fn node_id(&self) -> NodeId {
        NodeId(self.0.verifying_key().to_bytes())
    }

    /// Signs bytes.
    pub fn sign(&self, bytes: &[u8]) -> Signature {
        Signature(self.0.sign(bytes).to_bytes())
    }
}

impl fmt::Debug for Keypair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keypair({})", self.node_id().short())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_keyed_digest_is_the_hmac_of_the_rfc() {
        // RFC 4231 test case 1, with its 20-byte key padded with zeros as in HMAC itself.
        let mut key = [0; 32];
        key[..20].fill(0x0b);
        let mac = Digest::keyed(&key, &[b"Hi ", b"There"]);
        let hex = "sha256:b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7";
        assert_eq!(mac.to_string(), hex);
        assert!(mac.same_as(&mac) && !mac.same_as(&Digest::ZERO));
    }

    #[test]
    fn a_signature_is_valid_only_for_its_message_and_key() {
        let (a, b) = (Keypair::from_seed(&[1; 32]), Keypair::from_seed(&[2; 32]));
        let sig = a.sign(b"grant 7");
        assert_eq!(a.node_id().verify(b"grant 7", &sig), Ok(()));
        assert!(a.node_id().verify(b"grant 8", &sig).is_err());
        assert!(b.node_id().verify(b"grant 7", &sig).is_err());
    }

    #[test]
    fn small_order_points_are_rejected_as_by_verify_strict() {
        let distinct: std::collections::BTreeSet<_> = SMALL_ORDER.into_iter().collect();
        assert_eq!(distinct.len(), 8);
        for small in SMALL_ORDER {
            let weak = VerifyingKey::from_bytes(&small).unwrap();
            assert!(weak.is_weak());
            // With a key of small order, `R` = identity and `s` = 0, half of all messages verify
            // unless the order is checked.
            for r in SMALL_ORDER {
                let mut forged = [0; 64];
                forged[..32].copy_from_slice(&r);
                let sig = ed25519_dalek::Signature::from_bytes(&forged);
                for message in 0..16u8 {
                    let strict = weak.verify_strict(&[message], &sig);
                    let ours = NodeId(small).verify(&[message], &Signature(forged));
                    assert!(strict.is_err() && ours.is_err());
                }
            }
        }
    }

    proptest::proptest! {
        #[test]
        fn verification_agrees_with_verify_strict(
            seed: [u8; 32],
            message: Vec<u8>,
            flip in proptest::option::of((0usize..64, 0u8..8)),
            r in proptest::option::of(0usize..8),
        ) {
            let key = Keypair::from_seed(&seed);
            let mut signature = key.sign(&message);
            if let Some((byte, bit)) = flip {
                signature.0[byte] ^= 1 << bit;
            }
            if let Some(r) = r {
                signature.0[..32].copy_from_slice(&SMALL_ORDER[r]);
            }
            let dalek = VerifyingKey::from_bytes(&key.node_id().0).unwrap();
            let sig = ed25519_dalek::Signature::from_bytes(&signature.0);
            let strict = dalek.verify_strict(&message, &sig);
            let ours = key.node_id().verify_strictly(&message, &signature);
            proptest::prop_assert_eq!(ours.is_ok(), strict.is_ok());
        }
    }

    #[test]
    fn verification_works_with_more_keys_than_the_cache_holds() {
        let keys: Vec<_> = (0..=2 * MAX_KNOWN_POINTS as u8)
            .map(|n| Keypair::from_seed(&[n; 32]))
            .collect();
        for _ in 0..2 {
            for key in &keys {
                assert_eq!(key.node_id().verify(b"a", &key.sign(b"a")), Ok(()));
                assert!(key.node_id().verify(b"b", &key.sign(b"a")).is_err());
            }
            assert!(KNOWN_POINTS.with_borrow(|known| known.len() <= MAX_KNOWN_POINTS));
        }
        let no_key = NodeId::from_bytes([2; 32]);
        assert!(no_key.verify(b"a", &keys[0].sign(b"a")).is_err());
    }

    #[test]
    fn a_digest_has_only_one_text_form() {
        let d = Digest::of(b"abc");
        let text = d.to_string();
        // FIPS 180-4, example "abc".
        assert!(text.starts_with("sha256:ba7816bf8f01cfea"));
        assert_eq!(text.parse::<Digest>(), Ok(d));
        assert!(text.to_uppercase().parse::<Digest>().is_err());
        assert!(
            text.replace("sha256:b", "sha256:B")
                .parse::<Digest>()
                .is_err()
        );
    }
}
