//! `systemd_unit`: checks, starts, stops or reloads a systemd unit.

use super::{Attempt, Stop, Tried, command, process};
use crate::actions::ActionError::{self, Failed, Invalid, Refused};
use crate::guards::UNREADABLE;
use crate::run::ActionResult;
use hale_facts::facts::Facts;
use hale_host::systemd::{self, Operation};
use hale_host::unit::shutdown;
use hale_host::unit::{intentionally_stopped, last_run, settle_delay, start_blocker};
use hale_host::work::hazard;
use hale_host::{Clients, Error, Properties, ReadError, Systemd, proc};
use hale_monitor::FailureKind;
use hale_playbooks::steps::systemd_unit::{UnitOperation, UnitStep};
use serde_json::{Map, Value};
use std::future::ready;
use std::time::Duration;

/// How often a unit in a transitional state is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROPERTIES: &str = "ActiveState,SubState,Result,NRestarts,MainPID,LoadState";

pub(super) async fn run(attempt: &Attempt<'_>, step: &UnitStep) -> Tried {
    let (unit, expect_state) = (attempt.text(&step.unit)?, step.expect_state.as_deref());
    operate(attempt, &unit, step.operation, expect_state).await
}

pub(super) async fn operate(
    attempt: &Attempt<'_>,
    unit: &str,
    operation: UnitOperation,
    expect_state: Option<&str>,
) -> Tried {
    checked_name(unit)?;
    if !systemd::is_booted() {
        return Err(Failed(format!(
            "cannot access `{unit}`: this host is not managed by systemd; use a `command` step \
             with the service's own tool, or a `process` step"
        )));
    }
    let ends = matches!(operation, UnitOperation::Stop | UnitOperation::Restart);
    // The guards have already dealt with processes that cannot be read.
    let is_debugged = |pid: &i32| process::read(*pid).is_some_and(|p| p.is_debugged());
    if ends && let Some(pid) = proc::in_unit(unit).into_iter().flatten().find(is_debugged) {
        return Err(Refused(format!(
            "a debugger is attached to process {pid} of {unit}, and the session would be lost; \
             nothing was changed"
        )));
    }
    let own = crate::facts::about(attempt.env, &attempt.tools.resources);
    let is_hung = operation == UnitOperation::Restart
        && own.target().text("unit") == Some(unit)
        && Box::pin(is_hung(attempt, &own)).await;
    let step = UnitJob {
        systemd: Systemd::new(command::runner(&attempt.stop)),
        clients: &attempt.tools.resources.clients,
        unit,
        expect_state,
        is_hung,
        stop: attempt.stop.clone(),
    };
    let result = match operation {
        UnitOperation::MayStart => step.may_start().await,
        UnitOperation::MayRestart => {
            let check = Box::pin(step.may_restart(super::incident_age(attempt.env)));
            check.await
        }
        UnitOperation::Check => step.await_state(true).await,
        UnitOperation::Start => step.change(Operation::Start).await,
        UnitOperation::Stop => step.change(Operation::Stop).await,
        UnitOperation::Restart => step.change(Operation::Restart).await,
        UnitOperation::Reload => step.change(Operation::Reload).await,
        UnitOperation::ResetFailed => step.change(Operation::ResetFailed).await,
    };
    Ok(result.unwrap_or_else(|error| command::failure(&error)))
}

/// Returns whether a service does not respond and holds no data.
pub(super) async fn is_hung(attempt: &Attempt<'_>, facts: &Facts) -> bool {
    let name = facts.target().text("name").unwrap_or_default();
    let findings = attempt.tools.resources.monitoring.report(name).findings;
    let has_timed_out = findings
        .iter()
        .any(|one| one.failure.kind == FailureKind::Timeout);
    has_timed_out && matches!(facts.store().await, Ok(None))
}

/// Rejects a name that systemd's tools would read as an option or a pattern.
pub(super) fn checked_name(unit: &str) -> Result<&str, ActionError> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.:@\\".contains(c);
    if unit.is_empty() || unit.len() > 255 || unit.starts_with('-') || !unit.chars().all(is_name) {
        return Err(Invalid(format!(
            "invalid unit name `{unit}`; use a name such as nginx.service"
        )));
    }
    Ok(unit)
}

