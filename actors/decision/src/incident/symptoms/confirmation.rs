//! Finds the deviations that series of 2 independent kinds confirm.
//!
//! Each series without a service has an incident of its own, so the series of different incidents
//! confirm each other. That holds only among mere deviations: any other incident is notified for
//! itself, and explains its own series.

use super::series::KEY_PREFIX;
use super::sign::{End, Sign};
use super::statement::of_reading;
use crate::incident::{MAX_PENDING, Open};
use hale_model::SymptomKind::{Deviation, Logged};
use hale_model::{
    Anomaly, Direction, Extent, Incident, Observed, Reading, SeriesKey, Severity, Symptom,
    Timestamp, Urgency,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// The key of the symptom for a confirmed deviation.
pub(crate) const CONFIRMED_KEY: &str = "deviation";
/// A deviation counts once it has lasted this long.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(60);
/// The tolerance for the timing of samples.
const JITTER: Duration = Duration::from_secs(1);
/// An anomaly may stay active for hours after its last abnormal reading, but counts only this long.
const CONFIRMATION_WINDOW: Duration = Duration::from_secs(600);
/// A series is back to normal below this share of its anomaly's peak, if it is also within
/// [`MAX_ECHO_STDDEVS`] of the expected value.
const MAX_ECHO_SHARE: f64 = 0.25;
const MAX_ECHO_STDDEVS: f64 = 3.0;

/// The starts of words in the names of series that rise with ordinary work.
const LOAD_WORDS: &[&str] = &[
    "bytes",
    "client",
    "commit",
    "connection",
    "count",
    "cpu",
    "hit",
    "load",
    "memory",
    "operation",
    "qps",
    "queries",
    "request",
    "rps",
    "throughput",
    "total",
    "traffic",
];

/// The words that distinguish statistics of one quantity.
const STATISTICS: &[&str] = &[
    "average", "avg", "bucket", "lower", "max", "maximum", "mean", "median", "min", "minimum",
    "rate", "stddev", "sum", "upper",
];

/// Returns whether an incident shows nothing but series that deviate, and harmless log lines.
pub(crate) fn is_mere_deviation(incident: &Incident) -> bool {
    let is_minor = |s: &Symptom| s.kind == Logged && s.urgency == Urgency::None;
    incident.urgency < Urgency::Page
        && incident.symptoms.iter().any(deviates)
        && (incident.symptoms.iter()).all(|s| deviates(s) || is_minor(s))
}

/// Returns whether an incident shows only deviations and log lines, and nothing has confirmed them.
pub(crate) fn is_harmless(incident: &Incident) -> bool {
    incident.urgency == Urgency::None
        && !incident.symptoms.is_empty()
        && (incident.symptoms.iter()).all(|s| deviates(s) || s.kind == Logged)
}

fn deviates(symptom: &Symptom) -> bool {
    // Other keys of that kind are states, such as a unit that is inactive.
    let key = &symptom.key;
    symptom.kind == Deviation && (key == CONFIRMED_KEY || key.starts_with(KEY_PREFIX))
}

/// The latest abnormal reading of each anomalous series.
#[derive(Debug, Default)]
pub(in crate::incident) struct Confirmation(BTreeMap<SeriesKey, Span>);

/// The time that a reading stands for. At an interval of 5 min, one reading is a lasting deviation.
#[derive(Debug)]
struct Span {
    anomaly: Anomaly,
    /// The anomaly's greatest distance from the expected value.
    peak: f64,
    /// When the series was next measured.
    until: Option<Timestamp>,
}

impl Span {
    /// Returns the span of an anomaly, given that of its series in the previous cycle.
    fn of(anomaly: &Anomaly, before: Option<Self>) -> Self {
        let reading = &anomaly.reading;
        let distance = (reading.value - reading.baseline.expected).abs();
        let before = before.filter(|span| span.anomaly.since == anomaly.since);
        let peak = before.as_ref().map_or(distance, |s| s.peak.max(distance));
        // The anomaly score stays high for some readings after the value is back to normal.
        let is_echo = distance < peak * MAX_ECHO_SHARE
            && distance <= reading.baseline.stddev * MAX_ECHO_STDDEVS;
        match before {
            Some(span) if is_echo || span.anomaly.reading.at == reading.at => span,
            _ => Self {
                anomaly: anomaly.clone(),
                peak,
                until: None,
            },
        }
    }
}

/// A series that has deviated for long enough to confirm another.
struct Witness<'a> {
    anomaly: &'a Anomaly,
    kind: String,
}

