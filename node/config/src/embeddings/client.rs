//! The client of an OpenAI-compatible embeddings endpoint (`POST …/embeddings`).
//!
//! Logs and errors contain neither the API key nor any response body, because some servers echo
//! the key that they reject.

use hale_decision::actor::{Answer, BATCH};
use hale_decision::ranking::external::MAX_DIMENSIONS;
use reqwest::header::HeaderMap;
use reqwest::{StatusCode, Url};
use serde::Deserialize;
use serde_json::json;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// Timeout of any request. It allows for a full batch on a server without an accelerator.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// The size of a batch of the longest vectors, with each number at full precision on its own line.
const MAX_RESPONSE_BYTES: usize = BATCH * MAX_DIMENSIONS * 48;

pub(super) struct Client {
    http: reqwest::Client,
    url: Url,
    model: String,
    dimensions: Option<usize>,
}

impl Client {
    /// Creates a client that sends `headers` with every request.
    pub(super) fn new(
        url: Url,
        headers: HeaderMap,
        model: String,
        dimensions: Option<usize>,
    ) -> reqwest::Result<Self> {
        let http = hale_http::remote()
            .default_headers(headers)
            .timeout(REQUEST_TIMEOUT);
        Ok(Self {
            http: http.build()?,
            url,
            model,
            dimensions,
        })
    }

    /// Requests one vector for each text.
    pub(super) async fn embed(self: Arc<Self>, texts: Vec<String>) -> Answer {
        let mut request = json!({ "model": self.model, "input": texts });
        if let Some(dimensions) = self.dimensions {
            request["dimensions"] = dimensions.into();
        }
        let failed = |e: reqwest::Error| hale_model::error::with_causes(&e.without_url());
        let sent = self.http.post(self.url.clone()).json(&request).send();
        let mut response = sent.await.map_err(failed)?;
        if !response.status().is_success() {
            return Err(status_error(response.status()));
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > MAX_RESPONSE_BYTES {
                return Err("the response is too large; set `dimensions`".into());
            }
        }
        vectors(&body)
    }
}

fn status_error(status: StatusCode) -> String {
    let advice = match status.as_u16() {
        401 | 403 => "; check the key that `api_key_env` names",
        300..=399 | 404 | 405 => "; check `url`, which usually ends in /v1/embeddings, and `model`",
        400 | 422 => "; check `model` and `dimensions`",
        _ => "",
    };
    format!("the endpoint returned {status}{advice}")
}

/// Parses a response into vectors, in the order of the texts in the request.
pub(crate) fn vectors(body: &[u8]) -> Answer {
    #[derive(Deserialize)]
    struct List {
        data: Vec<Item>,
    }
    #[derive(Deserialize)]
    struct Item {
        index: usize,
        embedding: Vec<f32>,
    }
    let list = serde_json::from_slice::<List>(body);
    let mut items = list
        .map_err(|_| "the response is not a list of embeddings; check `url`")?
        .data;
    items.sort_by_key(|item| item.index);
    if items.iter().enumerate().any(|(n, item)| n != item.index) {
        return Err("the response has a missing or duplicate index".into());
    }
    Ok(items.into_iter().map(|item| item.embedding).collect())
}

/// Returns whether a URL points to this host.
pub(crate) fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_are_ordered_by_index_and_must_be_complete() {
        let parse = |a: u8, b: u8| {
            let data = json!([{"index": a, "embedding": [0.5]}, {"index": b, "embedding": [2]}]);
            vectors(json!({ "data": data }).to_string().as_bytes())
        };
        assert_eq!(parse(1, 0), Ok(vec![vec![2.0], vec![0.5]]));
        assert!(parse(0, 0).is_err() && parse(0, 2).is_err());
        let echoed = vectors(br#"{"data": "sk-secret"}"#).unwrap_err();
        assert!(!echoed.contains("sk-secret"));
    }
}
