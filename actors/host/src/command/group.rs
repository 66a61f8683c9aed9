//! Ends a program together with the processes that it has started.

use crate::Stop;
use crate::proc::{self, Process};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid,
};
use std::time::Duration;
use tokio::time::sleep;

/// Delay between SIGTERM and SIGKILL after a stop request.
const KILL_DELAY: Duration = Duration::from_millis(800);
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A process group, identified by its leader. Dropping it kills the group.
pub(super) struct Group(pub(super) Option<Pid>);

impl Group {
    /// Sends SIGTERM, waits for the leader to exit, then sends SIGKILL. The leader is not reaped
    /// in between, so the group's ID cannot be reused. Returns the descendants that remain.
    pub(super) async fn terminate(&mut self, mut stop: Stop) -> Vec<i32> {
        let Some(leader) = self.0 else { return vec![] };
        // Programs such as `timeout` and `setsid` leave the group.
        let descendants = descendants(leader.as_raw_pid());
        let _ = kill_process_group(leader, Signal::TERM);
        let exited = async {
            let peek = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT | WaitIdOptions::NOHANG;
            while let Ok(None) = waitid(WaitId::Pid(leader), peek) {
                sleep(EXIT_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = exited => {}
            () = sleep(KILL_DELAY) => {}
            () = stop.immediate() => {}
        }
        self.kill();
        let survives = |known: &&Process| {
            proc::of(known.pid)
                .stat()
                .is_ok_and(|now| now.started_ticks == known.started_ticks)
                && Pid::from_raw(known.pid)
                    .is_some_and(|pid| kill_process(pid, Signal::KILL) == Err(Errno::PERM))
        };
        descendants
            .iter()
            .filter(survives)
            .map(|process| process.pid)
            .collect()
    }

    fn kill(&mut self) {
        if let Some(leader) = self.0.take() {
            // This fails only if the group is already empty.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.kill();
    }
}

fn descendants(ancestor: i32) -> Vec<Process> {
    let pids = proc::select(|_| Ok(true)).unwrap_or_default();
    let mut others = Vec::from_iter(pids.into_iter().filter_map(|pid| proc::of(pid).stat().ok()));
    let (mut found, mut parents) = (vec![], vec![ancestor]);
    while let Some(parent) = parents.pop() {
        for child in others.extract_if(.., |process| process.parent == parent) {
            parents.push(child.pid);
            found.push(child);
        }
    }
    found
}