impl Confirmation {
    /// Returns for each incident the sign of its confirmed deviation, if it has one. Only the first
    /// `known` incidents have been assessed before.
    pub(in crate::incident) fn signs(
        &mut self,
        observed: &Observed,
        open: &[Open],
        known: usize,
    ) -> Vec<Option<Sign>> {
        let witnesses = self.witnesses(observed);
        let incidents = Vec::from_iter(open.iter().enumerate().map(|(at, open)| {
            let is_mere = match at < known {
                true => is_mere_deviation(&open.incident),
                false => open.incident.urgency == Urgency::None,
            };
            let own = witnesses.iter().filter(|w| open.takes_anomaly(w.anomaly));
            (is_mere, Vec::from_iter(own))
        }));
        let mere = incidents.iter().filter(|(is_mere, _)| *is_mere);
        let of_host = Vec::from_iter(mere.flat_map(|(_, own)| own).copied());
        let signs = incidents.iter().map(|(is_mere, own)| match is_mere {
            true => sign(own, &of_host),
            false => sign(own, own),
        });
        signs.collect()
    }

    /// Takes a cycle, and returns the series that count in it.
    fn witnesses(&mut self, observed: &Observed) -> Vec<Witness<'_>> {
        let mut before = std::mem::take(&mut self.0);
        let all = observed.anomalies.iter();
        let severe = all.filter(|a| a.severity >= Severity::Warning);
        for anomaly in severe.take(MAX_PENDING) {
            let series = &anomaly.reading.series;
            let span = Span::of(anomaly, before.remove(series));
            self.0.insert(series.clone(), span);
        }
        for (series, _) in &observed.values {
            if let Some(span) = self.0.get_mut(series)
                && span.anomaly.reading.at < observed.at
            {
                span.until.get_or_insert(observed.at);
            }
        }
        let counting = self.0.values().filter(|span| {
            let until = span.until.unwrap_or(observed.at);
            until.since(span.anomaly.since) + JITTER >= CONFIRMATION_DELAY
                && observed.at.since(until) <= CONFIRMATION_WINDOW
        });
        let witnesses = counting.filter_map(|Span { anomaly, .. }| {
            let kind = kind(&anomaly.reading)?;
            Some(Witness { anomaly, kind })
        });
        witnesses.collect()
    }
}

/// Returns a notice if one of an incident's `own` series has a witness of another kind in `all`.
fn sign(own: &[&Witness<'_>], all: &[&Witness<'_>]) -> Option<Sign> {
    let first = own.first()?;
    let second = own.iter().chain(all).find(|w| w.kind != first.kind)?;
    let (first, mut second) = (first.anomaly, second.anomaly.clone());
    if second.reading.service == first.reading.service {
        second.reading.service = None;
    }
    let state = |anomaly: &Anomaly| match anomaly.is_only_burst() {
        true => format!("{} (a burst)", of_reading(&anomaly.reading)),
        false => of_reading(&anomaly.reading),
    };
    let key = CONFIRMED_KEY.to_owned();
    let text = format!("{}; {}", state(first), state(&second));
    Some(Sign {
        extent: Some(extent(all)),
        ..Sign::new(key, Deviation, Urgency::Notice, text, End::Absent)
    })
}

