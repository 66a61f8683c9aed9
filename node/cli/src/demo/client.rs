//! The demo's client for a node's HTTP API.

use crate::demo::DemoError;
use hale_http::{Proxy, Roots};
use hale_model::TimelineEvent;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct NodeClient {
    http: reqwest::Client,
    root: String,
    token: String,
}

/// Builds the HTTP client that all nodes share.
pub(super) fn http() -> Result<reqwest::Client, DemoError> {
    let client = hale_http::builder(Proxy::None, Roots::None);
    client.build().map_err(failed("(client)"))
}

fn failed(path: &str) -> impl Fn(reqwest::Error) -> DemoError + '_ {
    move |source| DemoError::Node {
        path: path.to_owned(),
        source,
    }
}

impl NodeClient {
    pub(super) fn new(http: reqwest::Client, addr: SocketAddr) -> Self {
        Self {
            http,
            root: format!("http://{addr}"),
            token: String::new(),
        }
    }

    /// Sets the API token that the node generated.
    pub(super) fn set_token(&mut self, token: &str) {
        token.clone_into(&mut self.token);
    }

    pub(super) fn root(&self) -> &str {
        &self.root
    }

    /// Returns a lasting link to the console. The token is in the fragment, which browsers do not send.
    pub(super) fn page(&self) -> String {
        format!("{}/#token={}", self.root, self.token)
    }

    /// Returns a one-time link to the console.
    pub(super) async fn login_link(&self) -> Result<String, DemoError> {
        let by = serde_json::json!({ "by": "demo" });
        let link = self.post("/v1/console/links", &by).await?;
        let path = link["path"].as_str().unwrap_or_default();
        Ok(format!("{}{path}", self.root))
    }

    pub(super) async fn is_ready(&self) -> bool {
        let request = self.http.get(format!("{}/readyz", self.root));
        let ready = request.timeout(REQUEST_TIMEOUT).send().await;
        ready.is_ok_and(|r| r.status().is_success())
    }

    pub(super) async fn get(&self, path: &str) -> Result<Value, DemoError> {
        let request = self.http.get(format!("{}{path}", self.root));
        self.send(path, request).await
    }

    /// Retries a request for up to `bound`. A node may fail requests during a leader change.
    pub(super) async fn get_with_retry(
        &self,
        path: &str,
        bound: Duration,
    ) -> Result<Value, DemoError> {
        let began = tokio::time::Instant::now();
        loop {
            match self.get(path).await {
                Err(_) if began.elapsed() < bound => {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
                response => return response,
            }
        }
    }

    pub(super) async fn post(&self, path: &str, body: &Value) -> Result<Value, DemoError> {
        let request = self.http.post(format!("{}{path}", self.root)).json(body);
        self.send(path, request).await
    }

    async fn send(&self, path: &str, request: reqwest::RequestBuilder) -> Result<Value, DemoError> {
        let request = request.bearer_auth(&self.token).timeout(REQUEST_TIMEOUT);
        let response = request.send().await.and_then(|r| r.error_for_status());
        let response = response.map_err(failed(path))?;
        response.json().await.map_err(failed(path))
    }

    /// Returns the value of a metric without labels.
    pub(super) async fn metric(&self, name: &str) -> Result<Option<f64>, DemoError> {
        let path = "/metrics";
        let request = self.http.get(format!("{}{path}", self.root));
        let request = request.bearer_auth(&self.token).timeout(REQUEST_TIMEOUT);
        let response = request.send().await.and_then(|r| r.error_for_status());
        let text = response.map_err(failed(path))?.text().await;
        let text = text.map_err(failed(path))?;
        let mut values = text.lines().filter_map(|l| l.split_once(' '));
        let found = values.find(|(n, _)| *n == name);
        Ok(found.and_then(|(_, value)| value.parse().ok()))
    }

    /// Subscribes to the node's events.
    pub(super) async fn follow(&self) -> Result<Events, DemoError> {
        let path = "/v1/events?follow=true";
        let request = self.http.get(format!("{}{path}", self.root));
        let response = request.bearer_auth(&self.token).send().await;
        let response = response.and_then(|r| r.error_for_status());
        Ok(Events {
            response: response.map_err(failed(path))?,
            buffer: Vec::new(),
        })
    }
}

/// A node's event stream.
pub(super) struct Events {
    response: reqwest::Response,
    buffer: Vec<u8>,
}

impl Events {
    /// Returns the next event. Cancellation loses no event.
    pub(super) async fn next(&mut self) -> Result<TimelineEvent, DemoError> {
        loop {
            if let Some(end) = self.buffer.iter().position(|b| *b == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                if let Ok(event) = serde_json::from_slice(&line) {
                    return Ok(event);
                }
                continue;
            }
            let chunk = self.response.chunk().await;
            match chunk.map_err(failed("/v1/events"))? {
                Some(bytes) => self.buffer.extend_from_slice(&bytes),
                None => return Err(DemoError::Failed("the node closed its event stream".into())),
            }
        }
    }
}
