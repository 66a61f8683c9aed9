//! Reads the host off the async threads, so that a hung mount cannot block the node.

use crate::ReadError;
use std::time::Duration;

/// The limit for one reading, such as a fact with those that it depends on. A host with an incident
/// is often overloaded, so it is generous. Callers stretch it further while the host is busy.
pub const TIMEOUT: Duration = Duration::from_secs(15);

/// Runs file system calls on another thread, so that a hung mount cannot block the node.
pub async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ReadError> {
    Ok(tokio::task::spawn_blocking(read).await?)
}

/// Reads `object` off the async threads and with a timeout, because a mount may hang.
pub async fn scan<T: Send + 'static>(
    object: &str,
    read: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, ReadError> {
    let late = |_| format!("reading {object} took more than {} s", TIMEOUT.as_secs());
    let result = tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(read)).await;
    result.map_err(late).map_err(ReadError::TimedOut)??
}
