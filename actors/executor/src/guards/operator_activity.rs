//! Detects manual work on a stopped or suspended unit: open data files, a configuration file in an
//! editor, or a running stop/start script. Starting the unit during such work can corrupt a backup,
//! load a partial configuration, or damage data that a repair tool is writing.

mod open_files;
mod scripts;
mod unit_paths;

use super::{Stop, command, process};
use crate::run::ActionResult;
use hale_host::{Properties, Systemd, systemd};
use hale_playbooks::Env;
use serde_json::json;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use unit_paths::Belongings;

/// A copy tool has no file open between two files, so the processes are scanned several times.
const LOOKS: u32 = 5;
const BETWEEN: Duration = Duration::from_millis(100);
/// A scan usually takes milliseconds, but seconds on a host that is busy copying.
const PATIENCE: Duration = Duration::from_secs(10);
/// A younger process may finish soon, so a check that retries waits for it. An older one causes an
/// escalation.
const MAY_END_SOON: Duration = Duration::from_secs(10);
/// The longest command line in a message.
const MAX_TOLD_CHARS: usize = 120;
const PROPERTIES: &str = "User,WorkingDirectory,ActiveState,ActiveExitTimestampMonotonic";
/// Unit types that hold no data and only support other units.
const OF_OTHERS: [&str; 7] = [
    "socket",
    "timer",
    "mount",
    "automount",
    "path",
    "slice",
    "target",
];

/// The result of one scan of the host's processes.
enum Look {
    InHand(ActionResult),
    Nobody,
    /// A file tool is running, and may be between two of the unit's files.
    Again,
}

/// Returns a failed check if there is manual work on one of the run's [`units`].
pub(crate) async fn who_has_it(env: &Env, stop: Stop) -> Option<ActionResult> {
    for unit in units(env) {
        if let Some(found) = who_has(&unit, stop.clone()).await {
            return Some(found);
        }
    }
    None
}

/// Returns a failed check if there is manual work on a unit that is not running.
pub(crate) async fn who_has(unit: &str, stop: Stop) -> Option<ActionResult> {
    if !systemd::is_booted() || !is_its_own(unit) || process::goes_on(unit) {
        return None;
    }
    let systemd = Systemd::new(command::runner(&stop));
    let shown = systemd.show_one(unit, PROPERTIES).await.unwrap_or_default();
    for _ in 0..LOOKS {
        let (unit, shown) = (unit.to_owned(), shown.clone());
        // An open file may be on a mount that hangs.
        let look = tokio::task::spawn_blocking(move || look(&unit, &shown));
        match tokio::time::timeout(PATIENCE, look).await {
            Ok(Ok(Look::InHand(result))) => return Some(result),
            Ok(Ok(Look::Again)) => tokio::time::sleep(BETWEEN).await,
            _ => break,
        }
    }
    None
}

fn look(unit: &str, shown: &Properties) -> Look {
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let belongings = Belongings::of(unit, shown, &users);
    if belongings.is_active && !process::pids().any(|pid| process::is_of(pid, unit)) {
        // The unit has finished its work, such as starting containers, or it groups instances.
        let instances = belongings.instances();
        if instances.is_none_or(|instances| process::instance_goes_on(&instances)) {
            return Look::Nobody;
        }
    }
    let others = process::awake().filter(|pid| is_other(*pid, unit));
    let others: Vec<(i32, String)> = others.map(|pid| (pid, process::cmdline(pid))).collect();
    for (pid, line) in &others {
        let does = scripts::does(*pid, &belongings);
        if let Some(does) = does.or_else(|| open_files::does(*pid, line, &belongings)) {
            return Look::InHand(told(unit, *pid, line, &does));
        }
    }
    match others
        .iter()
        .any(|(_, line)| open_files::works_on_files(line))
    {
        true => Look::Again,
        false => Look::Nobody,
    }
}

fn told(unit: &str, pid: i32, line: &str, does: &str) -> ActionResult {
    let line: String = line.chars().take(MAX_TOLD_CHARS).collect();
    let why = format!(
        "{unit} is down for manual work: `{line}` {does}. Start the unit when that work is finished"
    );
    ActionResult {
        is_for_a_person: process::age(pid).is_none_or(|age| age >= MAY_END_SOON),
        ..ActionResult::failed(json!({"in_hand": line, "pid": pid}), why)
    }
}

/// Returns the units of a run's service and parameters, except for auxiliary ones.
pub(crate) fn units(env: &Env) -> BTreeSet<String> {
    let unit = |group: &str| env.get(group)?.get("unit")?.as_str().map(str::to_owned);
    let named = ["service", "params"].into_iter().filter_map(unit);
    named.filter(|unit| is_its_own(unit)).collect()
}

fn is_its_own(unit: &str) -> bool {
    let ends = Path::new(unit).extension().and_then(|e| e.to_str());
    !unit.is_empty() && !ends.is_some_and(|e| OF_OTHERS.contains(&e))
}

/// Returns whether a process runs on the host itself and belongs neither to the unit, nor to another
/// instance of its template, nor to this node.
fn is_other(pid: i32, unit: &str) -> bool {
    let groups = process::groups(pid);
    let template = unit.split_once('@').map(|(name, _)| format!("{name}@"));
    let is_own = |group: &str| {
        let mut parts = group.split('/');
        process::is_group_of(group, unit)
            || template
                .as_ref()
                .is_some_and(|t| parts.any(|part| part.starts_with(t.as_str())))
    };
    pid != std::process::id() as i32 && !groups.lines().any(is_own) && process::is_here(pid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_about_the_units_of_its_service_and_its_parameters() {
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
    fn who_has_just_begun_is_waited_for() {
        let me = std::process::id() as i32;
        let result = told(
            "db.service",
            me,
            "cp -a /var/lib/db /srv",
            "has /var/lib/db/1 open",
        );
        assert!(!result.is_for_a_person && result.message.contains("`cp -a"));
        assert!(told("db.service", 1, "vi", "").is_for_a_person);
    }
}
