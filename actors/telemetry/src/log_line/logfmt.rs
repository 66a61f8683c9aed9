//! Lines of `key=value` pairs.

use super::levels::{self, Scale};
use super::{Options, Parsed, keywords};
use std::borrow::Cow;

const LEVEL_KEYS: [&str; 6] = [
    "level",
    "lvl",
    "severity",
    "loglevel",
    "log_level",
    "log.level",
];
const MESSAGE_KEYS: [&str; 3] = ["msg", "message", "event"];

/// Returns whether a text starts with a pair.
pub(super) fn starts(text: &str) -> bool {
    let is_key = |c: char| c.is_ascii_alphanumeric() || "_.-@".contains(c);
    let rest = text.trim_start_matches(is_key);
    rest.len() < text.len() && rest.starts_with('=')
}

/// Parses a text that is known to be logfmt. It need not state a level.
pub(super) fn parse<'a>(text: &'a str, options: Options<'_>) -> Option<Parsed<'a>> {
    with_level(text, options).or_else(|| {
        let message = find(text, &MESSAGE_KEYS).map_or(text.into(), unescape);
        let level = options.default.unwrap_or_else(|| keywords::level(&message));
        Some(Parsed {
            conforms: options.level_field.is_none(),
            ..Parsed::new(level, message)
        })
    })
}

/// Parses a text in which a pair states the level.
pub(super) fn with_level<'a>(text: &'a str, options: Options<'_>) -> Option<Parsed<'a>> {
    let configured = options.level_field.and_then(|key| find(text, &[key]));
    let configured = configured.and_then(|value| levels::of_text(value, Scale::Syslog));
    // `level=80` is more often a battery's or a tank's than a logger's.
    let level = configured.or_else(|| levels::of_field(find(text, &LEVEL_KEYS)?))?;
    Some(Parsed {
        conforms: options.level_field.is_none() || configured.is_some(),
        ..Parsed::new(
            level,
            find(text, &MESSAGE_KEYS).map_or(text.into(), unescape),
        )
    })
}

/// Returns the value of the first of `keys` that the text has.
fn find<'a>(text: &'a str, keys: &[&str]) -> Option<&'a str> {
    let value = |key: &&str| pairs(text).find(|(name, _)| name.eq_ignore_ascii_case(key));
    Some(keys.iter().find_map(value)?.1)
}

/// Returns the pairs, without the quotes of their values. Other words are skipped.
fn pairs(mut text: &str) -> impl Iterator<Item = (&str, &str)> {
    std::iter::from_fn(move || {
        let (before, after) = text.split_once('=')?;
        let value;
        (value, text) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_at(closing_quote(quoted)),
            None => after.split_once([' ', '\t']).unwrap_or((after, "")),
        };
        Some((before.rsplit([' ', '\t']).next()?, value))
    })
}

fn closing_quote(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().position(|byte| {
        let ends = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        ends
    });
    end.unwrap_or(text.len())
}

fn unescape(value: &str) -> Cow<'_, str> {
    match value.contains("\\\"") {
        true => value.replace("\\\"", "\"").into(),
        false => value.trim().into(),
    }
}
