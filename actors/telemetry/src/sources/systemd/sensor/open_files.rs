//! Measures how close a unit's processes are to `RLIMIT_NOFILE` (getrlimit(2)).

use hale_host::proc;

/// Limit on the processes of a unit that are inspected, starting with the main process.
const MAX_PROCESSES: usize = 16;

/// The process of a unit that is closest to its limit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct OpenFiles {
    pub(super) pid: i32,
    pub(super) open: u64,
    pub(super) limit: u64,
}

impl OpenFiles {
    /// Inspects the visible processes of a unit's control group.
    pub(super) fn of_unit(group: &str, main_pid: i32) -> Option<Self> {
        let others = proc::cgroup::members(group).unwrap_or_default().into_iter();
        let others = others.filter(|pid| *pid != main_pid);
        let all = std::iter::once(main_pid).chain(others).take(MAX_PROCESSES);
        let known = all.filter_map(Self::of_process);
        known.max_by(|a, b| a.percent().total_cmp(&b.percent()))
    }

    fn of_process(pid: i32) -> Option<Self> {
        let limit = proc::of(pid).limits().ok()?.open_files?;
        let open = proc::of(pid).descriptor_count().ok()?;
        (limit > 0).then_some(Self { pid, open, limit })
    }

    /// Returns the share of the limit, at most 100.
    pub(super) fn percent(&self) -> f64 {
        (100.0 * self.open as f64 / self.limit as f64).min(100.0)
    }

    /// Returns whether opening another connection or file may fail.
    pub(super) fn are_exhausted(&self) -> bool {
        self.percent() >= 98.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_open_files_of_a_process_are_counted() {
        let own = i32::try_from(std::process::id()).unwrap();
        let before = OpenFiles::of_unit("/no/such.service", own).unwrap();
        assert_eq!(before.pid, own);
        assert!(before.open >= 3 && before.open <= before.limit);
        assert!(!before.are_exhausted());
        assert_eq!(OpenFiles::of_unit("/no/such.service", 0), None);
    }
}
