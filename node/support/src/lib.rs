//! Helpers that depend on no other module: the clock, logging, systemd, TLS and terminal text.

pub mod liveness;
pub mod logging;
pub mod service_manager;
pub mod text;
pub mod tls;

use hale_model::Timestamp;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::time::Instant;

/// Returns the wall-clock time.
pub fn now() -> Timestamp {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    Timestamp::from_millis(since.map_or(0, |d| i64::try_from(d.as_millis()).unwrap_or(i64::MAX)))
}

/// Sleeps until the next multiple of `interval`, so that periodic tasks share their wake-ups.
pub async fn next_tick(interval: Duration) {
    static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);
    let ticks = EPOCH.elapsed().div_duration_f64(interval).floor() + 1.0;
    tokio::time::sleep_until(*EPOCH + interval.mul_f64(ticks)).await;
}

/// The interval of periodic tasks while they have nothing to do.
pub const IDLE_INTERVAL: Duration = Duration::from_secs(4);

/// Sleeps for [`IDLE_INTERVAL`] at most, or until the next multiple of `interval` after `event`.
pub async fn next_tick_after(event: impl Future<Output = ()>, interval: Duration) {
    tokio::select! {
        () = event => next_tick(interval).await,
        () = next_tick(IDLE_INTERVAL) => {}
    }
}
