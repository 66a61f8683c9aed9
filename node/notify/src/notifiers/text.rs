//! The webhook of `notify.webhook_url`: `{"text": …}` in Slack's markup.

use super::Attempt;
use crate::http::{self, Failure};
use crate::text::{self, escaped, truncate};
use hale_model::notify::Message;
use serde_json::json;

/// The maximum length of a message. Slack splits longer ones.
const MAX_TEXT_BYTES: usize = 3000;

pub(crate) struct TextWebhook(pub(crate) reqwest::Url);

impl TextWebhook {
    pub(super) async fn send(&self, attempt: &Attempt<'_>) -> Result<(), Failure> {
        let body = json!({ "text": render(attempt.message, attempt.link) });
        http::send(attempt.http.post(self.0.clone()).json(&body)).await?;
        Ok(())
    }
}

pub(super) fn render(message: &Message, link: &str) -> String {
    let notice = &message.notice;
    let (symbol, words) = text::heading(notice);
    let headline = text::headline(&format!("{symbol} *{words}*"), message);
    let lead = format!("{headline}\n{}", text::body(message));
    // The parts get room in this order, so that a long text cannot displace the commands.
    let mut room = MAX_TEXT_BYTES;
    let mut fit = |part: &str| {
        let mut part = truncate(&escaped(part.trim_end()), room.saturating_sub(1));
        if part.len() >= room {
            part.clear();
        }
        room = room.saturating_sub(part.len() + 1);
        part
    };
    let footer = fit(&format!("{}: {link}", text::facts(notice)));
    let next = fit(&text::next(message));
    let mut parts = vec![fit(&lead), next, fit(&notice.details), footer];
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}
