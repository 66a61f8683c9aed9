//! Selects the signals that identify an incident's fault on any host.

use super::{recorded, text};
use crate::review::MAX_EXPRESSION_CHARS;
use hale_model::{Direction, Event, EventKind, Incident, Level, SeriesKey, SymptomKind};
use serde_json::{Map, Value, json};
use std::cmp::Reverse;
use std::time::Duration;

/// The reports that can identify a fault, the most specific first, with the fields that do.
const REPORTS: &[(EventKind, &[&str])] = &[
    (EventKind::UnitFailed, &["unit", "result", "exit_status"]),
    (
        EventKind::ContainerFailed,
        &["container", "cause", "exit_status"],
    ),
    (EventKind::UnitDown, &["unit", "cause"]),
    (EventKind::UnitSuspended, &["unit"]),
    (EventKind::UnitOpenFilesExhausted, &["unit"]),
    (EventKind::FilesystemReadOnly, &["mount"]),
    (EventKind::FilesystemUnresponsive, &["mount"]),
    (EventKind::LinkDown, &["interface"]),
    (EventKind::DatabaseConnectionsExhausted, &["product"]),
    (EventKind::ReplicationFailed, &["product", "thread"]),
    (EventKind::SnapshotFailed, &["product"]),
    (EventKind::CheckFailed, &["check", "cause"]),
    (EventKind::HealthCheckFailed, &["cause", "status"]),
    (EventKind::DatabaseUnavailable, &["product", "cause"]),
    (EventKind::WalArchivingFailed, &[]),
    (EventKind::QueryTooLong, &["application"]),
    (EventKind::RequestsFailing, &["operation"]),
    (EventKind::Alert, &["name"]),
    (EventKind::Kubernetes, &["name"]),
    (EventKind::Aws, &["name"]),
    (EventKind::ProcessOomKilled, &["process"]),
];
/// The words in the names of labels whose values differ between hosts or between runs.
const LOCAL_LABELS: [&str; 12] = [
    "pid", "id", "uid", "instance", "host", "hostname", "node", "pod", "ip", "address", "device",
    "target",
];
/// A playbook has at most 5 probes, and each label takes one.
const LABEL_PROBES: [&str; 2] = ["same_label", "same_second_label"];
/// What systemd logs about every unit that fails.
const UNIT_MESSAGES: [&str; 4] = [
    "Failed to start ",
    "Failed with result",
    "process exited, code=",
    "Start request repeated",
];

/// The signals that identify a fault. At least one is present, and all text has passed [`text`].
pub(super) struct Fault {
    pub(super) service: Option<String>,
    pub(super) report: Option<Report>,
    /// Present only without a report.
    pub(super) series: Option<Series>,
    pub(super) line: Option<Line>,
    pub(super) fails_health_check: bool,
}

/// An event of a sensor or another monitoring system.
pub(super) struct Report {
    pub(super) kind: EventKind,
    fields: Vec<(&'static str, Value)>,
    /// A pattern for the key of its symptom.
    pub(super) symptom: String,
    /// Whether its unit is inactive after a successful run.
    pub(super) is_job: bool,
}

/// A series that left its normal range.
pub(super) struct Series {
    pub(super) key: SeriesKey,
    pub(super) direction: Direction,
}

/// A logged error.
pub(super) struct Line {
    pub(super) pattern: String,
    /// The mean time between its occurrences.
    pub(super) interval: Duration,
}

/// A condition under which the playbook applies.
pub(super) struct Probe {
    pub(super) name: &'static str,
    pub(super) condition: String,
    pub(super) reason: String,
}

impl Fault {
    pub(super) fn of(incident: &Incident, evidence: &[String]) -> Option<Self> {
        let mut events = incident.events.clone();
        events.extend(
            evidence
                .iter()
                .filter_map(|line| recorded::event(line, incident)),
        );
        events.sort_by_key(|event| Reverse((event.level, event.count)));
        let report = Report::among(&events, incident);
        let series = Series::of(incident, evidence).filter(|_| report.is_none());
        let is_measured = report.is_some() || series.is_some();
        let mut lines = events
            .iter()
            .filter(|e| e.level >= Level::Error || !is_measured);
        let line = lines.find_map(|event| Line::of(event, incident));
        // A mere deviation beside a logged error may not recur with it.
        let mut kinds = incident.symptoms.iter().map(|symptom| symptom.kind);
        let has_harm = kinds.any(|k| !matches!(k, SymptomKind::Logged | SymptomKind::Deviation));
        (is_measured || line.is_some()).then(|| Self {
            service: incident
                .service
                .as_ref()
                .map(|name| text::wildcard(name.as_str())),
            series: series.filter(|_| has_harm || line.is_none()),
            fails_health_check: events
                .iter()
                .any(|e| e.kind == EventKind::HealthCheckFailed),
            report,
            line,
        })
    }

