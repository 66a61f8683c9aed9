//! The units of systemd: those that failed, and whether the host's services run.

mod history;

use super::open_files::OpenFiles;
use super::{Found, event, program};
use crate::config::ServiceConfig;
use hale_model::{Event, EventSource, Harm, Level, Sample, SeriesKey, ServiceName, Timestamp};
use history::Course;
use procfs::FromRead;
use procfs::process::Stat;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

/// Where systemd runs, this is there (sd_booted(3)).
const BOOTED: &str = "/run/systemd/system";
/// How often it is asked, whatever the interval: each question starts a program.
const LEAST_GAP: Duration = Duration::from_secs(1);
const MOST_GAP: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(5);
/// A unit that was stopped is told after so many looks: whoever stops one often starts it again at once.
const MOST_RESTS: u32 = 3;
/// So many looks are a while.
const A_WHILE: u32 = 10;
/// Clients have sockets: a crowd of them is no trouble as long as there is room for more.
const MANY_OPEN_PERCENT: f64 = 75.0;
/// Open files are counted at each such look: that takes longer than all else.
const OPEN_FILES_EVERY: u32 = 3;
/// So many failed units are told one by one.
const MAX_FAILED: usize = 50;
/// systemd's messages that a unit is started, runs, and is stopped (sd-messages(3)).
const STARTS: &str = "MESSAGE_ID=7d4958e842da4a758f6c1cdc7b36dcc5";
const RUNS: &str = "MESSAGE_ID=39f53479d3a045ac8e11786248231fbf";
const STOPS: &str = "MESSAGE_ID=de5b426a63be47a7b6ac3eaac82e2f6f";
const SHOWN: &str = "Id,ActiveState,Result,NRestarts,ExecMainStatus,Type,UnitFileState,TriggeredBy,\
                     ExecMainExitTimestampMonotonic,ActiveExitTimestampMonotonic,MainPID,ControlGroup,\
                     LoadState";

/// The units of this host.
#[derive(Debug)]
pub struct Units {
    services: Vec<ServiceConfig>,
    checked: BTreeSet<ServiceName>,
    gap: Duration,
    due: Instant,
    is_silent: bool,
    /// Whose process was stopped when it was last looked at.
    stopped: BTreeSet<String>,
    courses: BTreeMap<String, Course>,
    looks: u32,
    /// The sockets, timers and paths that start what is watched, each with the unit that it starts.
    triggers: BTreeMap<String, String>,
}

/// Whether this host is run by systemd.
pub fn is_booted() -> bool {
    Path::new(BOOTED).is_dir()
}

impl Units {
    /// Watches what failed, and the units of `services`. Of those that are `checked` otherwise it is not
    /// told that they have ended by themselves: their checks say whether that matters.
    pub fn new(
        services: Vec<ServiceConfig>,
        checked: BTreeSet<ServiceName>,
        interval: Duration,
    ) -> Self {
        Self {
            services,
            checked,
            gap: interval.clamp(LEAST_GAP, MOST_GAP).mul_f64(0.9),
            due: Instant::now(),
            is_silent: false,
            stopped: BTreeSet::new(),
            courses: BTreeMap::new(),
            looks: 0,
            triggers: BTreeMap::new(),
        }
    }

    /// Asks systemd, if it is time.
    pub async fn read(&mut self, at: Timestamp) -> Found {
        let now = Instant::now();
        if now < self.due {
            return Found::default();
        }
        self.due = now + self.gap;
        match self.ask().await {
            Ok((failed, mut shown)) => {
                self.is_silent = false;
                self.miss_what_is_disabled(&mut shown).await;
                let mut found = self.tell(at, &failed, &shown);
                if self.looks == 0 {
                    self.warn_of_missing(&shown);
                }
                let watched = shown.iter().filter(|u| self.is_watched(&u.id));
                let triggers =
                    watched.flat_map(|u| u.triggers.iter().map(|t| (t.clone(), u.id.clone())));
                self.triggers = triggers.collect();
                let stopped = shown.iter().filter(|u| is_stopped(u.main_pid));
                let stopped = stopped.map(|u| u.id.clone()).collect();
                found.events.extend(self.tell_stopped(at, stopped));
                self.looks = self.looks.wrapping_add(1);
                if self.looks.is_multiple_of(OPEN_FILES_EVERY) {
                    self.tell_open_files(at, shown, &mut found).await;
                }
                found
            }
            Err(why) => {
                if !std::mem::replace(&mut self.is_silent, true) {
                    tracing::warn!("systemd can't be asked: {why}");
                }
                let mut found = Found::default();
                found.drops.add("systemd_silent", 1);
                found
            }
        }
    }

