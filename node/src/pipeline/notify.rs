//! Notifies a Slack-compatible webhook of outcomes, approval requests and escalations.
//!
//! Messages are sent in order from a bounded queue, so a slow or unavailable webhook never blocks
//! the pipeline. The URL is a secret and appears in no log or error.

#![allow(dead_code, reason = "not every kind of alert has a caller")]

mod alert;

pub(crate) use alert::Alert;

use super::timeline::human_duration;
use crate::config::NotifyConfig;
use hale_model::decision::format_confidence;
use hale_model::execution::OutcomeStatus;
use hale_model::ledger::{Approval, EntryRef, Note};
use hale_model::record::Record;
use hale_model::{HostName, PlaybookName};
use reqwest::{StatusCode, header};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

/// Capacity of the queue. Further messages are dropped and counted.
const QUEUE_CAPACITY: usize = 256;
/// Timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum attempts per message; about 2 minutes including the delays.
const MAX_ATTEMPTS: u32 = 7;
/// Delay before the first retry. It doubles with each attempt.
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum delay between attempts, even if `Retry-After` is longer.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Maximum length of a message, well below Slack's limit of 40,000 characters.
const MAX_TEXT_CHARS: usize = 3000;

/// An error in setting up notifications.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotifyError {
    #[error("notify.webhook_url_env names {0}, which is not set; set it in the node's environment")]
    NoVariable(String),
    #[error("notify.webhook_url is not an http or https URL; copy it from the webhook's settings")]
    NotAUrl,
    #[error(
        "notify.webhook_url and notify.webhook_url_env are both set; keep only \
         webhook_url_env, since the URL is a secret"
    )]
    Both,
    #[error("cannot create the HTTP client for notifications")]
    Client(#[source] reqwest::Error),
}

