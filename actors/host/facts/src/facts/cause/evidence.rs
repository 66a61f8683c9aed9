//! What is known about a failing service, and the questions that the rules ask about it.

use super::findings::Finding;
use super::load::Load;
use super::{Cause, Kind};
use crate::facts::database::State;
use crate::facts::dependencies::Dependencies;
use crate::facts::health::Health;
use crate::facts::port::Port;
use crate::facts::service::Service;
use crate::facts::unit::Unit;
use hale_host::log_lines::{Author, Line};
use hale_host::text::{UNCAUGHT, excerpt};
use hale_model::Timestamp;
use hale_model::change::{self, Change};
use hale_model::log_meaning::{Meaning, is_any, without_time};
use hale_model::pattern::Pattern;
use hale_snapshots::known_good::Snapshot;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How long a report of progress shows that work is under way.
const PROGRESS_TTL: Duration = Duration::from_secs(25);
/// Lines that a hung service writes as well.
const NOT_WORK: [Meaning; 3] = [
    Meaning::Complaint,
    Meaning::MentionsTimeout,
    Meaning::Continuation,
];

/// Everything that the rules may consider.
#[derive(Debug, Clone, Default)]
pub(super) struct Evidence {
    pub(super) service: Service,
    pub(super) unit: Option<Unit>,
    /// Its container, if it has no unit.
    pub(super) container: Option<hale_host::container::Container>,
    /// Its state under Supervisor or pm2.
    pub(super) program: Option<Result<hale_host::manager::State, hale_host::ReadError>>,
    /// A port of its container that something else holds, and the name of that.
    pub(super) taken_port: Option<(u16, String)>,
    /// Why it has not started since a reboot, if it ran before.
    pub(super) absence: Option<String>,
    /// Whether it ran before a reboot, and the boot may still start it.
    pub(super) has_just_booted: bool,
    /// Whether the incident reports that the container keeps crashing.
    pub(super) reports_restart_loop: bool,
    pub(super) health: Option<Health>,
    /// When the health check began.
    pub(super) checked_at: Timestamp,
    /// Whether the health check connects to another host.
    pub(super) is_remote: bool,
    pub(super) port: Option<Port>,
    /// Whether the port is open on the service's own configured address. A health check's may be a proxy's.
    pub(super) owns_port: bool,
    /// Whether its settings show that it is meant to keep running.
    pub(super) is_declared_daemon: bool,
    /// Whether its port and its checks say nothing about that, because the team did not write them.
    pub(super) may_be_job: bool,
    pub(super) dependencies: Dependencies,
    /// A server that has not responded to the service, or a database that has a fault.
    pub(super) blocked_by: Option<Cause>,
    /// The service's own state, if it is a database server without a health check.
    pub(super) database: Option<State>,
    /// Whether it is a database or similar server that uses the CPU or moves data.
    pub(super) is_working: bool,
    pub(super) lines: Vec<Line>,
    pub(super) findings: Vec<Finding>,
    /// A place to which the service writes and that is full.
    pub(super) full_path: Option<PathBuf>,
    /// Whether the kernel's connection table is full.
    pub(super) drops_connections: bool,
    /// Whether the incident reports an OOM kill.
    pub(super) was_oom_killed: bool,
    /// Whether the incident reports that a custom check timed out.
    pub(super) check_timed_out: bool,
    /// Whether the incident reports that a custom check failed in any way.
    pub(super) check_failed: bool,
    /// Whether it is a failing worker that neither uses the CPU nor moves data.
    pub(super) is_idle: bool,
    /// Whether its health check ends in a server error when it is given enough time.
    pub(super) fails_slowly: bool,
    /// Whether the incident reports a failed health check.
    pub(super) sensor_failed: bool,
    /// When the incident opened.
    pub(super) opened_at: Option<Timestamp>,
    pub(super) load: Load,
    pub(super) snapshot: Option<Arc<Snapshot>>,
    /// How a failed service differs from its snapshot, if that is known.
    pub(super) changes: Option<Vec<Change>>,
    /// A cause that is known to have been removed after the last failure.
    pub(super) repaired: Option<Kind>,
    /// Whether there is no record that the health check has ever passed.
    pub(super) is_check_unproven: bool,
    /// The time that its start may take, if it has not worked since and that time has not passed.
    pub(super) start_allowance: Option<Duration>,
    /// Whether it is a proxy with errors that the access log of its upstream does not have.
    pub(super) answers_itself: bool,
}

impl Evidence {
    /// Returns whether a check program fails for an application that has no port.
    pub(super) fn is_failing_worker(&self) -> bool {
        let is_worker = self
            .snapshot
            .as_ref()
            .is_some_and(|known| known.listens.is_empty());
        self.check_failed && is_worker && self.service.product.is_empty()
    }

    /// Returns whether the service's last start has failed.
    pub(super) fn fails_to_start(&self) -> bool {
        self.program == Some(Ok(hale_host::manager::State::Looping))
            || self.unit.as_ref().is_some_and(|unit| {
                let lacks_resources = unit.result == "resources";
                unit.crashed_on_start
                    || unit.is_crash_looping
                    || unit.hit_start_limit
                    || lacks_resources
            })
    }