struct UnitJob<'a> {
    systemd: Systemd,
    clients: &'a Clients,
    unit: &'a str,
    expect_state: Option<&'a str>,
    is_hung: bool,
    stop: Stop,
}

impl UnitJob<'_> {
    /// Applies an operation and waits for the expected state.
    async fn change(&self, operation: Operation) -> Result<ActionResult, Error> {
        let before = match operation {
            Operation::Start | Operation::Restart => self.invocation_id().await,
            _ => None,
        };
        let has_spun = self.is_hung && shutdown::spins(self.unit).await;
        let mut applying = Box::pin(self.systemd.apply(operation, self.unit));
        let deadlock = Box::pin(async {
            tokio::select! {
                () = shutdown::until_deadlocked(&self.systemd, self.unit) => {}
                () = shutdown::until_stuck(&self.systemd, self.unit, has_spun), if self.is_hung => {}
            }
        });
        let (mut applied, was_killed) = tokio::select! {
            applied = &mut applying => (applied, false),
            () = deadlock, if operation == Operation::Restart => {
                // If this fails, systemd kills the processes after its own timeout.
                let killed = self.systemd.kill(self.unit).await;
                (applying.await, killed.is_ok())
            }
        };
        if before.is_some()
            && applied.is_err()
            && !self.stop.is_requested()
            && before == self.invocation_id().await
        {
            // systemd did not attempt the start, because the unit has hit its start rate limit.
            let _ = self.systemd.apply(Operation::ResetFailed, self.unit).await;
            applied = self.systemd.apply(operation, self.unit).await;
        }
        match applied {
            // systemd unloads an inactive unit, and its failure state with it.
            Err(Error::Failed(output))
                if operation == Operation::ResetFailed && output.stderr.contains("not loaded") => {}
            applied => applied?,
        }
        let mut done = self.await_state(false).await?;
        if was_killed {
            done.result["killed_in_deadlock"] = true.into();
        }
        Ok(done)
    }

    /// Returns the ID of the latest start attempt, if there was one.
    async fn invocation_id(&self) -> Option<String> {
        let shown = self.systemd.show_one(self.unit, "InvocationID").await;
        Some(shown.ok()?.get("InvocationID").to_owned()).filter(|id| !id.is_empty())
    }

    /// Polls until the unit is in the expected state or in another stable one. A check also reports
    /// how the last run ended.
    async fn await_state(&self, is_check: bool) -> Result<ActionResult, Error> {
        let unit = self.unit;
        let properties = match is_check {
            true => [PROPERTIES, last_run::PROPERTIES, start_blocker::PROPERTIES].join(","),
            false => PROPERTIES.to_owned(),
        };
        let mut is_settled = !is_check;
        loop {
            let shown = self.systemd.show_one(unit, &properties).await?;
            let mut state = state_of(&shown);
            if !std::mem::replace(&mut is_settled, true)
                && let Some(delay) = settle_delay(&shown, |pid| Some(process::read(pid)?.elapsed()))
            {
                match self.sleep(delay).await {
                    true => continue,
                    false => return Ok(ActionResult::interrupted()),
                }
            }
            if is_check {
                self.add_crash_details(&shown, &mut state).await;
            }
            let active = Some(shown.get("ActiveState")).filter(|state| !state.is_empty());
            let active = active.unwrap_or("unknown");
            let message = format!("{unit} is {active}");
            let Some(expected) = self.expect_state.filter(|expected| *expected != active) else {
                return Ok(ActionResult::success(Value::Object(state), message));
            };
            if !matches!(active, "activating" | "deactivating" | "reloading") {
                let message =
                    format!("{message}, expected {expected}; see `systemctl status {unit}`");
                return Ok(ActionResult::failed(Value::Object(state), message));
            }
            if !self.sleep(POLL_INTERVAL).await {
                return Ok(ActionResult::interrupted());
            }
        }
    }

    /// Returns `false` if a stop request interrupted the sleep.
    async fn sleep(&self, duration: Duration) -> bool {
        let mut stop = self.stop.clone();
        let stopped = tokio::time::timeout(duration, stop.requested()).await;
        stopped.is_err()
    }

    /// Adds `fell_at_start`, and `changed_settings` and `obstacle_gone` as paths or empty strings.
    async fn add_crash_details(&self, shown: &Properties, state: &mut Map<String, Value>) {
        let runner = command::runner(&self.stop);
        let (changed, restored) = tokio::join!(
            last_run::changed_config_file(self.unit, shown, &runner),
            start_blocker::restored_path(self.unit, shown, &runner)
        );
        let crashed = last_run::crashed_on_start(shown);
        state.insert("fell_at_start".into(), crashed.into());
        for (name, path) in [("changed_settings", changed), ("obstacle_gone", restored)] {
            let path = path.unwrap_or_default();
            state.insert(name.into(), path.to_string_lossy().into());
        }
    }

    /// Succeeds unless the unit is down and was stopped intentionally.
    async fn may_start(&self) -> Result<ActionResult, Error> {
        let unit = self.unit;
        let properties = [PROPERTIES, intentionally_stopped::PROPERTIES].join(",");
        let shown = self.systemd.show_one(unit, &properties).await?;
        let reason = match shown.get("ActiveState") {
            "inactive" | "failed" => {
                intentionally_stopped::reason(unit, &shown, &command::runner(&self.stop)).await
            }
            _ => None,
        };
        let state = Value::Object(state_of(&shown));
        Ok(match reason {
            None => ActionResult::success(state, format!("{unit} may be started")),
            Some(why) => ActionResult::failed(state, format!("{unit} must stay stopped: {why}")),
        })
    }

    /// Succeeds if a restart loses nothing and the unit is not blocked on a file lock. Also reports
    /// what else it is blocked on, a data file that it is migrating, and its client traffic.
    async fn may_restart(&self, incident_age: Duration) -> Result<ActionResult, Error> {
        let unit = self.unit;
        let mut state = state_of(&self.systemd.show_one(unit, PROPERTIES).await?);
        let pids = known(proc::in_unit(unit), &mut state);
        if let Some(why) = known(hazard::of(&pids).await, &mut state) {
            let message = format!("{unit} must not be restarted: {why}");
            return Ok(ActionResult::failed(Value::Object(state), message));
        }
        let (runner, list) = (command::runner(&self.stop), || ready(proc::in_unit(unit)));
        let (migrating, traffic, lock) = tokio::join!(
            hazard::migrating_file(&pids, incident_age),
            hazard::traffic(&pids, runner.clone()),
            Box::pin(self.clients.postgres.blocking_lock(list, runner)),
        );
        let migrating = known(migrating, &mut state).unwrap_or_default();
        let (mut blocked_on, traffic) = known(traffic, &mut state);
        blocked_on.extend(known(lock, &mut state));
        state.insert("converts".into(), migrating.into());
        state.insert("waits_for".into(), blocked_on.into_iter().collect());
        state.insert("serves".into(), traffic.into());
        let message = format!("{unit} may be restarted");
        Ok(ActionResult::success(Value::Object(state), message))
    }
}

