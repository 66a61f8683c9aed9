//! Batch verification of Ed25519 signatures.
//!
//! Each signature must satisfy the cofactored equation of RFC 8032 §5.1.7:
//! `[8][S]B = [8]R + [8][k]A`. One random linear combination checks it for a whole batch
//! (Bernstein et al., "High-speed high-security signatures", 2012, section 5), with the same result
//! as individual verification. The cofactorless equation lacks this property (Chalkias, Garillot and
//! Nikolaenko, "Taming the Many EdDSAs", 2020). In addition to the RFC, `A` and `R` must be canonical
//! and not of small order.

use super::{NodeId, SMALL_ORDER, Signature};
use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity, VartimeMultiscalarMul};
use sha2::{Digest as _, Sha512};

/// A signature to verify: the signer, the message and the signature.
pub type BatchItem<'a> = (NodeId, &'a [u8], &'a Signature);

/// Decodes `R`, which must be canonical (RFC 8032 §5.1.3) and not of small order.
fn commitment(bytes: &[u8; 32]) -> Option<EdwardsPoint> {
    // `y` must be below 2^255 - 19.
    let is_reduced =
        bytes[0] < 0xed || bytes[31] & 0x7f != 0x7f || bytes[1..31].iter().any(|b| *b != 0xff);
    // A sign bit on x = 0 is a non-canonical encoding of a small-order point.
    let mut unsigned = *bytes;
    unsigned[31] &= 0x7f;
    let is_small = |b: &[u8; 32]| SMALL_ORDER.contains(b);
    if !is_reduced || is_small(bytes) || is_small(&unsigned) {
        return None;
    }
    CompressedEdwardsY(*bytes).decompress()
}

/// The point of each distinct key, with the sum of its coefficients.
#[derive(Default)]
struct Keys(Vec<(NodeId, EdwardsPoint, Scalar)>);

impl Keys {
    fn add(&mut self, node: &NodeId, weight: Scalar) -> Option<()> {
        if let Some((_, _, sum)) = self.0.iter_mut().find(|(n, _, _)| n == node) {
            *sum += weight;
            return Some(());
        }
        let point = node.point()?.to_edwards();
        self.0.push((*node, point, weight));
        Some(())
    }
}

