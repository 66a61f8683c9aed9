//! Forwards API requests to the node of the host concerned, or to a Raft member that stores the
//! audit log. A request is forwarded at most once.

use super::Shared;
use super::delegation::Delegation;
use hale_api::{Code, ErrorBody, ErrorView, Internal, Problem};
use hale_model::Keypair;
use hale_model::access::Caller;
use hale_model::{NodeId, wire};
use hale_transport::{Lane, Stream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::sync::mpsc;

/// The frame kind of a forwarded API request.
pub(super) const API: u8 = 0x31;
/// The frame kind of a request that a user's token signed.
pub(super) const API_DELEGATED: u8 = 0x35;
const HEAD: u8 = 0x32;
const CHUNK: u8 = 0x33;
const ERROR: u8 = 0x34;
/// Timeout for the start of a response, and between its chunks.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a buffered response.
const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// Number of chunks buffered for a slow client.
const CHUNK_QUEUE: usize = 16;

/// A forwarded request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Request {
    pub(crate) method: String,
    /// The path and query string.
    pub path: String,
    /// The body.
    pub body: Vec<u8>,
    /// The key that signs the request. Without one, a write is by the sender's local token.
    #[serde(skip)]
    key: Option<Keypair>,
}

/// The response to a forwarded request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
}

impl Request {
    /// Builds a GET request.
    pub fn get(path: impl Into<String>) -> Self {
        Self {
            method: "GET".into(),
            path: path.into(),
            body: Vec::new(),
            key: None,
        }
    }

    /// Makes the receiver check and record a write as the caller's.
    pub fn on_behalf_of(self, caller: &Caller) -> Self {
        let key = caller.key.clone();
        Self { key, ..self }
    }

    /// Builds a POST request with a JSON body.
    pub fn post(path: impl Into<String>, body: &impl Serialize) -> Result<Self, Problem> {
        let body = serde_json::to_vec(body).map_err(|e| Problem::internal(e.to_string()))?;
        Ok(Self {
            method: "POST".into(),
            path: path.into(),
            body,
            key: None,
        })
    }
}

impl Response {
    /// Decodes the body, or returns the error that it describes.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        if (200..300).contains(&self.status) {
            return serde_json::from_slice(&self.body).map_err(|e| {
                Problem::unavailable(
                    format!("cannot parse the other node's response: {e}"),
                    "compare the nodes' versions with `hale members`",
                )
            });
        }
        Err(self.problem())
    }

    fn problem(&self) -> Problem {
        let code = Code::ALL
            .into_iter()
            .find(|c| c.status().as_u16() == self.status);
        match serde_json::from_slice::<ErrorBody>(&self.body) {
            Ok(body) => Problem::new(
                code.unwrap_or(Code::Internal),
                body.error.message,
                body.error.next,
            ),
            Err(_) => Problem::unavailable(
                format!(
                    "the other node responded with status {} and no details",
                    self.status
                ),
                "hale members",
            ),
        }
    }
}

fn unreachable(node: &NodeId, why: impl std::fmt::Display) -> Problem {
    Problem::unavailable(
        format!("cannot reach node {}: {why}", node.short()),
        "check it with `hale members`, or read local state with ?consistency=stale",
    )
}

impl Shared {
    async fn open_api(&self, node: NodeId, request: &Request) -> Result<Stream, Problem> {
        let peer = self
            .network
            .find(node, "")
            .ok_or_else(|| unreachable(&node, "its address is unknown"))?;
        let opened = async {
            let link = self.network.endpoint.link(peer, Lane::Bulk).await?;
            let mut stream = link.open().await?;
            let (kind, bytes) = match &request.key {
                None => (API, wire::encode(request)?),
                Some(key) => {
                    let delegation = Delegation::new(request, key, self.key.node_id(), node)?;
                    (API_DELEGATED, wire::encode(&delegation)?)
                }
            };
            stream.send(kind, &bytes).await?;
            stream.finish();
            Ok::<_, hale_transport::TransportError>(stream)
        };
        let opened = tokio::time::timeout(RESPONSE_TIMEOUT, opened).await;
        let opened = opened.map_err(|_| unreachable(&node, "timed out"))?;
        opened.map_err(|e| unreachable(&node, e))
    }

