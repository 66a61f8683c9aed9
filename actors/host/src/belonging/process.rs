//! The account of a process, and the processes of a service that has no unit. Everything here blocks.

use super::PidFile;
use crate::{ReadError, proc};
use std::collections::BTreeMap;

/// Returns the real user ID of a process, which a set-user-ID program does not change.
pub fn account_of(pid: i32) -> Option<u32> {
    Some(proc::of(pid).status().ok()?.ruid)
}

/// Returns the process of a PID file and the listeners on a service's port, with their descendants.
pub fn without_unit(
    pid_file: Option<&PidFile>,
    mut listeners: Vec<i32>,
) -> Result<Vec<i32>, ReadError> {
    let accepted = pid_file.filter(|file| file.check(file.pid(), None).is_ok());
    listeners.extend(accepted.map(PidFile::pid));
    let parents: BTreeMap<i32, i32> = proc::processes()?
        .iter()
        .map(|p| (p.pid, p.parent))
        .collect();
    let lineage =
        |pid| std::iter::successors(Some(pid), |pid| parents.get(pid).copied()).take(parents.len());
    // The descendants of an init process or supervisor that also runs this node are not one service.
    let ancestors: Vec<i32> = lineage(std::process::id() as i32).collect();
    listeners.retain(|pid| *pid > 1 && !ancestors.contains(pid));
    let descends = |pid: &i32| lineage(*pid).any(|pid| listeners.contains(&pid));
    Ok(parents.keys().copied().filter(descends).collect())
}
