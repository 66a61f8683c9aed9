//! Estimates how slow this node and its network are. A slow node cannot tell a late response from a
//! missing one, so it waits longer before it suspects others (Lifeguard: Dadgar, Phillips, Currey
//! 2018, "local health aware probe").

use std::time::Duration;

/// The largest factor by which timeouts are lengthened, as in Lifeguard.
const MAX_FACTOR: u32 = 8;
/// The estimate halves in this time without a further delay.
const HALF_LIFE: Duration = Duration::from_secs(10);

/// The longest recent delay.
#[derive(Debug)]
pub(crate) struct Health {
    /// The delay that adds 1 to the factor.
    unit: Duration,
    peak: Duration,
    peak_at: Duration,
}

impl Health {
    pub(crate) const fn new(unit: Duration) -> Self {
        Self {
            unit,
            peak: Duration::ZERO,
            peak_at: Duration::ZERO,
        }
    }

    fn delay(&self, now: Duration) -> Duration {
        let halvings = now.saturating_sub(self.peak_at).div_duration_f64(HALF_LIFE);
        self.peak.mul_f64(0.5_f64.powf(halvings))
    }

    /// Records how late a timer fired, or how long an acknowledgement took.
    pub(crate) fn observe(&mut self, now: Duration, delay: Duration) {
        if delay > self.delay(now) {
            self.peak = delay.min(self.unit * (MAX_FACTOR - 1));
            self.peak_at = now;
        }
    }

    /// Records a sign of a delay that cannot be measured, such as a peer's suspicion of this node.
    pub(crate) fn penalize(&mut self, now: Duration) {
        self.observe(now, self.delay(now) + self.unit);
    }

    /// Returns the factor for all timeouts, from 1 to [`MAX_FACTOR`].
    pub(crate) fn factor(&self, now: Duration) -> f64 {
        let unit = self.unit.max(Duration::from_nanos(1));
        1.0 + self.delay(now).div_duration_f64(unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_factor_follows_the_longest_delay_up_to_a_limit_and_decays() {
        let (ms, mut health) = (
            Duration::from_millis,
            Health::new(Duration::from_millis(300)),
        );
        let factor = |health: &Health, at| (health.factor(ms(at)) * 10.0).round() as u32;
        assert_eq!(factor(&health, 0), 10);
        health.observe(ms(0), ms(600));
        health.observe(ms(0), ms(5));
        assert_eq!((factor(&health, 0), factor(&health, 10_000)), (30, 20));
        health.penalize(ms(10_000));
        assert_eq!(factor(&health, 10_000), 30);
        health.observe(ms(10_000), ms(3_600_000));
        assert_eq!(
            (factor(&health, 10_000), factor(&health, 100_000)),
            (80, 10)
        );
    }
}
