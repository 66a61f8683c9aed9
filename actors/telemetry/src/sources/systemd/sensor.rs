//! Monitors systemd: reports failed units and whether the units of the host's services are running.

mod client;
mod endings;
mod history;
mod open_files;
mod readings;
mod state;

use crate::config::ServiceConfig;
use crate::sensors::{Found, Hint, Sensor, event};
use hale_host::journal::Query;
use hale_host::{Journal, Runner, proc};
use hale_model::error::with_causes;
use hale_model::{
    Event, EventKind, Harm, Level, Sample, SeriesKey, ServiceName, SourceStatus, Timestamp,
};
use hale_monitor::Source;
use history::History;
use open_files::OpenFiles;
use readings::Readings;
use state::{Down, Unit};
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Bounds for the poll interval, whatever the collection interval.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(5);
/// Polls before a stopped unit is reported. An operator often starts it again immediately.
const MAX_INACTIVE_POLLS: u32 = 3;
/// Polls after which the state of a unit counts as stable.
const STABLE_POLLS: u32 = 10;
/// Open-file usage below this level is not reported: many client sockets are normal.
const HIGH_OPEN_FILES_PERCENT: f64 = 75.0;
/// Polls between two counts of open files, which is the most expensive part of a poll.
const OPEN_FILES_POLLS: u32 = 3;

/// The systemd sensor.
#[derive(Debug)]
pub(crate) struct Units {
    services: Vec<ServiceConfig>,
    checked: BTreeSet<ServiceName>,
    /// The services whose clean exit is no fault.
    pub(super) may_exit: BTreeSet<ServiceName>,
    /// The last error of each failed job.
    outputs: BTreeMap<String, Option<String>>,
    poll_interval: Duration,
    due: Instant,
    is_unreachable: bool,
    /// Whether a main process was suspended at the last poll.
    has_suspended: bool,
    histories: BTreeMap<String, History>,
    readings: Readings,
    polls: u32,
    /// The main processes at the last poll. systemd does not notice when one is suspended.
    main_pids: Vec<i32>,
    /// The last poll found a problem or a recent change, which further polls must follow.
    is_unsettled: bool,
    /// Maps each socket, timer or path unit to the monitored unit that it activates.
    triggers: BTreeMap<String, String>,
}

