//! Finds patterns that depend on the wording of Hale's own messages.

use crate::finding::{Findings, Place};
use crate::node::Node;
use hale_model::EventKind;
use hale_model::event::contains_phrase;
use regex::RegexBuilder;

/// How an expression reads the text of an event.
const READERS: [&str; 3] = [".message", ".template", "incident.title"];

/// Checks `signature.logs`, and every expression that reads the text of an event.
pub(super) fn check(root: &Node, findings: &mut Findings) {
    let signature = root.get("metadata").and_then(|meta| meta.get("signature"));
    let logs = signature.and_then(|signature| signature.get("logs"));
    for node in logs.map_or(&[][..], Node::items) {
        if let Some(kind) = node.text().and_then(kind_aimed_at) {
            let name = kind.spec().name;
            let instead = format!("use `{{ kind: {name} }}` in `signature.events`");
            warn(node.at, kind, instead, findings);
        }
    }
    for (key, section) in root.entries() {
        if !["metadata", "scripts"].contains(&key.name.as_str()) {
            expressions(section, root, findings);
        }
    }
}

fn warn(at: Place, kind: EventKind, instead: String, findings: &mut Findings) {
    let name = kind.spec().name;
    let message = format!("the pattern matches the wording of Hale's own `{name}` message");
    findings.warning(at, message, instead);
}

fn expressions(node: &Node, root: &Node, findings: &mut Findings) {
    let values = node.entries().iter().map(|(_, value)| value);
    for child in values.chain(node.items()) {
        expressions(child, root, findings);
    }
    let reads_text = |text: &&str| READERS.iter().any(|reader| text.contains(reader));
    let Some(text) = node.text().filter(reads_text) else {
        return;
    };
    let parameters = root.get("parameters").map_or(&[][..], Node::entries).iter();
    let used = parameters.filter(|(key, _)| text.contains(&format!("params.{}", key.name)));
    let defaults = used.filter_map(|(_, parameter)| parameter.get("default")?.text());
    let mut patterns = literals(text)
        .into_iter()
        .chain(defaults.map(str::to_owned));
    if let Some(kind) = patterns.find_map(|pattern| kind_aimed_at(&pattern)) {
        let instead = format!("test `e.kind == '{}'` and `e.fields`", kind.spec().name);
        warn(node.at, kind, instead, findings);
    }
}

/// Returns the text between quotes. The argument of `startsWith` is prefixed with `^`.
fn literals(text: &str) -> Vec<String> {
    let of_quote = |quote: char| {
        let text = text.replace(&format!("startsWith({quote}"), &format!("{quote}^"));
        let quoted = text.split(quote).skip(1).step_by(2);
        quoted.map(|literal| literal.replace(r"\\", r"\")).collect()
    };
    let [single, double]: [Vec<String>; 2] = ['\'', '"'].map(of_quote);
    // Double quotes around single ones belong to a template, as in `check="${…}"`.
    let double = double.into_iter().filter(|literal| !literal.contains("${"));
    single.into_iter().chain(double).collect()
}

/// Returns the kind of event whose wording a pattern spells out or needs. A pattern for text that
/// other programs also write, such as `connection refused`, has none.
fn kind_aimed_at(pattern: &str) -> Option<EventKind> {
    let plain = pattern.replace('\\', "").to_ascii_lowercase();
    EventKind::ALL.iter().copied().find(|kind| {
        kind.spec().phrases.iter().any(|phrase| {
            let last_word = phrase.trim_end().rsplit(' ').next().unwrap_or(phrase);
            let needs = |sample: &&str| needs_phrase(pattern, sample, phrase);
            // Most patterns are ruled out by the last word, without being compiled.
            plain.contains(&last_word.to_ascii_lowercase())
                && (contains_phrase(&plain, phrase) || kind.spec().samples.iter().any(needs))
        })
    })
}

/// Returns whether a pattern matches the whole phrase in a sample, and nothing without it.
fn needs_phrase(pattern: &str, sample: &str, phrase: &str) -> bool {
    let regex = || RegexBuilder::new(pattern).case_insensitive(true).build();
    sample.contains(phrase)
        && regex().is_ok_and(|regex| {
            let found = regex.find(sample);
            found.is_some_and(|found| found.as_str().contains(phrase))
                && !regex.is_match(&sample.replace(phrase, "_"))
        })
}
