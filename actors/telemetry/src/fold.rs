//! Folds the log lines of one cycle into events: one per template and file, with a count.

use crate::jobs;
use crate::limits::Drops;
use crate::log_line::{self, Joiner, Options, Parsed};
use hale_model::template::{self, Templates};
use hale_model::{
    Event, EventKind, EventSource, Harm, Level, Sample, SeriesKey, ServiceName, Timestamp, redact,
};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum length of an event's message.
pub(crate) const MAX_MESSAGE_BYTES: usize = 1024;
/// The maximum number of jobs per cycle.
const MAX_JOBS: usize = 32;
/// The origin that counts the lines of all origins beyond the limit.
pub(crate) const OTHER_ORIGINS: &str = "other";

/// The origin of log lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The file as it is configured or found, or another source such as `syslog:sshd`.
    pub path: String,
    /// The service that writes it.
    pub service: Option<ServiceName>,
    /// Lines below this level are only counted.
    pub min_level: Level,
}

/// The level that a log protocol carries beside the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Severity {
    /// The program chose the level for this record. It overrides the text.
    Exact(Level),
    /// The level applies unless the text names one, since it may be that of a whole output stream.
    Default(Level),
    /// Only the text determines the level.
    Unknown,
}

impl Severity {
    /// Converts a syslog or journal priority. systemd and `logger` give all output the priority
    /// `info` or `notice`, so these 2 carry no information.
    pub fn of_priority(priority: u8) -> Self {
        match log_line::syslog_level(priority.into()) {
            Level::Info => Self::Unknown,
            level => Self::Default(level),
        }
    }
}

/// A log record whose header is already decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record<'a> {
    /// The message. It can have several lines.
    pub text: &'a str,
    /// The level in the header.
    pub severity: Severity,
    /// The local program that wrote it, to recognize the start of a job. Can be empty.
    pub program: &'a str,
}

#[derive(Debug, Default, Clone)]
struct Counts {
    lines: u64,
    warnings: u64,
    errors: u64,
    service: Option<ServiceName>,
    cycle: u64,
}

/// Folds lines, and counts them for each file since the node started.
#[derive(Debug)]
pub(crate) struct Folder {
    table: Templates,
    pending: BTreeMap<(String, String), Event>,
    counts: BTreeMap<String, Counts>,
    /// The last entry of each origin, while a stack trace can still follow it.
    open: BTreeMap<String, (Joiner, Origin, Timestamp)>,
    jobs: BTreeSet<String>,
    max_events: usize,
    max_origins: usize,
    cycle: u64,
    drops: Drops,
}

impl Folder {
    /// The number of cycles for which a silent file keeps its counts.
    const RETENTION_CYCLES: u64 = 2_000;

    /// Creates a folder with limits on the templates and on the events per cycle.
    pub(crate) fn new(templates: usize, max_events: usize) -> Self {
        Self {
            table: Templates::new(templates),
            pending: BTreeMap::new(),
            counts: BTreeMap::new(),
            open: BTreeMap::new(),
            jobs: BTreeSet::new(),
            max_events,
            max_origins: usize::MAX,
            cycle: 0,
            drops: Drops::default(),
        }
    }

    /// Limits the origins that have their own series. Further origins still produce events, but
    /// are counted together as [`OTHER_ORIGINS`].
    #[must_use]
    pub(crate) fn with_max_origins(self, max_origins: usize) -> Self {
        Self {
            max_origins,
            ..self
        }
    }

    /// Registers a file, so that its counts start at 0 before its first line.
    pub(crate) fn follow(&mut self, origin: &Origin) {
        self.counts_of(origin);
    }

    fn counts_of(&mut self, origin: &Origin) -> &mut Counts {
        let fits = self.counts.len() < self.max_origins || self.counts.contains_key(&origin.path);
        let (path, service) = if fits {
            (origin.path.as_str(), &origin.service)
        } else {
            self.drops.add("log_origins", 1);
            (OTHER_ORIGINS, &None)
        };
        let counts = self.counts.entry(path.to_owned()).or_default();
        counts.service.clone_from(service);
        counts.cycle = self.cycle;
        counts
    }

