//! Turns readings into anomalies, using severity, persistence, hysteresis and the time to a limit.
//!
//! | Severity | Raised after |
//! | --- | --- |
//! | critical | 1 reading; for a young series 2 of 3, unless it is at its worst (down or full) |
//! | warning | 2 of 3 readings |
//! | info | 3 consecutive readings |
//! | warning, for a burst | the reading after 1 with a high burst score |
//!
//! A sample may also require a minimum duration, which does not apply to a burst. An anomaly stays
//! active until several readings have been clearly normal, and that number grows if the series flaps.

mod burst;

use crate::config::Sensitivity;
use crate::engine::{Measured, SHORT_HISTORY_S, toward_harm};
use hale_model::{Anomaly, Bounds, Harm, Reading, Sample, Severity, Timestamp};
use std::time::Duration;

/// A trend that reaches its limit within this time is a warning, and within a third of it critical.
pub const ETA_HORIZON_S: f64 = 6.0 * 3600.0;
const MAX_URGENCY: f64 = 10.0;
/// The minimum deviation at which a trend counts.
const HIGH_SIGMA: f64 = 3.0;
/// The lower minimum for a series with little history whose limit is minutes away.
const RISING_SIGMA: f64 = 1.0;
const IMMINENT_ETA_S: f64 = 600.0;
/// A series younger than this needs a second reading to confirm a critical one.
const MIN_TRUSTED_AGE_S: u64 = 300;
/// Readings below this share of the threshold are clearly normal.
const CLEAR_RATIO: f64 = 2.0 / 3.0;
const READINGS_TO_CLEAR: u32 = 3;
const MAX_FLAPS: u32 = 4;
/// The tolerance for the timing of collection cycles.
const JITTER: Duration = Duration::from_secs(1);
const FLAP_WINDOW: Duration = Duration::from_secs(3600);
/// A series is stale once it has missed this many intervals, and at least a minute.
const MAX_MISSED_INTERVALS: u32 = 10;
const MIN_STALE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the time without samples after which the state of a series with this interval is stale.
pub fn stale_timeout(step: Duration) -> Duration {
    (step * MAX_MISSED_INTERVALS).max(MIN_STALE_TIMEOUT)
}

/// Decides whether one series is anomalous, on a node and in a replay.
#[derive(Debug, Clone, Default)]
pub struct Detector {
    deviation: AlertState,
    burst: Option<Box<burst::Ongoing>>,
}

impl Detector {
    /// Takes the next reading. That of an extra cycle is not learned and follows an unusually short
    /// interval, so it neither starts nor ends a burst.
    pub fn observe(
        &mut self,
        measured: &Measured,
        sample: &Sample,
        sensitivity: Sensitivity,
        is_extra: bool,
    ) {
        let (eta_s, age_s) = (measured.seconds_to_limit, measured.baseline.age_seconds);
        if score(measured.sigma, sample.harm, eta_s, age_s) >= 2.0 || !self.deviation.is_idle() {
            let (reading, state) = (measured.reading(sample), &mut self.deviation);
            let min_duration = Duration::from_secs(sample.lasts_seconds.into());
            judge(&reading, sensitivity, min_duration, state);
        }
        let is_severe = |a: &Anomaly| a.severity >= Severity::Warning;
        if sensitivity == Sensitivity::Low
            || self.deviation.active.as_deref().is_some_and(is_severe)
        {
            self.burst = None;
        } else if !is_extra {
            self.follow_burst(measured, sample);
        }
    }

    fn follow_burst(&mut self, measured: &Measured, sample: &Sample) {
        if self.burst.is_some() {
            self.burst.take_if(|burst| !burst.advance(measured, sample));
        } else if burst::is_burst(measured, sample) {
            self.burst = Some(Box::new(burst::Ongoing::new(measured, sample)));
        }
    }

    /// Returns the active anomaly.
    pub fn active(&self) -> Option<&Anomaly> {
        let burst = self.burst.as_ref().and_then(|burst| burst.warning());
        burst.or(self.deviation.active.as_deref())
    }

