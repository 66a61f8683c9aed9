//! Combines the streams of one series into samples.

use super::Kind;
use super::buckets::{self, Bucket};
use super::evaluation::Evaluation;
use super::store::EXPIRY;
use super::stream::{Distribution, Mark, State};
use super::untyped::{Guess, Verdict};
use crate::limits::Drops;
use hale_model::sender::{Contributions, Sender};
use hale_model::{Harm, Sample, SeriesKey, SeriesKind, ServiceName, Timestamp};
use std::time::Duration;

/// The quantiles of a histogram, and the suffixes of their series.
const QUANTILES: [(f64, &str); 3] = [(0.5, ".p50"), (0.95, ".p95"), (0.99, ".p99")];
/// Older points, such as a sender's backlog, say nothing about the present and are not evaluated.
const MAX_EVALUATED_AGE: Duration = Duration::from_secs(15 * 60);
/// A part of a Prometheus histogram that is this far behind the others no longer exists.
const MAX_PART_LAG: Duration = Duration::from_secs(120);

/// The streams that can form one series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Shape {
    Gauge,
    Counter,
    Histogram,
    /// A Prometheus histogram or summary, whose buckets, sum and count are separate streams.
    Parts,
}

impl Shape {
    pub(super) fn of(kind: Kind) -> Self {
        match kind {
            Kind::Gauge | Kind::Untyped | Kind::DeltaGauge | Kind::Quantile(_) => Self::Gauge,
            Kind::Counter | Kind::DeltaCounter => Self::Counter,
            Kind::Histogram | Kind::DeltaHistogram => Self::Histogram,
            Kind::Bucket(_) | Kind::Sum | Kind::Count => Self::Parts,
        }
    }

    /// Returns the number of series that the baseline sees.
    pub(super) fn outputs(self) -> usize {
        match self {
            Self::Gauge | Self::Counter => 1,
            Self::Histogram | Self::Parts => 2 + QUANTILES.len(),
        }
    }
}

#[derive(Debug)]
pub(super) struct Series {
    pub(super) key: SeriesKey,
    /// The sender's name for the metric, which the quota counts.
    pub(super) metric: Box<str>,
    pub(super) service: Option<ServiceName>,
    pub(super) shape: Shape,
    pub(super) streams: Vec<State>,
    pub(super) window: Option<Box<Distribution>>,
    evaluation: Evaluation,
    /// Present if the series has no type and is named like a counter.
    guess: Option<Box<Guess>>,
    /// The senders since the last flush, and before it.
    sender: Sender,
    contributions: Contributions,
}

/// A counter's total, and its rate if two points are known.
type Count = (f64, Option<f64>);

impl Series {
    pub(super) fn new(
        key: SeriesKey,
        metric: &str,
        service: Option<ServiceName>,
        kind: Kind,
    ) -> Self {
        let shape = Shape::of(kind);
        let evaluation = Evaluation::new(metric, kind);
        let guess = (kind == Kind::Untyped).then(|| Guess::new(metric, evaluation.is_fault()));
        Self {
            evaluation,
            guess: guess.flatten().map(Box::new),
            sender: Sender::Trusted,
            contributions: Contributions::default(),
            key,
            metric: metric.into(),
            service,
            shape,
            streams: Vec::with_capacity(1),
            window: (shape == Shape::Histogram).then(Box::default),
        }
    }

    pub(super) fn add_sender(&mut self, sender: Sender) {
        self.sender = self.sender.and(sender);
    }

    /// Appends the samples, if a point has arrived since the last call.
    pub(super) fn flush(&mut self, now: Timestamp, out: &mut Vec<Sample>, drops: &mut Drops) {
        let fresh = self.streams.iter().filter(|s| s.is_fresh);
        let Some(newest) = fresh.filter_map(|s| Some(s.last?.at)).max() else {
            return;
        };
        let first = out.len();
        self.contributions
            .record(std::mem::take(&mut self.sender), now);
        self.evaluation.begin_cycle(now);
        match self.shape {
            Shape::Gauge => self.emit_value(newest, self.mean(now), out),
            Shape::Counter => {
                let count = self.count(now);
                self.emit_count("", count, out);
            }
            Shape::Histogram => {
                let count = self.count(now);
                let window = self.window.as_deref_mut().map(std::mem::take);
                self.emit_distribution(count, &window.unwrap_or_default(), out);
            }
            Shape::Parts => {
                if let Some((count, window)) = self.assemble(newest) {
                    self.emit_distribution(count, &window, out);
                }
            }
        }
        // A point is part of later samples for as long as its stream exists.
        let sender = self.contributions.within(EXPIRY, now);
        out[first..].iter_mut().for_each(|s| s.sender = sender);
        if now.since(newest) > MAX_EVALUATED_AGE {
            out[first..].iter_mut().for_each(|s| s.harm = Harm::Neither);
            drops.add("too_old", (out.len() - first) as u64);
        }
        for stream in self.streams.iter_mut().filter(|s| s.is_fresh) {
            (stream.is_fresh, stream.seen_at) = (false, Some(now));
        }
    }

    fn mean(&self, now: Timestamp) -> f64 {
        let current = self.streams.iter().filter(|s| s.is_current(now));
        let (sum, count) = current.fold((0.0, 0.0), |(sum, n), s| (sum + s.raw, n + 1.0));
        sum / count
    }