    pub(super) fn signature(&self) -> Value {
        let (mut signature, mut series) = (json!({}), vec![]);
        if let Some(report) = &self.report {
            let mut event = report.fields();
            event["kind"] = json!(report.kind);
            signature["events"] = json!([event]);
            if report.kind == EventKind::CheckFailed {
                series.push(("check.state", Direction::Above));
            }
        }
        if let Some(line) = &self.line {
            signature["logs"] = json!([line.pattern]);
        }
        series.extend(
            self.series
                .iter()
                .map(|s| (s.key.metric.as_str(), s.direction)),
        );
        series.extend(
            self.fails_health_check
                .then_some(("health.up", Direction::Below)),
        );
        if !series.is_empty() {
            let entry = |(metric, direction)| json!({ "metric": metric, "direction": direction });
            signature["series"] = series.into_iter().map(entry).collect();
        }
        signature
    }

    pub(super) fn probes(&self) -> Vec<Probe> {
        let service = self.service.iter().map(|service| Probe {
            name: "same_service",
            condition: text::comparison("incident.service", service),
            reason: format!("The incident is about {service}."),
        });
        let line = self.line.iter().map(|Line { pattern, .. }| Probe {
            name: "same_log_line",
            condition: format!("incident.events.exists(e, e.message.matches('{pattern}'))"),
            reason: format!("A logged line matches `{pattern}`."),
        });
        let report = self.report.iter().map(Report::probe);
        let series = self.series.iter().flat_map(Series::probes);
        service.chain(report).chain(series).chain(line).collect()
    }

    /// Returns an incident with this fault, for a test case.
    pub(super) fn sample(&self) -> Value {
        let report = self
            .report
            .iter()
            .map(|r| json!({ "kind": r.kind, "fields": r.fields() }));
        let line = self
            .line
            .iter()
            .map(|l| json!({ "message": l.pattern.replace(".*", " ") }));
        let anomalies = self.series.iter().map(|Series { key, direction }| {
            let value = if *direction == Direction::Above {
                90
            } else {
                10
            };
            json!({ "metric": key.metric, "labels": key.labels, "value": value, "expected": 50 })
        });
        let (events, anomalies) = (
            Vec::from_iter(report.chain(line)),
            Vec::from_iter(anomalies),
        );
        json!({ "service": self.service, "events": events, "anomalies": anomalies })
    }
}

impl Report {
    /// Returns the most specific report. An error precedes every warning.
    fn among(events: &[Event], incident: &Incident) -> Option<Self> {
        let first_of = |kind| events.iter().find(|event| event.kind == kind);
        let found = REPORTS
            .iter()
            .filter_map(|(kind, names)| Some((first_of(*kind)?, names)));
        let (event, names) = found.min_by_key(|(event, _)| event.level < Level::Error)?;
        let portable = |name: &str| text::wildcard(&text::without_host(name, incident));
        let field = |name: &&'static str| {
            let value = event.fields.get(*name)?;
            let is_name = event.kind.field(name)?.value == hale_model::event::FieldType::Text;
            let text = value.as_str().filter(|_| is_name);
            let is_valid = event.kind.field(name)?.value.accepts(value);
            is_valid.then(|| {
                (
                    *name,
                    text.map_or_else(|| value.clone(), |text| portable(text).into()),
                )
            })
        };
        let mut keys = incident
            .symptoms
            .iter()
            .filter_map(|s| s.key.split('#').next());
        let is_its_object =
            |(_, object): (&str, &str)| object == event.origin || object == event.template;
        let key = keys.find(|key| key.split_once(':').is_some_and(is_its_object));
        Some(Self {
            kind: event.kind,
            fields: names.iter().filter_map(field).collect(),
            symptom: portable(key.unwrap_or("*")),
            is_job: event.fields.get("job") == Some(&Value::Bool(true)),
        })
    }

