//! Renders a message in Block Kit. Text from hosts goes only into elements that Slack does not parse.

use crate::notifiers::shorten::{self, Form};
use crate::text::{self, escaped, truncate};
use hale_model::briefing::NextStep;
use hale_model::notify::{Message, NoticeKind};
use hale_model::{ApprovalId, HostName};
use serde_json::{Value, json};

/// Slack's limit for the text of a section.
const MAX_SECTION_BYTES: usize = 3000;
/// The further requests whose IDs fit a button's value, and whose hosts fit a section.
const MAX_EQUAL_REQUESTS: usize = 40;
/// The IDs of the blocks that an approver must always see in full.
const SCOPE_BLOCK: &str = "hale_scope";
const WARNING_BLOCK: &str = "hale_shortened";
pub(super) const APPROVE: &str = "hale_approve";
pub(super) const ALWAYS: &str = "hale_approve_always";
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
            blocks.push(json!({"type": "section", "block_id": SCOPE_BLOCK, "text": plain(&scope)}));
            value = json!([message.receiver, id, plan_digest, ids]).to_string();
        }
        let button = |label, action, style| {
            json!({"type": "button", "text": plain(label), "action_id": action, "style": style,
                "value": value})
        };
        let mut buttons = vec![
            button("Approve", APPROVE, "primary"),
            button("Deny", DENY, "danger"),
        ];
        let mut steps = notice
            .detail
            .briefing
            .iter()
            .flat_map(|briefing| &briefing.next);
        if steps.any(NextStep::is_always) {
            let label = plain("Approve always");
            buttons.push(
                json!({"type": "button", "text": label, "action_id": ALWAYS, "value": value}),
            );
        }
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

/// Returns the arguments of `chat.postMessage` for a shorter form of a message.
pub(in crate::notifiers) fn render_shortened(
    form: &Form,
    message: &Message,
    link: &str,
    has_buttons: bool,
    equal_requests: &[(HostName, ApprovalId)],
) -> Value {
    let others = match form.has_other_requests {
        true => equal_requests,
        false => &[],
    };
    let mut body = render(&form.message(message), link, has_buttons, others);
    let mut warning = shorten::warning(shorten::is_request(message)).to_owned();
    if has_buttons && others.len() < equal_requests.len() {
        warning += &format!(" The buttons answer only for {}.", message.notice.host);
    }
    if let Some(blocks) = body["blocks"].as_array_mut() {
        warn(blocks, &warning);
    }
    body
}

/// Returns a shorter form of the blocks of a posted message.
pub(in crate::notifiers) fn shortened(form: &Form, posted: &[Value]) -> Vec<Value> {
    let mut blocks = posted.to_vec();
    blocks.retain(|b| b["type"] != "rich_text" || b.to_string().len() <= form.details_bytes);
    for block in &mut blocks {
        let is_kept = block["block_id"] == SCOPE_BLOCK || block["block_id"] == WARNING_BLOCK;
        // The next steps are `mrkdwn`.
        let is_prose = block["type"] == "section" && block["text"]["type"] == "plain_text";
        if is_prose && !is_kept {
            block["text"] = plain(&form.rows(block["text"]["text"].as_str().unwrap_or_default()));
        }
    }
    if !blocks.iter().any(|b| b["block_id"] == WARNING_BLOCK) {
        let has_buttons = blocks.iter().any(|b| b["type"] == "actions");
        warn(&mut blocks, shorten::warning(has_buttons));
    }
    blocks
}

/// Adds the warning of a shortened message, directly above the buttons or else above the link.
fn warn(blocks: &mut Vec<Value>, warning: &str) {
    let is_below = |b: &Value| b["type"] == "actions" || b["type"] == "context";
    let at = blocks.iter().position(is_below).unwrap_or(blocks.len());
    let block = json!({"type": "section", "block_id": WARNING_BLOCK, "text": plain(warning)});
    blocks.insert(at, block);
}