    /// Clears the active anomaly, and returns whether there was one.
    pub fn clear(&mut self, at: Timestamp) -> bool {
        let was_active = self.active().is_some();
        self.burst = None;
        self.deviation.clear(at);
        was_active
    }

    /// Discards unconfirmed readings after a gap in the samples, because they are stale.
    pub fn after_silence(&mut self) {
        self.burst.take_if(|burst| burst.warning().is_none());
        if self.deviation.active.is_none() {
            (self.deviation.exceeded, self.deviation.since) = ([0; 3], None);
        }
    }
}

/// The state of a series' deviation from its normal range.
#[derive(Debug, Clone, Default)]
struct AlertState {
    /// For info, warning and critical, which recent readings reached that level. The lowest bit is
    /// the latest reading.
    exceeded: [u8; 3],
    /// When readings first exceeded the threshold.
    since: Option<Timestamp>,
    active: Option<Box<Anomaly>>,
    normal_readings: u32,
    flaps: u32,
    cleared_at: Option<Timestamp>,
}

impl AlertState {
    fn clear(&mut self, at: Timestamp) {
        self.exceeded = [0; 3];
        (self.since, self.normal_readings) = (None, 0);
        if self.active.take().is_some() {
            self.cleared_at = Some(at);
        }
    }

    /// Returns whether all recent readings were normal, so that another normal one has no effect.
    fn is_idle(&self) -> bool {
        self.active.is_none() && self.since.is_none() && self.exceeded == [0; 3]
    }

    fn persistent(&self, is_trusted: bool) -> Option<Severity> {
        let last = |level: usize, n: u32| (self.exceeded[level] & ((1 << n) - 1)).count_ones();
        let now = |level: usize| self.exceeded[level] & 1 == 1;
        if now(2) && (is_trusted || last(2, 3) >= 2) {
            Some(Severity::Critical)
        } else if now(1) && last(1, 3) >= 2 {
            Some(Severity::Warning)
        } else if last(0, 3) == 3 {
            Some(Severity::Info)
        } else {
            None
        }
    }

    fn raise(&mut self, reading: &Reading, severity: Severity) {
        if self.active.is_none() {
            let is_flapping = self
                .cleared_at
                .is_some_and(|t| reading.at.since(t) < FLAP_WINDOW);
            self.flaps = if is_flapping {
                (self.flaps + 1).min(MAX_FLAPS)
            } else {
                0
            };
        }
        let first = (severity, self.since.unwrap_or(reading.at));
        let active = self.active.as_ref();
        let (severity, since) = active.map_or(first, |a| (a.severity.max(severity), a.since));
        self.active = Some(Box::new(Anomaly {
            reading: reading.clone(),
            severity,
            confidence: (reading.sigma.abs() / 5.0).min(1.0),
            since,
            burst: None,
        }));
    }
}

/// Scores a reading in spreads, as the greater of its deviation in the unhealthy direction and the
/// urgency of an approaching limit.
pub fn score(sigma: f64, harm: Harm, seconds_to_limit: Option<f64>, age_seconds: u64) -> f64 {
    let urgency = urgency_sigma(sigma, harm, seconds_to_limit, age_seconds);
    toward_harm(sigma, harm).max(urgency.min(MAX_URGENCY))
}

/// Returns the urgency of an approaching limit on the scale of the anomaly score. It is 0 beyond
/// the horizon, 1 at the horizon, and grows with the inverse square root of the time left.
pub fn urgency(reading: &Reading) -> f64 {
    let age_s = reading.baseline.age_seconds;
    urgency_sigma(reading.sigma, reading.harm, reading.seconds_to_limit, age_s) / 3.0
}

/// Returns the urgency in spreads.
fn urgency_sigma(sigma: f64, harm: Harm, seconds_to_limit: Option<f64>, age_seconds: u64) -> f64 {
    // Only a deviation towards the limit counts.
    let ahead = if harm == Harm::Low { -sigma } else { sigma };
    let is_near = |eta| eta <= IMMINENT_ETA_S && age_seconds < SHORT_HISTORY_S;
    match seconds_to_limit {
        Some(eta)
            if eta <= ETA_HORIZON_S
                && (ahead >= HIGH_SIGMA || (ahead >= RISING_SIGMA && is_near(eta))) =>
        {
            3.0 * (ETA_HORIZON_S / eta.max(60.0)).sqrt()
        }
        _ => 0.0,
    }
}

