//! Compares the failures that a proxy and its upstream log. No I/O.
//!
//! A proxy also sends errors of its own, such as a maintenance page, which its upstream never sees.
//! The upstream, in turn, sees all the proxy's clients as one.

use super::TTL;
use std::time::{Duration, Instant};

/// The two logs are read one after the other, and may be buffered.
const MAX_LAG: Duration = Duration::from_secs(5);

/// The failures that a service's own logs showed in the latest polls.
#[derive(Debug, Default)]
pub(super) struct Failures(Vec<(Instant, f64)>);

impl Failures {
    pub(super) fn record(&mut self, at: Instant, count: f64) {
        self.0.retain(|(earlier, _)| at - *earlier < TTL + MAX_LAG);
        self.0.push((at, count));
    }

    fn within(&self, now: Instant, period: Duration) -> f64 {
        let recent = self.0.iter().filter(|(at, _)| now - *at < period);
        recent.map(|(_, count)| count).sum()
    }

    /// Returns whether another log shows at least half of these failures, if there are any.
    pub(super) fn are_in(&self, other: &Self, now: Instant) -> Option<bool> {
        let own = self.within(now, TTL);
        (own > 0.0).then(|| 2.0 * other.within(now, TTL + MAX_LAG) >= own)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_occasional_error_of_the_upstream_does_not_explain_those_of_its_proxy() {
        let origin = Instant::now();
        for (of_proxy, of_upstream, expected) in [
            (4.0, 4.0, Some(true)),
            (4.0, 0.0, Some(false)),
            (4.0, 0.5, Some(false)),
            (0.0, 4.0, None),
        ] {
            let mut proxy = Failures::default();
            let mut upstream = Failures::default();
            let at = |second| origin + Duration::from_secs(second);
            for second in (0..40).step_by(2) {
                proxy.record(at(second), of_proxy);
                upstream.record(at(second), of_upstream);
            }
            assert_eq!(proxy.are_in(&upstream, at(40)), expected);
        }
    }
}
