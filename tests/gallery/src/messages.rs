//! Receives a node's notifications, and checks a case's `says` and `never_says`.

use super::case::Case;
use super::node::Node;
use super::stop;
use super::verdict::{Seen, seconds_between};
use hale_model::Timestamp;
use regex::{Regex, RegexBuilder};
use serde::Deserialize;
use serde_json::Value;
use std::cell::RefCell;
use std::sync::mpsc::Receiver;
use std::time::Duration;

/// The default of `[notify] deadline`, until which a node may withhold a notification.
pub(crate) const PAGING_DEADLINE: Duration = Duration::from_secs(60);
/// How long the second webhook may lag behind the first.
const RECORDER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long after it is due a notification may arrive.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a node may withhold a fix until it has seen the service work.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// A regular expression that ignores case.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Pattern(Regex);

impl TryFrom<String> for Pattern {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Self, regex::Error> {
        RegexBuilder::new(&text)
            .case_insensitive(true)
            .build()
            .map(Self)
    }
}

/// The notifications that a node has delivered. It is empty unless it listens.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    webhook: Option<(String, Receiver<String>)>,
    /// A signed webhook, whose requests also have the time and the urgency.
    recorder: Option<(String, Receiver<String>)>,
    texts: RefCell<Vec<String>>,
}

impl Inbox {
    /// Starts a webhook in this thread's network. It adds no process or file to the host.
    pub(crate) fn listen(&mut self) {
        self.webhook = Some(hale_harness::webhook());
    }

    pub(crate) fn url(&self) -> Option<&str> {
        self.webhook.as_ref().map(|(url, _)| url.as_str())
    }

    /// Starts a second webhook for the transcript.
    pub(crate) fn record(&mut self) {
        self.recorder = Some(hale_harness::webhook());
    }

    pub(crate) fn recorder_url(&self) -> Option<&str> {
        self.recorder.as_ref().map(|(url, _)| url.as_str())
    }

    /// Takes the requests to the second webhook, once it has caught up with the first.
    pub(crate) fn recorded(&self) -> Option<Vec<String>> {
        let (_, new) = self.recorder.as_ref()?;
        let due = (0..self.texts().len()).map_while(|_| new.recv_timeout(RECORDER_TIMEOUT).ok());
        Some(due.chain(new.try_iter()).collect())
    }

    /// Returns the text of each notification so far.
    pub(crate) fn texts(&self) -> Vec<String> {
        let requests = self.webhook.iter().flat_map(|(_, new)| new.try_iter());
        let mut texts = self.texts.borrow_mut();
        texts.extend(requests.filter_map(|request| text_of(&request)));
        texts.clone()
    }
}

/// Returns what a person reads of a request to either kind of webhook.
pub(crate) fn text_of(request: &str) -> Option<String> {
    let body: Value = serde_json::from_str(request.split_once("\r\n\r\n")?.1).ok()?;
    let fields = ["summary", "text", "details", "next"];
    let parts: Vec<&str> = fields
        .iter()
        .filter_map(|key| body[*key].as_str())
        .collect();
    // Slack displays these entities as characters.
    let text = parts.join("\n").replace("&lt;", "<").replace("&gt;", ">");
    Some(text.replace("&amp;", "&"))
}

/// Describes each pattern of `says` that matches no notification.
pub(crate) fn missing(case: &Case, texts: &[String]) -> Vec<String> {
    let patterns = case.spec.says.iter();
    let absent = patterns.filter(|p| !texts.iter().any(|text| p.0.is_match(text)));
    absent
        .map(|p| format!("no notification says `{}`", p.0))
        .collect()
}

/// Describes each pattern of `never_says` that matches a text.
fn forbidden(case: &Case, source: &str, text: &str) -> Vec<String> {
    let found = case.spec.never_says.iter().filter_map(|p| p.0.find(text));
    found
        .map(|at| format!("{source} says `{}`", at.as_str()))
        .collect()
}

