//! The destinations, one file each. A notifier turns a message into a request and sends it once.

pub(crate) mod pagerduty;
mod shorten;
pub(crate) mod slack;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;
pub(crate) mod webhook;

use crate::http::{self, Failure};
use hale_model::Timestamp;
use hale_model::notify::Message;

/// A configured destination. It has no `Debug`, because it holds secrets.
pub(crate) enum Notifier {
    Slack(slack::Slack),
    PagerDuty(pagerduty::PagerDuty),
    Webhook(webhook::Webhook),
    Text(text::TextWebhook),
}

/// One attempt to deliver a message.
pub(crate) struct Attempt<'a> {
    pub(crate) http: &'a reqwest::Client,
    pub(crate) message: &'a Message,
    /// The reference that the notifier returned for an earlier message of the alert.
    pub(crate) thread: Option<&'a str>,
    /// The URL of the message's page in the console.
    pub(crate) link: &'a str,
    /// The alert's other pending requests that have the plan of this message.
    pub(crate) equal_requests: &'a [(hale_model::HostName, hale_model::ApprovalId)],
    /// The cluster's ID.
    pub(crate) cluster: u64,
    pub(crate) now: Timestamp,
}

impl Notifier {
    /// Sends a message. Returns a reference to the thread if it started one.
    pub(crate) async fn send(&self, attempt: &Attempt<'_>) -> Result<Option<String>, Failure> {
        let result = self.post(attempt).await;
        result.map_err(|failure| failure.redacted(&self.secrets()))
    }

    /// Returns what determines who gets its messages.
    pub(crate) fn destination(&self) -> Vec<&str> {
        match self {
            Self::Slack(slack) => vec![&slack.api_url, &slack.bot_token.0, &slack.channel],
            Self::PagerDuty(pagerduty) => vec![&pagerduty.api_url, &pagerduty.routing_key.0],
            Self::Webhook(webhook) => vec![webhook.url.as_str()],
            Self::Text(text) => vec![text.0.as_str()],
        }
    }

    fn secrets(&self) -> Vec<&str> {
        match self {
            // Slack's calls remove their own token.
            Self::Slack(_) => vec![],
            Self::PagerDuty(pagerduty) => vec![pagerduty.routing_key.0.as_str()],
            Self::Webhook(webhook) => webhook.secrets(),
            Self::Text(text) => http::secrets_of(&text.0),
        }
    }

    async fn post(&self, attempt: &Attempt<'_>) -> Result<Option<String>, Failure> {
        match self {
            Self::Slack(slack) => return slack.send(attempt).await,
            Self::PagerDuty(pagerduty) => pagerduty.send(attempt).await?,
            Self::Webhook(webhook) => webhook.send(attempt).await?,
            Self::Text(text) => text.send(attempt).await?,
        }
        Ok(None)
    }
}

/// Checks that the shorter forms of a message that Slack sends back keep its buttons.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(posted: &[serde_json::Value]) {
    let is_buttons = |block: &&serde_json::Value| block["type"] == "actions";
    for form in &shorten::FORMS {
        let short = slack::blocks::shortened(form, posted);
        assert!((short.iter().filter(is_buttons)).eq(posted.iter().filter(is_buttons)));
    }
}
