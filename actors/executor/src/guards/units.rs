//! What systemd and its journal know of a unit.

use super::{Stop, output, process};
use hale_model::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

const PROPERTIES: &str = "--property=Id,LoadState,ActiveState,SubState,UnitFileState,Result,Type,\
    FreezerState,ExecMainCode,ExecMainStatus,ActiveEnterTimestampMonotonic,\
    InactiveExitTimestampMonotonic,TriggeredBy,Requires,Wants,BindsTo,PartOf,ConsistsOf,\
    StopWhenUnneeded,ConditionResult,ConditionTimestampMonotonic,StatusText,WorkingDirectory,\
    StateDirectory";

/// A unit's properties.
#[derive(Debug, Clone, Default)]
pub(super) struct Unit(BTreeMap<String, String>);

/// The latest job that systemd ran for a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) is_stop: bool,
    pub(super) has_failed: bool,
    pub(super) at: Timestamp,
}

impl Unit {
    pub(super) fn parse(shown: &str) -> Self {
        let pairs = shown.lines().filter_map(|line| line.split_once('='));
        Self(pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect())
    }

    pub(super) fn get(&self, property: &str) -> &str {
        self.0.get(property).map_or("", String::as_str)
    }

    pub(super) fn list(&self, property: &str) -> impl Iterator<Item = &str> {
        self.get(property).split_ascii_whitespace()
    }

    pub(super) fn number(&self, property: &str) -> u64 {
        self.get(property).parse().unwrap_or(0)
    }

    pub(super) fn id(&self) -> &str {
        self.get("Id")
    }

    pub(super) fn is_down(&self) -> bool {
        matches!(
            self.get("ActiveState"),
            "inactive" | "failed" | "deactivating"
        )
    }

    pub(super) fn is_job(&self) -> bool {
        self.get("Type") == "oneshot"
    }

    /// Returns whether it has not reported readiness yet, or is still shutting down.
    pub(super) fn is_in_transition(&self) -> bool {
        matches!(self.get("ActiveState"), "activating" | "deactivating")
            && !self.get("SubState").starts_with("auto-restart")
    }
}

/// Returns whether systemd runs this host.
pub(super) fn are_managed() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// Returns a unit's name without its type.
pub(super) fn stem(unit: &str) -> &str {
    let kinds = [".service", ".timer", ".socket", ".path"];
    let mut stems = kinds.iter().filter_map(|kind| unit.strip_suffix(kind));
    stems.next().unwrap_or(unit)
}

/// Returns the service unit that a process belongs to.
pub(super) fn service_of(pid: i32) -> Option<String> {
    let groups = process::groups(pid);
    let mut parts = groups.split(['/', '\n']);
    parts
        .rfind(|part| part.ends_with(".service"))
        .map(str::to_owned)
}

/// Returns the properties of units; none if systemd does not answer.
pub(super) async fn show(units: &[&str], stop: &Stop) -> Option<Vec<Unit>> {
    if units.is_empty() {
        return Some(vec![]);
    }
    let mut argv = vec!["systemctl", "--no-pager", "show", PROPERTIES, "--"];
    argv.extend(units);
    let shown = output(&argv, stop).await.filter(|text| !text.is_empty())?;
    Some(shown.split("\n\n").map(Unit::parse).collect())
}

pub(super) async fn show_one(unit: &str, stop: &Stop) -> Option<Unit> {
    show(&[unit], stop).await?.pop()
}

/// Returns the latest job for a unit in this boot, if the journal has it.
pub(super) async fn last_job(name: &str, stop: &Stop) -> Option<Job> {
    let unit = format!("UNIT={name}");
    let jobs = ["JOB_TYPE=start", "JOB_TYPE=stop", "JOB_TYPE=restart"];
    let entry = journal(&[&["--boot", "_PID=1", &unit], &jobs[..]].concat(), 1, stop).await;
    let entry = entry.last()?;
    // The first half of a restart is logged as a stop.
    let queued = [
        "systemctl",
        "--no-pager",
        "--no-legend",
        "list-jobs",
        "--",
        name,
    ];
    let is_stop = entry["JOB_TYPE"] == "stop"
        && !output(&queued, stop)
            .await
            .is_some_and(|jobs| jobs.contains(" restart "));
    Some(Job {
        is_stop,
        has_failed: entry["JOB_RESULT"]
            .as_str()
            .is_some_and(|result| result != "done"),
        at: time_of(entry)?,
    })
}

/// Returns the latest journal entries that match, oldest first.
pub(super) async fn journal(matches: &[&str], lines: u32, stop: &Stop) -> Vec<Value> {
    let lines = format!("--lines={lines}");
    let fields = "--output-fields=MESSAGE,JOB_TYPE,JOB_RESULT";
    let mut argv = vec![
        "journalctl",
        "--quiet",
        "--no-pager",
        "--output=json",
        fields,
        &lines,
    ];
    argv.extend(matches);
    let text = output(&argv, stop).await.unwrap_or_default();
    text.lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

pub(super) fn time_of(entry: &Value) -> Option<Timestamp> {
    let micros: i64 = entry["__REALTIME_TIMESTAMP"].as_str()?.parse().ok()?;
    Some(Timestamp::from_millis(micros / 1000))
}
