//! Slack's Web API: one thread per alert.

pub(super) mod blocks;
mod buttons;
pub(crate) mod socket;

pub use buttons::Click;

use super::Attempt;
use super::shorten::{self, FORMS, SHORTEST};
use crate::config::{Secret, SlackConfig, SlackUser};
use crate::http::{self, Failure};
use crate::settings::{self, ConfigError};
use hale_model::access;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const DEFAULT_API_URL: &str = "https://slack.com/api";
/// The ends of the errors that blame the message, such as `msg_blocks_too_long`. Others, such as
/// `not_in_channel`, can be corrected.
const FINAL_ERRORS: [&str; 5] = [
    "invalid_blocks",
    "invalid_blocks_format",
    "_too_long",
    "_too_large",
    "no_text",
];
/// The errors that say that a thread takes no more replies.
const THREAD_ERRORS: [&str; 3] = [
    "thread_not_found",
    "cannot_reply_to_message",
    "restricted_action_thread_locked",
];
/// The maximum length of an ID or an error code in a response.
const MAX_WORD_BYTES: usize = 64;

#[derive(Clone, PartialEq)]
pub(crate) struct Slack {
    pub(super) api_url: String,
    pub(super) bot_token: Secret,
    app_token: Option<Secret>,
    pub(super) channel: String,
    users: BTreeMap<String, SlackUser>,
}

/// Returns a value if it looks like an ID or an error code, which is safe to store and log.
fn word(value: &Value) -> Option<&str> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let text = value.as_str()?;
    ((1..=MAX_WORD_BYTES).contains(&text.len()) && text.chars().all(is_allowed)).then_some(text)
}

impl Slack {
    pub(crate) fn new(config: &SlackConfig) -> Result<Self, ConfigError> {
        if config.channel.trim().is_empty() {
            return Err(ConfigError::new("channel", "is empty"));
        }
        if !config.users.is_empty() && config.app_token.is_none() {
            let why = "needs app_token, without which there are no buttons";
            return Err(ConfigError::new("users", why));
        }
        let is_member_id = |id: &str| {
            id.starts_with(['U', 'W']) && id.chars().all(|c| matches!(c, 'A'..='Z' | '0'..='9'))
        };
        if let Some(id) = config.users.keys().find(|id| !is_member_id(id)) {
            let why = format!("has {id:?}, which is not a Slack member ID such as U012AB3CD");
            return Err(ConfigError::new("users", why));
        }
        for (id, user) in &config.users {
            let checked = user.name.as_deref().map_or(Ok(()), access::check_name);
            let key = format!("users.{id}.name");
            checked.map_err(|why| ConfigError::new(key, format!("is invalid: {why}")))?;
        }
        let app_token = config.app_token.as_ref();
        Ok(Self {
            api_url: settings::api_url(config.api_url.as_deref(), DEFAULT_API_URL)?,
            bot_token: settings::secret("bot_token", &config.bot_token)?,
            app_token: (app_token.map(|t| settings::secret("app_token", t))).transpose()?,
            channel: config.channel.clone(),
            users: config.users.clone(),
        })
    }

    /// Returns whether requests for approval get buttons.
    pub(crate) fn has_buttons(&self) -> bool {
        self.app_token.is_some()
    }

    /// Posts a message, in a shorter form if Slack rejects it.
    pub(super) async fn send(&self, attempt: &Attempt<'_>) -> Result<Option<String>, Failure> {
        let (message, link, others) = (attempt.message, attempt.link, attempt.equal_requests);
        let has_buttons = self.has_buttons();
        let shorter = || {
            let mut bodies = FORMS
                .map(|form| blocks::render_shortened(&form, message, link, has_buttons, others))
                .to_vec();
            // A message without buttons is better than none.
            let text = super::text::render_shortened(&SHORTEST.message(message), link);
            bodies.push(json!({"text": text, "unfurl_links": false, "unfurl_media": false}));
            bodies
        };
        let full = blocks::render(message, link, has_buttons, others);
        shorten::send(full, shorter, |body| self.post(attempt, body)).await
    }

    /// Posts one form of a message. A thread's reference is its channel's ID and its `ts`.
    async fn post(
        &self,
        attempt: &Attempt<'_>,
        mut body: Value,
    ) -> Result<Option<String>, Failure> {
        let (http, message) = (attempt.http, attempt.message);
        if let Some((channel, ts)) = attempt.thread.and_then(|t| t.split_once(' ')) {
            let mut reply = body.clone();
            let is_for_all =
                message.is_first_page || message.notice.detail.is_worse || message.notice.closes();
            reply["channel"] = json!(channel);
            reply["thread_ts"] = json!(ts);
            reply["reply_broadcast"] = json!(is_for_all);
            match self.call(http, "chat.postMessage", &reply).await {
                Err(e) if THREAD_ERRORS.iter().any(|code| e.why.ends_with(code)) => {}
                result => return result.map(|_| None),
            }
        }
        body["channel"] = json!(self.channel);
        let posted = self.call(http, "chat.postMessage", &body).await?;
        let thread = word(&posted["channel"]).zip(word(&posted["ts"]));
        Ok(thread.map(|(channel, ts)| format!("{channel} {ts}")))
    }

    async fn call(
        &self,
        http: &reqwest::Client,
        method: &str,
        body: &Value,
    ) -> Result<Value, Failure> {
        let request = http.post(format!("{}/{method}", self.api_url));
        let request = request.header("content-type", "application/json; charset=utf-8");
        call(request.body(body.to_string()), &self.bot_token).await
    }
}

/// Calls a method. Slack reports errors with status 200 and `"ok": false`.
async fn call(request: reqwest::RequestBuilder, token: &Secret) -> Result<Value, Failure> {
    let sent = http::send(request.bearer_auth(&token.0)).await;
    let response = http::json(sent.map_err(|e| e.redacted(&[token.0.as_str()]))?).await?;
    if response["ok"] == true {
        return Ok(response);
    }
    let code = word(&response["error"]).unwrap_or("unknown");
    Err(Failure {
        is_final: FINAL_ERRORS.iter().any(|end| code.ends_with(end)),
        ..Failure::temporary(format!("Slack returned the error {code}"))
    })
}
