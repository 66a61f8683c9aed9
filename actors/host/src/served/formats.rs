//! The log formats that nginx, Apache and HAProxy are configured with. No I/O.

use super::line::Fields;
use regex::Regex;
use std::sync::LazyLock;

const MAX_FORMATS: usize = 16;

static DIRECTIVE: LazyLock<Result<Regex, regex::Error>> = LazyLock::new(|| {
    Regex::new(
        r"(?m)^[^#\n]*?(?:log_format[ \t]+[^ \t\n]+[ \t\n]+(?:escape=[a-z]+)?|LogFormat|CustomLog[ \t]+[^ \t]+|log-format)[ \t\n]*",
    )
});
static VARIABLE: LazyLock<Result<Regex, regex::Error>> = LazyLock::new(|| {
    Regex::new(r"\$\{[A-Za-z0-9_]+\}|\$[A-Za-z0-9_]+|%[<>]?(?:\{[^}]*\})?(?:\[[^\]]*\]|[A-Za-z]+)")
});

/// A format: the text before its first variable, and each variable with the text that follows it.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Format {
    prefix: String,
    parts: Vec<(Variable, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Variable {
    Status,
    Request,
    Method,
    Target,
    Client,
    Bytes,
    /// With the seconds of its unit.
    Duration(f32),
    /// It contains one space.
    LocalTime,
    Other,
}

impl Variable {
    fn named(name: &str) -> Self {
        match name.replace(['{', '}', '<', '>'], "").as_str() {
            "$status" | "%s" | "%ST" => Self::Status,
            "$request" | "%r" | "%+Qr" => Self::Request,
            "$request_method" | "%m" | "%HM" => Self::Method,
            "$request_uri" | "$uri" | "%U" | "%HU" | "%HP" => Self::Target,
            "$remote_addr" | "%h" | "%a" | "%ci" => Self::Client,
            "$body_bytes_sent" | "$bytes_sent" | "%b" | "%B" | "%O" => Self::Bytes,
            "$request_time" | "%T" | "%sT" => Self::Duration(1.0),
            "%msT" | "%Ta" | "%Tt" => Self::Duration(1e-3),
            "%D" | "%usT" => Self::Duration(1e-6),
            "$time_local" | "%t" => Self::LocalTime,
            _ => Self::Other,
        }
    }
}

impl Format {
    /// Returns the formats with a status that a configuration defines, the most detailed first.
    pub(super) fn all_in(configuration: &str) -> Vec<Self> {
        let directives = DIRECTIVE
            .iter()
            .flat_map(|pattern| pattern.find_iter(configuration));
        let formats =
            directives.filter_map(|found| Self::parse(&strings(&configuration[found.end()..])));
        let mut formats = Vec::from_iter(formats.take(MAX_FORMATS));
        formats.sort_by_key(|format| std::cmp::Reverse(format.parts.len()));
        formats
    }

    fn parse(text: &str) -> Option<Self> {
        let pattern = VARIABLE.as_ref().ok()?;
        let is_haproxy = text.contains("%ST");
        // In HAProxy, these are the server, the backend and a time without a space.
        let named = |name: &str| match name {
            "%s" | "%b" | "%t" | "%T" | "%U" if is_haproxy => Variable::Other,
            _ => Variable::named(name),
        };
        let mut between = pattern.split(text).map(str::to_owned);
        let prefix = between.next()?;
        let parts = Vec::from_iter(
            pattern
                .find_iter(text)
                .map(|found| named(found.as_str()))
                .zip(between),
        );
        parts
            .iter()
            .any(|(variable, _)| *variable == Variable::Status)
            .then_some(Self { prefix, parts })
    }

    /// Splits a line, if it has this format.
    pub(super) fn split<'a>(&self, line: &'a str) -> Option<Fields<'a>> {
        let (mut rest, mut fields) = (line.strip_prefix(&self.prefix)?, Fields::default());
        for (n, (variable, follows)) in self.parts.iter().enumerate() {
            let spaces = match variable {
                Variable::LocalTime if follows.starts_with(' ') => 1,
                Variable::Request if follows == " " => 2,
                _ => 0,
            };
            let from = (0..spaces).try_fold(0, |at, _| Some(at + rest[at..].find(' ')? + 1))?;
            let end = match follows.as_str() {
                "" if n + 1 == self.parts.len() => rest.len(),
                text => rest[from..]
                    .match_indices(text)
                    .map(|(at, _)| from + at)
                    .find(|at| !rest[..*at].ends_with('\\'))?,
            };
            let value = &rest[..end];
            rest = &rest[end + follows.len()..];
            match variable {
                Variable::Status => fields.status = value,
                Variable::Request => fields.set_request(value.trim_matches('"')),
                Variable::Method => fields.method = value,
                Variable::Target => fields.target = value,
                Variable::Client => fields.client = value,
                Variable::Bytes => fields.bytes = value,
                Variable::Duration(unit) => {
                    fields.seconds = Some(value.parse::<f32>().ok()? * unit)
                }
                Variable::LocalTime | Variable::Other => {}
            }
        }
        Some(fields)
    }
}

/// Joins the quoted strings with which a text begins.
fn strings(text: &str) -> String {
    let (mut joined, mut quote, mut chars) = (String::new(), None, text.chars().take(4096));
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, '"' | '\'') => quote = Some(c),
            (None, _) if c.is_whitespace() => {}
            (None, _) => break,
            (_, '\\') => joined.extend(chars.next().map(|c| if c == 't' { '\t' } else { c })),
            _ if quote == Some(c) => quote = None,
            _ => joined.push(c),
        }
    }
    joined
}
