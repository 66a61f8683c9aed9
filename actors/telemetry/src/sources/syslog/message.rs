//! Parses one syslog message, or one line of a file that a syslog daemon wrote.

use std::borrow::Cow;
use syslog_loose::{Protocol, Variant};

/// Replaces the token's element in RFC 5424, where structured data must not be missing.
const PLACEHOLDER: &str = "[hale token=\"\"]";
/// RFC 3164 has no year. Hale ignores the time, and every date exists in a leap year.
const LEAP_YEAR: i32 = 2024;
/// The highest priority: facility 23, severity 7.
const MAX_PRIORITY: u8 = 191;

/// The parts of a message. A part that is missing is empty.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Message<'a> {
    /// The facility times 8, plus the severity.
    pub priority: Option<u8>,
    /// The host name that the sender claims.
    pub host: &'a str,
    /// The program name that the sender claims.
    pub program: &'a str,
    pub text: &'a str,
}

impl<'a> Message<'a> {
    /// Parses a message. One without a valid header consists only of text (RFC 3164, 4.3.3).
    pub fn parse(raw: &'a str) -> Self {
        let raw = raw.trim_end_matches(['\0', '\n', '\r']);
        let (priority, rest) = split_priority(raw);
        let parsed =
            syslog_loose::parse_message_with_year_exact(raw, |_| LEAP_YEAR, Variant::Either);
        let (host, (program, text)) = match parsed {
            Ok(parsed) if parsed.protocol != Protocol::RFC3164 => {
                let text = parsed.msg.trim_start_matches('\u{feff}').trim_start();
                let text = text.strip_prefix(PLACEHOLDER).unwrap_or(text).trim_start();
                let host = parsed.hostname.unwrap_or_default();
                (host, (parsed.appname.unwrap_or_default(), text))
            }
            // The parser would take a leading `[error]` for structured data, and a lone tag for a
            // host, so only the end of its timestamp is used.
            Ok(parsed) => match parsed.hostname.or(parsed.appname) {
                Some(first) => split_host(suffix_from(raw, first)),
                None => ("", ("", parsed.msg)),
            },
            Err(_) => ("", split_tag(rest).unwrap_or(("", rest))),
        };
        Self {
            priority,
            host,
            program,
            text,
        }
    }
}

/// Returns `whole` from the start of its subslice `part`.
fn suffix_from<'a>(whole: &'a str, part: &'a str) -> &'a str {
    let start = (part.as_ptr() as usize).checked_sub(whole.as_ptr() as usize);
    start.and_then(|start| whole.get(start..)).unwrap_or(part)
}

fn split_priority(raw: &str) -> (Option<u8>, &str) {
    let split = raw.strip_prefix('<').and_then(|rest| {
        let (number, rest) = rest.split_once('>')?;
        let priority = number.parse().ok().filter(|p| *p <= MAX_PRIORITY)?;
        Some((Some(priority), rest))
    });
    split.unwrap_or((None, raw))
}

/// Splits `host program[pid]: text`, in which the host or the tag can be missing.
fn split_host(rest: &str) -> (&str, (&str, &str)) {
    let (host, after) = rest.split_once(' ').unwrap_or((rest, ""));
    let is_address = host.parse::<core::net::IpAddr>().is_ok();
    match split_tag(rest).filter(|_| !is_address) {
        Some(tagged) => ("", tagged),
        None => (host, split_tag(after).unwrap_or(("", after))),
    }
}

/// Splits `program[pid]: text` into the program and the text.
fn split_tag(rest: &str) -> Option<(&str, &str)> {
    let (word, _) = rest.split_once(' ').unwrap_or((rest, ""));
    let end = word.find(':');
    let end = end.or_else(|| word.ends_with(']').then_some(word.len()))?;
    let (tag, text) = rest.split_at(end);
    let program = tag.split('[').next().filter(|name| !name.is_empty())?;
    // `ERROR: text` has no tag.
    let is_level = crate::log_line::level(program).is_some();
    let text = text.strip_prefix(':').unwrap_or(text);
    (!is_level).then(|| (program, text.strip_prefix(' ').unwrap_or(text)))
}

/// Removes every `[hale token="..."]` from a message, and returns the message and the first token.
/// The element's name can have an enterprise number: `hale@32473`.
pub(crate) fn take_token(raw: &str) -> (Cow<'_, str>, Option<&str>) {
    let is_rfc5424 = split_priority(raw).1.starts_with("1 ");
    let (mut kept, mut rest, mut first) = (String::new(), raw, None);
    while let Some((before, token, after)) = find_token(rest) {
        first = first.or(Some(token));
        kept.push_str(before);
        rest = if is_rfc5424 {
            kept.push_str(PLACEHOLDER);
            after
        } else {
            after.strip_prefix(' ').unwrap_or(after)
        };
    }
    match first {
        Some(_) => (Cow::Owned(kept + rest), first),
        None => (Cow::Borrowed(raw), None),
    }
}

/// Returns the text before the first token element, the token and the text after the element.
fn find_token(text: &str) -> Option<(&str, &str, &str)> {
    text.match_indices("[hale").find_map(|(start, name)| {
        let rest = &text[start + name.len()..];
        let rest = rest.trim_start_matches(|c: char| c == '@' || c.is_ascii_digit());
        let value = rest.strip_prefix(" token=\"")?;
        // A truncated message can end within the token.
        let (token, after) = value.split_once('"').unwrap_or((value, ""));
        let after = after.strip_prefix(']').unwrap_or(after);
        Some((&text[..start], token, after))
    })
}
