//! Host telemetry: samples of time series, and events.

use crate::event::{EventFields, EventKind};
use crate::id::{HostName, ServiceName};
use crate::labels::Labels;
use crate::redact;
use crate::sender::Sender;
use crate::time::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The maximum number of labels of a series.
pub const MAX_LABELS: usize = 16;
/// The maximum length of a metric name, label name or label value, in bytes.
pub const MAX_LABEL_BYTES: usize = 256;

/// The first segments of the names of Hale's own series. No outside sender may use them.
const BUILT_IN_NAMESPACES: &[&str] = &[
    "aws", "check", "custom", "database", "disk", "health", "log", "mysql", "process", "redis",
    "statsd", "system", "systemd", "trace",
];

/// A metric with its labels, written as `system.disk_usage_percent{mount="/var"}`.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub struct SeriesKey {
    /// The metric's name, such as `system.cpu_percent`. It is also the path to the value in the
    /// host's telemetry snapshot.
    pub metric: String,
    /// The labels that distinguish the series of one metric, such as a mount, interface or
    /// instance.
    #[schemars(with = "BTreeMap<String, String>")]
    pub labels: Labels,
}

impl SeriesKey {
    /// Creates a key without labels.
    pub fn new(metric: impl Into<String>) -> Self {
        Self {
            metric: metric.into(),
            labels: Labels::default(),
        }
    }

    /// Adds a label.
    #[must_use]
    pub fn with(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(name.into(), value.into());
        self
    }

    /// Returns whether the key has a name and respects [`MAX_LABELS`] and [`MAX_LABEL_BYTES`].
    pub fn is_within_limits(&self) -> bool {
        !self.metric.is_empty()
            && self.metric.len() <= MAX_LABEL_BYTES
            && self.labels.len() <= MAX_LABELS
            && self
                .labels
                .iter()
                .all(|(k, v)| k.len().max(v.len()) <= MAX_LABEL_BYTES)
    }

    /// Returns whether a metric, or a glob over metrics, counts log lines.
    pub fn is_derived_from_logs(metric: &str) -> bool {
        metric.starts_with("log.")
    }

    /// Returns whether a metric is in the namespace of a built-in sensor.
    pub fn is_built_in(metric: &str) -> bool {
        let namespace = metric.split_once('.').map_or(metric, |(first, _)| first);
        BUILT_IN_NAMESPACES.contains(&namespace)
    }

    /// Returns whether a sender can supply the values of a metric.
    pub fn can_be_pushed(metric: &str) -> bool {
        let namespace = metric.split('.').next();
        matches!(namespace, Some("custom" | "statsd" | "trace")) || !Self::is_built_in(metric)
    }

    /// Returns the key that stands for everything derived from a service's spans.
    pub fn of_traces(service: Option<&ServiceName>) -> Self {
        Self::new("trace").with("service", service.map_or("", ServiceName::as_str))
    }

    /// Removes secrets and personal data from its name and labels.
    pub fn redact(&mut self) {
        redact::in_place(&mut self.metric);
        for (name, value) in self.labels.iter_mut() {
            if let Some(redacted) = redact::field(name, value.as_str().into()).as_str() {
                redacted.clone_into(value);
            }
        }
    }

    /// Parses the [`fmt::Display`] form. Returns `None` if it is malformed.
    pub fn parse(text: &str) -> Option<Self> {
        let Some((metric, rest)) = text.split_once('{') else {
            return (!text.is_empty()).then(|| Self::new(text));
        };
        let mut key = Self::new(metric);
        let mut rest = rest.strip_suffix('}')?;
        while !rest.is_empty() {
            let (name, after) = rest.split_once("=\"")?;
            let mut value = String::new();
            let mut chars = after.char_indices();
            let end = loop {
                match chars.next()? {
                    (_, '\\') => value.push(chars.next()?.1),
                    (i, '"') => break i + 1,
                    (_, c) => value.push(c),
                }
            };
            key.labels.insert(name.to_owned(), value);
            rest = &after[end..];
            rest = rest.strip_prefix(',').unwrap_or(rest);
        }
        Some(key)
    }
}

