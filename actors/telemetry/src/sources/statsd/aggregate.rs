//! Aggregates the metrics of one interval into samples of the group `custom`.

use super::notices::{self, Notice};
use super::{Dialect, Kind, Metric, Value};
use crate::fold::{Folder, Origin, Record, Severity};
use crate::limits::Drops;
use hale_model::series::MAX_LABEL_BYTES;
use hale_model::{Event, Harm, HostName, Level, Sample, SeriesKey, ServiceName, Timestamp};
use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, HashSet};
use std::hash::{Hash, Hasher};

/// The values kept per distribution and interval. Beyond it, every 2nd, 4th and so on is kept.
const MAX_KEPT: usize = 1_024;
/// The maximum number of distinct members of a set per interval.
const MAX_MEMBERS: usize = 10_000;
/// The number of cycles for which a silent counter or gauge is still reported.
const RETENTION_CYCLES: u64 = 120;

/// The limit on distinct events and service checks per interval, and on checks without a result.
const MAX_NOTICES: usize = 100;

/// The received metrics, by series.
#[derive(Debug)]
pub(crate) struct Aggregate {
    max: usize,
    series: BTreeMap<SeriesKey, Entry>,
    cycle: u64,
    drops: Drops,
    malformed: u64,
    received: u64,
    dialect: Dialect,
    /// The names of this host.
    hosts: Vec<HostName>,
    notices: Folder,
    /// The message of each service check whose result is unknown, and when it came.
    unknown: BTreeMap<String, (String, u64)>,
}

#[derive(Debug)]
struct Entry {
    state: State,
    seen: u64,
    /// Whether a value came with `+`, which DogStatsD clients never send.
    has_risen: bool,
    /// Whether a gauge has had only values with `-` that were taken for changes.
    is_doubtful: Option<bool>,
}

#[derive(Debug)]
enum State {
    /// The total since the node started, and whether it has ever decreased.
    Counter {
        total: f64,
        has_decreased: bool,
    },
    Gauge(f64),
    Distribution(Distribution),
    Set(HashSet<u64>),
}

#[derive(Debug, Default)]
struct Distribution {
    kept: Vec<f64>,
    stride: u64,
    skipped: u64,
    /// The sum in this interval, corrected for the sample rate.
    sum: f64,
    weight: f64,
    /// The total since the node started.
    total: f64,
}

impl Aggregate {
    /// Creates an aggregate of at most `max` series.
    pub(crate) fn new(max: usize) -> Self {
        Self {
            max,
            series: BTreeMap::new(),
            cycle: 0,
            drops: Drops::default(),
            malformed: 0,
            received: 0,
            dialect: Dialect::Auto,
            hosts: vec![],
            notices: Folder::new(MAX_NOTICES, MAX_NOTICES).with_max_origins(MAX_NOTICES),
            unknown: BTreeMap::new(),
        }
    }

    /// Sets the meaning of a signed gauge value.
    #[must_use]
    pub(crate) fn with_dialect(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }

    /// Sets the names of this host. A notice about another belongs to no service here.
    #[must_use]
    pub(crate) fn with_hosts(self, hosts: Vec<HostName>) -> Self {
        Self { hosts, ..self }
    }

    /// Takes a datagram.
    pub(crate) fn datagram(&mut self, bytes: &[u8]) {
        for line in super::lines(bytes) {
            let taken = line.and_then(|line| match notices::parse(line) {
                Some(notice) => notice.map(|notice| self.notice(&notice)),
                None => super::parse(line).map(|metric| self.take(&metric)),
            });
            if let Err(why) = taken {
                self.malformed += 1;
                self.drops.add(why.reason(), 1);
            }
        }
    }

