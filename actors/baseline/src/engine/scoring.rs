//! Scores a sample: its normal range, its distance in spreads and its anomaly score.

use super::normal::{Normal, distance};
use super::schedule::Allowance;
use super::{
    Baseline, Burst, CRITICAL_SIGMA, LEAST_SAMPLES, MAX_SIGMA, Measured, Phase, Properties,
    SHORT_HISTORY_S, Views, input, season, surprise,
};
use crate::moment::Moment;
use hale_model::{BaselineStats, Harm, SeriesKind};

/// A disk that was below the first percentage and reaches the second needs no history to be a fault.
const FILLED_UP_PERCENT: (f64, f64) = (85.0, 90.0);
/// A limit that is further away than this is not reported.
const MAX_ETA_S: f64 = 30.0 * 86_400.0;

/// A sample's position in the model.
pub(super) struct Position {
    /// Its coordinate on the scale of the values.
    pub(super) y: f64,
    /// The normal range at its time of the week.
    pub(super) usual: Option<season::Usual>,
}

impl Baseline {
    pub(super) fn score(
        &mut self,
        value: f64,
        position: &Position,
        properties: &Properties,
        allowance: Option<Allowance>,
        now: Moment,
    ) -> Measured {
        let starting = self.values.learned < LEAST_SAMPLES;
        let mut normal = self.normal(value, position.usual, properties);
        if let Some(allowance) = allowance {
            normal.allow(value, allowance, properties.bounds);
        }
        let d = value - normal.expected;
        let reach = if d >= 0.0 {
            normal.high - normal.expected
        } else {
            normal.expected - normal.low
        };
        let raw = distance(d.abs(), reach, normal.unit);
        let damping = self.learning.damping(d >= 0.0);

        // A young baseline learns a gradual rise, and widens its spread with it. The full disk would
        // then be normal, and never be reported.
        let has_filled_up = properties.is_disk_usage
            && self.input.age_s() < SHORT_HISTORY_S as f64
            && normal.low < FILLED_UP_PERCENT.0
            && value >= FILLED_UP_PERCENT.1.max(normal.expected);
        let size = match (has_filled_up, starting) {
            (true, true) => CRITICAL_SIGMA,
            (true, false) => (raw * damping).clamp(CRITICAL_SIGMA, MAX_SIGMA),
            (false, _) => (raw * damping).min(MAX_SIGMA),
        };
        let sigma = if starting && !has_filled_up {
            0.0
        } else {
            size.copysign(d)
        };

        // Choose the spread so that `value = expected + sigma * spread`.
        let spread = if size > 1e-9 && d != 0.0 {
            d.abs() / size
        } else {
            normal.unit.max(reach / 2.0) / damping
        };
        Measured {
            at: now.at,
            value,
            baseline: self.stats(normal.expected, spread),
            low: normal.low,
            high: normal.high,
            sigma,
            distance: sigma,
            tail_probability: self.values.tail(value, position.y, d >= 0.0),
            trend_per_hour: self.trend.line.slope * 3600.0,
            seconds_to_limit: self.seconds_to_limit(value, properties, normal.unit),
            surprise: 0.0,
            views: Views::default(),
            burst: Burst::default(),
            phase: match (starting, position.usual.is_some()) {
                (true, _) => Phase::Starting,
                (_, false) => Phase::Learning,
                (_, true) => Phase::Seasonal,
            },
            held_back: false,
        }
    }

    pub(super) fn views(
        &mut self,
        accepted: &input::Accepted,
        position: &Position,
        measured: &Measured,
        properties: &Properties,
        now: Moment,
    ) -> Views {
        let value = accepted.value;
        if !self.values.has_grid() {
            return Views::default();
        }
        let q = &self.values.quantiles;
        let steps = if self.values.finest < f64::MAX {
            2.0 * self.values.finest
        } else {
            0.0
        };
        let floor = (0.005 * q.p50.abs() + steps)
            .max(0.01 * properties.range())
            .max(properties.grain);
        let span = q.span();
        let (gap, is_below) = self
            .surprise
            .distance(self.values.scale, value, position.y)
            .unwrap_or((0.0, false));
        let sparse = if gap > 0.0 {
            let nearest = if is_below { value - gap } else { value + gap };
            self.values.sparse(nearest, is_below)
        } else {
            0.0
        };
        // Use the reported range, which follows a permanent level shift.
        let outside = |_| (value - measured.high).max(measured.low - value).max(0.0);
        let outside = position.usual.map(outside);
        let should_learn = !self.learning.is_excluded(now.at);
        let seen = surprise::Observation {
            value,
            expected: measured.baseline.expected,
            span,
            floor,
            outside,
            sparse,
            age_s: self.input.age_s(),
        };
        let rare = if is_below { sparse } else { q.high - q.p99 };
        let mut views = self
            .surprise
            .score(&seen, gap, accepted.elapsed_s, should_learn);
        let is_far = gap > rare.max(floor);
        let was_far = std::mem::replace(&mut self.surprise.was_far, is_far);
        views.is_unheard_of = is_far && was_far;
        if should_learn {
            self.surprise.learn(position.y, now.at.as_millis());
        }
        views
    }

