//! The listener. It drives hyper directly, because axum's server has no timeout for headers.

use crate::backend::Backend;
use crate::call::Api;
use crate::console::Mount;
use crate::guard::{Door, Peer, Token};
use crate::routes;
use crate::tls::Certificate;
use axum::Router;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// The maximum number of connections. Further ones wait in the kernel's queue.
const MAX_CONNECTIONS: usize = 512;
/// The largest head of a request: line and headers.
pub(crate) const MAX_HEAD_BYTES: usize = 32 << 10;
/// The most headers.
const MAX_HEADERS: usize = 64;
/// How long a head may take to arrive; an idle connection is closed after it.
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);
/// How long requests under way may take once the node stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// Where the API listens and who may use it.
#[derive(Debug, Clone)]
pub struct ApiConfig {
    /// The address; port 0 takes a free one.
    pub listen: SocketAddr,
    /// The node's local token.
    pub token: Token,
    /// The certificate for HTTPS. With one, plain HTTP is served only to this host.
    pub certificate: Option<Arc<Certificate>>,
}

/// Why the API can't be served.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The address can't be bound.
    #[error(
        "failed to listen on {listen}; check for a running node with `hale status`, or choose \
         another address with `listen` in the configuration or `hale node --listen 127.0.0.1:0`"
    )]
    Bind {
        /// The address.
        listen: SocketAddr,
        /// Why.
        #[source]
        source: std::io::Error,
    },
}

/// A listener that is bound, not yet served.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    addr: SocketAddr,
    token: Token,
    certificate: Option<Arc<Certificate>>,
    console: Option<Mount>,
}

/// Binds the address.
///
/// # Errors
/// If it can't be bound.
pub async fn bind(config: ApiConfig) -> Result<Server, ServerError> {
    let ApiConfig {
        listen,
        token,
        certificate,
    } = config;
    let failed = |source| ServerError::Bind { listen, source };
    let listener = TcpListener::bind(listen).await.map_err(failed)?;
    let addr = listener.local_addr().map_err(failed)?;
    if !addr.ip().is_loopback() && certificate.is_none() {
        tracing::warn!(%addr, "the API listens on a non-loopback address without TLS; set tls_certificate and tls_key in [api]");
    }
    Ok(Server {
        listener,
        addr,
        token,
        certificate,
        console: None,
    })
}

impl Server {
    /// The address it is bound to.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Also serves the web console.
    #[must_use]
    pub fn with_console(self, mount: Mount) -> Self {
        let console = Some(mount);
        Self { console, ..self }
    }

    /// Serves until `stop` turns true (or its sender is gone); then lets requests under way
    /// finish, for at most five seconds.
    pub async fn serve(self, backend: Arc<dyn Backend>, mut stop: watch::Receiver<bool>) {
        let door = Door::Listener {
            token: self.token,
            only_loopback_names: self.addr.ip().is_loopback(),
            has_tls: self.certificate.is_some(),
            throttle: Default::default(),
        };
        let api = Arc::new(Api::new(backend, door, stop.clone()));
        let router = routes::router(api.clone(), self.console);
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut open = JoinSet::new();
        loop {
            while open.try_join_next().is_some() {}
            let accepted = tokio::select! {
                () = stopped(&mut stop) => break,
                accepted = accept(&self.listener, &permits) => accepted,
            };
            let Some((stream, permit)) = accepted else {
                continue;
            };
            let (api, router, stop) = (api.clone(), router.clone(), stop.clone());
            let certificate = self.certificate.clone();
            open.spawn(async move {
                let _permit = permit;
                api.meter.connections.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = connection(stream, certificate, router, stop).await {
                    tracing::debug!(%error, "failed to set up a connection");
                }
                api.meter.connections.fetch_sub(1, Ordering::Relaxed);
            });
        }
        drop(self.listener);
        let all = async { while open.join_next().await.is_some() {} };
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, all).await.is_err() {
            tracing::info!("shutdown timed out; aborted in-flight requests");
        }
    }
}

/// Waits until the node stops or the sender is dropped.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    stop.wait_for(|stop| *stop).await.ok();
}

async fn accept(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
) -> Option<(TcpStream, tokio::sync::OwnedSemaphorePermit)> {
    let permit = permits.clone().acquire_owned().await.ok()?;
    match listener.accept().await {
        Ok((stream, _)) => {
            stream.set_nodelay(true).ok();
            Some((stream, permit))
        }
        Err(error) => {
            // Out of file descriptors, most likely: trying again at once would spin.
            tracing::warn!(%error, "failed to accept a connection");
            tokio::time::sleep(Duration::from_millis(100)).await;
            None
        }
    }
}

/// Serves HTTPS or plain HTTP, according to the client's first byte.
async fn connection(
    stream: TcpStream,
    certificate: Option<Arc<Certificate>>,
    router: Router,
    mut stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let address = stream.peer_addr()?.ip().to_canonical();
    let is_local = address.is_loopback() || address == stream.local_addr()?.ip().to_canonical();
    let peer = |is_tls| Peer {
        address,
        is_local,
        is_tls,
    };
    let mut first = [0];
    if certificate.is_some() {
        tokio::select! {
            peeked = tokio::time::timeout(HEAD_TIMEOUT, stream.peek(&mut first)) => peeked??,
            () = stopped(&mut stop) => return Ok(()),
        };
    }
    match certificate.filter(|_| first == [TLS_HANDSHAKE]) {
        Some(certificate) => {
            let acceptor = tokio::task::spawn_blocking(move || certificate.acceptor()).await?;
            let stream = tokio::time::timeout(HEAD_TIMEOUT, acceptor.accept(stream)).await??;
            Box::pin(serve_http(stream, peer(true), router, stop)).await;
        }
        None => serve_http(stream, peer(false), router, stop).await,
    }
    Ok(())
}

async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    peer: Peer,
    router: Router,
    mut stop: watch::Receiver<bool>,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(peer);
        router.call(request)
    });
    let serving = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .max_buf_size(MAX_HEAD_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(TokioIo::new(stream), service);
    let mut serving = std::pin::pin!(serving);
    let ended = tokio::select! {
        ended = serving.as_mut() => ended,
        () = stopped(&mut stop) => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "connection closed with an error");
    }
}