    /// Takes one line of any format.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn take(&mut self, origin: &Origin, line: &str, at: Timestamp) {
        self.take_parsed(origin, line, &log_line::parse(line), at);
    }

    /// Takes one line and the result of parsing it.
    pub(crate) fn take_parsed(
        &mut self,
        origin: &Origin,
        line: &str,
        parsed: &Parsed<'_>,
        at: Timestamp,
    ) {
        self.count_line(origin, line, parsed);
        self.join(origin, line, parsed, at);
    }

    /// Takes one record of syslog, the journal, OTLP or DogStatsD.
    pub(crate) fn take_record(&mut self, origin: &Origin, record: Record<'_>, at: Timestamp) {
        let default = match record.severity {
            Severity::Exact(level) | Severity::Default(level) => Some(level),
            Severity::Unknown => None,
        };
        let options = Options {
            default,
            ..Options::default()
        };
        let parsed = log_line::parse_with(record.text, options);
        self.count_line(origin, record.program, &parsed);
        match record.severity {
            Severity::Exact(level) => self.fold(origin, level, &parsed.message, at),
            _ => self.join(origin, record.text, &parsed, at),
        }
    }

    /// Counts a line, and notes the job that it starts. `head` contains the name of the program.
    fn count_line(&mut self, origin: &Origin, head: &str, parsed: &Parsed<'_>) {
        self.counts_of(origin).lines += 1;
        if let Some(job) = jobs::started(head, &parsed.message)
            && self.jobs.len() < MAX_JOBS
        {
            // Redact before truncating, because a partial secret is not recognized.
            let mut name = redact::text(job).into_owned();
            template::truncate(&mut name, jobs::MAX_NAME_BYTES);
            self.jobs.insert(name);
        }
    }

    /// Adds a line to the origin's open entry, or else starts the next.
    fn join(&mut self, origin: &Origin, line: &str, parsed: &Parsed<'_>, at: Timestamp) {
        let open = self.open.get_mut(&origin.path);
        if open.is_some_and(|(joiner, ..)| joiner.extend(parsed, line)) {
            return;
        }
        if let Some(open) = self.open.remove(&origin.path) {
            self.close(open);
        }
        match Joiner::start(parsed).filter(|_| self.open.len() < self.max_events) {
            Some(joiner) => {
                let open = (joiner, origin.clone(), at);
                self.open.insert(origin.path.clone(), open);
            }
            None if parsed.continues => {}
            None => self.fold(origin, parsed.level, &parsed.message, at),
        }
    }

    fn close(&mut self, (joiner, origin, at): (Joiner, Origin, Timestamp)) {
        for entry in joiner.finish() {
            self.fold(&origin, entry.level, &entry.message(), at);
        }
    }

    /// Counts an entry by its level and adds it to its event.
    fn fold(&mut self, origin: &Origin, level: Level, message: &str, at: Timestamp) {
        let is_known = self.counts.contains_key(&origin.path);
        let path = if is_known {
            &origin.path
        } else {
            OTHER_ORIGINS
        };
        if let Some(counts) = self.counts.get_mut(path) {
            counts.warnings += u64::from(level == Level::Warning);
            counts.errors += u64::from(level >= Level::Error);
        }
        if level < origin.min_level {
            return;
        }
        let masked = redact::output(message);
        let template = self.table.name(&masked);
        if template == template::OVERFLOW {
            self.drops.add("templates", 1);
        }
        let key = (origin.path.clone(), template);
        if let Some(event) = self.pending.get_mut(&key) {
            event.count += 1;
            event.at = at;
            event.level = event.level.max(level);
            return;
        }
        if self.pending.len() >= self.max_events {
            self.drops.add("events", 1);
            let least = self.pending.iter().min_by_key(|(_, event)| event.level);
            let lesser = least.filter(|(_, event)| event.level < level);
            let Some(lesser) = lesser.map(|(key, _)| key.clone()) else {
                return;
            };
            self.pending.remove(&lesser);
        }
        let mut message = masked.into_owned();
        template::truncate(&mut message, MAX_MESSAGE_BYTES);
        let event = Event {
            at,
            source: EventSource::Log,
            kind: EventKind::Log,
            fields: Default::default(),
            service: origin.service.clone(),
            level,
            template: key.1.clone(),
            message,
            count: 1,
            origin: key.0.clone(),
        };
        self.pending.insert(key, event);
    }

    /// Returns the jobs whose start was logged since the last call.
    pub(crate) fn take_jobs(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.jobs)
    }

    /// Ends a cycle. Returns the counts as samples, the events by descending level, and the drops.
    pub(crate) fn flush(&mut self) -> (Vec<Sample>, Vec<Event>, Drops) {
        for open in std::mem::take(&mut self.open).into_values() {
            self.close(open);
        }
        let mut events: Vec<Event> = std::mem::take(&mut self.pending).into_values().collect();
        events.sort_by(|a, b| b.level.cmp(&a.level).then(b.count.cmp(&a.count)));
        self.cycle += 1;
        self.table.next_cycle();
        let oldest = self.cycle.saturating_sub(Self::RETENTION_CYCLES);
        self.counts.retain(|_, c| c.cycle >= oldest);
        let samples = self.counts.iter().flat_map(samples_of).collect();
        (samples, events, std::mem::take(&mut self.drops))
    }
}

