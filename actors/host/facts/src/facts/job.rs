//! `facts.job`: a one-shot job, its earlier runs and why the last one failed.

mod blocker;
mod failure;

pub use blocker::Blocker;
pub use failure::Failure;

use super::trigger::monotonic_now;
use super::unit::Unit;
use super::{Facts, Read};
use hale_host::journal::{Entry, Query, UNIT_STARTED, UNIT_STARTING};
use hale_host::text::excerpt;
use hale_host::tool::journal;
use hale_host::{ReadError, blocking};
use hale_model::pattern::Pattern;
use serde::Serialize;
use std::time::{Duration, SystemTime};

const HISTORY_PERIOD: Duration = Duration::from_hours(6);
const MAX_HISTORY_ENTRIES: usize = 1000;
const MAX_RUN_ENTRIES: usize = 200;
/// How much of the end of `log_path` is read.
const MAX_LOG_LINES: usize = 15;
const MAX_LOG_BYTES: usize = 16 << 10;
const SIGKILL: u64 = 9;
/// A run is overdue after this multiple of the longest of at least this many earlier runs.
const OVERDUE_FACTOR: f64 = 10.0;
const MIN_COMPARED_RUNS: u64 = 2;

static BACKUP_NAME: Pattern = Pattern::new(
    "(^|[^a-z])(back-?ups?|(my|mysql|maria|mariadb|mongo|ldap|db|database|sql|pg)?dump(s|all)?|\
     r?snapshots?|restic|borg(matic)?|duplicity|kopia|pgbackrest)([^a-z]|$)",
);
/// Jobs that use or remove backups.
static NOT_BACKUP_NAME: Pattern =
    Pattern::new(r"restor|import|\bload|prune|forget|clean|purge|delete");

/// The target's one-shot unit, or its `backup_command`. Absent for other services.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Job {
    /// Whether its unit is running, or about to run again.
    pub is_running: bool,
    /// Whether its unit has failed.
    pub is_failed: bool,
    /// Whether its unit has `Restart=`, by which its owner declares that it is safe to repeat.
    pub is_safe_to_repeat: bool,
    /// Whether it makes backups: the service has a `backup_check`, or its name or unit's name says so
    /// and does not mention restoring, importing or pruning.
    pub is_backup: bool,
    /// How long the current run has taken; 0 if there is none.
    pub running_seconds: f64,
    /// The successful runs in the last 6 hours.
    pub recent_runs: u64,
    /// How long the longest of those took.
    pub longest_run_seconds: f64,
    /// What went wrong in the last run, according to its unit, its journal, the end of `log_path`
    /// and the incident's log lines. It is `permanent` if another run would fail in the same way.
    pub failure: Failure,
    /// The log line that shows the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<String>,
    /// Whether the `unreachable` server still refuses connections, or the `missing_file` is still
    /// missing. A directory is back only if it contains a file from before the run.
    pub blocker: Blocker,
}

pub(super) async fn read(facts: &Facts) -> Read<Job> {
    let target = facts.target();
    let unit = facts.unit().await?.filter(|unit| unit.is_job);
    if unit.is_none() && !target.settings.contains_key("backup_command") {
        return Ok(None);
    }
    let (mut job, mut run) = (Job::default(), Run::default());
    if let Some(unit) = unit {
        let (last, history) = tokio::join!(last_run(&unit.name), history(&unit.name));
        job = Job::of(unit, &durations(&history?), monotonic_now());
        run = last?;
    }
    let names = ["name", "unit"].map(|key| target.text(key).unwrap_or_default());
    job.is_backup =
        target.settings.contains_key("backup_check") || names_a_backup(&names.join(" "));
    if let Some(path) = target.text("log_path").map(str::to_owned) {
        run.lines
            .extend(blocking(move || tail(&path)).await?.unwrap_or_default());
    }
    let events = target.incident["events"].as_array().into_iter().flatten();
    let logged = events.filter(|event| event["kind"] == "log");
    let logged = logged.filter_map(|event| event["message"].as_str());
    run.lines.extend(logged.map(str::to_owned));

    let found = failure::classify(&run.lines);
    job.failure = failure_of(unit, found.map(|(failure, _)| failure));
    if let Some((_, line)) = found.filter(|(failure, _)| *failure == job.failure) {
        job.evidence = Some(excerpt(line));
        job.blocker = Box::pin(blocker::examine(job.failure, line, run.started, target)).await?;
    }
    Ok(Some(job))
}

