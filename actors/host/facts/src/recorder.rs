//! Decides when one service is read. While nothing happens, a step only tests that its processes
//! exist, and now and then that its files are unchanged.

mod application;
mod complaints;
mod early_start;
mod examination;
mod probation;
mod rejection;
mod replication;
mod siblings;
#[cfg(test)]
mod tests;
mod usage;

use crate::facts::{Facts, quotes};
use hale_host::proc::{self, Process};
use hale_host::time::now;
use hale_host::{Properties, blocking};
use hale_model::{ServiceName, Timestamp};
use hale_monitor::{Monitor, Report};
use hale_snapshots::known_good::Store;
use hale_snapshots::watch::Watch;
use probation::Probation;
use replication::Replication;
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The longest time between two tests of the files.
const MAX_SWEEP_INTERVAL: Duration = Duration::from_secs(15);
/// The limits of the time between two readings. It grows for as long as nothing happens.
const MIN_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(900);
/// The first delay after a snapshot. A service opens some files and connections only later.
const MIN_IDLE_DELAY: Duration = Duration::from_secs(10);
/// How long after an event the recorder asks for frequent steps.
const BUSY_PERIOD: Duration = Duration::from_secs(15);
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(60);

/// The result of reading a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// Its snapshot is current, or it does not run.
    Idle,
    /// It has not been healthy for long enough.
    Unsettled,
    /// It has a change that it may load without a trace in its processes.
    AwaitsReload,
}

/// Keeps the snapshots of one service.
pub struct Recorder {
    service: ServiceName,
    store: Store,
    facts: Box<dyn Fn() -> Facts + Send + Sync>,
    sweep_interval: Duration,
    created_at: Timestamp,
    /// What its monitor said at the last step, and whether its state could then be good.
    report: Report,
    is_held: bool,
    /// The unit's properties, until an event may have changed them.
    unit: Option<Properties>,
    /// The main process and the oldest worker.
    processes: Vec<Process>,
    /// The file that systemd replaces whenever it starts the unit.
    invocation: Watch,
    files: Arc<Watch>,
    probation: Option<Probation>,
    complaints: complaints::Complaints,
    replication: Replication,
    usage: usage::Usage,
    schemas: Option<application::Attempt>,
    siblings: Option<siblings::Reading>,
    /// How many document roots the host's web servers had named at the last step.
    document_roots: usize,
    event_at: Instant,
    read_at: Instant,
    sweep_at: Instant,
    write_at: Instant,
}

impl Recorder {
    /// Creates a recorder. `facts` returns new facts about the service, and `interval` is that of
    /// the node's collection cycles.
    pub fn new(
        service: ServiceName,
        interval: Duration,
        facts: impl Fn() -> Facts + Send + Sync + 'static,
    ) -> Self {
        let (start, store) = (Instant::now(), facts().resources.known_good.clone());
        Self {
            service,
            store,
            facts: Box::new(facts),
            sweep_interval: interval.min(MAX_SWEEP_INTERVAL),
            created_at: now(),
            report: Report::default(),
            is_held: false,
            unit: None,
            processes: vec![],
            invocation: Watch::default(),
            files: Arc::default(),
            probation: None,
            complaints: complaints::Complaints::default(),
            replication: Replication::default(),
            usage: usage::Usage::default(),
            schemas: None,
            siblings: None,
            document_roots: 0,
            event_at: start,
            read_at: start,
            sweep_at: start,
            write_at: start,
        }
    }