/// Updates the state with a reading, and returns the series' active anomaly, if any.
///
/// The anomaly carries the latest abnormal reading and the highest severity so far. It is raised
/// only after readings have been abnormal for `min_duration`.
fn judge<'a>(
    reading: &Reading,
    sensitivity: Sensitivity,
    min_duration: Duration,
    state: &'a mut AlertState,
) -> Option<&'a Anomaly> {
    let age_s = reading.baseline.age_seconds;
    let score = score(reading.sigma, reading.harm, reading.seconds_to_limit, age_s);
    let threshold = sensitivity.threshold();
    for (level, minimum) in [2.0, 3.0, 5.0].into_iter().enumerate() {
        let reached = score >= threshold.max(minimum);
        state.exceeded[level] = state.exceeded[level] << 1 | u8::from(reached);
    }
    if score >= threshold {
        state.since.get_or_insert(reading.at);
    } else if state.exceeded[0] & 0b111 == 0 {
        state.since = None;
    }
    let is_twice = state.exceeded[0] & 0b11 == 0b11;
    let is_old_enough = |t: Timestamp| reading.at.since(t) + JITTER >= min_duration;
    let has_lasted = state.active.is_some()
        || min_duration.is_zero()
        || (is_twice && state.since.is_some_and(is_old_enough));
    let is_at_worst = |b: Bounds| b.is_at_worst(reading.value, reading.harm);
    let is_trusted = age_s >= MIN_TRUSTED_AGE_S || reading.bounds.is_some_and(is_at_worst);
    match state.persistent(is_trusted) {
        Some(severity) if score >= threshold && has_lasted => {
            state.normal_readings = 0;
            state.raise(reading, severity);
        }
        _ if state.active.is_some() => track_recovery(reading, score, threshold, state),
        _ => {}
    }
    state.active.as_deref()
}

