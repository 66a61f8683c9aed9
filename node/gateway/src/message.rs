//! The only actor message that crosses the network, and its encoding.
//!
//! A request is `ticket(32) timeout_ms(4) bytes`, and a response is `status(1) bytes`.

use hale_model::Digest;
use ractor::RpcReplyPort;
use ractor::message::{BoxedDowncastErr, SerializedMessage};
use std::time::Duration;

/// The size of a request's header.
pub(crate) const HEAD_BYTES: usize = 36;
const VARIANT: &str = "ask";

/// An encoded request and the port for its response.
pub(crate) struct Request {
    pub(crate) bytes: Vec<u8>,
    pub(crate) reply: RpcReplyPort<Vec<u8>>,
}

/// Implemented manually, because the derived code panics on malformed input.
impl ractor::Message for Request {
    fn serializable() -> bool {
        true
    }

    fn serialize(self) -> Result<SerializedMessage, BoxedDowncastErr> {
        Ok(SerializedMessage::Call {
            variant: VARIANT.to_owned(),
            args: self.bytes,
            reply: self.reply,
            metadata: None,
        })
    }

    fn deserialize(message: SerializedMessage) -> Result<Self, BoxedDowncastErr> {
        match message {
            SerializedMessage::Call {
                variant,
                args,
                reply,
                ..
            } if variant == VARIANT => Ok(Self { bytes: args, reply }),
            _ => Err(BoxedDowncastErr),
        }
    }
}

/// Encodes a request. It carries the timeout, so that the peer can stop when the caller gives up.
pub(crate) fn encode(ticket: &Digest, timeout: Duration, bytes: &[u8]) -> Vec<u8> {
    let ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    [ticket.as_bytes(), &ms.to_be_bytes()[..], bytes].concat()
}

/// Decodes a request into its ticket, timeout and body.
pub(crate) fn decode(mut bytes: Vec<u8>) -> Option<([u8; 32], Duration, Vec<u8>)> {
    let (ticket, rest) = bytes.split_first_chunk::<32>()?;
    let (ms, _) = rest.split_first_chunk::<4>()?;
    let (ticket, ms) = (*ticket, u32::from_be_bytes(*ms));
    bytes.drain(..HEAD_BYTES);
    Some((ticket, Duration::from_millis(ms.into()), bytes))
}

/// The outcome of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Answered = 0,
    Busy = 1,
    TooLarge = 2,
    Unanswered = 3,
    /// The peer no longer has this session.
    UnknownSession = 4,
}

pub(crate) fn encode_response(status: Status, mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.insert(0, status as u8);
    bytes
}

/// Decodes a response into its status and body. A malformed one counts as failed.
pub(crate) fn decode_response(mut bytes: Vec<u8>) -> (Status, Vec<u8>) {
    let status = match bytes.first() {
        Some(0) => Status::Answered,
        Some(1) => Status::Busy,
        Some(2) => Status::TooLarge,
        Some(4) => Status::UnknownSession,
        _ => Status::Unanswered,
    };
    bytes.drain(..bytes.len().min(1));
    (status, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_round_trip_and_truncated_ones_are_rejected() {
        let ticket = Digest::of(b"t");
        let bytes = encode(&ticket, Duration::from_secs(3), b"how are you");
        let read = decode(bytes.clone()).unwrap();
        assert_eq!(
            read,
            (
                *ticket.as_bytes(),
                Duration::from_secs(3),
                b"how are you".to_vec()
            )
        );
        for short in 0..HEAD_BYTES {
            assert_eq!(decode(bytes[..short].to_vec()), None);
        }
    }

    #[test]
    fn responses_carry_their_status() {
        for status in [
            Status::Answered,
            Status::Busy,
            Status::TooLarge,
            Status::Unanswered,
            Status::UnknownSession,
        ] {
            let read = decode_response(encode_response(status, b"fine".to_vec()));
            assert_eq!(read, (status, b"fine".to_vec()));
        }
        assert_eq!(decode_response(vec![]), (Status::Unanswered, vec![]));
        assert_eq!(decode_response(vec![99]), (Status::Unanswered, vec![]));
    }
}