    fn notice(&mut self, notice: &Notice) {
        if let Some(gauge) = notice.gauge() {
            self.take(&gauge);
        }
        match &notice.check {
            Some((name, 3)) if self.unknown.len() < MAX_NOTICES => {
                let mut message = hale_model::redact::output(&notice.message).into_owned();
                hale_model::template::truncate(&mut message, crate::fold::MAX_MESSAGE_BYTES);
                self.unknown.insert(name.clone(), (message, self.cycle));
            }
            Some((name, 0..3)) => drop(self.unknown.remove(name)),
            _ => {}
        }
        let other = notice.other_host(&self.hosts);
        let text = match other {
            Some(host) => format!("{} (on {host})", notice.message),
            None => notice.message.clone(),
        };
        let service = notice
            .tags
            .get("service")
            .filter(|_| other.is_none())
            .and_then(|s| ServiceName::new(s).ok());
        let origin = Origin {
            path: service
                .as_ref()
                .map_or("statsd".into(), |s| format!("statsd:{s}")),
            service,
            min_level: Level::Warning,
        };
        let record = Record {
            text: &text,
            severity: Severity::Exact(notice.level),
            program: "",
        };
        self.notices
            .take_record(&origin, record, Timestamp::default());
    }

    /// Returns the events and failing service checks since the last call.
    pub(crate) fn take_events(&mut self, at: Timestamp) -> Vec<Event> {
        let (_, events, drops) = self.notices.flush();
        self.drops.merge(&drops);
        events
            .into_iter()
            .map(|event| Event { at, ..event })
            .collect()
    }

    /// Returns the name and the message of each service check whose result is unknown.
    pub(crate) fn unknown_checks(&self) -> impl Iterator<Item = (&str, &str)> {
        self.unknown
            .iter()
            .map(|(name, (message, _))| (&**name, &**message))
    }

    /// Returns a gauge whose negative values may not be the changes that they were taken for.
    pub(crate) fn doubtful_gauge(&self) -> Option<&str> {
        let mut all = self.series.iter().filter(|_| self.dialect == Dialect::Auto);
        let (key, _) = all.find(|(_, entry)| entry.is_doubtful == Some(true))?;
        Some(&key.metric)
    }

    /// Takes one metric.
    pub(crate) fn take(&mut self, metric: &Metric<'_>) {
        self.received += 1;
        let key = SeriesKey {
            metric: format!("custom.{}", metric.name),
            labels: metric.tags.clone().into(),
        };
        if self.series.len() >= self.max && !self.series.contains_key(&key) {
            self.drops.add("statsd_series", 1);
            return;
        }
        let cycle = self.cycle;
        let entry = self.series.entry(key).or_insert_with(|| Entry {
            state: State::new(metric.kind),
            seen: cycle,
            has_risen: false,
            is_doubtful: None,
        });
        entry.seen = cycle;
        if !entry.state.is(metric.kind) {
            // The type of a name may change with a deployment: the newer wins.
            entry.state = State::new(metric.kind);
        }
        for value in &metric.values {
            entry.has_risen |= matches!(value, Value::Change(by) if by.is_sign_positive());
            let is_absolute = match self.dialect {
                Dialect::Auto => metric.is_dogstatsd && !entry.has_risen,
                dialect => dialect == Dialect::Dogstatsd,
            };
            let value = match value {
                Value::Change(number) if is_absolute => &Value::Number(*number),
                value => value,
            };
            let decreases = matches!(value, Value::Change(_)) && !entry.has_risen;
            entry.is_doubtful = Some(decreases && entry.is_doubtful != Some(false));
            if !entry.state.take(value, metric.rate) {
                self.drops.add("statsd_set_members", 1);
            }
        }
    }

    /// Ends an interval, and returns its samples and drops.
    pub(crate) fn flush(&mut self) -> (Vec<Sample>, Drops) {
        let mut samples = vec![
            Sample::counter(
                SeriesKey::new("statsd.metrics_received"),
                self.received as f64,
            )
            .harm(Harm::Neither),
            Sample::counter(
                SeriesKey::new("statsd.lines_malformed"),
                self.malformed as f64,
            ),
        ];
        for (key, entry) in &mut self.series {
            entry.state.flush(key, &mut samples);
        }
        self.cycle += 1;
        let oldest = self.cycle.saturating_sub(RETENTION_CYCLES);
        self.series.retain(|_, e| e.seen >= oldest);
        self.unknown.retain(|_, (_, seen)| *seen >= oldest);
        (samples, std::mem::take(&mut self.drops))
    }
}

impl State {
    fn new(kind: Kind) -> Self {
        match kind {
            Kind::Counter => Self::Counter {
                total: 0.0,
                has_decreased: false,
            },
            Kind::Gauge => Self::Gauge(0.0),
            Kind::Distribution => Self::Distribution(Distribution::default()),
            Kind::Set => Self::Set(HashSet::new()),
        }
    }

