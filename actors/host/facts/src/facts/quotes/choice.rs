//! Orders a service's unusual lines by how much they tell about its outage. No I/O.

use hale_host::log_lines::{Author, Line};
use hale_host::text::UNCAUGHT;
use hale_model::log_meaning::{Meaning, is_os_error};
use hale_model::pattern::Pattern;
use hale_model::{Timestamp, template};
use hale_services::served::is_complaint;
use std::cmp::Reverse;
use std::time::Duration;

/// A line keeps coming if its repetitions span this time, which those of one burst do not.
const MIN_RECURRENCE_PERIOD: Duration = Duration::from_secs(3);
/// A line that does not complain needs this many words to say anything.
const MIN_WORDS: usize = 3;

static WARNING_LEVEL: Pattern = Pattern::new(r"^.{0,80}\b(warn|warning|emerg|alert)\b");

/// The lines with one wording.
#[derive(Debug, Clone)]
pub(super) struct Quote {
    /// The first of them.
    pub(super) text: String,
    pub(super) count: usize,
    /// Whether it is an error or a warning.
    pub(super) is_complaint: bool,
    is_of_client: bool,
    first_at: Timestamp,
    last_at: Timestamp,
}

impl Quote {
    fn keeps_coming(&self) -> bool {
        self.last_at.since(self.first_at) >= MIN_RECURRENCE_PERIOD
    }

    fn is_exception(&self) -> bool {
        UNCAUGHT.matches(&self.text)
    }
}

/// Returns the complaints, and then the other lines that keep coming.
pub(super) fn of_running(lines: &[Line]) -> Vec<Quote> {
    let mut quotes = group(lines);

    // Any client can provoke one error about its request.
    quotes.retain(|one| one.keeps_coming() || one.is_complaint && !one.is_of_client);

    // The sort is stable, and of lines that come together, the first is usually the cause.
    quotes.sort_by_key(|one| {
        let frequency = one.count.ilog2();
        Reverse((
            one.is_complaint,
            one.keeps_coming(),
            one.is_exception(),
            frequency,
        ))
    });
    quotes
}

/// Returns the last lines of a process: its exception, or else the first complaint with the line that
/// follows it and the last complaint, or else its very last lines.
pub(super) fn of_ended(lines: &[Line]) -> Vec<Quote> {
    let mut quotes = group(lines);
    quotes.retain(|one| !one.is_of_client);
    if let Some(exception) = quotes.iter().rfind(|one| one.is_exception()) {
        return vec![exception.clone()];
    }

    // A start may have warned of much that has nothing to do with its end.
    let is_error = |one: &Quote| one.is_complaint && !WARNING_LEVEL.matches(&one.text);
    let first = quotes.iter().position(is_error);
    let first = first.or(quotes.iter().rposition(|one| one.is_complaint));
    let Some(first) = first else {
        return quotes.split_off(quotes.len().saturating_sub(2));
    };
    let last = quotes.iter().rposition(|one| one.is_complaint);
    let chosen = quotes.into_iter().enumerate();
    let chosen = chosen.filter(|(at, _)| [Some(first), Some(first + 1), last].contains(&Some(*at)));
    chosen.map(|(_, quote)| quote).collect()
}

/// Returns the lines that say something, by wording and in the order of their first appearance.
fn group(lines: &[Line]) -> Vec<Quote> {
    let mut quotes: Vec<(String, Quote)> = vec![];
    for line in lines {
        let wording = template::wording(&line.text);
        if let Some((_, known)) = quotes.iter_mut().find(|(other, _)| *other == wording) {
            (known.count, known.last_at) = (known.count + 1, line.at);
            continue;
        }

        let is_complaint = complains(&line.text);
        let has_words = wording.split(' ').count() >= MIN_WORDS;
        let introduces_another = line.text.ends_with(':') || Meaning::Preamble.matches(&line.text);
        if (is_complaint || has_words) && !introduces_another {
            let quote = Quote {
                text: line.text.clone(),
                count: 1,
                is_complaint,
                is_of_client: line.author == Author::Client,
                first_at: line.at,
                last_at: line.at,
            };
            quotes.push((wording, quote));
        }
    }
    quotes.into_iter().map(|(_, quote)| quote).collect()
}

fn complains(line: &str) -> bool {
    is_complaint(line)
        || is_os_error(line)
        || WARNING_LEVEL.matches(line)
        || Meaning::CriticalKeyword.matches(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(choose: fn(&[Line]) -> Vec<Quote>, log: &[(i64, &str)]) -> Vec<String> {
        let line = |(second, text): &(i64, &str)| Line {
            at: Timestamp::from_secs(*second),
            author: match text.contains("[client ") {
                true => Author::Client,
                false => Author::Service,
            },
            text: (*text).into(),
        };
        let quotes = choose(&Vec::from_iter(log.iter().map(line)));
        quotes.into_iter().map(|quote| quote.text).collect()
    }

    #[test]
    fn a_warning_that_keeps_coming_precedes_an_earlier_error() {
        let log = [
            (0, "ERROR the shelf could not be opened"),
            (0, "loaded the settings from disk"),
            (1, "WARN mirror 1 is offline"),
            (1, "request 7f3a9c1e"),
            (2, "ERROR [client 10.0.0.9] script not found"),
            (2, "waiting for a free slot"),
            (9, "WARN mirror 2 is offline"),
            (9, "request 11aa9c1e"),
            (9, "waiting for a free slot"),
        ];
        let expected = [log[2].1, log[0].1, log[5].1];
        assert_eq!(chosen(of_running, &log), expected);
    }

    #[test]
    fn a_process_that_has_ended_is_quoted_with_its_first_error_and_what_follows() {
        let log = [
            (0, "WARN the option `depth` is deprecated"),
            (1, "allocation failed for 16 bytes"),
            (1, "please raise the setting PoolSize"),
            (1, "cannot flush the queue"),
            (2, "a child has failed, exiting"),
            (2, "the server has stopped"),
        ];
        assert_eq!(chosen(of_ended, &log), [log[1].1, log[2].1, log[4].1]);
        assert_eq!(chosen(of_ended, &log[5..]), [log[5].1]);
    }

    #[test]
    fn a_traceback_is_quoted_with_its_exception() {
        let log = [
            (0, "ERROR the import has failed"),
            (0, "Traceback (most recent call last):"),
            (0, "KeyError: 'shelf'"),
            (0, "ERROR giving up for good"),
        ];
        assert_eq!(chosen(of_ended, &log), [log[2].1]);
        assert_eq!(chosen(of_running, &log), [log[2].1, log[0].1, log[3].1]);
    }
}
