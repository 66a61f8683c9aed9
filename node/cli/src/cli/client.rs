//! The client for a node's HTTP API: finds the address and token, and converts error responses.

use super::error::cannot_read;
use super::saved_login::SavedLogin;
use super::{CliError, Globals};
use hale_api::{ByRequest, ErrorBody, ErrorView, Status};
use hale_http::{Proxy, ProxyRule, Roots};
use hale_model::access::UserToken;
use hale_model::error::root_cause;
use hale_support::tls::read_certificates;
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

pub(super) use hale_support::text::percent_encode as part;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Slightly longer than the node's own request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(35);

/// The API client for one node.
#[derive(Clone)]
pub(crate) struct Client {
    http: reqwest::Client,
    base: String,
    token: String,
    /// The host of the proxy on the way to the node, for errors.
    proxy: Option<String>,
}

/// The contents of `api.json` in a node's data directory.
#[derive(Debug, Deserialize)]
struct Announced {
    addr: String,
    token: String,
}

impl Client {
    /// Finds the node and the token in the arguments, the environment, the saved login or the data
    /// directory, in that order.
    pub(crate) fn new(globals: &Globals) -> Result<Self, CliError> {
        let (mut found, proxy) = Self::target(globals)?;
        if let Some(token) = &globals.token {
            found.token.clone_from(token);
        } else if found.token.is_empty() && is_this_host(&found.addr) {
            found.token = announced(&globals.data_dir())?.token;
        } else if found.token.is_empty() {
            return Err(CliError::usage(
                format!(
                    "cannot authenticate to {}: a remote node needs an API token",
                    found.addr
                ),
                "set HALE_TOKEN to a token from `hale user add`, or run `hale login` with this \
                 address",
            ));
        }
        Self::through(&found, proxy)
    }

    /// Returns a client without a token, and the login to save once it has one.
    pub(super) fn anonymous(globals: &Globals) -> Result<(Self, SavedLogin), CliError> {
        let (mut found, proxy) = Self::target(globals)?;
        found.token.clear();
        found.ca_file = found
            .ca_file
            .map(|path| std::path::absolute(&path).unwrap_or(path));
        Ok((Self::through(&found, proxy)?, found))
    }

    /// Finds the node, and a token if one is stored with its address. The node of the data
    /// directory is on this host, whatever its address, so it is reached directly.
    fn target(globals: &Globals) -> Result<(SavedLogin, Proxy), CliError> {
        let (addr, ca_file) = (
            globals.addr.as_deref().map(base_url),
            globals.ca_file.clone(),
        );
        if globals.data_dir.is_none()
            && globals.token.is_none()
            && let Some(saved) = SavedLogin::load()?
            && addr.as_ref().is_none_or(|addr| *addr == saved.addr)
        {
            let ca_file = ca_file.or(saved.ca_file);
            return Ok((SavedLogin { ca_file, ..saved }, Proxy::FromEnvironment));
        }
        let (addr, token, proxy) = match addr {
            Some(addr) => (addr, String::new(), Proxy::FromEnvironment),
            None => {
                let known = announced(&globals.data_dir()).or_else(|error| {
                    // An account cannot read the data directory of root's node, and has its own token.
                    let is_wanted = globals.token.is_some() && globals.data_dir.is_none();
                    let addr = super::packaged::local_address().filter(|_| is_wanted);
                    let (addr, token) = (addr.ok_or(error)?.to_string(), String::new());
                    Ok::<_, CliError>(Announced { addr, token })
                })?;
                (base_url(&known.addr), known.token, Proxy::None)
            }
        };
        let login = SavedLogin {
            addr,
            token,
            ca_file,
        };
        Ok((login, proxy))
    }

    pub(super) fn of(login: &SavedLogin) -> Result<Self, CliError> {
        Self::through(login, Proxy::FromEnvironment)
    }

    fn through(login: &SavedLogin, proxy: Proxy) -> Result<Self, CliError> {
        let base = login.addr.clone();
        let roots = if base.starts_with("http://") {
            Roots::None
        } else if let Some(path) = &login.ca_file {
            Roots::Only(read_certificates(path).map_err(cannot_read(path))?)
        } else {
            Roots::System
        };
        let http = hale_http::builder(proxy, roots)
            .connect_timeout(CONNECT_TIMEOUT)
            .build()
            .map_err(|e| unreachable(&base, None, e))?;
        let rule = ProxyRule::from_environment();
        let url = reqwest::Url::parse(&base).ok();
        let url = url.filter(|_| proxy == Proxy::FromEnvironment);
        let proxy = url.and_then(|url| Some(rule.proxy_for(&url)?.host_str()?.to_owned()));
        Ok(Self {
            http,
            base,
            token: login.token.trim().to_owned(),
            proxy,
        })
    }

