//! Splits a line by a log format that nginx, Apache or HAProxy is configured with. No I/O.
//!
//! A format does not say where a value ends, because a value may contain the text that follows it.
//! Each variable therefore has a type, and a split that gives one a wrong value is revised.

mod directives;
mod variables;

use super::line::Fields;
use directives::Dialect;
use variables::Variable;

const MAX_FORMATS: usize = 16;
const MAX_VARIABLES: usize = 100;
/// Limit on the ends of values that are tried for one line and format, beyond the first ones.
const MAX_REVISIONS: u32 = 64;

/// A format: the text before its first variable, and its variables.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Format {
    prefix: String,
    parts: Vec<Part>,
}

#[derive(Debug, Clone, PartialEq)]
struct Part {
    variable: Variable,
    /// The text after the value. Only the last part may have none.
    follows: String,
    /// How often every value contains that text, as a time does a space.
    repeats: usize,
}

/// Returns the fields of a line for each format that it fits, the best fit first.
pub(super) fn splits<'a>(formats: &'a [Format], line: &'a str) -> impl Iterator<Item = Fields<'a>> {
    let with = move |revisions| {
        formats
            .iter()
            .filter_map(move |format| format.split(line, revisions))
    };
    with(0).chain(with(MAX_REVISIONS))
}

impl Format {
    /// Returns the formats with a status that a configuration defines, the most detailed first.
    pub(super) fn all_in(configuration: &str) -> Vec<Self> {
        let mut formats: Vec<Self> = vec![];
        for (dialect, text) in directives::all_in(configuration) {
            // Each virtual host may repeat a format.
            let new = Self::parse(dialect, &text).filter(|new| !formats.contains(new));
            formats.extend(new);
            if formats.len() == MAX_FORMATS {
                break;
            }
        }
        formats.sort_by_key(|format| std::cmp::Reverse(format.parts.len()));
        formats
    }

    fn parse(dialect: Dialect, text: &str) -> Option<Self> {
        let pattern = variables::pattern(dialect)?;
        let mut between = pattern.split(text);
        let prefix = between.next()?.to_owned();

        let mut parts: Vec<Part> = vec![];
        let mut sample = String::new();
        for (name, follows) in pattern.find_iter(text).zip(between) {
            let mut variable = Variable::named(dialect, name.as_str());

            // Variables with nothing between them, such as a path and its query, are one value.
            match parts.pop_if(|last| last.follows.is_empty()) {
                Some(last) => variable = last.variable.joined(variable),
                None => sample.clear(),
            }
            sample.push_str(&variables::sample(dialect, name.as_str()));
            parts.push(Part {
                variable,
                follows: follows.to_owned(),
                repeats: sample.matches(follows).count(),
            });
        }

        let has_status = parts.iter().any(|part| part.variable == Variable::Status);
        (has_status && parts.len() <= MAX_VARIABLES).then_some(Self { prefix, parts })
    }

    fn split<'a>(&self, line: &'a str, mut revisions: u32) -> Option<Fields<'a>> {
        let mut fields = Fields::default();
        let rest = line.strip_prefix(&self.prefix)?;
        fill(&self.parts, rest, &mut revisions, &mut fields).then_some(fields)
    }
}

/// Assigns the values in `text` to `fields`. Returns whether all parts have a valid one.
fn fill<'a>(parts: &[Part], text: &'a str, revisions: &mut u32, fields: &mut Fields<'a>) -> bool {
    let Some((part, later)) = parts.split_first() else {
        return true;
    };
    if part.follows.is_empty() {
        return part.variable.assign(text, fields);
    }

    for (n, end) in part.ends(text).enumerate() {
        // A value that grew beyond a quote could take the status from text that a client sent.
        let value = &text[..end];
        let is_too_long = n > 0 && part.variable == Variable::Other && value.contains('"');
        if is_too_long || n > 0 && !spend(revisions) {
            break;
        }

        let rest = &text[end + part.follows.len()..];
        if part.variable.assign(value, fields) && fill(later, rest, revisions, fields) {
            return true;
        }
    }

    // HAProxy leaves out an empty value together with its space.
    part.variable == Variable::Optional
        && part.follows == " "
        && spend(revisions)
        && fill(later, text, revisions, fields)
}

fn spend(revisions: &mut u32) -> bool {
    let has_any = *revisions > 0;
    *revisions = revisions.saturating_sub(1);
    has_any
}

impl Part {
    /// Returns the positions at which the value at the start of `text` may end, the nearest first.
    fn ends(&self, text: &str) -> impl Iterator<Item = usize> {
        let found = text.match_indices(self.follows.as_str());
        let unescaped = found.map(|(at, _)| at).filter(move |at| {
            let backslashes = text[..*at].bytes().rev().take_while(|b| *b == b'\\');
            backslashes.count() % 2 == 0
        });
        unescaped
            .skip(self.repeats)
            .filter(move |at| self.variable != Variable::Other || !self.is_within_list(text, *at))
    }

    /// Returns whether a position is between the items of a list. nginx writes `a, b : c` for the
    /// upstream servers that it has tried, and proxies write `a, b` for the addresses of a client.
    fn is_within_list(&self, text: &str, at: usize) -> bool {
        let (before, after) = text.split_at(at);
        match self.follows.as_str() {
            " " => before.ends_with(',') || before.ends_with(" :") || after.starts_with(" : "),
            "," => after.starts_with(", "),
            _ => false,
        }
    }
}