/// A handle for sending notifications. Does nothing if no webhook is configured.
#[derive(Clone)]
pub(crate) struct Notifier {
    channel: Arc<Mutex<Option<Arc<Channel>>>>,
    /// The key and host of each open alert.
    open: Arc<Mutex<BTreeSet<(String, HostName)>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Channel {
    queue: mpsc::Sender<String>,
    dropped: AtomicU64,
    stopping: watch::Sender<bool>,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Notifier {
    /// Starts the sender if a webhook is configured.
    ///
    /// # Errors
    /// Fails if the webhook's configuration is invalid.
    pub(crate) fn start(config: &NotifyConfig) -> Result<Self, NotifyError> {
        Ok(Self {
            channel: Arc::new(Mutex::new(Self::connect(config)?)),
            open: Arc::default(),
        })
    }

    /// Validates a configuration without sending anything.
    pub(crate) fn check(config: &NotifyConfig) -> Result<(), NotifyError> {
        webhook(config).map(drop)
    }

    /// Replaces the configuration. After an error, the old one stays in force.
    pub(crate) fn reconfigure(&self, config: &NotifyConfig) -> Result<(), NotifyError> {
        *lock(&self.channel) = Self::connect(config)?;
        Ok(())
    }

    /// Opens an alert, unless it is already open for this host. Returns whether it is queued.
    pub(crate) async fn raise(&self, alert: Alert) -> bool {
        let is_open = lock(&self.open).contains(&(alert.key.clone(), alert.host.clone()));
        is_open || self.follow_up(alert).await
    }

    /// Opens an alert, or notifies again of an open one. Returns whether it is queued.
    pub(crate) async fn follow_up(&self, alert: Alert) -> bool {
        self.enqueue(|| alert_text("⚠️ *Action required*", &alert));
        lock(&self.open).insert((alert.key, alert.host));
        true
    }

    /// Reports that a host has recovered. Returns whether it is queued.
    pub(crate) async fn resolve(&self, alert: Alert) -> bool {
        if lock(&self.open).remove(&(alert.key.clone(), alert.host.clone())) {
            self.enqueue(|| alert_text("✅ *Recovered*", &alert));
        }
        true
    }

    fn connect(config: &NotifyConfig) -> Result<Option<Arc<Channel>>, NotifyError> {
        let Some(url) = webhook(config)? else {
            return Ok(None);
        };
        let http = reqwest::Client::builder()
            .timeout(ATTEMPT_TIMEOUT)
            // A redirect target is a new secret URL, which belongs in the configuration.
            .redirect(reqwest::redirect::Policy::none())
            .build();
        let http = http.map_err(|e| NotifyError::Client(e.without_url()))?;
        let (queue, queued) = mpsc::channel(QUEUE_CAPACITY);
        let (stopping, stop) = watch::channel(false);
        let task = tokio::spawn(Sender { http, url, stop }.run(queued));
        let channel = Channel {
            queue,
            dropped: AtomicU64::new(0),
            stopping,
            task: Mutex::new(Some(task)),
        };
        Ok(Some(Arc::new(channel)))
    }

    /// Notifies that a plan needs approval.
    pub(crate) fn approval_requested(&self, approval: &Approval) {
        self.enqueue(|| approval_text(approval));
    }

    /// Notifies that the host share circuit breaker delays a run.
    pub(crate) fn breaker_tripped(&self, host: &HostName, playbook: &PlaybookName, limit: &str) {
        self.enqueue(|| {
            let (host, playbook) = (escaped(host.as_str()), escaped(playbook.as_str()));
            truncate(format!(
                "⏸ *Circuit breaker tripped* on {host}: {playbook} is waiting for runs on \
                 other hosts\nThe limit is {}. Next: `hale leases`",
                escaped(limit)
            ))
        });
    }

    /// Notifies that a root-cause note was opened.
    pub(crate) fn note_opened(&self, note: &Note) {
        self.enqueue(|| note_text(note));
    }

    /// Notifies of an outcome. `entry` is `None` while the record waits for the ledger.
    pub(crate) fn recorded(&self, record: &Record, entry: Option<&EntryRef>) {
        // A run that a guard stopped for approval is followed by the request, which notifies.
        let is_followed = record.outcome.status == OutcomeStatus::Escalated
            && record.decision.approval_required
            && record.decision.execution_mode == "autonomous";
        if needs_notification(record.outcome.status) && !is_followed {
            self.enqueue(|| record_text(record, entry));
        }
    }

    fn enqueue(&self, text: impl FnOnce() -> String) {
        let Some(channel) = lock(&self.channel).clone() else {
            return;
        };
        if channel.queue.try_send(text()).is_err() {
            let dropped = channel.dropped.fetch_add(1, Ordering::Relaxed) + 1;
            tracing::warn!(dropped, "dropped a notification: the webhook queue is full");
        }
    }

    /// Makes one last attempt for each queued message, for at most `limit` in total.
    pub(crate) async fn stop(&self, limit: Duration) {
        let Some(channel) = lock(&self.channel).clone() else {
            return;
        };
        channel.stopping.send_replace(true);
        let task = channel
            .task
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let Some(mut task) = task else { return };
        if tokio::time::timeout(limit, &mut task).await.is_err() {
            task.abort();
            tracing::warn!("timed out sending queued notifications at shutdown");
        }
    }
}

/// A URL without `Debug` or `Display`, so that it cannot be logged.
struct Secret(reqwest::Url);

fn webhook(config: &NotifyConfig) -> Result<Option<Secret>, NotifyError> {
    let text = match (&config.webhook_url, &config.webhook_url_env) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(NotifyError::Both),
        (Some(url), None) => url.clone(),
        (None, Some(name)) => {
            std::env::var(name).map_err(|_| NotifyError::NoVariable(name.clone()))?
        }
    };
    let url = reqwest::Url::parse(text.trim()).map_err(|_| NotifyError::NotAUrl)?;
    if !["http", "https"].contains(&url.scheme()) {
        return Err(NotifyError::NotAUrl);
    }
    Ok(Some(Secret(url)))
}

/// The result of a delivery attempt.
#[derive(Debug, PartialEq, Eq)]
enum Delivery {
    Done,
    /// A temporary failure, with the delay from `Retry-After` if there is one.
    Retry {
        why: String,
        after: Option<Duration>,
    },
    /// A permanent failure.
    Rejected(String),
}

struct Sender {
    http: reqwest::Client,
    url: Secret,
    stop: watch::Receiver<bool>,
}

impl Sender {
    async fn run(mut self, mut queued: mpsc::Receiver<String>) {
        loop {
            let next = tokio::select! {
                next = queued.recv() => next,
                () = stopped(&mut self.stop) => queued.try_recv().ok(),
            };
            match next {
                Some(text) => self.deliver(&text).await,
                None => return,
            }
        }
    }

    async fn deliver(&mut self, text: &str) {
        for attempt in 1..=MAX_ATTEMPTS {
            let (why, after) = match self.attempt(text).await {
                Delivery::Done => return,
                Delivery::Rejected(why) => {
                    return tracing::warn!(why, "the webhook rejected a notification");
                }
                Delivery::Retry { why, after } => (why, after),
            };
            if attempt == MAX_ATTEMPTS || *self.stop.borrow() {
                return tracing::warn!(why, attempt, "failed to send a notification");
            }
            let wait = after.unwrap_or_else(|| backoff(attempt, getrandom::u32().unwrap_or(0)));
            tracing::debug!(
                why,
                attempt,
                ?wait,
                "failed to send a notification; retrying"
            );
            tokio::select! {
                () = tokio::time::sleep(wait.min(MAX_RETRY_DELAY)) => {}
                () = stopped(&mut self.stop) => {}
            }
        }
    }

