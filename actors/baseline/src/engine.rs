//! The baseline of one series: a streaming model of fixed size that scores a sample in constant
//! time.
//!
//! It models the distribution of recent days (`values`), the range and centre at each time of the
//! week (`season`), and the recent level. A sample's distance from the expected value is measured
//! in spreads. A spread is at least the learned noise, the series' step size, a fraction of its
//! range and, while the series is young, a large fraction of its observed span.
//!
//! Samples are learned after a delay (`pending`), and anomalous ones only once they persist or
//! follow a schedule (`excursion`).
//!
//! Each sample also gets an anomaly score (`surprise`), which replaces the distance if it
//! corresponds to more spreads, and a burst score (`burst`), which finds short faults within the
//! normal range.

mod array;
mod burst;
mod excursion;
mod input;
mod learning;
mod measured;
mod merge;
mod normal;
mod pending;
mod properties;
mod schedule;
mod scoring;
mod season;
mod state;
mod surprise;
mod trend;
mod values;

pub use burst::Burst;
pub use measured::{Measured, Phase, toward_harm};
pub use state::STATE_VERSION;
pub use surprise::{Profile, Views, as_sigma};

use crate::moment::Moment;
use hale_model::{Reading, Sample, SeriesKind, Timestamp};
use properties::Properties;
use schedule::Allowance;
use scoring::Position;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The number of samples that must be learned before any is scored.
pub const LEAST_SAMPLES: u64 = 5;
/// A younger series has too little history to say what is normal near its limit.
pub const SHORT_HISTORY_S: u64 = 86_400;
const CRITICAL_SIGMA: f64 = 5.0;
/// The upper limit of sigma.
pub const MAX_SIGMA: f64 = 1000.0;
/// Samples at this distance, the warning threshold, are withheld from learning.
const ANOMALOUS_SIGMA: f64 = 3.0;

/// The learned normal behavior of one series.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Baseline {
    half_life_s: f64,
    input: input::Input,
    values: values::Values,
    season: season::Season,
    pending: pending::Pending,
    trend: trend::Trend,
    learning: learning::Learning,
    surprise: surprise::Surprise,
    /// Stored after the other fields; see `state`.
    #[serde(skip)]
    movement: burst::Movement,
    #[serde(skip)]
    excursions: excursion::Excursions,
}

impl Baseline {
    /// Creates an empty baseline. A sample as old as `window` has a quarter of a new one's weight.
    pub fn new(window: Duration) -> Self {
        Self {
            half_life_s: (window.as_secs_f64() / 2.0).max(3600.0),
            input: input::Input::default(),
            values: values::Values::new(),
            season: season::Season::new(),
            pending: pending::Pending::default(),
            trend: trend::Trend::default(),
            learning: learning::Learning::new(),
            surprise: surprise::Surprise::new(),
            movement: burst::Movement::default(),
            excursions: excursion::Excursions::default(),
        }
    }

    /// Sets the learning window.
    pub fn set_window(&mut self, window: Duration) {
        self.half_life_s = (window.as_secs_f64() / 2.0).max(3600.0);
    }

    /// Sets the weighting of the anomaly score.
    pub fn set_profile(&mut self, profile: Profile) {
        self.surprise.profile = profile;
    }

    /// Returns the weighting of the anomaly score.
    pub fn profile(&self) -> Profile {
        self.surprise.profile
    }

    /// Scores a sample and learns it. Returns `None` for a non-finite value, an out-of-order
    /// sample, and a counter's first value or reset.
    pub fn observe(&mut self, sample: &Sample, now: Moment) -> Option<Reading> {
        self.measure(sample, now).map(|m| m.reading(sample))
    }

