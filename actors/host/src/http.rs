//! The HTTP client of facts and `http_check` steps. It follows no redirects and uses no proxy.

mod request;

pub use request::{Access, Options, Request};

use crate::linger;
use hale_http::{Proxy, Roots};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, ClientBuilder, Method, RequestBuilder, Url};
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::time::Duration;
use url::Position;

/// The limit for the body that [`get`] returns.
const MAX_BODY_BYTES: usize = 1 << 20;

/// Created on first use, when the binary has chosen its TLS provider.
static STRICT: OnceLock<Result<Client, Error>> = OnceLock::new();
static LENIENT: OnceLock<Result<Client, Error>> = OnceLock::new();

/// Why a request has no complete response. Each variant holds the whole message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No request was sent, so the server's state is unknown.
    #[error("{0}")]
    Setup(String),
    /// The server's certificate has expired.
    #[error("{0}")]
    Expired(String),
    /// Its certificate was rejected for another reason.
    #[error("{0}")]
    Untrusted(String),
    /// The connection failed or timed out.
    #[error("{0}")]
    Transport(String),
}

impl From<reqwest::Error> for Error {
    fn from(error: reqwest::Error) -> Self {
        // The outermost message only repeats the URL.
        let cause = std::error::Error::source(&error).unwrap_or(&error);
        match hale_model::error::with_causes(cause) {
            text if !text.contains("certificate") => Self::Transport(text),
            text if text.to_lowercase().contains("expired") => Self::Expired(text),
            text => Self::Untrusted(text),
        }
    }
}

/// The certificates that a request accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// Only those that a trusted authority issued for the host name.
    Verified,
    /// Any that has not expired, as health checks do. An unknown name or authority says nothing
    /// about a service's health, because it is often checked under another name than clients use.
    Unexpired,
    /// Any.
    Any,
}

impl Trust {
    /// Returns [`Self::Any`] for loopback, which stays on the host and few certificates name,
    /// and `remote` for other hosts.
    pub fn unless_loopback(url: &Url, remote: Self) -> Self {
        match is_loopback(url) {
            true => Self::Any,
            false => remote,
        }
    }
}

pub(crate) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|a| a.is_loopback())
}

/// A complete response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The body, or its beginning.
    pub body: String,
}

/// Fetches a URL of a service. It accepts every certificate that a health check accepts, and uses
/// the settings of `check`, which must have the same origin.
///
/// # Errors
/// If the URL is invalid or no complete response arrives in time. Any status is a result.
pub async fn get(url: &str, check: Option<&Request>, timeout: Duration) -> Result<Response, Error> {
    let url = Url::parse(url).map_err(|e| Error::Setup(format!("invalid URL: {e}")))?;
    let trust = Trust::unless_loopback(&url, Trust::Unexpired);
    let access = access(check).await?;
    let exchange = linger::complete(Box::pin(async move {
        let limit = timeout + linger::TIMEOUT;
        let response = send(Method::GET, url, trust, access.as_deref(), limit).await?;
        let status = response.status().as_u16();
        let body = body(response, MAX_BODY_BYTES).await?;
        let body = access.iter().fold(body, |body, access| access.mask(&body));
        Ok::<_, Error>(Response { status, body })
    }));
    let result = tokio::time::timeout(timeout, exchange).await;
    result.map_err(|_| Error::Transport("operation timed out".into()))?
}

/// Reads the credentials of a check, unless it has no headers, login or certificates.
///
/// # Errors
/// If they are unreadable.
pub async fn access(check: Option<&Request>) -> Result<Option<Box<Access>>, Error> {
    match check.filter(|check| check.has_own_access()) {
        Some(check) => match check.access().await {
            Ok(access) => Ok(Some(Box::new(access))),
            Err(error) => Err(Error::Setup(error.to_string())),
        },
        None => Ok(None),
    }
}

/// Sends a request without a body. The timeout also covers reading the response's body. `access`
/// must be that of a check with the URL's origin.
///
/// # Errors
/// If no response arrives. The message lists the causes.
pub async fn send(
    method: Method,
    url: Url,
    trust: Trust,
    access: Option<&Access>,
    timeout: Duration,
) -> Result<reqwest::Response, Error> {
    let request = match access {
        Some(access) => Box::pin(request_with(access, method, url, timeout)).await?,
        None => client(trust != Trust::Verified)?.request(method, url),
    };
    let response = request.timeout(timeout).send().await?;
    let tls = response.extensions().get::<reqwest::tls::TlsInfo>();
    let certificate = tls.and_then(|tls| tls.peer_certificate());
    if trust == Trust::Unexpired
        && certificate.is_some_and(|der| crate::tls::has_expired(&[der.into()]))
    {
        discard(response);
        return Err(Error::Expired(
            "invalid peer certificate: certificate expired".into(),
        ));
    }
    Ok(response)
}

