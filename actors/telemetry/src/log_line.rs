//! Finds the level and the message of a log line, in layers: the container's envelope, a syslog
//! header, a structured format, and last plain text.

mod colors;
mod envelope;
mod json;
mod keywords;
mod levels;
mod logfmt;
mod multiline;
mod plain;
mod postgres;
#[cfg(test)]
mod tests;

pub(crate) use envelope::Unwrapper;
pub(crate) use levels::{level, syslog_level};
pub(crate) use multiline::Joiner;

use hale_model::Level;
use serde::Deserialize;
use std::borrow::Cow;

/// The format of a log file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// Detects the format of each line.
    #[default]
    Auto,
    /// The envelope of Docker's `json-file` driver, around any format.
    Docker,
    /// The envelope of containerd and CRI-O, around any format.
    Cri,
    /// A syslog header before any format.
    Syslog,
    /// One JSON object per line.
    #[serde(alias = "jsonlog")]
    Json,
    /// `key=value` pairs.
    Logfmt,
    /// The format of Kubernetes' components.
    #[serde(alias = "glog")]
    Klog,
    /// PostgreSQL's CSV log.
    Csvlog,
    /// Text without an envelope or a structure.
    #[serde(alias = "text")]
    Plain,
}

/// How to parse the lines of a source.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Options<'a> {
    pub format: Format,
    /// The JSON or logfmt field with the level. Dots separate the names of nested fields.
    pub level_field: Option<&'a str>,
    /// The level of a line that names none. Without it, keywords decide.
    pub default: Option<Level>,
}

/// A line's level and its message, without timestamp, host, process and level.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Parsed<'a> {
    pub level: Level,
    pub message: Cow<'a, str>,
    /// Whether it continues the previous line, as a stack frame or a detail does.
    pub continues: bool,
    /// Whether it has the configured format and level field.
    pub conforms: bool,
}

impl<'a> Parsed<'a> {
    fn new(level: Level, message: impl Into<Cow<'a, str>>) -> Self {
        Self {
            level,
            message: message.into(),
            continues: false,
            conforms: true,
        }
    }

    fn continuation(message: &'a str) -> Self {
        Self {
            continues: true,
            ..Self::new(Level::Info, message.trim())
        }
    }

    fn into_owned(self) -> Parsed<'static> {
        Parsed {
            message: Cow::Owned(self.message.into_owned()),
            ..self
        }
    }
}

/// Parses a line of any format, outside an envelope.
pub(crate) fn parse(line: &str) -> Parsed<'_> {
    parse_with(line, Options::default())
}

/// Parses a line outside an envelope. A line that lacks the configured format is read as any other.
pub(crate) fn parse_with<'a>(line: &'a str, options: Options<'_>) -> Parsed<'a> {
    let mut parsed = match colors::remove(line) {
        Cow::Borrowed(line) => without_colors(line, options),
        Cow::Owned(line) => without_colors(&line, options).into_owned(),
    };
    if parsed.level > Level::Info && is_caused_by_client(&parsed.message) {
        parsed.level = Level::Info;
    }
    parsed
}

/// Returns whether a server logged an error only because a client left: a port probe before its TLS
/// handshake, or a user who canceled a query.
fn is_caused_by_client(message: &str) -> bool {
    let has_left = message.ends_with("EOF") || message.ends_with("connection reset by peer");
    has_left && message.contains("TLS handshake error")
        || message == "canceling statement due to user request"
}

fn without_colors<'a>(line: &'a str, options: Options<'_>) -> Parsed<'a> {
    // A byte order mark precedes a file's first line. That of UTF-16 is invalid UTF-8.
    let line = line.trim_start_matches(['\u{feff}', '\u{fffd}']).trim_end();
    if plain::is_indented(line) {
        return Parsed::continuation(line);
    }
    let line = line.trim_start();
    let declared = match options.format {
        Format::Auto | Format::Docker | Format::Cri => return detect(line, options),
        Format::Syslog => envelope::syslog(line, options),
        Format::Json => json::parse(line, options),
        Format::Logfmt => logfmt::parse(line, options).filter(|_| logfmt::starts(line)),
        Format::Klog => plain::klog(line),
        Format::Csvlog => postgres::csvlog(line),
        Format::Plain => Some(plain::parse(line, options.default)),
    };
    declared.unwrap_or_else(|| Parsed {
        conforms: false,
        ..detect(line, options)
    })
}

fn detect<'a>(line: &'a str, options: Options<'_>) -> Parsed<'a> {
    let (priority, line) = envelope::syslog_priority(line);
    let default = priority.or(options.default);
    let options = Options { default, ..options };
    let inner = || plain::after_header(line).and_then(|inner| structured(inner, options));
    let parsed = structured(line, options).or_else(inner);
    parsed.unwrap_or_else(|| Parsed {
        conforms: options.level_field.is_none(),
        ..plain::parse(line, default)
    })
}

fn structured<'a>(text: &'a str, options: Options<'_>) -> Option<Parsed<'a>> {
    json::parse(text, options)
        .or_else(|| plain::klog(text))
        .or_else(|| postgres::csvlog(text))
        .or_else(|| logfmt::starts(text).then(|| logfmt::with_level(text, options))?)
}
