//! Detects manual work on a stopped or suspended unit: open data files, a configuration file in an
//! editor, or a running stop/start script. Starting the unit during such work can corrupt a backup,
//! load a partial configuration, or damage data that a repair tool is writing.

mod open_files;
mod script_text;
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
use unit_paths::UnitPaths;

/// A copy tool has no file open between two files, so the processes are scanned several times.
const MAX_SCANS: u32 = 5;
const SCAN_INTERVAL: Duration = Duration::from_millis(100);
/// A scan usually takes milliseconds, but seconds on a host that is busy copying.
const SCAN_TIMEOUT: Duration = Duration::from_secs(10);
/// A younger process may finish soon, so a check that retries waits for it. An older one causes an
/// escalation.
const MIN_ESCALATION_AGE: Duration = Duration::from_secs(10);
/// The longest command line in a message.
const MAX_COMMAND_CHARS: usize = 120;
const PROPERTIES: &str = "User,WorkingDirectory,ActiveState,ActiveExitTimestampMonotonic";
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

/// The result of one scan of the host's processes.
enum Scan {
    Found(ActionResult),
    Clear,
    /// A file tool is running, and may be between two of the unit's files.
    Retry,
}

/// Returns a failed check if there is manual work on one of the run's [`units`].
pub(crate) async fn on_run_units(env: &Env, stop: Stop) -> Option<ActionResult> {
    for unit in units(env) {
        if let Some(found) = on_unit(&unit, stop.clone()).await {
            return Some(found);
        }
    }
    None
}

/// Returns a failed check if there is manual work on a unit that is not running.
pub(crate) async fn on_unit(unit: &str, stop: Stop) -> Option<ActionResult> {
    if !systemd::is_booted() || !is_primary(unit) || process::has_active_process(unit) {
        return None;
    }
    let systemd = Systemd::new(command::runner(&stop));
    let shown = systemd.show_one(unit, PROPERTIES).await.unwrap_or_default();
    for _ in 0..MAX_SCANS {
        let (unit, shown) = (unit.to_owned(), shown.clone());
        // An open file may be on a mount that hangs.
        let scan = tokio::task::spawn_blocking(move || scan(&unit, &shown));
        match tokio::time::timeout(SCAN_TIMEOUT, scan).await {
            Ok(Ok(Scan::Found(result))) => return Some(result),
            Ok(Ok(Scan::Retry)) => tokio::time::sleep(SCAN_INTERVAL).await,
            _ => break,
        }
    }
    None
}

fn scan(unit: &str, shown: &Properties) -> Scan {
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let paths = UnitPaths::of(unit, shown, &users);
    if paths.is_active && !process::pids().any(|pid| process::is_in_unit(pid, unit)) {
        // The unit has finished its work, such as starting containers, or it groups instances.
        let instances = paths.instances();
        if instances.is_none_or(|instances| process::has_active_instance(&instances)) {
            return Scan::Clear;
        }
    }
    let others = process::active().filter(|pid| is_unrelated(*pid, unit));
    let others: Vec<(i32, String)> = others.map(|pid| (pid, process::cmdline(pid))).collect();
    for (pid, line) in &others {
        let activity = scripts::activity(*pid, &paths);
        if let Some(activity) = activity.or_else(|| open_files::activity(*pid, line, &paths)) {
            return Scan::Found(failed_check(unit, *pid, line, &activity));
        }
    }
    match others
        .iter()
        .any(|(_, line)| open_files::is_file_tool(line))
    {
        true => Scan::Retry,
        false => Scan::Clear,
    }
}

fn failed_check(unit: &str, pid: i32, line: &str, activity: &str) -> ActionResult {
    let line: String = line.chars().take(MAX_COMMAND_CHARS).collect();
    let why = format!(
        "{unit} is down for manual work: `{line}` {activity}. Start the unit when that work is finished"
    );
    ActionResult {
        must_escalate: process::age(pid).is_none_or(|age| age >= MIN_ESCALATION_AGE),
        ..ActionResult::failed(json!({"in_hand": line, "pid": pid}), why)
    }
}

/// Returns the units of a run's service and parameters, except for auxiliary ones.
pub(crate) fn units(env: &Env) -> BTreeSet<String> {
    let unit = |group: &str| env.get(group)?.get("unit")?.as_str().map(str::to_owned);
    let named = ["service", "target", "params"].into_iter().filter_map(unit);
    named.filter(|unit| is_primary(unit)).collect()
}

fn is_primary(unit: &str) -> bool {
    let ends = Path::new(unit).extension().and_then(|e| e.to_str());
    !unit.is_empty() && !ends.is_some_and(|e| AUXILIARY_TYPES.contains(&e))
}

/// Returns whether a process runs on the host itself and belongs neither to the unit, nor to another
/// instance of its template, nor to this node.
fn is_unrelated(pid: i32, unit: &str) -> bool {
    let template = unit.split_once('@').map(|(name, _)| format!("{name}@"));
    let is_own = process::is_in_unit(pid, unit)
        || template.is_some_and(|template| process::is_instance_of(pid, &template));
    pid != std::process::id() as i32 && !is_own && process::is_on_host(pid)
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
        let me = std::process::id() as i32;
        let result = failed_check(
            "db.service",
            me,
            "cp -a /var/lib/db /srv",
            "has /var/lib/db/1 open",
        );
        assert!(!result.must_escalate && result.message.contains("`cp -a"));
        assert!(failed_check("db.service", 1, "vi", "").must_escalate);
    }
}
