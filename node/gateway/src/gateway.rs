//! Sends requests, accepts streams and limits the number of sessions.

use crate::config::{Counters, Counts, Limits, count};
use crate::error::GatewayError;
use crate::events::{Events, GROUP, SCOPE};
use crate::frame_filter::{FrameFilter, NAME, Refusal, max_frame_bytes};
use crate::halves::FilteredStream;
use crate::handler::{RequestHandler, Responder};
use crate::listener;
use crate::message::{Request, Status, decode_response, encode};
use crate::sessions::{Peer, Session, Stale, State, Table};
use hale_model::{Digest, NodeId};
use hale_transport::{Stream, TransportError};
use ractor::{Actor, ActorRef, pg};
use ractor_cluster::node::NodeConnectionMode;
use ractor_cluster::{NodeServer, NodeServerMessage};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout_at};

/// The kind of the first frame on a stream that is for [`Gateway::accept`]. Its payload is empty.
pub const FRAME_KIND: u8 = b'?';

/// The initial backoff between attempts of one request.
const INITIAL_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(250);
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a gateway is running. ractor's registry and groups are global to the process.
static IS_RUNNING: AtomicBool = AtomicBool::new(false);

/// A handle for RPCs to other nodes. Clones share the gateway until [`Gateway::stop`].
#[derive(Clone)]
pub struct Gateway {
    inner: Arc<Inner>,
    handler: ActorRef<Request>,
    sweeper: AbortHandle,
}

pub(crate) struct Inner {
    me: NodeId,
    pub(crate) limits: Limits,
    pub(crate) counters: Counters,
    pub(crate) responder: Responder,
    /// Limits concurrent incoming requests.
    pub(crate) incoming_permits: Arc<Semaphore>,
    /// Limits concurrent outgoing requests.
    outgoing_permits: Semaphore,
    server: ActorRef<NodeServerMessage>,
    table: Mutex<Table>,
    stopped: AtomicBool,
}

impl Gateway {
    /// Starts the process's only gateway on the current Tokio runtime. `cookie` derives from the
    /// cluster ID, so it only supplements the transport's authentication.
    ///
    /// # Errors
    /// Fails if a gateway is already running or its actors cannot be started.
    pub async fn start(
        me: NodeId,
        cookie: [u8; 32],
        responder: Responder,
        limits: Limits,
    ) -> Result<Self, GatewayError> {
        if IS_RUNNING.swap(true, Ordering::SeqCst) {
            return Err(GatewayError::Second);
        }
        let started = Self::start_actors(me, cookie, responder, limits).await;
        started.inspect_err(|_| IS_RUNNING.store(false, Ordering::SeqCst))
    }

    async fn start_actors(
        me: NodeId,
        cookie: [u8; 32],
        responder: Responder,
        limits: Limits,
    ) -> Result<Self, GatewayError> {
        let failed = |e: &dyn std::fmt::Display| GatewayError::Start(e.to_string());
        let cookie = cookie.iter().map(|b| format!("{b:02x}")).collect();
        // ractor_cluster mistakes a node with the same host and port for itself. Loopback ports can
        // coincide, so the host must be unique.
        let server = NodeServer::new(
            0,
            cookie,
            NAME.to_owned(),
            me.to_string(),
            Some(listener::reject_all()?),
            Some(NodeConnectionMode::Isolated),
        )
        .with_listen_addr(listener::ADDR)
        .with_max_inbound_frame_size(max_frame_bytes(&limits) as u64);
        let (server, _) = Actor::spawn(None, server, ())
            .await
            .map_err(|e| failed(&e))?;
        let inner = Arc::new(Inner {
            me,
            limits,
            counters: Counters::default(),
            responder,
            incoming_permits: Arc::new(Semaphore::new(limits.total)),
            outgoing_permits: Semaphore::new(limits.total),
            server: server.clone(),
            table: Mutex::default(),
            stopped: AtomicBool::new(false),
        });
        let handler = Actor::spawn(None, RequestHandler, Arc::downgrade(&inner)).await;
        let (handler, _) = handler.map_err(|e| {
            server.stop(None);
            failed(&e)
        })?;
        pg::join_scoped(SCOPE.to_owned(), GROUP.to_owned(), vec![handler.get_cell()]);
        let subscribe = NodeServerMessage::SubscribeToEvents {
            id: GROUP.to_owned(),
            subscription: Box::new(Events(Arc::downgrade(&inner))),
        };
        server.send_message(subscribe).map_err(|e| failed(&e))?;
        let sweeper = tokio::spawn(sweep(Arc::downgrade(&inner), limits)).abort_handle();
        Ok(Self {
            inner,
            handler,
            sweeper,
        })
    }

