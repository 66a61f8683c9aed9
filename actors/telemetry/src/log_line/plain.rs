//! Text lines: a timestamp, a host, a program and a level, in the orders that loggers use.

use super::levels::level;
use super::{Options, Parsed, keywords, logfmt, postgres};
use hale_model::Level;

/// The level is among this many words after the timestamp.
const MAX_WORDS_TO_LEVEL: usize = 4;
/// It can be among this many if the words before it are threads, loggers and IDs.
const MAX_HEADER_WORDS: usize = 9;

/// Returns whether a line continues the previous one. A right-aligned level does not.
pub(super) fn is_indented(line: &str) -> bool {
    let is_level = |word: &str| is_upper(word) && level(word).is_some();
    let first = line
        .strip_prefix(' ')
        .and_then(|rest| rest.split(' ').next());
    line.starts_with([' ', '\t']) && !first.is_some_and(is_level)
}

pub(super) fn parse(line: &str, default: Option<Level>) -> Parsed<'_> {
    if let Some((level, message)) = redis(line).or_else(|| dotnet(line)) {
        return Parsed::new(level, message.trim());
    }
    if is_access_log(line) {
        return Parsed::new(default.unwrap_or_default(), line);
    }
    let stamped = strip_stamp(line);
    let rest = stamped.unwrap_or(line);
    if let Some(parsed) = postgres::stderr(rest) {
        return parsed;
    }
    let mut head = line[..line.len() - rest.len()].split_whitespace();
    if let Some((level, _)) = head.find_map(level_within) {
        return Parsed::new(level, rest.trim());
    }
    let rest = stamped.map_or(rest, strip_program);
    if let Some((level, message)) = leading_level(rest) {
        return Parsed {
            continues: is_inside_report(message.trim()),
            ..Parsed::new(level, message.trim())
        };
    }
    logfmt::with_level(rest, Options::default()).unwrap_or_else(|| {
        let level = default.unwrap_or_else(|| keywords::level(rest));
        Parsed::new(level, rest.trim())
    })
}

/// Returns what follows a timestamp and, as in syslog, a host and a program.
pub(super) fn after_header(line: &str) -> Option<&str> {
    let rest = strip_stamp(line)?;
    let has_level = |head: &str| head.split_whitespace().any(|w| level_within(w).is_some());
    let inner = if rest.starts_with('{') {
        rest
    } else {
        strip_program(rest)
    };
    Some(inner).filter(|_| !has_level(&line[..line.len() - inner.len()]))
}

/// Recognizes the Common Log Format, whose visitors choose most of each line:
/// `192.0.2.7 - - [04/Mar/2026:10:15:02 +0000] "GET / HTTP/1.1" 200`.
fn is_access_log(line: &str) -> bool {
    let time = line
        .split_once("] \"")
        .and_then(|(head, _)| head.rsplit_once(" ["));
    time.is_some_and(|(head, time)| {
        matches!(time.as_bytes(), [_, _, b'/', b'A'..=b'Z', _, _, b'/', ..])
            && !head
                .split_whitespace()
                .any(|word| level_within(word).is_some())
    })
}

/// Parses the console logger of .NET: `fail: Shop.Cart[0]`.
fn dotnet(line: &str) -> Option<(Level, &str)> {
    let category = line.strip_prefix("fail: ")?;
    category.contains('[').then_some((Level::Error, category))
}

fn is_upper(word: &str) -> bool {
    !word.contains(char::is_lowercase)
}

/// Finds a level in capitals or brackets that is part of a word, and returns where it ends:
/// `production.ERROR:`, `CRITICAL:shop:text`, `[10:15:02][WARN`, `ERRO[0000]`, `10:15:02|ERROR|`.
fn level_within(word: &str) -> Option<(Level, usize)> {
    let mut start = 0;
    for part in word.split_inclusive(['[', ']', '|', ':', '.', '/', '=', '"']) {
        let name = part.trim_end_matches(|c: char| !c.is_alphanumeric());
        let (before, after) = (&word[..start], &word[start + name.len()..]);
        // The text after these is a path, a value or a quotation.
        if before.ends_with(['/', '=', '"']) {
            return None;
        }
        let is_delimited = match before.chars().next_back() {
            Some('.') => after.starts_with(':'),
            _ => !after.starts_with(['.', '=']),
        };
        let is_marked = is_upper(name) || before.ends_with('[');
        if let Some(level) = level(name).filter(|_| is_delimited && is_marked) {
            return Some((level, start + name.len()));
        }
        start += part.len();
    }
    None
}

/// Finds a level among the first words: `[error] 12#12: *3 message`, `ERROR: message`,
/// `app - WARNING - message`, `[core:error] [pid 1] message`.
fn leading_level(rest: &str) -> Option<(Level, &str)> {
    let mut is_header = true;
    for (n, (at, word)) in words(rest, MAX_HEADER_WORDS).into_iter().enumerate() {
        if n >= MAX_WORDS_TO_LEVEL && !is_header {
            break;
        }
        is_header &= !word
            .trim_end_matches([',', '.', ':'])
            .chars()
            .all(char::is_alphabetic);
        let bare = word.trim_matches(|c: char| "[]():|<>-,".contains(c));
        let name = bare.rsplit(':').next().unwrap_or(bare);
        let is_marked = bare.len() != word.len() || is_upper(name);
        let whole = match word {
            // MySQL's names for `info`.
            "[Note]" | "[System]" => Some(Level::Info),
            _ => level(name).filter(|_| is_marked && !bare.contains('/')),
        };
        if let Some((level, end)) = whole
            .map(|l| (l, word.len()))
            .or_else(|| level_within(word))
        {
            let after = rest[at + end..].trim_start_matches([' ', '-', ':', '|', '\t', ']']);
            return Some((level, strip_ids(after)));
        }
    }
    None
}

