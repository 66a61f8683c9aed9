//! A JSON webhook, signed as the Standard Webhooks specification describes.

use super::Attempt;
use crate::config::WebhookConfig;
use crate::http::{self, Failure};
use crate::settings::{self, ConfigError};
use crate::text;
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hale_model::Digest;
use hale_model::notify::{Message, NoticeKind};
use reqwest::header::CONTENT_TYPE;
use serde_json::{Value, json};

pub(crate) struct Webhook {
    pub(super) url: reqwest::Url,
    key: Vec<u8>,
}

impl Webhook {
    pub(crate) fn new(config: &WebhookConfig) -> Result<Self, ConfigError> {
        let secret = settings::secret("secret", &config.secret)?.0;
        let key = match secret.strip_prefix("whsec_") {
            Some(encoded) => STANDARD.decode(encoded).ok().filter(|key| !key.is_empty()),
            None => Some(secret.into_bytes()),
        };
        let key = key.ok_or_else(|| ConfigError::new("secret", "needs base64 after `whsec_`"))?;
        Ok(Self {
            url: settings::url("url", &settings::secret("url", &config.url)?.0)?,
            key,
        })
    }

    pub(super) async fn send(&self, attempt: &Attempt<'_>) -> Result<(), Failure> {
        let (id, seconds) = (id(attempt.message), attempt.now.as_millis() / 1000);
        let body = render(attempt.message, attempt.link).to_string();
        let request = (attempt.http.post(self.url.clone()))
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-signature", self.sign(&id, seconds, &body))
            .header("webhook-id", id)
            .header("webhook-timestamp", seconds);
        http::send(request.body(body)).await?;
        Ok(())
    }

    pub(super) fn secrets(&self) -> Vec<&str> {
        let mut secrets = http::secrets_of(&self.url);
        secrets.extend(std::str::from_utf8(&self.key).ok());
        secrets
    }

    pub(super) fn sign(&self, id: &str, seconds: i64, body: &str) -> String {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.key);
        let tag = hmac::sign(&key, format!("{id}.{seconds}.{body}").as_bytes());
        format!("v1,{}", STANDARD.encode(tag))
    }
}

/// Returns an ID that is the same for every attempt, on any node.
fn id(message: &Message) -> String {
    let parts = [
        message.notice.id.as_bytes(),
        message.receiver.name().as_bytes(),
    ];
    let hash = Digest::of_parts(&parts);
    let bytes = hash.as_bytes().iter().take(16);
    bytes.fold("msg_".to_owned(), |id, byte| format!("{id}{byte:02x}"))
}

/// Returns the payload's `type`.
pub(crate) fn event(message: &Message) -> &'static str {
    let notice = &message.notice;
    match notice.kind {
        _ if notice.closes() => "alert.resolved",
        NoticeKind::Acknowledged => "alert.acknowledged",
        NoticeKind::Fixed { .. } => "remediation",
        _ if !notice.kind.opens() => "information",
        _ if message.is_first_page => "alert.triggered",
        _ => "alert.updated",
    }
}

fn render(message: &Message, link: &str) -> Value {
    let notice = &message.notice;
    let approval = match &notice.kind {
        NoticeKind::Approval { id, plan_digest } => json!({"id": id, "plan_digest": plan_digest}),
        _ => Value::Null,
    };
    json!({
        "schema": "hale.webhook.v1",
        "id": id(message),
        "type": event(message),
        "timestamp": notice.at,
        "alert": message.alert,
        "outcome": notice.kind.outcome(),
        "severity": notice.severity,
        "urgency": text::urgency(notice),
        "worse": notice.detail.is_worse,
        "briefing": notice.detail.briefing,
        "environment": notice.environment,
        "service": notice.service,
        "host": notice.host,
        "tags": notice.tags,
        "incident": notice.incident,
        "url": link,
        "hosts": text::hosts(message),
        "host_count": message.host_count,
        "summary": text::summary(message),
        "title": notice.title,
        "text": notice.text,
        "details": notice.details,
        "next": text::next(message),
        "approval": approval,
    })
}
