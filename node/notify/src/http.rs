//! One HTTP attempt, and the classification of its result. URLs may be secrets, so no error has one.

use hale_model::error::root_cause;
use reqwest::{Client, RequestBuilder, Response, StatusCode, header};
use std::time::Duration;

/// The timeout of one attempt.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of a response that is parsed.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// The reason why an attempt failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) why: String,
    /// Whether the message itself is at fault, so that no retry can succeed.
    pub(crate) is_final: bool,
    /// The delay from `Retry-After`.
    pub(crate) retry_after: Option<Duration>,
}

impl Failure {
    pub(crate) fn temporary(why: impl Into<String>) -> Self {
        Self {
            why: why.into(),
            is_final: false,
            retry_after: None,
        }
    }
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        let error = error.without_url();
        Self::temporary(if error.is_timeout() {
            "the request timed out".to_owned()
        } else if error.is_connect() {
            format!("cannot connect: {}", root_cause(&error))
        } else {
            error.to_string()
        })
    }
}

pub(crate) fn client() -> Result<Client, Failure> {
    let agent = concat!("hale/", env!("CARGO_PKG_VERSION"));
    Ok(hale_http::remote().user_agent(agent).build()?)
}

/// Sends a request, and returns the response if its status is 2xx.
pub(crate) async fn send(request: RequestBuilder) -> Result<Response, Failure> {
    let response = request.timeout(ATTEMPT_TIMEOUT).send().await?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let after = response.headers().get(header::RETRY_AFTER);
    let after = after.and_then(|value| value.to_str().ok()?.parse().ok());
    Err(Failure {
        why: format!("HTTP status {status}"),
        is_final: is_final(status),
        retry_after: after.map(Duration::from_secs),
    })
}

/// Returns whether a status blames the message. A wrong credential or address is retried, because
/// an operator can correct it before the message expires.
fn is_final(status: StatusCode) -> bool {
    matches!(status.as_u16(), 400 | 413 | 415 | 422)
}

/// Parses a response as JSON.
pub(crate) async fn json(mut response: Response) -> Result<serde_json::Value, Failure> {
    let mut body = vec![];
    while let Some(chunk) = response.chunk().await? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_RESPONSE_BYTES {
            return Err(Failure::temporary("the response is larger than 1 MiB"));
        }
    }
    serde_json::from_slice(&body).map_err(|_| Failure::temporary("the response is not JSON"))
}