    /// Returns the newest logged cause that still applies.
    pub(super) fn logged(&self, counts: impl Fn(&Finding) -> bool) -> Option<Cause> {
        static POSITION: Pattern = Pattern::new(r" in /\S+:\d+|line \d+ of /");
        let findings = || self.findings.iter().filter(|f| !f.is_cleared && counts(f));
        let newest = findings().next()?;
        // A parser's last line names the main file, even if the error is in an included one.
        let located = findings()
            .take_while(|f| f.is_final && f.cause.kind == Kind::BadConfig)
            .find(|f| POSITION.matches(f.cause.evidence.as_deref().unwrap_or_default()));
        Some(located.unwrap_or(newest).cause.clone())
    }

    /// Returns when a daemon failed, if it is down. A job must not simply run again.
    pub(super) fn failed_at(&self) -> Option<Timestamp> {
        let is_daemon = |unit: &&Unit| !unit.is_job && unit.name.ends_with(".service");
        let unit = self.unit.as_ref().filter(is_daemon)?;
        unit.history.failed_at().filter(|_| unit.is_down())
    }

    /// Returns whether the service failed with something that it has never worked with.
    pub(super) fn has_tried_change(&self) -> bool {
        let mut changes = self.changes.iter().flatten();
        changes.any(|change| change.state == change::State::Unverified)
    }

    /// Records a repair, which clears the findings of some kinds unless the host still confirms them.
    pub(super) fn repair(&mut self, kind: Kind, clears: impl Fn(Kind) -> bool) {
        self.repaired = self.repaired.or(Some(kind));
        for finding in &mut self.findings {
            finding.is_cleared |= clears(finding.cause.kind) && !finding.cause.is_confirmed;
        }
    }

    pub(super) fn cleared(&self) -> Option<Kind> {
        let restored = self.unit.as_ref().and_then(|u| u.restored_path.as_ref());
        // A server may log many lines between the error and its exit.
        let explains =
            |f: &Finding| f.is_final || self.fails_to_start() && !self.has_tried_change();
        let mut findings = self.findings.iter();
        let logged = match restored {
            Some(_) => Some(findings.next().map_or(Kind::MissingFile, |f| f.cause.kind)),
            None => findings
                .find(|f| f.is_cleared && explains(f))
                .map(|f| f.cause.kind),
        };
        logged.or(self.repaired)
    }

    pub(super) fn last_line(&self, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
        let mut own = self
            .lines
            .iter()
            .filter(|line| line.author == Author::Service);
        own.rfind(|line| is_wanted(&line.text))
            .map(|line| excerpt(&line.text))
    }

    /// Returns the line that most likely names the error with which the service exited.
    pub(super) fn error_line(&self) -> Option<String> {
        let is_error =
            |text: &str| Meaning::ErrorKeyword.matches(text) && !Meaning::Preamble.matches(text);
        self.last_line(|text| UNCAUGHT.matches(text))
            .or_else(|| self.last_line(is_error))
            .or_else(|| self.last_line(|_| true))
    }

    /// Returns the lines that show work: neither errors nor systemd's.
    fn work(&self) -> impl Iterator<Item = &Line> {
        let is_work =
            |line: &&Line| line.author != Author::Systemd && !is_any(&line.text, &NOT_WORK);
        self.lines.iter().filter(is_work)
    }

    /// Returns a recent report of progress, such as `step 3 of 10`, unless it merely repeats.
    pub(super) fn progress(&self) -> Option<&Line> {
        let is_report = |line: &&Line| {
            line.author == Author::Service
                && Meaning::Ratio.matches(&line.text)
                && !Meaning::Gauge.matches(&line.text)
        };
        let is_recent = |line: &&Line| self.checked_at.since(line.at) < PROGRESS_TTL;
        let reports: Vec<&Line> = self.work().filter(is_report).filter(is_recent).collect();
        let text = |line: &Line| without_time(&line.text);
        match reports[..] {
            [.., before, last] if text(before) == text(last) => None,
            _ => reports.last().copied(),
        }
    }

    /// Returns a line that the service wrote while the health check waited, unless it is a heartbeat.
    pub(super) fn activity(&self) -> Option<&Line> {
        // A deadlocked server may log each request that arrives. Its connections show more.
        let is_measured = |line: &Line| {
            self.load.traffic.waiting > 0
                && (line.author == Author::Client || line.text.contains(" (path)"))
        };
        let recent = self
            .work()
            .filter(|line| line.at >= self.checked_at && !is_measured(line));
        let last = recent.last()?;
        let is_nearby = |line: &&Line| self.checked_at.since(line.at) < Duration::from_secs(2);
        let texts = self
            .work()
            .filter(is_nearby)
            .map(|line| without_time(&line.text));
        (texts.collect::<BTreeSet<_>>().len() > 1).then_some(last)
    }
}