    /// Accepts an incoming stream whose first frame was of kind [`FRAME_KIND`].
    pub fn accept(&self, stream: Stream) {
        let (inner, peer) = (&self.inner, stream.peer());
        // A peer that opens a new session has lost its old one, or is about to replace it.
        let old = inner.table().ready(&peer);
        old.iter().for_each(|s| inner.end(s));
        match inner.start_session(stream, true) {
            Ok(_) => count(&inner.counters.accepted),
            Err(e) => tracing::debug!(peer = %peer.short(), error = %e, "rejected an RPC session"),
        }
    }

    /// Sends a request to a node, calling `open` for a stream if there is no session. If the
    /// session breaks before the response arrives, the request is repeated on a new one.
    ///
    /// # Errors
    /// Fails if the request is too large, the node is unreachable, its handler fails, or `timeout`
    /// elapses.
    pub async fn ask<O, F>(
        &self,
        to: NodeId,
        open: O,
        bytes: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, GatewayError>
    where
        O: Fn() -> F,
        F: Future<Output = Result<Stream, TransportError>>,
    {
        let response = self.inner.ask(to, open, bytes, timeout).await;
        count(match response {
            Ok(_) => &self.inner.counters.answers_got,
            Err(_) => &self.inner.counters.asks_failed,
        });
        response
    }

    /// Closes all sessions with a node that is down or was removed.
    pub fn forget(&self, node: &NodeId) {
        let all = self.inner.table().all();
        let of_node = all.iter().filter(|s| s.peer == *node);
        of_node.for_each(|s| self.inner.end(s));
    }

    /// Returns the number of sessions.
    pub fn sessions(&self) -> usize {
        self.inner.table().len()
    }

    /// Returns the request and session counters.
    pub fn counts(&self) -> Counts {
        self.inner.counters.counts()
    }

    /// Closes all sessions, and waits a few seconds at most for the actors to stop.
    pub async fn stop(&self) {
        if self.inner.stopped.swap(true, Ordering::SeqCst) {
            return;
        }
        self.sweeper.abort();
        let all = self.inner.table().all();
        all.iter().for_each(|s| self.inner.end(s));
        // The listener is a child of the server, and outlives it by a moment.
        let server = &self.inner.server;
        let children = server.get_children();
        // An actor that exceeds the timeout is dropped with its runtime.
        drop(server.stop_and_wait(None, Some(STOP_TIMEOUT)).await);
        for child in children {
            drop(child.wait(Some(STOP_TIMEOUT)).await);
        }
        drop(self.handler.stop_and_wait(None, Some(STOP_TIMEOUT)).await);
        IS_RUNNING.store(false, Ordering::SeqCst);
    }
}

/// The result of one attempt.
enum Outcome {
    Response(Status, Vec<u8>),
    /// The session ended before the response arrived.
    Ended,
    TimedOut,
}

impl Inner {
    pub(crate) fn table(&self) -> MutexGuard<'_, Table> {
        hale_model::sync::lock(&self.table)
    }

    /// Closes a session immediately.
    pub(crate) fn end(&self, session: &Session) {
        session.shutdown.trigger();
        self.ended(session.serial, None);
        session.state.send_replace(State::Ended);
    }

    /// Removes a session that has ended, and counts the peer's violation if there was one.
    pub(crate) fn ended(&self, serial: u64, refusal: Option<Refusal>) {
        let removed = self.table().remove(serial);
        if let Some(session) = &removed {
            session.shutdown.trigger();
            session.state.send_replace(State::Ended);
            count(&self.counters.ended);
        }
        if let Some(why) = refusal {
            count(match why {
                Refusal::WrongName => &self.counters.wrong_names,
                Refusal::Frame(_) => &self.counters.refused_frames,
            });
            let peer = removed.map(|s| s.peer.short());
            tracing::warn!(peer, ?why, "closed a peer's RPC session");
        }
    }

