//! The usual signs that a starting or recovering service makes progress.

use super::usage::{Paths, Usage};
use hale_host::journal::{Entry, Query};
use hale_host::sockets::{self, requests};
use hale_host::unit::state;
use hale_host::{Properties, ReadError, Runner, Target, http, proc, reading};
use hale_model::Timestamp;
use hale_model::log_meaning::{Meaning, is_any, without_time};
use hale_monitor::Report;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The share of one core that counts as work. Serving health checks takes less.
const MIN_CPU: f64 = 0.05;
/// The bytes per second of file or network I/O that count as work.
const MIN_IO: f64 = 64.0 * 1024.0;
/// The growth of resident memory that counts as loading data.
const MIN_GROWTH: u64 = 2 << 20;
/// How recent a log line must be to describe the current state.
const MAX_LINE_AGE: Duration = Duration::from_secs(30);
const MAX_LINES: usize = 20;
const MAX_REPORT_CHARS: usize = 4096;
/// Lines that a broken service writes as well.
const NO_PROGRESS: &[Meaning] = &[Meaning::Complaint, Meaning::Request, Meaning::Continuation];

/// The state of a service at one moment.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    at: Option<Instant>,
    usage: Usage,
    /// Its recent log lines, without errors and requests.
    lines: BTreeSet<String>,
    /// What it reports to systemd and on its health endpoint.
    reports: Vec<String>,
    /// Whether its health endpoint responds with status 500. One that is not ready sends 503.
    has_error: bool,
    /// The bytes moved on each connection that it opened.
    moved: BTreeMap<String, u64>,
    /// Whether a server is working on one of its requests.
    pub awaits_response: bool,
    /// Why its journal, files or processes could not be read.
    pub unread_work: Option<ReadError>,
    /// Why its connections could not be read.
    pub unread_connections: Option<ReadError>,
}

impl Observation {
    /// Observes what can be read of a service. `unit` is empty if the service has none. A recovery
    /// that it logged before it was last healthy, `unhealthy_for` ago, is over.
    pub async fn of(
        service: &Target,
        clients: &hale_host::Clients,
        unit: &Properties,
        pids: Vec<i32>,
        unhealthy_for: Duration,
        runner: Runner,
    ) -> Self {
        let (paths, own) = (Paths::of(service, unit), pids.iter().copied().collect());
        let url = service
            .text("health_url")
            .filter(|_| !hale_host::traffic::is_deadlocked(&pids));
        let on_disk = reading::scan("its files", move || {
            let lines =
                paths.recent_lines(MAX_LINE_AGE, unhealthy_for.max(MAX_LINE_AGE), MAX_LINES);
            Ok((Usage::of(&pids, &paths), lines))
        });
        let (on_disk, journal, response, connections) = tokio::join!(
            on_disk,
            journal_lines(unit.id(), runner.clone()),
            health_response(url, url.and_then(|url| clients.http_check(service, url))),
            sockets::all(runner),
        );
        let (usage, lines) = on_disk.unwrap_or_else(|error| (Err(error), vec![]));
        let lines = lines.iter().chain(journal.iter().flatten());
        let has_error = response.as_ref().is_some_and(|r| r.status == 500);
        let body = response.map(|r| r.body.chars().take(MAX_REPORT_CHARS).collect::<String>());
        // An error page may differ each time.
        let body = body.filter(|text| !has_error || !is_any(text, NO_PROGRESS));
        let reports = body.into_iter().chain([unit.get("StatusText").to_owned()]);
        let title = |pid| proc::of(pid).cmdline().unwrap_or_default();
        let requests = requests::requests(&own, connections.as_deref().unwrap_or(&[]), title);
        Self {
            at: Some(Instant::now()),
            lines: lines.filter(|l| !is_any(l, NO_PROGRESS)).cloned().collect(),
            reports: reports.map(|text| without_time(&text)).collect(),
            has_error,
            moved: requests.moved,
            awaits_response: requests.is_waiting,
            unread_work: journal.err().or(usage.as_ref().err().cloned()),
            unread_connections: connections.err(),
            usage: usage.unwrap_or_default(),
        }
    }

    /// Drops the lines that may be about failed requests, if a probe has got status 500 from the process
    /// that began at `started_at`. A probe says less than a health URL, so the other signs still count.
    pub fn discount_requests(&mut self, report: &Report, started_at: Timestamp) {
        let mut probes = report.findings.iter().filter(|one| one.source.is_probe());
        if probes.any(|one| one.failure.status == Some(500) && one.latest > started_at) {
            self.lines.retain(|line| tells_of_work(line));
        }
    }

    /// Returns whether the service responds with an error, and reports no work that would end it.
    pub fn is_erroring(&self) -> bool {
        let mut texts = self.lines.iter().chain(&self.reports);
        self.has_error && !texts.any(|text| tells_of_work(text))
    }

    /// Returns whether the service reports that it is recovering.
    pub fn reports_recovery(&self) -> bool {
        self.lines
            .iter()
            .chain(&self.reports)
            .any(|text| Meaning::Recovery.matches(text))
    }
}

/// Returns whether a text reports a recovery, or how much of some work is done.
fn tells_of_work(text: &str) -> bool {
    Meaning::Recovery.matches(text) || Meaning::Ratio.matches(text) && !Meaning::Gauge.matches(text)
}

