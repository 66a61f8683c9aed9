//! The HTTP and gRPC listener that push protocols share. It authenticates, limits and inflates
//! requests, and passes them to a protocol's [`Handler`].

mod connection;
mod exchange;
mod grpc;

use super::access::{Access, Rate, Token};
use crate::limits::Drops;
use crate::sensors::{Found, Task, lock};
use hale_model::sender::Sender;
use hale_model::{SourceStatus, Timestamp};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, StatusCode};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fmt, io};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;

/// The maximum size of a request body, both before and after inflating.
pub(crate) const MAX_BODY_BYTES: usize = 16 << 20;
/// The maximum size of all bodies that are being received or wait for a decoder.
const MAX_BUFFERED_BYTES: usize = 2 * MAX_BODY_BYTES;
/// The maximum number of requests in flight.
const MAX_REQUESTS: usize = 128;
/// The maximum number of requests that are inflated and decoded at a time.
const MAX_DECODERS: usize = 2;
const MAX_REQUESTS_PER_SECOND: u32 = 2_000;
/// After a reload, the task that owns the previous socket needs a moment to close it.
const BIND_ATTEMPTS: u32 = 10;
const BIND_RETRY_DELAY: Duration = Duration::from_millis(20);

/// A push protocol.
pub(crate) trait Handler: Send + Sync {
    /// Checks a request before its body is read. `content_type` is in lower case, without spaces.
    ///
    /// # Errors
    /// Refuses a path or content type that the protocol does not have.
    fn accepts(&self, path: &str, content_type: &str) -> Result<(), Refusal>;

    /// Processes a request. It runs on a thread that may block.
    ///
    /// # Errors
    /// Refuses a body that is malformed or exceeds a limit.
    fn handle(&self, request: Request) -> Result<Response, Refusal>;

    /// Returns the response that reports a refusal. It is not called for gRPC.
    fn refuse(&self, _content_type: &str, refusal: &Refusal) -> Response {
        let body = format!("{}\n", refusal.message).into_bytes();
        Response::new(refusal.status, "text/plain; charset=utf-8", body)
    }
}

/// An authenticated `POST` request.
#[derive(Debug)]
pub(crate) struct Request {
    /// The path, without the query.
    pub path: String,
    /// The content type, in lower case and without spaces.
    pub content_type: String,
    /// The inflated body, or the message of a gRPC call.
    pub body: Vec<u8>,
    /// Whether the sender connected from this host.
    pub is_local: bool,
    pub sender: Sender,
    /// The time of arrival.
    pub at: Timestamp,
}

/// A response. Of the response to a gRPC call, only the body is used.
#[derive(Debug)]
pub(crate) struct Response {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Response {
    /// Returns a response with a body.
    pub(crate) fn new(status: StatusCode, content_type: &'static str, body: Vec<u8>) -> Self {
        let headers =
            HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(content_type))]);
        Self {
            status,
            headers,
            body,
        }
    }

    /// Returns a response without a body.
    pub(crate) fn empty(status: StatusCode) -> Self {
        Self {
            status,
            headers: HeaderMap::new(),
            body: Vec::new(),
        }
    }
}

/// The reason why a whole request is refused.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    /// The HTTP status. A gRPC call gets the corresponding code.
    pub status: StatusCode,
    /// The reason under which the drop is counted.
    pub reason: &'static str,
    /// The explanation for the sender and for the source's status.
    pub message: String,
}

impl Refusal {
    /// Returns a refusal. The message can quote the request, so it is cut and made printable.
    pub(crate) fn new(
        status: StatusCode,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        let printable = |c: &char| !c.is_control();
        let message = message.into().chars().filter(printable).take(300).collect();
        Self {
            status,
            reason,
            message,
        }
    }

    /// Returns back-pressure. Both OTLP and remote write senders retry a 503.
    fn retry_later(reason: &'static str, message: &str) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, reason, message)
    }

    fn too_large(what: &str) -> Self {
        let limit = MAX_BODY_BYTES >> 20;
        let message = format!("{what} exceeds {limit} MiB; send smaller batches");
        Self::new(StatusCode::PAYLOAD_TOO_LARGE, "body_size", message)
    }
}

/// The state that a receiver shares with its connections.
struct Shared {
    handler: Arc<dyn Handler>,
    access: Access,
    token: Option<Token>,
    /// The last certificate that was valid.
    tls: Mutex<Option<TlsAcceptor>>,
    rate: Mutex<Rate>,
    requests: Semaphore,
    buffered_bytes: Semaphore,
    decoders: Arc<Semaphore>,
    tally: Mutex<Tally>,
}