fn names_a_backup(name: &str) -> bool {
    BACKUP_NAME.matches(name) && !NOT_BACKUP_NAME.matches(name)
}

/// Combines how a unit ended with what it logged.
fn failure_of(unit: Option<&Unit>, logged: Option<Failure>) -> Failure {
    let Some(unit) = unit.filter(|unit| unit.is_failed) else {
        return logged.unwrap_or_default();
    };
    match (unit.result.as_str(), logged) {
        (_, Some(failure @ (Failure::Permanent | Failure::DiskFull))) => failure,
        ("exit-code" | "start-limit-hit", Some(failure)) => failure,
        ("signal", _) if unit.signal == SIGKILL => Failure::Killed,
        _ => Failure::Other,
    }
}

impl Job {
    /// Returns whether the current run has taken far longer than any of several earlier ones.
    pub fn is_overdue(&self) -> bool {
        self.recent_runs >= MIN_COMPARED_RUNS
            && self.running_seconds > OVERDUE_FACTOR * self.longest_run_seconds.max(1.0)
    }

    fn of(unit: &Unit, durations: &[Duration], now: Duration) -> Self {
        let started = unit.shown.number("InactiveExitTimestampMonotonic");
        let started = started
            .filter(|_| unit.is_changing)
            .map(Duration::from_micros);
        Self {
            is_running: !unit.is_failed && unit.active_state != "inactive",
            is_failed: unit.is_failed,
            is_safe_to_repeat: unit.shown.get("Restart").starts_with("on-"),
            running_seconds: started.map_or(0, |at| now.saturating_sub(at).as_secs()) as f64,
            recent_runs: durations.len() as u64,
            longest_run_seconds: durations.iter().max().map_or(0.0, Duration::as_secs_f64),
            ..Self::default()
        }
    }
}

/// What a unit logged since it was last started.
#[derive(Debug, Default, PartialEq)]
struct Run {
    started: Option<SystemTime>,
    /// Newest first.
    lines: Vec<String>,
}

/// Returns whether systemd logged an entry with this `MESSAGE_ID=…` match.
fn is(entry: &Entry, id: &str) -> bool {
    entry.field("_PID") == Some("1") && entry.field("MESSAGE_ID") == id.strip_prefix("MESSAGE_ID=")
}

fn time_of(entry: &Entry) -> Option<SystemTime> {
    let micros = entry.field("__REALTIME_TIMESTAMP")?.parse().ok()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(micros))
}

impl Run {
    /// `entries` is oldest first.
    fn of(entries: &[Entry]) -> Self {
        let start = entries.iter().rposition(|entry| is(entry, UNIT_STARTING));
        let own = entries.iter().skip(start.map_or(0, |at| at + 1)).rev();
        // systemd's messages about jobs repeat the unit's description, which can say anything.
        let own = own.filter(|entry| entry.field("JOB_RESULT").is_none());
        Self {
            started: entries.get(start.unwrap_or(0)).and_then(time_of),
            lines: own
                .filter_map(|e| e.field("MESSAGE"))
                .map(str::to_owned)
                .collect(),
        }
    }
}

async fn last_run(unit: &str) -> Result<Run, ReadError> {
    let query = Query::latest(MAX_RUN_ENTRIES).unit(unit);
    let entries = journal()
        .entries(&query, "MESSAGE,MESSAGE_ID,JOB_RESULT,_PID")
        .await;
    Ok(Run::of(&entries?))
}

/// Returns the unit's recent starts and successful ends, newest first.
async fn history(unit: &str) -> Result<Vec<Entry>, ReadError> {
    let query = Query::latest(MAX_HISTORY_ENTRIES).newest_first_within(HISTORY_PERIOD);
    let unit = format!("UNIT={unit}");
    let query = query.matching(&[&unit, "_PID=1", UNIT_STARTING, UNIT_STARTED]);
    Ok(journal().entries(&query, "MESSAGE_ID,_PID").await?)
}

/// Returns how long each successful run took. `history` is newest first.
fn durations(history: &[Entry]) -> Vec<Duration> {
    let pairs = history.iter().zip(history.iter().skip(1));
    let runs = pairs.filter(|(end, start)| is(end, UNIT_STARTED) && is(start, UNIT_STARTING));
    runs.filter_map(|(end, start)| time_of(end)?.duration_since(time_of(start)?).ok())
        .collect()
}

