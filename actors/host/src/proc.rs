//! The only reader of `/proc` and `/sys`. Everything but [`sockets::all`] blocks.
//!
//! | To read | Use |
//! | --- | --- |
//! | one process | [`of`] or [`own`], as in `proc::of(pid).stat().optional()?` |
//! | many processes | [`list`], [`processes`], [`select`], [`in_unit`] |
//! | listening sockets, addresses | [`net`] |
//! | connections with their peers and traffic | [`sockets`] |
//! | mounts, kernel parameters, control groups | [`mounts`], [`sysctl`], [`cgroup`] |
//! | host-wide counters, interfaces and routes, kernel messages | [`system`], [`links`], [`kernel_log`] |

pub mod cgroup;
pub mod data_files;
mod descriptor;
mod file;
pub mod file_locks;
pub mod kernel_log;
pub mod links;
pub mod mounts;
pub mod net;
mod process;
pub mod requests;
pub mod sockets;
pub mod sysctl;
pub mod system;
pub mod usage;

pub use crate::belonging::{is_in_unit, is_instance_of, unit_of};
pub use descriptor::{Descriptor, DescriptorInfo, fd_link};
pub use process::{Limits, Process, ProcessDir, View, of, own};
pub use procfs::process::{Io, Status};

use crate::{Optional, ReadError};

use rustix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The kernel's clock for processes: USER_HZ is 100 on every architecture Linux runs on.
pub const TICKS_PER_SECOND: f64 = 100.0;
/// The mount points of the kernel's own file systems.
pub const KERNEL_DIRS: [&str; 2] = ["/proc", "/sys"];

/// Returns whether a path is in one of [`KERNEL_DIRS`].
pub fn is_kernel_path(path: impl AsRef<Path>) -> bool {
    KERNEL_DIRS.iter().any(|dir| path.as_ref().starts_with(dir))
}

/// Returns the PIDs of all processes.
pub fn list() -> Result<Vec<i32>, ReadError> {
    let pids = file::numbers("/proc").optional()?;
    pids.filter(|pids| !pids.is_empty())
        .ok_or_else(|| ReadError::Unreadable("/proc is not mounted".into()))
}

/// Returns all processes that this account may see.
pub fn processes() -> Result<Vec<Process>, ReadError> {
    let read = |pid| of(pid).stat().if_visible().transpose();
    list()?.into_iter().filter_map(read).collect()
}

/// Returns those of the processes that still exist.
pub fn existing(pids: &[i32]) -> Result<Vec<Process>, ReadError> {
    each(pids, |pid| of(pid).stat())
}

/// Reads something of each process, and omits those that have exited.
pub fn each<T>(
    pids: &[i32],
    read: impl Fn(i32) -> Result<T, ReadError>,
) -> Result<Vec<T>, ReadError> {
    let read = |pid: &i32| read(*pid).optional().transpose();
    pids.iter().filter_map(read).collect()
}

/// Returns the processes that pass a test, without those that exit during it.
pub fn select(mut test: impl FnMut(i32) -> Result<bool, ReadError>) -> Result<Vec<i32>, ReadError> {
    let mut selected = vec![];
    for pid in list()? {
        if test(pid).optional()? == Some(true) {
            selected.push(pid);
        }
    }
    Ok(selected)
}

/// Returns the processes of a unit.
pub fn in_unit(unit: &str) -> Result<Vec<i32>, ReadError> {
    select(|pid| of(pid).is_in_unit(unit))
}

/// Returns the seconds since boot, by the clock of [`Process::start_time`].
pub fn uptime() -> f64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}

// The functions below that return no `Result` read "unreadable" as "absent". Use those above.

/// Returns all processes.
pub fn all() -> Vec<Process> {
    pids().filter_map(read).collect()
}

/// Returns the PIDs of all processes.
pub fn pids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|e| e.file_name().to_str()?.parse().ok())
}

/// Returns a process of the unit that a debugger has stopped, if any.
pub fn debugged(unit: &str) -> Option<i32> {
    let mut stopped = pids().filter_map(read).filter(|p| p.state == 't');
    stopped.find(|p| is_in_unit(p.pid, unit)).map(|p| p.pid)
}

/// Returns whether a signal has stopped a process.
pub fn is_suspended(pid: i32) -> bool {
    read(pid).is_some_and(|p| p.state == 'T')
}

/// Returns whether a debugger has stopped a process.
pub fn is_debugged(pid: i32) -> bool {
    read(pid).is_some_and(|p| p.state == 't')
}

/// Returns whether a process exists and has not exited.
pub fn is_running(pid: i32) -> bool {
    read(pid).is_some_and(|p| !"ZX".contains(p.state))
}

/// Returns whether a process is in a frozen control group (cgroup v2).
pub fn is_frozen(pid: i32) -> bool {
    let groups = groups(pid);
    let group = groups.lines().find_map(|line| line.strip_prefix("0::"));
    let events =
        group.and_then(|g| fs::read_to_string(format!("/sys/fs/cgroup{g}/cgroup.events")).ok());
    events.is_some_and(|events| events.contains("frozen 1"))
}

