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
    let (symbol, words) = text::heading(&message.notice.kind);
    let headline = text::headline(&format!("{symbol} *{words}*"), message);
    let parts = [&headline, &text::body(message), &message.notice.details];
    let parts = parts.into_iter().filter(|part| !part.is_empty());
    let content = parts.map(|part| escaped(part)).collect::<Vec<_>>();
    let next = escaped(&format!("{link}\n{}", text::next(message)));
    let room = MAX_TEXT_BYTES.saturating_sub(next.len() + 1);
    let content = truncate(&content.join("\n"), room);
    format!("{content}\n{next}").trim_end().to_owned()
}
