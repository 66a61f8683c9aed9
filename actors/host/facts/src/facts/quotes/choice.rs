//! Chooses the unusual lines that tell most about an outage. No I/O.

use crate::facts::log::HIDDEN_PATH;
use hale_host::log_lines::{Author, Line};
use hale_host::text::{UNCAUGHT, excerpt};
use hale_model::circumstances::MERELY_NEW;
use hale_model::log_meaning::{Meaning, is_os_error};
use hale_model::pattern::Pattern;
use hale_model::{Timestamp, template};
use hale_monitor::{Monitor, wording};
use hale_services::served::is_complaint;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

const MAX_QUOTES: usize = 3;
/// The part of an excerpt that identifies its line. The rest may be masked or cut.
const COMPARED_BYTES: usize = 60;
/// A line keeps coming if its repetitions span this time, which those of one burst do not.
const MIN_RECURRENCE_PERIOD: Duration = Duration::from_secs(3);
/// A line that does not complain needs this many words to say anything.
const MIN_WORDS: usize = 3;

/// Tornado, glog and Ruby's logger write a level as one letter.
static WARNING_LEVEL: Pattern =
    Pattern::new(r"^.{0,80}\b(warn|warning|emerg|alert)\b|^(?-i)\[?W(,? \[?)?\d");
static ERROR_LETTER: Pattern = Pattern::new(r"^(?-i)\[?[ECF](,? \[?)?\d{4}");
/// What a web server adds to an error about one request.
static REQUEST_DETAILS: Pattern = Pattern::new(r", (client|referer): .*");

/// All that the quotes of one page are chosen from. Nothing but the evidence is masked.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Logs {
    /// The line that the measured cause quotes already.
    pub(super) evidence: Option<String>,
    pub(super) own: Output,
    pub(super) dependencies: Vec<Output>,
}

/// What one service has logged during an outage.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Output {
    pub(super) service: String,
    pub(super) process: Process,
    /// Oldest first.
    pub(super) lines: Vec<Line>,
}

/// The state of a service's process.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Process {
    /// It started at this time, which is the present while it starts or stops.
    Running(Timestamp),
    /// It has ended or keeps restarting, and its last lines begin at this time.
    Ended(Timestamp),
    /// It was asked to stop.
    Stopped,
}

impl Logs {
    /// Returns the quotes of a page, given each service's telling lines.
    pub(super) fn quotes(&self, select: impl Fn(&Output) -> Vec<Quote>) -> Vec<Quote> {
        let room = MAX_QUOTES - usize::from(self.evidence.is_some());
        let mut own = select(&self.own);

        // Beside a cause, only a complaint adds anything, or the line that follows a process's last one.
        if let Some(evidence) = &self.evidence {
            let has_ended = matches!(self.own.process, Process::Ended(_));
            let has_last_words = has_ended && own.iter().any(|quote| quote.is_complaint);
            own.retain(|quote| (quote.is_complaint || has_last_words) && !quote.repeats(evidence));
        }

        // A dependency's complaint says more than the further lines of its client.
        let others = self.dependencies.iter().flat_map(select);
        let mut others = Vec::from_iter(others.filter(|quote| quote.is_complaint));
        own.retain(|quote| !quote.is_merely_new || others.is_empty());
        others.truncate(room - usize::from(own.iter().any(|quote| quote.is_complaint)));
        own.truncate(room - others.len());
        [own, others].concat()
    }
}

impl Output {
    /// Returns its telling lines, best first.
    pub(super) fn select(&self, monitor: &Monitor) -> Vec<Quote> {
        let lines = self.lines.iter().cloned();

        // The monitor learns from a sample, so this reading may show further lines of a good time.
        let is_early = |line: &&Line| monitor.worked_at(line.at);
        let early = self.lines.iter().filter(is_early);
        let early = BTreeSet::from_iter(early.map(|line| wording(&line.text)));
        let is_usual = |line: &Line| match early.contains(&wording(&line.text)) {
            true => Some(true),
            false => monitor.is_usual_line(&line.text.replace(HIDDEN_PATH, "")),
        };

        let mut quotes = match self.process {
            Process::Running(started_at) => {
                // What a process logs while Hale's own restart ends it is no cause of the outage.
                let stop = monitor.treated_at().unwrap_or(started_at)..started_at;
                let is_new =
                    |line: &Line| is_usual(line) == Some(false) && !stop.contains(&line.at);
                of_running(&Vec::from_iter(lines.filter(is_new)))
            }
            Process::Ended(since) => {
                let is_new = |line: &Line| line.at >= since && is_usual(line) != Some(true);
                of_ended(&Vec::from_iter(lines.filter(is_new)))
            }
            // It has only said goodbye.
            Process::Stopped => vec![],
        };

        for quote in &mut quotes {
            quote.service.clone_from(&self.service);
        }
        quotes
    }
}

