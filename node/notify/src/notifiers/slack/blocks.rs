//! Renders a message in Block Kit. Text from hosts goes only into elements that Slack does not parse.

use crate::text::{self, escaped, truncate};
use hale_model::notify::{Message, NoticeKind};
use hale_model::{ApprovalId, HostName};
use serde_json::{Value, json};

/// Slack's limit for the text of a section.
const MAX_SECTION_BYTES: usize = 3000;
/// The further requests whose IDs fit a button's value, and whose hosts fit a section.
const MAX_EQUAL_REQUESTS: usize = 40;
pub(super) const APPROVE: &str = "hale_approve";
pub(super) const DENY: &str = "hale_deny";

pub(super) fn plain(text: &str) -> Value {
    json!({"type": "plain_text", "text": truncate(text, MAX_SECTION_BYTES), "emoji": false})
}

/// Returns the arguments of `chat.postMessage`, without the channel.
pub(in crate::notifiers) fn render(
    message: &Message,
    link: &str,
    has_buttons: bool,
    equal_requests: &[(HostName, ApprovalId)],
) -> Value {
    let notice = &message.notice;
    let (symbol, words) = text::heading(notice);
    let hosts = match message.host_count {
        0 | 1 => notice.host.to_string(),
        count => format!("{count} hosts"),
    };
    let header = truncate(&format!("{symbol} {words} on {hosts}"), 150);
    let mut blocks = vec![json!({"type": "header", "text": plain(&header)})];
    for section in [&notice.title, &text::body(message)] {
        if !section.trim().is_empty() {
            blocks.push(json!({"type": "section", "text": plain(section)}));
        }
    }
    let next = truncate(&escaped(&text::next(message)), MAX_SECTION_BYTES);
    if !next.is_empty() {
        let next = json!({"type": "mrkdwn", "text": next, "verbatim": true});
        blocks.push(json!({"type": "section", "text": next}));
    }
    if !notice.details.is_empty() {
        let elements = [json!({"type": "text", "text": notice.details})];
        let preformatted = json!({"type": "rich_text_preformatted", "elements": elements});
        blocks.push(json!({"type": "rich_text", "elements": [preformatted]}));
    }
    if let (NoticeKind::Approval { id, plan_digest }, true) = (&notice.kind, has_buttons) {
        let mut value = json!([message.receiver, id, plan_digest]).to_string();
        let listed = equal_requests.iter().take(MAX_EQUAL_REQUESTS);
        let (hosts, ids): (Vec<_>, Vec<_>) = listed.map(|(host, id)| (host.as_str(), id)).unzip();
        let scope = format!(
            "The buttons also answer the same plan on {}.",
            hosts.join(", ")
        );
        if !ids.is_empty() && scope.len() <= MAX_SECTION_BYTES {
            blocks.push(json!({"type": "section", "text": plain(&scope)}));
            value = json!([message.receiver, id, plan_digest, ids]).to_string();
        }
        let button = |label, action, style| {
            json!({"type": "button", "text": plain(label), "action_id": action, "style": style,
                "value": value})
        };
        let buttons = [
            button("Approve", APPROVE, "primary"),
            button("Deny", DENY, "danger"),
        ];
        blocks.push(json!({"type": "actions", "elements": buttons}));
    }
    let link = format!("<{}|{}>", escaped(link), text::LINK_LABEL);
    let link = json!({"type": "mrkdwn", "text": link, "verbatim": true});
    let context = [plain(&text::facts(notice)), link];
    blocks.push(json!({"type": "context", "elements": context}));
    json!({
        "text": truncate(&escaped(&text::summary(message)), MAX_SECTION_BYTES),
        "blocks": blocks,
        "mrkdwn": false,
        "unfurl_links": false,
        "unfurl_media": false,
    })
}
