//! Accepts connections, and serves HTTP/1.1 or HTTP/2 on them, with or without TLS.

use super::{Shared, exchange};
use crate::sensors::lock;
use hale_host::belonging::account_of_peer;
use hale_model::sender::Sender;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::convert::Infallible;
use std::io::Cursor;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

const MAX_CONNECTIONS: usize = 256;
/// The time in which a new connection must deliver the headers of an acceptable request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for each further request. OpenTelemetry SDKs export metrics every 60 s by default.
const IDLE_TIMEOUT: Duration = Duration::from_secs(150);
/// The time that requests in flight get when their connection is closed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
const MAX_HEADER_BYTES: u32 = 64 << 10;
const MAX_STREAMS: u32 = 32;
/// The HTTP/2 flow control window, which bounds the unread data of one connection.
const WINDOW_BYTES: u32 = 256 << 10;
/// The first bytes of an HTTP/2 connection (RFC 9113, section 3.4).
const HTTP2_PREFIX: [u8; 4] = *b"PRI ";
/// The first byte of a TLS handshake (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// The time at which a connection is closed.
pub(super) struct Deadline(Mutex<Instant>);

impl Deadline {
    /// Keeps the connection open for another request.
    pub(super) fn extend(&self) {
        *lock(&self.0) = Instant::now() + IDLE_TIMEOUT;
    }

    fn get(&self) -> Instant {
        *lock(&self.0)
    }

    async fn expired(&self) {
        while self.get() > Instant::now() {
            sleep_until(self.get()).await;
        }
    }
}

/// Serves connections until the task is aborted, which also closes them.
pub(super) async fn accept(listener: TcpListener, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, _)) if connections.len() < MAX_CONNECTIONS => {
                connections.spawn(serve(stream, Arc::clone(&shared)));
            }
            Ok(_) => {
                let message = format!("more than {MAX_CONNECTIONS} connections");
                shared.count_refusal("connections", &message);
            }
            Err(e) => {
                shared.count_refusal("connections", &format!("cannot accept a connection: {e}"));
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Returns the sender of the requests that a connection gets past authentication.
fn identify(stream: &TcpStream, shared: &Shared) -> Sender {
    if shared.token.is_some() {
        return Sender::Trusted;
    }
    let ends = stream.peer_addr().ok().zip(stream.local_addr().ok());
    match ends.and_then(|(peer, local)| account_of_peer(peer, local)) {
        Some(uid) if uid == 0 || uid == rustix::process::geteuid().as_raw() => Sender::Trusted,
        Some(uid) => Sender::Account(uid),
        None => Sender::Unknown,
    }
}

async fn serve(stream: TcpStream, shared: Arc<Shared>) {
    let sender = identify(&stream, &shared);
    let is_local = stream.peer_addr().is_ok_and(|peer| {
        peer.ip().to_canonical().is_loopback()
            || stream.local_addr().is_ok_and(|own| own.ip() == peer.ip())
    });
    let deadline = Arc::new(Deadline(Mutex::new(Instant::now() + FIRST_REQUEST_TIMEOUT)));
    let (stream, is_http2) = match timeout_at(deadline.get(), open(stream, &shared)).await {
        Ok(Ok(Some(opened))) => opened,
        Ok(Err(cause)) => return shared.count_refusal("tls", &cause),
        Ok(Ok(None)) | Err(_) => return,
    };
    let service = service_fn(|mut request: http::Request<_>| {
        request.extensions_mut().insert(sender);
        if is_local {
            request.extensions_mut().insert(exchange::LocalSender);
        }
        let (shared, deadline) = (Arc::clone(&shared), Arc::clone(&deadline));
        async move { Ok::<_, Infallible>(exchange::respond(&shared, &deadline, request).await) }
    });
    let stream = TokioIo::new(stream);
    let result = if is_http2 {
        let connection = http2::Builder::new(TokioExecutor::new())
            .max_concurrent_streams(MAX_STREAMS)
            .max_header_list_size(MAX_HEADER_BYTES)
            .initial_connection_window_size(WINDOW_BYTES)
            .initial_stream_window_size(WINDOW_BYTES)
            .serve_connection(stream, service);
        drive(connection, &deadline, |c| c.graceful_shutdown()).await
    } else {
        let connection = http1::Builder::new()
            .max_buf_size(MAX_HEADER_BYTES as usize)
            .serve_connection(stream, service);
        drive(connection, &deadline, |c| c.graceful_shutdown()).await
    };
    if let Err(e) = result
        && e.is_parse()
    {
        shared.count_refusal("malformed", &format!("invalid HTTP request: {e}"));
    }
}

/// Completes the TLS handshake, if any, and returns the stream and whether it carries HTTP/2.
/// Returns `None` if the peer sent nothing, as a port check does.
async fn open(
    stream: TcpStream,
    shared: &Shared,
) -> Result<Option<(Box<dyn Stream>, bool)>, String> {
    let _ = stream.set_nodelay(true);
    let mut first = [0];
    if !matches!(stream.peek(&mut first).await, Ok(1)) {
        return Ok(None);
    }
    let acceptor = lock(&shared.tls).clone();
    let mut stream: Box<dyn Stream> = match (acceptor, first == [TLS_HANDSHAKE]) {
        (Some(acceptor), true) => {
            let accepted = Box::pin(acceptor.accept(stream)).await;
            Box::new(accepted.map_err(|e| format!("TLS handshake failed: {e}"))?)
        }
        (None, true) => return Err("the sender uses TLS, and no tls_cert is loaded".into()),
        _ if shared.access.tls_cert.is_some() => return Err("the sender does not use TLS".into()),
        _ => Box::new(stream),
    };
    let mut prefix = [0; HTTP2_PREFIX.len()];
    if stream.read_exact(&mut prefix).await.is_err() {
        return Ok(None);
    }
    let (reader, writer) = tokio::io::split(stream);
    let rewound = tokio::io::join(Cursor::new(prefix).chain(reader), writer);
    Ok(Some((Box::new(rewound), prefix == HTTP2_PREFIX)))
}

/// Runs a connection until it ends or its deadline expires.
async fn drive<C: Future<Output = hyper::Result<()>>>(
    connection: C,
    deadline: &Deadline,
    shut_down: fn(Pin<&mut C>),
) -> hyper::Result<()> {
    let mut connection = pin!(connection);
    tokio::select! {
        result = connection.as_mut() => return result,
        () = deadline.expired() => shut_down(connection.as_mut()),
    }
    timeout(SHUTDOWN_TIMEOUT, connection)
        .await
        .unwrap_or(Ok(()))
}
