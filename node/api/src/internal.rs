//! Serves the requests that other members forward, with the same routes, limits and role checks as
//! the listener.

use crate::backend::Backend;
use crate::call::{Api, MAX_BODY_BYTES};
use crate::guard::Door;
use crate::problem::{Code, Problem};
use crate::routes;
use crate::server::MAX_HEAD_BYTES;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::uri::PathAndQuery;
use axum::http::{Method, Request, Uri, header};
use axum::response::{IntoResponse, Response};
use hale_model::access::Caller;
use hyper::body::Body as _;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// The maximum size of a piece of a streamed response, which fits a frame between members.
pub const MAX_PIECE_BYTES: usize = 64 << 10;
/// The number of pieces that are buffered for the receiver.
const QUEUE: usize = 16;

/// The API without a listener. Clones share its concurrency limits. Those are separate from the
/// listener's, so members that forward to each other cannot exhaust one another's.
#[derive(Clone)]
pub struct Internal(TowerToHyperService<Router>, Option<Caller>);

/// A complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InternalResponse {
    /// The HTTP status.
    pub status: u16,
    /// The body's media type.
    pub content_type: String,
    /// The body.
    pub body: Vec<u8>,
}

/// A streamed response: the HTTP status, the media type, and the body in pieces of at most
/// [`MAX_PIECE_BYTES`]. An error is the last piece of an aborted body.
pub type InternalStream = (u16, String, mpsc::Receiver<Result<Vec<u8>, String>>);

impl std::fmt::Debug for Internal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Internal")
    }
}

impl Internal {
    /// Serves a backend that does not forward. Streams end when `stopping` turns true.
    pub fn new(backend: Arc<dyn Backend>, stopping: watch::Receiver<bool>) -> Self {
        let api = Arc::new(Api::new(backend, Door::Member, stopping));
        Self(TowerToHyperService::new(routes::router(api, None)), None)
    }

    /// Returns a handle that serves requests on behalf of a caller. Without one, only reads are served.
    pub fn acting(&self, caller: Option<Caller>) -> Self {
        Self(self.0.clone(), caller)
    }

    /// Serves a request. A failure, or a body of more than `limit_bytes`, yields an error response.
    /// A request that follows events never ends, and needs [`Self::call_streaming`].
    pub async fn call(
        &self,
        method: &str,
        path_and_query: &str,
        body: Vec<u8>,
        limit_bytes: usize,
    ) -> InternalResponse {
        let answer = self.answer(method, path_and_query, body).await;
        match whole(answer, limit_bytes).await {
            Ok(answer) => answer,
            // An error has a few hundred bytes, and is returned regardless of the limit.
            Err(problem) => whole(problem.into_response(), MAX_BODY_BYTES)
                .await
                .unwrap_or_else(|problem| InternalResponse {
                    status: problem.code.status().as_u16(),
                    content_type: String::new(),
                    body: Vec::new(),
                }),
        }
    }

    /// Streams an unbounded response, such as an export. Dropping the receiver ends it.
    pub async fn call_streaming(
        &self,
        method: &str,
        path_and_query: &str,
        body: Vec<u8>,
    ) -> InternalStream {
        let answer = self.answer(method, path_and_query, body).await;
        let (status, content_type) = (answer.status().as_u16(), media_of(&answer));
        let (to, pieces) = mpsc::channel(QUEUE);
        tokio::spawn(relay(answer.into_body(), to));
        (status, content_type, pieces)
    }

    async fn answer(&self, method: &str, path_and_query: &str, body: Vec<u8>) -> Response {
        match request(method, path_and_query, body) {
            Ok(mut request) => {
                if let Some(caller) = &self.1 {
                    request.extensions_mut().insert(caller.clone());
                }
                let Ok(answer) = self.0.call(request).await;
                answer
            }
            Err(problem) => problem.into_response(),
        }
    }
}

fn request(method: &str, path_and_query: &str, body: Vec<u8>) -> Result<Request<Body>, Problem> {
    let bad = |what: &str| {
        let next = "see GET /openapi.json for the paths and methods";
        Problem::bad_request(what, next)
    };
    if path_and_query.len() > MAX_HEAD_BYTES || !path_and_query.starts_with('/') {
        return Err(bad("the path does not start with / or is too long"));
    }
    let path = PathAndQuery::try_from(path_and_query)
        .map_err(|_| bad("the path contains invalid characters"))?;
    let method = Method::from_bytes(method.as_bytes()).map_err(|_| bad("invalid HTTP method"))?;
    let mut request = Request::new(Body::from(body));
    *request.method_mut() = method;
    *request.uri_mut() = Uri::from(path);
    Ok(request)
}

fn media_of(answer: &Response) -> String {
    let media = answer.headers().get(header::CONTENT_TYPE);
    let media = media.and_then(|v| v.to_str().ok());
    media.unwrap_or_default().to_owned()
}

async fn whole(answer: Response, limit_bytes: usize) -> Result<InternalResponse, Problem> {
    let (status, content_type) = (answer.status().as_u16(), media_of(&answer));
    let mut body = answer.into_body();
    let mut all = Vec::new();
    while let Some(piece) = next(&mut body).await {
        let piece = piece.map_err(Problem::internal)?;
        if piece.len() > limit_bytes - all.len() {
            return Err(Problem::new(
                Code::TooLarge,
                format!("the response exceeds the limit of {limit_bytes} bytes"),
                "request fewer results with limit=, or query that node directly",
            ));
        }
        all.extend_from_slice(&piece);
    }
    Ok(InternalResponse {
        status,
        content_type,
        body: all,
    })
}

async fn relay(mut body: Body, to: mpsc::Sender<Result<Vec<u8>, String>>) {
    loop {
        let piece = tokio::select! {
            piece = next(&mut body) => piece,
            () = to.closed() => return,
        };
        match piece {
            Some(Ok(piece)) => {
                for part in piece.chunks(MAX_PIECE_BYTES) {
                    if to.send(Ok(part.to_vec())).await.is_err() {
                        return;
                    }
                }
            }
            Some(Err(why)) => {
                to.send(Err(why)).await.ok();
                return;
            }
            None => return,
        }
    }
}

/// Returns the next bytes of a body, or `None` at its end.
async fn next(body: &mut Body) -> Option<Result<Bytes, String>> {
    loop {
        match poll_fn(|cx| Pin::new(&mut *body).poll_frame(cx)).await? {
            Ok(frame) => match frame.into_data() {
                Ok(piece) => return Some(Ok(piece)),
                // Trailers are ignored.
                Err(_) => continue,
            },
            Err(error) => return Some(Err(error.to_string())),
        }
    }
}
