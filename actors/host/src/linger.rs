//! Completes exchanges with servers after their caller has stopped waiting.
//!
//! A server logs an error for a client that leaves during a handshake, a login or a response. That
//! happens most under load, and Hale would then report the error that it has caused.

use std::pin::Pin;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::timeout;

/// How long an exchange continues without its caller.
pub const TIMEOUT: Duration = Duration::from_secs(15);
/// The most exchanges that continue at once. Further ones are dropped.
const MAX_EXCHANGES: usize = 128;
/// The most bytes of a response that are read only to be discarded.
pub const MAX_DISCARDED_BYTES: u64 = 16 << 20;

static SLOTS: Semaphore = Semaphore::const_new(MAX_EXCHANGES);
/// Has one receiver for each task.
static TASKS: LazyLock<watch::Sender<()>> = LazyLock::new(|| watch::Sender::new(()));

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Returns the result of `work`, which continues within the limits if this future is dropped. It
/// must not change anything, because a stop request does not end it.
pub async fn complete<T: Send + 'static>(mut work: Work<T>) -> T {
    let (mut sender, result) = oneshot::channel();
    spawn(Box::pin(async move {
        tokio::select! {
            value = &mut work => drop(sender.send(value)),
            () = sender.closed() => within_limits(work).await,
        }
    }));
    match result.await {
        Ok(value) => value,
        // The runtime is shutting down, and drops the caller too.
        Err(_) => std::future::pending().await,
    }
}

/// Runs the rest of an exchange in the background, within the limits.
pub fn detach(work: Work<()>) {
    spawn(Box::pin(within_limits(work)));
}

/// Starts a task for which [`settle`] waits.
pub(crate) fn spawn(work: Work<()>) {
    let running = TASKS.subscribe();
    if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(async move {
            work.await;
            drop(running);
        });
    }
}

/// Ends TLS and the sending side, and reads what remains. Closing a socket with unread data would
/// reset the connection.
pub fn close(mut stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) {
    detach(Box::pin(async move {
        let _ = stream.shutdown().await;
        let mut rest = stream.take(MAX_DISCARDED_BYTES);
        let _ = tokio::io::copy(&mut rest, &mut tokio::io::sink()).await;
    }));
}

/// Waits until all exchanges and sessions have ended, for at most `limit`. Call it before exiting.
pub async fn settle(limit: Duration) {
    let _ = timeout(limit, TASKS.closed()).await;
}

async fn within_limits<T>(work: Work<T>) {
    if let Ok(_slot) = SLOTS.try_acquire() {
        let _ = timeout(TIMEOUT, work).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_exchange_outlasts_its_caller_but_not_the_limit() {
        for (duration, completes) in [(TIMEOUT / 2, true), (TIMEOUT * 2, false)] {
            let (sender, ended) = oneshot::channel();
            let work = complete(Box::pin(async move {
                tokio::time::sleep(duration).await;
                sender.send(())
            }));
            assert!(timeout(Duration::from_secs(1), work).await.is_err());
            assert_eq!(ended.await.is_ok(), completes);
        }
    }
}
