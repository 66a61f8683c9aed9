//! The only reader of `/proc` and `/sys`. Everything here blocks.
//!
//! | To read | Use |
//! | --- | --- |
//! | one process | [`of`] or [`own`], as in `proc::of(pid).stat().optional()?` |
//! | many processes | [`list`], [`processes`], [`select`], [`in_unit`] |
//! | listening sockets, addresses | [`net`] |
//! | connections with their peers and traffic | [`crate::sockets`] |
//! | mounts, kernel parameters, control groups | [`mounts`], [`sysctl`], [`cgroup`], [`capacity`] |
//! | host-wide counters, interfaces and routes, kernel messages | [`system`], [`links`], [`kernel_log`] |

pub mod capacity;
pub mod cgroup;
pub mod closed;
pub mod data_files;
mod descriptor;
mod file;
pub mod file_locks;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
pub mod kernel_log;
pub mod links;
pub mod mounts;
pub mod namespace;
pub mod net;
mod process;
pub mod sock_diag;
pub mod sysctl;
pub mod system;
pub mod unix_diag;
pub mod usage;

pub use descriptor::{Descriptor, DescriptorInfo, fd_link};
pub use process::{Limits, Process, ProcessDir, View, of, own};
pub use procfs::process::{Io, Status};

use crate::{Optional, ReadError};

use rustix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The kernel's clock for processes: USER_HZ is 100 on every architecture Linux runs on.
pub const TICKS_PER_SECOND: f64 = 100.0;
/// The mount points of the kernel's own file systems.
const KERNEL_DIRS: [&str; 2] = ["/proc", "/sys"];

/// Returns whether a path is in `/proc` or `/sys`.
pub fn is_kernel_path(path: impl AsRef<Path>) -> bool {
    KERNEL_DIRS.iter().any(|dir| path.as_ref().starts_with(dir))
}

/// Returns the PIDs of all processes.
pub fn list() -> Result<Vec<i32>, ReadError> {
    let pids = file::numbers("/proc").optional()?;
    pids.filter(|pids| !pids.is_empty())
        .ok_or_else(|| ReadError::Unreadable("/proc is not mounted".into()))
}

/// Like [`list`], but without the kernel's threads where one file names them. They are most of an
/// idle host's processes, and a periodic scan would read a file for each.
pub fn list_programs() -> Result<Vec<i32>, ReadError> {
    let mut pids = list()?;
    if of(2).stat().is_ok_and(|parent| parent.is_kernel_thread) {
        let children = file::text("/proc/2/task/2/children").unwrap_or_default();
        let threads = children
            .split_whitespace()
            .filter_map(|pid| pid.parse().ok());
        let threads: BTreeSet<i32> = threads.chain([2]).collect();
        pids.retain(|pid| !threads.contains(pid));
    }
    Ok(pids)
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

/// Returns the programs that pass a test, without those that exit during it.
pub fn select(mut test: impl FnMut(i32) -> Result<bool, ReadError>) -> Result<Vec<i32>, ReadError> {
    let mut selected = vec![];
    for pid in list_programs()? {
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

/// Like [`in_unit`] for several units, but reads each process once.
pub fn by_unit(units: &[String]) -> Result<BTreeMap<String, Vec<i32>>, ReadError> {
    let units = Vec::from_iter(BTreeSet::from_iter(units.iter().map(String::as_str)));
    let mut members = BTreeMap::<String, Vec<i32>>::new();
    if units.is_empty() {
        return Ok(members);
    }

    for pid in list_programs()? {
        let found = of(pid).units_among(&units).optional()?;
        for unit in found.unwrap_or_default() {
            members.entry(unit.to_owned()).or_default().push(pid);
        }
    }
    Ok(members)
}

/// Returns the seconds since boot, by the clock of [`Process::start_time`].
pub fn uptime() -> f64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec as f64 + now.tv_nsec as f64 / 1e9
}

/// Returns whether a process may belong to the host itself, and not to a container or to the chroot
/// of an image build. One that cannot be inspected counts as the host's.
pub fn is_on_host(pid: i32) -> bool {
    ["ns/pid", "root"].iter().all(|name| {
        let [own, other] = [own(), of(pid)].map(|process| file::link(&process.path(name)).ok());
        other.is_none() || own.is_none() || other == own
    })
}

/// Returns the visible processes with their command lines.
pub fn commands() -> Result<Vec<(Process, String)>, ReadError> {
    let mut all = vec![];
    for process in processes()? {
        let line = of(process.pid).cmdline().if_visible()?;
        all.extend(line.map(|line| (process, line)));
    }
    Ok(all)
}
