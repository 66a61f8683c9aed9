//! What the Kubernetes and AWS readers share: storing updates, reporting status and retrying.

use hale_http::{Proxy, Roots};
use hale_model::error::with_causes;
use hale_model::port::Port;
use hale_model::signal::{MAX_SIGNALS_PER_UPDATE, Update, Upstream};
use hale_model::{SourceState, SourceStatus, redact};
use std::time::Duration;

const MIN_RETRY_DELAY: Duration = Duration::from_millis(500);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const MAX_MESSAGE_BYTES: usize = 1024;
/// The limit for a name of a host, an object or a reason. A DNS name fits.
pub(crate) const MAX_NAME_BYTES: usize = 253;

/// Stores an update in the ledger.
pub(crate) type Commit = Port<Update, Result<(), String>>;

/// Exponential delays between attempts.
#[derive(Debug, Default)]
pub(crate) struct Backoff(Duration);

impl Backoff {
    pub(crate) async fn wait(&mut self) {
        self.0 = (self.0 * 2).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
        tokio::time::sleep(self.0).await;
    }

    pub(crate) fn reset(&mut self) {
        self.0 = Duration::ZERO;
    }
}

/// Collects what one part of a reader found until the ledger has stored it.
pub(crate) struct Outbox {
    pub(crate) pending: Update,
    upstream: Upstream,
    target: &'static str,
    status: Option<SourceStatus>,
    commit: Commit,
}

impl Outbox {
    pub(crate) fn new(upstream: Upstream, target: &'static str, commit: Commit) -> Self {
        Self {
            pending: Update::default(),
            upstream,
            target,
            status: None,
            commit,
        }
    }

    pub(crate) fn is_working(&self) -> bool {
        let state = self.status.as_ref().map(|status| status.state);
        state == Some(SourceState::Working)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pending == Update::default()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.pending.signals.len() >= MAX_SIGNALS_PER_UPDATE
    }

    /// Sets the status to working with a remark, or to failing with a cause.
    pub(crate) fn report(&mut self, health: Result<&str, &str>) {
        let (source, target) = (self.upstream.as_str(), self.target);
        let status = match health {
            Ok(remark) => SourceStatus::working(source, target).with_detail(&text(remark)),
            Err(cause) => SourceStatus::failing(source, target, &text(cause)),
        };
        if self.status.as_ref() == Some(&status) {
            return;
        }
        if health.is_err() {
            tracing::warn!(source, target, cause = status.detail, "source is failing");
        } else if !self.is_working() {
            tracing::info!(source, target, "source is working");
        }
        self.pending.status = vec![status.clone()];
        self.status = Some(status);
    }

    /// Returns once everything pending is stored. The cursor goes with the last signals.
    pub(crate) async fn flush(&mut self) {
        while self.pending.signals.len() > MAX_SIGNALS_PER_UPDATE {
            let signals = self.pending.signals.drain(..MAX_SIGNALS_PER_UPDATE);
            let part = Update {
                signals: signals.collect(),
                ..Update::default()
            };
            self.store(part).await;
        }
        if !self.is_empty() {
            let rest = std::mem::take(&mut self.pending);
            self.store(rest).await;
        }
    }

    async fn store(&self, update: Update) {
        let (mut backoff, mut logged) = (Backoff::default(), None);
        while let Err(error) = (self.commit)(update.clone()).await {
            if logged.as_ref() != Some(&error) {
                let source = self.upstream.as_str();
                tracing::warn!(source, error, "failed to store signals; retrying");
                logged = Some(error);
            }
            backoff.wait().await;
        }
    }
}

/// Returns outside text as one redacted line of limited length.
pub(crate) fn text(raw: &str) -> String {
    let line = redact::output(raw).replace(char::is_control, " ");
    let line = line.trim();
    line[..line.floor_char_boundary(MAX_MESSAGE_BYTES)].to_owned()
}

/// Returns whether outside text is safe as a name in a key, a URL path or a terminal.
pub(crate) fn is_name(name: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b"-_.:".contains(&b);
    name.len() <= MAX_NAME_BYTES
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.bytes().all(is_allowed)
}

/// Parses an HTTP or HTTPS URL that has no credentials and no query.
pub(crate) fn plain_url(text: &str) -> Option<reqwest::Url> {
    reqwest::Url::parse(text).ok().filter(|url| {
        ["http", "https"].contains(&url.scheme())
            && url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none()
    })
}

/// Starts the client of an API.
pub(crate) fn client(roots: Roots) -> reqwest::ClientBuilder {
    hale_http::builder(Proxy::FromEnvironment, roots)
        .connect_timeout(CONNECT_TIMEOUT)
        .user_agent(concat!("hale/", env!("CARGO_PKG_VERSION")))
}

/// Describes a failed request without its URL, whose query changes with every attempt.
pub(crate) fn cause(error: reqwest::Error) -> String {
    with_causes(&error.without_url())
}

/// Reads a body, or returns `None` if it is longer than `max` bytes.
pub(crate) async fn body(
    mut response: reqwest::Response,
    max: usize,
) -> Result<Option<Vec<u8>>, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(cause)? {
        if body.len() + chunk.len() > max {
            return Ok(None);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Some(body))
}

#[cfg(test)]
pub(crate) mod testing;
