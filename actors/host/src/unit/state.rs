//! Reads the state and the job history of units.

use crate::journal::{Entry, Query, UNIT_STARTING, UNIT_STOPPING};
use crate::{Error, Journal, Properties, ReadError, Runner, Systemd};
use hale_model::Timestamp;

const PROPERTIES: &str = "Id,LoadState,ActiveState,SubState,UnitFileState,Result,Type,\
    FreezerState,ExecMainCode,ExecMainStatus,ActiveEnterTimestampMonotonic,\
    InactiveExitTimestampMonotonic,TriggeredBy,Requires,Wants,BindsTo,PartOf,ConsistsOf,\
    StopWhenUnneeded,ConditionResult,ConditionTimestampMonotonic,StatusText,WorkingDirectory,\
    StateDirectory,NRestarts,TimeoutStartUSec,Restart,RestartPreventExitStatus,SuccessExitStatus,\
    FragmentPath,DropInPaths";

/// The latest job that systemd ran for a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Job {
    /// Whether it was a stop, and not part of a restart.
    pub is_stop: bool,
    /// Whether it failed.
    pub has_failed: bool,
    /// When it was logged.
    pub at: Timestamp,
}

impl Properties {
    /// Returns whether the unit is down or on its way down.
    pub fn is_down(&self) -> bool {
        matches!(
            self.get("ActiveState"),
            "inactive" | "failed" | "deactivating"
        )
    }

    /// Returns whether the unit is a one-shot service.
    pub fn is_job(&self) -> bool {
        self.get("Type") == "oneshot"
    }

    /// Returns whether the unit stays active without its daemon, as those do that systemd
    /// generates for SysV init scripts.
    pub fn outlives_its_daemon(&self) -> bool {
        self.get("Type") == "forking" && self.get("RemainAfterExit") == "yes"
    }

    /// Returns whether the unit has not reported readiness yet, or is still shutting down.
    pub fn is_in_transition(&self) -> bool {
        matches!(self.get("ActiveState"), "activating" | "deactivating")
            && !self.get("SubState").starts_with("auto-restart")
    }
}

/// Returns the properties of some units.
pub async fn show(units: &[impl AsRef<str>], runner: Runner) -> Result<Vec<Properties>, ReadError> {
    let shown = Systemd::new(runner).show(units, PROPERTIES).await;
    shown.or_else(|error| partial(error, Properties::parse_all))
}

/// Returns the latest job for a unit in this boot, if the journal has one.
pub async fn last_job(name: &str, runner: Runner) -> Result<Option<Job>, ReadError> {
    let unit = format!("UNIT={name}");
    let query = Query::latest(1)
        .this_boot()
        .matching(&["_PID=1", &unit])
        .matching(&["JOB_TYPE=start", "JOB_TYPE=stop", "JOB_TYPE=restart"])
        // Before version 240, systemd logs a job's type only at its end.
        .or(&["_PID=1", &unit, UNIT_STARTING, UNIT_STOPPING]);
    let Some(entry) = journal(&query, runner.clone()).await?.pop() else {
        return Ok(None);
    };
    // The first half of a restart is logged as a stop.
    let systemd = Systemd::new(runner);
    let is_stopping = entry.field("MESSAGE_ID") == UNIT_STOPPING.strip_prefix("MESSAGE_ID=");
    let is_stop = entry
        .field("JOB_TYPE")
        .map_or(is_stopping, |job| job == "stop")
        && !systemd.job_types(name).await?.contains(&"restart".into());
    let has_failed = entry.field("JOB_RESULT").is_some_and(|r| r != "done");
    Ok(entry.time().map(|at| Job {
        is_stop,
        has_failed,
        at,
    }))
}

/// Returns the journal's entries for a query, with their messages and the results of jobs.
pub async fn journal(query: &Query, runner: Runner) -> Result<Vec<Entry>, ReadError> {
    let fields = "MESSAGE,MESSAGE_ID,JOB_TYPE,JOB_RESULT";
    let entries = Journal::new(runner).entries(query, fields).await;
    entries.or_else(|error| partial(error, Entry::parse_all))
}

/// Returns the results that a tool printed before it failed, if there are any.
fn partial<T>(error: Error, parse: fn(&str) -> Vec<T>) -> Result<Vec<T>, ReadError> {
    let items = Some(parse(error.stdout())).filter(|items| !items.is_empty());
    items.ok_or_else(|| error.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::tests::Fixture;

    /// See `job_log_begin_status_message` in `src/core/job.c`, at
    /// <https://github.com/redhat-plumbers/systemd-rhel8>.
    #[tokio::test]
    async fn a_job_in_progress_is_found_in_the_journal_of_systemd_239() {
        for (ended, begun, is_stop) in [
            ("JOB_TYPE=start", UNIT_STOPPING, true),
            ("JOB_TYPE=stop", UNIT_STARTING, false),
        ] {
            let entries = [
                (10, "shop.service", ended),
                (20, "shop.service", begun),
                (30, "till.service", begun),
            ];
            let Some(journal) = Fixture::of(&entries).await else {
                return;
            };
            let job = last_job("shop.service", journal.runner()).await;
            let job = job.unwrap().unwrap();
            assert_eq!((job.is_stop, job.at), (is_stop, Timestamp::from_secs(20)));
        }
    }
}