/// Parses `E0212 11:26:00.123456  12 file.go:1] message`.
pub(super) fn klog(line: &str) -> Option<Parsed<'_>> {
    let (first, digits) = line.split_at_checked(1)?;
    let level = match first {
        "I" => Level::Info,
        "W" => Level::Warning,
        "E" => Level::Error,
        "F" => Level::Critical,
        _ => return None,
    };
    let date = digits.get(..4)?;
    let (head, message) = digits.split_once("] ")?;
    (date.bytes().all(|b| b.is_ascii_digit()) && has_clock(head.split_whitespace().nth(1)?))
        .then(|| Parsed::new(level, message.trim()))
}

/// RabbitMQ starts each line of a report with the process ID: `<0.412.0>   crasher:`.
fn is_inside_report(message: &str) -> bool {
    let of_process = message.strip_prefix('<').and_then(|m| m.split_once('>'));
    of_process.is_some_and(|(process, said)| {
        let is_number = |part: &str| part.parse::<u64>().is_ok();
        let is_process = process.split('.').count() == 3 && process.split('.').all(is_number);
        is_process && (said.is_empty() || said.starts_with("  "))
    })
}

/// Parses `1234:M 12 Feb 2026 11:26:00.123 # message`
fn redis(line: &str) -> Option<(Level, &str)> {
    let (head, rest) = line.split_once(' ')?;
    let (pid, role) = head.split_once(':')?;
    if role.len() != 1 || pid.is_empty() || !pid.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let mut parts = rest.splitn(6, ' ');
    let sign = parts.nth(4)?;
    let level = match sign {
        "#" => Level::Warning,
        "*" => Level::Info,
        "-" | "." => Level::Debug,
        _ => return None,
    };
    Some((level, parts.next()?))
}

/// Returns what follows a timestamp: `2026-02-12T11:26:00.123Z `, `2026/02/12 11:26:00 `,
/// `Feb 12 11:26:00 `, `[Thu Feb 12 11:26:00 2026] `, `E0212 11:26:00.123 `.
fn strip_stamp(line: &str) -> Option<&str> {
    let line = line.strip_prefix('[').unwrap_or(line);
    let head: Vec<(usize, &str)> = words(line, 7);
    // The last word among the first that holds a time ends the stamp.
    let clock = head.iter().take(4).position(|(_, w)| has_clock(w))?;
    if !head[..=clock]
        .iter()
        .any(|(_, w)| w.bytes().any(|b| b.is_ascii_digit()))
    {
        return None;
    }
    let mut last = clock;
    // A year, a zone name or an offset may follow: `2026]`, `UTC`, `+0100`.
    while let Some((_, w)) = head.get(last + 1) {
        let w = w.trim_end_matches(']');
        let year = w.len() == 4 && w.bytes().all(|b| b.is_ascii_digit());
        let zone = matches!(w.len(), 3 | 4)
            && w.bytes().all(|b| b.is_ascii_uppercase())
            && level(w).is_none();
        let offset = w.len() >= 5
            && w.starts_with(['+', '-'])
            && w[1..].bytes().all(|b| b.is_ascii_digit() || b == b':');
        if !(year || zone || offset) || last >= clock + 2 {
            break;
        }
        last += 1;
    }
    let (at, w) = head.get(last)?;
    Some(line[at + w.len()..].trim_start_matches([' ', ']', '-', '|', ':', '\t']))
}

/// Returns the first `n` words and their offsets.
fn words(text: &str, n: usize) -> Vec<(usize, &str)> {
    let base = text.as_ptr() as usize;
    text.split_whitespace()
        .take(n)
        .map(|w| (w.as_ptr() as usize - base, w))
        .collect()
}

/// Returns whether a word contains `dd:dd:dd`.
fn has_clock(word: &str) -> bool {
    let is_clock = |w: &[u8]| {
        (w[2], w[5]) == (b':', b':') && [0, 1, 3, 4, 6, 7].iter().all(|i| w[*i].is_ascii_digit())
    };
    // A word with further fields, as in `11:26:00|ERROR|text`, is more than a timestamp.
    word.len() <= 40 && !word.contains('|') && word.as_bytes().windows(8).any(is_clock)
}

/// Removes `host program[pid]: `, which syslog writes after its timestamp.
/// nginx's `[error] 12#12: *3`
/// begins with a level and stays.
fn strip_program(rest: &str) -> &str {
    let head = words(rest, 2);
    for (at, word) in head {
        // `ERROR name: message`: a level is no host.
        if word.starts_with('[') || level_within(word).is_some() {
            return rest;
        }
        if let Some(program) = word.strip_suffix(':') {
            let name = program.split('[').next().unwrap_or(program);
            let plain = name
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b"-_./()@".contains(&b));
            if plain && !name.is_empty() && level(name).is_none() {
                return rest[at + word.len()..].trim_start();
            }
            return rest;
        }
    }
    rest
}

/// Removes nginx's `12#12: *3 ` and Apache's `[pid 1:tid 2] [client 1.2.3.4:5] ` before the message.
fn strip_ids(mut text: &str) -> &str {
    while let Some(rest) = text.strip_prefix('[') {
        let Some((_, after)) = rest.split_once("] ") else {
            break;
        };
        text = after;
    }
    if let Some((ids, after)) = text.split_once(": ")
        && ids.contains('#')
        && ids.bytes().all(|b| b.is_ascii_digit() || b == b'#')
    {
        text = after;
        if let Some((connection, after)) = text.split_once(' ')
            && connection.starts_with('*')
        {
            text = after;
        }
    }
    text
}
