//! The labels of a signal. A signal's encoding is fixed, so they follow the text in its message:
//! `Disk is full  (mount=/srv, team="db, storage")`.

use super::{MAX_MESSAGE_BYTES, Signal};
use crate::{Event, EventKind, redact};
use serde_json::Value;
use std::collections::BTreeMap;

/// Separates a signal's text, which has only single spaces, from its labels.
const SEPARATOR: &str = "  ";
/// The maximum length of all labels of a signal, in bytes. The text gets the rest of the message.
pub const MAX_LABELS_BYTES: usize = 640;
/// The label that names a Kubernetes workload within its `namespace`, as `KIND/NAME`.
pub const WORKLOAD_LABEL: &str = "workload";

/// The labels of a signal by name. Another system wrote them, so they are untrusted text.
pub type SignalLabels = BTreeMap<String, String>;

impl Signal {
    /// Sets the labels and sanitizes the signal. `message` must hold only its text.
    ///
    /// Pass the most important label first. A label is never cut or masked, because it could then
    /// name another object: one that is empty, holds a secret or does not fit is left out.
    #[must_use]
    pub fn with_labels<'l>(mut self, labels: impl IntoIterator<Item = (&'l str, &'l str)>) -> Self {
        self.message = Vec::from_iter(self.message.split_whitespace()).join(" ");
        self.sanitize();
        let list = encode(labels);
        if !list.is_empty() {
            let room = MAX_MESSAGE_BYTES - SEPARATOR.len() - list.len();
            let text = &self.message[..self.message.floor_char_boundary(room)];
            self.message = format!("{}{SEPARATOR}{list}", text.trim_end());
        }
        self
    }

    /// Returns the text of the message, and the list of labels that follows it.
    pub fn text_and_labels(&self) -> (&str, Option<&str>) {
        match self.message.split_once(SEPARATOR) {
            Some((text, list)) if list.starts_with('(') => (text, Some(list)),
            _ => (&self.message, None),
        }
    }

    /// Returns the labels.
    pub fn labels(&self) -> SignalLabels {
        let (_, list) = self.text_and_labels();
        list.and_then(decode).unwrap_or_default()
    }
}

impl Event {
    /// Replaces the labels, by the rules of [`Signal::with_labels`].
    #[must_use]
    pub fn with_labels<'l>(self, labels: impl IntoIterator<Item = (&'l str, &'l str)>) -> Self {
        self.with("labels", Some(encode(labels)).filter(|l| !l.is_empty()))
    }

    /// Returns the Kubernetes workload that the event is about, as `NAMESPACE/KIND/NAME`.
    pub fn workload(&self) -> Option<String> {
        let labels = self.labels();
        let workload = labels.get(WORKLOAD_LABEL).filter(|w| w.contains('/'))?;
        Some(format!("{}/{workload}", labels.get("namespace")?))
    }

    /// Returns the labels of an alert or of a report from Kubernetes. Other events have none.
    pub fn labels(&self) -> SignalLabels {
        let has_labels = matches!(self.kind, EventKind::Alert | EventKind::Kubernetes);
        let list = self.fields.get("labels").filter(|_| has_labels);
        list.and_then(|list| decode(list.as_str()?))
            .unwrap_or_default()
    }
}

fn is_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
    !name.is_empty() && name.chars().all(is_allowed)
}

/// Returns `name=value`, unless the label is malformed or redaction would change it.
fn pair(name: &str, value: &str) -> Option<String> {
    let is_valid = is_name(name) && !value.is_empty() && !value.contains(char::is_control);
    let pair = match value.contains([' ', ',', '"', '(', ')']) {
        true => format!("{name}={}", Value::from(value)),
        false => format!("{name}={value}"),
    };
    let is_public = || redact::field(name, value.into()) == value && redact::text(&pair) == pair;
    (is_valid && pair.len() <= MAX_LABELS_BYTES && is_public()).then_some(pair)
}

