//! Parses the lines of text whose format is not configured, by the shape of their words.

use super::{Fields, Request, address, is_method, is_status, is_version};
use std::hash::{DefaultHasher, Hash, Hasher};

/// A line without quotes is a request only with one of these methods.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
/// The words that may stand between a path and its status. Any other makes the line prose.
const LINKS: [&str; 8] = [
    "bytes",
    "for",
    "from",
    "generated",
    "in",
    "responded",
    "status",
    "with",
];
/// The seconds of each unit of time.
const UNITS: [(&str, f32); 8] = [
    ("ns", 1e-9),
    ("µs", 1e-6),
    ("μs", 1e-6),
    ("us", 1e-6),
    ("ms", 1e-3),
    ("msec", 1e-3),
    ("msecs", 1e-3),
    ("s", 1.0),
];
/// How many words from the request its status may be.
const MAX_STATUS_DISTANCE: usize = 10;
/// The request is among the first words of a line.
const MAX_WORDS: usize = 48;

pub(super) fn parse(line: &str) -> Option<Request> {
    quoted(line)
        .or_else(|| forwarded(line))
        .or_else(|| unquoted(line)?.request())
}

/// Parses Squid's format: time, duration, client, `RESULT/status`, size, method and URL.
///
/// A forward proxy relays the errors, durations and sizes of other people's servers. Only a success
/// and its own denial say anything about it, and its routes are the hosts that it is asked for.
fn forwarded(line: &str) -> Option<Request> {
    let words = Vec::from_iter(line.split_ascii_whitespace().take(7));
    let [time, _, client, outcome, _, method, url] = words[..] else {
        return None;
    };
    let (result, status) = outcome.split_once('/')?;
    if time.parse::<f64>().is_err() || address(client).is_none() || !is_method(method) {
        return None;
    }

    let status = match status.as_bytes() {
        b"403" if result.contains("DENIED") => "403",
        [b'2' | b'3', _, _] => "200",
        _ => return None,
    };
    let fields = Fields {
        status,
        client,
        ..Fields::default()
    };

    let mut route = DefaultHasher::new();
    let without_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    without_scheme.split('/').next().hash(&mut route);
    Some(Request {
        route: route.finish() as u32,
        ..fields.request()?
    })
}

/// Parses the formats with a quoted request: common, combined and their variants, Envoy's, and
/// HAProxy's `httplog`. Servers escape the quotes that a client sends.
fn quoted(line: &str) -> Option<Request> {
    let quotes = line.match_indices('"').map(|(at, _)| at);
    let mut quotes = quotes.filter(|at| !line[..*at].ends_with('\\'));
    let mut fields = Fields::default();
    let (before, after) = loop {
        let (start, end) = (quotes.next()?, quotes.next()?);
        if fields.set_request(&line[start + 1..end]) {
            break (&line[..start], &line[end + 1..]);
        }
    };

    let mut words = before.split_ascii_whitespace();
    let mut candidates = words.clone().map(|word| word.trim_matches(['"', ',']));
    fields.client = candidates
        .find(|word| address(word).is_some())
        .unwrap_or_default();

    if let Some(total) = words.find_map(last_timer) {
        // HAProxy always adds the port, which may look like the last group of an IPv6 address.
        fields.client = fields.client.rsplit_once(':').map_or("", |(ip, _)| ip);
        fields.seconds = Some(total / 1e3);
        fields.status = words.next()?;
        fields.bytes = words.next()?;
        fields.ending = words.nth(2).unwrap_or_default();
        return fields.request();
    }

    let words = Vec::from_iter(after.split_ascii_whitespace().take(MAX_WORDS));
    let is_number = |word: &str| word.parse::<u64>().is_ok();
    fields.status = words.first()?;
    match words[1..] {
        // Envoy has its flags and the size of the request first. It names a client only in a header.
        [flags, received, sent, duration, ..]
            if before.ends_with("Z] ")
                && !is_number(flags)
                && [received, sent, duration].into_iter().all(is_number) =>
        {
            fields.bytes = sent;
            fields.seconds = duration.parse().ok().map(|ms: f32| ms / 1e3);
        }
        _ => {
            fields.bytes = words.get(1).copied().unwrap_or_default();
            let unquoted_end = after.rsplit('"').next().unwrap_or_default();
            fields.seconds = unquoted_end.split(' ').next_back().and_then(seconds);
        }
    }
    fields.request()
}

