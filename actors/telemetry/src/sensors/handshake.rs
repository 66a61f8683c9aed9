//! Whether a server takes another client: the kernel accepts a connection for one that hangs, and for one
//! that turns everybody away.

use crate::config::Speaks;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// An answer's first words; more is not read.
const MOST_BYTES: usize = 4096;
/// NATS introduces itself before it turns somebody away: so long it is listened to afterwards.
const AFTERWARDS: Duration = Duration::from_millis(5);

impl Speaks {
    /// What it is asked; nothing where the server speaks first.
    fn question(self) -> &'static [u8] {
        match self {
            Self::Memcached => b"version\r\n",
            Self::Nats => b"",
            Self::Redis => b"PING\r\n",
        }
    }

    /// The words of an answer by which it turns clients away; any other one is a sign of life.
    fn refusals(self) -> &'static [&'static str] {
        match self {
            Self::Memcached => &["Too many open connections"],
            Self::Nats => &["maximum connections exceeded"],
            Self::Redis => &["max number of clients", "-BUSY"],
        }
    }
}

/// Asks a server that was connected to. One that closes the connection without a word may speak TLS there,
/// and is well as far as is known.
pub(super) async fn ask(stream: &mut TcpStream, speaks: Speaks) -> Result<(), String> {
    // It may have closed the connection after its refusal, which can be read nevertheless.
    let _ = stream.write_all(speaks.question()).await;
    let mut answer = Vec::with_capacity(MOST_BYTES);
    let mut chunk = [0; 256];
    while answer.len() < MOST_BYTES {
        let has_said = answer.contains(&b'\n');
        let read = match (has_said, speaks) {
            (false, _) => stream.read(&mut chunk).await,
            (true, Speaks::Nats) => match timeout(AFTERWARDS, stream.read(&mut chunk)).await {
                Ok(read) => read,
                Err(_) => break,
            },
            (true, _) => break,
        };
        match read {
            Ok(0) | Err(_) => break,
            Ok(n) => answer.extend_from_slice(&chunk[..n]),
        }
    }
    judge(&answer, speaks)
}

fn judge(answer: &[u8], speaks: Speaks) -> Result<(), String> {
    let answer = String::from_utf8_lossy(answer);
    let refuses = |line: &&str| speaks.refusals().iter().any(|words| line.contains(words));
    match answer.lines().find(refuses) {
        Some(line) => Err(format!("it says `{}`", line.trim_start_matches('-'))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[test]
    fn only_who_turns_clients_away_is_unwell() {
        let redis = |answer: &str| judge(answer.as_bytes(), Speaks::Redis);
        assert_eq!(redis("+PONG\r\n"), Ok(()));
        assert_eq!(redis("-NOAUTH Authentication required.\r\n"), Ok(()));
        assert_eq!(redis("-LOADING Redis is loading\r\n"), Ok(()));
        assert_eq!(redis(""), Ok(()));
        let full = redis("-ERR max number of clients reached\r\n");
        assert_eq!(
            full.unwrap_err(),
            "it says `ERR max number of clients reached`"
        );
        let nats = b"INFO {\"server_id\":\"N\"}\r\n-ERR 'maximum connections exceeded'\r\n";
        let nats = judge(nats, Speaks::Nats).unwrap_err();
        assert_eq!(nats, "it says `ERR 'maximum connections exceeded'`");
        assert_eq!(judge(&[0xff; 300], Speaks::Memcached), Ok(()));
    }

    #[tokio::test]
    async fn a_refusal_is_read_though_the_server_has_hung_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let refusal = b"ERROR Too many open connections\r\n";
            client.write_all(refusal).await.unwrap();
        });
        let mut stream = TcpStream::connect(address).await.unwrap();
        server.await.unwrap();
        let said = ask(&mut stream, Speaks::Memcached).await.unwrap_err();
        assert!(said.contains("Too many open connections"));
    }
}