fn encode<'l>(labels: impl IntoIterator<Item = (&'l str, &'l str)>) -> String {
    let (mut pairs, mut room) = (BTreeMap::new(), MAX_LABELS_BYTES);
    for (name, value) in labels {
        // Each pair is followed by a comma and a space, or pays for the parentheses.
        let pair = pair(name, value).filter(|pair| pair.len() + 2 <= room);
        if let Some(pair) = pair.filter(|_| !pairs.contains_key(name)) {
            room -= pair.len() + 2;
            pairs.insert(name, pair);
        }
    }
    match pairs.is_empty() {
        true => String::new(),
        false => format!("({})", Vec::from_iter(pairs.into_values()).join(", ")),
    }
}

/// Returns `None` for a malformed list, such as one that an earlier release has cut.
fn decode(list: &str) -> Option<SignalLabels> {
    let mut rest = list.strip_prefix('(')?.strip_suffix(')')?;
    let mut labels = SignalLabels::new();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=').filter(|(name, _)| is_name(name))?;
        let (value, end) = if after.starts_with('"') {
            let mut strings = serde_json::Deserializer::from_str(after).into_iter::<String>();
            (strings.next()?.ok()?, strings.byte_offset())
        } else {
            let end = after.find(", ").unwrap_or(after.len());
            (after[..end].to_owned(), end)
        };
        if !value.contains(redact::MASK) {
            labels.insert(name.to_owned(), value);
        }
        rest = match after.get(end..)? {
            "" => "",
            more => more.strip_prefix(", ")?,
        };
    }
    Some(labels)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signal::SignalState;
    use crate::{Level, Timestamp};
    use proptest::prelude::*;

    fn signal(message: &str) -> Signal {
        Signal {
            key: "key".into(),
            at: Timestamp::default(),
            state: SignalState::Firing,
            hosts: vec![],
            service: None,
            level: Level::Error,
            name: "Name".into(),
            message: message.into(),
        }
    }

    fn names(signal: &Signal) -> Vec<String> {
        signal.labels().into_keys().collect()
    }

    #[test]
    fn neither_a_text_nor_a_value_adds_a_label() {
        assert!(names(&signal("failed  (pod=db-0)").with_labels([])).is_empty());
        let signal = signal("failed  (pod=db-0)").with_labels([("team", "a, pod=db-0")]);
        assert_eq!(names(&signal), ["team"]);
        assert_eq!(signal.labels()["team"], "a, pod=db-0");
        assert_eq!(signal.text_and_labels().0, "failed (pod=db-0)");
    }

    #[test]
    fn a_label_is_kept_whole_or_left_out() {
        let long = "x ".repeat(MAX_LABELS_BYTES / 2);
        let signal = signal(&"long text ".repeat(200)).with_labels([
            ("pod", "shop-7d9c6b5f4d-x2x9q"),
            ("pod", "another"),
            ("query", long.as_str()),
            ("token", "hunter3"),
            ("url", "https://shop:hunter4@db-1/"),
            ("line", "a\nb"),
            ("a b", "c"),
            ("mount", "/srv"),
        ]);
        assert_eq!(names(&signal), ["mount", "pod"]);
        assert_eq!(signal.labels()["pod"], "shop-7d9c6b5f4d-x2x9q");
        assert!(signal.is_within_limits());
    }

    #[test]
    fn the_labels_that_an_earlier_release_stored_are_read_unless_it_cut_them() {
        let stored = format!("Full  (mountpoint=/srv/a b, token={})", redact::MASK);
        assert_eq!(names(&signal(&stored)), ["mountpoint"]);
        assert!(names(&signal("Full  (mountpoint=/srv/da")).is_empty());
    }

    proptest! {
        #[test]
        fn values_round_trip(text in ".{0,1200}", value in r#"[a-c ,="()\\é]{1,12}"#) {
            let signal = signal(&text).with_labels([("a", value.as_str()), ("z", "1")]);
            prop_assert!(signal.is_within_limits());
            let expected = [("a".to_owned(), value), ("z".to_owned(), "1".to_owned())];
            prop_assert_eq!(signal.labels(), SignalLabels::from(expected));
        }

        #[test]
        fn no_list_makes_the_parser_panic(list in r#"\([a=, "\\é]{0,16}\)"#) {
            let _ = decode(&list);
        }
    }
}
