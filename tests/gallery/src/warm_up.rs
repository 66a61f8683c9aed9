//! Decides how long a node watches the healthy host before the fault.

use super::case::Case;
use super::image::Image;
use super::node::{Node, POLL_INTERVAL};
use std::time::Duration;

const DEFAULT_PERIOD: Duration = Duration::from_secs(15);
/// Gives each sensor time for its first readings.
const MIN_PERIOD: Duration = Duration::from_secs(4);

/// Returns the longest warm-up of a case.
pub(crate) fn period(case: &Case) -> Duration {
    case.spec.learn.unwrap_or(DEFAULT_PERIOD)
}

/// Returns the shortest warm-up of a case. A trap always gets a baseline: without one it could pass
/// only because the node saw less.
pub(crate) fn min_period(case: &Case) -> Duration {
    let spec = &case.spec;
    let needs_baseline = spec.learn.is_some() || !spec.host_series.is_empty() || case.is_trap();
    match needs_baseline || spec.image == Image::Vm {
        true => period(case),
        false => MIN_PERIOD,
    }
}

/// Waits for the baselines or, if the case needs none, for each service's first snapshot.
pub(crate) fn wait(case: &Case, node: &Node<'_>) -> Result<(), String> {
    let started = node.host.now()?;
    node.host.sleep(min_period(case))?;
    while node.host.now()?.since(started) < period(case) && !has_snapshots(node) {
        node.host.sleep(2 * POLL_INTERVAL)?;
    }
    Ok(())
}

fn has_snapshots(node: &Node<'_>) -> bool {
    // A release without this route gets the whole warm-up.
    let services = node.list("/v1/changes", "services").unwrap_or_default();
    !services.is_empty() && services.iter().all(|s| s["known_good_at"].is_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::case;

    #[test]
    fn only_a_fix_that_needs_no_baseline_has_a_short_warm_up() {
        let seconds = |fields| min_period(&case("a", fields)).as_secs();
        assert_eq!(seconds("expect = 'resolved'"), 4);
        assert_eq!(seconds("expect = 'resolved'\nlearn = '30s'"), 30);
        assert_eq!(seconds("expect = 'resolved'\nhost_series = ['*']"), 15);
        assert_eq!(seconds("expect = 'asked'\napprove = false"), 15);
        assert_eq!(seconds("expect = 'nothing'"), 15);
    }
}
