//! Receives requests from peers. This is the only actor that peers can see. It never blocks: each
//! request runs in its own task.

use crate::config::count;
use crate::gateway::Inner;
use crate::message::{Request, Status, decode, encode_response};
use crate::sessions::Session;
use hale_model::NodeId;
use hale_model::port::Port;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// A request from a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerRequest {
    /// The sender, authenticated by the transport.
    pub from: NodeId,
    /// The request body.
    pub bytes: Vec<u8>,
}

/// Computes responses. A request may be repeated if its session breaks, so it must have no side
/// effects.
pub type Responder = Port<PeerRequest, Vec<u8>>;

pub(crate) struct RequestHandler;

impl Actor for RequestHandler {
    type Msg = Request;
    type State = Weak<Inner>;
    type Arguments = Weak<Inner>;

    async fn pre_start(
        &self,
        _: ActorRef<Request>,
        inner: Weak<Inner>,
    ) -> Result<Weak<Inner>, ActorProcessingErr> {
        Ok(inner)
    }

    async fn handle(
        &self,
        _: ActorRef<Request>,
        message: Request,
        inner: &mut Weak<Inner>,
    ) -> Result<(), ActorProcessingErr> {
        if let Some(inner) = inner.upgrade() {
            dispatch(inner, message);
        }
        Ok(())
    }
}

/// Dispatches a request. Every request gets a response, even if only an error status, because
/// outstanding responses are counted per peer.
fn dispatch(inner: Arc<Inner>, message: Request) {
    let decoded = decode(message.bytes);
    let session = decoded
        .as_ref()
        .and_then(|(ticket, ..)| inner.table().by_ticket(ticket));
    let (Some((_, timeout, bytes)), Some(session)) = (decoded, session) else {
        count(&inner.counters.wrong_tickets);
        drop(
            message
                .reply
                .send(encode_response(Status::UnknownSession, vec![])),
        );
        return;
    };
    session.touch();
    let limits = &inner.limits;
    let is_overloaded = session.flow.outstanding() > 2 * limits.per_peer as u64
        || session.flow.waiting() > limits.waiting_bytes as u64;
    let permits = (
        session.permits.clone().try_acquire_owned(),
        inner.incoming_permits.clone().try_acquire_owned(),
    );
    let (false, (Ok(session_permit), Ok(global_permit))) = (is_overloaded, permits) else {
        count(&inner.counters.turned_away);
        return respond(&session, message.reply, Status::Busy, vec![]);
    };
    let request = PeerRequest {
        from: session.peer,
        bytes,
    };
    tokio::spawn(async move {
        let (status, bytes) = work(&inner, request, timeout).await;
        count(match status {
            Status::Answered => &inner.counters.answers_given,
            _ => &inner.counters.unanswered,
        });
        // Release the permits first: the response lets the peer send its next request.
        drop((session_permit, global_permit));
        respond(&session, message.reply, status, bytes);
    });
}

async fn work(inner: &Inner, request: PeerRequest, timeout: Duration) -> (Status, Vec<u8>) {
    let (from, responder) = (request.from, inner.responder.clone());
    // A separate task, so that the peer gets a response even after a panic.
    let mut work = tokio::spawn(async move { responder(request).await });
    match tokio::time::timeout(timeout.min(inner.limits.handling), &mut work).await {
        Ok(Ok(bytes)) if bytes.len() <= inner.limits.response_bytes => (Status::Answered, bytes),
        Ok(Ok(bytes)) => {
            tracing::warn!(peer = %from.short(), bytes = bytes.len(), "RPC response exceeds the size limit");
            (Status::TooLarge, vec![])
        }
        Ok(Err(e)) => {
            tracing::error!(peer = %from.short(), error = %e, "RPC handler failed");
            (Status::Unanswered, vec![])
        }
        Err(_) => {
            work.abort();
            tracing::warn!(peer = %from.short(), "RPC handler timed out");
            (Status::Unanswered, vec![])
        }
    }
}

fn respond(session: &Session, reply: RpcReplyPort<Vec<u8>>, status: Status, bytes: Vec<u8>) {
    let bytes = encode_response(status, bytes);
    session.flow.queue_response(bytes.len());
    // Sending fails only if the session has ended.
    drop(reply.send(bytes));
}