    /// Returns the node's URL, without a trailing slash.
    pub(super) fn base(&self) -> &str {
        &self.base
    }

    /// Sends a GET request.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CliError> {
        self.parse(path, self.request(Method::GET, path)).await
    }

    /// Returns the node's status from its own copy of the ledger, which needs no quorum.
    pub(super) async fn local_status(&self) -> Result<Status, CliError> {
        self.get("/v1/status?consistency=stale").await
    }

    /// Returns the given host, or else the node's own.
    pub(super) async fn host(&self, named: Option<String>) -> Result<String, CliError> {
        match named {
            Some(host) => Ok(host),
            None => Ok(self.local_status().await?.host.to_string()),
        }
    }

    /// Gets the list in a field of the response: `{"leases": […]}`.
    pub(super) async fn list<T: DeserializeOwned>(
        &self,
        path: &str,
        field: &str,
    ) -> Result<Vec<T>, CliError> {
        let mut body: Value = self.get(path).await?;
        let items = body.get_mut(field).map(Value::take).unwrap_or_default();
        serde_json::from_value(items).map_err(|e| malformed(path, &e))
    }

    /// Sends a POST request.
    pub(super) async fn post<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, CliError> {
        self.send(Method::POST, path, body).await
    }

    /// Removes a resource. `by` is the value of `--by`.
    pub(super) async fn delete<T: DeserializeOwned>(
        &self,
        path: &str,
        by: Option<String>,
    ) -> Result<T, CliError> {
        let by = super::operator(by);
        self.send(Method::DELETE, path, &ByRequest { by }).await
    }

    /// Sends a request with a JSON body.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, CliError> {
        let mut body = serde_json::to_value(body).map_err(|e| malformed(path, &e))?;
        // A user's token says who they are, so the account's name would add nothing.
        if UserToken::parse(&self.token).is_some()
            && body["by"] == super::operator(None)
            && let Some(fields) = body.as_object_mut()
        {
            fields.remove("by");
        }
        self.parse(path, self.request(method, path).json(&body))
            .await
    }

    /// Opens a streaming response, which has no timeout.
    pub(super) async fn stream(&self, path: &str) -> Result<Stream, CliError> {
        let response = self.sent(self.request(Method::GET, path)).await?;
        Ok(Stream {
            response: accepted(response).await?,
            path: path.to_owned(),
        })
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http
            .request(method, format!("{}{path}", self.base))
            .bearer_auth(&self.token)
    }

    async fn sent(&self, request: RequestBuilder) -> Result<Response, CliError> {
        let response = request.send().await;
        let response = response.map_err(|e| unreachable(&self.base, self.proxy.clone(), e))?;
        // A node's errors are JSON. Any other one on this route is the proxy's.
        let kind = response.headers().get(reqwest::header::CONTENT_TYPE);
        let is_json = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/json"));
        let status = response.status();
        if self.proxy.is_some() && !is_json && matches!(status.as_u16(), 403 | 407 | 502..=504) {
            return Err(CliError::Unreachable {
                addr: self.base.clone(),
                proxy: self.proxy.clone(),
                source: io::Error::other(format!("the proxy responded with {status}")),
            });
        }
        Ok(response)
    }

    async fn parse<T: DeserializeOwned>(
        &self,
        path: &str,
        request: RequestBuilder,
    ) -> Result<T, CliError> {
        let response = accepted(self.sent(request.timeout(REQUEST_TIMEOUT)).await?).await?;
        let body = response
            .bytes()
            .await
            .map_err(|e| broken(path, e.without_url()))?;
        serde_json::from_slice(&body).map_err(|e| malformed(path, &e))
    }
}

fn announced(dir: &Path) -> Result<Announced, CliError> {
    let path = dir.join("api.json");
    let text = match std::fs::read(&path) {
        Ok(text) => text,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            return Err(CliError::NoNode(dir.to_owned()));
        }
        Err(source) => {
            return Err(CliError::file("read", path, source));
        }
    };
    serde_json::from_slice(&text).map_err(|e| CliError::file("read", path, io::Error::other(e)))
}

