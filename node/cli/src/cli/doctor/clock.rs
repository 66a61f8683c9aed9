//! Checks that the clock is synchronized and has not been set back. A running node compares it
//! with the other nodes' clocks itself.

use super::{Finding, Verdict};
use crate::cli::out::span;
use hale_host::Runner;
use hale_membership::join::MAX_CLOCK_SKEW;
use std::path::Path;
use std::time::{Duration, SystemTime};

const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
const ENABLE: &str = "enable a time service: `timedatectl set-ntp true`, or install chrony";

pub(super) async fn check(data_dir: &Path) -> Vec<Finding> {
    let synchronization = match is_synchronized().await {
        Some(true) => Finding::ok("the clock is synchronized"),
        Some(false) => {
            let limit = span(MAX_CLOCK_SKEW);
            let message = format!(
                "the clock is not synchronized; audit records carry its time, and a node cannot \
                 join a cluster whose clock differs by more than {limit}"
            );
            Finding::new(Verdict::Warning, message, ENABLE)
        }
        None => Finding::new(
            Verdict::Skipped,
            "neither timedatectl nor chronyc reports whether the clock is synchronized",
            "check that a time service runs on this host",
        ),
    };
    set_back(data_dir)
        .into_iter()
        .chain([synchronization])
        .collect()
}

async fn is_synchronized() -> Option<bool> {
    let runner = Runner::isolated().timeout(QUERY_TIMEOUT);
    let output = async |argv: &[&str]| Some(runner.run(argv).await.ok()?.checked().ok()?.stdout);
    if hale_host::systemd::is_booted()
        && let Some(value) = output(&[
            "timedatectl",
            "show",
            "--property=NTPSynchronized",
            "--value",
        ])
        .await
    {
        return Some(value.trim() == "yes");
    }
    // The last field is the leap status.
    let tracking = output(&["chronyc", "-n", "-c", "tracking"]).await?;
    Some(!tracking.trim_end().ends_with("Not synchronised"))
}

/// Reports a clock that is behind the latest change in the data directory.
fn set_back(data_dir: &Path) -> Option<Finding> {
    let entries = std::fs::read_dir(data_dir).ok()?.flatten();
    let changes =
        entries.filter_map(|entry| Some((entry.metadata().ok()?.modified().ok()?, entry.path())));
    let (latest, path) = changes.max()?;
    let behind = latest.duration_since(SystemTime::now()).ok()?;
    let message = format!(
        "the clock was set back: {} was written {} from now",
        path.display(),
        span(behind)
    );
    let fix = format!("compare `date` with the real time, and if it is wrong, {ENABLE}");
    (behind > MAX_CLOCK_SKEW).then(|| Finding::new(Verdict::Warning, message, fix))
}
