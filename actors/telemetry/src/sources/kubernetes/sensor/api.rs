//! Sends requests to the API server.

use crate::sensors::reader::{self, cause};
use crate::sources::kubernetes::KubernetesConfig;
use crate::sources::kubernetes::objects::Status;
use hale_http::Roots;
use reqwest::header::AUTHORIZATION;
use reqwest::{Response, Url};
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 16 << 20;
const MAX_ERROR_BYTES: usize = 64 << 10;

/// The reason why a request failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Failure {
    #[error("the server no longer has the requested resource version")]
    Expired,
    #[error("the server responded with HTTP 404; check telemetry.kubernetes.url")]
    NotFound,
    #[error("a response exceeds {MAX_RESPONSE_BYTES} bytes")]
    TooLarge,
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    Other(String),
}

/// The RBAC verb and resource of a request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Permission(pub(super) &'static str, pub(super) &'static str);

impl Permission {
    pub(super) fn refused(self, status: &Status) -> Failure {
        let (Self(verb, resource), Status { code, message }) = (self, status);
        match code {
            _ if status.is_expired() => Failure::Expired,
            404 => Failure::NotFound,
            401 => self.failed("the credentials were rejected (HTTP 401); check token_file"),
            403 => Failure::Forbidden(format!(
                "missing RBAC permission to {verb} {resource}; grant it in a ClusterRole: {message}"
            )),
            _ => self.failed(&format!("HTTP {code} {message}")),
        }
    }

    pub(super) fn failed(self, cause: &str) -> Failure {
        Failure::Other(format!("cannot {} {}: {cause}", self.0, self.1))
    }
}

pub(super) struct Api {
    url: String,
    config: KubernetesConfig,
    http: reqwest::Client,
}

impl Api {
    /// Reads the certificates and creates a client.
    pub(super) fn new(config: &KubernetesConfig) -> Result<Self, Failure> {
        let resolved = config.resolve(|name| std::env::var(name).ok());
        let (url, config) = resolved.map_err(Failure::Other)?;
        let authorities = config.authorities().map_err(Failure::Other)?;
        let mut http = reader::client(authorities.map_or(Roots::System, Roots::Only));
        if let Some(identity) = config.identity().map_err(Failure::Other)? {
            http = http.identity(identity);
        }
        let failed = |e| Failure::Other(format!("cannot create an HTTP client: {}", cause(e)));
        let http = http.build().map_err(failed)?;
        Ok(Self { url, config, http })
    }

    /// Returns the response to a GET. The timeout includes its body.
    pub(super) async fn open(
        &self,
        permission: Permission,
        path: &str,
        query: &[(&str, &str)],
        timeout: Duration,
    ) -> Result<Response, Failure> {
        let url = Url::parse_with_params(&format!("{}/{path}", self.url), query);
        let url = url.map_err(|e| permission.failed(&format!("{}: {e}", self.url)))?;
        let mut request = self.http.get(url).timeout(timeout);
        // The kubelet rotates the token, so the file is read for each request.
        if let Some(token) = self.config.authorization().map_err(Failure::Other)? {
            request = request.header(AUTHORIZATION, token);
        }
        let failed = |e| permission.failed(&format!("{}: {}", self.url, cause(e)));
        let response = request.send().await.map_err(failed)?;
        if response.status().is_success() {
            return Ok(response);
        }
        let code = response.status().as_u16();
        let body = reader::body(response, MAX_ERROR_BYTES).await;
        let body = body.ok().flatten().unwrap_or_default();
        let status: Status = serde_json::from_slice(&body).unwrap_or_default();
        Err(permission.refused(&Status { code, ..status }))
    }

    /// Returns the whole body of a GET.
    pub(super) async fn get(
        &self,
        permission: Permission,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>, Failure> {
        let response = self.open(permission, path, query, REQUEST_TIMEOUT).await?;
        let body = reader::body(response, MAX_RESPONSE_BYTES).await;
        let body = body.map_err(|cause| permission.failed(&cause))?;
        body.ok_or(Failure::TooLarge)
    }
}
