//! Chooses how the baseline evaluates an external series. Its sender says neither which direction
//! is unhealthy nor which change matters, so the defaults are conservative.

use super::Kind;
use hale_model::{Harm, Sample, SeriesKind, Timestamp};
use std::time::Duration;

/// Words for facts that are not measurements.
const FACT_WORDS: &[&str] = &["info", "created", "timestamp", "uptime", "version"];
/// Words for states in which 0 is the fault.
const HEALTH_WORDS: &[&str] = &["up", "healthy", "successful"];
/// The beginnings of words for quantities of which more is worse.
const FAULT_STEMS: &[&str] = &[
    "abort",
    "backlog",
    "blocked",
    "corrupt",
    "deadlock",
    "delay",
    "drop",
    "duration",
    "err",
    "evict",
    "exception",
    "fail",
    "lag",
    "latenc",
    "oom",
    "overflow",
    "panic",
    "pending",
    "queue",
    "readonly",
    "refus",
    "reject",
    "retr",
    "throttl",
    "timeout",
    "unavailable",
];
/// Words that reverse or blur the meaning of a fault word, as in `queue_capacity`.
const SUPPLY_WORDS: &[&str] = &[
    "capacity",
    "consumers",
    "free",
    "limit",
    "remaining",
    "workers",
];

/// The prefixes of metrics about an exporter's or a scraper's own work.
const EXPORTER_PREFIXES: &[&str] = &[
    "go_gc_",
    "go_memstats_",
    "node_scrape_",
    "promhttp_",
    "scrape_",
];
/// The prefixes of the hundreds of metrics about the resources of a host or process. They move with
/// every burst of work, and the built-in sensors cover their faults.
const RESOURCE_PREFIXES: &[&str] = &[
    "container_",
    "go_",
    "node_",
    "process_",
    "process.",
    "system.",
];

/// The number of consecutive readings for which a deviation must last, and the minimum time.
const KNOWN_PERSISTENCE: (u32, Duration) = (4, Duration::from_secs(5));
const UNKNOWN_PERSISTENCE: (u32, Duration) = (10, Duration::from_secs(15));
const RESOURCE_PERSISTENCE: (u32, Duration) = (10, Duration::from_secs(30 * 60));
/// The share of a series' typical magnitude below which a change is noise.
const GRAIN_SHARE: f32 = 0.15;
/// The typical magnitude moves by at most this factor per reading, so that a spike barely moves it.
const MAX_DRIFT: f32 = 1.02;
/// An untyped series that has risen this often and never fallen is taken for a running total.
const RISES_OF_A_TOTAL: u8 = 3;

#[derive(Debug)]
pub(super) struct Evaluation {
    harm: Harm,
    is_resource: bool,
    /// Whether the series is a part of a latency histogram that arrives without its type.
    is_timing: bool,
    /// The kind of the first output, which can change for a series without a type.
    kind: SeriesKind,
    /// The typical magnitude of each output of the series.
    typical: [f32; 5],
    /// The last value and the number of rises of an untyped series that has never fallen.
    rising: Option<(f64, u8)>,
    flushed_at: Option<Timestamp>,
    step: Duration,
}

impl Evaluation {
    pub(super) fn new(metric: &str, kind: Kind) -> Self {
        Self {
            harm: harm(metric),
            is_resource: RESOURCE_PREFIXES.iter().any(|p| metric.starts_with(p)),
            is_timing: kind == Kind::Untyped
                && !metric.ends_with("_total")
                && ["duration", "latenc"]
                    .iter()
                    .any(|word| metric.contains(word)),
            kind: SeriesKind::Gauge,
            typical: [0.0; 5],
            rising: (kind == Kind::Untyped).then_some((f64::NAN, 0)),
            flushed_at: None,
            step: Duration::ZERO,
        }
    }

    /// Returns whether the name says that more is worse.
    pub(super) fn is_fault(&self) -> bool {
        self.harm == Harm::High
    }

    /// Notes that the series yields samples at `now`.
    pub(super) fn begin_cycle(&mut self, now: Timestamp) {
        self.step = self
            .flushed_at
            .replace(now)
            .map_or(Duration::ZERO, |at| now.since(at));
    }

    /// Sets the direction, grain and persistence of the sample of one output.
    pub(super) fn apply(&mut self, output: usize, sample: &mut Sample) {
        if output == 0 && std::mem::replace(&mut self.kind, sample.kind) != sample.kind {
            self.typical[0] = 0.0;
        }
        let is_histogram_count = self.is_timing || sample.series.metric.ends_with(".count");
        let is_total = self.is_total(sample.value) && sample.kind == SeriesKind::Gauge;
        sample.harm = match self.harm {
            _ if is_total => Harm::Neither,
            // The count of a latency histogram is traffic, not latency.
            Harm::High if is_histogram_count && sample.kind == SeriesKind::Counter => Harm::Both,
            harm => harm,
        };
        let (readings, minimum) = match sample.harm {
            Harm::Both if self.is_resource => RESOURCE_PERSISTENCE,
            Harm::Both => UNKNOWN_PERSISTENCE,
            _ => KNOWN_PERSISTENCE,
        };
        let lasts = (self.step * (readings - 1)).max(minimum);
        sample.lasts_seconds = u32::try_from(lasts.as_secs()).unwrap_or(u32::MAX);
        let (Some(typical), Some(reading)) = (self.typical.get_mut(output), sample.reading())
        else {
            return;
        };
        sample.grain = f64::from(*typical * GRAIN_SHARE);
        let magnitude = (reading.abs() as f32).min(f32::MAX / 2.0);
        *typical = match *typical > 0.0 {
            true => magnitude.clamp(*typical / MAX_DRIFT, *typical * MAX_DRIFT),
            false => magnitude,
        };
    }

    fn is_total(&mut self, value: f64) -> bool {
        self.rising = self.rising.and_then(|(last, rises)| {
            let has_fallen = value < last;
            (!has_fallen).then(|| (value, rises.saturating_add(u8::from(value > last))))
        });
        self.rising
            .is_some_and(|(_, rises)| rises >= RISES_OF_A_TOTAL)
    }
}

/// Guesses the unhealthy direction from the words of a metric's name.
fn harm(metric: &str) -> Harm {
    let name = metric.to_ascii_lowercase();
    let words = || name.split(|c: char| !c.is_ascii_alphanumeric());
    let has = |list: &[&str]| words().any(|word| list.contains(&word));
    let is_fault = words().any(|word| FAULT_STEMS.iter().any(|stem| word.starts_with(stem)));
    let last = words().next_back().unwrap_or_default();
    if EXPORTER_PREFIXES.iter().any(|p| name.starts_with(p))
        || FACT_WORDS.contains(&last)
        || has(&["timestamp", "uptime"])
    {
        Harm::Neither
    } else if is_fault && !has(SUPPLY_WORDS) && !HEALTH_WORDS.contains(&last) {
        Harm::High
    } else if HEALTH_WORDS.contains(&last) || name.contains("avail") || name == "probe_success" {
        Harm::Low
    } else {
        Harm::Both
    }
}