/// Starts a request with the headers and the TLS settings of a health check.
async fn request_with(
    access: &Access,
    method: Method,
    mut url: Url,
    timeout: Duration,
) -> Result<RequestBuilder, Error> {
    let mut headers = HeaderMap::new();
    let own = ("host", &url[Position::BeforeHost..Position::AfterPort]);
    let configured = access
        .headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    for (name, value) in std::iter::once(own).chain(configured) {
        let invalid = || Error::Setup(format!("the header {name} is invalid"));
        let mut value = HeaderValue::from_str(value).map_err(|_| invalid())?;
        value.set_sensitive(true);
        headers.insert(name.parse::<HeaderName>().map_err(|_| invalid())?, value);
    }
    let mut builder = builder(Roots::None);
    if let Some(tls) = access.tls.clone() {
        builder = builder.tls_backend_preconfigured(tls);
    }
    // TLS asks for the name in the URL, so the check's name must resolve to the URL's host.
    let name = access.server_name.as_str();
    if access.tls.is_some() && name.parse::<IpAddr>().is_err() && url.host_str() != Some(name) {
        let (host, port) = (
            url.host_str().unwrap_or_default(),
            url.port_or_known_default(),
        );
        let address = format!("{host}:{}", port.unwrap_or_default());
        let found = tokio::time::timeout(timeout, tokio::net::lookup_host(address)).await;
        let found = found.unwrap_or_else(|elapsed| Err(elapsed.into()));
        let found: Vec<SocketAddr> = found
            .map_err(|e| Error::Transport(e.to_string()))?
            .collect();
        builder = builder.resolve_to_addrs(name, &found);
        url.set_host(Some(name))
            .map_err(|e| Error::Setup(e.to_string()))?;
    }
    Ok(build(builder)?.request(method, url).headers(headers))
}

/// Reads the rest of a response in the background.
fn discard(mut response: reqwest::Response) {
    linger::detach(Box::pin(async move {
        let mut bytes = 0;
        while bytes < linger::MAX_DISCARDED_BYTES
            && let Ok(Some(chunk)) = response.chunk().await
        {
            bytes += chunk.len() as u64;
        }
    }));
}

/// Reads up to `max_bytes` of a body, and discards the rest.
///
/// # Errors
/// If the connection fails or the request's timeout expires.
pub async fn body(mut response: reqwest::Response, max_bytes: usize) -> Result<String, Error> {
    let mut body = vec![];
    while body.len() < max_bytes {
        match response.chunk().await? {
            Some(chunk) => body.extend_from_slice(&chunk),
            None => break,
        }
    }
    discard(response);
    body.truncate(max_bytes);
    Ok(String::from_utf8_lossy(&body).into_owned())
}

fn client(is_lenient: bool) -> Result<&'static Client, Error> {
    let (cell, roots) = match is_lenient {
        true => (&LENIENT, Roots::Unverified),
        false => (&STRICT, Roots::System),
    };
    let client = cell.get_or_init(|| build(builder(roots)));
    client.as_ref().map_err(Error::clone)
}

fn builder(roots: Roots) -> ClientBuilder {
    hale_http::builder(Proxy::None, roots)
        .pool_max_idle_per_host(0)
        .user_agent("hale")
        .tls_info(true)
}

fn build(builder: ClientBuilder) -> Result<Client, Error> {
    let client = builder.build().map_err(Error::from);
    client.map_err(|e| Error::Setup(format!("failed to create the HTTP client: {e}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_exempt_from_verification() {
        let trust = |url| Trust::unless_loopback(&Url::parse(url).unwrap(), Trust::Verified);
        for url in [
            "https://localhost/",
            "https://127.0.0.9:8443",
            "https://[::1]/",
        ] {
            assert_eq!(trust(url), Trust::Any, "{url}");
        }
        for url in ["https://localhost.example/", "https://192.0.2.1/"] {
            assert_eq!(trust(url), Trust::Verified, "{url}");
        }
    }
}
