//! Calls the HTTP API of a Prometheus server, and keeps its credentials out of all messages.

use crate::offline::backtest::BacktestError;
use hale_model::error::with_causes;
use hale_model::redact::MASK;
use hale_telemetry::config::Secret;
use reqwest::Url;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_RESPONSE_BYTES: usize = 512 << 20;
const MAX_WARNINGS: usize = 100;

#[derive(Debug, Deserialize)]
pub(super) struct Response<T> {
    status: String,
    #[serde(default)]
    error: String,
    #[serde(default)]
    warnings: Vec<String>,
    pub(super) data: Option<T>,
}

pub(super) struct Client {
    http: reqwest::Client,
    /// The base URL, with its credentials.
    url: Url,
    token: Option<Secret>,
    /// The server's warnings so far.
    pub(super) warnings: BTreeSet<String>,
}

impl Client {
    pub(super) fn new(url: &Secret, token: Option<Secret>) -> Result<Self, BacktestError> {
        let failed = |why: String| BacktestError::Server {
            url: "--prometheus".into(),
            why,
        };
        // A password with an unescaped `/`, `?` or `#` ends up outside the URL's credentials.
        let is_valid = |url: &Url| {
            let rest = [Some(url.path()), url.query(), url.fragment()];
            matches!(url.scheme(), "http" | "https")
                && !rest.iter().flatten().any(|p| p.contains('@'))
        };
        let url = Url::parse(url.reveal()).ok().filter(is_valid).ok_or_else(|| {
            let why = "expected a URL such as http://prometheus:9090, with any password percent-encoded";
            failed(why.into())
        })?;
        if token.is_some() && !url.username().is_empty() {
            return Err(failed(
                "the URL has a user and a bearer token is set; use one".into(),
            ));
        }
        // Prometheus may redirect to its path prefix.
        let http = hale_http::remote().redirect(reqwest::redirect::Policy::default());
        let http = http.timeout(REQUEST_TIMEOUT).build();
        let http = http.map_err(|e| failed(with_causes(&e)))?;
        Ok(Self {
            http,
            url,
            token,
            warnings: BTreeSet::new(),
        })
    }

    /// Returns the URL without credentials and query.
    pub(super) fn name(&self) -> String {
        let origin = self.url.origin().ascii_serialization();
        origin + self.url.path().trim_end_matches('/')
    }

    pub(super) fn error(&self, why: &str) -> BacktestError {
        BacktestError::Server {
            url: self.name(),
            why: why.to_owned(),
        }
    }

    /// Returns the `data` of a response.
    pub(super) async fn get<T: DeserializeOwned>(
        &mut self,
        endpoint: &str,
        query: &[(&str, String)],
    ) -> Result<T, String> {
        let (status, body) = self.fetch(endpoint, query).await?;
        // Only the API's own messages are quoted. A proxy's error page can repeat the credentials.
        let response: Response<T> =
            serde_json::from_slice(&body).map_err(|_| match status.as_u16() {
                401 | 403 => {
                    format!("HTTP status {status}; check the password or --bearer-token-file")
                }
                _ => format!("not a response of the Prometheus API (HTTP status {status})"),
            })?;
        for warning in &response.warnings {
            if self.warnings.len() < MAX_WARNINGS {
                self.warnings.insert(self.printable(warning));
            }
        }
        let data = response.data.filter(|_| response.status == "success");
        data.ok_or_else(|| {
            format!(
                "the server returned an error: {}",
                self.printable(&response.error)
            )
        })
    }

    async fn fetch(
        &self,
        endpoint: &str,
        query: &[(&str, String)],
    ) -> Result<(reqwest::StatusCode, Vec<u8>), String> {
        let mut url = self.url.clone();
        url.set_path(&format!(
            "{}/api/v1/{endpoint}",
            self.url.path().trim_end_matches('/')
        ));
        url.query_pairs_mut().extend_pairs(query);
        let mut request = self.http.get(url);
        if let Some(token) = &self.token {
            request = request.bearer_auth(token.reveal());
        }
        let cause = |e: reqwest::Error| with_causes(&e.without_url());
        let mut response = request.send().await.map_err(cause)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(cause)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err("a response exceeds 512 MiB; select fewer series with --query".into());
            }
        }
        Ok((response.status(), body))
    }

    /// Removes credentials and control characters from a server's message.
    fn printable(&self, message: &str) -> String {
        let secrets = [self.url.password(), self.token.as_ref().map(Secret::reveal)];
        let secrets = secrets
            .into_iter()
            .flatten()
            .filter(|secret| !secret.is_empty());
        let message = secrets.fold(message.to_owned(), |text, secret| {
            text.replace(secret, MASK)
        });
        hale_model::redact::text(&message).replace(char::is_control, " ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_form_of_url_reveals_its_password() {
        for url in [
            "u:hunter2@a:9090",
            "http://u:hunter2/x@a",
            "http://u:1/hunter2@a",
            "http://u:hunter2@",
        ] {
            let error = Client::new(&Secret::new(url), None)
                .err()
                .unwrap()
                .to_string();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
