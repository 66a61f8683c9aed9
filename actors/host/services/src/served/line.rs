//! Parses a line of an access log. No I/O.

mod keyed;
mod text;

use super::formats::{self, Format};
use hale_monitor::{ABANDONED, Request};
use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, SocketAddr};

/// A longer line is not parsed.
const MAX_LINE_BYTES: usize = 16 << 10;
/// The deeper parts of a path usually name an object, and not the code that serves it.
const ROUTE_SEGMENTS: usize = 2;
/// A client that leaves sooner than this has not waited for the service.
const MIN_WAIT_SECONDS: f32 = 1.0;
/// Some servers log no status for a connection that was upgraded, however long it lasted.
const MAX_WAIT_SECONDS: f32 = 30.0;

/// The parts of a line.
#[derive(Default)]
pub(super) struct Fields<'a> {
    pub(super) status: &'a str,
    pub(super) method: &'a str,
    pub(super) target: &'a str,
    pub(super) client: &'a str,
    pub(super) bytes: &'a str,
    pub(super) seconds: Option<f32>,
    /// Apache's state of the connection, or HAProxy's termination state.
    pub(super) ending: &'a str,
}

impl<'a> Fields<'a> {
    /// Takes `GET /path HTTP/1.1`. Returns whether the text has that form.
    pub(super) fn set_request(&mut self, line: &'a str) -> bool {
        let mut words = line.split(' ');
        self.method = words.next().unwrap_or_default();
        self.target = words.next().unwrap_or_default();
        is_method(self.method) && words.next_back().is_some_and(is_version)
    }

    fn request(&self) -> Option<Request> {
        let logged: i16 = self
            .status
            .parse()
            .ok()
            .filter(|_| is_status(self.status))?;
        let seconds = self.seconds.filter(|seconds| (0.0..1e6).contains(seconds));

        // HAProxy logs status 503 for a client that leaves while it waits for a server. That is
        // the service's failure unless the client hardly waited (its manual, section 8.5).
        let has_left = matches!(
            self.ending.as_bytes(),
            b"X" | [b'C', b'Q' | b'C' | b'H', ..]
        );
        let is_impatient = seconds.is_some_and(|seconds| seconds < MIN_WAIT_SECONDS);
        let is_abandoned =
            logged <= 0 || has_left && logged != 101 && (logged < 500 || is_impatient);

        // The duration of a WebSocket or a tunnel is its lifetime.
        let is_tunnel = logged == 101
            || self.method == "CONNECT"
            || logged <= 0 && seconds.is_some_and(|seconds| seconds > MAX_WAIT_SECONDS);

        let mut client = DefaultHasher::new();
        match address(self.client) {
            Some(address) => address.hash(&mut client),
            None => self.client.hash(&mut client),
        }
        Some(Request {
            status: match is_abandoned {
                true => ABANDONED,
                false => logged.unsigned_abs(),
            },
            route: route(self.method, self.target),
            client: client.finish() as u32,
            bytes: self.bytes.parse().ok(),
            seconds: seconds.filter(|_| !is_tunnel),
        })
    }
}

/// Returns whether a word is a status, or what a server logs if it has sent none.
pub(super) fn is_status(word: &str) -> bool {
    matches!(
        word.as_bytes(),
        [b'1'..=b'5', b'0'..=b'9', b'0'..=b'9'] | b"0" | b"000" | b"-1"
    )
}

/// Returns whether a word has the form of a method. WebDAV and others add their own.
pub(super) fn is_method(word: &str) -> bool {
    word.len() >= 3 && word.bytes().all(|b| b.is_ascii_uppercase() || b == b'-')
}

fn is_version(word: &str) -> bool {
    word.starts_with("HTTP/")
}

/// Parses an address that may have a port. HAProxy and others write IPv6 without brackets.
pub(super) fn address(word: &str) -> Option<IpAddr> {
    let with_port = || Some(word.parse::<SocketAddr>().ok()?.ip());
    let without_brackets = || {
        let (address, port) = word.rsplit_once(':')?;
        port.parse::<u16>().ok().and(address.parse().ok())
    };
    let address: IpAddr = word
        .parse()
        .ok()
        .or_else(with_port)
        .or_else(without_brackets)?;
    Some(address.to_canonical())
}

/// Identifies the requests that the same code serves. Odd characters, as in an attempt at injection,
/// make a route of their own.
pub(super) fn route(method: &str, target: &str) -> u32 {
    let target = without_host(target);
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
    hasher.finish() as u32
}

/// Returns the path and query of a target, which is a whole URL in HAProxy's log of HTTP/2.
fn without_host(target: &str) -> &str {
    match target.split_once("://") {
        Some((scheme, rest)) if !scheme.contains('/') => {
            rest.find('/').map_or("/", |at| &rest[at..])
        }
        _ => target,
    }
}

/// Returns whether a line is about one of Hale's own requests.
pub(super) fn is_own(line: &str) -> bool {
    ["\"hale\"", "\"hale\\\"", "agent=hale"]
        .iter()
        .any(|mark| line.contains(mark))
}

/// Parses a line in a configured format, or else in a usual one. Hale's own requests are left out.
pub(super) fn parse(line: &str, formats: &[Format]) -> Option<Request> {
    if line.len() > MAX_LINE_BYTES || is_own(line) {
        return None;
    }
    let line = without_colours(line);
    let configured = |text: &str| formats::splits(formats, text).find_map(|f| f.request());

    // In a file that a syslog daemon writes, the format begins after `program[pid]: `.
    let message = || {
        line.split_once("]: ")
            .filter(|(head, _)| !head.contains('"'))
    };
    configured(&line)
        .or_else(|| configured(message()?.1))
        .or_else(|| text::parse(&line))
        .or_else(|| keyed::parse(&line))
}

/// Removes the control sequences of terminals, which end with a letter (ECMA-48, section 5.4).
pub fn without_colours(line: &str) -> Cow<'_, str> {
    if !line.contains('\x1b') {
        return Cow::Borrowed(line);
    }
    let mut pieces = line.split("\x1b[");
    let first = pieces.next();
    let is_final = |c: char| c.is_ascii_alphabetic();
    let rest = pieces.filter_map(|piece| Some(piece.split_once(is_final)?.1));
    Cow::Owned(first.into_iter().chain(rest).collect())
}

#[cfg(test)]
mod tests;