    /// The names of the failed units, and what is known of these and the watched ones.
    async fn ask(&self) -> Result<(Vec<String>, Vec<Unit>), String> {
        let list = ["list-units", "--state=failed", "--plain", "--no-legend"];
        let failed = failed(&systemctl(&list).await?);
        let watched = self.services.iter().filter_map(|s| s.unit.clone());
        let all = watched.chain(failed.iter().chain(self.triggers.keys()).cloned());
        let all: BTreeSet<String> = all.collect();
        if all.is_empty() {
            return Ok((failed, vec![]));
        }
        let mut show = vec!["show", "-p", SHOWN, "--"];
        show.extend(all.iter().map(String::as_str));
        Ok((failed, units(&systemctl(&show).await?)))
    }

    /// A service that was started by hand and never enabled is missed if it ended by itself. systemd forgets such
    /// a unit as soon as it rests, but not the journal.
    async fn miss_what_is_disabled(&mut self, shown: &mut [Unit]) {
        for unit in shown.iter_mut().filter(|u| u.is_disabled_at_rest) {
            let course = self.courses.get_mut(&unit.id);
            // The journal may be a moment late.
            let Some(course) = course.filter(|c| c.rest.is_some_and(|looks| looks > 0)) else {
                continue;
            };
            let has_left = match course.has_left {
                Some(known) => known,
                // What a timer or a socket starts rests between two calls, and a journal that stays silent is not
                // asked for ever.
                None if !unit.triggers.is_empty() || course.rest > Some(A_WHILE) => false,
                None => match was_not_stopped(&unit.id).await {
                    Some(known) => known,
                    None => continue,
                },
            };
            course.has_left = Some(has_left);
            unit.down = has_left.then_some(Down::Left);
        }
    }

    fn is_watched(&self, unit: &str) -> bool {
        self.services
            .iter()
            .any(|s| s.unit.as_deref() == Some(unit))
    }

    /// A unit that is misspelt never fails, and what is restarted for its service does not exist.
    fn warn_of_missing(&self, shown: &[Unit]) {
        for unit in shown.iter().filter(|u| u.is_missing) {
            if let Some(service) = self.service_of(&unit.id) {
                tracing::warn!(
                    %service,
                    unit = unit.id,
                    "systemd knows no such unit: correct `unit` of this service; `systemctl list-units --all` \
                     shows their names"
                );
            }
        }
    }

    /// Whose unit it is. A timer or a watched path is its job's: who stops it has stopped that too.
    fn service_of(&self, unit: &str) -> Option<&ServiceName> {
        let job = self.triggers.get(unit).filter(|_| starts_a_job(unit));
        let unit = job.map_or(unit, String::as_str);
        let is_it = |s: &&ServiceConfig| s.unit.as_deref() == Some(unit);
        self.services.iter().find(is_it).map(|s| &s.name)
    }

    /// Who is stopped by a signal keeps its port, and the kernel accepts connections for it: no check
    /// that only connects sees it. Whoever does so for a moment is left alone.
    fn tell_stopped(&mut self, at: Timestamp, stopped: BTreeSet<String>) -> Vec<Event> {
        let before = std::mem::replace(&mut self.stopped, stopped);
        let still = self.stopped.intersection(&before);
        let told = still.filter_map(|unit| {
            let message = format!("systemd unit {unit} hangs: its process is stopped by a signal");
            let (source, level) = (EventSource::Unit, Level::Critical);
            let service = self.service_of(unit)?;
            Some(event(at, source, Some(service), level, &message, unit))
        });
        told.collect()
    }

