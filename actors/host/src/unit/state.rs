//! Reads the state and the job history of units.

use super::{Stop, runner};
use hale_host::journal::{Entry, Query};
use hale_host::{Journal, Properties, Systemd};
use hale_model::Timestamp;

const PROPERTIES: &str = "Id,LoadState,ActiveState,SubState,UnitFileState,Result,Type,\
    FreezerState,ExecMainCode,ExecMainStatus,ActiveEnterTimestampMonotonic,\
    InactiveExitTimestampMonotonic,TriggeredBy,Requires,Wants,BindsTo,PartOf,ConsistsOf,\
    StopWhenUnneeded,ConditionResult,ConditionTimestampMonotonic,StatusText,WorkingDirectory,\
    StateDirectory";

/// A unit's properties.
#[derive(Debug, Clone, Default)]
pub(super) struct Unit(pub(super) Properties);

/// The latest job that systemd ran for a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) is_stop: bool,
    pub(super) has_failed: bool,
    pub(super) at: Timestamp,
}

impl Unit {
    pub(super) fn get(&self, property: &str) -> &str {
        self.0.get(property)
    }

    pub(super) fn list(&self, property: &str) -> std::str::SplitAsciiWhitespace<'_> {
        self.0.list(property)
    }

    /// Returns a numeric property; 0 if it is absent.
    pub(super) fn number(&self, property: &str) -> u64 {
        self.0.number(property).unwrap_or(0)
    }

    pub(super) fn id(&self) -> &str {
        self.0.id()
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

/// Returns a unit's name without its type.
pub(crate) fn stem(unit: &str) -> &str {
    let kinds = [".service", ".timer", ".socket", ".path"];
    let mut stems = kinds.iter().filter_map(|kind| unit.strip_suffix(kind));
    stems.next().unwrap_or(unit)
}

/// Returns the properties of the units that systemd reports on.
pub(super) async fn show(units: &[&str], stop: &Stop) -> Vec<Unit> {
    let shown = Systemd::new(runner(stop)).show(units, PROPERTIES).await;
    let shown = shown.unwrap_or_else(|error| Properties::parse_all(error.stdout()));
    shown.into_iter().map(Unit).collect()
}

/// Returns the properties of a unit; none if systemd does not respond.
pub(super) async fn show_one(unit: &str, stop: &Stop) -> Option<Unit> {
    show(&[unit], stop).await.pop()
}

/// Returns the latest job for a unit in this boot, if the journal has it.
pub(super) async fn last_job(name: &str, stop: &Stop) -> Option<Job> {
    let query = Query::latest(1)
        .this_boot()
        .matching(&["_PID=1", &format!("UNIT={name}")])
        .matching(&["JOB_TYPE=start", "JOB_TYPE=stop", "JOB_TYPE=restart"]);
    let entry = journal(&query, stop).await.pop()?;
    // The first half of a restart is logged as a stop.
    let is_stop = entry.field("JOB_TYPE") == Some("stop") && !is_restarting(name, stop).await;
    Some(Job {
        is_stop,
        has_failed: entry
            .field("JOB_RESULT")
            .is_some_and(|result| result != "done"),
        at: entry.time()?,
    })
}

async fn is_restarting(name: &str, stop: &Stop) -> bool {
    let jobs = Systemd::new(runner(stop)).job_types(name).await;
    jobs.is_ok_and(|jobs| jobs.iter().any(|job| job == "restart"))
}

/// Returns the matching journal entries that can be read.
pub(super) async fn journal(query: &Query, stop: &Stop) -> Vec<Entry> {
    let fields = "MESSAGE,JOB_TYPE,JOB_RESULT";
    let entries = Journal::new(runner(stop)).entries(query, fields).await;
    entries.unwrap_or_else(|error| Entry::parse_all(error.stdout()))
}
