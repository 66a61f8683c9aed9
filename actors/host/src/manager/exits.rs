//! Observes how the programs of a Supervisor without a log file end.
//!
//! Supervisor forgets an exit status when it restarts the program, in the next turn of its loop.
//! Accepting a connection is such a turn, so the connection is opened while the program still runs.

use super::{RESPONSE_TIMEOUT, State, Status, ask, supervisor};
use crate::time::timestamp;
use crate::{path, proc};
use hale_model::Timestamp;
use hale_model::sync::lock;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, SystemTime};
use tokio::net::unix::pipe;
use tokio::task::JoinHandle;
use tokio::time::timeout;

const MAX_PROGRAMS: usize = 64;
/// Supervisor closes a connection that has been idle for 30 min.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(600);
/// Supervisor dates an exit when it collects it, in whole seconds.
const TOLERANCE: Duration = Duration::from_secs(3);

/// The observation of each program, by its manager's socket and its name.
static PROGRAMS: Mutex<BTreeMap<(PathBuf, String), Observation>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct Observation {
    /// The process that is observed, and the task that waits for it.
    task: Option<(i32, JoinHandle<()>)>,
    crashed_at: Option<Timestamp>,
}

/// Waits in the background for the end of a program's current process.
pub(super) fn watch(socket: &Path, program: &Status) {
    let Some(&pid) = program.pids.first() else {
        return;
    };
    let key = (socket.to_owned(), program.name.clone());
    let mut all = lock(&PROGRAMS);
    if all.len() >= MAX_PROGRAMS && !all.contains_key(&key) {
        return;
    }

    let task = &mut all.entry(key.clone()).or_default().task;
    let is_current = |(known, task): &(i32, JoinHandle<()>)| *known == pid && !task.is_finished();
    if !task.as_ref().is_some_and(is_current) {
        let observe = async move {
            if ends_in_crash(&key.0, &key.1, pid).await == Some(true) {
                let now = timestamp(SystemTime::now());
                lock(&PROGRAMS).entry(key).or_default().crashed_at = Some(now);
            }
        };
        *task = Some((pid, tokio::spawn(observe)));
    }
}

/// Returns whether the end that Supervisor reports was observed to be a crash.
pub(super) fn was_crash(socket: &Path, program: &Status) -> bool {
    let key = (socket.to_owned(), program.name.clone());
    let crashed_at = lock(&PROGRAMS).get(&key).and_then(|seen| seen.crashed_at);
    let times = crashed_at.zip(program.ended_at);
    times.is_some_and(|(crashed_at, ended_at)| ended_at.since(crashed_at) <= TOLERANCE)
}

async fn ends_in_crash(socket: &Path, name: &str, pid: i32) -> Option<bool> {
    let process = pidfd_open(Pid::from_raw(pid)?, PidfdFlags::empty()).ok()?;
    // A pipe's receiver waits for any descriptor that can be polled.
    let process = pipe::Receiver::from_owned_fd_unchecked(process).ok()?;
    let stream = loop {
        let stream = path::connect(socket).await.ok()?;
        if timeout(RECONNECT_INTERVAL, process.readable())
            .await
            .is_ok()
        {
            break stream;
        }
    };

    // The kernel has the status until Supervisor collects it.
    let wait_status = proc::of(pid).wait_status().ok().flatten();
    let request = supervisor::request();
    let response = timeout(RESPONSE_TIMEOUT, ask(stream, &request, supervisor::parse)).await;
    let (programs, _) = response.ok()?.ok()?;
    match programs.iter().find(|program| program.name == name)?.state {
        State::Down | State::Looping => Some(true),
        State::Finished | State::Stopped => Some(false),
        State::Running | State::Starting => wait_status.map(|status| status != 0),
    }
}
