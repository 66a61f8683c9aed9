//! The variables available to playbook expressions, and the masking of secrets in stored data.

use crate::journal::Phase;
use hale_model::signal::SignalLabels;
use hale_model::{Anomaly, Event, Incident, LogLine};
use hale_playbooks::facts::FACTS;
use hale_playbooks::{Env, Expr};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

pub use hale_model::redact::MASK;

/// Returns a run's initial environment: `incident`, `params`, `tags`, `service`, and empty `steps`
/// and `checks`.
pub fn base(
    incident: &Incident,
    params: &BTreeMap<String, Value>,
    tags: &BTreeMap<String, String>,
    service: Option<&BTreeMap<String, Value>>,
) -> Env {
    let mut env = Env::new();
    env.insert("incident".into(), of_incident(incident));
    env.insert("params".into(), json!(params));
    env.insert("tags".into(), json!(tags));
    let mut facts: Map<String, Value> = service
        .map(|f| f.clone().into_iter().collect())
        .unwrap_or_default();
    if let Some(name) = &incident.service {
        facts.entry("name").or_insert_with(|| json!(name));
    }
    env.insert("service".into(), Value::Object(facts));
    env.insert("steps".into(), json!({}));
    env.insert("checks".into(), json!({}));
    env
}

/// Stores a step's result as `steps.NAME` and, for a check, also as `checks.NAME`.
pub fn remember(env: &mut Env, name: &str, is_check: bool, result: &Value) {
    let groups: &[&str] = if is_check {
        &["steps", "checks"]
    } else {
        &["steps"]
    };
    for group in groups {
        if let Some(Value::Object(map)) = env.get_mut(*group) {
            map.insert(name.to_owned(), result.clone());
        }
    }
}

/// Keeps the facts that a check or step has read, for those that follow. A verification reads only
/// the facts that it needs itself.
pub fn remember_facts(env: &mut Env, phase: Phase, line: &LogLine) {
    let is_complete = phase != Phase::Verification || line.kind == FACTS;
    if let Some(facts) = line.result.get(FACTS).filter(|_| is_complete) {
        env.insert(FACTS.into(), facts.clone());
    }
}

/// Returns the environment in which `expect` is evaluated.
pub fn with_result(env: &Env, result: &Value) -> Env {
    let mut env = env.clone();
    if let Some(facts) = result.get(FACTS) {
        env.insert(FACTS.into(), facts.clone());
    }
    env.insert("result".into(), result.clone());
    env
}

/// Returns whether an expectation asserts that something is absent from truncated output, that is,
/// it reads the output and also holds for empty output. An expectation that reads
/// `result.dropped_bytes` is assumed to handle truncation itself.
pub fn relies_on_truncated_output(expect: &Expr, env: &Env, result: &Value) -> bool {
    if result["dropped_bytes"].as_u64().unwrap_or(0) == 0 {
        return false;
    }
    let reads = |field: &str| expect.paths().iter().any(|path| *path == ["result", field]);
    let length = |field: &str| result[field].as_str().map_or(0, str::len);
    let stream = if length("stderr") > length("stdout") {
        "stderr"
    } else {
        "stdout"
    };
    let mut empty = result.clone();
    empty[stream] = "".into();
    reads(stream) && !reads("dropped_bytes") && expect.holds(&with_result(env, &empty)) == Ok(true)
}

/// Converts an incident to the variable `incident`. Unknown values are null, never missing.
pub fn of_incident(incident: &Incident) -> Value {
    let lead = incident.lead();
    let reading = lead.map(|a| &a.reading);
    json!({
        "id": incident.id,
        "host": incident.host,
        "environment": incident.environment,
        "service": incident.service,
        "severity": incident.severity,
        "title": incident.title,
        "tags": incident.tags,
        "opened_at": incident.opened_at,
        // Only facts read this one.
        "began_at": incident.began_at(),
        "recurrence": incident.recurrence_30d,
        "metric": reading.map(|r| &r.series.metric),
        "series": reading.map(|r| r.series.to_string()),
        "labels": labels(incident),
        "value": reading.map(|r| r.value),
        "sigma": reading.map(|r| r.sigma),
        "expected": reading.map(|r| r.baseline.expected),
        "trend_per_hour": reading.map(|r| r.trend_per_hour),
        "metrics": incident.anomalies.iter().map(of_anomaly).collect::<Map<_, _>>(),
        "anomalies": incident.anomalies.iter().map(|a| of_anomaly(a).1).collect::<Vec<_>>(),
        "events": incident.events.iter().map(|e| json!({
            "kind": e.kind, "fields": e.fields, "source": e.source,
            "level": e.level, "template": e.template, "message": e.message,
            "count": e.count, "origin": e.origin, "labels": e.labels(),
        })).collect::<Vec<_>>(),
        "top_consumers": incident.top_consumers,
        "learned_actions": Vec::from_iter(incident.learned_actions().iter().map(ToString::to_string)),
    })
}

/// Labels that name a process or a health check in Hale's series, and anything in a signal.
const OWN_LABELS: [&str; 2] = ["name", "check"];

/// Returns the labels of the leading series and of the first signal that has any. They describe one
/// object, so a signal that contradicts the series adds nothing.
fn labels(incident: &Incident) -> SignalLabels {
    let of_series = incident.lead().map(|lead| &lead.reading.series.labels);
    let of_series = of_series.into_iter().flat_map(|labels| labels.iter());
    let mut labels: SignalLabels = of_series
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect();
    let mut signals = incident.events.iter().map(Event::labels);
    let mut reported = signals.find(|l| !l.is_empty()).unwrap_or_default();
    for name in OWN_LABELS {
        if let Some(value) = reported.remove(name) {
            reported.insert(format!("exported_{name}"), value);
        }
    }
    let agrees = |(name, value): (&String, &String)| labels.get(name).is_none_or(|v| v == value);
    if reported.iter().all(agrees) {
        labels.append(&mut reported);
    }
    labels
}

