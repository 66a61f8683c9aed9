//! Checks a service by what its manager reports. The manager is asked only once its process has ended.

use super::{Failure, FailureKind};
use hale_host::manager::{Managed, State};
use hale_host::{ReadError, proc};
use hale_model::Timestamp;
use hale_model::crashes::Crashes;
use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::SystemTime;

static KNOWN: Mutex<BTreeMap<String, Known>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Default)]
struct Known {
    /// The ID and start time of its main process.
    process: Option<(i32, u64)>,
    crashed_at: Option<Timestamp>,
    requested_at: Option<Timestamp>,
    crashes: Crashes,
}

fn identity(pid: i32) -> Option<(i32, u64)> {
    proc::of(pid)
        .stat()
        .ok()
        .filter(proc::Process::is_running)
        .map(|p| (p.pid, p.started_ticks))
}

/// Returns the program's state, which is `Looping` also between the crashes of a slow loop.
pub async fn state(program: &Managed) -> Result<State, ReadError> {
    let key = format!("{program:?}");
    let mut known = lock(&KNOWN).get(&key).cloned().unwrap_or_default();
    let (mut state, now) = (
        State::Running,
        hale_host::time::timestamp(SystemTime::now()),
    );
    if known
        .process
        .is_none_or(|process| identity(process.0) != Some(process))
    {
        let status = program.status().await?;
        let oldest = status
            .pids
            .into_iter()
            .filter_map(identity)
            .min_by_key(|(_, start)| *start);
        (state, known.process) = (
            status.state,
            oldest.filter(|_| status.state == State::Running),
        );
        let was_requested = status.requested_at > known.requested_at;
        known.requested_at = known.requested_at.max(status.requested_at);
        if was_requested || matches!(state, State::Stopped | State::Looping) {
            // This start or the next one is on request, whatever status the last run ended with.
            known.crashes = Crashes::default();
        } else if status.crashed_at > known.crashed_at {
            known.crashes.record(now);
        }
        known.crashed_at = known.crashed_at.max(status.crashed_at);
        lock(&KNOWN).insert(key, known.clone());
    }
    Ok(if known.crashes.is_loop(now) {
        State::Looping
    } else {
        state
    })
}

pub(super) async fn check(program: &Managed) -> Result<(), Failure> {
    let why = match state(program).await {
        Ok(State::Running | State::Starting | State::Finished) => return Ok(()),
        // Any other service is asked about only if a reboot has left it down.
        Ok(State::Stopped) if matches!(program, Managed::Program(..)) => "it was stopped".into(),
        Ok(State::Stopped | State::Down) => "its process is gone".into(),
        Ok(State::Looping) => "it fails after each start".into(),
        Err(ReadError::Absent(why)) => why,
        Err(error) => return Err(Failure::new(FailureKind::Other, error)),
    };
    Err(Failure::new(FailureKind::ProcessGone, why))
}
