//! Sends one DNS query over UDP (RFC 1035, section 4).

use crate::ReadError;
use serde::Serialize;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;

const ATTEMPTS: usize = 2;
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(600);
const MAX_ADDRESSES: usize = 32;
const MAX_LABEL_BYTES: usize = 63;
/// Each query has its own connected socket, so the ID can be constant.
const ID: [u8; 2] = *b"ha";
const HEADER_BYTES: usize = 12;
const TYPE_A: u8 = 1;
const TYPE_TXT: u8 = 16;
const TYPE_AAAA: u8 = 28;
const CLASS_INTERNET: u8 = 1;
const CLASS_CHAOS: u8 = 3;

/// The outcome of a query.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The name has an address.
    Resolved,
    /// The name does not exist or has no address.
    NotFound,
    /// The server reported an error, such as `SERVFAIL` or `REFUSED`.
    Failed,
    /// The server did not respond.
    NoResponse,
}

/// A name, its type and its class.
#[derive(Debug, Clone, Copy)]
pub(super) struct Question<'a>(&'a str, u8, u8);

impl<'a> Question<'a> {
    /// Servers answer or refuse this question by themselves.
    pub(super) const VERSION: Self = Self("version.bind", TYPE_TXT, CLASS_CHAOS);

    pub(super) fn ipv4(name: &'a str) -> Self {
        Self(name, TYPE_A, CLASS_INTERNET)
    }

    pub(super) fn ipv6(name: &'a str) -> Self {
        Self(name, TYPE_AAAA, CLASS_INTERNET)
    }

    fn encode(self) -> Result<Vec<u8>, ReadError> {
        let Self(name, kind, class) = self;
        // Recursion is desired, and there is one question.
        let mut message = [&ID[..], &[1, 0, 0, 1, 0, 0, 0, 0, 0, 0]].concat();
        for label in name.trim_end_matches('.').split('.') {
            if !(1..=MAX_LABEL_BYTES).contains(&label.len()) {
                return Err(ReadError::Malformed(format!(
                    "`{name}` is not a valid DNS name"
                )));
            }
            message.push(label.len() as u8);
            message.extend(label.as_bytes());
        }
        message.extend([0, 0, kind, 0, class]);
        Ok(message)
    }
}

/// Returns the outcome and the sorted addresses.
pub(super) async fn send(
    server: SocketAddr,
    question: Question<'_>,
) -> Result<(Status, Vec<IpAddr>), ReadError> {
    let message = question.encode()?;
    let failed = |e| ReadError::Unreadable(format!("failed to query {server}: {e}"));
    let socket = UdpSocket::bind((server.ip(), 0)).await.map_err(failed)?;
    socket.connect(server).await.map_err(failed)?;
    let mut response = vec![0; 1500];
    for _ in 0..ATTEMPTS {
        let exchange = async {
            socket.send(&message).await.ok()?;
            let length = socket.recv(&mut response).await.ok()?;
            decode(response.get(..length)?)
        };
        if let Ok(Some(answer)) = tokio::time::timeout(ATTEMPT_TIMEOUT, exchange).await {
            return Ok(answer);
        }
    }
    Ok((Status::NoResponse, vec![]))
}

fn decode(response: &[u8]) -> Option<(Status, Vec<IpAddr>)> {
    let (header, mut rest) = response.split_first_chunk::<HEADER_BYTES>()?;
    match header[3] & 0xf {
        _ if !header.starts_with(&ID) => return None,
        0 => {}
        3 => return Some((Status::NotFound, vec![])),
        _ => return Some((Status::Failed, vec![])),
    }
    let count = |at: usize| u16::from_be_bytes([header[at], header[at + 1]]);
    for _ in 0..count(4) {
        rest = after_name(rest)?.get(4..)?;
    }
    let mut addresses = vec![];
    for _ in 0..count(6) {
        // The type, class, TTL and length precede the data.
        let (fixed, tail) = after_name(rest)?.split_first_chunk::<10>()?;
        let (data, tail) =
            tail.split_at_checked(u16::from_be_bytes([fixed[8], fixed[9]]).into())?;
        match fixed {
            [0, TYPE_A, ..] => addresses.push(IpAddr::from(<[u8; 4]>::try_from(data).ok()?)),
            [0, TYPE_AAAA, ..] => addresses.push(IpAddr::from(<[u8; 16]>::try_from(data).ok()?)),
            _ => {}
        }
        rest = tail;
    }
    addresses.sort();
    addresses.truncate(MAX_ADDRESSES);
    let status = if addresses.is_empty() {
        Status::NotFound
    } else {
        Status::Resolved
    };
    Some((status, addresses))
}

/// Skips a name, which ends with an empty label or a pointer.
fn after_name(mut bytes: &[u8]) -> Option<&[u8]> {
    loop {
        match *bytes.first()? {
            0 => return bytes.get(1..),
            0xc0.. => return bytes.get(2..),
            length => bytes = bytes.get(1 + usize::from(length)..)?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// unbound's responses: an alias with its address, and `NXDOMAIN`.
    const ALIAS: &[u8] = b"ha\x81\x80\0\x01\0\x02\0\0\0\0\x03www\x07example\0\0\x01\0\x01\
        \xc0\x0c\0\x05\0\x01\0\0\0\0\0\x05\x02db\xc0\x10\xc0)\0\x01\0\x01\0\0\0\0\0\x04\n\0\0\x05";
    const MISSING: &[u8] = b"ha\x81\x83\0\x01\0\0\0\0\0\0\x02no\x07example\0\0\x01\0\x01";

    #[test]
    fn responses_are_decoded_and_truncated_ones_rejected() {
        assert_eq!(decode(MISSING), Some((Status::NotFound, vec![])));
        for length in 0..ALIAS.len() {
            assert_eq!(decode(&ALIAS[..length]), None, "{length}");
        }
    }

    #[tokio::test]
    async fn a_server_is_queried_for_a_name() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap();
        let serve = async {
            let mut query = [0; 512];
            let (length, client) = server.recv_from(&mut query).await.unwrap();
            assert_eq!(query[HEADER_BYTES..length], ALIAS[HEADER_BYTES..29]);
            server.send_to(ALIAS, client).await.unwrap();
        };
        let (answer, ()) = tokio::join!(send(address, Question::ipv4("www.example.")), serve);
        assert_eq!(answer, Ok((Status::Resolved, vec![[10, 0, 0, 5].into()])));
        let invalid = send(address, Question::ipv4("a..b")).await;
        assert_eq!(
            invalid.unwrap_err().to_string(),
            "`a..b` is not a valid DNS name"
        );
    }
}