/// Counts clearly normal readings, and clears the anomaly once there are enough.
fn track_recovery(reading: &Reading, score: f64, threshold: f64, state: &mut AlertState) {
    if score >= threshold {
        let severity = state.active.as_ref().map_or(Severity::Info, |a| a.severity);
        state.normal_readings = 0;
        state.raise(reading, severity);
    } else if score >= threshold * CLEAR_RATIO {
        state.normal_readings = 0;
    } else {
        state.normal_readings += 1;
        if state.normal_readings >= READINGS_TO_CLEAR << state.flaps {
            state.clear(reading.at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::{BaselineStats, SeriesKey};

    fn reading(n: i64, sigma: f64) -> Reading {
        Reading {
            series: SeriesKey::new("m"),
            service: None,
            at: Timestamp::from_secs(n * 30),
            value: sigma,
            baseline: BaselineStats {
                spread: 1.0,
                age_seconds: 1_000_000,
                ..Default::default()
            },
            sigma,
            tail_probability: 0.5,
            trend_per_hour: 0.0,
            seconds_to_limit: None,
            bounds: None,
            harm: Harm::Both,
        }
    }

    /// Returns the active severity after each reading.
    fn severities(sensitivity: Sensitivity, sigmas: &[f64]) -> Vec<Option<Severity>> {
        let mut state = AlertState::default();
        let each = sigmas.iter().enumerate();
        each.map(|(n, s)| {
            let reading = reading(n as i64, *s);
            judge(&reading, sensitivity, Duration::ZERO, &mut state).map(|a| a.severity)
        })
        .collect()
    }

    #[test]
    fn critical_needs_one_reading_warning_two_and_info_three() {
        use Severity::*;
        assert_eq!(
            severities(Sensitivity::Medium, &[0.0, -7.0]),
            [None, Some(Critical)]
        );
        assert_eq!(
            severities(Sensitivity::Medium, &[4.0, 0.0, 4.0]),
            [None, None, Some(Warning)]
        );
        assert_eq!(
            severities(Sensitivity::High, &[2.5, 2.5, 2.5]),
            [None, None, Some(Info)]
        );
        assert_eq!(severities(Sensitivity::Medium, &[2.5; 5]), [None; 5]);
        assert_eq!(severities(Sensitivity::Low, &[4.9; 5]), [None; 5]);
    }

    #[test]
    fn an_anomaly_is_raised_only_after_its_minimum_duration() {
        let mut state = AlertState::default();
        let min_duration = Duration::from_secs(100);
        let sigmas = [9.0, 9.0, 0.0, 9.0, 9.0, 0.0, 0.0, 0.0, 9.0];
        let mut at = 0;
        let mut observe = |sigma| {
            at += 1;
            judge(
                &reading(at, sigma),
                Sensitivity::Medium,
                min_duration,
                &mut state,
            )
            .cloned()
        };
        let found: Vec<bool> = sigmas.into_iter().map(|s| observe(s).is_some()).collect();
        // The fifth reading is 120 s after the first. The last one starts a new period.
        let expected = [false, false, false, false, true, true, true, false, false];
        assert_eq!(found, expected);
    }

    #[test]
    fn an_anomaly_clears_only_after_several_normal_readings() {
        let found = severities(
            Sensitivity::Medium,
            &[7.0, 2.5, 2.5, 0.0, 0.0, 2.5, 0.0, 0.0, 0.0],
        );
        assert!(
            found[..8].iter().all(|s| *s == Some(Severity::Critical)),
            "{found:?}"
        );
        assert_eq!(found[8], None);
    }

    #[test]
    fn a_flapping_series_is_raised_less_and_less_often() {
        let sigmas: Vec<_> = (0..400)
            .map(|i| if i / 4 % 2 == 0 { 8.0 } else { 0.0 })
            .collect();
        let found = severities(Sensitivity::Medium, &sigmas);
        let raised = found
            .windows(2)
            .filter(|w| w[0].is_none() && w[1].is_some())
            .count();
        assert!(raised <= 2, "{raised}");
    }

    #[test]
    fn a_near_limit_raises_the_score_of_a_high_value() {
        let s = |sigma, eta| score(sigma, Harm::High, Some(eta), 1_000_000);
        assert_eq!(s(2.9, 3600.0), 2.9);
        assert!((s(3.0, 6.0 * 3600.0) - 3.0).abs() < 1e-9);
        assert!(s(3.1, 1.5 * 3600.0) > 5.0);
        assert_eq!(s(3.1, 20.0 * 3600.0), 3.1);
        assert_eq!(s(-4.0, 3600.0), 0.0);
        assert_eq!(score(9.0, Harm::Neither, None, 0), 0.0);
        assert!(
            score(1.5, Harm::High, Some(60.0), 40) > 5.0,
            "young, and full in a minute"
        );
    }

    #[test]
    fn a_young_series_needs_two_critical_readings() {
        let mut state = AlertState::default();
        let mut young = |n| {
            let mut r = reading(n, 9.0);
            r.baseline.age_seconds = 8;
            judge(&r, Sensitivity::Medium, Duration::ZERO, &mut state).cloned()
        };
        assert_eq!(young(1), None);
        let anomaly = young(2).unwrap();
        assert_eq!(
            (anomaly.severity, anomaly.confidence),
            (Severity::Critical, 1.0)
        );
        assert_eq!(anomaly.since, Timestamp::from_secs(30));

        let mut down = reading(1, -9.0);
        down.baseline.age_seconds = 8;
        (down.value, down.harm) = (0.0, Harm::Low);
        down.bounds = Some(Bounds { min: 0.0, max: 1.0 });
        let is_raised = |value| {
            let down = Reading {
                value,
                ..down.clone()
            };
            let state = &mut AlertState::default();
            judge(&down, Sensitivity::Medium, Duration::ZERO, state).is_some()
        };
        assert_eq!([is_raised(0.3), is_raised(0.0)], [false, true]);
    }
}
