//! Why a question has no answer.

use hale_model::NodeId;
use hale_transport::TransportError;
use std::time::Duration;

/// Why a question has no answer.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    /// The gateway could not be started.
    #[error("cannot start the RPC gateway: {0}")]
    Start(String),
    /// A second one in this process.
    #[error("an RPC gateway is already running in this process")]
    Second,
    /// The question is over the limit.
    #[error("the request has {len} bytes; the limit is {limit}. Send a smaller request")]
    QuestionTooLarge {
        /// Its size.
        len: usize,
        /// What is allowed.
        limit: usize,
    },
    /// The answer is over the limit.
    #[error("the response from {} exceeds the limit of {limit} bytes; request less data", .node.short())]
    AnswerTooLarge {
        /// Who was asked.
        node: NodeId,
        /// What is allowed.
        limit: usize,
    },
    /// A node asked itself.
    #[error("a node cannot send an RPC to itself")]
    Myself,
    /// No stream to the node came about.
    #[error("cannot reach {}", .node.short())]
    Unreachable {
        /// Who was asked.
        node: NodeId,
        /// Why.
        #[source]
        source: TransportError,
    },
    /// The stream that was opened leads to another node.
    #[error("expected node {}, but connected to {}", .wanted.short(), .got.short())]
    WrongPeer {
        /// Who was to be asked.
        wanted: NodeId,
        /// Who is there.
        got: NodeId,
    },
    /// Every session is in use.
    #[error("all {limit} RPC sessions are in use; retry shortly")]
    Full {
        /// How many there may be.
        limit: usize,
    },
    /// The peer has too many questions at once.
    #[error("{} has too many concurrent requests; retry shortly", .node.short())]
    Busy {
        /// Who was asked.
        node: NodeId,
    },
    /// The peer took the question, and found no answer within its own bound.
    #[error("{} accepted the request but did not complete it in time; see its log", .node.short())]
    Unanswered {
        /// Who was asked.
        node: NodeId,
    },
    /// No answer came in time.
    #[error("no response from {} within {within:?} ({attempts} sessions tried)", .node.short())]
    TimedOut {
        /// Who was asked.
        node: NodeId,
        /// How long it was waited.
        within: Duration,
        /// How many sessions were tried.
        attempts: u32,
    },
    /// The gateway has stopped.
    #[error("this node is stopping")]
    Stopped,
}
