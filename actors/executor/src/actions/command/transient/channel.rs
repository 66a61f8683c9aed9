//! The connection between the node and a helper: one JSON message per line on a Unix socket.
//!
//! The socket is in the abstract namespace, so it works when `/run` is full. Any user can connect to
//! such a socket or bind its name, so each side requires that its peer is root.

use crate::actions::command::Invocation;
use hale_model::StepStatus;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};

/// The helper's first message. Increase it when a message changes: after a package upgrade, the
/// running node starts the new binary as its helper.
const PROTOCOL_VERSION: u32 = 1;

/// The node's first message.
#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) wanted: Invocation,
    pub(super) expect_exit: Vec<i32>,
}

/// The node's later messages.
#[derive(Serialize, Deserialize)]
pub(super) enum StopRequest {
    Terminate,
    Kill,
}

/// The helper's last message.
#[derive(Serialize, Deserialize)]
pub(super) struct Response {
    pub(super) status: StepStatus,
    pub(super) result: Value,
    pub(super) message: String,
}

pub(super) struct Listener(UnixListener);

impl Listener {
    pub(super) fn bind(name: &str) -> io::Result<Self> {
        UnixListener::bind(abstract_address(name)).map(Self)
    }

    /// Returns the first connection from a root process.
    pub(super) async fn accept(self) -> io::Result<Channel> {
        loop {
            let (stream, _) = self.0.accept().await?;
            let Ok(mut channel) = Channel::with_root_peer(stream) else {
                continue;
            };
            return match channel.receiver.receive().await? {
                PROTOCOL_VERSION => Ok(channel),
                other => Err(io::Error::other(format!(
                    "the helper uses protocol {other} and the node {PROTOCOL_VERSION}; restart the node"
                ))),
            };
        }
    }
}

pub(super) struct Channel {
    pub(super) receiver: Receiver,
    pub(super) sender: Sender,
}

impl Channel {
    /// Connects to the node.
    pub(super) async fn connect(name: &str) -> io::Result<Self> {
        let stream = UnixStream::connect(abstract_address(name)).await?;
        let mut channel = Self::with_root_peer(stream)?;
        channel.sender.send(&PROTOCOL_VERSION).await?;
        Ok(channel)
    }

    fn with_root_peer(stream: UnixStream) -> io::Result<Self> {
        if stream.peer_cred()?.uid() != 0 {
            let kind = io::ErrorKind::PermissionDenied;
            return Err(io::Error::new(kind, "the peer is not root"));
        }
        let (read, write) = stream.into_split();
        Ok(Self {
            receiver: Receiver(BufReader::new(read)),
            sender: Sender(write),
        })
    }
}

pub(super) struct Receiver(BufReader<OwnedReadHalf>);

impl Receiver {
    /// Returns the next message. End of file is an error.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = vec![];
        self.0.read_until(b'\n', &mut line).await?;
        Ok(serde_json::from_slice(&line)?)
    }
}

pub(super) struct Sender(OwnedWriteHalf);

impl Sender {
    pub(super) async fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        self.0.write_all(&line).await
    }
}

/// A leading NUL selects the abstract namespace; see unix(7).
fn abstract_address(name: &str) -> String {
    format!("\0{name}")
}
