//! Serializes bytes with serde's byte type instead of one element at a time. The binary encoding is
//! the same, and text formats write a list of numbers either way.

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserializer, Serializer};
use std::fmt;

/// Serializes a `Vec<u8>` field, for `#[serde(with = "…")]`.
pub fn serialize<S: Serializer>(bytes: &[u8], s: S) -> Result<S::Ok, S::Error> {
    s.serialize_bytes(bytes)
}

/// Deserializes a `Vec<u8>` field, for `#[serde(with = "…")]`.
pub fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<u8>, D::Error> {
    d.deserialize_byte_buf(Any)
}

/// The same for a `Vec<Vec<u8>>` field.
pub mod list {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize)]
    #[serde(transparent)]
    struct Borrowed<'a>(#[serde(with = "super")] &'a [u8]);

    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Owned(#[serde(with = "super")] Vec<u8>);

    /// Serializes the field.
    pub fn serialize<S: Serializer>(all: &[Vec<u8>], s: S) -> Result<S::Ok, S::Error> {
        s.collect_seq(all.iter().map(|bytes| Borrowed(bytes)))
    }

    /// Deserializes the field.
    pub fn deserialize<'de, D: Deserializer<'de>>(d: D) -> Result<Vec<Vec<u8>>, D::Error> {
        Ok(Vec::<Owned>::deserialize(d)?
            .into_iter()
            .map(|one| one.0)
            .collect())
    }
}

/// Deserializes exactly `N` bytes.
pub(crate) fn array<'de, D: Deserializer<'de>, const N: usize>(d: D) -> Result<[u8; N], D::Error> {
    d.deserialize_bytes(Exactly::<N>)
}

struct Any;

impl<'de> Visitor<'de> for Any {
    type Value = Vec<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
        Ok(bytes.to_vec())
    }

    fn visit_byte_buf<E: Error>(self, bytes: Vec<u8>) -> Result<Vec<u8>, E> {
        Ok(bytes)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Vec<u8>, A::Error> {
        // The declared length is untrusted, so nothing is preallocated.
        let mut bytes = vec![];
        while let Some(byte) = seq.next_element()? {
            bytes.push(byte);
        }
        Ok(bytes)
    }
}

struct Exactly<const N: usize>;

impl<'de, const N: usize> Visitor<'de> for Exactly<N> {
    type Value = [u8; N];

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{N} bytes")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<[u8; N], E> {
        bytes
            .try_into()
            .map_err(|_| E::invalid_length(bytes.len(), &self))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<[u8; N], A::Error> {
        self.visit_bytes(&Any.visit_seq(seq)?)
    }
}

#[cfg(test)]
mod tests {
    use crate::wire;
    use serde::{Deserialize, Serialize};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Quick {
        #[serde(with = "super")]
        bytes: Vec<u8>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Slow {
        bytes: Vec<u8>,
    }

    #[test]
    fn bytes_and_sequences_have_the_same_encoding() {
        for len in [0, 1, 250, 251, 70_000] {
            let bytes: Vec<u8> = (0..len).map(|n| n as u8).collect();
            let (quick, slow) = (
                Quick {
                    bytes: bytes.clone(),
                },
                Slow { bytes },
            );
            let encoded = wire::encode(&quick).unwrap();
            assert_eq!(encoded, wire::encode(&slow).unwrap());
            assert_eq!(wire::decode::<Quick>(&encoded).unwrap(), quick);
            assert_eq!(wire::decode::<Slow>(&encoded).unwrap(), slow);
            assert!(wire::decode::<Quick>(&encoded[..encoded.len() - 1]).is_err());
            let text = serde_json::to_string(&quick).unwrap();
            assert_eq!(text, serde_json::to_string(&slow).unwrap());
            assert_eq!(serde_json::from_str::<Quick>(&text).unwrap(), quick);
        }
    }

    #[test]
    fn a_declared_length_does_not_allocate() {
        // A varint that declares 2^24 - 1 bytes.
        let forged = [252, 0xff, 0xff, 0xff, 0];
        assert!(wire::decode::<Quick>(&forged).is_err());
    }

    #[test]
    fn a_key_of_the_wrong_length_is_refused() {
        let short = wire::encode(&Quick { bytes: vec![1; 31] });
        let long = wire::encode(&Quick { bytes: vec![1; 33] });
        for bytes in [short, long] {
            assert!(wire::decode::<crate::NodeId>(&bytes.unwrap()).is_err());
        }
    }
}