    /// Forwards a request and buffers the whole response.
    pub async fn forward(&self, node: NodeId, request: &Request) -> Result<Response, Problem> {
        let mut chunks = self.forward_streaming(node, request).await?;
        let status = chunks.status;
        let mut body = Vec::new();
        while let Some(chunk) = chunks.body.recv().await {
            body.extend_from_slice(&chunk?);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err(Problem::new(
                    Code::TooLarge,
                    format!("the response exceeds the limit of {MAX_RESPONSE_BYTES} bytes"),
                    "request fewer items with limit=, or query that node directly",
                ));
            }
        }
        Ok(Response { status, body })
    }

    /// Forwards a request and streams the response.
    pub async fn forward_streaming(
        &self,
        node: NodeId,
        request: &Request,
    ) -> Result<Chunks, Problem> {
        let mut stream = self.open_api(node, request).await?;
        let head = tokio::time::timeout(RESPONSE_TIMEOUT, stream.recv()).await;
        let head = head.map_err(|_| unreachable(&node, "timed out"))?;
        let head = head.map_err(|e| unreachable(&node, e))?;
        let status = head
            .filter(|f| f.kind() == HEAD)
            .and_then(|f| wire::decode::<u16>(f.payload()).ok())
            .ok_or_else(|| unreachable(&node, "it rejected the request"))?;
        let (send, body) = mpsc::channel(CHUNK_QUEUE);
        tokio::spawn(async move {
            loop {
                let chunk = match tokio::time::timeout(RESPONSE_TIMEOUT, stream.recv()).await {
                    Ok(Ok(None)) => return,
                    Ok(Ok(Some(frame))) if frame.kind() == CHUNK => Ok(frame.payload().to_vec()),
                    Ok(Ok(Some(frame))) => {
                        let why = String::from_utf8_lossy(frame.payload()).into_owned();
                        Err(unreachable(&node, why))
                    }
                    Ok(Err(e)) => Err(unreachable(&node, e)),
                    Err(_) => Err(unreachable(&node, "timed out reading the response")),
                };
                let is_last = chunk.is_err();
                if send.send(chunk).await.is_err() || is_last {
                    return;
                }
            }
        });
        Ok(Chunks { status, body })
    }

    /// Sends a request to the node of a host.
    pub async fn call_node(
        &self,
        node: NodeId,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, Problem> {
        let gateway = self
            .gateway
            .get()
            .ok_or_else(|| unreachable(&node, "this node is still starting"))?;
        // The gateway may deliver a request twice, so requests with side effects use a stream.
        if request.method != "GET" {
            let result = tokio::time::timeout(RESPONSE_TIMEOUT, self.forward(node, request)).await;
            return result.unwrap_or_else(|_| Err(unreachable(&node, "timed out")));
        }
        let bytes = wire::encode(request).map_err(|e| Problem::internal(e.to_string()))?;
        let open = || async {
            let peer = self.network.find(node, "").ok_or_else(|| {
                hale_transport::TransportError::Lost("its address is unknown".into())
            })?;
            self.network
                .endpoint
                .link(peer, Lane::Main)
                .await?
                .open()
                .await
        };
        let reply = gateway.ask(node, open, bytes, timeout).await;
        let reply = reply.map_err(|e| unreachable(&node, e))?;
        wire::decode(&reply).map_err(|e| unreachable(&node, e))
    }
}

/// A streamed response.
pub struct Chunks {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: mpsc::Receiver<Result<Vec<u8>, Problem>>,
}

/// Returns whether a member may forward this request. Everything else must be sent to the node
/// directly or go through the ledger, which checks the signer. A compromised member must not be
/// able to make other nodes sign entries or leave.
fn is_forwardable(request: &Request) -> bool {
    let path = request.path.split('?').next().unwrap_or_default();
    let is_run = || {
        let (_, action) = path.strip_prefix("/v1/playbooks/")?.split_once('/')?;
        matches!(action, "run" | "propose").then_some(())
    };
    // A peer requests baselines, or an operator excludes a period from them.
    let is_baselines = || {
        let (host, what) = path.strip_prefix("/v1/hosts/")?.split_once("/baselines/")?;
        let is_known = matches!(what, "states" | "exclude");
        (is_known && !host.is_empty() && !host.contains('/')).then_some(())
    };
    match request.method.as_str() {
        "GET" => true,
        "POST" => {
            matches!(
                path,
                "/v1/leader/transfer"
                    | "/v1/login/token"
                    | "/v1/deploys"
                    | "/v1/deploys/check"
                    | "/v1/deploys/follow"
            ) || is_run().is_some()
                || is_baselines().is_some()
        }
        _ => false,
    }
}

fn not_forwardable() -> Problem {
    Problem::refused(
        "this request cannot be forwarded by another node",
        "send it to that node directly",
    )
}

