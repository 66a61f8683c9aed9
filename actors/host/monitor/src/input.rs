//! What the sources of a service report. A recording is a series of these values.

use crate::failure::Failure;
use crate::table::Source;
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// nginx's status for a request whose client left before the response. It stands for the marks of
/// other servers too.
pub const ABANDONED: u16 = 499;

/// Something that a source has seen.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    /// The result of a check or a probe, or the state that a runtime reports.
    Observed(Observation),
    /// The new requests in its access logs.
    Requests {
        /// Whether they were logged before Hale began to read, so that they only teach.
        is_past: bool,
        /// The requests, oldest first.
        all: Vec<Request>,
    },
    /// The connections that have closed on its ports.
    Connections(Vec<Connection>),
    /// Its listeners, while it runs.
    Listening(Vec<Endpoint>),
    /// Those of its TCP ports that have open connections.
    Connected(Vec<u16>),
    /// The new error lines in its logs.
    Errors(Vec<String>),
    /// A sample of all lines in its logs, other than requests.
    Lines {
        /// Whether they were logged before Hale began to read.
        is_past: bool,
        /// The [`wording`](crate::wording) of each.
        wordings: Vec<u32>,
    },
    /// It has a new main process.
    Started,
    /// One of its files has changed, or has been loaded.
    Changed,
    /// At this time, Hale began to repair it, or something that it needs returned.
    Treated(Timestamp),
    /// A deploy of it, or of something that it needs, has been undone.
    Undone,
    /// One of its checks was changed or removed.
    Reconfigured,
    /// A poll of its clients has ended.
    Polled(Role),
}

/// What a service does, as far as that changes the meaning of its failures.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Role {
    /// The local service to which it forwards all requests.
    pub upstream: Option<String>,
    /// Whether it has no listener.
    pub is_worker: bool,
    /// Whether its errors may be those of another server.
    pub is_proxy: bool,
    /// Whether it keeps data for its clients.
    pub is_store: bool,
    /// Its main port.
    pub port: Option<u16>,
}

/// One result of a source.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// The row of the table that judges it.
    pub source: Source,
    /// What was observed, such as the name of a check or "IMAP at 127.0.0.1:143".
    pub subject: String,
    /// The port that was observed.
    pub port: Option<u16>,
    /// The result.
    pub result: Seen,
    /// When a check began. One that ends after a restart may have met the earlier process. For an
    /// alert, it is the time since which a probe has certainly failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began_at: Option<Timestamp>,
    /// The bad results in a row that a check's own setting demands, in place of the table's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub threshold: Option<u32>,
}

/// The result of an observation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Seen {
    /// Nothing is wrong.
    Good,
    /// It fails in this way.
    Bad(Failure),
    /// The source can no longer tell, so its earlier results do not count.
    Unknown,
}

impl Observation {
    /// Creates the observation of a subject that has a failure, or none.
    pub fn new(source: Source, subject: impl Into<String>, failure: Option<Failure>) -> Self {
        Self {
            result: failure.map_or(Seen::Good, Seen::Bad),
            ..Self::unknown(source, subject)
        }
    }

    /// Creates an observation that withdraws the earlier ones of a subject.
    pub fn unknown(source: Source, subject: impl Into<String>) -> Self {
        Self {
            source,
            subject: subject.into(),
            port: None,
            result: Seen::Unknown,
            began_at: None,
            threshold: None,
        }
    }
}

/// A line of an access log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Request {
    /// A hash that is the same for the requests that the same code serves.
    pub route: u32,
    /// A hash of the client's address.
    pub client: u32,
    /// The HTTP status, or [`ABANDONED`].
    pub status: u16,
    /// The size of the response.
    pub bytes: Option<u32>,
    /// How long it took.
    pub seconds: Option<f32>,
}

/// A closed connection on which a client has sent something.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connection {
    /// The server's port.
    pub port: u16,
    /// A hash of the client's address.
    pub client: u32,
    /// The bytes that the client has sent, and those that it has acknowledged. Each includes a FIN.
    pub bytes: [u64; 2],
    /// The time from the client's last message to the end.
    pub received_ms_ago: u64,
    /// The time from the server's last message to the end.
    pub sent_ms_ago: u64,
}

/// A port on which a service listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the names are the documentation")]
pub enum Endpoint {
    Tcp(u16),
    Udp(u16),
}

impl Endpoint {
    pub(crate) fn port(self) -> u16 {
        let (Self::Tcp(port) | Self::Udp(port)) = self;
        port
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(port) => write!(f, "TCP port {port}"),
            Self::Udp(port) => write!(f, "UDP port {port}"),
        }
    }
}
