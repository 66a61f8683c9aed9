//! `http_check`: one request. It follows no redirects and uses no proxy.

use super::{Attempt, MAX_TEXT_BYTES, Tried};
use crate::actions::ActionError::{self, Invalid};
use crate::plan::cut;
use crate::run::ActionResult;
use hale_host::http::{self, Trust};
use hale_playbooks::steps::http_check::HttpStep;
use reqwest::{Method, Url};
use serde_json::{Value, json};
use std::time::Instant;

const MAX_ERROR_CHARS: usize = 500;

pub(super) async fn run(attempt: &Attempt<'_>, step: &HttpStep) -> Tried {
    let (url, timeout) = (&attempt.text(&step.url)?, attempt.perform.timeout);
    let expect_body = step.expect_body.as_deref();
    let (method, parsed) = parse(&step.method, url)?;
    // The service's own health URL is requested as its sensor requests it.
    let settings = hale_playbooks::target_settings(attempt.env);
    let trust = match settings.get("health_url").is_some_and(|own| own == url) {
        true => Trust::unless_loopback(&parsed, Trust::Unexpired),
        false => Trust::unless_loopback(&parsed, Trust::Verified),
    };
    let began = Instant::now();
    let response = match http::send(method, parsed, trust, timeout).await {
        Ok(response) => response,
        Err(why) => {
            let message = format!(
                "request to {url} failed: {}",
                cut(&why.to_string(), MAX_ERROR_CHARS)
            );
            return Ok(ActionResult::failed(Value::Null, message));
        }
    };
    let status = response.status().as_u16();
    let body = match http::body(response, MAX_TEXT_BYTES).await {
        Ok(body) => body,
        Err(why) => {
            let why = cut(&why.to_string(), MAX_ERROR_CHARS);
            let message = format!("failed to read the response from {url}: {why}");
            return Ok(ActionResult::failed(json!({"status": status}), message));
        }
    };
    let latency_ms = began.elapsed().as_millis() as u64;
    let missing = expect_body.filter(|wanted| !body.contains(wanted));
    let short = cut(&body, 200);
    let result = json!({"status": status, "body": body, "latency_ms": latency_ms});
    let (is_expected, expected) = match step.expect_status.as_slice() {
        [] => ((200..400).contains(&status), "200 to 399".to_owned()),
        some => (some.contains(&status), format!("{some:?}")),
    };
    Ok(if !is_expected {
        let message = format!("{url} returned {status}, expected {expected}: {short}");
        ActionResult::failed(result, message)
    } else if let Some(wanted) = missing {
        let message = format!("{url} returned a body without `{wanted}`: {short}");
        ActionResult::failed(result, message)
    } else {
        let message = format!("{url} returned {status} in {latency_ms} ms");
        ActionResult::success(result, message)
    })
}

fn parse(method: &str, url: &str) -> Result<(Method, Url), ActionError> {
    let parsed = Url::parse(url).map_err(|e| Invalid(format!("invalid URL `{url}`: {e}")))?;
    if !matches!(parsed.scheme(), "http" | "https") {
        return Err(Invalid(format!(
            "invalid URL `{url}`: the scheme must be http or https"
        )));
    }
    match method {
        "GET" => Ok((Method::GET, parsed)),
        "HEAD" => Ok((Method::HEAD, parsed)),
        "POST" => Ok((Method::POST, parsed)),
        other => Err(Invalid(format!(
            "unsupported method `{other}`; use GET, HEAD or POST"
        ))),
    }
}
