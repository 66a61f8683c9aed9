//! The `[decision.embeddings]` section: an external embedding model in place of the built-in one.

mod client;

#[cfg(any(test, fuzzing))]
pub(crate) use client::vectors;

use client::Client;
pub(super) use client::is_local;
use hale_decision::actor::Endpoint;
use hale_decision::ranking::external::MAX_DIMENSIONS;
use hale_model::ConfigDuration;
use hale_model::port::port;
use reqwest::Url;
use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;

const MAX_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings of an OpenAI-compatible embeddings endpoint.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EmbeddingsConfig {
    url: String,
    /// The name of the model at that endpoint.
    model: String,
    /// The environment variable that contains the API key, if one is required.
    api_key_env: Option<String>,
    /// The vector length to request, for models that support shorter vectors.
    dimensions: Option<usize>,
    /// How long a decision waits for a response.
    #[serde(default = "default_timeout")]
    timeout: ConfigDuration,
}

const fn default_timeout() -> ConfigDuration {
    ConfigDuration::secs(2)
}

/// The reason why the endpoint cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum EmbeddingsError {
    /// A field has an invalid value.
    #[error("invalid configuration: decision.embeddings.{0}: {1}")]
    Field(&'static str, &'static str),
    /// The environment variable is unset or does not contain a usable key.
    #[error(
        "decision.embeddings.api_key_env: environment variable {0} does not contain an API key; set it"
    )]
    NoKey(String),
    /// The HTTP client cannot be created.
    #[error("failed to create the HTTP client for the embeddings endpoint")]
    Client(#[source] reqwest::Error),
}

impl EmbeddingsConfig {
    /// Validates the settings and returns the endpoint, without sending a request.
    pub fn endpoint(&self) -> Result<Endpoint, EmbeddingsError> {
        let url = self.validate()?;
        let client = Client::new(url, self.headers()?, self.model.clone(), self.dimensions);
        let client = Arc::new(client.map_err(EmbeddingsError::Client)?);
        Ok(Endpoint {
            model: self.model.clone(),
            timeout: self.timeout.0,
            embed: port(move |texts| Arc::clone(&client).embed(texts)),
        })
    }

    fn validate(&self) -> Result<Url, EmbeddingsError> {
        let invalid = |field, why| Err(EmbeddingsError::Field(field, why));
        let url = Url::parse(&self.url).ok();
        let Some(url) = url.filter(|url| ["http", "https"].contains(&url.scheme())) else {
            return invalid(
                "url",
                "must be an HTTP or HTTPS URL, e.g. https://api.openai.com/v1/embeddings",
            );
        };
        if self.api_key_env.is_some() && url.scheme() == "http" && !is_local(&url) {
            return invalid("url", "the API key would be sent unencrypted; use https://");
        }
        if !(1..=200).contains(&self.model.len()) {
            return invalid("model", "must be a model name, e.g. text-embedding-3-small");
        }
        if self
            .dimensions
            .is_some_and(|n| !(1..=MAX_DIMENSIONS).contains(&n))
        {
            return invalid("dimensions", "must be between 1 and 4096, or unset");
        }
        if self.timeout.0.is_zero() || self.timeout.0 > MAX_TIMEOUT {
            return invalid("timeout", "must be between 1ms and 30s, e.g. 2s");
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

#[cfg(test)]
mod tests {
    use crate::Config;

    fn error(fields: &str) -> Option<String> {
        hale_support::tls::install_provider();
        let text = format!("[decision.embeddings]\nmodel = \"m\"\n{fields}");
        let config = Config::parse("hale.toml".as_ref(), &text).unwrap();
        let endpoint = config.decision.embeddings.unwrap().endpoint();
        endpoint.err().map(|e| e.to_string())
    }

    #[test]
    fn invalid_or_insecure_settings_are_rejected_by_field() {
        let local = "url = \"http://[::1]:8080/v1/embeddings\"\n";
        assert_eq!(error(&format!("{local}api_key_env = \"PATH\"")), None);
        assert_eq!(error("url = \"http://models.internal/v1\""), None);
        for (fields, expected) in [
            ("url = \"models.internal\"".to_owned(), "embeddings.url"),
            (
                "url = \"http://a.internal\"\napi_key_env = \"PATH\"".into(),
                "unencrypted",
            ),
            (format!("{local}api_key_env = \"HALE_UNSET\""), "HALE_UNSET"),
            (format!("{local}dimensions = 0"), "embeddings.dimensions"),
            (format!("{local}timeout = \"1m\""), "embeddings.timeout"),
        ] {
            assert!(error(&fields).unwrap().contains(expected), "{fields}");
        }
    }
}
