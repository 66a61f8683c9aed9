//! Handles a click on Approve or Deny. The socket proves that Slack sent it; the configuration
//! decides what the user may do.

use super::blocks::{self, ALWAYS, APPROVE, DENY, plain};
use super::{Slack, word};
use crate::http::Failure;
use crate::notifiers::shorten::{self, FORMS};
use crate::text::{escaped, truncate};
use hale_model::access::Actor;
use hale_model::notify::Receiver;
use hale_model::{ApprovalId, Digest};
use serde_json::{Value, json};

/// The maximum length of an answer. `chat.update` rejects a text of more than 4,000 characters.
const MAX_TEXT_BYTES: usize = 3000;

/// A click by a Slack user who has a role.
#[derive(Debug, Clone)]
pub struct Click {
    /// The user, with the configured name and role.
    pub actor: Actor,
    /// The request.
    pub approval: ApprovalId,
    /// The plan that the message showed.
    pub plan_digest: Digest,
    /// The requests of other hosts that the message listed. The plan of an ID never changes.
    pub others: Vec<ApprovalId>,
    /// True to approve, false to deny.
    pub is_approval: bool,
    /// Whether the approval is a standing one.
    pub is_always: bool,
}

/// A `block_actions` payload for one of Hale's buttons.
pub(crate) struct Pressed {
    /// The receiver that posted the button. Receivers can share a Slack app, and so a socket.
    pub(crate) receiver: Receiver,
    user_id: String,
    channel: String,
    approval: ApprovalId,
    plan_digest: Digest,
    others: Vec<ApprovalId>,
    is_approval: bool,
    is_always: bool,
    message: Value,
}

/// A button's value. One for a single request has no fourth item.
#[derive(serde::Deserialize)]
struct ButtonValue(
    Receiver,
    ApprovalId,
    Digest,
    #[serde(default)] Vec<ApprovalId>,
);

impl Pressed {
    pub(crate) fn parse(payload: &Value) -> Option<Self> {
        let action = payload["actions"].get(0)?;
        let is_approval = match (payload["type"].as_str()?, action["action_id"].as_str()?) {
            ("block_actions", APPROVE | ALWAYS) => true,
            ("block_actions", DENY) => false,
            _ => return None,
        };
        let ButtonValue(receiver, approval, plan_digest, others) =
            serde_json::from_str(action["value"].as_str()?).ok()?;
        Some(Self {
            receiver,
            user_id: word(&payload["user"]["id"])?.to_owned(),
            channel: word(&payload["channel"]["id"])?.to_owned(),
            approval,
            plan_digest,
            others,
            is_approval,
            is_always: action["action_id"] == ALWAYS,
            message: payload["message"].clone(),
        })
    }
}

impl Slack {
    /// Returns the click with its user's role, or the reason why the user has none.
    pub(crate) fn authorize(&self, pressed: &Pressed) -> Result<Click, String> {
        let id = &pressed.user_id;
        let user = self.users.get(id).ok_or_else(|| {
            let section = pressed.receiver.name();
            format!("your Slack member ID {id} has no role; ask for one in notify.{section}.users")
        })?;
        let name = user.name.clone().unwrap_or_else(|| format!("slack:{id}"));
        Ok(Click {
            actor: Actor::slack(name, id.clone(), user.role),
            approval: pressed.approval.clone(),
            plan_digest: pressed.plan_digest,
            others: pressed.others.clone(),
            is_approval: pressed.is_approval,
            is_always: pressed.is_always,
        })
    }

    /// Shows the result of a click: an answer to everybody, an error only to the user. The buttons
    /// are removed if the request is no longer pending.
    pub(crate) async fn respond(
        &self,
        http: &reqwest::Client,
        pressed: &Pressed,
        result: Result<(String, bool), String>,
    ) {
        let shown = match result {
            Ok((text, is_pending)) => self.update(http, pressed, &text, is_pending).await,
            Err(why) => self.refuse(http, pressed, &why).await,
        };
        if let Err(e) = shown {
            tracing::warn!(approval = %pressed.approval, "failed to show the result of a click in Slack: {}", e.why);
        }
    }

    async fn refuse(
        &self,
        http: &reqwest::Client,
        pressed: &Pressed,
        why: &str,
    ) -> Result<Value, Failure> {
        let message = &pressed.message;
        let text = escaped(&format!("Cannot answer {}: {why}", pressed.approval));
        let text = truncate(&text, MAX_TEXT_BYTES);
        let mut body = json!({"channel": pressed.channel, "user": pressed.user_id, "text": text});
        if let Some(ts) = word(&message["thread_ts"]).filter(|ts| message["ts"] != *ts) {
            body["thread_ts"] = json!(ts);
        }
        self.call(http, "chat.postEphemeral", &body).await
    }

    /// Appends an answer to its message, which is shortened if Slack rejects the result.
    async fn update(
        &self,
        http: &reqwest::Client,
        pressed: &Pressed,
        answer: &str,
        is_pending: bool,
    ) -> Result<Value, Failure> {
        let message = &pressed.message;
        let mut posted = message["blocks"].as_array().cloned().unwrap_or_default();
        posted.retain(|block| block.is_object() && (is_pending || block["type"] != "actions"));
        let body = |mut blocks: Vec<Value>, limit: usize| {
            blocks.push(json!({"type": "section", "text": plain(&truncate(answer, limit))}));
            let text = truncate(&escaped(answer), limit);
            json!({"channel": pressed.channel, "ts": message["ts"], "text": text, "blocks": blocks})
        };
        let shorter = || {
            let bodies = FORMS.map(|form| body(blocks::shortened(&form, &posted), form.row_bytes));
            bodies.to_vec()
        };
        let post = |body: Value| async move { self.call(http, "chat.update", &body).await };
        shorten::send(body(posted.clone(), MAX_TEXT_BYTES), shorter, post).await
    }
}