    /// Does what is due, given the service's report. Returns whether the next step should follow
    /// within a second.
    pub async fn step(&mut self, mut report: Report) -> bool {
        // A release may change answers on purpose, which casts doubt for minutes. The next deploy would
        // have to wait for that long.
        if self.store.is_proven(&self.service, now()) {
            report
                .findings
                .retain(|one| one.is_confirmed || !one.source.is_inferred());
        }

        // An announced deploy is good only when its watch has ended, and a change here may be why a
        // client fails.
        let is_held = report.is_amiss()
            || self.store.deploy(&self.service).is_some()
            || self.store.has_failing_client(&self.service);
        self.store.set_served(&self.service, report.served_at);
        let phase = |own: &Self| {
            (
                own.is_held,
                own.report.recovered_at,
                own.report.passed_at.is_some(),
            )
        };
        let previous = phase(self);
        (self.report, self.is_held) = (report, is_held);

        if is_held {
            self.probation = None;
            Box::pin(self.explain_failed_boot()).await;
        } else {
            self.store.confirm_use(&self.service, now());
            if previous != phase(self) || self.has_restarted() || self.sweep().await {
                (self.event_at, self.read_at) = (Instant::now(), Instant::now());
                self.unit = None;
            }
            // A FastCGI server may have been read before the web server that names its scripts.
            let roots = self.store.document_roots().len();
            if std::mem::replace(&mut self.document_roots, roots) < roots
                || Instant::now() >= self.read_at
            {
                Box::pin(self.read()).await;
            }
            if !self.processes.is_empty() || self.report.passed_at.is_some() {
                Box::pin(self.add_siblings()).await;
                Box::pin(self.add_schemas()).await;
                Box::pin(self.sample_usage()).await;
            }
        }
        self.write().await;
        self.event_at.elapsed() < BUSY_PERIOD
    }

    fn has_restarted(&self) -> bool {
        let mut pids = self.processes.iter().filter_map(|p| Pid::from_raw(p.pid));
        pids.any(|pid| test_kill_process(pid) == Err(Errno::SRCH))
            || self.processes.is_empty() && self.invocation.has_changed()
    }

    /// Returns whether the files or the main process have changed, if that test is due.
    async fn sweep(&mut self) -> bool {
        if Instant::now() < self.sweep_at {
            return false;
        }
        self.sweep_at = Instant::now() + self.sweep_interval;
        let (files, main) = (Arc::clone(&self.files), self.processes.first().cloned());
        let has_ended = |known: Process| {
            let found = proc::of(known.pid).stat();
            !found.is_ok_and(|p| p.is_running() && p.started_ticks == known.started_ticks)
        };
        let has_changed = blocking(move || files.has_changed() || main.is_some_and(has_ended));
        let has_changed = has_changed.await.unwrap_or(false);
        if has_changed {
            self.files = Arc::default();
        } else if self
            .replication
            .is_due(self.processes.first(), self.unit.as_ref())
        {
            let facts = (self.facts)();
            Box::pin(self.replication.update(&facts, &self.service)).await;
        }
        has_changed
    }

    async fn read(&mut self) {
        let facts = (self.facts)();
        self.invocation = Watch::default();
        if let Some(unit) = facts.target().text("unit") {
            let link = format!("/run/systemd/units/invocation:{unit}");
            self.invocation.add(Path::new(&link));
        }
        self.processes.clear();
        let outcome = Box::pin(self.examine(&facts))
            .await
            .unwrap_or_else(|error| {
                tracing::debug!(service = %self.service, %error, "failed to take a snapshot");
                Outcome::Unsettled
            });
        let monitoring = &facts.resources.monitoring;
        if !monitoring.read(self.service.as_str(), Monitor::has_past_lines) {
            Box::pin(quotes::learn_past(&facts)).await;
        }

        let quiet = self.event_at.elapsed();
        let delay = match outcome {
            Outcome::Idle => (quiet * 8).max(MIN_IDLE_DELAY),
            Outcome::Unsettled => quiet / 8,
            Outcome::AwaitsReload => quiet / 2,
        };
        if outcome != Outcome::Idle {
            self.unit = None;
        }
        self.read_at = Instant::now() + delay.clamp(MIN_DELAY, MAX_DELAY);
    }

    async fn write(&mut self) {
        if Instant::now() < self.write_at || !self.store.is_unsaved(&self.service) {
            return;
        }
        let (store, service) = (self.store.clone(), self.service.clone());
        if let Ok(Err(error)) = blocking(move || store.flush(&service)).await {
            tracing::warn!(service = %self.service, %error, "failed to write a snapshot; keeping it in memory");
            self.write_at = Instant::now() + WRITE_RETRY_DELAY;
        }
    }
}