    fn fields(&self) -> Value {
        Map::from_iter(
            self.fields
                .iter()
                .map(|(name, value)| ((*name).to_owned(), value.clone())),
        )
        .into()
    }

    /// Returns a field that names the same object on every host.
    pub(super) fn exact(&self, name: &str) -> Option<&str> {
        let (_, value) = self.fields.iter().find(|(field, _)| *field == name)?;
        value.as_str().filter(|text| !text.contains('*'))
    }

    fn probe(&self) -> Probe {
        let kind = self.kind.spec().name;
        let mut condition = format!("incident.events.exists(e, e.kind == '{kind}'");
        let mut reason = format!("The incident has the event {kind}");
        for (index, (name, value)) in self.fields.iter().enumerate() {
            let is_optional = self.kind.field(name).is_some_and(|field| field.is_optional);
            let test = match value.as_str() {
                Some(value) if is_optional => {
                    text::comparison(&format!("e.fields.?{name}.orValue('')"), value)
                }
                Some(value) => text::comparison(&format!("e.fields.{name}"), value),
                None => format!("e.fields.?{name}.orValue(0) == {value}"),
            };
            let longer = format!("{condition} && {test}");
            if index == 0 || longer.len() < MAX_EXPRESSION_CHARS {
                condition = longer;
                reason += &format!(", {name} {}", value.to_string().trim_matches('"'));
            }
        }
        Probe {
            name: "same_event",
            condition: condition + ")",
            reason: reason + ".",
        }
    }
}

impl Series {
    /// Returns the most severe anomaly that does not merely count log lines.
    fn of(incident: &Incident, evidence: &[String]) -> Option<Self> {
        let readings = incident.anomalies.iter().map(|anomaly| &anomaly.reading);
        let live = readings.map(|reading| (reading.series.clone(), reading.direction()));
        let mut all = live.chain(evidence.iter().filter_map(|line| recorded::series(line)));
        let (found, direction) =
            all.find(|(key, _)| !SeriesKey::is_derived_from_logs(&key.metric))?;
        let portable = |name: &str| text::wildcard(&text::without_host(name, incident));
        let is_shared = |name: &str, value: &str| {
            !name
                .split(['_', '.'])
                .any(|word| LOCAL_LABELS.contains(&word))
                && !(portable(name) + &portable(value)).contains('*')
        };
        let labels = found
            .labels
            .iter()
            .filter(|(name, value)| is_shared(name, value));
        let key = SeriesKey::new(portable(&found.metric));
        let key = labels
            .take(LABEL_PROBES.len())
            .fold(key, |key, (name, value)| key.with(name, value));
        Some(Self { key, direction })
    }

    fn probes(&self) -> Vec<Probe> {
        let metric = &self.key.metric;
        let is_it = text::comparison("a.metric", metric);
        let (operator, side) = match self.direction {
            Direction::Above => ('>', "above"),
            Direction::Below => ('<', "below"),
        };
        let mut probes = vec![Probe {
            name: "same_metric",
            condition: format!(
                "incident.anomalies.exists(a, {is_it} && a.value {operator} a.expected)"
            ),
            reason: format!("{metric} is {side} its normal range."),
        }];
        for (name, (label, value)) in LABEL_PROBES.into_iter().zip(self.key.labels.iter()) {
            let has_it = format!("'{label}' in a.labels && a.labels['{label}'] == '{value}'");
            probes.push(Probe {
                name,
                condition: format!("incident.anomalies.exists(a, {is_it} && {has_it})"),
                reason: format!("Its label {label} is {value}."),
            });
        }
        probes
    }
}

impl Line {
    fn of(event: &Event, incident: &Incident) -> Option<Self> {
        let is_line = matches!(
            event.kind,
            EventKind::Log | EventKind::Kernel | EventKind::Unknown
        );
        if !is_line || UNIT_MESSAGES.iter().any(|m| event.message.contains(m)) {
            return None;
        }
        let pattern =
            |form: &String| text::line_pattern(&text::without_host(form, incident), &event.message);
        let gaps = u32::try_from(event.count.saturating_sub(1)).unwrap_or(u32::MAX);
        Some(Self {
            pattern: pattern(&event.template).or_else(|| pattern(&event.message))?,
            interval: event
                .at
                .since(incident.opened_at)
                .checked_div(gaps)
                .unwrap_or_default(),
        })
    }
}