fn extent(witnesses: &[&Witness<'_>]) -> Extent {
    let mut by_kind = BTreeMap::new();
    for witness in witnesses {
        let sigma = by_kind.entry(&witness.kind).or_insert(0_u32);
        *sigma = (*sigma).max(witness.anomaly.reading.sigma.abs() as u32);
    }
    let mut sigmas = Vec::from_iter(by_kind.into_values());
    sigmas.sort_unstable();
    Extent {
        kinds: sigmas.len() as u32,
        // One series that is nearly constant can have any deviation.
        sigma: sigmas.iter().nth_back(1).copied().unwrap_or(0),
    }
}

/// Returns the group of series that move together. Those that rise with ordinary work have none.
/// A series whose name says nothing is a kind of its own, whatever its labels and statistic.
fn kind(reading: &Reading) -> Option<String> {
    let metric = reading.series.metric.as_str();
    let mut words = quantity(metric);
    // The columns of a CSV file share its name, and each heading names a quantity.
    if let Some(heading) = reading.series.labels.get("column") {
        words.extend(quantity(heading));
    }
    let has = |parts: &[&str]| words.iter().any(|w| parts.iter().any(|p| w.starts_with(p)));
    let is_count = words.last().is_some_and(|word| word == "count");
    let is_low = reading.direction() == Direction::Below;
    let kind = match metric {
        "database.replicas" => "replication",
        "process.zombies"
        | "systemd.unit_restarts"
        | "database.connections_idle_in_transaction" => metric,
        "system.swap_percent" | "system.psi_memory_full_avg10" => metric,
        "check.seconds" => "latency",
        "check.value" => reading.series.labels.get("label")?.as_str(),
        _ if SeriesKey::is_derived_from_logs(metric) => return None,
        // These parts of a histogram fall with its count.
        _ if is_low && (metric.ends_with("_sum") || metric.ends_with("_bucket")) => "throughput",
        _ if has(&["err", "fail", "drop", "reject", "deadlock", "timeout"]) => "errors",
        _ if has(&["lock"]) => "locks",
        _ if has(&["replication"]) => "replication",
        _ if has(&["latenc", "duration", "await"]) && !is_count => "latency",
        _ if !SeriesKey::can_be_pushed(metric) || metric.starts_with("statsd.") => return None,
        _ if has(LOAD_WORDS) => is_low.then_some("throughput")?,
        _ => return Some(words.join("_")),
    };
    Some(kind.to_owned())
}

/// Returns the words of a metric's name in lower case, without those that name a statistic.
fn quantity(metric: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for c in metric.chars() {
        if follows_lower_case && c.is_uppercase() {
            spaced.push(' ');
        }
        follows_lower_case = c.is_lowercase();
        spaced.extend(c.to_lowercase());
    }
    let (mut words, mut follows_statistic) = (vec![], false);
    for word in spaced.split(|c: char| !c.is_alphanumeric()) {
        // A number is part of the statistic in `p99.9` and `upper_90`, but not in `metric_7`.
        let is_number = word.chars().all(|c| c.is_ascii_digit());
        follows_statistic = is_statistic(word) || follows_statistic && is_number;
        if !follows_statistic && !word.is_empty() {
            words.push(word.to_owned());
        }
    }
    words
}

/// Returns whether a word names a statistic or its window, like `max`, `p99`, `95th` or `rate5m`.
fn is_statistic(word: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let (name, rest) = word.split_at(word.find(is_digit).unwrap_or(word.len()));
    match (name, rest.trim_start_matches(is_digit)) {
        ("percentile" | "quantile", "") => true,
        // Smaller numbers, as in `p1` and `p2`, more often number things.
        ("p" | "q", "") => rest.len() > 1,
        ("", "th" | "percentile" | "s" | "m" | "min" | "h" | "d") => true,
        (_, "" | "s" | "m" | "h" | "d") => STATISTICS.contains(&name),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::incident::tests::{anomaly, at, cycle, line};
    use crate::incident::{Correlator, Settings};
    use hale_model::{Anomaly, Extent, Incident, Level, Observed, Urgency};
    use std::ops::Range;

    /// A series without a service, and the cycles in which it is abnormal.
    type Deviation<'a> = (&'a str, Range<i64>);

    /// Returns a cycle that measures every series. An anomaly stays active after its last reading.
    fn measured(n: i64, interval: i64, all: &[Deviation<'_>]) -> Observed {
        let begun = all.iter().filter(|(_, during)| during.start <= n);
        let anomalies = Vec::from_iter(begun.map(|(series, during)| {
            let mut anomaly = anomaly(series, None, 9.0);
            anomaly.since = at(during.start * interval);
            anomaly.reading.at = at(n.min(during.end - 1) * interval);
            anomaly
        }));
        let value = |a: &Anomaly| (a.reading.series.clone(), a.reading.value);
        Observed {
            values: anomalies.iter().map(value).collect(),
            ..cycle(n * interval, &anomalies, &[])
        }
    }

    fn play(cycles: impl IntoIterator<Item = Observed>) -> Vec<Incident> {
        let mut correlator = Correlator::new(Settings::default());
        for observed in cycles {
            correlator.on(observed.at, &observed);
        }
        correlator.open().cloned().collect()
    }

    fn is_confirmed(interval: i64, all: &[Deviation<'_>]) -> bool {
        let incidents = play((0..20).map(|n| measured(n, interval, all)));
        assert!(!incidents.is_empty());
        incidents.iter().any(|i| i.urgency == Urgency::Notice)
    }

    #[test]
    fn copies_of_one_quantity_and_load_do_not_confirm_each_other() {
        for (first, second, expected) in [
            ("metric_1", "metric_12", true),
            ("m1", "m2", true),
            ("queue_depth", "apiLatencyP99", true),
            ("system.swap_percent", "backlog", true),
            (r#"backlog{shard="1"}"#, r#"backlog{shard="2"}"#, false),
            (r#"x{column="latency"}"#, r#"x{column="errors"}"#, true),
            (r#"x{column="p50"}"#, r#"x{column="p99"}"#, false),
            (r#"latency{column="a"}"#, r#"latency{column="b"}"#, false),
            ("render.p50", "render.p99.9", false),
            ("render_p50_ms", "render_p99_ms", false),
            ("render_95th_percentile", "render_avg", false),
            ("render.mean", "render.upper_90", false),
            ("RenderAverage", "RenderMaximum", false),
            ("job:render:rate5m", "job:render:rate1h", false),
            ("render_seconds", "render_seconds_sum", false),
            ("p50", "p99", false),
            ("api_latency", "db_query_duration_seconds", false),
            ("backlog", "CPUUtilization", false),
            ("backlog", "http_requests_total", false),
        ] {
            let found = is_confirmed(10, &[(first, 0..20), (second, 0..20)]);
            assert_eq!(found, expected, "{first} and {second}");
        }
    }

    #[test]
    fn a_reading_counts_until_the_next_one_at_any_interval() {
        for (interval, readings, expected) in [
            (10, 5, false),
            (10, 6, true),
            (30, 1, false),
            (30, 2, true),
            (300, 1, true),
        ] {
            let found = is_confirmed(interval, &[("a", 0..readings), ("b", 0..readings)]);
            assert_eq!(found, expected, "{readings} readings, {interval} s apart");
        }
    }

    #[test]
    fn a_series_that_has_long_been_normal_confirms_nothing() {
        assert!(is_confirmed(300, &[("a", 0..2), ("b", 2..20)]));
        assert!(!is_confirmed(300, &[("a", 0..2), ("b", 8..20)]));
    }

    #[test]
    fn a_high_score_after_the_return_to_normal_does_not_prolong_a_spike() {
        for (later, expected) in [(0.45, Urgency::None), (2.0, Urgency::Notice)] {
            let incidents = play((0..20).map(|n| {
                let mut observed = measured(n, 10, &[("a", 0..20), ("b", 0..20)]);
                for Anomaly { reading, .. } in &mut observed.anomalies {
                    reading.value = if n < 2 { 50.0 } else { later };
                    reading.baseline.stddev = 0.08;
                }
                observed
            }));
            assert_eq!(incidents[0].urgency, expected, "{later}");
        }
    }

    #[test]
    fn a_burst_counts_and_is_named() {
        let incidents = play((0..3).map(|n| {
            let mut observed = measured(n, 300, &[("a", 0..3), ("b", 0..1)]);
            observed.anomalies[1].burst = Some(6.0);
            observed
        }));
        assert_eq!(
            incidents[0].title,
            "a is 0.98, usually 0.42; b is 0.98, usually 0.42 (a burst)"
        );
    }

    #[test]
    fn an_incident_with_errors_does_not_confirm_the_deviations_of_others() {
        let incidents = play((0..20).map(|n| {
            let mut observed = measured(n, 10, &[("a", 0..20), ("b", 0..20)]);
            observed.anomalies[0].reading.service = "shop".parse().ok();
            let errors = [line(Some("shop"), Level::Error, "KeyError: price", 5)];
            observed.events = cycle(n * 10, &[], &errors).events;
            observed
        }));
        let urgencies = Vec::from_iter(incidents.iter().map(|i| i.urgency));
        assert_eq!(urgencies, [Urgency::Notice, Urgency::None]);
    }

    #[test]
    fn a_wide_episode_reports_its_extent_and_leaves_room_for_warnings() {
        let names = Vec::from_iter((0..40).map(|n| format!("metric_{n}")));
        let all = Vec::from_iter(names.iter().map(|name| (name.as_str(), 0..20)));
        let errors = [line(Some("shop"), Level::Error, "KeyError: price", 5)];
        let incidents = play((0..20).map(|n| Observed {
            events: cycle(n * 10, &[], if n < 19 { &[] } else { &errors }).events,
            ..measured(n, 10, &all)
        }));
        let (kinds, sigma) = (32, 9);
        assert_eq!(
            incidents[0].symptoms[0].extent,
            Some(Extent { kinds, sigma })
        );
        assert!(incidents.iter().any(|i| i.service.is_some()));
    }
}
