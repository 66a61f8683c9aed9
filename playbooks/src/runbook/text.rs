//! Reduces an incident's text to what is the same on every host, and to characters that have no
//! meaning in YAML, CEL strings, templates or regular expressions. `*` marks what was left out.

use hale_model::Incident;
use regex::Regex;

const MAX_VALUE_CHARS: usize = 100;
const MAX_PATTERN_CHARS: usize = 120;
/// A pattern with fewer letters would match unrelated lines.
const MIN_PATTERN_LETTERS: usize = 5;
const FOLD_COLUMNS: usize = 96;
/// A template's placeholder, a word with a digit, or the name of a day or month.
const VARIABLE: &str = r"<\*>|[\w.-]*\d[\w.-]*|\b(Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b";

fn replaced(text: &str, pattern: &str, by: &str) -> String {
    Regex::new(pattern).map_or_else(
        |_| String::new(),
        |regex| regex.replace_all(text, by).into(),
    )
}

/// Returns the first characters of a text.
pub(super) fn start(text: &str, chars: usize) -> &str {
    text.char_indices()
        .nth(chars)
        .map_or(text, |(at, _)| &text[..at])
}

/// Leaves out the host's full and short name, unless its service has that name too.
pub(super) fn without_host(text: &str, incident: &Incident) -> String {
    let host = incident.host.as_str();
    let names = [host, host.split('.').next().unwrap_or(host)].into_iter();
    let names = names.filter(|name| incident.service.iter().all(|s| s.as_str() != *name));
    names.fold(text.to_owned(), |text, name| {
        let pattern = format!(r"(?i)(\b|_){}(\b|_)", regex::escape(name));
        replaced(&text, &pattern, "*")
    })
}

/// Returns a wildcard pattern for a name, such as a unit's or an alert's.
pub(super) fn wildcard(name: &str) -> String {
    let kept = start(name, MAX_VALUE_CHARS);
    let rest = if kept.len() < name.len() { "*" } else { "" };
    replaced(&format!("{kept}{rest}"), r"[^\w ./:@-]+", "*")
}

/// Returns the CEL condition that an operand matches a result of [`wildcard`].
pub(super) fn comparison(operand: &str, wildcard: &str) -> String {
    if !wildcard.contains('*') {
        return format!("{operand} == '{wildcard}'");
    }
    let pattern = wildcard.replace('.', "[.]").replace('*', ".*");
    format!("{operand}.matches('(?s)^{pattern}$')")
}

/// Returns a regular expression for the constant words of a template, if it matches the message.
pub(super) fn line_pattern(template: &str, message: &str) -> Option<String> {
    let constant = replaced(template.lines().next()?, VARIABLE, "*");
    // The second form is for a message whose white space differs from its template's.
    [r"[\W\d_]{2,}|[^\w ]|[\d_]", r"[\W\d_]+"]
        .into_iter()
        .find_map(|gap| {
            let pattern = replaced(&constant, gap, ".*");
            let pattern = start(&pattern, MAX_PATTERN_CHARS).trim_matches(['.', '*', ' ']);
            let is_specific = pattern.matches(char::is_alphabetic).count() >= MIN_PATTERN_LETTERS;
            (is_specific && Regex::new(pattern).ok()?.is_match(message)).then(|| pattern.to_owned())
        })
}

/// Returns the words of a text, without times and without numbers of more than 3 digits.
pub(super) fn prose(text: &str) -> String {
    let words = replaced(text, r"\d+ ×|\S*(\d{4}|\d:\d)\S*|[^\w.,/:@-]", " ");
    Vec::from_iter(words.split_whitespace()).join(" ")
}

/// Wraps prose as the lines of a folded block in `metadata`.
pub(super) fn folded(prose: &str) -> String {
    let mut lines: Vec<String> = vec![];
    for word in prose.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < FOLD_COLUMNS => *line += &format!(" {word}"),
            _ => lines.push(format!("    {word}")),
        }
    }
    lines.join("\n")
}