    fn stats(&self, expected: f64, spread: f64) -> BaselineStats {
        let q = &self.values.quantiles;
        BaselineStats {
            mean: self.values.mean(),
            stddev: self.values.stddev(),
            p50: q.p50,
            p95: q.p95,
            p99: q.p99,
            expected,
            spread,
            samples: self.values.learned,
            age_seconds: self.input.age_s() as u64,
        }
    }

    fn normal(&self, value: f64, usual: Option<season::Usual>, properties: &Properties) -> Normal {
        let unit = self.unit(value, properties);
        let recent = &self.learning;
        let q = &self.values.quantiles;
        let (expected, low, high) = match usual {
            Some(usual) => {
                // A permanent level shift extends the range. The previous level remains normal.
                let low = usual.low + recent.shift.min(0.0);
                let high = usual.high + recent.shift.max(0.0);
                ((usual.expected + recent.shift).clamp(low, high), low, high)
            }
            None if self.values.learned == 0 => (value, value, value),
            None => (
                recent.level,
                q.low.min(recent.level),
                q.high.max(recent.level),
            ),
        };
        Normal {
            expected,
            low,
            high,
            unit,
        }
    }

    /// Returns the minimum size of a spread, in the series' unit.
    fn unit(&self, value: f64, properties: &Properties) -> f64 {
        let q = &self.values.quantiles;
        let age_s = self.input.age_s();
        // These margins shrink with age: both start at 1, and are 0.13 and 0.26 after an hour, and
        // 0.01 and 0.05 after a week.
        let young = 60.0 / (60.0 + age_s);
        let (young, long_young) = (young.sqrt(), young.cbrt());
        let few = 1.0 + 3.0 / (self.values.learned.max(1) as f64);
        let median = q.p50.abs();
        let span = q.span();
        let moved = self.values.finest < f64::MAX;

        let noise = self.learning.noise() * (1.1 + 2.0 * long_young);
        let of_span = span * (0.03 + 1.6 * long_young) * few;
        // With a heavy tail, the next extreme may be as far out again.
        let tail = if value > q.p50 { q.high - q.p99 } else { 0.0 };
        let of_median = median * (0.005 + 0.045 * young);
        let of_range = properties.range() * (0.01 + 0.085 * young);
        let steps = if moved { 2.0 * self.values.finest } else { 0.0 };
        // The longer a series has been constant, the smaller a change that counts.
        let grain = if moved || properties.bounds.is_some() || properties.harm == Harm::Low {
            0.0
        } else {
            self.grain(value, properties) * (0.15 + 10.0 * young)
        };
        // A counter that starts counting usually indicates a service that is starting.
        let starting_counter = match properties.kind {
            SeriesKind::Counter => 0.34 * long_young * (value - q.p50).abs(),
            SeriesKind::Gauge => 0.0,
        };
        [
            noise,
            of_span,
            tail,
            of_median,
            of_range,
            steps,
            grain,
            starting_counter,
            properties.grain,
            1e-12 * value.abs(),
        ]
        .into_iter()
        .fold(1e-9, f64::max)
    }

    /// Estimates the series' resolution: 1 event per interval, or its last decimal place.
    fn grain(&self, value: f64, properties: &Properties) -> f64 {
        if properties.kind == SeriesKind::Counter {
            return 1.0 / self.input.step_s().max(0.05);
        }
        let whole = |x: f64| (x - x.round()).abs() < 1e-6;
        [1.0, 0.1, 0.01, 0.001, 1e-4, 1e-5]
            .into_iter()
            .find(|g| whole(value / g) && whole(self.values.quantiles.p50 / g))
            .unwrap_or(1e-6)
    }

    fn seconds_to_limit(&self, value: f64, properties: &Properties, unit: f64) -> Option<f64> {
        let (bounds, line) = (properties.bounds?, self.trend.line);
        let left = match (properties.harm, line.slope > 0.0) {
            (Harm::High | Harm::Both, true) => bounds.max - value,
            (Harm::Low, false) => bounds.min - value,
            _ => return None,
        };
        // The line must explain most of the variance and rise by more than the noise.
        let is_clear = line.fit >= 0.8 && line.rise.abs() >= unit.min(0.02 * properties.range());
        let eta_s = (left / line.slope).max(0.0);
        (is_clear && eta_s.is_finite() && eta_s <= MAX_ETA_S).then_some(eta_s)
    }
}
