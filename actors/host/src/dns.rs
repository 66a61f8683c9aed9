//! Sends one DNS query over UDP or TCP (RFC 1035, section 4).

use crate::ReadError;
use hickory_proto::ProtoError;
use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{DNSClass, Name, RecordType};
use serde::Serialize;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::UdpSocket;

const ATTEMPTS: usize = 2;
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(600);
const MAX_ADDRESSES: usize = 32;
/// Each query has its own connected socket, so the ID can be constant.
const ID: u16 = u16::from_be_bytes(*b"ha");

/// The outcome of a query.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, schemars::JsonSchema)]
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
pub struct Question<'a>(&'a str, RecordType, DNSClass);

impl<'a> Question<'a> {
    /// Servers answer or refuse this question by themselves.
    pub const VERSION: Self = Self("version.bind", RecordType::TXT, DNSClass::CH);
    /// The name servers of the root zone.
    pub const ROOT: Self = Self(".", RecordType::NS, DNSClass::IN);

    /// Asks for the IPv4 addresses of a name.
    pub fn ipv4(name: &'a str) -> Self {
        Self(name, RecordType::A, DNSClass::IN)
    }

    /// Asks for the IPv6 addresses of a name.
    pub fn ipv6(name: &'a str) -> Self {
        Self(name, RecordType::AAAA, DNSClass::IN)
    }

    /// Asks for the start of a zone, which only a server that has loaded the zone can give.
    pub fn zone(name: &'a str) -> Self {
        Self(name, RecordType::SOA, DNSClass::IN)
    }

    fn encode(self) -> Result<Vec<u8>, ProtoError> {
        let Self(name, kind, class) = self;
        let labels = name.trim_end_matches('.').split('.').map(str::as_bytes);
        let name = match name {
            "." => Name::root(),
            _ => Name::from_labels(labels)?,
        };
        let mut query = Query::query(name, kind);
        query.set_query_class(class);
        let mut message = Message::new(ID, MessageType::Query, OpCode::Query);
        message.metadata.recursion_desired = true;
        message.add_query(query).to_vec()
    }
}

/// Returns the outcome and the sorted addresses.
pub async fn send(
    server: SocketAddr,
    question: Question<'_>,
) -> Result<(Status, Vec<IpAddr>), ReadError> {
    let answer = exchange(server, question, decode).await?;
    Ok(answer.unwrap_or((Status::NoResponse, vec![])))
}

/// Returns whether a server says that it asks other servers, if it responds.
pub async fn offers_recursion(server: SocketAddr) -> Result<Option<bool>, ReadError> {
    let read = |response: &[u8]| {
        let header = Message::from_vec(response).ok()?.metadata;
        (header.id == ID).then_some(header.recursion_available)
    };
    exchange(server, Question::ipv4("localhost"), read).await
}

async fn exchange<T>(
    server: SocketAddr,
    question: Question<'_>,
    decode: impl Fn(&[u8]) -> Option<T>,
) -> Result<Option<T>, ReadError> {
    let invalid = |_| ReadError::Malformed(format!("`{}` is not a valid DNS name", question.0));
    let message = question.encode().map_err(invalid)?;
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
            return Ok(Some(answer));
        }
    }
    Ok(None)
}

/// Returns the outcome on a TCP connection, where each message follows its length.
pub async fn send_on(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    question: Question<'_>,
) -> std::io::Result<Status> {
    let message = question.encode().map_err(std::io::Error::other)?;
    let length = (message.len() as u16).to_be_bytes();
    stream.write_all(&[&length[..], &message].concat()).await?;

    let receive = async {
        let mut response = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut response).await?;
        Ok(decode(&response).map_or(Status::NoResponse, |(status, _)| status))
    };
    let received = tokio::time::timeout(ATTEMPT_TIMEOUT * ATTEMPTS as u32, receive).await;
    received.unwrap_or(Ok(Status::NoResponse))
}

pub(super) fn decode(response: &[u8]) -> Option<(Status, Vec<IpAddr>)> {
    let response = Message::from_vec(response).ok()?;
    let answers = response.answers.iter();
    let mut addresses: Vec<_> = answers.filter_map(|r| r.data.ip_addr()).collect();
    addresses.sort();
    addresses.truncate(MAX_ADDRESSES);
    match response.metadata.response_code {
        _ if response.metadata.id != ID => None,
        ResponseCode::NoError if !addresses.is_empty() => Some((Status::Resolved, addresses)),
        ResponseCode::NoError | ResponseCode::NXDomain => Some((Status::NotFound, vec![])),
        _ => Some((Status::Failed, vec![])),
    }
}

/// Checks that a response has addresses exactly if the name was resolved.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(response: &[u8]) {
    if let Some((status, addresses)) = decode(response) {
        assert_eq!(status == Status::Resolved, !addresses.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER_BYTES: usize = 12;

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
