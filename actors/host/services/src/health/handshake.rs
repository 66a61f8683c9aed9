//! Checks whether a server accepts another client. A TCP connection alone does not show this: the
//! kernel also accepts connections for a server that hangs or that rejects all clients.

use super::{Failure, FailureKind, port};
use hale_model::products::Protocol;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Limit on the bytes read from a response.
const MAX_RESPONSE_BYTES: usize = 4096;
/// Time to wait for more data after the first line. NATS sends its banner before a rejection.
const REJECTION_TIMEOUT: Duration = Duration::from_millis(5);

/// After this many handshakes in a row without a line of text, the port is taken to expect TLS.
const MAX_UNANSWERED: u32 = 2;
/// It logs an error for each further handshake, so only 1 in this many checks performs one.
const RETRY_CHECKS: u32 = 1800;

/// The number of checks since each address last responded in its protocol or was down.
static UNANSWERED: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());

/// Checks a server. One that closes the connection without a response counts as healthy.
pub(super) async fn check(address: &str, protocol: Protocol) -> Result<(), Failure> {
    let unanswered = lock(&UNANSWERED).get(address).copied().unwrap_or(0);
    let exchange = async {
        if unanswered >= MAX_UNANSWERED && !unanswered.is_multiple_of(RETRY_CHECKS) {
            return port::check(address).await.map(|()| vec![]);
        }
        let mut stream = hale_host::tcp::connect(address).await?;
        Ok(response(&mut stream, protocol).await)
    };
    let result: Result<Vec<u8>, Failure> = exchange.await;
    match result
        .as_ref()
        .is_ok_and(|bytes| !bytes.first().is_some_and(u8::is_ascii_graphic))
    {
        true => lock(&UNANSWERED).insert(address.to_owned(), unanswered.wrapping_add(1)),
        false => lock(&UNANSWERED).remove(address),
    };
    match find_rejection(&result?, protocol) {
        None => Ok(()),
        Some(rejection) => Err(Failure {
            response: Some(rejection.clone()),
            ..Failure::new(FailureKind::Rejected, format!("it says `{rejection}`"))
        }),
    }
}

/// Returns the request to send. It is empty if the server sends first.
fn request(protocol: Protocol) -> &'static [u8] {
    match protocol {
        Protocol::Memcached => b"version\r\n",
        Protocol::Nats => b"",
        Protocol::Redis => b"PING\r\n",
    }
}

/// Returns the phrases with which a server rejects a client. Any other response counts as healthy.
fn rejections(protocol: Protocol) -> &'static [&'static str] {
    match protocol {
        Protocol::Memcached => &["Too many open connections"],
        Protocol::Nats => &["maximum connections exceeded"],
        Protocol::Redis => &["max number of clients", "-BUSY"],
    }
}

/// Performs the handshake on an open connection.
async fn response(stream: &mut TcpStream, protocol: Protocol) -> Vec<u8> {
    // The server may have closed the connection after a rejection, which is still readable.
    let _ = stream.write_all(request(protocol)).await;
    let mut response = Vec::with_capacity(MAX_RESPONSE_BYTES);
    let mut chunk = [0; 256];
    while response.len() < MAX_RESPONSE_BYTES {
        let has_line = response.contains(&b'\n');
        let read = match (has_line, protocol) {
            (false, _) => stream.read(&mut chunk).await,
            (true, Protocol::Nats) => {
                match timeout(REJECTION_TIMEOUT, stream.read(&mut chunk)).await {
                    Ok(read) => read,
                    Err(_) => break,
                }
            }
            (true, _) => break,
        };
        match read {
            Ok(0) | Err(_) => break,
            Ok(n) => response.extend_from_slice(&chunk[..n]),
        }
    }
    response
}

pub(super) fn find_rejection(response: &[u8], protocol: Protocol) -> Option<String> {
    let response = String::from_utf8_lossy(response);
    let is_rejection = |line: &&str| {
        rejections(protocol)
            .iter()
            .any(|phrase| line.contains(phrase))
    };
    let line = response.lines().find(is_rejection)?;
    Some(line.trim_start_matches('-').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[test]
    fn only_a_rejection_fails_the_check() {
        let redis = |response: &str| find_rejection(response.as_bytes(), Protocol::Redis);
        assert_eq!(redis("+PONG\r\n"), None);
        assert_eq!(redis("-NOAUTH Authentication required.\r\n"), None);
        assert_eq!(redis("-LOADING Redis is loading\r\n"), None);
        assert_eq!(redis(""), None);
        let full = redis("-ERR max number of clients reached\r\n");
        assert_eq!(full.unwrap(), "ERR max number of clients reached");
        let nats = b"INFO {\"server_id\":\"N\"}\r\n-ERR 'maximum connections exceeded'\r\n";
        let nats = find_rejection(nats, Protocol::Nats).unwrap();
        assert_eq!(nats, "ERR 'maximum connections exceeded'");
        assert_eq!(find_rejection(&[0xff; 300], Protocol::Memcached), None);
    }

    #[tokio::test]
    async fn a_rejection_is_read_after_the_server_has_closed_the_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let rejection = b"ERROR Too many open connections\r\n";
            client.write_all(rejection).await.unwrap();
        });
        let mut stream = TcpStream::connect(address).await.unwrap();
        server.await.unwrap();
        let response = response(&mut stream, Protocol::Memcached).await;
        let error = find_rejection(&response, Protocol::Memcached).unwrap();
        assert!(error.contains("Too many open connections"));
    }
}
