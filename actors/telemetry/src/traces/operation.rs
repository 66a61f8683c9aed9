//! The rate, errors and latency of one operation, and what is usual for it.

use super::Cycle;
use hale_model::{Harm, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The number of series that an operation reports.
pub(super) const SERIES: usize = 6;

/// Rates are averaged over this time, because SDKs export in batches. It is just under the default
/// interval, so that it then covers one cycle.
const WINDOW: Duration = Duration::from_secs(29);
const MAX_WINDOW_CYCLES: usize = 64;
/// The time constant, in seconds, with which a lasting fault becomes usual.
const ADAPTATION_S: f64 = 3600.0;
/// The usual error share is an average over about this many spans.
const MAX_LEARNED_SPANS: f64 = 10_000.0;
/// Until this many spans are learned, only a majority of errors is unusual.
const MIN_LEARNED_SPANS: f64 = 20.0;
const MIN_UNUSUAL_ERRORS: f64 = 3.0;
const MIN_UNUSUAL_SHARE: f64 = 0.05;
/// A span is slow if it takes this many times as long as usual, and `MIN_SLOWDOWN_S` longer.
const SLOW_FACTOR: f64 = 3.0;
const MIN_SLOWDOWN_S: f64 = 0.1;
/// Without a usual duration, a span is slow from this many seconds.
const DEFAULT_SLOW_S: f64 = 1.0;
const LATENCY_GRAIN_S: f64 = 0.01;
const LATENCY_PERSISTENCE_S: u32 = 15;
const TRAFFIC_PERSISTENCE_S: u32 = 120;

/// A number of spans, and how many of them failed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) spans: f64,
    pub(super) errors: f64,
}

impl Tally {
    pub(super) fn count(&mut self, has_failed: bool) {
        self.spans += 1.0;
        self.errors += f64::from(u8::from(has_failed));
    }

    fn plus(self, other: Self) -> Self {
        Self {
            spans: self.spans + other.spans,
            errors: self.errors + other.errors,
        }
    }

    fn error_share(self) -> f64 {
        self.errors / self.spans.max(1.0)
    }
}

/// The durations of one cycle, in buckets that are 9% wide: a count and the largest value.
#[derive(Debug, Default)]
pub(super) struct Durations(BTreeMap<i16, (u64, f64)>);

impl Durations {
    pub(super) fn add(&mut self, seconds: f64) {
        let bucket = (seconds.clamp(1e-6, 1e5).log2() * 8.0).floor() as i16;
        let (count, largest) = self.0.entry(bucket).or_default();
        *count += 1;
        *largest = largest.max(seconds);
    }

    pub(super) fn quantile(&self, q: f64) -> Option<f64> {
        let total: u64 = self.0.values().map(|(count, _)| count).sum();
        let mut seen = 0;
        self.0.values().find_map(|(count, largest)| {
            seen += count;
            (seen as f64 >= q * total as f64).then_some(*largest)
        })
    }
}

/// The spans of one name in one service.
#[derive(Debug, Default)]
pub(super) struct Operation {
    /// Whether its series are compared with baselines. A failed call matters only if the request
    /// that made it fails too.
    pub(super) is_judged: bool,
    pub(super) seen_at: Option<Timestamp>,
    total: Tally,
    cycle: Tally,
    durations: Durations,
    /// The total duration of this cycle's successful spans.
    success_seconds: f64,
    /// The cycles of the last [`WINDOW`], by their end.
    window: VecDeque<(Timestamp, Tally)>,
    window_start: Option<Timestamp>,
    learned: Tally,
    /// The spans since errors began that are not learned yet, and the time of the first error.
    on_trial: Option<(Timestamp, Tally)>,
    usual_seconds: Option<f64>,
}

impl Operation {
    /// Counts a span, and returns whether it is slow.
    pub(super) fn record(&mut self, seconds: f64, has_failed: bool, at: Timestamp) -> bool {
        let is_slow = self.is_slow(seconds);
        self.seen_at = Some(at);
        self.total.count(has_failed);
        self.cycle.count(has_failed);
        self.durations.add(seconds);
        if !has_failed {
            self.success_seconds += seconds;
            if !is_slow {
                self.usual_seconds.get_or_insert(seconds);
            }
        }
        is_slow
    }

    fn is_slow(&self, seconds: f64) -> bool {
        let limit = |usual: f64| (usual * SLOW_FACTOR).max(usual + MIN_SLOWDOWN_S);
        seconds > self.usual_seconds.map_or(DEFAULT_SLOW_S, limit)
    }

    /// Returns the spans of the last [`WINDOW`], including the cycle in progress.
    fn recent(&self) -> Tally {
        self.window
            .iter()
            .fold(self.cycle, |sum, (_, t)| sum.plus(*t))
    }