fn of_anomaly(anomaly: &Anomaly) -> (String, Value) {
    let reading = &anomaly.reading;
    let value = json!({
        "metric": reading.series.metric,
        "labels": reading.series.labels,
        "value": reading.value,
        "sigma": reading.sigma,
        "expected": reading.baseline.expected,
        "severity": anomaly.severity,
    });
    (reading.series.metric.clone(), value)
}

/// The secrets that a run has resolved, by name. `Debug` prints only the names.
#[derive(Clone, Default)]
pub struct Secrets(BTreeMap<String, String>);

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Secrets {
    /// Adds a secret.
    pub fn add(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.0.insert(name.into(), value.into());
    }

    /// Returns whether a secret has been resolved.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns the variable `secret` for the templates of one action.
    pub fn reveal(&self) -> Value {
        json!(self.0)
    }

    /// Replaces every secret in `text` with [`MASK`]. Longer secrets go first, so that a secret
    /// that is a prefix of another does not leave the remainder exposed.
    pub fn mask(&self, text: &str) -> String {
        let mut values: Vec<&str> = self
            .0
            .values()
            .map(String::as_str)
            .filter(|v| !v.is_empty())
            .collect();
        values.sort_by_key(|v| std::cmp::Reverse(v.len()));
        values
            .iter()
            .fold(text.to_owned(), |text, secret| text.replace(secret, MASK))
    }

    /// Masks secrets in every string, number and key of a value.
    pub fn mask_value(&self, value: Value) -> Value {
        if self.0.values().all(String::is_empty) {
            return value;
        }
        match value {
            Value::String(text) => Value::String(self.mask(&text)),
            Value::Array(items) => items.into_iter().map(|v| self.mask_value(v)).collect(),
            Value::Object(map) => map
                .into_iter()
                .map(|(key, v)| (self.mask(&key), self.mask_value(v)))
                .collect(),
            Value::Number(n) if self.0.values().any(|s| *s == n.to_string()) => MASK.into(),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::samples;
    use hale_playbooks::Expr;
    use proptest::prelude::*;

    #[test]
    fn truncated_output_proves_presence_but_not_absence() {
        let relies = |text: &str, dropped: u64| {
            let result =
                json!({"exit": 0, "stdout": "nginx sshd", "stderr": "", "dropped_bytes": dropped});
            relies_on_truncated_output(&Expr::parse(text).unwrap(), &Env::new(), &result)
        };
        assert!(relies("!result.stdout.contains('pg_dump')", 1));
        assert!(!relies("!result.stdout.contains('pg_dump')", 0));
        assert!(!relies("result.stdout.contains('nginx')", 1));
        assert!(!relies("result.exit == 0 && result.stderr == ''", 1));
        assert!(!relies(
            "result.dropped_bytes >= 0 && !result.stdout.contains('x')",
            1
        ));
    }

    #[test]
    fn expressions_read_the_incident_its_service_and_earlier_results() {
        let incident = samples::incident();
        let facts = [("unit".to_owned(), json!("nginx.service"))].into();
        let params = [("limit".to_owned(), json!(5))].into();
        let mut env = base(&incident, &params, &incident.tags, Some(&facts));
        remember(&mut env, "count", true, &json!({"count": 3}));
        for holds in [
            "incident.value > 90.0 && incident.labels.mount == '/var'",
            "service.unit == 'nginx.service' && service.name == 'nginx'",
            "steps.count.count < params.limit && checks.count.count == 3",
            "tags.role == 'web'",
        ] {
            let held = Expr::parse(holds).unwrap().holds(&env);
            assert_eq!(held, Ok(true), "{holds}");
        }
    }

    fn alerted(mut incident: Incident, labels: &[(&str, &str)]) -> Value {
        let alert = Event {
            at: samples::OPENED,
            source: hale_model::EventSource::Alert,
            kind: hale_model::EventKind::Alert,
            fields: BTreeMap::new(),
            service: None,
            level: hale_model::Level::Error,
            template: "Busy".into(),
            message: "Busy is firing".into(),
            count: 1,
            origin: "alertmanager Busy".into(),
        };
        let alert = alert.with_labels(labels.iter().copied());
        incident.events.push(alert);
        of_incident(&incident)["labels"].clone()
    }

    #[test]
    fn a_signal_adds_its_labels_but_never_names_a_process_or_a_check() {
        let labels = [("name", "sshd"), ("check", "*"), ("pod", "shop-0")];
        assert_eq!(
            alerted(samples::incident(), &labels),
            json!({"mount": "/var", "exported_name": "sshd", "exported_check": "*", "pod": "shop-0"})
        );
    }

    #[test]
    fn a_signal_about_another_object_than_the_series_adds_no_labels() {
        let labels = [("mount", "/srv"), ("device", "sdb")];
        assert_eq!(
            alerted(samples::incident(), &labels),
            json!({"mount": "/var"})
        );
    }

    proptest! {
        #[test]
        fn no_secret_survives_masking(secret in "[a-zA-Z0-9/+]{4,12}", before in ".{0,8}", after in ".{0,8}") {
            let mut secrets = Secrets::default();
            secrets.add("token", secret.clone());
            secrets.add("prefix", &secret[..3]);
            let text = format!("{before}{secret}{after}");
            let masked = secrets.mask_value(json!({"a": [text.clone()], text: 1})).to_string();
            prop_assert!(!masked.contains(&secret));
            let shown = format!("{secrets:?}");
            prop_assert!(!shown.contains(&secret));
        }
    }
}
