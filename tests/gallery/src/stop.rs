//! Waits that end early when the runner is interrupted.

use hale_harness::pause;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Listens for SIGINT and SIGTERM from now on.
pub(crate) fn listen() {
    std::thread::spawn(|| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let mut term =
                tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).unwrap();
            tokio::select! {
                _ = tokio::signal::ctrl_c() => {}
                _ = term.recv() => {}
            }
        });
        INTERRUPTED.store(true, Ordering::Relaxed);
    });
}

/// Returns whether the runner was interrupted.
pub(crate) fn is_interrupted() -> bool {
    INTERRUPTED.load(Ordering::Relaxed)
}

/// Polls until `poll` returns a value. Fails after `timeout`.
pub(crate) fn wait_for<T>(
    what: &str,
    timeout: Duration,
    mut poll: impl FnMut() -> Option<T>,
) -> Result<T, String> {
    let until = Instant::now() + timeout;
    loop {
        if let Some(found) = poll() {
            return Ok(found);
        }
        if is_interrupted() {
            return Err("interrupted".into());
        }
        if Instant::now() > until {
            return Err(format!(
                "timed out after {} s waiting until {what}",
                timeout.as_secs()
            ));
        }
        pause(POLL_INTERVAL);
    }
}

/// Sleeps, unless the runner is interrupted.
pub(crate) fn sleep(time: Duration) -> Result<(), String> {
    let until = Instant::now() + time;
    wait_for("time has passed", time + POLL_INTERVAL * 2, || {
        (Instant::now() >= until).then_some(())
    })
}
