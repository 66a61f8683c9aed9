//! `facts.memory`: the size of a service, compared with its usual one and with the host's memory.

use super::snapshots::service_of;
use super::{Facts, Read, process};
use hale_host::proc::{self, system};
use hale_host::{ReadError, blocking};
use serde::Serialize;

/// The share of time in which tasks wait for memory, from which a host that is low on it stalls.
const MIN_STALL_PERCENT: f32 = 10.0;

/// The memory of the service's processes. Absent if none runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Memory {
    /// Their anonymous memory and swap, which the kernel cannot reclaim.
    pub bytes: u64,
    /// The median of that since the node started, over at most 2 weeks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usual_bytes: Option<u64>,
    /// Whether it has 3 times that, and the excess is a quarter of the host's memory.
    pub is_outgrown: bool,
    /// Whether the host has under 5 % of its memory available, or under 10 % while tasks wait for it.
    pub is_host_stalled: bool,
}

/// Returns [`Memory::is_host_stalled`].
///
/// # Errors
/// If `/proc/meminfo` cannot be read.
pub fn is_host_stalled() -> Result<bool, ReadError> {
    let memory = system::memory()?;
    let available = memory.mem_available.unwrap_or(memory.mem_total);
    let waits =
        || system::pressure("memory").is_ok_and(|[some, _]| some.avg10 >= MIN_STALL_PERCENT);

    // Without swap, the kernel may kill a process before any task has had to wait.
    let is_exhausted = available.saturating_add(memory.swap_free) < memory.mem_total / 20;
    Ok(is_exhausted || available < memory.mem_total / 10 && waits())
}

pub(super) async fn read(facts: &Facts) -> Read<Memory> {
    let pids = process::pids(facts).await?;
    let store = &facts.resources.known_good;
    let usual_bytes = service_of(facts).and_then(|name| store.usual_memory(&name));

    blocking(move || {
        let all = proc::each(&pids, |pid| proc::of(pid).status())?;
        let sizes = all
            .iter()
            .flat_map(|status| [status.rssanon, status.vmswap]);
        let bytes = sizes.flatten().sum::<u64>().saturating_mul(1024);

        let total = system::memory()?.mem_total;
        let memory = Memory {
            bytes,
            usual_bytes,
            is_outgrown: usual_bytes.is_some_and(|usual| is_outgrown(bytes, usual, total)),
            is_host_stalled: is_host_stalled()?,
        };
        Ok((!all.is_empty()).then_some(memory))
    })
    .await?
}

fn is_outgrown(bytes: u64, usual: u64, total: u64) -> bool {
    bytes / 3 >= usual && bytes - usual >= total / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_service_that_is_always_large_nor_a_small_one_is_blamed() {
        assert!(is_outgrown(600, 50, 1000));
        assert!(!is_outgrown(800, 500, 1000));
        assert!(!is_outgrown(100, 5, 1000));
    }
}
