//! Prometheus' text format, version 0.0.4, written by hand: families with HELP and TYPE, escaped
//! labels, no series twice.

mod conventions;

use hale_model::{HostName, Sample, SeriesKind};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// The media type of the text.
pub const MEDIA_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The maximum number of series in a family. Further ones are omitted and counted.
pub const MAX_SERIES: usize = 10_000;
const HOST_PREFIX: &str = "hale_host_";
/// Without a prefix of its own, an outside `health_up` would pass for `health.up`.
const EXTERNAL_PREFIX: &str = "hale_external_";

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A value that goes up and down.
    Gauge,
    /// A count that only rises; its name ends in `_total`.
    Counter,
    /// Cumulative buckets: its points are named with `_bucket`, `_sum`, `_count`.
    Histogram,
}

impl Kind {
    fn as_str(self) -> &'static str {
        match self {
            Self::Gauge => "gauge",
            Self::Counter => "counter",
            Self::Histogram => "histogram",
        }
    }
}

/// One value of a family.
#[derive(Debug, Clone, PartialEq)]
pub struct Point {
    /// The suffix of the family's name: empty, or a histogram's `_bucket`, `_sum` or `_count`.
    pub suffix: &'static str,
    /// Its labels, in order.
    pub labels: Vec<(String, String)>,
    /// Its value.
    pub value: f64,
}

/// A metric with all its series.
#[derive(Debug, Clone, PartialEq)]
pub struct Family {
    /// The name. Invalid characters become `_`.
    pub name: String,
    /// The help text.
    pub help: String,
    /// The type.
    pub kind: Kind,
    /// Its series.
    pub points: Vec<Point>,
}

impl Family {
    /// A family without series yet.
    pub fn new(kind: Kind, name: impl Into<String>, help: impl Into<String>) -> Self {
        Self {
            name: name.into(),
            help: help.into(),
            kind,
            points: Vec::new(),
        }
    }

    /// A gauge with one value.
    pub fn gauge(name: &str, help: &str, value: f64) -> Self {
        Self::new(Kind::Gauge, name, help).point([], value)
    }

    /// A counter with one value.
    pub fn counter(name: &str, help: &str, value: f64) -> Self {
        Self::new(Kind::Counter, name, help).point([], value)
    }

    /// Adds a series.
    #[must_use]
    pub fn point<const N: usize>(mut self, labels: [(&str, &str); N], value: f64) -> Self {
        let labels = labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        self.points.push(Point {
            suffix: "",
            labels,
            value,
        });
        self
    }
}

/// Returns a host's latest samples as families named `hale_host_NAME` or `hale_external_NAME`, each
/// series with a `host` label.
///
/// Names follow Prometheus' conventions. 0.5.0 exported the host's own series without them, so those
/// also keep their old name.
pub fn of_samples(host: &HostName, samples: &[Sample]) -> Vec<Family> {
    let of_origin = |is_external| samples.iter().filter(move |s| s.is_external == is_external);
    let mut out = Vec::new();
    for family in group(host, HOST_PREFIX, of_origin(false)) {
        let alias = conventions::apply(HOST_PREFIX, family.clone());
        let is_renamed = alias.name != family.name;
        out.push(family);
        out.extend(is_renamed.then_some(alias));
    }
    let external = group(host, EXTERNAL_PREFIX, of_origin(true));
    out.extend(external.map(|family| conventions::apply(EXTERNAL_PREFIX, family)));
    out
}

fn group<'a>(
    host: &HostName,
    prefix: &str,
    samples: impl Iterator<Item = &'a Sample>,
) -> impl Iterator<Item = Family> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    for sample in samples {
        let kind = match sample.kind {
            SeriesKind::Gauge => Kind::Gauge,
            SeriesKind::Counter => Kind::Counter,
        };
        let end = if kind == Kind::Counter && !sample.series.metric.ends_with("_total") {
            "_total"
        } else {
            ""
        };
        let name = format!("{prefix}{}{end}", metric_name(&sample.series.metric));
        let family = families.entry(name.clone()).or_insert_with(|| {
            Family::new(
                kind,
                name,
                format!("Latest collected value of {}.", sample.series.metric),
            )
        });
        let mut labels = vec![("host".to_owned(), host.to_string())];
        labels.extend(sample.series.labels.iter().map(|(k, v)| match k.as_str() {
            "host" => ("label_host".to_owned(), v.clone()),
            _ => (k.clone(), v.clone()),
        }));
        if let Some(service) = &sample.service
            && !sample.series.labels.contains_key("service")
        {
            labels.push(("service".to_owned(), service.to_string()));
        }
        family.points.push(Point {
            suffix: "",
            labels,
            value: sample.value,
        });
    }
    families.into_values()
}

