//! The lines of a log file, and when each was written.

use crate::time::timestamp;
use hale_model::Timestamp;
use hale_model::pattern::Pattern;
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime};

/// How many lines of each source are examined, and how many are published.
pub const MAX_LINES: usize = 200;

/// Who wrote a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Author {
    /// The service.
    Service,
    /// systemd, about the service.
    Systemd,
    /// The service, but mostly with a client's words. Only the line's existence is evidence.
    Client,
}

/// One line of a log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Line {
    /// When it was written.
    pub at: Timestamp,
    /// Who wrote it.
    pub author: Author,
    /// Its text.
    pub text: String,
}

/// Returns the lines of a file's end that are at most `max_age` old, oldest first.
pub fn lines_within(text: &str, modified: SystemTime, max_age: Duration) -> Vec<String> {
    let now = timestamp(SystemTime::now());
    let lines = dated(text, timestamp(modified)).into_iter();
    let recent = lines.filter(|line| now.since(line.at) <= max_age);
    recent.map(|line| line.text).collect()
}

/// In a file without timestamps, only this many lines count as recent, apart from indented ones.
const MAX_UNDATED_LINES: usize = 15;
const SECONDS_PER_DAY: u64 = 86_400;
/// Concurrent writers may log this far out of order.
const MAX_DISORDER_SECONDS: u64 = 60;

static TIME_OF_DAY: Pattern = Pattern::new(r"^.{0,80}?(\d\d):(\d\d):(\d\d)(?:[^:]|$)");

/// Dates the last lines of a file. Formats and time zones vary, so this uses only the differences
/// between their times of day, counted back from the file's modification time.
pub fn dated(text: &str, modified: Timestamp) -> Vec<Line> {
    let (mut lines, mut undated) = (vec![], vec![]);
    let (mut at, mut later) = (modified, None);
    let line = |at, text: &str| Line {
        at,
        author: Author::Service,
        text: text.to_owned(),
    };

    for text in text.lines().rev().take(MAX_LINES) {
        undated.push(text);
        let Some(second) = second_of_day(text) else {
            continue;
        };

        // A gap of almost a day is a line that is slightly out of order.
        let gap = (later.unwrap_or(second) + SECONDS_PER_DAY - second) % SECONDS_PER_DAY;
        if gap < SECONDS_PER_DAY - MAX_DISORDER_SECONDS {
            (at, later) = (at.minus(Duration::from_secs(gap)), Some(second));
        }

        // A line without a time continues the message above it.
        lines.extend(undated.drain(..).map(|text| line(at, text)));
    }

    if lines.is_empty() {
        // The frames of one stack would otherwise push out the error above them.
        let mut count = 0;
        let last = undated.into_iter().take_while(|text| {
            count += usize::from(!text.starts_with([' ', '\t']));
            count <= MAX_UNDATED_LINES
        });
        lines.extend(last.map(|text| line(modified, text)));
    }
    lines.reverse();
    lines
}

fn second_of_day(text: &str) -> Option<u64> {
    let parts = TIME_OF_DAY.groups(text).into_iter();
    let parts = parts.filter_map(|part| part.parse::<u64>().ok());
    let second = parts.reduce(|sum, part| sum * 60 + part)?;
    (second < SECONDS_PER_DAY).then_some(second)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ages(text: &str) -> Vec<u64> {
        let modified = Timestamp::from_secs(1_000_000);
        let lines = dated(text, modified).into_iter();
        lines
            .map(|line| modified.since(line.at).as_secs())
            .collect()
    }

    #[test]
    fn lines_are_dated_back_from_the_last_write_in_any_format() {
        let log = "2026-05-03 23:50:00.120 UTC [71] LOG:  checkpoint starting: time\n\
                   612:M 03 May 2026 23:59:58.004 * Ready to accept connections\n\
                   [04/May/2026:00:00:03 +0200] ERROR failed\n\
                   KeyError: 'port'\n\
                   {\"time\":\"2026-05-04T00:00:05Z\",\"msg\":\"exiting\"}";
        assert_eq!(ages(log), [605, 7, 2, 2, 0]);
        assert_eq!(ages("10:00:02 a\n10:00:01 b"), [0, 0], "out of order");
        assert_eq!(ages(&"no time\n".repeat(99)), [0; MAX_UNDATED_LINES]);
        assert_eq!(
            ages(&format!("Error: a\n{}", "    at b\n".repeat(40))).len(),
            41
        );
    }
}