    /// Like [`Baseline::observe`], but omits the series' name and does not allocate.
    pub fn measure(&mut self, sample: &Sample, now: Moment) -> Option<Measured> {
        let properties = Properties::of(sample);
        // An outside counter was read at its sender's times, so only its source knows the rate.
        let accepted = match sample.is_external {
            true => self
                .input
                .take(SeriesKind::Gauge, sample.reading()?, now.at),
            false => self.input.take(sample.kind, sample.value, now.at),
        }?;
        self.advance_time(&accepted, now);
        let usual = self.usual(now);
        let position = Position {
            y: self.values.scale.of(accepted.value),
            usual,
        };
        let plain = self.score(accepted.value, &position, &properties, None, now);
        let [allowance, opposite] = self.allowances(&plain, &properties, now);
        let scored = match allowance {
            Some(_) => self.score(accepted.value, &position, &properties, allowance, now),
            None => plain,
        };
        let mut measured = scored;
        let views = self.views(&accepted, &position, &measured, &properties, now);
        // The start and the end of a job are both steps, and neither is a surprise.
        if allowance.or(opposite).is_none() || scored.sigma.abs() >= ANOMALOUS_SIGMA {
            measured.add(views, self.surprise.profile);
        }
        let (step_s, is_excluded) = (self.input.step_s(), self.learning.is_excluded(now.at));
        let movement = &mut self.movement;
        let burst = movement.measure(&measured, &accepted, &properties, step_s, is_excluded);
        let is_allowed = allowance.is_some() && (scored.low..=scored.high).contains(&scored.value);
        if self.profile() == Profile::Balanced && measured.phase != Phase::Starting && !is_allowed {
            measured.burst = burst;
        }
        let seen = excursion::Observation {
            plain: &plain,
            allowance,
            is_remarkable: measured.surprise >= 1.0 || burst.score >= 1.0 && burst.is_leaving,
            is_excluded,
            elapsed_s: accepted.elapsed_s,
        };
        measured.held_back = !self.learn(&scored, &seen, &properties, now);
        Some(measured)
    }

    /// Returns the allowances in the direction of a sample and in the opposite one.
    fn allowances(
        &self,
        plain: &Measured,
        properties: &Properties,
        now: Moment,
    ) -> [Option<Allowance>; 2] {
        if self.profile() == Profile::Novelty || properties.is_harmful(plain.value) {
            return [None; 2];
        }
        let is_above = plain.value >= plain.baseline.expected;
        [is_above, !is_above].map(|is_above| self.excursions.allowance(now, is_above))
    }

    /// Excludes a period, such as an incident or a remediation, from learning. Its pending samples
    /// are discarded. Its future samples, up to a day ahead, are scored but not learned.
    pub fn exclude(&mut self, from: Timestamp, until: Timestamp) {
        self.pending
            .forget_since(from.as_millis(), until.as_millis());
        self.surprise.forget_fresh(from.as_millis());
        self.movement.exclude(from.as_millis(), until.as_millis());
        self.learning
            .exclude_until(until.min(self.input.last_at().plus(Duration::from_secs(86_400))));
    }

    /// Returns the time of the latest sample.
    pub fn last_at(&self) -> Timestamp {
        self.input.last_at()
    }

    /// Returns whether the baseline was seeded from peers.
    pub fn is_inherited(&self) -> bool {
        self.input.inherited_s() > 0.0
    }

    /// Returns how long the series has been observed on this host.
    pub fn own_age(&self) -> Duration {
        let own_s = self.input.age_s() - self.input.inherited_s();
        Duration::from_secs_f64(own_s.clamp(0.0, 1e12))
    }

    /// Returns how long the series has been observed. A gap counts as at most 1 hour.
    pub fn age(&self) -> Duration {
        Duration::from_secs_f64(self.input.age_s().clamp(0.0, 1e12))
    }

    /// Returns the typical interval between samples.
    pub fn step(&self) -> Duration {
        Duration::from_secs_f64(self.input.step_s().clamp(0.0, 1e6))
    }

    fn usual(&mut self, now: Moment) -> Option<season::Usual> {
        let scale = self.values.has_grid().then_some(self.values.scale)?;
        self.season.usual(scale, now)
    }

    fn advance_time(&mut self, accepted: &input::Accepted, now: Moment) {
        if accepted.clock_set_back {
            self.pending = pending::Pending::default();
            self.learning.clock_set_back();
            self.excursions.discard();
        }
        if let Some(sigma) = self.excursions.expire(now, self.input.step_s()) {
            self.learning.calibrate(sigma);
        }
        if accepted.after_a_gap || accepted.clock_set_back {
            self.trend.restart();
            self.surprise.restart();
        }
        // Cap the decay, so that a clock jump of months does not erase the baseline.
        self.values
            .decay(accepted.elapsed_s.min(7.0 * 86_400.0) / self.half_life_s);
        if self.learning.rotate_day(now.day(), accepted.elapsed_s) {
            self.surprise.rotate_day();
            self.excursions.rotate_day();
            let before = self.values.scale;
            if self.values.has_grid() && self.values.refit() {
                self.rescale(before);
            }
        }
        self.trend
            .push(now.at.as_millis(), accepted.value, self.input.step_s());
    }

    /// Converts all quantized data to the current scale of the values.
    fn rescale(&mut self, from: values::Scale) {
        self.season.rescale(from, self.values.scale);
        self.surprise.rescale(from, self.values.scale);
    }
}

#[cfg(test)]
mod tests;
