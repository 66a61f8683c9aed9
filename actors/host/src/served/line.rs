//! Parses a line of an access log. No I/O.

use super::formats::Format;
use serde_json::Value;
use std::hash::{DefaultHasher, Hash, Hasher};

/// A longer line is not parsed.
const MAX_LINE_BYTES: usize = 16 << 10;
/// The deeper parts of a path usually name an object, and not the code that serves it.
const ROUTE_SEGMENTS: usize = 2;

/// What is kept of a request. The hashes never leave memory.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Request {
    pub(super) status: u16,
    pub(super) route: u64,
    pub(super) client: u64,
    pub(super) bytes: Option<u32>,
    pub(super) seconds: Option<f32>,
}

/// The parts of a line.
#[derive(Default)]
pub(super) struct Fields<'a> {
    pub(super) status: &'a str,
    pub(super) method: &'a str,
    pub(super) target: &'a str,
    pub(super) client: &'a str,
    pub(super) bytes: &'a str,
    pub(super) seconds: Option<f32>,
}

impl<'a> Fields<'a> {
    /// Takes `GET /path HTTP/1.1`.
    pub(super) fn set_request(&mut self, line: &'a str) {
        let mut words = line.split(' ');
        (self.method, self.target) = (
            words.next().unwrap_or_default(),
            words.next().unwrap_or_default(),
        );
    }

    fn request(&self) -> Option<Request> {
        let mut client = DefaultHasher::new();
        match self.client.parse::<std::net::SocketAddr>() {
            Ok(address) => address.ip().hash(&mut client),
            Err(_) => self.client.hash(&mut client),
        }
        Some(Request {
            status: self
                .status
                .parse()
                .ok()
                .filter(|status| (100..600).contains(status))?,
            route: route(self.method, self.target),
            client: client.finish(),
            bytes: self.bytes.parse().ok(),
            seconds: self.seconds.filter(|seconds| (0.0..1e6).contains(seconds)),
        })
    }
}

/// Identifies the requests that the same code serves. Odd characters, as in an attempt at injection,
/// make a route of their own.
pub(super) fn route(method: &str, target: &str) -> u64 {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"/-_.?=&+,:".contains(&b);
    let mut hasher = DefaultHasher::new();
    (
        method,
        target.bytes().all(is_plain),
        query.split('=').next(),
    )
        .hash(&mut hasher);
    for segment in path.split('/').skip(1).take(ROUTE_SEGMENTS) {
        let is_name = hale_model::route::is_name(segment);
        (if is_name { segment } else { "#" }).hash(&mut hasher);
    }
    hasher.finish()
}

/// Parses a line in a configured format, or else in a usual one. Hale's own requests are left out.
pub(super) fn parse(line: &str, formats: &[Format]) -> Option<Request> {
    if line.len() > MAX_LINE_BYTES {
        return None;
    }
    let configured = formats
        .iter()
        .find_map(|format| format.split(line)?.request());
    let request = configured.or_else(|| match line.starts_with('{') {
        true => json(line),
        false => quoted(line)?.request(),
    });
    request.filter(|_| !line.contains("\"hale\""))
}

/// Parses the formats with a quoted request: common and combined, and HAProxy's `httplog`.
fn quoted(line: &str) -> Option<Fields<'_>> {
    let (before, rest) = line.split_once('"')?;
    // Servers escape the quotes that a client sends.
    let (end, _) = rest
        .match_indices('"')
        .find(|(at, _)| !rest[..*at].ends_with('\\'))?;
    let (request, mut after) = (&rest[..end], rest[end + 1..].split_ascii_whitespace());
    request
        .rsplit(' ')
        .next()
        .filter(|version| version.starts_with("HTTP/"))?;
    let mut words = before.split_ascii_whitespace();
    let is_address = |word: &&str| {
        word.parse::<std::net::IpAddr>().is_ok() || word.parse::<std::net::SocketAddr>().is_ok()
    };
    let mut fields = Fields {
        client: words.clone().find(is_address).unwrap_or_default(),
        ..Fields::default()
    };
    fields.set_request(request);
    match words.find(|word| word.bytes().filter(|b| *b == b'/').count() == 4) {
        Some(timers) => {
            fields.seconds = timers
                .rsplit('/')
                .next()?
                .parse()
                .ok()
                .map(|ms: f32| ms / 1e3);
            (fields.status, fields.bytes) = (words.next()?, words.next()?);
        }
        None => (fields.status, fields.bytes) = (after.next()?, after.next().unwrap_or_default()),
    }
    Some(fields)
}

/// Parses the JSON of Caddy, Traefik, Envoy, pino and the usual formats for nginx.
fn json(line: &str) -> Option<Request> {
    let root: Value = serde_json::from_str(line).ok()?;
    let objects = [
        &root,
        &root["request"],
        &root["req"],
        &root["res"],
        &root["response"],
        &root["http"],
    ];
    let text = |names: &str| {
        let mut values = names
            .split(' ')
            .flat_map(|name| objects.map(|object| &object[name]));
        values
            .find_map(|value| {
                value
                    .as_str()
                    .map(str::to_owned)
                    .or(value.as_number().map(ToString::to_string))
            })
            .unwrap_or_default()
    };
    let [status, method, target, request, client, bytes] = [
        "status status_code statusCode response_code DownstreamStatus",
        "method request_method RequestMethod",
        "request_uri uri url path RequestPath",
        "request",
        "client_ip remote_ip remote_addr remoteAddress ClientHost ip",
        "size body_bytes_sent bytes_sent bytes",
    ]
    .map(text);
    let mut fields = Fields {
        status: &status,
        method: &method,
        target: &target,
        client: &client,
        bytes: &bytes,
        seconds: None,
    };
    if target.is_empty() {
        fields.set_request(&request);
    }
    // Only Caddy, which nests the request, is known to give `duration` in seconds.
    let in_seconds = if root["request"].is_object() {
        "duration"
    } else {
        "request_time"
    };
    let units = [
        (in_seconds, 1.0),
        ("duration_ms latency_ms responseTime", 1e-3),
        ("Duration", 1e-9),
    ];
    fields.seconds = units
        .iter()
        .find_map(|(names, unit)| Some(text(names).parse::<f32>().ok()? * unit));
    fields.request().filter(|_| fields.target.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::served::fuzz::{CONFIGURATION, LINES};

    #[test]
    fn every_format_gives_the_status_the_route_and_the_duration() {
        let formats = Format::all_in(CONFIGURATION);
        for (line, seconds) in LINES {
            let request = parse(line, &formats).unwrap_or_else(|| panic!("{line}"));
            assert_eq!(
                (request.status, request.route),
                (503, route("GET", "/cart/9")),
                "{line}"
            );
            assert_eq!(
                request.seconds.map(|s| (s * 10.0).round()),
                seconds.then_some(25.0),
                "{line}"
            );
        }
    }

    #[test]
    fn a_client_cannot_forge_a_status_and_other_lines_are_no_requests() {
        let status = |line| parse(line, &[]).map(|request| request.status);
        assert_eq!(
            status(r#"::1 - - [t] "GET /a HTTP/1.1\" 500 1 HTTP/1.1" 400 5"#),
            Some(400)
        );
        for line in [
            r#"::1 - - [t] "GET / HTTP/1.1" 500 5 "-" "hale""#,
            r#"[error] failed, client: ::1, request: "GET / HTTP/1.1", host: "a""#,
            r#"{"status": 500, "url": "https://partner.example/"}"#,
        ] {
            assert_eq!(status(line), None, "{line}");
        }
    }
}