impl Units {
    /// Creates a sensor for failed units and for the units of `services`. A clean exit is not
    /// reported for the services in `checked`, because their checks show whether it matters.
    pub(crate) fn new(
        services: Vec<ServiceConfig>,
        checked: BTreeSet<ServiceName>,
        interval: Duration,
    ) -> Self {
        Self {
            services,
            checked,
            may_exit: BTreeSet::new(),
            outputs: BTreeMap::new(),
            poll_interval: interval
                .clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL)
                .mul_f64(0.9),
            due: Instant::now(),
            is_unreachable: false,
            has_suspended: false,
            histories: BTreeMap::new(),
            readings: Readings::default(),
            polls: 0,
            main_pids: vec![],
            is_unsettled: true,
            triggers: BTreeMap::new(),
        }
    }

    /// Returns the names of the failed units, and the state of the failed and the monitored units.
    async fn query(&mut self, is_due: bool) -> Result<(Vec<String>, Vec<Unit>), hale_host::Error> {
        let monitored = self.services.iter().filter_map(|s| s.unit.clone());
        let monitored = monitored.chain(self.triggers.keys().cloned()).collect();
        let units = self.readings.read(monitored, is_due).await?;
        let failed = units.iter().filter(|unit| unit.active == "failed");
        Ok((failed.map(|unit| unit.id.clone()).collect(), units))
    }

    /// Marks a service as down if it was started manually, was never enabled, and exited on its
    /// own. systemd unloads such a unit as soon as it is inactive, so only the journal shows this.
    async fn detect_disabled_exits(&mut self, units: &mut [Unit]) {
        for unit in units.iter_mut().filter(|u| u.is_disabled_and_inactive) {
            let history = self.histories.get_mut(&unit.id);
            // The journal may lag, so wait for one poll.
            let Some(history) = history.filter(|c| c.inactive_polls.is_some_and(|polls| polls > 0))
            else {
                continue;
            };
            let has_exited = match history.has_exited {
                Some(known) => known,
                // A unit activated by a timer or a socket is normally inactive between runs. An
                // unreadable journal is not queried indefinitely.
                None if !unit.triggers.is_empty()
                    || history.inactive_polls > Some(STABLE_POLLS) =>
                {
                    false
                }
                None => match exited_without_stop(&unit.id).await {
                    Some(known) => known,
                    None => continue,
                },
            };
            history.has_exited = Some(has_exited);
            unit.down = has_exited.then_some(Down::Exited);
        }
    }

    fn is_monitored(&self, unit: &str) -> bool {
        self.services
            .iter()
            .any(|s| s.unit.as_deref() == Some(unit))
    }

    /// Warns about unit names that systemd does not know. Such a unit never fails and cannot be
    /// restarted.
    fn warn_about_missing(&self, units: &[Unit]) {
        for unit in units.iter().filter(|u| u.is_missing) {
            if let Some(service) = self.service_of(&unit.id) {
                tracing::warn!(
                    %service,
                    unit = unit.id,
                    "systemd unit not found; correct the service's `unit` (see `systemctl list-units --all`)"
                );
            }
        }
    }

    /// Returns the service of a unit. A socket, timer or path unit belongs to the service that it
    /// starts.
    fn service_of(&self, unit: &str) -> Option<&ServiceName> {
        let unit = self.triggers.get(unit).map_or(unit, String::as_str);
        let matches = |s: &&ServiceConfig| s.unit.as_deref() == Some(unit);
        self.services.iter().find(matches).map(|s| &s.name)
    }

    /// Reports the units that a signal has suspended. Such a process keeps its port and the kernel
    /// accepts connections for it, so a TCP check does not fail.
    fn report_suspended(&self, at: Timestamp, suspended: &BTreeSet<&str>, found: &mut Found) {
        for config in &self.services {
            let (service, Some(unit)) = (&config.name, config.unit.as_deref()) else {
                continue;
            };
            let why = suspended
                .contains(unit)
                .then(|| "a signal has suspended it".to_owned());
            if why.is_some() {
                let message =
                    format!("systemd unit {unit} hangs: its process is stopped by a signal");
                let (kind, level) = (EventKind::UnitSuspended, Level::Critical);
                let event = event(at, kind, Some(service), level, &message, unit);
                found.events.push(event.with("unit", unit));
            }
            found.observe(service, Source::Suspended, "its process", why);
        }
    }

    /// Reports open-file usage. A service that leaks descriptors works until it reaches its limit.
    async fn report_open_files(&self, at: Timestamp, units: Vec<Unit>, found: &mut Found) {
        let monitored = units.into_iter().filter(|u| u.main_pid > 0);
        let monitored: Vec<Unit> = monitored
            .filter(|u| self.service_of(&u.id).is_some())
            .collect();
        let count = move || {
            let open = |u: Unit| OpenFiles::of_unit(&u.group, u.main_pid).map(|open| (u.id, open));
            monitored.into_iter().filter_map(open).collect::<Vec<_>>()
        };
        for (unit, files) in tokio::task::spawn_blocking(count).await.unwrap_or_default() {
            let Some(service) = self.service_of(&unit) else {
                continue;
            };
            // This series shows the end of a shortage, because the share is then left out.
            let series = SeriesKey::new("systemd.unit_descriptors").with("unit", &unit);
            let count = Sample::gauge(series, files.open as f64).harm(Harm::Neither);
            found.samples.push(count.of(service));
            let series = SeriesKey::new("systemd.unit_open_files_percent").with("unit", &unit);
            let share = Sample::gauge(series, files.percent()).up_to(100.0);
            if files.percent() >= HIGH_OPEN_FILES_PERCENT {
                let share = Sample {
                    from_zero: true,
                    ..share.harm(Harm::High)
                };
                found.samples.push(share.of(service));
            }
            if files.are_exhausted() {
                found
                    .events
                    .push(open_files_event(at, service, &unit, files));
            }
        }
    }

    fn report(&mut self, at: Timestamp, failed: &[String], units: &[Unit], counts: bool) -> Found {
        let count = Sample::gauge(SeriesKey::new("systemd.units_failed"), failed.len() as f64);
        let mut found = Found {
            samples: vec![count.harm(Harm::High)],
            ..Found::default()
        };
        let is_inactive = |id: &String| units.iter().any(|u| u.id == *id && u.active != "active");
        let state_of = |id: &String| Some(units.iter().find(|u| u.id == *id)?.active.as_str());
        let mut states = BTreeMap::new();
        for mut unit in units.iter().cloned() {
            // A socket fails with its service, and a service that runs keeps its own copy open.
            let service_state = unit.activates.as_ref().and_then(state_of);
            if service_state == Some("failed") {
                continue;
            } else if service_state == Some("active") {
                unit.down = None;
            }
            // An active trigger will start the unit, and a new trigger has no known state yet.
            if !unit.triggers.iter().all(is_inactive) {
                unit.down = None;
            }
            if self.service_of(&unit.id).is_some() {
                let history = self.histories.entry(unit.id.clone()).or_default();
                history.update(&mut unit, counts);
            }
            let own = ServiceName::new(hale_host::systemd::service_name(own_name(&unit))).ok();
            let activated = unit.activates.as_deref().and_then(|id| self.service_of(id));
            let service = self.service_of(&unit.id).or(activated);
            // A service's checks do not show whether its timer or path unit will start it again.
            if service.is_none_or(|s| self.checked.contains(s) && !starts_a_job(&unit.id)) {
                unit.down = None;
            }
            if service.is_some_and(|s| self.may_exit.contains(s)) {
                unit.down.take_if(|down| *down == Down::Exited);
            }
            // A check misses the short outages of a slow loop.
            if let Some(history) = self.histories.get(&unit.id) {
                history.add_loop(&mut unit, at);
            }
            if unit.fails_connections && unit.active == "active" {
                (unit.down, unit.result) = (Some(Down::RestartLoop), "exit-code".into());
            }
            if let Some(service) = service {
                found.samples.extend(unit.samples(service));
            }
            let is_failed = failed.contains(&unit.id) || unit.down.is_some();

            // A service has one state, which is that of its unit unless what starts it has failed.
            match service {
                Some(service) if is_failed => _ = states.insert(service.clone(), unit.fault()),
                Some(service) if self.is_monitored(&unit.id) => {
                    states
                        .entry(service.clone())
                        .or_insert_with(|| unit.without_fault());
                }
                _ => {}
            }
            if is_failed && !found.events.iter().any(|e| e.origin == unit.id) {
                let output = self.outputs.get(&unit.id).cloned().flatten();
                found.events.push(
                    unit.event(at, service.or(own.as_ref()))
                        .with("output", output),
                );
            }
        }

        for (service, (source, why)) in states {
            found.observe(&service, source, "its unit", why);
        }
        found
    }
}