    fn is(&self, kind: Kind) -> bool {
        matches!(
            (self, kind),
            (Self::Counter { .. }, Kind::Counter)
                | (Self::Gauge(_), Kind::Gauge)
                | (Self::Distribution(_), Kind::Distribution)
                | (Self::Set(_), Kind::Set)
        )
    }

    /// Returns false if a set has no room for the value.
    fn take(&mut self, value: &Value<'_>, rate: f64) -> bool {
        match (self, value) {
            (
                Self::Counter {
                    total,
                    has_decreased,
                },
                Value::Number(n),
            ) => {
                *total = finite(*total + n / rate);
                *has_decreased |= *n < 0.0;
            }
            (Self::Gauge(now), Value::Number(n)) => *now = *n,
            (Self::Gauge(now), Value::Change(by)) => *now = finite(*now + by),
            (Self::Distribution(d), Value::Number(n)) => d.take(*n, rate),
            (Self::Set(members), Value::Member(text)) => {
                let mut hasher = DefaultHasher::new();
                text.hash(&mut hasher);
                if members.len() >= MAX_MEMBERS {
                    return members.contains(&hasher.finish());
                }
                members.insert(hasher.finish());
            }
            _ => {}
        }
        true
    }

    fn flush(&mut self, key: &SeriesKey, out: &mut Vec<Sample>) {
        match self {
            // A counter that decreases is a gauge. The decrease is not a reset.
            Self::Counter {
                total,
                has_decreased: true,
            } => out.push(sample(key, "", *total)),
            Self::Counter { total, .. } => {
                let s = Sample::counter(key.clone(), *total).harm(Harm::Both);
                out.push(with_service(s));
            }
            Self::Gauge(value) => out.push(sample(key, "", *value)),
            Self::Set(members) => {
                out.push(sample(key, "", members.len() as f64));
                members.clear();
            }
            Self::Distribution(d) => d.flush(key, out),
        }
    }
}

impl Distribution {
    fn take(&mut self, value: f64, rate: f64) {
        let weight = 1.0 / rate;
        self.weight = finite(self.weight + weight);
        self.total = finite(self.total + weight);
        self.sum = finite(self.sum + value * weight);
        self.skipped += 1;
        if self.skipped < self.stride {
            return;
        }
        self.skipped = 0;
        self.kept.push(value);
        if self.kept.len() >= MAX_KEPT {
            let mut nth = 0usize;
            self.kept.retain(|_| {
                nth += 1;
                nth.is_multiple_of(2)
            });
            self.stride = self.stride.max(1) * 2;
        }
    }

    fn flush(&mut self, key: &SeriesKey, out: &mut Vec<Sample>) {
        let mut values = std::mem::take(&mut self.kept);
        values.sort_by(f64::total_cmp);
        let count = SeriesKey {
            metric: format!("{}.count", key.metric),
            labels: key.labels.clone(),
        };
        out.push(with_service(
            Sample::counter(count, self.total).harm(Harm::Both),
        ));
        if let (Some(min), Some(max)) = (values.first(), values.last()) {
            // Nearest rank: the smallest value that at least q of all are at or below.
            let at = |q: f64| values[((q * values.len() as f64).ceil() as usize).max(1) - 1];
            for (name, value, harm) in [
                ("min", *min, Harm::Neither),
                ("max", *max, Harm::Neither),
                ("mean", self.sum / self.weight, Harm::High),
                ("p50", at(0.5), Harm::High),
                ("p95", at(0.95), Harm::High),
                ("p99", at(0.99), Harm::High),
            ] {
                out.push(sample(key, name, value).harm(harm));
            }
        }
        *self = Self {
            total: self.total,
            ..Self::default()
        };
    }
}

/// Clamps a sum that has overflowed, so that it can still be reported.
fn finite(value: f64) -> f64 {
    value.clamp(f64::MIN, f64::MAX)
}

fn sample(key: &SeriesKey, statistic: &str, value: f64) -> Sample {
    let mut series = key.clone();
    if !statistic.is_empty() {
        series.metric = format!("{}.{statistic}", series.metric);
    }
    debug_assert!(series.metric.len() <= MAX_LABEL_BYTES);
    with_service(Sample::gauge(series, value))
}

