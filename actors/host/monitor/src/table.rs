//! The rule for each source of evidence. `docs/thresholds.md` prints this table.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long most differences must last, and how long something counts as having just happened.
pub(crate) const PERSISTENCE: Duration = Duration::from_secs(30);
/// The same for evidence that no client can disturb, and for "clients are being served".
pub(crate) const MOMENT: Duration = Duration::from_secs(10);
/// A fault that begins within this time of a change or an error is taken to belong to it.
pub(crate) const COINCIDENCE: Duration = Duration::from_secs(60);
/// No traffic is no outage, so what only clients show is forgotten after this time without them.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_mins(15);
/// What someone may have meant becomes the norm after these times: if nothing confirms it, and as
/// an outage.
pub(crate) const UNCONFIRMED_NORM_DELAY: Duration = Duration::from_mins(5);
pub(crate) const OUTAGE_NORM_DELAY: Duration = Duration::from_hours(1);

/// A kind of evidence. Of several findings, that of the earliest source is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "the table describes them")]
pub enum Source {
    Runtime,
    Stopped,
    Transition,
    Url,
    Check,
    Sensor,
    Probe,
    SuspectAnswer,
    Start,
    Listener,
    Deadlock,
    Queue,
    ErrorRate,
    Failures,
    Refusals,
    Latency,
    ChangedAnswer,
    SmallerReplies,
    NewError,
    Awaited,
    Warning,
    Scrape,
    Alert,
    Suspended,
}

/// What must agree before a series of bad observations counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    Nothing,
    /// Nothing for a whole port, and a change or a new error for one path.
    CauseForPath,
    /// A new error, or for a probe's answer smaller replies.
    Agreement,
    /// The service is a worker, and the errors began with its start.
    WorkersStart,
    /// It only ever casts doubt.
    Impossible,
}

/// A row of the table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule {
    /// The bad observations in a row, and the time from the first to the latest.
    pub(crate) count: u32,
    pub(crate) duration: Duration,
    pub(crate) needs: Needs,
    /// A longer time without an observation ends the series.
    pub(crate) max_gap: Duration,
    /// Whether someone may have meant it, so that it becomes the norm.
    pub(crate) may_be_meant: bool,
}

impl Source {
    pub(crate) fn rule(self) -> Rule {
        use Needs::{Agreement, CauseForPath, Impossible, Nothing, WorkersStart};
        let (none, never) = (Duration::ZERO, Duration::MAX);
        let (count, duration, needs, max_gap, may_be_meant) = match self {
            Self::Runtime | Self::Stopped | Self::Transition => (1, none, Nothing, never, false),
            Self::Url | Self::Check | Self::Suspended => (2, none, Nothing, never, false),
            Self::Sensor | Self::Start => (1, none, Nothing, never, false),
            Self::Awaited | Self::Warning => (1, none, Impossible, never, false),
            Self::Scrape => (2, none, Nothing, never, false),
            Self::Alert => (1, none, Nothing, never, false),
            Self::Probe => (2, MOMENT, Nothing, COINCIDENCE, false),
            Self::SuspectAnswer => (2, MOMENT, Nothing, COINCIDENCE, true),
            Self::ChangedAnswer => (2, MOMENT, Agreement, COINCIDENCE, true),
            Self::Listener => (2, PERSISTENCE, Nothing, COINCIDENCE, true),
            Self::Deadlock => (2, PERSISTENCE, Nothing, MOMENT, false),
            Self::Queue => (1, none, Nothing, PERSISTENCE, false),
            Self::Failures => (5, PERSISTENCE, CauseForPath, QUIET_PERIOD, false),
            Self::Refusals => (5, PERSISTENCE, CauseForPath, QUIET_PERIOD, true),
            Self::SmallerReplies => (5, PERSISTENCE, Agreement, QUIET_PERIOD, true),
            Self::ErrorRate | Self::Latency => (6, PERSISTENCE, Nothing, QUIET_PERIOD, false),
            Self::NewError => (3, PERSISTENCE, WorkersStart, PERSISTENCE, true),
        };
        Rule {
            count,
            duration,
            needs,
            max_gap,
            may_be_meant,
        }
    }

    /// Returns whether it is a check, which can also show that the service works.
    pub fn is_check(self) -> bool {
        matches!(
            self,
            Self::Url | Self::Check | Self::Sensor | Self::Awaited | Self::Warning
        )
    }

    /// Returns whether it is a URL, a program, a heartbeat or a sensor that the team has set up.
    pub fn is_teams(self) -> bool {
        matches!(self, Self::Url | Self::Sensor)
    }

    /// Returns whether it is an answer to one of Hale's probes.
    pub fn is_probe(self) -> bool {
        matches!(
            self,
            Self::Probe | Self::SuspectAnswer | Self::ChangedAnswer
        )
    }

