//! Recognizes a shutdown that can never end by itself.

use crate::proc::{self, usage};
use crate::{ReadError, Systemd, tool};
use std::time::Duration;

/// No thread may have run for this long.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(3);

/// Returns once a unit is stopping, all its threads are deadlocked, and systemd would only wait
/// before it kills them. It never returns for any other unit, or if the threads cannot be read.
pub async fn until_deadlocked(systemd: &Systemd, unit: &str) {
    let mut before = None;
    loop {
        tokio::time::sleep(OBSERVATION_PERIOD).await;
        let now = locked_threads(systemd, unit).await;
        if now.is_some() && now == before {
            return;
        }
        before = now;
    }
}

/// Returns once a unit is stopping, its processes do nothing or go on spinning, and systemd would only wait before it
/// kills them. A process that sleeps may still mean to finish, so this is for one that is known to hang.
/// It never returns for a unit with a stop timeout of its own, which says how long its stop may take.
/// `has_spun` is the result of [`spins`] from before the stop.
pub async fn until_stuck(systemd: &Systemd, unit: &str, has_spun: bool) {
    loop {
        tokio::select! {
            () = until_motionless(|| proc::in_unit(unit)) => {}
            () = until_fruitless(unit), if has_spun => {}
        }
        if doomed(systemd, unit).await.is_some() && has_default_timeout(systemd, unit).await {
            return;
        }
    }
}

/// Returns whether a unit keeps a processor busy. One that begins to compute only at its stop is shutting down.
pub async fn spins(unit: &str) -> bool {
    const SAMPLES: u32 = 10;

    let pids = proc::in_unit(unit).unwrap_or_default();
    for _ in 0..SAMPLES {
        let threads = usage::threads(&pids).unwrap_or_default();
        if threads.iter().all(|t| t.wait != usage::Wait::Running) {
            return false;
        }
        tokio::time::sleep(OBSERVATION_PERIOD / SAMPLES).await;
    }
    true
}

async fn has_default_timeout(systemd: &Systemd, unit: &str) -> bool {
    let own = systemd.show_one(unit, "TimeoutStopUSec").await;
    let default = systemd.default_stop_timeout().await;
    matches!((own, default), (Ok(own), Ok(default)) if own.get("TimeoutStopUSec") == default)
}

/// Returns once the listed processes have done nothing for a while. It never returns after those
/// that are listed now have ended, so it cannot take their successors for them.
pub fn until_motionless(
    list: impl Fn() -> Result<Vec<i32>, ReadError>,
) -> impl Future<Output = ()> {
    const PERIOD: Duration = Duration::from_secs(10);
    const MAX_CPU_MS: u64 = 200;

    let original = list().unwrap_or_default();
    let read = move || {
        // A script may save its data through a new child.
        let mut alive = proc::existing(&list().ok()?).ok()?;
        alive.retain(proc::Process::is_running);
        let pids = Vec::from_iter(alive.iter().map(|process| process.pid));
        let counters = usage::Counters::of(&pids).ok()?;
        let threads = usage::threads(&pids).ok()?;

        // A thread that waits for a slow disk is still saving data.
        let is_waiting = threads.iter().all(|t| t.wait != usage::Wait::Running);
        let is_same = pids.iter().any(|pid| original.contains(pid));
        (is_same && is_waiting).then_some(((pids, counters.disk_bytes), counters.cpu_ms))
    };

    async move {
        loop {
            let before = read();
            tokio::time::sleep(PERIOD).await;
            if let Some(((old, old_cpu), (new, new_cpu))) = before.zip(read())
                && old == new
                && new_cpu.saturating_sub(old_cpu) <= MAX_CPU_MS
            {
                return;
            }
        }
    }
}

/// Returns once a unit's processes have neither read nor written for much longer, however busy they are.
/// A program whose event loop spins never gets to its signal handler.
async fn until_fruitless(unit: &str) {
    const PERIOD: Duration = Duration::from_secs(30);
    /// The signal itself may wake a thread through a pipe.
    const MAX_IO_BYTES: u64 = 1024;

    let pids = proc::in_unit(unit).unwrap_or_default();
    let read = async || {
        let mut alive = proc::existing(&pids).ok()?;
        alive.retain(proc::Process::is_running);
        let counters = usage::Counters::of(&pids).ok()?;

        // The counters leave out most traffic on sockets.
        let (own, connections) = (pids.iter().copied().collect(), tool::sockets().await.ok()?);
        let open = connections
            .iter()
            .filter(|c| !c.is_listening && c.is_of(&own));
        let moved = counters.io_bytes + open.map(|c| c.moved()).sum::<u64>();

        // Every program has read something, so 0 means that the counters are out of sight.
        let is_waiting_for_disk = alive.iter().any(|own| own.state == 'D');
        (counters.io_bytes > 0 && !alive.is_empty() && !is_waiting_for_disk)
            .then_some(((alive.len(), counters.disk_bytes), moved))
    };
    loop {
        let before = read().await;
        tokio::time::sleep(PERIOD).await;
        if let Some(((old, old_io), (new, new_io))) = before.zip(read().await)
            && old == new
            && new_io.abs_diff(old_io) <= MAX_IO_BYTES
        {
            return;
        }
    }
}

async fn locked_threads(systemd: &Systemd, unit: &str) -> Option<Vec<usage::Thread>> {
    let pids = doomed(systemd, unit).await?;
    let is_locked = |pid: &i32| usage::is_locked(*pid).unwrap_or(false);
    pids.iter()
        .all(is_locked)
        .then(|| usage::threads(&pids).ok())?
}

/// Returns the processes of a stopping unit, if systemd will kill them after its timeout.
async fn doomed(systemd: &Systemd, unit: &str) -> Option<Vec<i32>> {
    let properties = "SubState,ControlPID,SendSIGKILL,TimeoutStopUSec,KillMode";
    let shown = systemd.show_one(unit, properties).await.ok()?;
    let mut pids = proc::in_unit(unit).ok()?;
    // A stop command waits for the service.
    pids.retain(|pid| u64::try_from(*pid).ok() != shown.number("ControlPID"));
    let will_kill = matches!(shown.get("SubState"), "stop" | "stop-sigterm")
        && shown.get("SendSIGKILL") == "yes"
        && shown.get("TimeoutStopUSec") != "infinity"
        && matches!(shown.get("KillMode"), "control-group" | "mixed");
    (will_kill && !pids.is_empty()).then_some(pids)
}
