//! Parses the lines whose values have names: JSON, also behind a prefix, and logfmt.
//!
//! Names are compared in lower case and without `_` and `-`, so one row covers their spellings.

use super::{Fields, Request, is_method, is_status, text, without_colours};
use serde_json::{Map, Value};
use std::borrow::Cow;

/// The names of each field, the most specific first.
const STATUS: &str = "downstreamstatus statuscode responsecode responsestatus httpstatus status";
const METHOD: &str = "method requestmethod httpmethod verb";
const TARGET: &str = "requesturi uri url path requestpath originalurl requesturl";
const REQUEST_LINE: &str = "request requestline";
const CLIENT: &str = "clientip remoteip remoteaddr remoteaddress clienthost ip client \
                      downstreamremoteaddress";
const BYTES: &str =
    "size bodybytessent bytessent bytes bytesout downstreamcontentsize responsesize";
/// The names of durations, with the seconds of their unit.
const DURATIONS: [(&str, f32); 2] = [
    ("requesttime", 1.0),
    ("durationms latencyms timems responsetime", 1e-3),
];
/// A container engine or a logging library puts a line of text under one of these names.
const WRAPPED: &str = "log message msg";
/// How many objects deep a field may be.
const MAX_DEPTH: usize = 3;

/// The values of a line by name, the outer ones first.
#[derive(Default)]
struct Values<'a>(Vec<(String, Cow<'a, str>)>);

impl<'a> Values<'a> {
    fn push(&mut self, name: &str, value: Cow<'a, str>) {
        // A name such as `http.response.status_code` stands for nested objects.
        let last = name.rsplit('.').next().unwrap_or(name);
        let letters = last.chars().filter(|c| !matches!(c, '_' | '-'));
        let name = letters.map(|c| c.to_ascii_lowercase()).collect();
        self.0.push((name, value));
    }

    fn add_object(&mut self, object: &'a Map<String, Value>, depth: usize) {
        for (name, value) in object {
            match value {
                Value::String(text) => self.push(name, Cow::Borrowed(text)),
                Value::Number(number) => self.push(name, Cow::Owned(number.to_string())),
                _ => {}
            }
        }

        // A client chooses the names and values in these.
        let is_from_client = |name: &str| {
            name.ends_with("eaders") || ["body", "cookies", "params", "query"].contains(&name)
        };
        for (name, value) in object {
            if let Value::Object(inner) = value
                && depth < MAX_DEPTH
                && !is_from_client(name)
            {
                self.add_object(inner, depth + 1);
            }
        }
    }

    /// Returns the value of the first of `names` that has a valid one.
    fn find(&self, names: &str, is_valid: impl Fn(&str) -> bool) -> Option<&str> {
        names.split(' ').find_map(|wanted| {
            let mut all = self.0.iter();
            let (_, value) = all.find(|(name, value)| name == wanted && is_valid(value))?;
            Some(&**value)
        })
    }

    /// Returns the duration. `unit` is that of a number named `duration`, if it is known.
    fn seconds(&self, unit: Option<f32>) -> Option<f32> {
        let number = |(names, unit): (&str, f32)| {
            Some(self.find(names, |_| true)?.parse::<f32>().ok()? * unit)
        };
        let with_unit = || {
            let names = "duration latency latencyhuman elapsed responsetime";
            text::seconds(self.find(names, |value| text::seconds(value).is_some())?)
        };
        let mut known = DURATIONS.into_iter().chain(unit.map(|u| ("duration", u)));
        known.find_map(number).or_else(with_unit)
    }

    fn request(&self, duration_unit: Option<f32>) -> Option<Request> {
        let mut fields = Fields {
            status: self.find(STATUS, is_status)?,
            method: self.find(METHOD, is_method).unwrap_or_default(),
            client: self.find(CLIENT, |_| true).unwrap_or_default(),
            bytes: self.find(BYTES, |_| true).unwrap_or_default(),
            seconds: self.seconds(duration_unit),
            ..Fields::default()
        };

        // A program that logs a whole URL without a client has sent the request itself.
        let has_client = !fields.client.is_empty();
        let is_target = |value: &str| value.starts_with('/') || has_client && value.contains("://");
        match self.find(TARGET, is_target) {
            Some(target) => fields.target = target,
            None => {
                fields.set_request(self.find(REQUEST_LINE, |_| true)?);
            }
        }

        // Without a method, this may be the exit status and the path of a program.
        let is_http = !fields.method.is_empty() || fields.status.len() == 3;
        fields
            .request()
            .filter(|_| is_http && is_target(fields.target))
    }
}

pub(super) fn parse(line: &str) -> Option<Request> {
    json(line).or_else(|| logfmt(line))
}

fn json(line: &str) -> Option<Request> {
    // A time, a level or a program's name may precede the object, but no text from a client.
    let before_quote = &line[..line.find('"')?];
    let start = before_quote.trim_end().strip_suffix('{')?.len();
    let root: Map<String, Value> = serde_json::from_str(&line[start..]).ok()?;
    let mut values = Values::default();
    values.add_object(&root, 1);

    // The unit of `duration` depends on the server: Caddy, Traefik or Envoy.
    let unit = if root.get("request").is_some_and(Value::is_object) {
        Some(1.0)
    } else if root.contains_key("Duration") {
        Some(1e-9)
    } else {
        root.contains_key("response_flags").then_some(1e-3)
    };

    // The wrapped line is shorter, and each further level doubles its backslashes.
    values.request(unit).or_else(|| {
        let wrapped = without_colours(values.find(WRAPPED, |_| true)?.trim_end());
        text::parse(&wrapped).or_else(|| parse(&wrapped))
    })
}

fn logfmt(line: &str) -> Option<Request> {
    if !line.contains("ethod=") {
        return None;
    }

    let mut values = Values::default();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('=') {
        let (value, later) = match after.strip_prefix('"') {
            Some(quoted) => {
                let mut quotes = quoted.match_indices('"').map(|(at, _)| at);
                let end = quotes.find(|at| !quoted[..*at].ends_with('\\'))?;
                (&quoted[..end], &quoted[end + 1..])
            }
            None => after.split_once(' ').unwrap_or((after, "")),
        };
        let name = before.rsplit(' ').next().unwrap_or(before);
        values.push(name, Cow::Borrowed(value));
        rest = later;
    }
    values.request(None)
}