    /// A service that leaks files or sockets works until it may open no more.
    async fn tell_open_files(&self, at: Timestamp, shown: Vec<Unit>, found: &mut Found) {
        let watched = shown.into_iter().filter(|u| u.main_pid > 0);
        let watched: Vec<Unit> = watched
            .filter(|u| self.service_of(&u.id).is_some())
            .collect();
        let count = move || {
            let open = |u: Unit| OpenFiles::of_unit(&u.group, u.main_pid).map(|open| (u.id, open));
            watched.into_iter().filter_map(open).collect::<Vec<_>>()
        };
        for (unit, files) in tokio::task::spawn_blocking(count).await.unwrap_or_default() {
            let Some(service) = self.service_of(&unit) else {
                continue;
            };
            let series = SeriesKey::new("systemd.unit_open_files_percent").with("unit", &unit);
            let share = Sample::gauge(series, files.percent()).up_to(100.0);
            if files.percent() >= MANY_OPEN_PERCENT {
                let share = Sample {
                    from_zero: true,
                    ..share.harm(Harm::High)
                };
                found.samples.push(share.of(service));
            }
            if files.are_used_up() {
                let message = format!(
                    "systemd unit {unit} runs out of file descriptors: its process {} has {} of {} open",
                    files.pid, files.open, files.most
                );
                let (source, level) = (EventSource::Unit, Level::Critical);
                let event = event(at, source, Some(service), level, &message, &unit);
                found.events.push(event);
            }
        }
    }

    fn tell(&mut self, at: Timestamp, failed: &[String], shown: &[Unit]) -> Found {
        let count = Sample::gauge(SeriesKey::new("systemd.units_failed"), failed.len() as f64);
        let mut found = Found {
            samples: vec![count.harm(Harm::High)],
            ..Found::default()
        };
        let is_at_rest = |id: &String| shown.iter().any(|u| u.id == *id && u.active != "active");
        for mut unit in shown.iter().cloned() {
            // What they start needs nobody else to start it; of a new one nothing is known yet.
            if !unit.triggers.iter().all(is_at_rest) {
                unit.down = None;
            }
            if self.service_of(&unit.id).is_some() {
                let course = self.courses.entry(unit.id.clone()).or_default();
                course.follow(&mut unit);
            }
            let own = unit.id.strip_suffix(".service").unwrap_or(&unit.id);
            let own = ServiceName::new(own).ok();
            let service = self.service_of(&unit.id);
            // No check of a service tells whether its timer or its path will start it again.
            if service.is_none_or(|s| self.checked.contains(s) && !starts_a_job(&unit.id)) {
                unit.down = None;
            }
            if let Some(service) = service {
                found.samples.extend(unit.samples(service));
            }
            let is_failed = failed.contains(&unit.id) || unit.down.is_some();
            if is_failed && !found.events.iter().any(|e| e.origin == unit.id) {
                let service = service.or(own.as_ref());
                let (source, level) = (EventSource::Unit, Level::Critical);
                let event = event(at, source, service, level, &unit.message(), &unit.id);
                found.events.push(event);
            }
        }
        found
    }
}

async fn systemctl(arguments: &[&str]) -> Result<String, String> {
    let mut argv = vec!["systemctl", "--no-pager", "--full"];
    argv.extend(arguments);
    let argv: Vec<String> = argv.into_iter().map(str::to_owned).collect();
    let said = program::run(&argv, TIMEOUT).await?;
    match said.exit {
        Some(0) => Ok(said.text),
        exit => Err(format!("systemctl ended with {exit:?}")),
    }
}

/// Whether the last that the journal tells of a unit since the host was booted is its start, not its stop.
/// Unknown where the journal does not answer.
async fn was_not_stopped(unit: &str) -> Option<bool> {
    let argv = ["journalctl", "--boot", "--unit", unit, STARTS, RUNS, STOPS];
    let more = ["--lines=1", "--output=cat", "--quiet", "--no-pager"];
    let argv: Vec<String> = argv.into_iter().chain(more).map(str::to_owned).collect();
    let said = program::run(&argv, TIMEOUT).await.ok()?;
    let has_answered = said.exit == Some(0);
    has_answered.then(|| !said.is_silent && !said.text.starts_with("Stopping "))
}

/// Why a unit that is to run does not, though it is not listed as failed.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Down {
    /// It ends after each start, and systemd never gives up.
    InALoop,
    /// Its process ended by itself with success: systemd lets it rest, though nobody stopped it.
    Left,
    /// Somebody stopped it.
    Stopped,
    /// It was told to stop, and does not end.
    Stopping,
}

/// A unit as `systemctl show` tells it.
#[derive(Debug, Clone, Default, PartialEq)]
struct Unit {
    id: String,
    active: String,
    result: String,
    restarts: f64,
    status: String,
    down: Option<Down>,
    /// What starts it when it is needed: sockets, timers, paths.
    triggers: Vec<String>,
    main_pid: i32,
    group: String,
    /// systemd has no file for it.
    is_missing: bool,
    /// It is a service that rests in good order, and that nothing starts with the host.
    is_disabled_at_rest: bool,
}

