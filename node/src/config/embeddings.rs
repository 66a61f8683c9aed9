//! The client of an OpenAI-compatible embeddings endpoint (`POST …/embeddings`). Its key is in no log and
//! no error, nor is anything that the server says: some repeat the key that they refuse.

use hale_decision::actor::{Answer, BATCH, Endpoint};
use hale_decision::external::MAX_DIMENSIONS;
use hale_model::ConfigDuration;
use hale_model::port::port;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::{StatusCode, Url};
use serde::Deserialize;
use serde_json::json;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long any request may take: a batch, at a server without an accelerator.
const REQUEST_WITHIN: Duration = Duration::from_secs(120);
/// How long a decision may be made to wait.
const LONGEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A batch of the longest vectors, each number with all its digits on a line of its own.
const MAX_ANSWER_BYTES: usize = BATCH * MAX_DIMENSIONS * 48;

/// Another model than the embedded one: `[decision.embeddings]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EmbeddingsConfig {
    /// Where texts are posted.
    url: String,
    /// The model's name there.
    model: String,
    /// The environment variable that holds the key, if it wants one.
    api_key_env: Option<String>,
    /// Asks for shorter vectors, of models that can.
    dimensions: Option<usize>,
    /// How long a decision waits for it.
    #[serde(default = "two_seconds")]
    timeout: ConfigDuration,
}

const fn two_seconds() -> ConfigDuration {
    ConfigDuration::secs(2)
}

/// Why the endpoint can't be asked at all.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EmbeddingsError {
    /// A field makes no sense.
    #[error("in the configuration, decision.embeddings.{0}: {1}")]
    Field(&'static str, &'static str),
    /// The variable is not there, or holds no key.
    #[error(
        "decision.embeddings.api_key_env names {0}, which holds no key here; set it in the environment"
    )]
    NoKey(String),
    /// The client can't be made.
    #[error("the embeddings endpoint can't be asked from this host")]
    Client(#[source] reqwest::Error),
}

impl EmbeddingsConfig {
    /// The endpoint; nothing is sent yet.
    pub(crate) fn endpoint(&self) -> Result<Endpoint, EmbeddingsError> {
        let url = self.checked()?;
        let http = reqwest::Client::builder()
            .default_headers(self.headers()?)
            .timeout(REQUEST_WITHIN)
            // The key is for this address alone.
            .redirect(reqwest::redirect::Policy::none());
        let http = if is_local(&url) {
            http.no_proxy()
        } else {
            http
        };
        let client = Arc::new(Client {
            http: http.build().map_err(EmbeddingsError::Client)?,
            url,
            model: self.model.clone(),
            dimensions: self.dimensions,
        });
        Ok(Endpoint {
            model: self.model.clone(),
            timeout: self.timeout.0,
            embed: port(move |texts| Arc::clone(&client).embed(texts)),
        })
    }

    fn checked(&self) -> Result<Url, EmbeddingsError> {
        let wrong = |field, why| Err(EmbeddingsError::Field(field, why));
        let url = Url::parse(&self.url).ok();
        let Some(url) = url.filter(|url| ["http", "https"].contains(&url.scheme())) else {
            return wrong("url", "write it like https://api.openai.com/v1/embeddings");
        };
        if self.api_key_env.is_some() && url.scheme() == "http" && !is_local(&url) {
            return wrong("url", "the key would travel in the clear; write https://");
        }
        if !(1..=200).contains(&self.model.len()) {
            return wrong("model", "write its name, like text-embedding-3-small");
        }
        if self
            .dimensions
            .is_some_and(|n| !(1..=MAX_DIMENSIONS).contains(&n))
        {
            return wrong("dimensions", "write between 1 and 4096, or leave it out");
        }
        if self.timeout.0.is_zero() || self.timeout.0 > LONGEST_TIMEOUT {
            return wrong("timeout", "write between 1ms and 30s, e.g. 2s");
        }
        Ok(url)
    }

