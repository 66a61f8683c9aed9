//! The result of comparing a sample with its baseline.

use super::{Burst, CRITICAL_SIGMA, MAX_SIGMA, Profile, Views, as_sigma};
use hale_model::{BaselineStats, Harm, Reading, Sample, Timestamp};
use serde::{Deserialize, Serialize};

/// The anomaly score alone causes at most a warning, because a volatile series often sets a new
/// maximum. The cap is lifted for 2 consecutive unprecedented values after a week of history.
const MAX_SURPRISE_SIGMA: f64 = 4.9;
const MATURE_AGE_S: u64 = 7 * 86_400;

/// The maturity of a baseline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// There are too few samples for scoring.
    Starting,
    /// Samples are scored against all values so far, with wide margins.
    Learning,
    /// Samples are scored against the same time of the week.
    Seasonal,
}

impl Phase {
    /// Returns the name used in responses.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Learning => "learning",
            Self::Seasonal => "seasonal",
        }
    }
}

/// A sample compared with its baseline. It is cheap to copy; [`Measured::reading`] adds the series.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// The time of the sample.
    pub at: Timestamp,
    /// The scored value. For a counter, this is its rate per second.
    pub value: f64,
    /// The baseline's statistics.
    pub baseline: BaselineStats,
    /// The lower end of the normal range.
    pub low: f64,
    /// The upper end of the normal range.
    pub high: f64,
    /// The signed distance from the expected value, in spreads. The anomaly score replaces it if
    /// that corresponds to more spreads ([`as_sigma`]).
    pub sigma: f64,
    /// The distance in spreads, regardless of the anomaly score.
    pub distance: f64,
    /// The anomaly score: 1 is a warning and 3 is critical.
    pub surprise: f64,
    /// The fraction of learned values that are at least this extreme.
    pub tail_probability: f64,
    /// The slope, in the series' unit per hour.
    pub trend_per_hour: f64,
    /// Seconds until a clear trend reaches the limit.
    pub seconds_to_limit: Option<f64>,
    /// The components of the anomaly score.
    pub views: Views,
    /// How far the series has just moved. It is 0 in the profile `novelty`.
    pub burst: Burst,
    /// The baseline's maturity.
    pub phase: Phase,
    /// Whether the sample was withheld from learning, as anomalous or in an excluded period.
    pub held_back: bool,
}

impl Measured {
    pub(super) fn add(&mut self, views: Views, profile: Profile) {
        self.views = views;
        self.surprise = profile.surprise(&views, self.distance);
        let cap = if views.is_unheard_of && self.baseline.age_seconds >= MATURE_AGE_S {
            MAX_SIGMA
        } else {
            MAX_SURPRISE_SIGMA
        };
        let size = if self.surprise.is_finite() {
            as_sigma(self.surprise).min(cap)
        } else {
            0.0
        };
        if size > self.sigma.abs() && self.phase != Phase::Starting {
            self.set_sigma(size.copysign(self.value - self.baseline.expected));
        }
    }

    /// Sets sigma and adjusts the spread to keep `value = expected + sigma * spread`. A value that
    /// equals the expected one keeps a sigma of 0, whatever its anomaly score.
    fn set_sigma(&mut self, sigma: f64) {
        let spread = (self.value - self.baseline.expected).abs() / sigma.abs();
        if sigma == 0.0 {
            self.sigma = 0.0;
        } else if spread.is_normal() {
            self.sigma = sigma;
            self.baseline.spread = spread;
        }
    }

    /// Resets sigma to the plain distance, unless a second metric corroborates the anomaly score.
    /// A critical score rests on 2 unprecedented values, and the profile `novelty` is for isolated
    /// series, so neither needs one.
    pub fn counted(mut self, profile: Profile, is_corroborated: bool) -> Self {
        let needs_witness = profile == Profile::Balanced && self.sigma.abs() < CRITICAL_SIGMA;
        if needs_witness && !is_corroborated && self.sigma != self.distance {
            self.set_sigma(self.distance);
        }
        self
    }

    /// Combines the measurement with the series' name and properties.
    pub fn reading(&self, sample: &Sample) -> Reading {
        Reading {
            series: sample.series.clone(),
            service: sample.service.clone(),
            at: self.at,
            value: self.value,
            baseline: self.baseline,
            sigma: self.sigma,
            tail_probability: self.tail_probability,
            trend_per_hour: self.trend_per_hour,
            seconds_to_limit: self.seconds_to_limit,
            bounds: sample.bounds,
            harm: sample.harm,
        }
    }
}

/// Returns the deviation in the unhealthy direction, or 0 if sigma points the other way.
pub fn toward_harm(sigma: f64, harm: Harm) -> f64 {
    match harm {
        Harm::High => sigma.max(0.0),
        Harm::Low => (-sigma).max(0.0),
        Harm::Both => sigma.abs(),
        Harm::Neither => 0.0,
    }
}