    /// Starts a session on a stream.
    fn start_session(
        self: &Arc<Self>,
        stream: Stream,
        is_server: bool,
    ) -> Result<Arc<Session>, GatewayError> {
        let peer = stream.peer();
        let lost = |source| GatewayError::Unreachable { node: peer, source };
        // The ticket is known only to the two ends, and is unique to the stream.
        let secret = stream.link().export(b"hale gateway").map_err(lost)?;
        let id = stream.id().to_be_bytes();
        let ticket = Digest::of_parts(&[b"hale-gateway-v1\0", &secret, &id]);
        if self.stopped.load(Ordering::SeqCst) {
            return Err(GatewayError::Stopped);
        }
        let (limit, permits) = (self.limits.sessions, self.limits.per_peer);
        let inserted = self.table().insert(peer, ticket, (limit, permits));
        let (session, evicted) = inserted.map_err(|_| {
            count(&self.counters.refused_full);
            GatewayError::Full { limit }
        })?;
        if let Some(old) = evicted {
            old.shutdown.trigger();
            old.state.send_replace(State::Ended);
            count(&self.counters.evicted);
            count(&self.counters.ended);
        }
        let (weak, serial) = (Arc::downgrade(self), session.serial);
        let on_end = move |refusal| {
            if let Some(inner) = weak.upgrade() {
                inner.ended(serial, refusal);
            }
        };
        let filtered = FilteredStream::new(
            serial.to_string(),
            stream.into_halves(),
            (FrameFilter::new(&peer, &self.limits), session.flow.clone()),
            max_frame_bytes(&self.limits),
            session.shutdown.clone(),
            on_end,
        );
        let opened = NodeServerMessage::ConnectionOpenedExternal {
            stream: Box::new(filtered),
            is_server,
        };
        // If the server is gone, the stream is dropped with the message, and the session ends.
        self.server
            .send_message(opened)
            .map_err(|_| GatewayError::Stopped)?;
        Ok(session)
    }

