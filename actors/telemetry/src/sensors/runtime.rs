//! Tasks and the clock.

use hale_model::Timestamp;
use hale_model::sync::lock;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::task::JoinHandle;

/// A background task that is aborted when this handle is dropped.
#[derive(Debug)]
pub(crate) struct Task<T = ()>(pub(crate) JoinHandle<T>);

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Runs `read` on a blocking thread. Returns `None` if it panics or the runtime shuts down.
pub(crate) async fn blocking<T, R>(
    state: &Arc<Mutex<T>>,
    read: impl FnOnce(&mut T) -> R + Send + 'static,
) -> Option<R>
where
    T: Send + 'static,
    R: Send + 'static,
{
    let state = Arc::clone(state);
    tokio::task::spawn_blocking(move || read(&mut lock(&state)))
        .await
        .inspect_err(|e| tracing::error!(error = %e, "sensor read was aborted"))
        .ok()
}

/// Returns the wall-clock time.
pub fn now() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