    fn headers(&self) -> Result<HeaderMap, EmbeddingsError> {
        let Some(variable) = &self.api_key_env else {
            return Ok(HeaderMap::new());
        };
        let key = std::env::var(variable)
            .ok()
            .filter(|k| !k.trim().is_empty());
        let value = key.and_then(|k| HeaderValue::try_from(format!("Bearer {}", k.trim())).ok());
        let mut value = value.ok_or_else(|| EmbeddingsError::NoKey(variable.clone()))?;
        value.set_sensitive(true);
        Ok(HeaderMap::from_iter([(AUTHORIZATION, value)]))
    }
}

fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

struct Client {
    http: reqwest::Client,
    url: Url,
    model: String,
    dimensions: Option<usize>,
}

impl Client {
    async fn embed(self: Arc<Self>, texts: Vec<String>) -> Answer {
        let mut request = json!({ "model": self.model, "input": texts });
        if let Some(dimensions) = self.dimensions {
            request["dimensions"] = dimensions.into();
        }
        let failed = |e: reqwest::Error| crate::support::with_causes(&e.without_url());
        let sent = self.http.post(self.url.clone()).json(&request).send();
        let mut response = sent.await.map_err(failed)?;
        if !response.status().is_success() {
            return Err(refusal(response.status()));
        }
        let mut body = Vec::new();
        while let Some(piece) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&piece);
            if body.len() > MAX_ANSWER_BYTES {
                return Err("its answer is too long; set `dimensions`".into());
            }
        }
        vectors(&body)
    }
}

fn refusal(status: StatusCode) -> String {
    let advice = match status.as_u16() {
        401 | 403 => "; check the key that `api_key_env` names",
        300..=399 | 404 | 405 => "; check `url`, which mostly ends in /v1/embeddings, and `model`",
        400 | 422 => "; check `model` and `dimensions`",
        _ => "",
    };
    format!("it answers {status}{advice}")
}

/// The vectors of an answer, in the order of the texts that were sent.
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
        .map_err(|_| "its answer is no list of embeddings; check `url`")?
        .data;
    items.sort_by_key(|item| item.index);
    if items.iter().enumerate().any(|(n, item)| n != item.index) {
        return Err("its answer leaves out a text, or has one twice".into());
    }
    Ok(items.into_iter().map(|item| item.embedding).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn refused(fields: &str) -> Option<String> {
        crate::support::tls::install_provider();
        let text = format!("[decision.embeddings]\nmodel = \"m\"\n{fields}");
        let config = Config::parse("hale.toml".as_ref(), &text).unwrap();
        let endpoint = config.decision.embeddings.unwrap().endpoint();
        endpoint.err().map(|e| e.to_string())
    }

    #[test]
    fn what_can_not_work_or_would_give_the_key_away_is_refused_by_its_field() {
        let local = "url = \"http://[::1]:8080/v1/embeddings\"\n";
        assert_eq!(refused(&format!("{local}api_key_env = \"PATH\"")), None);
        assert_eq!(refused("url = \"http://models.internal/v1\""), None);
        for (fields, told) in [
            ("url = \"models.internal\"".to_owned(), "embeddings.url"),
            (
                "url = \"http://a.internal\"\napi_key_env = \"PATH\"".into(),
                "in the clear",
            ),
            (format!("{local}api_key_env = \"HALE_UNSET\""), "HALE_UNSET"),
            (format!("{local}dimensions = 0"), "embeddings.dimensions"),
            (format!("{local}timeout = \"1m\""), "embeddings.timeout"),
        ] {
            assert!(refused(&fields).unwrap().contains(told), "{fields}");
        }
    }

    #[test]
    fn vectors_are_put_in_the_order_of_their_texts_and_none_may_be_left_out() {
        let answer = |a: u8, b: u8| {
            let data = json!([{"index": a, "embedding": [0.5]}, {"index": b, "embedding": [2]}]);
            vectors(json!({ "data": data }).to_string().as_bytes())
        };
        assert_eq!(answer(1, 0), Ok(vec![vec![2.0], vec![0.5]]));
        assert!(answer(0, 0).is_err() && answer(0, 2).is_err());
        let echoed = vectors(br#"{"data": "sk-secret"}"#).unwrap_err();
        assert!(!echoed.contains("sk-secret"));
    }
}