impl fmt::Display for SeriesKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.metric)?;
        for (i, (k, v)) in self.labels.iter().enumerate() {
            let v = v.replace('\\', "\\\\").replace('"', "\\\"");
            write!(f, "{}{k}=\"{v}\"", if i == 0 { "{" } else { "," })?;
        }
        if self.labels.is_empty() {
            Ok(())
        } else {
            f.write_str("}")
        }
    }
}

/// The metric type of a series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "snake_case")]
pub enum SeriesKind {
    /// An instantaneous value.
    #[default]
    Gauge,
    /// A monotonic count, evaluated as a rate per second. A decrease indicates a restart.
    Counter,
}

/// The range of possible values. The maximum is the limit for trend forecasts.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Bounds {
    /// The minimum.
    pub min: f64,
    /// The maximum, in the sample's unit. Null if unbounded.
    #[schemars(with = "Option<f64>")]
    pub max: f64,
}

impl Bounds {
    /// Returns whether a value is within 1 % of the unhealthy end of the range, such as full or
    /// down. Always false for an unbounded or empty range.
    pub fn is_at_worst(&self, value: f64, harm: Harm) -> bool {
        let range = self.max - self.min;
        let near = 0.01 * range;
        let is_there = match harm {
            Harm::High => value >= self.max - near,
            Harm::Low => value <= self.min + near,
            Harm::Both | Harm::Neither => false,
        };
        is_there && range.is_finite() && range > 0.0
    }
}

/// The direction in which a metric is unhealthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema, Default)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// High values are unhealthy, as for usage, errors or latency.
    High,
    /// Low values are unhealthy, as for a cache hit ratio or free space.
    Low,
    /// Both high and low values can be unhealthy.
    #[default]
    Both,
    /// The metric is stored and shown but never evaluated, as for an identifier or a total.
    Neither,
}

/// One value of one series.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// The series.
    pub series: SeriesKey,
    /// The value, in the unit that the metric's name specifies.
    pub value: f64,
    /// The metric type.
    pub kind: SeriesKind,
    /// The range of possible values, if known.
    pub bounds: Option<Bounds>,
    /// The direction in which the metric is unhealthy.
    pub harm: Harm,
    /// The smallest significant change in the metric's unit, or zero if unknown.
    #[serde(default)]
    pub grain: f64,
    /// The number of seconds that an anomaly must last to count. With zero, it counts immediately.
    #[serde(default)]
    pub lasts_seconds: u32,
    /// Whether the series was zero while it was absent, like a program's usage before it starts.
    #[serde(default)]
    pub from_zero: bool,
    /// A counter's increase per second, measured on its sender's clock.
    #[serde(default)]
    pub rate: Option<f64>,
    /// Whether an exporter or an application defines the series, and not a built-in sensor.
    #[serde(default)]
    pub is_external: bool,
    /// Who contributed to the value. It is known only on the node that received it.
    #[serde(skip)]
    pub sender: Sender,
    /// The service that the series belongs to, if any.
    pub service: Option<ServiceName>,
}

impl Sample {
    /// Creates an unbounded gauge that is unhealthy in both directions.
    #[inline]
    pub fn gauge(series: SeriesKey, value: f64) -> Self {
        Self {
            series,
            value,
            kind: SeriesKind::Gauge,
            bounds: None,
            harm: Harm::Both,
            grain: 0.0,
            lasts_seconds: 0,
            from_zero: false,
            rate: None,
            is_external: false,
            sender: Sender::Trusted,
            service: None,
        }
    }

    /// Creates a percentage that is unhealthy when high.
    pub fn percent(series: SeriesKey, value: f64) -> Self {
        let bounds = Some(Bounds {
            min: 0.0,
            max: 100.0,
        });
        Self {
            bounds,
            harm: Harm::High,
            ..Self::gauge(series, value)
        }
    }

    /// Creates a counter that is unhealthy when its rate is high.
    pub fn counter(series: SeriesKey, value: f64) -> Self {
        Self {
            kind: SeriesKind::Counter,
            harm: Harm::High,
            ..Self::gauge(series, value)
        }
    }

    /// Returns the number to evaluate: a gauge's value, or a counter's rate if it has one.
    #[inline]
    pub fn reading(&self) -> Option<f64> {
        match self.kind {
            SeriesKind::Gauge => Some(self.value),
            SeriesKind::Counter => self.rate,
        }
    }

