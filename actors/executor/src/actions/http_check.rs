//! `http_check`: one request. It follows no redirects and uses no proxy, and it has the settings of
//! the health check that it repeats.

use super::{Attempt, MAX_TEXT_BYTES, Tried};
use crate::actions::ActionError::{self, Invalid};
use crate::plan::cut;
use crate::run::ActionResult;
use hale_host::http::{self, Request, Trust};
use hale_model::StepStatus;
use hale_playbooks::steps::http_check::HttpStep;
use hale_services::health::{self, MAX_SEARCHED_BYTES, Probe};
use reqwest::{Method, Url};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const MAX_ERROR_CHARS: usize = 500;

pub(super) async fn run(attempt: &Attempt<'_>, step: &HttpStep) -> Tried {
    let (url, timeout) = (attempt.text(&step.url)?, attempt.perform.timeout);
    let (method, parsed) = parse(&step.method, &url)?;
    let (target, clients) = (
        crate::facts::target(attempt.env),
        &attempt.tools.resources.clients,
    );
    let exact = clients
        .http_check(&target, &url)
        .filter(|_| method != Method::POST);
    let check = exact.or_else(|| clients.http_check_at_origin(&target, &parsed));
    // The service's own health URL is requested as its sensor requests it.
    let trust = match exact.is_some() || target.text("health_url") == Some(url.as_str()) {
        true => Trust::unless_loopback(&parsed, Trust::Unexpired),
        false => Trust::unless_loopback(&parsed, Trust::Verified),
    };
    let repeated = exact.filter(|_| step.expect_status.is_empty() && step.expect_body.is_none());
    let options = repeated.map(|check| &check.options);
    let exchange = Exchange {
        url: &url,
        expect_status: match options.and_then(|options| options.expect_status) {
            Some(status) => vec![status],
            None => step.expect_status.clone(),
        },
        expect_body: match options {
            Some(options) => options
                .expect_body
                .as_deref()
                .filter(|_| method == Method::GET),
            None => step.expect_body.as_deref(),
        },
        check,
        trust,
        timeout,
    };
    let result = Box::pin(exchange.run(method, parsed)).await;
    Ok(
        match repeated.filter(|_| result.status != StepStatus::Success) {
            Some(check) => port_instead(check, &url, timeout).await.unwrap_or(result),
            None => result,
        },
    )
}

/// Returns a success if the check cannot work as configured and its port is open, as its sensor does.
async fn port_instead(check: &Request, url: &str, timeout: Duration) -> Option<ActionResult> {
    if !health::cannot_work(check).await {
        return None;
    }
    let (probe, reads_body) = (Probe::Http(Box::new(check.clone())), false);
    let unfit = probe
        .monitor(health::Attempt {
            timeout,
            reads_body,
        })
        .await
        .ok()??;
    let result = json!({"status": unfit.status.unwrap_or(0), "body": "", "latency_ms": 0});
    let message = format!(
        "only the port of {url} was checked, because {}",
        unfit.problem
    );
    // A missing or unreadable page may be what the playbook was to repair.
    (!matches!(unfit.status, Some(403 | 404))).then(|| ActionResult::success(result, message))
}

struct Exchange<'a> {
    url: &'a str,
    expect_status: Vec<u16>,
    expect_body: Option<&'a str>,
    /// The health check whose headers and credentials apply.
    check: Option<&'a Request>,
    trust: Trust,
    timeout: Duration,
}

impl Exchange<'_> {
    async fn run(&self, method: Method, parsed: Url) -> ActionResult {
        let (url, began) = (self.url, Instant::now());
        let failed = |why: http::Error| {
            let why = cut(&why.to_string(), MAX_ERROR_CHARS);
            ActionResult::failed(Value::Null, format!("request to {url} failed: {why}"))
        };
        let access = match http::access(self.check).await {
            Ok(access) => access,
            Err(why) => return failed(why),
        };
        let sent = http::send(method, parsed, self.trust, access.as_deref(), self.timeout);
        let response = match sent.await {
            Ok(response) => response,
            Err(why) => return failed(why),
        };
        let status = response.status().as_u16();
        let limit = self
            .expect_body
            .map_or(MAX_TEXT_BYTES, |_| MAX_SEARCHED_BYTES);
        let body = match http::body(response, limit).await {
            Ok(body) => body,
            Err(why) => {
                let why = cut(&why.to_string(), MAX_ERROR_CHARS);
                let message = format!("failed to read the response from {url}: {why}");
                return ActionResult::failed(json!({"status": status}), message);
            }
        };
        let missing = self.expect_body.filter(|wanted| !body.contains(wanted));
        let mut body = access.iter().fold(body, |body, access| access.mask(&body));
        body.truncate(body.floor_char_boundary(MAX_TEXT_BYTES));
        self.judge(status, &body, missing, began.elapsed().as_millis() as u64)
    }

    fn judge(
        &self,
        status: u16,
        body: &str,
        missing: Option<&str>,
        latency_ms: u64,
    ) -> ActionResult {
        let (url, short) = (self.url, cut(body, 200));
        let result = json!({"status": status, "body": body, "latency_ms": latency_ms});
        let (is_expected, expected) = match self.expect_status.as_slice() {
            [] => ((200..400).contains(&status), "200 to 399".to_owned()),
            some => (some.contains(&status), format!("{some:?}")),
        };
        if !is_expected {
            let message = format!("{url} returned {status}, expected {expected}: {short}");
            ActionResult::failed(result, message)
        } else if let Some(wanted) = missing {
            let message = format!("{url} returned a body without `{wanted}`: {short}");
            ActionResult::failed(result, message)
        } else {
            let message = format!("{url} returned {status} in {latency_ms} ms");
            ActionResult::success(result, message)
        }
    }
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