    /// Appends the sample of a gauge, or of a series without a type.
    fn emit_value(&mut self, at: Timestamp, value: f64, out: &mut Vec<Sample>) {
        // A type that is declared later applies.
        if self
            .streams
            .iter()
            .any(|s| s.is_fresh && s.kind != Kind::Untyped)
        {
            self.guess = None;
        }
        match self
            .guess
            .as_mut()
            .map(|guess| guess.observe(Mark { at, value }))
        {
            Some(Verdict::Pending) => {}
            Some(Verdict::Counter(rate)) => self.emit_count("", (value, rate), out),
            Some(Verdict::Gauge) | None => self.emit(0, "", Some(value), out),
        }
    }

    fn count(&mut self, now: Timestamp) -> Count {
        let (mut total, mut rate) = (0.0, None);
        for stream in &mut self.streams {
            if stream.is_fresh {
                let marks = stream.last.zip(stream.reported);
                stream.rate = marks.and_then(|(last, reported)| last.rate_since(reported));
                stream.reported = stream.last;
            }
            total += stream.raw;
            if let Some(own) = stream.rate.filter(|_| stream.is_current(now)) {
                *rate.get_or_insert(0.0) += own;
            }
        }
        (total, rate)
    }

    /// Joins the parts of a Prometheus histogram at the latest scrape of which all have arrived.
    /// Remote write spreads one scrape over several requests.
    fn assemble(&mut self, newest: Timestamp) -> Option<(Count, Distribution)> {
        let is_live = |s: &State| s.last.is_some_and(|m| newest.since(m.at) < MAX_PART_LAG);
        let live = || self.streams.iter().filter(|s| is_live(s));
        let at = live().filter_map(|s| Some(s.last?.at)).min()?;
        let mark = |s: &State| {
            [s.last, s.previous]
                .into_iter()
                .flatten()
                .find(|m| m.at == at)
        };
        let parts: Option<Vec<_>> = live()
            .map(|s| Some((s.kind, mark(s)?, s.reported)))
            .collect();
        let parts = parts?;
        for stream in self.streams.iter_mut().filter(|s| is_live(s)) {
            stream.reported = mark(stream);
        }
        let is_total = |kind| kind == Kind::Count || kind == Kind::Bucket(f64::INFINITY);
        let &(_, total, before) = parts.iter().find(|(kind, ..)| is_total(*kind))?;
        let rate = before.and_then(|before| total.rate_since(before));
        if before.is_some() && rate.is_none() {
            return None;
        }
        let window = before.and_then(|before| increase(&parts, total, before));
        Some(((total.value, rate), window.unwrap_or_default()))
    }

    fn emit_distribution(&mut self, count: Count, window: &Distribution, out: &mut Vec<Sample>) {
        self.emit_count(".count", count, out);
        if window.count <= 0.0 {
            return;
        }
        self.emit(1, ".mean", Some(window.sum / window.count), out);
        for (i, (quantile, suffix)) in QUANTILES.into_iter().enumerate() {
            self.emit(
                2 + i,
                suffix,
                buckets::quantile(&window.buckets, quantile),
                out,
            );
        }
    }

    fn emit_count(&mut self, suffix: &str, (total, rate): Count, out: &mut Vec<Sample>) {
        if total.is_finite() && rate.is_none_or(f64::is_finite) {
            let mut sample = self.sample(suffix, total);
            (sample.kind, sample.rate) = (SeriesKind::Counter, rate);
            self.evaluation.apply(0, &mut sample);
            out.push(sample);
        }
    }

    fn emit(&mut self, output: usize, suffix: &str, value: Option<f64>, out: &mut Vec<Sample>) {
        if let Some(value) = value.filter(|value| value.is_finite()) {
            let mut sample = self.sample(suffix, value);
            self.evaluation.apply(output, &mut sample);
            out.push(sample);
        }
    }

    fn sample(&self, suffix: &str, value: f64) -> Sample {
        let key = SeriesKey {
            metric: match suffix {
                "" => self.key.metric.clone(),
                _ => [self.key.metric.as_str(), suffix].concat(),
            },
            labels: self.key.labels.clone(),
        };
        Sample {
            is_external: true,
            service: self.service.clone(),
            ..Sample::gauge(key, value)
        }
    }
}

/// Returns the observations between two scrapes, or `None` if a part is new or was reset.
fn increase(
    parts: &[(Kind, Mark, Option<Mark>)],
    total: Mark,
    before: Mark,
) -> Option<Distribution> {
    let mut window = Distribution {
        count: total.value - before.value,
        sum: f64::NAN,
        buckets: Vec::with_capacity(parts.len()),
    };
    for (kind, mark, reported) in parts {
        let count = mark.value - reported.filter(|r| r.at == before.at)?.value;
        match *kind {
            Kind::Sum => window.sum = count,
            Kind::Bucket(upper) => window.buckets.push(Bucket {
                lower: upper,
                upper,
                count,
            }),
            _ => {}
        }
    }
    window
        .buckets
        .sort_unstable_by(|a, b| a.upper.total_cmp(&b.upper));
    // Prometheus buckets include all lower ones.
    let (mut lower, mut below) = (f64::NEG_INFINITY, 0.0);
    for bucket in &mut window.buckets {
        let cumulative = bucket.count.max(below);
        (bucket.lower, bucket.count) = (lower, cumulative - below);
        (lower, below) = (bucket.upper, cumulative);
    }
    window.buckets.retain(|bucket| bucket.count > 0.0);
    Some(window)
}