/// Writes families as text: each name once, each series once (the first wins: a scraper would
/// reject the whole page otherwise).
pub fn encode(families: &[Family]) -> String {
    let mut by_name: BTreeMap<String, Vec<&Family>> = BTreeMap::new();
    for family in families {
        by_name
            .entry(metric_name(&family.name))
            .or_default()
            .push(family);
    }
    let mut out = String::new();
    let mut left_out = 0usize;
    for (name, parts) in by_name {
        let Some(first) = parts.first() else { continue };
        let mut seen = BTreeSet::new();
        // Writing to a String can't fail.
        let _ = writeln!(out, "# HELP {name} {}", escape_help(&first.help));
        let _ = writeln!(out, "# TYPE {name} {}", first.kind.as_str());
        for point in parts
            .iter()
            .filter(|f| f.kind == first.kind)
            .flat_map(|f| &f.points)
        {
            let series = format!("{name}{}{}", point.suffix, labels(&point.labels));
            if seen.len() < MAX_SERIES && seen.insert(series.clone()) {
                let _ = writeln!(out, "{series} {}", number(point.value));
            } else {
                left_out += 1;
            }
        }
    }
    let _ = writeln!(
        out,
        "# HELP hale_metrics_left_out Series omitted from this scrape as duplicates or over the limit.\n\
         # TYPE hale_metrics_left_out gauge\nhale_metrics_left_out {left_out}"
    );
    out
}

fn labels(labels: &[(String, String)]) -> String {
    if labels.is_empty() {
        return String::new();
    }
    let mut names = BTreeSet::new();
    let parts: Vec<String> = labels
        .iter()
        .map(|(k, v)| (label_name(k), v))
        .filter(|(k, _)| names.insert(k.clone()))
        .map(|(k, v)| format!("{k}=\"{}\"", escape_label(v)))
        .collect();
    format!("{{{}}}", parts.join(","))
}

/// `[a-zA-Z_:][a-zA-Z0-9_:]*`.
fn metric_name(text: &str) -> String {
    sanitise(text, |c| c.is_ascii_alphanumeric() || c == '_' || c == ':')
}

/// `[a-zA-Z_][a-zA-Z0-9_]*`, and not `__…`, which Prometheus keeps for itself.
fn label_name(text: &str) -> String {
    let name = sanitise(text, |c| c.is_ascii_alphanumeric() || c == '_');
    if name.starts_with("__") {
        format!("label{name}")
    } else {
        name
    }
}

fn sanitise(text: &str, allowed: impl Fn(char) -> bool) -> String {
    let name: String = text
        .chars()
        .map(|c| if allowed(c) { c } else { '_' })
        .collect();
    if name.starts_with(|c: char| !c.is_ascii_digit()) {
        name
    } else {
        format!("_{name}")
    }
}

fn escape_label(text: &str) -> String {
    text.replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
}

fn escape_help(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n")
}

fn number(value: f64) -> String {
    if value.is_nan() {
        "NaN".into()
    } else if value.is_infinite() {
        if value > 0.0 {
            "+Inf".into()
        } else {
            "-Inf".into()
        }
    } else {
        format!("{value}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::SeriesKey;

    #[test]
    fn labels_and_help_are_escaped() {
        let family = Family::new(Kind::Gauge, "a.b-c", "one\\two\nthree")
            .point(
                [("mo-unt", "a\"b\\c\nd"), ("__name__", "x"), ("1", "y")],
                f64::NAN,
            )
            .point([], f64::INFINITY);
        let text = encode(&[family]);
        assert!(
            text.starts_with(
                "# HELP a_b_c one\\\\two\\nthree\n# TYPE a_b_c gauge\n\
             a_b_c{mo_unt=\"a\\\"b\\\\c\\nd\",label__name__=\"x\",_1=\"y\"} NaN\na_b_c +Inf\n"
            ),
            "{text}"
        );
    }

    #[test]
    fn no_series_is_written_twice() {
        let one = Family::gauge("a.b", "first", 1.0);
        let two = Family::gauge("a_b", "second", 2.0);
        let text = encode(&[one, two]);
        assert_eq!(
            text.lines()
                .filter(|l| l.starts_with("a_b "))
                .collect::<Vec<_>>(),
            ["a_b 1"]
        );
        assert!(text.contains("hale_metrics_left_out 1"));
    }

    #[test]
    fn samples_become_families_with_their_host() {
        let host = HostName::new("db-01").unwrap();
        let key = SeriesKey::new("system.disk_usage_percent").with("mount", "/var");
        let samples = [
            Sample::percent(key, 94.8),
            Sample::counter(SeriesKey::new("database.deadlocks"), 3.0),
        ];
        let text = encode(&of_samples(&host, &samples));
        assert!(
            text.contains(
                "hale_host_system_disk_usage_percent{host=\"db-01\",mount=\"/var\"} 94.8\n"
            )
        );
        assert!(text.contains("# TYPE hale_host_database_deadlocks_total counter\n"));
    }

    #[test]
    fn only_a_hosts_own_series_keeps_an_unconventional_name() {
        let own = Sample::gauge(SeriesKey::new("process.total"), 3.0);
        let external = Sample {
            is_external: true,
            ..Sample::gauge(SeriesKey::new("jobs_total"), 4.0)
        };
        let families = of_samples(&HostName::new("db-01").unwrap(), &[own, external]);
        assert_eq!(
            Vec::from_iter(families.iter().map(|f| f.name.as_str())),
            [
                "hale_host_process_total",
                "hale_host_process_total_value",
                "hale_external_jobs_total_value"
            ]
        );
    }
}
