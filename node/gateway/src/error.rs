//! RPC errors.

use hale_model::NodeId;
use hale_transport::TransportError;
use std::time::Duration;

/// The reason why a request, or the start of the gateway, failed.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// The gateway could not be started.
    #[error("cannot start the RPC gateway: {0}")]
    Start(String),
    /// A gateway is already running in this process.
    #[error("an RPC gateway is already running in this process")]
    Second,
    /// The request exceeds the size limit.
    #[error("the request has {len} bytes; the limit is {limit}. Send a smaller request")]
    RequestTooLarge {
        /// The size in bytes.
        len: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The response exceeds the size limit.
    #[error("the response from {} exceeds the limit of {limit} bytes; request less data", .node.short())]
    ResponseTooLarge {
        /// The target node.
        node: NodeId,
        /// The limit in bytes.
        limit: usize,
    },
    /// The target is this node.
    #[error("a node cannot send an RPC to itself")]
    Myself,
    /// No stream to the node could be opened.
    #[error("cannot reach {}", .node.short())]
    Unreachable {
        /// The target node.
        node: NodeId,
        /// The cause.
        #[source]
        source: TransportError,
    },
    /// The stream that was opened leads to another node.
    #[error("expected node {}, but connected to {}", .wanted.short(), .got.short())]
    WrongPeer {
        /// The target node.
        wanted: NodeId,
        /// The connected node.
        got: NodeId,
    },
    /// Every session is in use.
    #[error("all {limit} RPC sessions are in use; retry shortly")]
    Full {
        /// The maximum number of sessions.
        limit: usize,
    },
    /// The peer has too many concurrent requests.
    #[error("{} has too many concurrent requests; retry shortly", .node.short())]
    Busy {
        /// The target node.
        node: NodeId,
    },
    /// The peer accepted the request, but its handler failed or timed out.
    #[error("{} accepted the request but did not complete it in time; see its log", .node.short())]
    Unanswered {
        /// The target node.
        node: NodeId,
    },
    /// No response arrived in time.
    #[error("no response from {} within {within:?} ({attempts} sessions tried)", .node.short())]
    TimedOut {
        /// The target node.
        node: NodeId,
        /// The timeout.
        within: Duration,
        /// How many sessions were tried.
        attempts: u32,
    },
    /// The gateway has stopped.
    #[error("this node is stopping")]
    Stopped,
}