impl Unit {
    fn samples(&self, service: &ServiceName) -> Vec<Sample> {
        let series = |name: &str| SeriesKey::new(name).with("unit", self.id.as_str());
        let restarts = Sample::counter(series("systemd.unit_restarts"), self.restarts);
        let mut samples = vec![restarts.of(service)];
        // What was stopped in good order is no trouble, and what systemd is about to start again may
        // be none: neither is told as up or down.
        let up = match self.active.as_str() {
            _ if self.down.is_some() => 0.0,
            "active" | "reloading" => 1.0,
            "failed" => 0.0,
            _ => return samples,
        };
        let up = Sample::gauge(series("systemd.unit_active"), up).up_to(1.0);
        samples.push(up.harm(Harm::Low).of(service));
        samples
    }

    fn message(&self) -> String {
        let down = |why: &str| format!("systemd unit {} is down: {why}", self.id);
        let again = match self.down {
            Some(Down::Left) => {
                return down(
                    "its process ended by itself with success, and nothing starts it again",
                );
            }
            Some(Down::Stopped) => {
                return down("it was stopped, is enabled, and nobody starts it again");
            }
            Some(Down::Stopping) => {
                return down("it is deactivating and does not come to its end");
            }
            Some(Down::InALoop) => ", after each new start",
            None => "",
        };
        let status = match self.status.as_str() {
            "" | "0" => String::new(),
            status => format!(", exit status {status}"),
        };
        format!(
            "systemd unit {} failed: result {}{status}{again}",
            self.id, self.result
        )
    }
}

/// Whether it starts a job now and then, which rests otherwise: a timer, or who watches a path.
fn starts_a_job(unit: &str) -> bool {
    unit.ends_with(".timer") || unit.ends_with(".path")
}

/// Whether a process was stopped by a signal; one that a debugger holds is not.
fn is_stopped(pid: i32) -> bool {
    pid > 0 && Stat::from_file(format!("/proc/{pid}/stat")).is_ok_and(|s| s.state == 'T')
}

/// The first words of a list of units.
fn failed(text: &str) -> Vec<String> {
    let names = text.lines().filter_map(|l| {
        let name = l.trim_start_matches(['●', '*', ' ']);
        name.split_whitespace().next()
    });
    names.take(MAX_FAILED).map(str::to_owned).collect()
}