/// Returns the CPU time that a process has used, in milliseconds.
pub fn cpu_ms(pid: i32) -> u64 {
    read(pid).map_or(0, |p| {
        (p.cpu_ticks as f64 * 1000.0 / TICKS_PER_SECOND) as u64
    })
}

/// Returns how long a process has been running.
pub fn age(pid: i32) -> Option<Duration> {
    Duration::try_from_secs_f64(read(pid)?.age(uptime())).ok()
}

/// Returns the processes that have neither exited nor been stopped by a signal or debugger.
pub fn active() -> impl Iterator<Item = i32> {
    let active = |p: &Process| !"TtZX".contains(p.state);
    pids().filter_map(read).filter(active).map(|p| p.pid)
}

/// Returns whether a unit has an [`active`] process.
pub fn has_active_process(unit: &str) -> bool {
    active().any(|pid| is_in_unit(pid, unit))
}

/// Returns the files, by device and inode, that any process has open for writing.
pub fn written_files() -> BTreeSet<(u64, u64)> {
    open_files(pids(), |fd| is_open_for_writing(fd))
}

/// Returns whether a descriptor is open for writing. Its link in `/proc` has the descriptor's
/// access mode (proc_pid_fd(5)).
pub fn is_open_for_writing(fd: &Path) -> bool {
    fs::symlink_metadata(fd).is_ok_and(|m| m.mode() & 0o200 != 0)
}

fn open_files(
    of: impl Iterator<Item = i32>,
    counts: impl FnMut(&PathBuf) -> bool,
) -> BTreeSet<(u64, u64)> {
    let open = of.filter_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")).ok());
    let written = open.flatten().flatten().map(|fd| fd.path()).filter(counts);
    let file = |fd| fs::metadata(fd).ok().filter(fs::Metadata::is_file);
    written
        .filter_map(file)
        .map(|m| (m.dev(), m.ino()))
        .collect()
}

/// Returns the control groups of a process, one per line (cgroups(7)).
pub fn groups(pid: i32) -> String {
    let bytes = fs::read(format!("/proc/{pid}/cgroup")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns whether an instance of a template unit has an [`active`] process. `template` ends with
/// `@`.
pub fn has_active_instance(template: &str) -> bool {
    active().any(|pid| is_instance_of(pid, template))
}

/// Returns the start time of a process, measured from boot.
pub fn start_time(pid: i32) -> Option<Duration> {
    let ticks = read(pid)?.started_ticks as f64;
    Duration::try_from_secs_f64(ticks / TICKS_PER_SECOND).ok()
}

/// Returns the parent of a process.
pub fn parent(pid: i32) -> Option<i32> {
    Some(read(pid)?.parent)
}

/// Returns whether cron or at started the process, directly or indirectly.
pub fn is_started_by_cron(pid: i32) -> bool {
    let mut ancestors = std::iter::successors(read(pid), |p| read(p.parent));
    ancestors.any(|p| matches!(p.name.as_str(), "cron" | "crond" | "atd"))
}

/// Returns whether a process belongs to the host itself, and not to a container or to the chroot of
/// an image build.
pub fn is_on_host(pid: i32) -> bool {
    ["ns/pid", "root"].iter().all(|what| {
        let own = fs::read_link(format!("/proc/self/{what}")).ok();
        let other = fs::read_link(format!("/proc/{pid}/{what}")).ok();
        // A process that cannot be inspected counts as the host's.
        other.is_none() || own.is_none() || other == own
    })
}

/// Reads a process; `None` if it does not exist.
pub fn read(pid: i32) -> Option<Process> {
    of(pid).stat().ok()
}

/// Returns the start of a process's command line, joined by spaces.
pub fn cmdline(pid: i32) -> String {
    of(pid).cmdline().unwrap_or_default()
}

/// Returns the processes with this name.
pub fn named(name: &str) -> Vec<i32> {
    let name: String = name.chars().take(15).collect();
    all()
        .iter()
        .filter(|p| p.name == name)
        .map(|p| p.pid)
        .collect()
}

/// Returns those of the processes that exist, and all their descendants.
pub fn with_descendants(roots: &[i32]) -> Vec<i32> {
    let parents: BTreeMap<i32, i32> = all().iter().map(|p| (p.pid, p.parent)).collect();
    let descends = |pid: &i32| {
        let line = std::iter::successors(Some(*pid), |pid| parents.get(pid).copied());
        line.take(parents.len()).any(|pid| roots.contains(&pid))
    };
    parents.keys().copied().filter(descends).collect()
}

/// Returns the processes of a unit.
pub fn pids_of(unit: &str) -> Vec<i32> {
    pids().filter(|pid| is_in_unit(*pid, unit)).collect()
}