#[async_trait::async_trait]
impl Sensor for Units {
    /// Polls systemd. An early poll does not count toward the limits that are measured in polls.
    async fn read(&mut self, at: Timestamp) -> Found {
        let now = Instant::now();
        let (is_due, was_idle) = (now >= self.due, now >= self.due + self.poll_interval);
        if is_due {
            self.due = now + self.poll_interval;
        }
        self.is_unsettled = true;
        match self.query(is_due).await {
            Ok((failed, mut units)) => {
                self.is_unreachable = false;
                self.detect_disabled_exits(&mut units).await;
                self.read_endings(&units, at).await;
                let mut found = self.report(at, &failed, &units, is_due);
                if self.polls == 0 {
                    self.warn_about_missing(&units);
                }
                let monitored = units.iter().filter(|u| self.is_monitored(&u.id));
                let triggers =
                    monitored.flat_map(|u| u.triggers.iter().map(|t| (t.clone(), u.id.clone())));
                self.triggers = triggers.collect();
                let suspended = units.iter().filter(|u| is_suspended(u.main_pid));
                let suspended = BTreeSet::from_iter(suspended.map(|u| u.id.as_str()));
                self.report_suspended(at, &suspended, &mut found);
                self.has_suspended = !suspended.is_empty();
                self.main_pids = units.iter().map(|u| u.main_pid).collect();
                self.polls = self.polls.wrapping_add(is_due.into());
                if was_idle || is_due && self.polls.is_multiple_of(OPEN_FILES_POLLS) {
                    self.report_open_files(at, units, &mut found).await;
                }
                self.is_unsettled =
                    !found.events.is_empty() || !self.histories.values().all(History::is_settled);
                found
            }
            Err(error) => {
                if !std::mem::replace(&mut self.is_unreachable, true) {
                    tracing::warn!(%error, "failed to query systemd");
                }
                let mut found = Found::default();
                found.drops.add("systemd_silent", 1);
                let status = SourceStatus::failing("systemd", "", &with_causes(&error));
                found.status.push(status);
                found
            }
        }
    }