    /// Sets the direction in which the metric is unhealthy.
    #[must_use]
    pub fn harm(self, harm: Harm) -> Self {
        Self { harm, ..self }
    }

    /// Sets the bounds to `0..=max`.
    #[must_use]
    pub fn up_to(self, max: f64) -> Self {
        Self {
            bounds: Some(Bounds { min: 0.0, max }),
            ..self
        }
    }

    /// Sets the smallest significant change.
    #[must_use]
    pub fn grained(self, grain: f64) -> Self {
        Self { grain, ..self }
    }

    /// Sets how long an anomaly must last to count.
    #[must_use]
    pub fn lasting(self, lasts_seconds: u32) -> Self {
        Self {
            lasts_seconds,
            ..self
        }
    }

    /// Sets the service.
    #[must_use]
    pub fn of(self, service: &ServiceName) -> Self {
        Self {
            service: Some(service.clone()),
            ..self
        }
    }
}

/// The source of an event.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum EventSource {
    /// A line in a log file.
    Log,
    /// A sensor failure, such as a refused database connection or an unreachable endpoint.
    Sensor,
    /// A configured health check of a service.
    Health,
    /// The kernel, such as the OOM killer or a disk error.
    Kernel,
    /// The service manager: a unit failed or restarted.
    Unit,
    /// A firing alert from Alertmanager.
    Alert,
    /// A condition that Kubernetes or AWS currently reports, such as disk pressure on a node.
    Condition,
    /// A single event in Kubernetes or AWS, such as a spot interruption.
    Platform,
}

impl EventSource {
    /// Returns whether another system decides when the fault begins and ends. Its event is in every
    /// collection cycle until then.
    pub const fn is_resolved_upstream(self) -> bool {
        matches!(self, Self::Alert | Self::Condition)
    }
}

/// A log level: the syslog severities of RFC 5424 section 6.2.1, reduced to 5.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    Default,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "LogLevel")]
pub enum Level {
    /// Debug and trace.
    Debug,
    /// Informational and notice.
    #[default]
    Info,
    /// Warning.
    Warning,
    /// Error.
    Error,
    /// Critical, alert, emergency, fatal, panic.
    Critical,
}

/// A discrete event on a host. Lines with the same template in one collection cycle are aggregated
/// into one event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "HostEvent")]
pub struct Event {
    /// The time of the last occurrence.
    pub at: Timestamp,
    /// The event's source.
    pub source: EventSource,
    /// What the event reports. Every log line has the kind `log`.
    #[serde(default)]
    pub kind: EventKind,
    /// The details that its kind defines: strings, integers and booleans.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: EventFields,
    /// The service that the event belongs to, if known.
    pub service: Option<ServiceName>,
    /// The log level.
    pub level: Level,
    /// The message with its variable parts replaced by `<*>`.
    pub template: String,
    /// One original message, truncated and with secrets redacted.
    pub message: String,
    /// The number of aggregated occurrences.
    pub count: u64,
    /// The file, unit or check that produced the event.
    pub origin: String,
}

/// The result of one collection cycle on a host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// The host.
    pub host: HostName,
    /// The collection time.
    pub at: Timestamp,
    /// The values.
    pub samples: Vec<Sample>,
    /// The events since the previous cycle.
    pub events: Vec<Event>,
    /// The host's state for display: `{host, environment, tags, metrics: {…}}`.
    pub snapshot: serde_json::Value,
    /// Samples and events dropped by limits since the node started.
    pub dropped: u64,
    /// The cycle lies between 2 regular ones and has only some sources. Baselines do not learn from it.
    #[serde(default)]
    pub is_extra: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_series_key_round_trips(
            metric in "[a-z_.]{1,20}",
            labels in proptest::collection::btree_map("[a-z_]{1,8}", "[ -~]{0,12}", 0..4),
        ) {
            let key = SeriesKey { metric, labels: labels.into() };
            prop_assert_eq!(SeriesKey::parse(&key.to_string()), Some(key));
        }

        #[test]
        fn no_text_makes_the_parser_panic(text in ".{0,60}") {
            let _ = SeriesKey::parse(&text);
        }
    }
}
