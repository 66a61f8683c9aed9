//! The binary encoding for the network and for storage. Only this module uses bincode.
//!
//! A frame is `"hale" version(1) kind(1) cluster(8) len(4) payload(len)`. Decoding limits the input
//! size, rejects trailing bytes, never allocates for a merely declared length, and stays within
//! [`memory_limit`].

pub mod as_json;
pub(crate) mod json_only;
mod metered;

use metered::Meter;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The maximum size of a value, encoded or decoded.
pub const MAX_VALUE_BYTES: usize = 16 << 20;
/// The version of the frame format.
pub const VERSION: u8 = 1;
/// The size of a frame's header.
pub const FRAME_HEADER_BYTES: usize = 18;
const MAGIC: [u8; 4] = *b"hale";

/// An encoding, decoding or framing error.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The value can't be encoded, or is over the limit.
    #[error("failed to encode the value")]
    Encode(#[source] bincode::error::EncodeError),
    /// The input is malformed or exceeds the limit.
    #[error("failed to decode the value")]
    Decode(#[source] bincode::error::DecodeError),
    /// The input has trailing bytes.
    #[error("{0} trailing bytes after the value")]
    Trailing(usize),
    /// The magic number is wrong.
    #[error("not a Hale frame")]
    NotAFrame,
    /// A frame of another version.
    #[error("unsupported frame version {0}; expected {VERSION}")]
    Version(u8),
    /// A frame of another cluster.
    #[error("the frame belongs to another cluster ({0:016x})")]
    ForeignCluster(u64),
    /// A frame over the limit.
    #[error("the frame of {len} bytes exceeds the limit of {limit}")]
    TooLarge {
        /// The declared length.
        len: usize,
        /// The maximum length.
        limit: usize,
    },
    /// A truncated frame.
    #[error("truncated frame")]
    Short,
}

/// Returns the memory that a value's items may occupy, given its encoded size. Typical commands and
/// responses expand about 10 times, and a few expand more.
pub const fn memory_limit(encoded_bytes: usize) -> usize {
    (64 << 20) + 16 * encoded_bytes
}

fn config() -> impl bincode::config::Config {
    bincode::config::standard().with_limit::<MAX_VALUE_BYTES>()
}

/// Encodes a value.
///
/// # Errors
/// If its type can't be encoded or it is over [`MAX_VALUE_BYTES`].
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, WireError> {
    bincode::serde::encode_to_vec(value, config()).map_err(WireError::Encode)
}

/// Decodes a value from exactly these bytes.
///
/// # Errors
/// If the input is malformed, oversized or has trailing bytes, or if the value would exceed
/// [`memory_limit`].
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, WireError> {
    let meter = Meter::new(memory_limit(bytes.len().min(MAX_VALUE_BYTES)));
    let (value, used) = bincode::serde::seed_decode_from_slice(meter.seed(), bytes, config())
        .map_err(WireError::Decode)?;
    match bytes.len() - used {
        0 => Ok(value),
        left => Err(WireError::Trailing(left)),
    }
}

/// A validated frame header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// The payload's type.
    pub kind: u8,
    /// The payload's length in bytes.
    pub len: usize,
}

/// Frames a payload for one cluster.
///
/// # Errors
/// If the payload is over [`MAX_VALUE_BYTES`].
pub fn frame(kind: u8, cluster: u64, payload: &[u8]) -> Result<Vec<u8>, WireError> {
    if payload.len() > MAX_VALUE_BYTES {
        return Err(WireError::TooLarge {
            len: payload.len(),
            limit: MAX_VALUE_BYTES,
        });
    }
    let mut out = Vec::with_capacity(FRAME_HEADER_BYTES + payload.len());
    out.extend_from_slice(&MAGIC);
    out.push(VERSION);
    out.push(kind);
    out.extend_from_slice(&cluster.to_be_bytes());
    out.extend_from_slice(&(payload.len() as u32).to_be_bytes());
    out.extend_from_slice(payload);
    Ok(out)
}

/// Checks a frame's header before its payload is read.
///
/// # Errors
/// If it is not a frame, or of another version or cluster, or longer than `limit`.
pub fn frame_header(bytes: &[u8], cluster: u64, limit: usize) -> Result<FrameHeader, WireError> {
    let head = bytes.get(..FRAME_HEADER_BYTES).ok_or(WireError::Short)?;
    if head[..4] != MAGIC {
        return Err(WireError::NotAFrame);
    }
    if head[4] != VERSION {
        return Err(WireError::Version(head[4]));
    }
    let be = |b: &[u8]| b.iter().fold(0u64, |n, b| n << 8 | u64::from(*b));
    let theirs = be(&head[6..14]);
    if theirs != cluster {
        return Err(WireError::ForeignCluster(theirs));
    }
    let len = be(&head[14..18]) as usize;
    if len > limit {
        return Err(WireError::TooLarge { len, limit });
    }
    Ok(FrameHeader { kind: head[5], len })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::{Command, Scope};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn garbage_is_an_error_and_never_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..256)) {
            let _ = decode::<Command>(&bytes);
            let _ = frame_header(&bytes, 7, 1024);
        }
    }

    #[test]
    fn a_length_from_the_wire_does_not_allocate() {
        // A sequence that claims 2^60 elements.
        let mut bytes = vec![253];
        bytes.extend_from_slice(&(1u64 << 60).to_le_bytes());
        assert!(decode::<Vec<Scope>>(&bytes).is_err());
    }

    /// Each item takes 2 bytes encoded and about 400 in memory.
    #[test]
    fn a_value_that_takes_far_more_memory_than_bytes_is_refused() {
        let small = Command::Rules { version: 1 };
        let bytes = encode(&vec![small.clone(); 2_000_000]).unwrap();
        assert!(size_of::<Command>() * 2_000_000 > 4 * memory_limit(bytes.len()));
        assert!(decode::<Vec<Command>>(&bytes).is_err());
        let some = vec![small; 10_000];
        assert_eq!(
            decode::<Vec<Command>>(&encode(&some).unwrap()).unwrap(),
            some
        );
    }

    #[test]
    fn foreign_clusters_versions_and_sizes_are_refused() {
        let f = frame(3, 7, b"hello").unwrap();
        assert_eq!(
            frame_header(&f, 7, 16).unwrap(),
            FrameHeader { kind: 3, len: 5 }
        );
        assert!(matches!(
            frame_header(&f, 8, 16),
            Err(WireError::ForeignCluster(7))
        ));
        assert!(matches!(
            frame_header(&f, 7, 4),
            Err(WireError::TooLarge { len: 5, limit: 4 })
        ));
        let mut other = f.clone();
        other[4] = 9;
        assert!(matches!(
            frame_header(&other, 7, 16),
            Err(WireError::Version(9))
        ));
        assert!(matches!(
            frame_header(&f[..10], 7, 16),
            Err(WireError::Short)
        ));
    }

    #[test]
    fn trailing_bytes_are_refused() {
        let mut b = encode(&Scope::Custom("x".into())).unwrap();
        b.push(0);
        assert!(matches!(decode::<Scope>(&b), Err(WireError::Trailing(1))));
    }
}