/// Returns the caller of a forwarded request. A member needs none to read.
async fn caller_of(
    shared: &Shared,
    from: NodeId,
    request: &Request,
    delegation: Option<&Delegation>,
) -> Result<Option<Caller>, Problem> {
    if !is_forwardable(request) {
        shared.counters.count_stream();
        return Err(not_forwardable());
    }
    match delegation {
        Some(delegation) => delegation.caller(shared, from).await.map(Some),
        None if request.method == "GET" || request.path.ends_with("/baselines/states") => Ok(None),
        None => Ok(shared.consensus.read_stale(|l| l.local_caller(&from))),
    }
}

fn refusal(problem: Problem) -> Response {
    let body = ErrorBody {
        error: ErrorView {
            code: problem.code.as_str().into(),
            message: problem.message,
            next: problem.next,
        },
    };
    Response {
        status: problem.code.status().as_u16(),
        body: serde_json::to_vec(&body).unwrap_or_default(),
    }
}

/// Serves a request that a member forwarded over a stream.
pub(super) async fn serve(
    shared: &Shared,
    internal: &Internal,
    mut stream: Stream,
    kind: u8,
    payload: &[u8],
) {
    let decoded = match kind {
        API_DELEGATED => wire::decode::<Delegation>(payload).map(|d| (d.request.clone(), Some(d))),
        _ => wire::decode::<Request>(payload).map(|request| (request, None)),
    };
    let Ok((request, delegation)) = decoded else {
        return shared.counters.count_stream();
    };
    let internal = match caller_of(shared, stream.peer(), &request, delegation.as_ref()).await {
        Ok(caller) => internal.acting(caller),
        Err(problem) => {
            let response = refusal(problem);
            if let Ok(head) = wire::encode(&response.status)
                && stream.send(HEAD, &head).await.is_ok()
                && stream.send(CHUNK, &response.body).await.is_ok()
            {
                stream.finish();
            }
            return;
        }
    };
    let reply = internal.call_streaming(&request.method, &request.path, request.body);
    let (status, _, mut chunks) = reply.await;
    let Ok(head) = wire::encode(&status) else {
        return;
    };
    if stream.send(HEAD, &head).await.is_err() {
        return;
    }
    while let Some(chunk) = chunks.recv().await {
        let sent = match chunk {
            Ok(chunk) => stream.send(CHUNK, &chunk).await,
            Err(why) => stream.send(ERROR, why.as_bytes()).await,
        };
        if sent.is_err() {
            return;
        }
    }
    stream.finish();
}

/// Serves a request that arrived through the gateway.
pub(super) async fn serve_rpc(internal: &Internal, payload: &[u8]) -> Vec<u8> {
    let response = match wire::decode::<Request>(payload) {
        Ok(r) if !is_forwardable(&r) => refusal(not_forwardable()),
        Ok(r) => {
            let reply = internal
                .call(&r.method, &r.path, r.body, MAX_RESPONSE_BYTES - 1024)
                .await;
            Response {
                status: reply.status,
                body: reply.body,
            }
        }
        Err(_) => Response {
            status: 400,
            body: Vec::new(),
        },
    };
    wire::encode(&response).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_and_listed_writes_are_forwardable() {
        let may = |method: &str, path: &str| {
            is_forwardable(&Request {
                method: method.into(),
                path: path.into(),
                body: vec![],
                key: None,
            })
        };
        assert!(may("GET", "/v1/status") && may("GET", "/v1/hosts/a/telemetry?x=1"));
        assert!(may("POST", "/v1/leader/transfer") && may("POST", "/v1/playbooks/x/run"));
        assert!(may("POST", "/v1/hosts/a/baselines/states"));
        assert!(may("POST", "/v1/hosts/a/baselines/exclude"));
        for (method, path) in [
            ("POST", "/v1/leave"),
            ("POST", "/v1/tokens"),
            ("POST", "/v1/freeze"),
            ("DELETE", "/v1/freeze"),
            ("POST", "/v1/maintenance"),
            ("DELETE", "/v1/maintenance/x"),
            ("POST", "/v1/approvals/x/approve"),
            ("POST", "/v1/members/x/remove"),
            ("POST", "/v1/playbooks/x/../y/run"),
            ("POST", "/v1/hosts/a/b/baselines/states"),
            ("POST", "/v1/hosts//baselines/states"),
            ("POST", "/v1/hosts/a/baselines/x"),
            ("get", "/v1/status"),
            ("", ""),
        ] {
            assert!(!may(method, path), "{method} {path}");
        }
    }
}
