//! Records what the person on call receives during a case, for `--messages`.

use super::messages;
use super::report::Report;
use hale_model::Timestamp;
use serde_json::Value;
use std::fmt::Write;

/// Lists a case's incidents, and the requests to a signed webhook with their delay and urgency.
pub(crate) fn of(incidents: &[Value], requests: &[String], fault: Timestamp) -> String {
    let mut text = String::new();
    for incident in incidents {
        let [urgency, state, title] = ["urgency", "state", "title"].map(|key| field(incident, key));
        let _ = writeln!(text, "incident ({urgency}, {state}): {title}");
    }
    text.extend(requests.iter().filter_map(|request| entry(request, fault)));
    if requests.is_empty() {
        text.push_str("-- no message\n");
    }
    text
}

/// Parses the bodies of the requests to a webhook.
pub(crate) fn bodies(requests: &[String]) -> impl Iterator<Item = Value> {
    requests
        .iter()
        .filter_map(|request| request.split_once("\r\n\r\n"))
        .filter_map(|(_, body)| serde_json::from_str(body).ok())
}

/// Counts the requests that would wake a person.
pub(crate) fn pages(requests: &[String]) -> usize {
    bodies(requests)
        .filter(|body| body["urgency"] == "page")
        .filter(|body| body["type"] == "alert.triggered" || body["worse"] == true)
        .count()
}

fn entry(request: &str, fault: Timestamp) -> Option<String> {
    let (head, body) = request.split_once("\r\n\r\n")?;
    let mut headers = head.lines();
    let sent_at = headers.find_map(|line| line.strip_prefix("webhook-timestamp: "))?;
    let delay = sent_at.parse::<i64>().ok()? - fault.as_millis() / 1000;
    let body: Value = serde_json::from_str(body).ok()?;
    let [urgency, event, outcome] = ["urgency", "type", "outcome"].map(|key| field(&body, key));
    let text = messages::text_of(request)?;
    Some(format!(
        "-- {delay:+} s, {urgency}, {event}, {outcome}\n{}\n",
        text.trim_end()
    ))
}

fn field<'a>(object: &'a Value, key: &str) -> &'a str {
    object[key].as_str().unwrap_or("-")
}

/// Returns a case's section of the file.
pub(crate) fn section(report: &Report) -> String {
    let (name, mode, outcome) = (&report.name, report.contender(), report.outcome.as_str());
    format!("== {name} ({mode}): {outcome}\n{}\n", report.transcript)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_transcript_has_the_delay_and_urgency_of_each_message_and_shows_silence() {
        let fault = Timestamp::from_millis(100_400);
        let body = json!({"urgency": "page", "type": "alert.triggered", "summary": "shop is down"});
        let request = format!("POST / HTTP/1.1\r\nwebhook-timestamp: 157\r\n\r\n{body}");
        assert_eq!(
            of(&[], &[request], fault),
            "-- +57 s, page, alert.triggered, -\nshop is down\n"
        );
        let incident = json!({"urgency": "none", "state": "open", "title": "shop is slow"});
        assert_eq!(
            of(&[incident], &[], fault),
            "incident (none, open): shop is slow\n-- no message\n"
        );
    }
}