    async fn ask<F: Future<Output = Result<Stream, TransportError>>>(
        self: &Arc<Self>,
        to: NodeId,
        open: impl Fn() -> F,
        bytes: Vec<u8>,
        within: Duration,
    ) -> Result<Vec<u8>, GatewayError> {
        let (len, limit) = (bytes.len(), self.limits.request_bytes);
        if len > limit {
            return Err(GatewayError::RequestTooLarge { len, limit });
        }
        if to == self.me {
            return Err(GatewayError::Myself);
        }
        let (deadline, mut attempts, mut backoff) = (Instant::now() + within, 0, INITIAL_BACKOFF);
        let timed_out = |attempts| GatewayError::TimedOut {
            node: to,
            within,
            attempts,
        };
        let peer = self.table().peer(to, self.limits.per_peer);
        let permits = async {
            (
                peer.permits.acquire().await,
                self.outgoing_permits.acquire().await,
            )
        };
        let Ok(_permits) = timeout_at(deadline, permits).await else {
            return Err(timed_out(attempts));
        };
        loop {
            if self.stopped.load(Ordering::SeqCst) {
                return Err(GatewayError::Stopped);
            }
            attempts += 1;
            let session = timeout_at(deadline, self.session(to, &peer, &open)).await;
            let outcome = match session {
                Ok(session) => match session? {
                    Some(session) => self.call(&session, &bytes, deadline).await,
                    None => Outcome::Ended,
                },
                Err(_) => Outcome::TimedOut,
            };
            match outcome {
                Outcome::Response(Status::Answered, bytes) => return Ok(bytes),
                Outcome::Response(Status::Busy, _) => return Err(GatewayError::Busy { node: to }),
                Outcome::Response(Status::TooLarge, _) => {
                    let limit = self.limits.response_bytes;
                    return Err(GatewayError::ResponseTooLarge { node: to, limit });
                }
                Outcome::Response(Status::Unanswered, _) => {
                    return Err(GatewayError::Unanswered { node: to });
                }
                Outcome::TimedOut => return Err(timed_out(attempts)),
                Outcome::Ended | Outcome::Response(Status::UnknownSession, _) => {}
            }
            sleep_until((Instant::now() + backoff).min(deadline)).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns a ready session, or `None` if the new one ended before it was ready.
    async fn session<F: Future<Output = Result<Stream, TransportError>>>(
        self: &Arc<Self>,
        to: NodeId,
        peer: &Peer,
        open: &impl Fn() -> F,
    ) -> Result<Option<Arc<Session>>, GatewayError> {
        if let Some(session) = self.table().ready(&to) {
            return Ok(Some(session));
        }
        let _guard = peer.open_lock.lock().await;
        let (ready, opening) = {
            let table = self.table();
            (table.ready(&to), table.opening(&to))
        };
        if ready.is_some() {
            return Ok(ready);
        }
        let session = match opening {
            Some(session) => session,
            None => match self.open(to, open).await? {
                Some(session) => session,
                None => return Ok(None),
            },
        };
        let mut state = session.state.subscribe();
        let settled = state.wait_for(|s| !matches!(s, State::Opening));
        let is_settled = tokio::time::timeout(self.limits.opening, settled)
            .await
            .is_ok();
        if !is_settled {
            self.end(&session);
        }
        Ok(session.ready().is_some().then_some(session))
    }

    /// Opens a session. Returns `None` after a retryable failure.
    async fn open<F: Future<Output = Result<Stream, TransportError>>>(
        self: &Arc<Self>,
        to: NodeId,
        open: &impl Fn() -> F,
    ) -> Result<Option<Arc<Session>>, GatewayError> {
        let mut stream = match open().await {
            Ok(stream) => stream,
            Err(TransportError::Pausing { left, .. }) => {
                tokio::time::sleep(left).await;
                return Ok(None);
            }
            // A pooled connection turned out to be closed.
            Err(TransportError::Lost(_)) => return Ok(None),
            Err(source) => return Err(GatewayError::Unreachable { node: to, source }),
        };
        let got = stream.peer();
        if got != to {
            return Err(GatewayError::WrongPeer { wanted: to, got });
        }
        if stream.send(FRAME_KIND, &[]).await.is_err() {
            return Ok(None);
        }
        let session = self.start_session(stream, false)?;
        count(&self.counters.opened);
        Ok(Some(session))
    }

    async fn call(&self, session: &Session, bytes: &[u8], deadline: Instant) -> Outcome {
        let Some(actor) = session.ready() else {
            return Outcome::Ended;
        };
        let _waiting = session.wait();
        let left = deadline.saturating_duration_since(Instant::now());
        let (reply, response) = ractor::concurrency::oneshot();
        // The reply port has no timeout, because ractor_cluster would then drop late responses and
        // outstanding requests could not be counted.
        let request = Request {
            bytes: encode(&session.ticket, left, bytes),
            reply: reply.into(),
        };
        session.flow.queue_request();
        if actor.send_message(request).is_err() {
            return Outcome::Ended;
        }
        let mut state = session.state.subscribe();
        tokio::select! {
            // Prefer a received response, even if the session has since ended.
            biased;
            response = response => match response {
                Ok(bytes) => {
                    let (status, bytes) = decode_response(bytes);
                    Outcome::Response(status, bytes)
                }
                Err(_) => Outcome::Ended,
            },
            _ = state.wait_for(|s| matches!(s, State::Ended)) => Outcome::Ended,
            () = sleep_until(deadline) => Outcome::TimedOut,
        }
    }
}

/// Periodically closes idle and stuck sessions.
async fn sweep(inner: Weak<Inner>, limits: Limits) {
    let interval = (limits.idle.min(limits.opening) / 4)
        .clamp(Duration::from_millis(20), Duration::from_secs(1));
    loop {
        let filled = inner.upgrade().and_then(|inner| inner.table().if_empty());
        if let Some(filled) = filled {
            filled.notified().await;
        }
        tokio::time::sleep(interval).await;
        let Some(inner) = inner.upgrade() else {
            return;
        };
        let unsent = 2 * limits.per_peer as u64;
        let stale = {
            let mut table = inner.table();
            table.sweep_peers();
            table.stale(limits.idle, limits.opening, unsent)
        };
        for (session, why) in stale {
            if why == Stale::Idle {
                count(&inner.counters.idle);
            }
            inner.end(&session);
        }
    }
}