    /// Polls systemd between 2 regular cycles, unless nothing can have changed.
    async fn read_quick(&mut self, at: Timestamp, hint: Hint) -> Found {
        let is_pid_suspended = |pid: &i32| is_suspended(*pid);
        let has_paused = !self.has_suspended && self.main_pids.iter().any(is_pid_suspended);
        let needs_polls = self.is_unsettled || hint == Hint::Unknown;
        match hint == Hint::Changed || has_paused || needs_polls && Instant::now() >= self.due {
            true => self.read(at).await,
            false => Found::default(),
        }
    }

    /// Continues the history of each unit.
    fn inherit(&mut self, previous: &mut dyn Any) {
        let Some(previous) = previous.downcast_mut::<Self>() else {
            return;
        };
        self.histories = std::mem::take(&mut previous.histories);
        self.readings.client = std::mem::take(&mut previous.readings.client);
        let triggers = std::mem::take(&mut previous.triggers).into_iter();
        self.triggers = triggers
            .filter(|(_, unit)| self.is_monitored(unit))
            .collect();
    }
}

fn open_files_event(at: Timestamp, service: &ServiceName, unit: &str, files: OpenFiles) -> Event {
    let OpenFiles { pid, open, limit } = files;
    let message = format!(
        "systemd unit {unit} runs out of file descriptors: its process {pid} has {open} of {limit} open"
    );
    let kind = EventKind::UnitOpenFilesExhausted;
    let event = event(at, kind, Some(service), Level::Critical, &message, unit);
    let event = event.with("unit", unit).with("pid", pid);
    event.with("open", open).with("limit", limit)
}

fn runner() -> Runner {
    Runner::isolated().timeout(TIMEOUT)
}

/// Returns whether the unit's last transition in this boot was a start rather than a stop, or
/// `None` if the journal cannot be read.
async fn exited_without_stop(unit: &str) -> Option<bool> {
    let journal = Journal::new(runner());
    let last = journal.messages(&Query::last_transition(unit)).await.ok()?;
    Some(!last.trim_ascii().is_empty() && !last.starts_with("Stopping "))
}

/// Returns the name for the incidents of a unit that belongs to no watched service.
fn own_name(unit: &Unit) -> &str {
    let service = unit
        .activates
        .as_deref()
        .and_then(|id| id.strip_suffix(".service"));
    // Playbooks derive the socket from this name.
    let namesake = service.filter(|name| unit.id.strip_suffix(".socket") == Some(name));
    namesake
        .or(unit.id.strip_suffix(".service"))
        .unwrap_or(&unit.id)
}

/// Returns whether a unit activates a job that is otherwise inactive.
fn starts_a_job(unit: &str) -> bool {
    unit.ends_with(".timer") || unit.ends_with(".path")
}

/// Returns whether a process is suspended by a signal. A debugger stop does not count.
fn is_suspended(pid: i32) -> bool {
    pid > 0 && proc::of(pid).stat().is_ok_and(|p| p.is_suspended())
}

#[cfg(test)]
mod tests;
