//! Lines that are JSON objects.

use super::levels::{self, Scale};
use super::{Options, Parsed, colors, keywords, plain};
use hale_model::Level;
use serde_json::{Map, Value};

type Object = Map<String, Value>;

/// The fields with a level, in any case. A name in any of them takes precedence over a number.
const LEVEL_FIELDS: [(&str, Scale); 24] = [
    ("level_name", Scale::Level),
    ("levelname", Scale::Level),
    ("level", Scale::Level),
    ("severity", Scale::Severity),
    ("lvl", Scale::Level),
    ("log.level", Scale::Level),
    ("@level", Scale::Level),
    ("@l", Scale::Level),
    ("loglevel", Scale::Level),
    ("log_level", Scale::Level),
    ("error_severity", Scale::Level),
    ("severitytext", Scale::Level),
    ("severity_text", Scale::Level),
    ("level.name", Scale::Level),
    ("record.level.name", Scale::Level),
    ("fields.level", Scale::Level),
    ("@fields.level", Scale::Level),
    ("meta.level", Scale::Level),
    ("metadata.level", Scale::Level),
    ("l", Scale::Level),
    ("levelno", Scale::Python),
    ("severitynumber", Scale::OpenTelemetry),
    ("severity_number", Scale::OpenTelemetry),
    ("log.syslog.severity.code", Scale::Syslog),
];
const MESSAGE_FIELDS: [&str; 13] = [
    "msg",
    "message",
    "@message",
    "@m",
    "@mt",
    "short_message",
    "fields.message",
    "record.message",
    "event",
    "error",
    "err",
    "body",
    "log",
];
/// Parts of the names of fields whose text a visitor chooses.
const VISITOR_FIELDS: [&str; 9] = [
    "agent", "refer", "url", "uri", "path", "query", "request", "user", "host",
];

pub(super) fn parse<'a>(line: &'a str, options: Options<'_>) -> Option<Parsed<'a>> {
    let object = object(line)?;
    let configured = options.level_field.and_then(|name| field(&object, name));
    let configured = configured.and_then(|v| name(v).or_else(|| number(v, Scale::Syslog)));
    let mut texts = MESSAGE_FIELDS
        .iter()
        .filter_map(|n| field(&object, n)?.as_str());
    let message = texts.find(|text| !text.is_empty()).map(colors::remove);
    let level = configured.or_else(|| stated(&object));
    let level = level.unwrap_or_else(|| match &message {
        // Serilog omits the level `Information`.
        _ if object.contains_key("@t") => Level::Info,
        Some(message) => plain::parse(message, options.default).level,
        None => options.default.unwrap_or_else(|| guess(&object)),
    });
    let parsed = match message {
        Some(message) => Parsed::new(level, message.trim().to_owned()),
        None => Parsed::new(level, line),
    };
    Some(Parsed {
        conforms: options.level_field.is_none() || configured.is_some(),
        ..parsed
    })
}

/// Parses an object. Of a line that was cut at the length limit, returns what precedes the cut.
pub(super) fn object(line: &str) -> Option<Object> {
    if !line.starts_with('{') {
        return None;
    }
    match serde_json::from_str(line) {
        Ok(object) => Some(object),
        Err(e) if e.is_eof() => completions(line).find_map(|text| serde_json::from_str(&text).ok()),
        Err(_) => None,
    }
}

/// Returns ways to complete a truncated object: inside its last string, before that string's last
/// escapes, and before its last comma.
fn completions(line: &str) -> impl Iterator<Item = String> {
    let escapes = line.rmatch_indices('\\').take(2).map(|(at, _)| at);
    let commas = line.rfind(",\"").or(line.rfind(','));
    let ends = [line.len()].into_iter().chain(escapes).chain(commas);
    ends.map(|end| closed(&line[..end]))
}

/// Closes the strings, lists and objects that are open at the end of a text.
fn closed(text: &str) -> String {
    let (mut open, mut chars) = (Vec::new(), text.chars());
    while let Some(c) = chars.next() {
        match (open.last(), c) {
            (Some('"'), '\\') => drop(chars.next()),
            (Some(&closing), _) if c == closing => drop(open.pop()),
            (Some('"'), _) => {}
            (_, '"') => open.push('"'),
            (_, '{') => open.push('}'),
            (_, '[') => open.push(']'),
            _ => {}
        }
    }
    text.chars().chain(open.into_iter().rev()).collect()
}

/// Finds a field in any case. A dot is part of its name, or leads into a nested object.
fn field<'a>(object: &'a Object, path: &str) -> Option<&'a Value> {
    object.iter().find_map(|(key, value)| {
        let (head, rest) = path.split_at_checked(key.len())?;
        match rest {
            _ if !head.eq_ignore_ascii_case(key) => None,
            "" => Some(value),
            _ => field(value.as_object()?, rest.strip_prefix('.')?),
        }
    })
}

fn stated(object: &Object) -> Option<Level> {
    let fields = || {
        LEVEL_FIELDS
            .iter()
            .filter_map(|(n, scale)| Some((field(object, n)?, *scale)))
    };
    let only_with =
        |marker: &str, key: &str| object.get(key).filter(|_| object.contains_key(marker));
    fields()
        .find_map(|(value, _)| name(value))
        // MongoDB, GELF and `journalctl --output json`.
        .or_else(|| name(only_with("ctx", "s")?))
        .or_else(|| number(only_with("short_message", "level")?, Scale::Syslog))
        .or_else(|| number(object.get("PRIORITY")?, Scale::Syslog).filter(|l| *l != Level::Info))
        .or_else(|| fields().find_map(|(value, scale)| number(value, scale)))
}

fn name(value: &Value) -> Option<Level> {
    levels::of_field(&colors::remove(value.as_str()?))
}

fn number(value: &Value, scale: Scale) -> Option<Level> {
    let number = value.as_u64().or_else(|| value.as_str()?.parse().ok())?;
    levels::of_number(number, scale)
}

/// Guesses the level of an object with unknown fields from the keywords in its texts.
fn guess(object: &Object) -> Level {
    let own = object.iter().filter(|(key, _)| {
        let key = key.to_ascii_lowercase();
        !VISITOR_FIELDS.iter().any(|part| key.contains(part))
    });
    let levels = own.filter_map(|(_, value)| Some(keywords::level(value.as_str()?)));
    levels.max().unwrap_or_default()
}
