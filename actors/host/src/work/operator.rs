//! Detects manual work on a stopped or suspended unit: open data files, a configuration file in an
//! editor, or a running stop/start script. Starting the unit during such work can corrupt a backup,
//! load a partial configuration, or damage data that a repair tool is writing.

mod open_files;
mod script_text;
pub mod scripts;
mod unit_paths;

use crate::account::Names;
use crate::proc::{self, Process};
use crate::{Optional, Properties, ReadError, Runner, Systemd};
use std::time::Duration;
use unit_paths::UnitPaths;

/// A copy tool has no file open between two files, so the processes are scanned several times.
const MAX_SCANS: u32 = 5;
const SCAN_INTERVAL: Duration = Duration::from_millis(100);
const PROPERTIES: &str = "User,WorkingDirectory,ActiveState,ActiveExitTimestampMonotonic";

/// A process that works on a unit's files.
#[derive(Debug, Clone)]
pub struct ManualWork {
    /// Its ID.
    pub pid: i32,
    /// How long it has been running.
    pub age: Duration,
    /// Its command line.
    pub command: String,
    /// What it does, such as `has /srv/shop/orders open`.
    pub activity: String,
}

enum Scan {
    Found(ManualWork),
    Clear,
    /// A file tool is running, and may be between two of the unit's files.
    Retry,
}

/// Returns the manual work on a unit, unless the unit is running.
pub async fn on_unit(unit: &str, runner: Runner) -> Result<Option<ManualWork>, ReadError> {
    if has_active(&proc::in_unit(unit)?)? {
        return Ok(None);
    }
    let shown = Systemd::new(runner).show_one(unit, PROPERTIES).await?;
    for _ in 0..MAX_SCANS {
        let (unit, shown) = (unit.to_owned(), shown.clone());
        match crate::reading::scan("the host's open files", move || scan(&unit, &shown)).await? {
            Scan::Found(work) => return Ok(Some(work)),
            Scan::Retry => tokio::time::sleep(SCAN_INTERVAL).await,
            Scan::Clear => break,
        }
    }
    Ok(None)
}

fn has_active(pids: &[i32]) -> Result<bool, ReadError> {
    Ok(proc::existing(pids)?.iter().any(Process::is_active))
}

fn instances_of(template: &str) -> Result<Vec<i32>, ReadError> {
    proc::select(|pid| proc::of(pid).is_instance_of(template))
}

fn scan(unit: &str, shown: &Properties) -> Result<Scan, ReadError> {
    let paths = UnitPaths::of(unit, shown, Names::of_users().id(shown.get("User")));
    let mut exempt = proc::in_unit(unit)?;
    // The unit has finished its work, such as starting containers, or it groups instances.
    if paths.is_active && exempt.is_empty() {
        match paths.instances() {
            Some(template) if !has_active(&instances_of(&template)?)? => {}
            _ => return Ok(Scan::Clear),
        }
    }
    exempt.push(std::process::id() as i32);
    if let Some((name, _)) = unit.split_once('@') {
        exempt.extend(instances_of(&format!("{name}@"))?);
    }
    // An unreadable process must not hide the work of a later one.
    let mut outcome = Ok(Scan::Clear);
    for (process, command) in crate::proc::commands()? {
        let (pid, age) = (process.pid, process.elapsed());
        if !process.is_active() || exempt.contains(&pid) || !proc::is_on_host(pid) {
            continue;
        }
        let activity = match scripts::activity(&process, &paths) {
            Ok(None) => open_files::activity(&process, &command, &paths),
            found => found,
        };
        match activity.optional().map(Option::flatten) {
            Ok(Some(activity)) => {
                return Ok(Scan::Found(ManualWork {
                    pid,
                    age,
                    command,
                    activity,
                }));
            }
            Ok(None) if open_files::is_file_tool(&command) => {
                outcome = outcome.and(Ok(Scan::Retry))
            }
            Ok(None) => {}
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Checks that the preceding lines of a script do not hide a stop and a start.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzzed(text: &str) {
    let unit = UnitPaths::of("redis-server.service", &Properties::parse(""), None);
    let _ = script_text::stops_and_starts(text, &["redis"], &unit);
    let text = format!("{text}\nsystemctl stop redis\nsystemctl start redis");
    assert!(script_text::stops_and_starts(&text, &[], &unit));
}
