//! The variables of log formats, and the values that each can have.

use super::directives::Dialect;
use crate::served::line::{self, Fields};
use regex::Regex;
use std::sync::LazyLock;

static NGINX: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"\$\{[A-Za-z0-9_]+\}|\$[A-Za-z0-9_]+").ok());
static APACHE: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"%[<>!0-9,]*(?:\{[^}]*\})?[<>]?(?:\^[A-Za-z]{2}|[A-Za-z])").ok());
static HAPROXY: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r"%(?:\{[^}]*\})?(?:\[[^\]]*\]|[A-Za-z]+)").ok());

/// Returns the pattern of a variable's name.
pub(super) fn pattern(dialect: Dialect) -> Option<&'static Regex> {
    match dialect {
        Dialect::Nginx => NGINX.as_ref(),
        Dialect::Apache => APACHE.as_ref(),
        Dialect::Haproxy => HAPROXY.as_ref(),
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Variable {
    Status,
    Request,
    Method,
    Target,
    Client,
    Port,
    Bytes,
    /// With the seconds of its unit.
    Duration(f32),
    /// Apache's state of the connection, or HAProxy's termination state.
    Ending,
    /// HAProxy's captured headers, which may be missing.
    Optional,
    Other,
}

/// Splits a name such as `%>{ms}T` into the text in its braces and the rest, without signs.
fn split(name: &str) -> (&str, &str) {
    let inner = name.split_once('{').and_then(|(_, r)| r.split_once('}'));
    let (argument, rest) = inner.unwrap_or(("", name));
    let is_sign = |c: char| c.is_ascii_digit() || "$%<>!,".contains(c);
    (argument, rest.trim_start_matches(is_sign))
}

impl Variable {
    pub(super) fn named(dialect: Dialect, name: &str) -> Self {
        let (argument, name) = split(name);
        match dialect {
            Dialect::Nginx => match if name.is_empty() { argument } else { name } {
                "status" => Self::Status,
                "request" => Self::Request,
                "request_method" => Self::Method,
                "request_uri" | "uri" | "document_uri" => Self::Target,
                "remote_addr" => Self::Client,
                "remote_port" => Self::Port,
                "body_bytes_sent" | "bytes_sent" => Self::Bytes,
                "request_time" => Self::Duration(1.0),
                _ => Self::Other,
            },

            Dialect::Apache => match (name, argument) {
                ("s", _) => Self::Status,
                ("r", _) => Self::Request,
                ("m", _) => Self::Method,
                ("U", _) => Self::Target,
                ("h" | "a", _) => Self::Client,
                ("p", _) => Self::Port,
                ("b" | "B" | "O", _) => Self::Bytes,
                ("T", "" | "s") => Self::Duration(1.0),
                ("T", "ms") => Self::Duration(1e-3),
                ("T", "us") | ("D", _) => Self::Duration(1e-6),
                ("X", _) => Self::Ending,
                _ => Self::Other,
            },

            Dialect::Haproxy => match name {
                "ST" => Self::Status,
                "r" => Self::Request,
                "HM" => Self::Method,
                "HU" | "HP" | "HPO" => Self::Target,
                "ci" => Self::Client,
                "cp" => Self::Port,
                "B" => Self::Bytes,
                "Ta" | "Tt" => Self::Duration(1e-3),
                "ts" | "tsc" => Self::Ending,
                "hr" | "hs" | "hrl" | "hsl" => Self::Optional,
                _ => Self::Other,
            },
        }
    }

    /// Returns the variable for this one's value with that of `next` attached.
    pub(super) fn joined(self, next: Self) -> Self {
        match self == Self::Target || next == Self::Target {
            true => Self::Target,
            false => Self::Other,
        }
    }

    /// Stores a value. Returns whether the variable can have it.
    pub(super) fn assign<'a>(self, value: &'a str, fields: &mut Fields<'a>) -> bool {
        // HAProxy adds the quotes by a flag, and a plus sign if it logs before the response ends.
        let value = value.trim_matches('"');
        let is_number = || matches!(value, "" | "-") || value.parse::<u64>().is_ok();
        match self {
            Self::Status => {
                fields.status = value;
                line::is_status(value)
            }
            Self::Request => fields.set_request(value),
            Self::Method => {
                fields.method = value;
                line::is_method(value)
            }
            Self::Target => {
                fields.target = value;
                value.contains('/') || value == "*"
            }

            Self::Client => {
                fields.client = value;
                is_client(value)
            }
            Self::Port => is_number(),
            Self::Bytes => {
                fields.bytes = value;
                is_number()
            }
            Self::Duration(unit) => {
                fields.seconds = value.parse::<f32>().ok().map(|count| count * unit);
                fields.seconds.is_some() || is_number()
            }

            Self::Ending => {
                fields.ending = value;
                value.len() <= 4
            }
            Self::Optional => !value.contains('"'),
            Self::Other => true,
        }
    }
}

/// Returns whether a value is an address, a host name, or what servers log for a Unix socket.
fn is_client(value: &str) -> bool {
    let is_in_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    line::address(value).is_some()
        || value.contains('.') && value.chars().all(is_in_name)
        || ["-", "localhost", "unix", "unix:"].contains(&value)
}

/// Returns a text with the separators that every value of a variable contains.
pub(super) fn sample(dialect: Dialect, name: &str) -> String {
    if Variable::named(dialect, name) == Variable::Request {
        return "0 0 0".into();
    }
    match (dialect, split(name)) {
        (Dialect::Nginx, ("time_local", "") | ("", "time_local")) => "0/0/0:0:0:0 0".into(),
        (Dialect::Nginx, ("time_iso8601", "") | ("", "time_iso8601")) => "0-0-0T0:0:0".into(),
        (Dialect::Apache, ("", "t")) => "[0/0/0:0:0:0 0]".into(),
        (Dialect::Apache, (time, "t")) => time_sample(time),
        (Dialect::Haproxy, (_, "T" | "Tl" | "trg" | "trl")) => "0/0/0:0:0:0 0".into(),
        _ => String::new(),
    }
}

/// Returns the shape of a time in a format of strftime(3).
fn time_sample(format: &str) -> String {
    let format = format.trim_start_matches("begin:");
    let mut chars = format.trim_start_matches("end:").chars();
    let mut sample = String::new();
    while let Some(c) = chars.next() {
        if c != '%' {
            sample.push(c);
            continue;
        }
        sample.push_str(match chars.next() {
            Some('F') => "0-0-0",
            Some('D' | 'x') => "0/0/0",
            Some('T' | 'X') => "0:0:0",
            Some('R') => "0:0",
            Some('r') => "0:0:0 0",
            Some('c') => "0 0 0 0:0:0 0",
            _ => "0",
        });
    }
    sample
}
