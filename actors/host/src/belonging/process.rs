//! The account of a process, and the processes of a service that has no unit. Everything here blocks.

use super::PidFile;
use crate::proc;

/// Returns the real user ID of a process, which a set-user-ID program does not change.
pub fn account_of(pid: i32) -> Option<u32> {
    let status = std::fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"))?;
    ids.split_whitespace().next()?.parse().ok()
}

/// Returns the process of a PID file and the listeners on a service's port, with their descendants.
pub fn without_unit(pid_file: Option<&PidFile>, mut listeners: Vec<i32>) -> Vec<i32> {
    let accepted = pid_file.filter(|file| file.check(file.pid(), None).is_ok());
    listeners.extend(accepted.map(PidFile::pid));
    // The descendants of an init process or supervisor that also runs this node are not one service.
    let node = i32::try_from(std::process::id()).ok();
    let ancestors: Vec<i32> = std::iter::successors(node, |pid| proc::parent(*pid)).collect();
    listeners.retain(|pid| *pid > 1 && !ancestors.contains(pid));
    proc::with_descendants(&listeners)
}
