//! The state of one sender's sequence of points.

use super::buckets::{self, Bucket, MAX_BUCKETS};
use super::{Kind, Point, Refusal, Value};
use hale_model::Timestamp;
use std::sync::Arc;
use std::time::Duration;

/// A point that is this much older than the previous one means that the sender's clock was set.
const CLOCK_STEP: Duration = Duration::from_secs(600);
/// The first point of a cumulative stream counts as an increase if the stream is this young.
const MAX_FIRST_INTERVAL: Duration = Duration::from_secs(300);
/// The first interval is at least this long, or one event just after a start would be a huge rate.
const MIN_FIRST_INTERVAL: Duration = Duration::from_secs(1);

/// A stream's value at one time. For counters it is the sum of all increases, across resets.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mark {
    pub(super) at: Timestamp,
    pub(super) value: f64,
}

impl Mark {
    /// Returns the increase per second since an earlier mark.
    pub(super) fn rate_since(self, earlier: Self) -> Option<f64> {
        let seconds = self.at.since(earlier.at).as_secs_f64();
        (seconds > 0.0).then(|| (self.value - earlier.value) / seconds)
    }
}

/// Observations: those of a series since the last flush, or all of a cumulative stream.
#[derive(Debug, Default)]
pub(super) struct Distribution {
    pub(super) count: f64,
    /// NaN if the sender reports none.
    pub(super) sum: f64,
    pub(super) buckets: Vec<Bucket>,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) id: Arc<[u8]>,
    pub(super) kind: Kind,
    pub(super) last: Option<Mark>,
    pub(super) previous: Option<Mark>,
    /// The mark up to which increases were reported.
    pub(super) reported: Option<Mark>,
    /// The sender's own latest value or total.
    pub(super) raw: f64,
    /// The rate at the last flush.
    pub(super) rate: Option<f64>,
    /// Whether a point arrived since the last flush.
    pub(super) is_fresh: bool,
    /// The time of the last flush at which the stream was fresh.
    pub(super) seen_at: Option<Timestamp>,
    start: Option<Timestamp>,
    cumulative: Option<Box<Distribution>>,
}

impl State {
    pub(super) fn new(id: Arc<[u8]>, kind: Kind) -> Self {
        Self {
            id,
            kind,
            last: None,
            previous: None,
            reported: None,
            raw: 0.0,
            rate: None,
            is_fresh: false,
            seen_at: None,
            start: None,
            cumulative: None,
        }
    }

