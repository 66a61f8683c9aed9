//! Preprocesses raw samples: converts counters to rates, and detects gaps and clock changes.

use super::state::{MAX_MEASURE, are_within};
use hale_model::{SeriesKind, Timestamp};
use serde::{Deserialize, Serialize};

/// Larger values are rejected as implausible, and because their squares could overflow.
const MAX_SAMPLE: f64 = 1e30;
/// A larger step back means that the clock was set. A smaller one is an out-of-order sample.
const MAX_REORDER_MS: i64 = 120_000;

/// A value that is ready for scoring.
#[derive(Debug, Clone, Copy)]
pub(super) struct Accepted {
    pub(super) value: f64,
    /// Seconds since the previous sample.
    pub(super) elapsed_s: f64,
    pub(super) after_a_gap: bool,
    pub(super) clock_set_back: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Input {
    seen: u32,
    last_ms: i64,
    step_s: f64,
    age_s: f64,
    count: f64,
    fell: bool,
    /// The part of the age that was inherited from peers, in hours.
    inherited_h: u16,
}

impl Input {
    /// Creates a state without samples that has an inherited age.
    pub(super) fn inherited(age_s: f64) -> Self {
        Self {
            age_s,
            // A non-zero value marks the baseline as inherited.
            inherited_h: (age_s / 3600.0).clamp(1.0, u16::MAX.into()) as u16,
            ..Self::default()
        }
    }

    pub(super) fn take(&mut self, kind: SeriesKind, raw: f64, at: Timestamp) -> Option<Accepted> {
        if !raw.is_finite() || raw.abs() > MAX_SAMPLE {
            return None;
        }
        let first = self.seen == 0;
        let elapsed_ms = at.as_millis().saturating_sub(self.last_ms);
        let clock_set_back = !first && elapsed_ms < -MAX_REORDER_MS;
        if !first && elapsed_ms <= 0 && !clock_set_back {
            return None;
        }
        let elapsed_s = if first || clock_set_back {
            0.0
        } else {
            elapsed_ms as f64 / 1000.0
        };
        let after_a_gap = elapsed_s > (5.0 * self.step_s).max(600.0) && self.seen > 1;
        if elapsed_s > 0.0 && !after_a_gap {
            let alpha = if self.seen < 8 { 0.5 } else { 0.02 };
            self.step_s = if self.seen == 1 {
                elapsed_s
            } else {
                self.step_s + (elapsed_s - self.step_s) * alpha
            };
        }
        self.seen = self.seen.saturating_add(1);
        self.last_ms = at.as_millis();
        self.age_s += elapsed_s.min(3600.0);
        let value = match kind {
            SeriesKind::Gauge => Some(raw),
            SeriesKind::Counter => {
                let increase = raw - self.count;
                self.count = raw;
                // A decrease is a counter reset, which another often follows. A rate that is
                // averaged over a gap is meaningless.
                let is_reset = increase < 0.0;
                let usable = !first && !is_reset && !self.fell && elapsed_s > 0.0 && !after_a_gap;
                self.fell = is_reset;
                let rate = usable.then(|| increase / elapsed_s);
                rate.filter(|r| r.abs() <= MAX_SAMPLE)
            }
        }?;
        Some(Accepted {
            value,
            elapsed_s,
            after_a_gap,
            clock_set_back,
        })
    }

    pub(super) fn last_at(&self) -> Timestamp {
        Timestamp::from_millis(self.last_ms)
    }

    pub(super) fn step_s(&self) -> f64 {
        self.step_s
    }

    /// Returns the observed time in seconds. A gap counts as at most 1 hour.
    pub(super) fn age_s(&self) -> f64 {
        self.age_s
    }

    /// Returns the inherited part of the age in seconds.
    pub(super) fn inherited_s(&self) -> f64 {
        3600.0 * f64::from(self.inherited_h)
    }

    pub(super) fn is_valid(&self) -> bool {
        are_within(MAX_MEASURE, &[self.step_s, self.age_s])
            && are_within(MAX_SAMPLE, [&self.count])
            && self.step_s >= 0.0
            && self.age_s >= 0.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(input: &mut Input, kind: SeriesKind, s: i64, x: f64) -> Option<f64> {
        input
            .take(kind, x, Timestamp::from_secs(s))
            .map(|t| t.value)
    }

    #[test]
    fn a_counter_yields_a_rate_except_around_a_reset() {
        let mut input = Input::default();
        let mut rate = |s, x| take(&mut input, SeriesKind::Counter, s, x);
        assert_eq!(rate(0, 100.0), None);
        assert_eq!(rate(10, 150.0), Some(5.0));
        assert_eq!(rate(20, 3.0), None);
        assert_eq!(rate(30, 5.0), None, "it may have been reset again");
        assert_eq!(rate(40, 25.0), Some(2.0));
        assert_eq!(rate(100_000, 1e6), None, "there is no rate across a gap");
    }

    #[test]
    fn non_finite_and_out_of_order_samples_are_dropped() {
        let mut input = Input::default();
        let mut value = |s, x| take(&mut input, SeriesKind::Gauge, s, x);
        assert_eq!(value(100, 1.0), Some(1.0));
        for bad in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 1e300] {
            assert_eq!(value(110, bad), None);
        }
        assert_eq!(value(100, 2.0), None);
        assert_eq!(value(70, 2.0), None);
        assert_eq!(value(101, 2.0), Some(2.0));
    }

    #[test]
    fn a_clock_that_was_set_back_is_detected() {
        let mut input = Input::default();
        take(&mut input, SeriesKind::Gauge, 100_000, 1.0);
        let accepted = input
            .take(SeriesKind::Gauge, 1.0, Timestamp::from_secs(5))
            .unwrap();
        assert!(accepted.clock_set_back && accepted.elapsed_s == 0.0);
    }
}
