//! Removes the envelopes that container runtimes and syslog daemons put around a program's lines.

use super::levels::syslog_level;
use super::{Format, Options, Parsed, json, plain, postgres};
use crate::sources::syslog::Message;
use hale_model::Level;
use std::borrow::Cow;

/// Docker splits a longer line into fragments of this size.
const DOCKER_FRAGMENT_BYTES: usize = 16 << 10;

/// A program's line, or a part of it.
struct Fragment<'a> {
    text: Cow<'a, str>,
    is_stderr: bool,
    is_last: bool,
}

/// Returns the lines of one file to the form in which their program wrote them.
#[derive(Debug)]
pub(crate) struct Unwrapper {
    format: Format,
    max_bytes: usize,
    /// The start of the unfinished line of standard output, and of standard error.
    unfinished: [String; 2],
    /// Whether a quoted field of a `csvlog` record spans the end of the previous line.
    is_in_record: bool,
}

impl Unwrapper {
    /// Creates an unwrapper that cuts a joined line at `max_bytes`.
    pub(crate) fn new(format: Format, max_bytes: usize) -> Self {
        Self {
            format,
            max_bytes,
            unfinished: Default::default(),
            is_in_record: false,
        }
    }

    /// Calls `take` with each line that `line` completes. Returns false if it lacks the configured
    /// envelope; it is then passed on unchanged.
    pub(crate) fn unwrap(&mut self, line: &str, mut take: impl FnMut(&str)) -> bool {
        let fragment = match self.format {
            Format::Plain => None,
            Format::Docker => docker(line),
            Format::Cri => cri(line),
            _ => docker(line).or_else(|| cri(line)),
        };
        let Some(fragment) = fragment else {
            take(&self.indent_within_record(line));
            return !matches!(self.format, Format::Docker | Format::Cri);
        };
        let whole = &mut self.unfinished[usize::from(fragment.is_stderr)];
        let room = self.max_bytes.saturating_sub(whole.len());
        whole.push_str(&fragment.text[..fragment.text.floor_char_boundary(room)]);
        if fragment.is_last {
            for line in std::mem::take(whole).lines().filter(|l| !l.is_empty()) {
                take(&self.indent_within_record(line));
            }
        }
        true
    }

    /// Marks the later lines of a `csvlog` record as continuations, which is how `stderr` has them.
    fn indent_within_record<'a>(&mut self, line: &'a str) -> Cow<'a, str> {
        let has_open_quote = || line.bytes().filter(|b| *b == b'"').count() % 2 == 1;
        if postgres::csvlog(line).is_some() {
            self.is_in_record = has_open_quote();
        } else if self.is_in_record {
            self.is_in_record = !has_open_quote();
            return format!("\t{line}").into();
        }
        line.into()
    }
}

/// Parses `{"log":"text\n","stream":"stderr","time":"…"}`.
fn docker(line: &str) -> Option<Fragment<'_>> {
    if !line.starts_with('{') || !line.contains("\"log\"") {
        return None;
    }
    let object = json::object(line)?;
    let text = object.get("log")?.as_str()?.to_owned();
    let stream = object.get("stream").and_then(|stream| stream.as_str());
    // A line that was cut at the length limit has lost its other fields.
    let is_cut = object.len() == 1;
    (is_cut || stream.is_some()).then(|| Fragment {
        is_last: is_cut || text.ends_with('\n') || !is_split(&text, &object),
        is_stderr: stream == Some("stderr"),
        text: text.into(),
    })
}

/// Returns whether a text without a newline is a fragment. Log shippers also use Docker's field
/// names, and remove the newline.
fn is_split(text: &str, object: &serde_json::Map<String, serde_json::Value>) -> bool {
    text.len() >= DOCKER_FRAGMENT_BYTES || object.len() == 3 && object.contains_key("time")
}

/// Parses `2026-03-04T10:15:02.114Z stdout F text`, where `P` instead of `F` marks a fragment.
fn cri(line: &str) -> Option<Fragment<'_>> {
    let mut parts = line.splitn(4, ' ');
    let (time, stream, tags) = (parts.next()?, parts.next()?, parts.next()?);
    let tag = tags.split(':').next()?;
    let is_envelope = ["stdout", "stderr"].contains(&stream) && ["F", "P"].contains(&tag);
    (is_envelope && time.contains('T')).then(|| Fragment {
        text: parts.next().unwrap_or_default().into(),
        is_stderr: stream == "stderr",
        is_last: tag == "F",
    })
}

/// Removes syslog's priority and, of RFC 5424, the whole header. Returns the priority's level.
pub(super) fn syslog_priority(line: &str) -> (Option<Level>, &str) {
    let split = line.strip_prefix('<').and_then(|rest| {
        let (number, rest) = rest.split_once('>')?;
        let number: u32 = number.parse().ok().filter(|n| *n < 192)?;
        let text = match rest.starts_with("1 ") {
            true => Message::parse(line).text,
            false => rest,
        };
        Some((Some(syslog_level(number)), text))
    });
    split.unwrap_or((None, line))
}

/// Parses a line that must have a syslog header.
pub(super) fn syslog<'a>(line: &'a str, options: Options<'_>) -> Option<Parsed<'a>> {
    let message = Message::parse(line);
    let priority = message.priority.map(|p| syslog_level(p.into()));
    let default = priority.filter(|level| *level != Level::Info);
    (message.text.len() < line.len()).then(|| match plain::is_indented(message.text) {
        true => Parsed::continuation(message.text),
        false => super::detect(message.text, Options { default, ..options }),
    })
}