    /// Returns whether chance cannot explain the recent errors: they exceed the usual number by 4
    /// standard deviations.
    pub(super) fn has_unusual_errors(&self) -> bool {
        let recent = self.recent();
        let expected = recent.spans * self.learned.error_share();
        let min_share = match self.learned.spans < MIN_LEARNED_SPANS {
            true => 0.5,
            false => MIN_UNUSUAL_SHARE.max(2.0 * self.learned.error_share()),
        };
        recent.error_share() >= min_share
            && recent.errors >= expected + 4.0 * expected.sqrt() + MIN_UNUSUAL_ERRORS
    }

    /// Ends a cycle and appends its samples. Returns whether the cycle added to unusual errors.
    pub(super) fn flush(
        &mut self,
        cycle: Cycle,
        key: &dyn Fn(&str) -> SeriesKey,
        out: &mut Vec<Sample>,
    ) -> bool {
        let at = cycle.at;
        let previous = self.window.back().map_or(at, |(end, _)| *end);
        let adaptation = (at.since(previous).as_secs_f64() / ADAPTATION_S).min(1.0);
        self.slide(at);
        let is_failing = self.cycle.errors > 0.0 && self.has_unusual_errors();
        self.samples(cycle, key, out);
        self.learn_errors(at, adaptation);
        self.learn_duration(adaptation);
        self.window.push_back((at, std::mem::take(&mut self.cycle)));
        self.window_start.get_or_insert(at);
        (self.durations, self.success_seconds) = Default::default();
        is_failing
    }

    fn slide(&mut self, at: Timestamp) {
        while let Some((end, _)) = self.window.front()
            && (at.since(*end) >= WINDOW || *end > at || self.window.len() >= MAX_WINDOW_CYCLES)
        {
            self.window_start = Some(*end);
            self.window.pop_front();
        }
    }

    /// Learns errors only after a [`WINDOW`] in which they were not unusual. Otherwise the first
    /// errors of a fault would make the later ones look usual.
    fn learn_errors(&mut self, at: Timestamp, adaptation: f64) {
        if self.has_unusual_errors() {
            let (share, learned) = (self.recent().error_share(), &mut self.learned);
            learned.spans = learned.spans.max(MIN_LEARNED_SPANS);
            learned.errors += (share * learned.spans - learned.errors) * adaptation;
            self.on_trial = None;
            return;
        }
        let (since, earlier) = self.on_trial.take().unwrap_or((at, Tally::default()));
        let new = earlier.plus(self.cycle);
        if new.errors > 0.0 && at.since(since) < WINDOW {
            self.on_trial = Some((since, new));
            return;
        }
        let all = self.learned.plus(new);
        let scale = (MAX_LEARNED_SPANS / all.spans.max(1.0)).min(1.0);
        self.learned = Tally {
            spans: all.spans * scale,
            errors: all.errors * scale,
        };
    }

    fn learn_duration(&mut self, adaptation: f64) {
        let successes = self.cycle.spans - self.cycle.errors;
        if successes > 0.0 {
            let mean = self.success_seconds / successes;
            let weight = if self.is_slow(mean) { adaptation } else { 0.2 };
            let usual = self.usual_seconds.get_or_insert(mean);
            *usual += (mean - *usual) * weight;
        }
    }

    fn samples(&self, cycle: Cycle, key: &dyn Fn(&str) -> SeriesKey, out: &mut Vec<Sample>) {
        let (at, total, new) = (cycle.at, self.total, self.cycle);
        let mut push = |sample: Sample| match self.is_judged {
            true => out.push(sample),
            false => out.push(sample.harm(Harm::Neither)),
        };
        push(cycle.counter(key("trace.requests"), total.spans, new.spans));
        push(cycle.counter(key("trace.errors"), total.errors, new.errors));
        let recent = self.recent();
        if let Some(start) = self.window_start.filter(|start| *start < at) {
            // The first cycle has no known start, so it is not part of a rate.
            let cycles = self.window.iter().filter(|(end, _)| *end > start);
            let spans = self.cycle.spans + cycles.map(|(_, tally)| tally.spans).sum::<f64>();
            let rate = spans / at.since(start).as_secs_f64();
            let rate = Sample::gauge(key("trace.requests_per_second"), rate);
            push(rate.grained(1.0).lasting(TRAFFIC_PERSISTENCE_S));
        }
        if recent.spans > 0.0 {
            let percent = Sample::percent(key("trace.error_percent"), 100.0 * recent.error_share());
            // One failed request is not an anomaly, however few requests there are.
            push(percent.grained(100.0 / recent.spans));
        }
        for (metric, q) in [
            ("trace.latency_p50_seconds", 0.5),
            ("trace.latency_p95_seconds", 0.95),
        ] {
            if let Some(seconds) = self.durations.quantile(q) {
                let latency = Sample::gauge(key(metric), seconds).harm(Harm::High);
                push(
                    latency
                        .grained(LATENCY_GRAIN_S)
                        .lasting(LATENCY_PERSISTENCE_S),
                );
            }
        }
    }
}