#[derive(Default)]
struct Tally {
    accepted: u64,
    refused: u64,
    last_refusal: String,
    drops: Drops,
}

impl Shared {
    fn count_refusal(&self, reason: &'static str, message: &str) {
        let mut tally = lock(&self.tally);
        tally.refused += 1;
        tally.drops.add(reason, 1);
        message.clone_into(&mut tally.last_refusal);
    }

    /// Reads the token and the certificate again.
    fn reload(&self) -> Result<(), String> {
        let token = self.token.as_ref().map_or(Ok(()), Token::reload);
        if let Some(mut config) = self.access.tls()? {
            config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            *lock(&self.tls) = Some(Arc::new(config).into());
        }
        token
    }
}

/// A listener on one address. Dropping it closes the socket and all connections.
pub(crate) struct Receiver {
    name: &'static str,
    address: SocketAddr,
    shared: Arc<Shared>,
    task: Option<Task>,
    failure: Option<String>,
}

impl fmt::Debug for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Receiver({} on {})", self.name, self.address)
    }
}

impl Receiver {
    /// Returns a receiver that does not listen yet. `name` is the source's name in its status.
    pub(crate) fn new(
        name: &'static str,
        address: SocketAddr,
        access: Access,
        handler: Arc<dyn Handler>,
    ) -> Self {
        let shared = Shared {
            handler,
            token: Token::new(&access),
            access,
            tls: Mutex::default(),
            rate: Mutex::new(Rate::new(MAX_REQUESTS_PER_SECOND, MAX_REQUESTS_PER_SECOND)),
            requests: Semaphore::new(MAX_REQUESTS),
            buffered_bytes: Semaphore::new(MAX_BUFFERED_BYTES),
            decoders: Arc::new(Semaphore::new(MAX_DECODERS)),
            tally: Mutex::default(),
        };
        Self {
            name,
            address,
            shared: Arc::new(shared),
            task: None,
            failure: None,
        }
    }

    /// Returns the address. Once the receiver listens, a port of 0 is replaced by the actual one.
    #[cfg(test)]
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Reads the token and the certificate, and binds the address unless it is bound already.
    /// A failure is logged once and appears in the status.
    pub(crate) async fn listen(&mut self) {
        let shared = Arc::clone(&self.shared);
        let loaded = tokio::task::spawn_blocking(move || shared.reload()).await;
        let loaded = loaded.unwrap_or_else(|e| Err(e.to_string()));
        let bound = self.bind().await;
        let bound = bound.map_err(|e| format!("cannot listen on {}: {e}", self.address));
        let failure = bound.and(loaded).err();
        if failure != self.failure {
            match &failure {
                Some(cause) => tracing::warn!("the {} receiver fails: {cause}", self.name),
                None => tracing::info!("the {} receiver works again", self.name),
            }
            self.failure = failure;
        }
    }

    async fn bind(&mut self) -> io::Result<()> {
        if self.task.as_ref().is_some_and(|task| !task.0.is_finished()) {
            return Ok(());
        }
        let mut attempts = if self.failure.is_some() {
            1
        } else {
            BIND_ATTEMPTS
        };
        let listener = loop {
            attempts -= 1;
            match TcpListener::bind(self.address).await {
                Err(e) if e.kind() == io::ErrorKind::AddrInUse && attempts > 0 => {
                    tokio::time::sleep(BIND_RETRY_DELAY).await;
                }
                result => break result?,
            }
        };
        self.address = listener.local_addr()?;
        let shared = Arc::clone(&self.shared);
        self.task = Some(Task(tokio::spawn(connection::accept(listener, shared))));
        Ok(())
    }

    /// Calls [`Self::listen`], and adds the status and the drops since the last call to `found`.
    pub(crate) async fn report(&mut self, found: &mut Found) {
        self.listen().await;
        let mut tally = lock(&self.shared.tally);
        found.drops.merge(&std::mem::take(&mut tally.drops));
        let mut detail = format!("requests: {} accepted", tally.accepted);
        if tally.refused > 0 {
            detail += &format!(", {} refused (last: {})", tally.refused, tally.last_refusal);
        }
        let target = self.address.to_string();
        found.status.push(match &self.failure {
            Some(cause) => SourceStatus::failing(self.name, &target, cause),
            None => SourceStatus::working(self.name, &target).with_detail(&detail),
        });
    }
}