    async fn attempt(&self, text: &str) -> Delivery {
        let request = self
            .http
            .post(self.url.0.clone())
            .json(&json!({ "text": text }));
        match request.send().await {
            Ok(response) => {
                let after = response.headers().get(header::RETRY_AFTER);
                let after = after
                    .and_then(|v| v.to_str().ok()?.parse().ok())
                    .map(Duration::from_secs);
                classify(response.status(), after)
            }
            // The error contains the secret URL.
            Err(e) => Delivery::Retry {
                why: e.without_url().to_string(),
                after: None,
            },
        }
    }
}

async fn stopped(stop: &mut watch::Receiver<bool>) {
    stop.wait_for(|stop| *stop).await.ok();
}

/// Classifies a response. Only 408, 429 and 5xx are retried (RFC 9110 section 15, RFC 6585 section
/// 4).
fn classify(status: StatusCode, after: Option<Duration>) -> Delivery {
    let why = format!("HTTP status {status}");
    match status.as_u16() {
        200..=299 => Delivery::Done,
        408 | 429 | 500..=599 => Delivery::Retry { why, after },
        _ => Delivery::Rejected(why),
    }
}

/// Returns an exponential delay, shortened by up to half at random so that nodes do not retry in
/// step.
fn backoff(attempt: u32, random: u32) -> Duration {
    let full = INITIAL_RETRY_DELAY
        .saturating_mul(1 << (attempt.clamp(1, 16) - 1))
        .min(MAX_RETRY_DELAY);
    full.mul_f64(1.0 - 0.5 * f64::from(random) / f64::from(u32::MAX))
}

/// Returns false for incidents that resolved without intervention and for denied requests.
fn needs_notification(status: OutcomeStatus) -> bool {
    !matches!(status, OutcomeStatus::SelfResolved | OutcomeStatus::Denied)
}

fn alert_text(result: &str, alert: &Alert) -> String {
    let headline = headline(result, alert.host.as_str(), &alert.title);
    truncate(format!("{headline}\n{}", escaped(&alert.text)))
}

fn approval_text(a: &Approval) -> String {
    truncate(format!(
        "✋ *Approval required* on {}: {} {}\n{}\nConfidence {:.2}, incident {}. Next: `hale \
         approve {}` or `hale deny {}`",
        escaped(a.host.as_str()),
        escaped(a.playbook.as_str()),
        escaped(&a.version),
        escaped(&a.rationale),
        f64::from(a.confidence_ppm) / 1e6,
        escaped(a.incident.as_str()),
        a.id,
        a.id,
    ))
}

fn note_text(note: &Note) -> String {
    truncate(format!(
        "{}\n{} times in 30 days. {} does not fix the cause and \
         now requires approval. Next: `hale why {id}`, then `hale note close {id} --cause …`",
        headline("🔁 *Recurring incident*", note.host.as_str(), &note.title),
        note.times,
        escaped(note.playbook.as_str()),
        id = note.incident,
    ))
}

fn record_text(record: &Record, entry: Option<&EntryRef>) -> String {
    let o = &record.outcome;
    let head = match o.status {
        OutcomeStatus::Success => "✅ *Resolved*",
        OutcomeStatus::RolledBack => "↩️ *Rolled back, action required*",
        OutcomeStatus::Aborted => "⚠️ *Aborted without changes, action required*",
        OutcomeStatus::Expired => "⌛ *Approval expired, action required*",
        OutcomeStatus::Abandoned => "⚠️ *Interrupted, action required*",
        OutcomeStatus::WouldHaveRun => "👁 *Would have run*",
        OutcomeStatus::Failed => "❌ *Failed, action required*",
        OutcomeStatus::Escalated | OutcomeStatus::Denied | OutcomeStatus::SelfResolved => {
            "⚠️ *Action required*"
        }
    };
    let context = &record.incident_context;
    let mut text = headline(head, &context.host, &context.title) + "\n";
    if let Some(playbook) = &record.decision.playbook_selected {
        let version = record
            .decision
            .playbook_version
            .as_deref()
            .unwrap_or_default();
        let by = record
            .decision
            .approved_by
            .as_deref()
            .map(|by| format!(", approved by {}", escaped(by)));
        text += &format!(
            "{} {} ({}, confidence {}{}): ",
            escaped(playbook),
            escaped(version),
            human_duration(o.resolution_time_seconds),
            format_confidence(record.decision.confidence),
            by.unwrap_or_default()
        );
    }
    text += &escaped(&o.reason);
    text += &match entry {
        Some(e) => format!("\nAudit entry {} ({}). ", e.index, e.hash.short()),
        None => "\nThe audit record is not committed yet. ".to_owned(),
    };
    text += &format!("Next: `hale why {}`", record.incident_id);
    truncate(text)
}

/// Returns the first line of a message: the result, the host and the incident's title.
fn headline(result: &str, host: &str, title: &str) -> String {
    match title.contains(&format!("{host}: ")) {
        true => format!("{result}: {}", escaped(title)),
        false => format!("{result} on {}: {}", escaped(host), escaped(title)),
    }
}

/// Escapes Slack's 3 control characters, so that text from a log cannot inject mentions or links.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

fn truncate(text: String) -> String {
    match text.char_indices().nth(MAX_TEXT_CHARS) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text,
    }
}

#[cfg(test)]
mod tests;