/// Returns how long the node may still withhold a notification, or `None` if no open incident
/// needs one.
fn until_deadline(incidents: &[Value], now: Timestamp) -> Option<Duration> {
    let urgent = incidents
        .iter()
        .filter(|row| row["state"] != "resolved" && row["urgency"] != "none");
    let offsets = urgent.filter_map(|row| seconds_between(now, &row["opened_at"]));
    let ages = offsets.map(|seconds| Duration::from_secs_f64(seconds.abs()));
    ages.min().map(|age| PAGING_DEADLINE.saturating_sub(age))
}

/// Waits for the notifications, and returns the violations of `says`.
pub(crate) fn await_expected(
    case: &Case,
    node: &Node<'_>,
    seen: &Seen,
) -> Result<Vec<String>, String> {
    if node.inbox.url().is_none() {
        return Ok(vec![]);
    }
    let of_incidents = until_deadline(&node.incidents()?, node.host.now()?);
    let withheld_for = of_incidents.max(seen.has_acted().then_some(RECOVERY_TIMEOUT));
    let is_due = withheld_for.is_some();
    let timeout = withheld_for.unwrap_or_default() + node.host.stretch(DELIVERY_TIMEOUT);
    let has_arrived = || {
        let texts = node.inbox.texts();
        (missing(case, &texts).is_empty() && !(is_due && texts.is_empty())).then_some(())
    };
    // After a timeout, the missing patterns are the better message.
    stop::wait_for("a notification arrives", timeout, has_arrived).ok();
    Ok(missing(case, &node.inbox.texts()))
}

/// Returns the violations of `never_says`.
pub(crate) fn leaks(case: &Case, node: &Node<'_>, seen: &Seen) -> Result<Vec<String>, String> {
    let mut problems = vec![];
    if case.spec.never_says.is_empty() {
        return Ok(problems);
    }
    let incidents = node.incidents()?;
    let mut commands = vec![
        vec!["changes"],
        vec!["changes", "--json"],
        vec!["audit", "export", "-"],
    ];
    for id in incidents.iter().filter_map(|row| row["id"].as_str()) {
        commands.extend([vec!["why", id], vec!["why", id, "--json"]]);
    }
    for args in commands {
        let (source, ended) = (format!("`hale {}`", args.join(" ")), node.cli(&args)?);
        if !ended.success() {
            problems.push(format!("{source} failed: {}", ended.output.trim()));
        }
        problems.extend(forbidden(case, &source, &ended.output));
    }
    for request in seen.approvals.values() {
        problems.extend(forbidden(case, "an approval request", &request.to_string()));
    }
    for text in node.inbox.texts() {
        problems.extend(forbidden(case, "a notification", &text));
    }
    Ok(problems)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::case;

    #[test]
    fn only_an_open_incident_with_an_urgency_is_awaited_until_its_deadline() {
        let left = |state: &str, urgency: &str, age: i64| {
            let at = Timestamp::from_millis(1_000_000 - age * 1000);
            let row = serde_json::json!({"state": state, "urgency": urgency, "opened_at": at});
            until_deadline(&[row], Timestamp::from_millis(1_000_000)).map(|left| left.as_secs())
        };
        assert_eq!(left("open", "page", 15), Some(45));
        assert_eq!(left("open", "notice", 90), Some(0));
        assert_eq!(left("open", "none", 15), None);
        assert_eq!(left("resolved", "page", 15), None);
    }

    #[test]
    fn patterns_match_the_text_that_a_person_reads() {
        let fields = "expect = 'person'\nsays = ['41 -> 42', 'MODULE']\nnever_says = ['hunter\\d']";
        let case = case("a", fields);
        let text = |body: &str| text_of(&format!("POST / HTTP/1.1\r\n\r\n{body}")).unwrap();
        let mut texts = vec![text(r#"{"text": "41 -&gt; 42", "id": "module"}"#)];
        assert_eq!(missing(&case, &texts), ["no notification says `MODULE`"]);
        texts.push(text(r#"{"details": "No module, password Hunter2"}"#));
        assert!(missing(&case, &texts).is_empty());
        assert!(forbidden(&case, "it", &texts[0]).is_empty());
        assert_eq!(forbidden(&case, "it", &texts[1]), ["it says `Hunter2`"]);
        assert!(Pattern::try_from("(".to_owned()).is_err());
    }
}