    /// Returns the approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        let buckets = self.cumulative.as_ref().map_or(0, |c| c.buckets.len());
        size_of::<Self>() + self.id.len() + buckets * size_of::<Bucket>()
    }

    /// Returns whether the stream's latest value still stands in for it. Streams of one series
    /// report at different times, and their sum must not depend on which of them just did.
    pub(super) fn is_current(&self, now: Timestamp) -> bool {
        let Some(last) = self.last else { return false };
        let step = || {
            self.previous
                .map_or(Duration::ZERO, |p| last.at.since(p.at))
        };
        self.is_fresh
            || self
                .seen_at
                .is_some_and(|at| now.since(at) < step().mul_f64(1.5))
    }

    /// Takes a point. A histogram's new observations are added to `window`.
    pub(super) fn record(
        &mut self,
        point: &Point<'_>,
        window: Option<&mut Distribution>,
    ) -> Result<(), Refusal> {
        let value = match point.value {
            Value::Stale => {
                if self.last.is_some_and(|last| last.at <= point.at) {
                    self.restart();
                }
                return Ok(());
            }
            // Exporters report NaN for "no data", such as the quantiles of an idle summary.
            Value::Number(value) if value.is_nan() => return Ok(()),
            Value::Number(value) | Value::Histogram { count: value, .. } => value,
        };
        self.check(value, &point.value)?;
        if let Some(last) = self.last.filter(|last| point.at <= last.at) {
            if point.at == last.at {
                // A retry, or an exporter that repeats its timestamp until it has new data.
                let is_delta = matches!(
                    self.kind,
                    Kind::DeltaCounter | Kind::DeltaGauge | Kind::DeltaHistogram
                );
                let is_repeated = is_delta || value == self.raw;
                return is_repeated.then_some(()).ok_or(Refusal::Duplicate);
            }
            if last.at.since(point.at) < CLOCK_STEP {
                return Err(Refusal::OutOfOrder);
            }
            self.restart();
        }
        let is_increase = self.advance(point, value);
        if let (Value::Histogram { sum, buckets, .. }, Some(window)) = (point.value, window) {
            let mut buckets = buckets.to_vec();
            buckets::normalize(&mut buckets);
            let sum = sum.unwrap_or(f64::NAN);
            self.observe(
                Distribution {
                    count: value,
                    sum,
                    buckets,
                },
                is_increase,
                window,
            );
        }
        Ok(())
    }

    fn check(&self, number: f64, value: &Value<'_>) -> Result<(), Refusal> {
        let is_histogram = matches!(self.kind, Kind::Histogram | Kind::DeltaHistogram);
        let is_valid = match (value, self.kind) {
            (Value::Histogram { buckets, .. }, _) if buckets.len() > MAX_BUCKETS => {
                return Err(Refusal::Buckets);
            }
            (Value::Histogram { buckets, .. }, _) => {
                is_histogram && number >= 0.0 && buckets.iter().all(Bucket::is_valid)
            }
            (_, Kind::Counter | Kind::DeltaCounter | Kind::Bucket(_) | Kind::Count) => {
                number >= 0.0
            }
            _ => !is_histogram,
        };
        (is_valid && number.is_finite())
            .then_some(())
            .ok_or(Refusal::InvalidValue)
    }

    /// Forgets all points.
    pub(super) fn restart(&mut self) {
        *self = Self {
            seen_at: self.seen_at,
            ..Self::new(Arc::clone(&self.id), self.kind)
        };
    }

    /// Moves the marks. Returns whether all of `value` is new, as for a delta or after a reset.
    fn advance(&mut self, point: &Point<'_>, value: f64) -> bool {
        let total = self.last.map_or(0.0, |last| last.value);
        let (is_increase, marked, raw) = match self.kind {
            Kind::Counter | Kind::Histogram if self.last.is_none() => {
                (self.begin(point, MAX_FIRST_INTERVAL), value, value)
            }
            Kind::Counter | Kind::Histogram if self.is_reset(point, value) => {
                // OTLP: a start time equal to the point's time means that the true start is unknown.
                let is_known = point.start != Some(point.at);
                self.cumulative = None;
                (is_known, total + if is_known { value } else { 0.0 }, value)
            }
            Kind::Counter | Kind::Histogram => (false, total + (value - self.raw), value),
            Kind::DeltaCounter | Kind::DeltaHistogram => {
                if self.last.is_none() {
                    self.begin(point, Duration::MAX);
                }
                (true, total + value, total + value)
            }
            Kind::DeltaGauge => (false, total + value, total + value),
            Kind::Bucket(_) | Kind::Count if value < self.raw => {
                (self.reported, self.last) = (None, None);
                (false, value, value)
            }
            _ => (false, value, value),
        };
        let mark = Mark {
            at: point.at,
            value: marked,
        };
        if self.last.is_none() && !matches!(self.kind, Kind::Bucket(_) | Kind::Count | Kind::Sum) {
            self.reported.get_or_insert(mark);
        }
        self.previous = self.last.replace(mark);
        (self.raw, self.start, self.is_fresh) = (raw, point.start, true);
        is_increase
    }

    /// Counts from the first point's start time, if it has a usable one. Returns whether it has.
    fn begin(&mut self, point: &Point<'_>, max_interval: Duration) -> bool {
        let is_usable = |start: &Timestamp| {
            start.as_millis() > 0 && *start < point.at && point.at.since(*start) <= max_interval
        };
        self.reported = point.start.filter(is_usable).map(|start| Mark {
            at: start.min(point.at.minus(MIN_FIRST_INTERVAL)),
            value: 0.0,
        });
        self.reported.is_some()
    }

    fn is_reset(&self, point: &Point<'_>, value: f64) -> bool {
        let has_restarted = point.start != self.start
            && point
                .start
                .zip(self.last)
                .is_some_and(|(start, last)| start >= last.at);
        value < self.raw || has_restarted
    }

    fn observe(&mut self, point: Distribution, is_increase: bool, window: &mut Distribution) {
        let earlier = self.cumulative.take();
        if is_increase || earlier.is_some() {
            let earlier = earlier.unwrap_or_default();
            let first = window.buckets.len();
            window.count += point.count - earlier.count;
            window.sum += point.sum - earlier.sum;
            window.buckets.extend_from_slice(&point.buckets);
            buckets::subtract(&mut window.buckets[first..], &earlier.buckets);
            buckets::compact(&mut window.buckets);
        }
        if self.kind == Kind::Histogram {
            self.cumulative = Some(Box::new(point));
        }
    }
}