fn samples_of((path, counts): (&String, &Counts)) -> [Sample; 3] {
    [
        ("log.lines", counts.lines, Harm::Both),
        ("log.warnings", counts.warnings, Harm::High),
        ("log.errors", counts.errors, Harm::High),
    ]
    .map(|(name, count, harm)| {
        let series = SeriesKey::new(name).with("path", path.as_str());
        let sample = Sample::counter(series, count as f64).harm(harm);
        match &counts.service {
            Some(service) => sample.of(service),
            None => sample,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin() -> Origin {
        Origin {
            path: "/var/log/pg.log".into(),
            service: ServiceName::new("postgresql").ok(),
            min_level: Level::Warning,
        }
    }

    #[test]
    fn a_job_name_is_redacted_and_truncated() {
        let mut folder = Folder::new(10, 10);
        let line = format!(
            "Feb 12 03:00:01 db-1 CRON[1]: (root) CMD (pg_dump {} postgres://backup:s3cret@db/shop)",
            "x".repeat(40)
        );
        folder.take(&origin(), &line, Timestamp::from_secs(0));
        let reported = folder.take_jobs();
        let name = reported.first().unwrap();
        assert!(name.starts_with("pg_dump") && name.len() <= jobs::MAX_NAME_BYTES);
        assert!(!name.contains("s3c"), "{name}");
        assert!(folder.take_jobs().is_empty());
    }

    #[test]
    fn lines_of_one_template_become_one_event_with_their_count() {
        let mut folder = Folder::new(100, 100);
        let at = Timestamp::from_secs(1);
        for pid in 0..50 {
            folder.take(
                &origin(),
                &format!("2026-02-12 11:26:00 UTC [{pid}] FATAL:  role \"u{pid}\" pwd=x{pid} has {pid} connections"),
                at,
            );
            folder.take(
                &origin(),
                "2026-02-12 11:26:00 UTC [1] LOG:  connection received",
                at,
            );
        }
        let (samples, events, drops) = folder.flush();
        assert_eq!(events.len(), 1);
        let event = &events[0];
        assert_eq!((event.count, event.level), (50, Level::Critical));
        assert_eq!(event.template, "role \"<*>\" pwd=*** has <*> connections");
        assert_eq!(event.message, "role \"u0\" pwd=*** has 0 connections");
        assert_eq!(drops.total(), 0);
        let values: Vec<(String, f64)> = samples
            .iter()
            .map(|s| (s.series.metric.clone(), s.value))
            .collect();
        assert_eq!(
            values,
            [
                ("log.lines".to_owned(), 100.0),
                ("log.warnings".to_owned(), 0.0),
                ("log.errors".to_owned(), 50.0)
            ]
        );
        assert!(folder.flush().1.is_empty());
    }

    /// Returns the messages of a text's events, and `log.errors`.
    fn entries(text: &str) -> (Vec<String>, f64) {
        let mut folder = Folder::new(10, 10);
        for line in text.lines().filter(|line| !line.is_empty()) {
            folder.take(&origin(), line, Timestamp::default());
        }
        let (samples, events, _) = folder.flush();
        let messages = events.into_iter().map(|event| event.message);
        (messages.collect(), samples[2].value)
    }

    #[test]
    fn a_stack_trace_is_one_event_with_its_exceptions() {
        for (text, message) in [
            (
                "ERROR no order\njava.lang.IllegalStateException: closed\n\tat a.B.c(B.java:1)\n\
                 Caused by: java.io.IOException: reset\n\tat a.B.d(B.java:2)\n\t... 3 more\nINFO next",
                "no order: java.lang.IllegalStateException: closed: java.io.IOException: reset",
            ),
            (
                "ERROR no order\nTraceback (most recent call last):\n  File \"a.py\"\nKeyError: 'a'\n\n\
                 During handling of the above exception, another exception occurred:\n\n\
                 Traceback (most recent call last):\n  File \"a.py\"\nqueue.Full",
                "no order: KeyError: 'a': queue.Full",
            ),
            (
                "Traceback (most recent call last):\n  File \"a.py\"\nOSError: disk",
                "Traceback (most recent call last): OSError: disk",
            ),
            (
                "panic: nil map\n\ngoroutine 1 [running]:\npanic({0x1, 0x2})\n\t/go/panic.go:1\n\
                 main.onError()\n\t/a.go:3\nexit status 2",
                "nil map",
            ),
            (
                "thread 'main' panicked at a.rs:1:1:\nno error page\nnote: run with `RUST_BACKTRACE=1`",
                "thread 'main' panicked at a.rs:1:1: no error page",
            ),
            (
                "PHP Fatal error:  Uncaught\nStack trace:\n#0 a.php(1): error()\n#1 {main}",
                "Uncaught",
            ),
        ] {
            assert_eq!(entries(text), (vec![message.to_owned()], 1.0));
        }
    }

    #[test]
    fn an_exception_without_frames_is_an_event_of_its_own() {
        let (messages, errors) = entries("ERROR no order\nTypeError: no cart\nINFO next");
        assert_eq!((messages.len(), errors), (2, 2.0));
    }

    fn level_of(text: &str, severity: Severity) -> Option<Level> {
        let mut folder = Folder::new(10, 10);
        let record = Record {
            text,
            severity,
            program: "",
        };
        folder.take_record(&origin(), record, Timestamp::from_secs(0));
        folder.flush().1.first().map(|event| event.level)
    }

    #[test]
    fn a_priority_applies_unless_the_text_names_a_level() {
        let (error, info) = (Severity::of_priority(3), Severity::of_priority(6));
        assert_eq!(level_of("queue is stuck", error), Some(Level::Error));
        assert_eq!(level_of("queue is stuck", info), None);
        assert_eq!(level_of("ERROR: queue is stuck", info), Some(Level::Error));
        assert_eq!(level_of("INFO: listening", error), None);
        assert_eq!(level_of(r#"{"msg":"stuck"}"#, error), Some(Level::Error));
    }

    #[test]
    fn an_exact_level_overrides_the_text() {
        assert_eq!(level_of("ERROR: x", Severity::Exact(Level::Info)), None);
        let critical = Severity::Exact(Level::Critical);
        assert_eq!(level_of("  INFO: x", critical), Some(Level::Critical));
    }

    #[test]
    fn origins_beyond_the_limit_share_their_series_and_keep_their_events() {
        let mut folder = Folder::new(10, 10).with_max_origins(2);
        for i in 0..5 {
            let path = format!("syslog:p{i}");
            let origin = Origin { path, ..origin() };
            folder.take(&origin, "ERROR: x", Timestamp::from_secs(0));
        }
        let (samples, events, drops) = folder.flush();
        assert_eq!((samples.len(), events.len()), (3 * 3, 5));
        assert_eq!(drops.by_reason().get("log_origins"), Some(&3));
    }

    #[test]
    fn a_flood_of_templates_is_bounded_and_counted() {
        let mut folder = Folder::new(5, 3);
        for i in 0..100u32 {
            let word: String = format!("{i:03}")
                .bytes()
                .map(|b| char::from(b + 49))
                .collect();
            folder.take(
                &origin(),
                &format!("ERROR: it {word} broke"),
                Timestamp::from_secs(1),
            );
        }
        let (_, events, drops) = folder.flush();
        assert_eq!(events.len(), 3);
        assert_eq!(drops.by_reason().get("events"), Some(&97));
        assert_eq!(drops.by_reason().get("templates"), Some(&95));
    }

    #[test]
    fn a_line_that_imitates_a_sensor_is_still_a_log_line() {
        for sample in EventKind::ALL.iter().flat_map(|kind| kind.spec().samples) {
            let mut fold = Folder::new(10, 10);
            fold.take(&origin(), &format!("ERROR {sample}"), Timestamp::default());
            let event = fold.flush().1.remove(0);
            assert_eq!((event.kind, event.fields.len()), (EventKind::Log, 0));
        }
    }
}