/// Returns the last of HAProxy's 5 timers, such as `0/0/1/24/25`.
fn last_timer(word: &str) -> Option<f32> {
    let mut timers = word.split('/').map(|timer| timer.parse::<i32>().ok());
    let are_timers = timers.clone().all(|timer| timer.is_some()) && timers.clone().count() == 5;
    Some(timers.next_back()?.filter(|_| are_timers)? as f32)
}

/// Parses a line that has a method, a path and a status near them, as frameworks write it.
fn unquoted(line: &str) -> Option<Fields<'_>> {
    let raw = line.split([' ', '\t', '|']).filter(|word| !word.is_empty());
    let raw = Vec::from_iter(raw.take(MAX_WORDS));
    let at = raw
        .iter()
        .position(|word| METHODS.contains(&word.trim_start_matches('"')))?;

    // After an earlier quote, the words may be those of a header.
    if raw[..at].iter().any(|word| word.contains('"')) {
        return None;
    }
    let is_mark = |c: char| "\"[](),;".contains(c);
    let words = Vec::from_iter(
        raw.iter()
            .map(|word| word.trim_end_matches(':').trim_matches(is_mark)),
    );
    let target = *words.get(at + 1)?;
    let (before, after) = (&words[..at], &words[at + 2..]);

    // A program that logs a whole URL without a client has sent the request itself.
    let client = words.iter().copied().find(|word| address(word).is_some());
    let is_received = target.contains("://")
        && client.is_some()
        && after.first().copied().is_some_and(is_version);
    if !target.starts_with('/') && !is_received {
        return None;
    }

    // A path in quotes of its own may contain spaces, so what follows it may be part of it.
    let is_quoted_path = raw[at + 1].starts_with('"');
    let after = if is_quoted_path { &[] } else { after };
    let status_after = find_status(after, 0..after.len());
    let status = match status_after {
        Some(n) => after[n],
        None => before[find_status(before, (0..at).rev())?],
    };

    let is_size = |n: &usize| Some(*n) != status_after && duration_at(after, *n).is_none();
    let mut sizes = (0..after.len())
        .filter(is_size)
        .map(|n| after[n].trim_end_matches('B'));
    Some(Fields {
        status,
        method: words[at],
        target,
        client: client.unwrap_or_default(),
        bytes: sizes
            .find(|word| word.parse::<u32>().is_ok())
            .unwrap_or_default(),
        seconds: [after, before]
            .into_iter()
            .find_map(|words| (0..words.len()).find_map(|n| duration_at(words, n))),
        ending: "",
    })
}

/// Returns the first of `positions` that has a status, unless prose comes before it.
fn find_status(words: &[&str], positions: impl Iterator<Item = usize>) -> Option<usize> {
    let is_link = |n: &usize| {
        let word = words[*n];
        !word.contains(|c: char| c.is_ascii_alphabetic())
            || word.contains(|c: char| c.is_ascii_digit())
            || address(word).is_some()
            || LINKS.contains(&word)
            || unit(word).is_some()
    };
    let has_unit = |n: usize| {
        words
            .get(n + 1)
            .is_some_and(|next| *next == "bytes" || unit(next).is_some())
    };
    positions
        .take(MAX_STATUS_DISTANCE)
        .take_while(is_link)
        .find(|n| words[*n].len() == 3 && is_status(words[*n]) && !has_unit(*n))
}

/// Returns the seconds of a duration that begins at a position: `12ms`, or `12` before `ms`.
fn duration_at(words: &[&str], at: usize) -> Option<f32> {
    let in_two_words = || Some(words[at].parse::<f32>().ok()? * unit(words.get(at + 1)?)?);
    seconds(words[at]).or_else(in_two_words)
}

/// Parses a number with a unit of time.
pub(super) fn seconds(word: &str) -> Option<f32> {
    let (number, name) = word.split_at(word.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    Some(number.parse::<f32>().ok()? * unit(name)?)
}

fn unit(name: &str) -> Option<f32> {
    let (_, seconds) = UNITS.iter().find(|(known, _)| *known == name)?;
    Some(*seconds)
}
