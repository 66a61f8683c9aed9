//! CPU time, which unlike wall time does not depend on the machine's load.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

fn read(clock: ClockId) -> Duration {
    let at = clock_gettime(clock);
    // Neither field is ever negative.
    Duration::new(at.tv_sec.unsigned_abs(), at.tv_nsec as u32)
}

/// Returns the CPU time of the current thread.
pub(super) fn of_this_thread() -> Duration {
    read(ClockId::ThreadCPUTime)
}

/// Returns the CPU time of the whole process.
pub(super) fn of_this_process() -> Duration {
    read(ClockId::ProcessCPUTime)
}