/// Returns the last lines of a regular file, newest first.
fn tail(path: &str) -> Option<Vec<String>> {
    let bytes = hale_host::files::read_end(path, MAX_LOG_BYTES)?;
    let text = String::from_utf8_lossy(&bytes);
    Some(
        text.lines()
            .rev()
            .take(MAX_LOG_LINES)
            .map(str::to_owned)
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A successful run and a failed one, from systemd 252.
    const JOURNAL: &str = r#"
{"MESSAGE_ID":"7d4958e842da4a758f6c1cdc7b36dcc5","__REALTIME_TIMESTAMP":"1798372397155631","_PID":"1","MESSAGE":"Starting j.service..."}
{"JOB_RESULT":"done","MESSAGE_ID":"39f53479d3a045ac8e11786248231fbf","__REALTIME_TIMESTAMP":"1798372397360522","_PID":"1","MESSAGE":"Finished j.service."}
{"_PID":"1","MESSAGE_ID":"7d4958e842da4a758f6c1cdc7b36dcc5","MESSAGE":"Starting j.service...","__REALTIME_TIMESTAMP":"1798372397390163"}
{"MESSAGE":"curl: (7) Failed to connect to 127.0.0.1 port 8093 after 0 ms: Couldn't connect to server","__REALTIME_TIMESTAMP":"1798372397608777","_PID":"3504"}
{"MESSAGE_ID":"d9b373ed55a64feb8242e02dbe79a49c","_PID":"1","MESSAGE":"j.service: Failed with result 'exit-code'.","__REALTIME_TIMESTAMP":"1798372397613840"}
{"__REALTIME_TIMESTAMP":"1798372397613964","_PID":"1","JOB_RESULT":"failed","MESSAGE":"Failed to start j.service.","MESSAGE_ID":"be02cf6855d2428ba40df7e9d022f03d"}
"#;

    #[test]
    fn a_run_is_overdue_only_against_several_much_shorter_ones() {
        let is_overdue = |running_seconds, recent_runs, longest_run_seconds| {
            let job = Job {
                running_seconds,
                recent_runs,
                longest_run_seconds,
                ..Job::default()
            };
            job.is_overdue()
        };
        assert!(is_overdue(11.0, 2, 0.2) && is_overdue(700.0, 9, 60.0));
        assert!(!is_overdue(5.0, 9, 0.2) && !is_overdue(500.0, 9, 60.0));
        assert!(!is_overdue(9000.0, 1, 0.2));
    }

    #[test]
    fn the_last_run_begins_at_the_last_start() {
        let entries = Entry::parse_all(JOURNAL);
        let run = Run::of(&entries);
        assert_eq!(run.started, time_of(&entries[2]));
        assert_eq!(run.lines.len(), 2);
        assert!(run.lines[1].starts_with("curl: (7)"));
        assert_eq!(Run::of(&[]), Run::default());
    }

    #[test]
    fn a_job_that_restores_or_prunes_backups_is_not_a_backup() {
        assert!(
            ["records-backup.service", "pg_dumpall", "mysqldump@shop"]
                .into_iter()
                .all(names_a_backup)
        );
        assert!(
            ![
                "backup-restore.service",
                "borg-prune",
                "load-dump",
                "cyborg"
            ]
            .into_iter()
            .any(names_a_backup)
        );
    }

    #[test]
    fn only_successful_runs_have_a_duration() {
        let mut history = Entry::parse_all(JOURNAL);
        history.reverse();
        assert_eq!(durations(&history), [Duration::from_micros(204_891)]);
    }

    #[test]
    fn a_logged_failure_is_transient_only_if_the_job_exited_by_itself() {
        let failure = |result: &str, signal, logged| {
            let unit = Unit {
                is_failed: true,
                result: result.into(),
                signal,
                ..Unit::default()
            };
            failure_of(Some(&unit), logged)
        };
        let unreachable = Some(Failure::Unreachable);
        assert_eq!(failure("exit-code", 0, unreachable), Failure::Unreachable);
        assert_eq!(failure("exit-code", 0, None), Failure::Other);
        assert_eq!(failure("signal", 15, unreachable), Failure::Other);
        assert_eq!(failure("oom-kill", 9, None), Failure::Other);
        assert_eq!(failure("signal", 9, unreachable), Failure::Killed);
        assert_eq!(
            failure("signal", 9, Some(Failure::Permanent)),
            Failure::Permanent
        );
        assert_eq!(failure_of(None, None), Failure::None);
    }
}