async fn journal_lines(unit: &str, runner: Runner) -> Result<Vec<String>, ReadError> {
    if unit.is_empty() {
        return Ok(vec![]);
    }
    let own = format!("_SYSTEMD_UNIT={unit}");
    let query = Query::latest(MAX_LINES).this_boot().matching(&[&own]);
    let entries = state::journal(&query, runner).await?;
    let now = hale_host::time::timestamp(std::time::SystemTime::now());
    let line = |entry: &Entry| {
        let at = entry.time().filter(|at| now.since(*at) < MAX_LINE_AGE)?;
        let message = entry.field("MESSAGE").filter(|m| !m.starts_with(' '))?;
        Some(format!("{at} {message}"))
    };
    Ok(entries.iter().filter_map(line).collect())
}

async fn health_response(
    url: Option<&str>,
    check: Option<&hale_host::http::Request>,
) -> Option<http::Response> {
    if check.is_some_and(hale_services::health::is_unfit) {
        return None;
    }
    Box::pin(http::get(url?, check, Duration::from_secs(1)))
        .await
        .ok()
}

/// Compares successive observations.
pub struct Tracker {
    last: Observation,
    /// The texts and command lines that were seen. A repetition is no progress.
    seen: BTreeSet<String>,
    peak_memory: u64,
}

impl Tracker {
    /// Starts with an observation.
    pub fn new(first: Observation) -> Self {
        let mut tracker = Self {
            last: Observation::default(),
            seen: BTreeSet::new(),
            peak_memory: 0,
        };
        tracker.progress(first);
        tracker
    }

    /// Returns a sign of progress since the previous observation.
    pub fn progress(&mut self, now: Observation) -> Option<&'static str> {
        let last = std::mem::replace(&mut self.last, now.clone());
        let elapsed = now.at.zip(last.at).map(|(now, last)| now - last);
        let seconds = elapsed.map_or(1.0, |e| e.as_secs_f64().max(1.0));
        let rate = |now: u64, last: u64| now.saturating_sub(last) as f64 / seconds;
        let mut are_new = |texts: Vec<String>| {
            let before = self.seen.len();
            self.seen.extend(texts);
            self.seen.len() > before
        };
        let written: Vec<_> = now.lines.difference(&last.lines).collect();
        let logs = are_new(written.iter().map(|line| without_time(line)).collect())
            || written.iter().any(|line| Meaning::Recovery.matches(line));
        let reports = are_new(now.reports);
        let starts = are_new(now.usage.commands);
        let grows = now.usage.memory >= self.peak_memory + MIN_GROWTH;
        if grows {
            self.peak_memory = now.usage.memory;
        }
        let moved = now
            .moved
            .iter()
            .map(|(id, bytes)| rate(*bytes, *last.moved.get(id).unwrap_or(&0)));
        let signs = [
            (logs, "it logs progress"),
            (reports, "its status changes"),
            (
                rate(now.usage.cpu_ms, last.usage.cpu_ms) >= MIN_CPU * 1000.0,
                "it uses CPU time",
            ),
            (
                rate(now.usage.io, last.usage.io) >= MIN_IO,
                "it reads or writes",
            ),
            (
                now.usage.files != last.usage.files,
                "it works through its data files",
            ),
            (grows, "its memory grows"),
            (starts, "it starts new commands"),
            (moved.sum::<f64>() >= MIN_IO, "it transfers data"),
            (
                now.awaits_response,
                "it waits for a server to finish a request",
            ),
        ];
        signs
            .into_iter()
            .find_map(|(is_seen, sign)| is_seen.then_some(sign))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logging(line: &str) -> Observation {
        Observation {
            lines: [line.to_owned()].into(),
            ..Observation::default()
        }
    }

    #[test]
    fn a_new_line_is_progress_and_a_heartbeat_is_not() {
        let mut tracker = Tracker::new(logging("2026-01-01 10:00:00 INFO alive"));
        assert_eq!(
            tracker.progress(logging("2026-01-01 10:00:01 INFO alive")),
            None
        );
        assert!(
            tracker
                .progress(logging("2026-01-01 10:00:02 INFO table 2 of 9"))
                .is_some()
        );
        for second in [3, 4] {
            let line = format!("2026-01-01 10:00:0{second} INFO still replaying");
            assert!(tracker.progress(logging(&line)).is_some());
        }
    }

    #[test]
    fn errors_and_requests_are_no_progress() {
        for line in [
            "ERROR x",
            "KeyError: 'a'",
            "\"GET /migrating HTTP/1.1\" 503",
            "  File \"a\"",
        ] {
            assert!(is_any(line, NO_PROGRESS), "{line}");
        }
        assert!(!is_any("INFO applied 0007_orders", NO_PROGRESS));
        assert!(logging("redo starts at 0/1").reports_recovery());
        assert!(!logging("downloading").reports_recovery());
    }

    #[test]
    fn an_idle_process_is_stalled_and_a_working_one_is_not() {
        let using = |cpu_ms, io, memory| Observation {
            usage: Usage {
                cpu_ms,
                io,
                memory,
                ..Usage::default()
            },
            ..Observation::default()
        };
        let mut tracker = Tracker::new(using(100, 0, 9 << 20));
        assert_eq!(tracker.progress(using(110, 900, (9 << 20) + 4096)), None);
        assert_eq!(
            tracker.progress(using(300, 900, 9 << 20)),
            Some("it uses CPU time")
        );
        assert_eq!(
            tracker.progress(using(300, 1 << 20, 9 << 20)),
            Some("it reads or writes")
        );
        assert_eq!(
            tracker.progress(using(300, 1 << 20, 12 << 20)),
            Some("its memory grows")
        );
    }
}
