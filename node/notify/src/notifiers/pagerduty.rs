//! PagerDuty's Events API v2: an alert per fault, and a change event per unattended fix.

use super::Attempt;
use crate::config::{PagerDutyConfig, Secret};
use crate::http::{self, Failure};
use crate::settings::{self, ConfigError};
use crate::text::{self, truncate};
use hale_model::Digest;
use hale_model::notify::{Message, NoticeKind};
use serde_json::{Value, json};

const DEFAULT_API_URL: &str = "https://events.pagerduty.com";
/// PagerDuty's limit for a summary.
const MAX_SUMMARY_BYTES: usize = 1024;

pub(crate) struct PagerDuty {
    pub(super) api_url: String,
    pub(super) routing_key: Secret,
}

pub(crate) fn accepts(kind: &NoticeKind) -> bool {
    match kind {
        NoticeKind::Fixed { is_unattended } => *is_unattended,
        NoticeKind::Recurring | NoticeKind::Delayed | NoticeKind::Update | NoticeKind::Digest => {
            false
        }
        _ => true,
    }
}

impl PagerDuty {
    pub(crate) fn new(config: &PagerDutyConfig) -> Result<Self, ConfigError> {
        Ok(Self {
            api_url: settings::api_url(config.api_url.as_deref(), DEFAULT_API_URL)?,
            routing_key: settings::secret("routing_key", &config.routing_key)?,
        })
    }

    pub(super) async fn send(&self, attempt: &Attempt<'_>) -> Result<(), Failure> {
        let (path, mut event) = render(attempt.message, attempt.cluster);
        event["links"] = json!([{"href": attempt.link, "text": text::LINK_LABEL}]);
        event["routing_key"] = json!(self.routing_key.0);
        let url = format!("{}{path}", self.api_url);
        for event in with_further_keys(event, attempt.message) {
            http::send(attempt.http.post(&url).json(&event)).await?;
        }
        Ok(())
    }
}

/// Returns an event for each key. A trigger has one, and other events go to all keys of the alert.
pub(super) fn with_further_keys(event: Value, message: &Message) -> Vec<Value> {
    let first = event["dedup_key"].as_str().unwrap_or_default();
    let further = message.notice.detail.delivery.pager_keys.iter().map(|key| {
        let mut event = event.clone();
        event["dedup_key"] = json!(format!("{first}-{key}"));
        event
    });
    let mut events: Vec<_> = further.collect();
    if events.is_empty() || !message.notice.kind.opens() {
        events.push(event);
    }
    events
}

/// Returns the path and the event.
pub(super) fn render(message: &Message, cluster: u64) -> (&'static str, Value) {
    let notice = &message.notice;
    let mut payload = json!({
        "summary": truncate(&text::summary(message), MAX_SUMMARY_BYTES),
        "source": notice.host,
        "timestamp": notice.at,
        "custom_details": {
            "text": text::body(message),
            "details": notice.details,
            "next": text::next(message),
            "urgency": text::urgency(notice),
            "incident": notice.incident,
            "tags": notice.tags,
        },
    });
    let action = match notice.kind {
        _ if notice.closes() => "resolve",
        NoticeKind::Fixed { .. } => return ("/v2/change/enqueue", json!({ "payload": payload })),
        NoticeKind::Acknowledged => "acknowledge",
        _ => "trigger",
    };
    // Derived from the fault, so that nodes that send without a quorum still share one page.
    let fault = Digest::of_parts(&[&cluster.to_be_bytes(), notice.key.as_bytes()]);
    let mut event = json!({"event_action": action, "dedup_key": format!("hale-{fault}")});
    if action == "trigger" {
        payload["severity"] = json!(notice.severity);
        payload["group"] = json!(notice.environment);
        payload["class"] = json!(notice.kind.outcome());
        if let Some(service) = &notice.service {
            payload["component"] = json!(service);
        }
        event["payload"] = payload;
        event["client"] = json!("Hale");
    }
    ("/v2/enqueue", event)
}