/// Returns what was read, or an empty value and a note for which the guards require approval.
fn known<T: Default>(read: Result<T, ReadError>, state: &mut Map<String, Value>) -> T {
    read.unwrap_or_else(|error| {
        state.insert(UNREADABLE.into(), error.to_string().into());
        T::default()
    })
}

/// Converts properties to result fields: `ActiveState=active` becomes `active_state: "active"`.
pub(super) fn state_of(properties: &Properties) -> Map<String, Value> {
    let field = |(name, value): (&str, &str)| {
        let name = match name {
            "ActiveState" => "active_state",
            "SubState" => "sub_state",
            "LoadState" => "load_state",
            "NRestarts" => "restarts",
            "MainPID" => "main_pid",
            "Result" => "result",
            _ => return None,
        };
        let number = value.parse::<u64>();
        Some((
            name.to_owned(),
            number.map_or_else(|_| value.into(), Value::from),
        ))
    };
    properties.iter().filter_map(field).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn properties_become_result_fields() {
        let shown =
            Properties::parse("ActiveState=failed\nSubState=failed\nNRestarts=3\nMainPID=0\n");
        let expected =
            json!({"active_state": "failed", "sub_state": "failed", "restarts": 3, "main_pid": 0});
        assert_eq!(Value::Object(state_of(&shown)), expected);
    }
}
