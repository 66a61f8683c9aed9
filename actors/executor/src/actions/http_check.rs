//! `http_check`: one request. Redirects are an answer, not followed; proxies are not asked.

use super::{MAX_TEXT_BYTES, Tried};
use crate::plan::cut;
use crate::run::ActionResult;
use reqwest::{Client, Method, Url};
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// The clients, made when they are first needed: the binary has chosen its TLS provider by then.
#[derive(Default)]
pub(crate) struct Http {
    client: OnceLock<Client>,
    /// For this host alone: nobody stands between, and its own name is in few certificates.
    here: OnceLock<Client>,
}

impl Http {
    fn client(&self, url: &Url) -> Result<&Client, String> {
        let is_here = is_this_host(url);
        let made = if is_here { &self.here } else { &self.client };
        if let Some(client) = made.get() {
            return Ok(client);
        }
        let client = Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .pool_max_idle_per_host(0)
            .user_agent("hale")
            .tls_danger_accept_invalid_certs(is_here)
            .build()
            .map_err(|e| format!("failed to create the HTTP client: {}", causes(&e)))?;
        Ok(made.get_or_init(|| client))
    }

    pub(crate) async fn run(
        &self,
        url: &str,
        method: &str,
        expect_status: &[u16],
        expect_body: Option<&str>,
        timeout: Duration,
    ) -> Tried {
        let parsed = Url::parse(url).map_err(|e| format!("invalid URL `{url}`: {e}"))?;
        if !matches!(parsed.scheme(), "http" | "https") {
            return Err(format!(
                "invalid URL `{url}`: the scheme must be http or https"
            ));
        }
        let method = match method {
            "GET" => Method::GET,
            "HEAD" => Method::HEAD,
            "POST" => Method::POST,
            other => {
                return Err(format!(
                    "unsupported method `{other}`; use GET, HEAD or POST"
                ));
            }
        };
        let begun = Instant::now();
        let answer = self
            .client(&parsed)?
            .request(method, parsed)
            .timeout(timeout)
            .send()
            .await;
        let mut answer = match answer {
            Ok(answer) => answer,
            Err(e) => {
                let message = format!("request to {url} failed: {}", causes(&e));
                return Ok(ActionResult::failed(Value::Null, message));
            }
        };
        let status = answer.status().as_u16();
        let mut body = vec![];
        while body.len() < MAX_TEXT_BYTES {
            match answer.chunk().await {
                Ok(Some(chunk)) => body.extend_from_slice(&chunk),
                Ok(None) => break,
                Err(e) => {
                    let message = format!("failed to read the response from {url}: {}", causes(&e));
                    return Ok(ActionResult::failed(json!({"status": status}), message));
                }
            }
        }
        body.truncate(MAX_TEXT_BYTES);
        let body = String::from_utf8_lossy(&body).into_owned();
        let latency_ms = begun.elapsed().as_millis() as u64;
        let has_body = expect_body.is_none_or(|wanted| body.contains(wanted));
        let short = cut(&body, 200);
        let result = json!({"status": status, "body": body, "latency_ms": latency_ms});
        let (is_expected, expected) = match expect_status {
            [] => ((200..400).contains(&status), "200 to 399".to_owned()),
            some => (some.contains(&status), format!("{some:?}")),
        };
        Ok(if !is_expected {
            let message = format!("{url} returned {status}, expected {expected}: {short}");
            ActionResult::failed(result, message)
        } else if !has_body {
            let wanted = expect_body.unwrap_or_default();
            ActionResult::failed(
                result,
                format!("{url} returned a body without `{wanted}`: {short}"),
            )
        } else {
            ActionResult::success(
                result,
                format!("{url} returned {status} in {latency_ms} ms"),
            )
        })
    }
}

fn is_this_host(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|a| a.is_loopback())
}

/// An error with what caused it: the outermost alone says little.
fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    cut(&text, 500)
}