/// Blocks of `Name=value` lines, parted by empty ones.
fn units(text: &str) -> Vec<Unit> {
    let mut all = vec![];
    for block in text.split("\n\n") {
        let mut unit = Unit::default();
        let (mut is_enabled, mut is_disabled, mut is_job) = (true, false, false);
        let (mut process_ended, mut was_left) = (0u64, 0u64);
        for (name, value) in block.lines().filter_map(|l| l.split_once('=')) {
            match name {
                "Id" => unit.id = value.to_owned(),
                "ActiveState" => unit.active = value.to_owned(),
                "Result" => unit.result = value.to_owned(),
                "ExecMainStatus" => unit.status = value.to_owned(),
                "ControlGroup" => unit.group = value.to_owned(),
                "LoadState" => unit.is_missing = value == "not-found",
                "MainPID" => unit.main_pid = value.parse().unwrap_or(0),
                "NRestarts" => unit.restarts = value.parse().unwrap_or(0.0),
                "Type" => is_job = value == "oneshot",
                "UnitFileState" => {
                    (is_enabled, is_disabled) = (value == "enabled", value == "disabled");
                }
                "TriggeredBy" => {
                    unit.triggers = value.split_whitespace().map(str::to_owned).collect();
                }
                "ExecMainExitTimestampMonotonic" => process_ended = value.parse().unwrap_or(0),
                "ActiveExitTimestampMonotonic" => was_left = value.parse().unwrap_or(0),
                _ => {}
            }
        }
        // Whoever stops a unit makes it leave its state first, and its process ends afterwards.
        let ended_by_itself = (1..=was_left).contains(&process_ended);
        let is_at_rest = unit.active == "inactive" && unit.result == "success";
        unit.is_disabled_at_rest =
            is_at_rest && is_disabled && !is_job && unit.id.ends_with(".service");
        if is_at_rest && is_enabled && !is_job {
            unit.down = Some(if ended_by_itself {
                Down::Left
            } else {
                Down::Stopped
            });
        }
        if !unit.id.is_empty() && !all.iter().any(|u: &Unit| u.id == unit.id) {
            all.push(unit);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOW: &str = "Id=shop.service\nActiveState=failed\nResult=exit-code\nNRestarts=5\nExecMainStatus=203\n\nId=db.service\nActiveState=inactive\nResult=success\nNRestarts=0\nExecMainStatus=0\n";

    fn watched() -> Units {
        let service = |name: &str, unit: &str| ServiceConfig {
            name: ServiceName::new(name).unwrap(),
            processes: vec![],
            unit: Some(unit.to_owned()),
        };
        let services = vec![
            service("store", "shop.service"),
            service("db", "db.service"),
        ];
        Units::new(services, BTreeSet::new(), Duration::from_secs(1))
    }

    #[test]
    fn a_failed_unit_is_told_as_its_service() {
        let at = Timestamp::from_secs(1);
        let listed = failed(
            "● shop.service loaded failed failed The shop\n  lone.service loaded failed failed x\n",
        );
        assert_eq!(listed, ["shop.service", "lone.service"]);
        let mut shown = units(SHOW);
        shown.push(Unit {
            id: "lone.service".into(),
            result: "signal".into(),
            ..Unit::default()
        });
        let found = watched().tell(at, &listed, &shown);
        let told: Vec<_> = found.events.iter().map(|e| e.message.as_str()).collect();
        let shop = "systemd unit shop.service failed: result exit-code, exit status 203";
        assert_eq!(
            told,
            [shop, "systemd unit lone.service failed: result signal"]
        );
        let of = |i: usize| found.events[i].service.as_ref().unwrap().to_string();
        assert_eq!((of(0), of(1)), ("store".to_owned(), "lone".to_owned()));
        let up = |s: &&Sample| s.series.metric == "systemd.unit_active";
        let up: Vec<_> = found.samples.iter().filter(up).map(|s| s.value).collect();
        assert_eq!(up, [0.0], "what was stopped on purpose is not down");
    }

    #[test]
    fn a_service_that_ended_by_itself_is_down_and_one_that_was_stopped_is_not() {
        let told = |more: &str, process_ended: u32| {
            let shown = format!(
                "Id=db.service\nActiveState=inactive\nResult=success\nNRestarts=0\n{more}\n\
                 ExecMainExitTimestampMonotonic={process_ended}\nActiveExitTimestampMonotonic=50\n"
            );
            let found = watched().tell(Timestamp::from_secs(1), &[], &units(&shown));
            assert_eq!(found.samples.len(), 2 + found.events.len());
            found.events.len()
        };
        let enabled = "Type=simple\nUnitFileState=enabled\nTriggeredBy=";
        assert_eq!(told(enabled, 49), 1);
        assert_eq!(told(enabled, 51), 0, "it was stopped");
        assert_eq!(told(enabled, 0), 0, "it never ran");
        assert_eq!(told("Type=oneshot\nUnitFileState=enabled", 49), 0);
        assert_eq!(told("Type=simple\nUnitFileState=disabled", 49), 0);
        let by_socket = "Type=simple\nUnitFileState=enabled\nTriggeredBy=db.socket";
        assert_eq!(told(by_socket, 49), 0);
    }

    #[test]
    fn of_disabled_units_only_services_at_rest_may_be_missed() {
        let may_be = |id: &str, more: &str| {
            let shown = format!("Id={id}\nActiveState=inactive\nResult=success\n{more}\n");
            units(&shown)[0].is_disabled_at_rest
        };
        assert!(may_be("db.service", "Type=simple\nUnitFileState=disabled"));
        assert!(!may_be(
            "db.service",
            "Type=oneshot\nUnitFileState=disabled"
        ));
        assert!(!may_be("db.service", "Type=simple\nUnitFileState=static"));
        assert!(!may_be("db.timer", "UnitFileState=disabled"));
    }

    #[test]
    fn an_enabled_unit_that_was_stopped_is_missed_after_a_few_looks() {
        let mut units = watched();
        let mut told = |active: &str, state: &str| {
            let shown = format!(
                "Id=db.service\nActiveState={active}\nResult=success\nType=simple\nUnitFileState={state}\n\
                 ExecMainExitTimestampMonotonic=51\nActiveExitTimestampMonotonic=50\n"
            );
            let found = units.tell(Timestamp::from_secs(1), &[], &super::units(&shown));
            found.events.into_iter().map(|e| e.message).next()
        };
        for _ in 0..9 {
            assert_eq!(told("inactive", "enabled"), None, "nobody saw it running");
        }
        assert_eq!(told("active", "enabled"), None);
        for _ in 1..MOST_RESTS {
            assert_eq!(
                told("inactive", "enabled"),
                None,
                "it may be starting again"
            );
        }
        let message = told("inactive", "enabled").unwrap();
        assert!(message.contains("db.service is down: it was stopped"));
        assert_eq!(told("inactive", "disabled"), None, "it is not to run");
        assert_eq!(told("active", "enabled"), None);
        assert_eq!(told("inactive", "enabled"), None);
    }

    #[test]
    fn a_timer_that_was_stopped_is_missed_as_its_job() {
        let mut units = watched();
        for trigger in ["db.timer", "db.path", "db.socket"] {
            units.triggers.insert(trigger.into(), "db.service".into());
        }
        units.checked = units.services.iter().map(|s| s.name.clone()).collect();
        let mut told = |trigger: &str, active: &str| {
            let shown = format!(
                "Id={trigger}\nActiveState={active}\nResult=success\nUnitFileState=enabled\n"
            );
            let found = units.tell(Timestamp::from_secs(1), &[], &super::units(&shown));
            let of = |e: Event| (e.service.map(|s| s.to_string()), e.message);
            found.events.into_iter().map(of).next()
        };
        assert_eq!(told("db.timer", "active"), None);
        for _ in 1..MOST_RESTS {
            assert_eq!(told("db.timer", "inactive"), None);
        }
        let (service, message) = told("db.timer", "inactive").unwrap();
        assert_eq!(service.as_deref(), Some("db"));
        assert!(message.contains("db.timer is down: it was stopped"));
        // So is a job that begins as soon as a file is there.
        told("db.path", "active");
        let missed = (0..=MOST_RESTS).find_map(|_| told("db.path", "inactive"));
        assert!(missed.is_some_and(|(service, _)| service.as_deref() == Some("db")));
        told("db.socket", "active");
        for _ in 0..=MOST_RESTS {
            assert_eq!(told("db.socket", "inactive"), None);
        }
    }

    #[test]
    fn a_unit_that_is_started_in_vain_for_ever_has_failed() {
        let mut units = watched();
        let mut told = |active: &str, restarts: u32, result: &str| {
            let shown = format!(
                "Id=db.service\nActiveState={active}\nResult={result}\nNRestarts={restarts}\nExecMainStatus=1\n"
            );
            let found = units.tell(Timestamp::from_secs(1), &[], &super::units(&shown));
            found.events.into_iter().map(|e| e.message).next()
        };
        for _ in 0..20 {
            assert_eq!(told("active", 7, "success"), None, "what was long ago");
        }
        assert_eq!(told("activating", 8, "exit-code"), None);
        assert_eq!(told("active", 9, "success"), None);
        let message =
            "systemd unit db.service failed: result exit-code, exit status 1, after each new start";
        assert_eq!(told("active", 10, "success").as_deref(), Some(message));
        assert_eq!(
            told("activating", 10, "exit-code").as_deref(),
            Some(message)
        );
        for _ in 0..A_WHILE {
            told("active", 11, "success");
        }
        assert_eq!(told("active", 11, "success"), None, "it has recovered");
        assert_eq!(told("active", 0, "success"), None);
    }

    #[test]
    fn who_is_stopped_for_longer_than_a_look_is_told() {
        let mut units = watched();
        let stopped = || BTreeSet::from(["db.service".to_owned(), "cron.service".to_owned()]);
        let mut told = |s| units.tell_stopped(Timestamp::from_secs(1), s).len();
        assert_eq!(told(stopped()), 0);
        assert_eq!(told(stopped()), 1, "only of what is watched");
        assert_eq!(told(BTreeSet::new()), 0);
        assert_eq!(told(stopped()), 0);
    }

    #[test]
    fn what_systemctl_says_may_be_anything() {
        assert_eq!(units(""), []);
        assert_eq!(units("Id=\n\n=\n\nNRestarts=x\n"), []);
        assert_eq!(failed("\n\n  \n"), Vec::<String>::new());
    }
}