/// Returns whether an address is on loopback. The local token is never sent to another host.
fn is_this_host(addr: &str) -> bool {
    let url = reqwest::Url::parse(&base_url(addr)).ok();
    let host = url.as_ref().and_then(|u| u.host_str()).unwrap_or_default();
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

/// Normalizes `127.0.0.1:7117` and `http://127.0.0.1:7117/` to the same URL.
fn base_url(addr: &str) -> String {
    let addr = addr.trim().trim_end_matches('/');
    if addr.contains("://") {
        addr.to_owned()
    } else {
        format!("http://{addr}")
    }
}

async fn accepted(response: Response) -> Result<Response, CliError> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let body = response.bytes().await.unwrap_or_default();
    let error = match serde_json::from_slice::<ErrorBody>(&body) {
        Ok(body) => body.error,
        Err(_) => ErrorView {
            code: "unknown".into(),
            message: format!("unexpected response {status}: the server is not a Hale node"),
            next: "check --addr".into(),
        },
    };
    // The node's own hint names the token file, which this client reads unless given a token.
    let error = match status {
        StatusCode::UNAUTHORIZED if error.next.contains("Authorization") => ErrorView {
            next: "correct the token, or unset --token and HALE_TOKEN to use the data directory's token".into(),
            ..error
        },
        _ => error,
    };
    Err(CliError::Api {
        status: status.as_u16(),
        error,
    })
}

/// Keeps only the innermost cause, because the HTTP client's outer layers add nothing.
fn unreachable(addr: &str, proxy: Option<String>, error: reqwest::Error) -> CliError {
    CliError::Unreachable {
        addr: addr.to_owned(),
        proxy,
        source: io::Error::other(root_cause(&error.without_url())),
    }
}

fn broken(path: &str, source: impl std::error::Error + Send + Sync + 'static) -> CliError {
    CliError::BadResponse {
        path: path.to_owned(),
        source: Box::new(source),
    }
}

pub(super) fn malformed(path: &str, error: &serde_json::Error) -> CliError {
    let what = format!("unexpected format; the node may run another version of Hale: {error}");
    broken(path, io::Error::other(what))
}

/// A streaming response.
pub(super) struct Stream {
    response: Response,
    path: String,
}

impl Stream {
    /// Returns the next chunk, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<u8>>, CliError> {
        let piece = self.response.chunk().await;
        let piece = piece.map_err(|e| broken(&self.path, e.without_url()))?;
        Ok(piece.map(|b| b.to_vec()))
    }
}

/// Splits chunks into lines.
#[derive(Default)]
pub(super) struct Lines(Vec<u8>);

/// Longer lines are discarded.
const MAX_LINE_BYTES: usize = 16 << 20;

impl Lines {
    /// Returns the lines that a chunk completes.
    pub(super) fn feed(&mut self, piece: &[u8]) -> Vec<Vec<u8>> {
        if self.0.len() + piece.len() > MAX_LINE_BYTES {
            self.0.clear();
        }
        self.0.extend_from_slice(piece);
        let mut lines: Vec<Vec<u8>> = self.0.split(|b| *b == b'\n').map(<[u8]>::to_vec).collect();
        self.0 = lines.pop().unwrap_or_default();
        lines.retain(|l| !l.is_empty());
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_segments_are_percent_encoded() {
        assert_eq!(part("inc_1"), "inc_1");
        assert_eq!(part("../x?y#z"), "..%2Fx%3Fy%23z");
    }

    #[test]
    fn lines_are_reassembled_across_chunks() {
        let mut lines = Lines::default();
        assert!(lines.feed(b"{\"a\"").is_empty());
        assert_eq!(lines.feed(b":1}\n\n{"), [b"{\"a\":1}".to_vec()]);
        assert_eq!(lines.feed(b"}\n"), [b"{}".to_vec()]);
    }

    #[test]
    fn an_address_may_be_given_with_or_without_its_scheme() {
        assert_eq!(base_url("127.0.0.1:7117"), "http://127.0.0.1:7117");
        assert_eq!(base_url("https://node.example/"), "https://node.example");
    }

    #[test]
    fn a_token_is_not_sent_to_another_host() {
        for here in ["127.0.0.1:1", "http://localhost:2/", "[::1]:3", "127.9.9.9"] {
            assert!(is_this_host(here), "{here}");
        }
        for there in [
            "10.0.0.1:1",
            "localhost.example",
            "http://127.0.0.1@evil.example",
            "",
        ] {
            assert!(!is_this_host(there), "{there}");
        }
        let globals = Globals {
            addr: Some("node.example:1".into()),
            ..Globals::default()
        };
        assert!(matches!(Client::new(&globals), Err(CliError::Usage { .. })));
    }

    #[test]
    fn a_data_directory_without_a_node_is_reported_as_such() {
        let dir = tempfile::tempdir().unwrap();
        assert!(matches!(announced(dir.path()), Err(CliError::NoNode(_))));
        std::fs::write(dir.path().join("api.json"), "{").unwrap();
        assert!(matches!(announced(dir.path()), Err(CliError::File { .. })));
        std::fs::write(
            dir.path().join("api.json"),
            r#"{"addr":"127.0.0.1:1","token":"t"}"#,
        )
        .unwrap();
        assert_eq!(announced(dir.path()).unwrap().addr, "127.0.0.1:1");
    }
}