/// Returns whether all signatures are valid; it does not identify an invalid one. The coefficients
/// are derived from a hash of the whole batch, so an attacker cannot choose a signature to fit them
/// and every node computes the same result.
pub fn verify_batch(items: &[BatchItem<'_>]) -> bool {
    linear_combination(items).is_some_and(|sum| sum.mul_by_cofactor().is_identity())
}

fn linear_combination(items: &[BatchItem<'_>]) -> Option<EdwardsPoint> {
    let mut transcript = Sha512::new();
    let mut parts = Vec::with_capacity(items.len());
    for (node, bytes, signature) in items {
        let (r, s) = signature.0.split_at(32);
        let (r, s): ([u8; 32], [u8; 32]) = (r.try_into().ok()?, s.try_into().ok()?);
        let s = Option::<Scalar>::from(Scalar::from_canonical_bytes(s))?;
        let mut k = Sha512::new();
        k.update(r);
        k.update(node.0);
        k.update(bytes);
        let k: [u8; 64] = k.finalize().into();
        transcript.update(signature.0);
        transcript.update(k);
        parts.push((commitment(&r)?, s, Scalar::from_bytes_mod_order_wide(&k)));
    }
    let transcript: [u8; 64] = transcript.finalize().into();
    let (mut base, mut keys) = (Scalar::ZERO, Keys::default());
    let (mut scalars, mut points) = (vec![], vec![]);
    for (n, ((node, ..), (r, s, k))) in (0u64..).zip(items.iter().zip(parts)) {
        let z = coefficient(&transcript, n);
        base += z * s;
        keys.add(node, z * k)?;
        scalars.push(z);
        points.push(r);
    }
    for (_, point, sum) in keys.0 {
        scalars.push(sum);
        points.push(point);
    }
    scalars.push(-base);
    points.push(ED25519_BASEPOINT_POINT);
    Some(EdwardsPoint::vartime_multiscalar_mul(scalars, points))
}

/// Derives the 128-bit coefficient of item `n`.
fn coefficient(transcript: &[u8; 64], n: u64) -> Scalar {
    let mut hash = Sha512::new();
    hash.update(b"hale-batch-v1\0");
    hash.update(transcript);
    hash.update(n.to_le_bytes());
    let hash = hash.finalize();
    let mut z = [0; 32];
    z[..16].copy_from_slice(&hash[..16]);
    Scalar::from_bytes_mod_order(z)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Keypair;
    use curve25519_dalek::constants::EIGHT_TORSION;
    use proptest::prelude::*;

    /// Creates a signature whose `R` has a small-order component, so the cofactorless equation
    /// rejects it.
    fn with_torsion(seed: &[u8; 32], message: &[u8], torsion: usize) -> (NodeId, Signature) {
        let node = Keypair::from_seed(seed).node_id();
        let expanded: [u8; 64] = Sha512::digest(seed).into();
        let mut secret: [u8; 32] = expanded[..32].try_into().unwrap();
        secret[0] &= 248;
        secret[31] = secret[31] & 127 | 64;
        let secret = Scalar::from_bytes_mod_order(secret);
        let nonce = Scalar::from_bytes_mod_order(expanded[32..].try_into().unwrap());
        let r = EdwardsPoint::mul_base(&nonce) + EIGHT_TORSION[torsion];
        let r = r.compress().0;
        let mut k = Sha512::new();
        k.update(r);
        k.update(node.0);
        k.update(message);
        let k = Scalar::from_bytes_mod_order_wide(&k.finalize().into());
        let s = nonce + k * secret;
        let mut signature = [0; 64];
        signature[..32].copy_from_slice(&r);
        signature[32..].copy_from_slice(s.as_bytes());
        (node, Signature(signature))
    }

    #[test]
    fn a_torsion_component_fails_only_strict_verification() {
        for torsion in 0..8 {
            let (node, signature) = with_torsion(&[7; 32], b"message", torsion);
            assert_eq!(node.verify(b"message", &signature), Ok(()));
            assert!(node.verify(b"massage", &signature).is_err());
            assert!(verify_batch(&[(node, b"message", &signature)]));
            let strictly = node.verify_strictly(b"message", &signature);
            assert_eq!(strictly.is_ok(), torsion == 0);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn batch_verification_agrees_with_individual_verification(
            signed in prop::collection::vec((0u8..4, prop::collection::vec(any::<u8>(), 0..40), 0usize..8), 1..40),
            corrupted in prop::option::of((0usize..40, 0usize..64, 0u8..8)),
            small in prop::option::of((0usize..40, 0usize..8)),
        ) {
            let mut all: Vec<(NodeId, Vec<u8>, Signature)> = signed
                .into_iter()
                .map(|(seed, message, torsion)| {
                    let (node, signature) = with_torsion(&[seed; 32], &message, torsion);
                    (node, message, signature)
                })
                .collect();
            if let Some((at, byte, bit)) = corrupted && let Some((_, _, s)) = all.get_mut(at) {
                s.0[byte] ^= 1 << bit;
            }
            if let Some((at, small)) = small && let Some((_, _, s)) = all.get_mut(at) {
                s.0[..32].copy_from_slice(&SMALL_ORDER[small]);
            }
            let each = all.iter().all(|(n, m, s)| n.verify(m, s).is_ok());
            let items: Vec<_> = all.iter().map(|(n, m, s)| (*n, &m[..], s)).collect();
            prop_assert_eq!(verify_batch(&items), each);
        }
    }

    #[test]
    fn a_non_canonical_r_is_rejected() {
        // y = 2^255 - 19 + 3, which is 3 mod p.
        let mut bytes = [0xff; 32];
        bytes[0] = 0xf0;
        bytes[31] = 0x7f;
        assert!(CompressedEdwardsY(bytes).decompress().is_some());
        assert!(commitment(&bytes).is_none());
        // y = 1 and y = -1 with a sign.
        for small in SMALL_ORDER {
            let mut signed = small;
            signed[31] |= 0x80;
            assert!(commitment(&small).is_none() && commitment(&signed).is_none());
        }
    }

    #[test]
    fn a_small_order_key_is_rejected() {
        let signature = Keypair::from_seed(&[1; 32]).sign(b"a");
        assert!(!verify_batch(&[(NodeId(SMALL_ORDER[0]), b"a", &signature)]));
        assert!(verify_batch(&[]));
    }
}
