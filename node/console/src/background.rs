//! A result that reads the whole audit log, and is therefore computed beside the pages and shared.

use hale_api::Problem;
use hale_model::Timestamp;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A computation is repeated after this many times its duration, which limits it to 2% of a core.
const REST_FACTOR: u32 = 50;
/// An unchanged log is read again after this long, because time ranges move and disks decay.
const MAX_AGE: Duration = Duration::from_secs(3600);
/// The delay before a failed computation is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long after the start of a computation a page still waits for it.
const PAGE_TIMEOUT: Duration = Duration::from_millis(100);

/// A finished computation.
pub(crate) struct Computed<T> {
    pub(crate) result: Result<T, Problem>,
    pub(crate) at: Timestamp,
    /// The size of the audit log at the start.
    entries: u64,
    finished: Instant,
    took: Duration,
}

impl<T> Computed<T> {
    fn is_due(&self, entries: u64) -> bool {
        let (age, rest) = (self.finished.elapsed(), self.took * REST_FACTOR);
        match self.result {
            Ok(_) => age >= rest && (entries != self.entries || age >= MAX_AGE),
            Err(_) => age >= RETRY_DELAY,
        }
    }
}

/// The last result, and whether a newer one is on its way.
pub(crate) struct State<T> {
    pub(crate) last: Option<Arc<Computed<T>>>,
    pub(crate) running_since: Option<Instant>,
}

/// Runs one computation at a time and keeps its result.
pub(crate) struct Background<T>(watch::Sender<State<T>>);

impl<T> Default for Background<T> {
    fn default() -> Self {
        Self(watch::Sender::new(State {
            last: None,
            running_since: None,
        }))
    }
}

impl<T: Send + Sync + 'static> Background<T> {
    /// Returns the last result, after it has started `compute` if that is due or forced.
    pub(crate) async fn get(
        &self,
        (entries, at): (u64, Timestamp),
        is_forced: bool,
        compute: impl Future<Output = Result<T, Problem>> + Send + 'static,
    ) -> State<T> {
        let started = Instant::now();
        let must_start = self.0.send_if_modified(|state| {
            let is_due = is_forced || state.last.as_ref().is_none_or(|c| c.is_due(entries));
            let must_start = is_due && state.running_since.is_none();
            state.running_since = state.running_since.or(must_start.then_some(started));
            must_start
        });
        if must_start {
            let shared = self.0.clone();
            tokio::spawn(async move {
                let computed = Computed {
                    result: compute.await,
                    at,
                    entries,
                    finished: Instant::now(),
                    took: started.elapsed(),
                };
                shared.send_replace(State {
                    last: Some(Arc::new(computed)),
                    running_since: None,
                });
            });
        }
        let mut changes = self.0.subscribe();
        let deadline = changes.borrow().running_since.unwrap_or(started) + PAGE_TIMEOUT;
        drop(timeout_at(deadline, changes.wait_for(|s| s.running_since.is_none())).await);
        let state = self.0.borrow();
        State {
            last: state.last.clone(),
            running_since: state.running_since,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::sleep;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns the value that a page gets while the log has `entries`. A computation takes 1 s.
    async fn shown(cell: &Background<u64>, entries: u64, is_forced: bool) -> Option<u64> {
        let compute = async move {
            sleep(SECOND).await;
            Ok(entries)
        };
        let state = cell.get((entries, Timestamp::from_secs(0)), is_forced, compute);
        state.await.last.map(|last| last.result.clone().unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_result_is_not_awaited_and_is_repeated_only_after_a_rest() {
        let cell = Background::default();
        assert_eq!(shown(&cell, 1, false).await, None);
        for (wait, entries, is_forced, expected) in [
            (2, 2, false, 1),
            (2, 2, false, 1),
            (REST_FACTOR, 2, false, 1),
            (2, 3, true, 2),
            (2, 3, false, 3),
        ] {
            sleep(SECOND * wait).await;
            assert_eq!(shown(&cell, entries, is_forced).await, Some(expected));
        }
    }
}