    /// Returns whether Hale infers it, because neither the runtime nor a check reports it. Such a
    /// finding is reported as the check `SERVICE:clients`.
    pub fn is_inferred(self) -> bool {
        self > Self::Sensor && self < Self::Awaited
    }

    /// Returns whether the team's outside monitoring reports it, which Hale cannot ask again.
    pub fn is_outside(self) -> bool {
        matches!(self, Self::Scrape | Self::Alert)
    }

    /// Returns whether its failure accounts for whatever happens to clients meanwhile.
    pub(crate) fn explains_clients(self) -> bool {
        matches!(self, Self::Runtime | Self::Url | Self::Check)
    }

    /// Returns whether a client can provoke it.
    pub(crate) fn is_provokable(self) -> bool {
        self.is_inferred() && self >= Self::Queue
    }

    /// Returns whether it is common while a service works, so that it casts no doubt by itself.
    pub(crate) fn is_hint(self) -> bool {
        matches!(self, Self::SmallerReplies | Self::NewError | Self::Latency)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::human::span;

    const DESCRIPTIONS: [(Source, &str); 22] = [
        (
            Source::Runtime,
            "It has exited, loops or has failed to start.",
        ),
        (Source::Suspended, "A signal has suspended it."),
        (Source::Url, "Your URL fails."),
        (
            Source::Sensor,
            "Your check program fails for the second time in a row, a heartbeat is late, or a database sensor fails.",
        ),
        (
            Source::Awaited,
            "A late heartbeat has not had its time since a restart.",
        ),
        (Source::Warning, "Your check program warns."),
        (
            Source::Scrape,
            "A [scraped probe](sources/outside.md) of it fails.",
        ),
        (
            Source::Alert,
            "A critical [alert](sources/outside.md) says that it is down.",
        ),
        (
            Source::Check,
            "Its main port, socket or PID file fails a check.",
        ),
        (
            Source::Listener,
            "Another listener that has had clients is gone.",
        ),
        (
            Source::Start,
            "It started before its address or its mount existed.",
        ),
        (
            Source::Probe,
            "A probe times out, is dropped or gets an error.",
        ),
        (
            Source::SuspectAnswer,
            "A probe finds an untrusted certificate, no more `STARTTLS`, a dead redirect or no front page of a site.",
        ),
        (
            Source::ChangedAnswer,
            "A probe gets a status from 400, a blank page or a certificate for another name.",
        ),
        (
            Source::Failures,
            "A request that worked for this client now gets no reply or a status from 500.",
        ),
        (Source::Refusals, "It now gets a status from 400."),
        (
            Source::SmallerReplies,
            "It now gets status 401, or a third fewer bytes flow.",
        ),
        (
            Source::ErrorRate,
            "5 % of the requests, plus twice the usual share, get a status from 500.",
        ),
        (
            Source::Latency,
            "Half of the requests take over 1 s and 10 times as long as usual.",
        ),
        (
            Source::Queue,
            "A worker's queue grows, and no job completes.",
        ),
        (
            Source::Deadlock,
            "A worker leaves its input unread, and all its threads wait for a lock.",
        ),
        (
            Source::NewError,
            "It logs an error that it did not log while it worked.",
        ),
    ];

    fn row((source, description): (Source, &str)) -> String {
        let rule = source.rule();
        let counts = match (rule.count, rule.duration.is_zero()) {
            (1, _) => "at once".to_owned(),
            (count, true) => format!("{count} times in a row"),
            (count, false) => format!("{count} times, over {}", span(rule.duration)),
        };
        let pages = match rule.needs {
            Needs::Nothing if source.is_probe() => "unless clients are served there",
            Needs::Nothing => "yes",
            Needs::CauseForPath => "for a whole port; for one path, with a change or a new error",
            Needs::Agreement if source.is_probe() => "with smaller replies",
            Needs::Agreement => {
                "with a new error, or with a change if all pages are under 2 KiB and a quarter"
            }
            Needs::WorkersStart => "only for a worker, if it began with a start",
            Needs::Impossible => "no",
        };
        let [provokable, meant] =
            [source.is_provokable(), rule.may_be_meant].map(|is| if is { "yes" } else { "no" });
        format!("| {description} | {counts} | {pages} | {provokable} | {meant} |\n")
    }

    #[test]
    fn the_manual_prints_the_table() {
        const HEAD: &str = "| Observation | Counts | Pages | A client can cause it | Becomes the norm |\n\
                            | --- | --- | --- | --- | --- |\n";
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/thresholds.md");
        let page = std::fs::read_to_string(path).unwrap();
        let (before, rest) = page.split_once(HEAD).unwrap();
        let (_, after) = rest.split_once("\n\n").unwrap();

        let rows = String::from_iter(DESCRIPTIONS.map(row));
        expect_test::expect_file![path].assert_eq(&format!("{before}{HEAD}{rows}\n{after}"));
    }
}
