//! `facts.activity`: what the target's processes do during a short interval.

use super::{Facts, Read, process};
use hale_host::proc::usage::{self, Counters, Wait};
use hale_host::{ReadError, blocking, tool};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// The share of one core that counts as work. Serving health checks takes less.
const MIN_CPU_PERCENT: u64 = 5;
/// The bytes per second that count as work.
const MIN_IO: u64 = 64 << 10;

/// What the processes of `facts.process` do during 0.5 s. Absent if none runs.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Activity {
    /// Their CPU use; 100 is one core.
    pub cpu_percent: u64,
    /// The threads that ran, or waited for a CPU or disk, both at the start and at the end.
    pub running_threads: u64,
    /// Their storage traffic.
    pub disk_bytes_per_second: u64,
    /// All their reads and writes. Some programs' socket traffic is not included.
    pub io_bytes_per_second: u64,
    /// The traffic on their TCP connections.
    pub socket_bytes_per_second: u64,
    /// How often a thread left the CPU.
    pub wakeups_per_second: u64,
    /// Whether they use 5 % of a core, have a running thread or move 64 KiB/s.
    pub is_working: bool,
    /// Whether they used no CPU time and moved no data at all.
    pub stands_still: bool,
}

#[derive(Debug, Clone, Default)]
struct Sample {
    counters: Counters,
    running: u64,
    switches: u64,
    /// The bytes moved, by both ends of a connection.
    moved: BTreeMap<(String, String), u64>,
}

pub(super) async fn read(facts: &Facts) -> Read<Activity> {
    let pids = process::pids(facts).await?;
    if pids.is_empty() {
        return Ok(None);
    }
    let (before, started) = (Sample::of(pids.clone()).await?, Instant::now());
    tokio::time::sleep(SAMPLE_INTERVAL).await;
    let after = Sample::of(pids).await?;
    Ok(Some(Activity::between(&before, &after, started.elapsed())))
}

impl Sample {
    async fn of(pids: Vec<i32>) -> Result<Self, ReadError> {
        let own: BTreeSet<i32> = pids.iter().copied().collect();
        let connections = tool::sockets().await?.into_iter();
        let open = connections.filter(|c| !c.is_listening && c.is_of(&own));
        let moved = open.map(|c| ((c.local.clone(), c.peer.clone()), c.moved()));
        let moved = moved.collect();
        blocking(move || {
            let threads = usage::threads(&pids)?;
            Ok(Self {
                counters: Counters::of(&pids)?,
                running: threads.iter().filter(|t| t.wait == Wait::Running).count() as u64,
                switches: threads.iter().map(|t| t.switches).sum(),
                moved,
            })
        })
        .await?
    }
}

impl Activity {
    fn between(before: &Sample, after: &Sample, elapsed: Duration) -> Self {
        let rate = |amount: u64| (amount as f64 / elapsed.as_secs_f64()).ceil() as u64;
        let change = |value: fn(&Sample) -> u64| rate(value(after).saturating_sub(value(before)));
        let moved = after.moved.iter().map(|(ends, bytes)| {
            bytes.saturating_sub(before.moved.get(ends).copied().unwrap_or(0))
        });
        let cpu_percent = change(|s| s.counters.cpu_ms) / 10;
        let running_threads = before.running.min(after.running);
        let disk = change(|s| s.counters.disk_bytes);
        let (io, sockets) = (change(|s| s.counters.io_bytes), rate(moved.sum()));
        let traffic = disk.max(io).max(sockets);
        Self {
            cpu_percent,
            running_threads,
            disk_bytes_per_second: disk,
            io_bytes_per_second: io,
            socket_bytes_per_second: sockets,
            wakeups_per_second: change(|s| s.switches),
            is_working: cpu_percent >= MIN_CPU_PERCENT || running_threads > 0 || traffic >= MIN_IO,
            stands_still: cpu_percent == 0 && running_threads == 0 && traffic == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_little_activity_is_neither_work_nor_a_standstill() {
        let after = |cpu_ms, io_bytes| {
            let mut sample = Sample::default();
            (sample.counters.cpu_ms, sample.counters.io_bytes) = (cpu_ms, io_bytes);
            let activity = Activity::between(&Sample::default(), &sample, SAMPLE_INTERVAL);
            (activity.is_working, activity.stands_still)
        };
        assert_eq!(after(0, 0), (false, true));
        assert_eq!(after(10, 200), (false, false));
        assert_eq!(after(400, 0), (true, false));
        assert_eq!(after(0, 1 << 20), (true, false));
    }

    #[test]
    fn a_thread_that_waits_for_a_cpu_is_working() {
        let starved = Sample {
            running: 1,
            ..Sample::default()
        };
        assert!(Activity::between(&starved, &starved, SAMPLE_INTERVAL).is_working);
        assert!(!Activity::between(&Sample::default(), &starved, SAMPLE_INTERVAL).is_working);
    }
}
