//! Waits for conditions and reports skipped tests.

use std::io::Write;
use std::time::{Duration, Instant};

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(20);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until a condition holds, and returns the elapsed time.
///
/// # Panics
/// If it does not hold within `timeout`.
#[track_caller]
pub fn wait_until(what: &str, timeout: Duration, mut holds: impl FnMut() -> bool) -> Duration {
    let started_at = Instant::now();
    wait_for(what, timeout, || holds().then_some(()));
    started_at.elapsed()
}

/// Polls until there is a value, and returns it.
///
/// # Panics
/// If there is none within `timeout`.
#[track_caller]
pub fn wait_for<T>(what: &str, timeout: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    let started_at = Instant::now();
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(
            started_at.elapsed() < timeout,
            "timed out after {timeout:?} waiting until {what}"
        );
        // A poll often starts a process or queries several nodes, so a long wait backs off.
        let interval = started_at.elapsed() / 10;
        std::thread::park_timeout(interval.clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL));
    }
}

/// Sleeps. Use it only where elapsed time is part of the scenario, such as the length of an outage,
/// and never to wait for a condition.
pub fn pause(duration: Duration) {
    let deadline = Instant::now() + duration;
    while let left = deadline.saturating_duration_since(Instant::now())
        && !left.is_zero()
    {
        std::thread::park_timeout(left);
    }
}

/// Reports a skipped test, bypassing the test runner's output capture.
pub fn skipped(test: &str, why: &str) {
    // The runner may have printed the test's name without a newline.
    let line = format!("\nSKIPPED {test}: {why}\n");
    let _ = std::io::stderr().write_all(line.as_bytes());
}