/// The lines with one wording.
#[derive(Debug, Clone)]
pub(super) struct Quote {
    service: String,
    /// The first of them.
    pub(super) text: String,
    count: usize,
    /// Whether it is an error or a warning.
    pub(super) is_complaint: bool,
    /// Whether it is quoted only for lack of any better line.
    is_merely_new: bool,
    is_of_client: bool,
    first_at: Timestamp,
    last_at: Timestamp,
}

impl Quote {
    fn keeps_coming(&self) -> bool {
        self.last_at.since(self.first_at) >= MIN_RECURRENCE_PERIOD
    }

    /// Returns whether it is the line of which an excerpt is shown already.
    fn repeats(&self, excerpt: &str) -> bool {
        let start = &excerpt[..excerpt.floor_char_boundary(COMPARED_BYTES)];
        wording(&self.text) == wording(excerpt) || self.text.contains(start)
    }

    fn is_exception(&self) -> bool {
        UNCAUGHT.matches(&self.text)
    }
}

impl std::fmt::Display for Quote {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = excerpt(&REQUEST_DETAILS.replace(&self.text, ""));
        match self.count {
            _ if self.is_merely_new => write!(f, "{} {MERELY_NEW}: {text}", self.service),
            1 => write!(f, "{} logs: {text}", self.service),
            count => write!(f, "{} logs, {count} times: {text}", self.service),
        }
    }
}

/// Returns the complaints, and then the other lines that keep coming. Without any, it returns the rest.
fn of_running(lines: &[Line]) -> Vec<Quote> {
    let mut quotes = group(lines);

    // Any client can provoke one error about its request.
    quotes.retain(|one| one.keeps_coming() || !one.is_of_client);
    let is_telling = |one: &Quote| one.keeps_coming() || one.is_complaint;
    if quotes.iter().any(is_telling) {
        quotes.retain(is_telling);
    } else {
        quotes.iter_mut().for_each(|one| one.is_merely_new = true);
    }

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
fn of_ended(lines: &[Line]) -> Vec<Quote> {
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
                service: String::new(),
                text: line.text.clone(),
                count: 1,
                is_complaint,
                is_merely_new: false,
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
        || ERROR_LETTER.matches(line)
        || Meaning::CriticalKeyword.matches(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(log: &[(i64, &str)]) -> Vec<Line> {
        let line = |(second, text): &(i64, &str)| Line {
            at: Timestamp::from_secs(*second),
            author: match text.contains("[client ") {
                true => Author::Client,
                false => Author::Service,
            },
            text: (*text).into(),
        };
        log.iter().map(line).collect()
    }

    fn chosen(choose: fn(&[Line]) -> Vec<Quote>, log: &[(i64, &str)]) -> Vec<String> {
        let quotes = choose(&lines(log));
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
    fn a_single_notice_is_quoted_only_if_nothing_complains() {
        let notice = (0, "INFO the queue is at its limit");
        assert_eq!(chosen(of_running, &[notice]), [notice.1]);

        for complaint in [
            "W0108 17:02:11.120 7 lease.go:88] the lease has lapsed",
            "[W 2027-01-08 17:02:11 Hub] the lease has lapsed",
            "E, [2027-01-08T17:02:11 #7] the lease has lapsed",
        ] {
            assert_eq!(chosen(of_running, &[notice, (1, complaint)]), [complaint]);
        }
    }

    #[test]
    fn a_line_that_introduces_another_is_not_quoted() {
        let log = [
            (0, "ERROR these jobs have failed:"),
            (0, "ERROR job 7 has no queue"),
        ];
        assert_eq!(chosen(of_running, &log), [log[1].1]);
    }

    #[test]
    fn a_page_has_3_lines_with_a_dependencys_complaint_but_none_from_hales_own_stop() {
        let at = Timestamp::from_secs;
        let mut monitors = hale_monitor::Monitors::default();
        let learned = hale_monitor::Input::Lines {
            is_past: true,
            wordings: vec![],
        };
        monitors.take(at(0), "shop", learned);
        monitors.take(at(20), "shop", hale_monitor::Input::Treated(at(20)));
        let monitor = &*monitors.get_mut("shop");

        let output = |service: &str, log: &[(i64, &str)]| Output {
            service: service.into(),
            process: Process::Running(at(30)),
            lines: lines(log),
        };
        let own = [
            (10, "ERROR the cart is locked"),
            (25, "ERROR a worker was terminated"),
            (31, "ERROR the till is closed"),
            (32, "ERROR the shelf is empty"),
        ];
        let logs = Logs {
            evidence: None,
            own: output("shop", &own),
            dependencies: vec![output("db", &[(9, "ERROR the table is damaged")])],
        };

        // The line at 25 s falls between the run and the new process.
        let quotes = logs.quotes(|output| output.select(monitor));
        let expected = [
            "shop logs: ERROR the cart is locked",
            "shop logs: ERROR the till is closed",
            "db logs: ERROR the table is damaged",
        ];
        assert_eq!(
            Vec::from_iter(quotes.iter().map(Quote::to_string)),
            expected
        );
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