/// Attributes a sample to the service in its `service` tag.
fn with_service(sample: Sample) -> Sample {
    let service = sample.series.labels.get("service").map(String::as_str);
    match service.map(ServiceName::new) {
        Some(Ok(service)) => sample.of(&service),
        _ => sample,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::SeriesKind;
    use proptest::prelude::*;

    fn value(samples: &[Sample], series: &str) -> Option<f64> {
        samples
            .iter()
            .find(|s| s.series.to_string() == series)
            .map(|s| s.value)
    }

    #[test]
    fn every_metric_type_is_aggregated() {
        let mut a = Aggregate::new(100);
        a.datagram(
            b"hits:2|c|@0.5\nhits:1|c\ntemp:20|g\ntemp:-5|g\ntemp:+1|g\nu:a|s\nu:b|s\nu:a|s",
        );
        a.datagram(b"lat:10|ms|#service:shop\nlat:20:30|ms|#service:shop\nbad");
        let (samples, drops) = a.flush();
        for (series, want) in [
            ("custom.hits", 5.0),
            ("custom.temp", 16.0),
            ("custom.u", 2.0),
            ("custom.lat.count{service=\"shop\"}", 3.0),
            ("custom.lat.mean{service=\"shop\"}", 20.0),
            ("custom.lat.p50{service=\"shop\"}", 20.0),
            ("custom.lat.p99{service=\"shop\"}", 30.0),
            ("statsd.lines_malformed", 1.0),
        ] {
            assert_eq!(value(&samples, series), Some(want), "{series}");
        }
        let latency = samples
            .iter()
            .find(|s| s.series.metric == "custom.lat.p50")
            .unwrap();
        assert_eq!(latency.service, ServiceName::new("shop").ok());
        assert_eq!(drops.by_reason().get("statsd_no_value"), Some(&1));
        // A silent interval: counters and gauges stay, distributions and sets are empty.
        let (samples, _) = a.flush();
        assert_eq!(value(&samples, "custom.hits"), Some(5.0));
        assert_eq!(value(&samples, "custom.u"), Some(0.0));
        assert_eq!(value(&samples, "custom.lat.p50{service=\"shop\"}"), None);
    }

    #[test]
    fn a_negative_gauge_is_a_value_in_dogstatsd_and_else_a_change() {
        for (dialect, lines, expected, is_doubtful) in [
            (Dialect::Auto, "t:-4|g|#a\nt:-5|g|#a", -5.0, false),
            (Dialect::Auto, "t:+4|g|#a\nt:-1|g|#a", 3.0, false),
            (Dialect::Auto, "t:-4|g\nt:-5|g", -9.0, true),
            (Dialect::Dogstatsd, "t:-4|g\nt:-5|g", -5.0, false),
            (Dialect::Etsy, "t:-4|g|#a\nt:-5|g|#a", -9.0, false),
        ] {
            let mut a = Aggregate::new(10).with_dialect(dialect);
            a.datagram(lines.as_bytes());
            assert_eq!(a.doubtful_gauge().is_some(), is_doubtful, "{lines}");
            assert_eq!(a.flush().0[2].value, expected, "{lines}");
        }
    }

    #[test]
    fn events_and_service_checks_become_log_events() {
        let mut a = Aggregate::new(10);
        a.datagram("_e{4,4}:a|é|lost|t:error|#service:shop\n_e{1,0}:b|\n_e{9,9}:c|d".as_bytes());
        a.datagram(b"_sc|db|2|#service:shop|m:a|b\n_sc|cache|3|m:no socket\n_sc|x|7");
        let events = a.take_events(Timestamp::from_secs(1));
        let reported: Vec<_> = events.iter().map(|e| (e.level, &*e.message)).collect();
        assert_eq!(
            reported,
            [
                (Level::Critical, "service check db fails: a|b"),
                (Level::Error, "a|é: lost")
            ]
        );
        assert_eq!(events[0].service, ServiceName::new("shop").ok());
        assert_eq!(
            a.unknown_checks().map(|(name, _)| name).collect::<Vec<_>>(),
            ["cache"]
        );
        let (samples, drops) = a.flush();
        assert_eq!(
            value(&samples, "custom.db.state{service=\"shop\"}"),
            Some(2.0)
        );
        assert_eq!(drops.by_reason().get("statsd_bad_notice"), Some(&2));
    }

    #[test]
    fn distinct_names_and_tags_stay_distinct_series() {
        let mut a = Aggregate::new(10);
        a.datagram("\u{feff}温度:1|g\r\n湿度:2|g\nq:3|g|#r:a,r:z\nq:4|g|#r:z|#r:b".as_bytes());
        let (samples, _) = a.flush();
        for (series, expected) in [
            ("custom.温度", 1.0),
            ("custom.湿度", 2.0),
            ("custom.q{r=\"a,z\"}", 3.0),
            ("custom.q{r=\"b,z\"}", 4.0),
        ] {
            assert_eq!(value(&samples, series), Some(expected), "{series}");
        }
    }

    #[test]
    fn the_members_beyond_a_full_set_are_counted() {
        let mut a = Aggregate::new(10);
        for member in (0..MAX_MEMBERS + 2).chain([0]) {
            a.datagram(format!("users:{member}|s").as_bytes());
        }
        assert_eq!(a.flush().1.by_reason()["statsd_set_members"], 2);
    }

    #[test]
    fn a_notice_about_another_host_belongs_to_no_service() {
        for (fields, is_own) in [
            ("h:WEB-1.example.|#service:shop", true),
            ("#service:shop,host:shop.example", true),
            ("h:web-2|#service:shop", false),
            ("#service:shop,host:web-2", false),
        ] {
            let mut a = Aggregate::new(10).with_hosts(vec!["web-1".parse().unwrap()]);
            a.datagram(format!("_sc|db|2|{fields}").as_bytes());
            let event = a.take_events(Timestamp::from_secs(1)).remove(0);
            assert_eq!(event.service.is_some(), is_own, "{fields}");
            assert_eq!(event.message.ends_with("(on web-2)"), !is_own, "{fields}");
        }
    }

    #[test]
    fn a_counter_that_decreases_becomes_a_gauge() {
        let mut a = Aggregate::new(10);
        a.datagram(b"x:5|c");
        assert_eq!(a.flush().0[2].kind, SeriesKind::Counter);
        a.datagram(b"x:-2|c");
        let (samples, _) = a.flush();
        assert_eq!(
            (samples[2].kind, samples[2].value),
            (SeriesKind::Gauge, 3.0)
        );
    }

    #[test]
    fn a_flood_of_names_is_bounded_and_silent_ones_are_evicted() {
        let mut a = Aggregate::new(3);
        for i in 0..10 {
            a.datagram(format!("n{i}:1|c").as_bytes());
        }
        let (samples, drops) = a.flush();
        assert_eq!(samples.len(), 2 + 3);
        assert_eq!(drops.by_reason().get("statsd_series"), Some(&7));
        for _ in 0..=RETENTION_CYCLES {
            a.flush();
        }
        a.datagram(b"new:1|c");
        assert_eq!(value(&a.flush().0, "custom.new"), Some(1.0));
    }

    proptest! {
        #[test]
        fn a_million_values_keep_their_quantiles_in_bounded_memory(scale in 1.0f64..1e6) {
            let mut d = Distribution::default();
            for i in 0..50_000 {
                d.take(f64::from(i) / 50_000.0 * scale, 1.0);
                assert!(d.kept.len() <= MAX_KEPT);
            }
            let mut out = Vec::new();
            d.flush(&SeriesKey::new("custom.x"), &mut out);
            let p95 = value(&out, "custom.x.p95").unwrap();
            prop_assert!((p95 / scale - 0.95).abs() < 0.01);
        }

        #[test]
        fn arbitrary_streams_yield_only_finite_values(
            lines in proptest::collection::vec("[ab]:[-+]?[0-9]{1,3}(e308)?\\|(c|g|ms|s)(\\|@0\\.[0-9])?", 0..40),
        ) {
            let mut a = Aggregate::new(4);
            for line in &lines { a.datagram(line.as_bytes()); }
            for s in a.flush().0 { prop_assert!(s.value.is_finite(), "{} {}", s.series, s.value); }
        }
    }
}
