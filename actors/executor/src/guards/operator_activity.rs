//! Keeps a run away from a unit that is down for manual work.

use super::{Reading, Stop, runner};
use crate::run::ActionResult;
use hale_facts::startup;
use hale_host::systemd;
use hale_host::unit::state;
use hale_host::work::operator::{self, ManualWork};
use hale_playbooks::Env;
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// A younger process may finish soon, so a check that retries waits for it. An older one causes an
/// escalation.
const MIN_ESCALATION_AGE: Duration = Duration::from_secs(10);
/// The longest command line in a message.
const MAX_COMMAND_CHARS: usize = 120;
/// Unit types that hold no data and only support other units.
const AUXILIARY_TYPES: [&str; 7] = [
    "socket",
    "timer",
    "mount",
    "automount",
    "path",
    "slice",
    "target",
];

/// Lets the run's [`units`] settle, and returns a failed check if there is manual work on one.
pub(crate) async fn on_run_units(env: &Env, stop: &Stop) -> Reading<ActionResult> {
    let units = Vec::from_iter(units(env).into_iter().filter(|_| systemd::is_booted()));
    let delay = startup::time_to_settle(&state::show(&units, runner(stop)).await?);
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
    for unit in units {
        if let Some(found) = on_unit(&unit, stop).await? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Returns a failed check if there is manual work on a unit that is not running.
pub(super) async fn on_unit(unit: &str, stop: &Stop) -> Reading<ActionResult> {
    if !is_primary(unit) {
        return Ok(None);
    }
    let work = operator::on_unit(unit, runner(stop)).await?;
    Ok(work.map(|work| failed_check(unit, &work)))
}

fn failed_check(unit: &str, work: &ManualWork) -> ActionResult {
    let line: String = work.command.chars().take(MAX_COMMAND_CHARS).collect();
    let why = format!(
        "{unit} is down for manual work: `{line}` {}. Start the unit when that work is finished",
        work.activity
    );
    ActionResult {
        must_escalate: work.age >= MIN_ESCALATION_AGE,
        ..ActionResult::failed(json!({"in_hand": line, "pid": work.pid}), why)
    }
}

/// Returns the units of a run's service and parameters, except for auxiliary ones.
fn units(env: &Env) -> BTreeSet<String> {
    let unit = |group: &str| env.get(group)?.get("unit")?.as_str().map(str::to_owned);
    let named = ["service", "target", "params"].into_iter().filter_map(unit);
    named.filter(|unit| is_primary(unit)).collect()
}

fn is_primary(unit: &str) -> bool {
    let kind = Path::new(unit).extension().and_then(|e| e.to_str());
    !unit.is_empty() && !kind.is_some_and(|e| AUXILIARY_TYPES.contains(&e))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_covers_the_units_of_its_service_and_parameters() {
        let env = |service: &str, params: &str| {
            let of = |unit| json!({ "unit": unit });
            Env::from([
                ("service".into(), of(service)),
                ("params".into(), of(params)),
            ])
        };
        assert_eq!(units(&env("db.service", "db.service")).len(), 1);
        assert_eq!(units(&env("db.service", "shop")).len(), 2);
        assert!(units(&env("backup.timer", "")).is_empty());
        assert!(units(&Env::new()).is_empty());
    }

    #[test]
    fn only_an_old_process_forces_an_escalation() {
        let mut work = ManualWork {
            pid: 7,
            age: Duration::from_secs(2),
            command: "cp -a /var/lib/db /srv".into(),
            activity: "has /var/lib/db/1 open".into(),
        };
        let result = failed_check("db.service", &work);
        assert!(!result.must_escalate && result.message.contains("`cp -a"));
        work.age = Duration::from_secs(60);
        assert!(failed_check("db.service", &work).must_escalate);
    }
}
