//! Alertmanager's webhook: its message, and the conversion of alerts to signals.

use crate::call::now;
use crate::problem::Problem;
use crate::request::{Validate, object};
use hale_model::hosts::Claim;
use hale_model::signal::{Signal, SignalState};
use hale_model::{Digest, Level, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The annotations that describe an alert.
const DESCRIPTIONS: &[&str] = &["summary", "description", "message"];
/// The values of `severity` that make an incident critical.
const CRITICAL: &[&str] = &["critical", "page", "fatal", "emergency", "disaster"];

/// A message of Alertmanager's webhook receiver, version 4. Other fields are ignored.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertmanagerMessage {
    /// The alerts of one group.
    #[serde(deserialize_with = "object::list")]
    pub alerts: Vec<AlertmanagerAlert>,
    /// The number of alerts that Alertmanager left out because of `max_alerts`.
    #[serde(default)]
    pub truncated_alerts: u64,
}

/// One alert of Alertmanager.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertmanagerAlert {
    /// Whether the alert is firing or resolved.
    pub status: AlertmanagerStatus,
    /// The labels, which identify the alert and name its host and service.
    #[schemars(extend("minProperties" = 1))]
    pub labels: BTreeMap<String, String>,
    /// The annotations. `summary` and `description` are used to match playbooks.
    #[serde(default)]
    pub annotations: Option<BTreeMap<String, String>>,
    /// When the alert began to fire.
    #[serde(default)]
    pub starts_at: Option<Timestamp>,
}

/// The state of an alert in Alertmanager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AlertmanagerStatus {
    /// The alert's condition holds.
    Firing,
    /// It no longer holds.
    Resolved,
}

/// What became of the alerts in a message.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct AlertsAccepted {
    /// The number of alerts that name a member of the cluster.
    pub routed: u64,
    /// The number of alerts that name no member. A person is notified of those that are firing.
    pub unrouted: u64,
}

impl Validate for AlertmanagerMessage {
    fn validate(&self) -> Result<(), Problem> {
        match self.alerts.iter().position(|a| a.labels.is_empty()) {
            None => Ok(()),
            Some(n) => Err(Problem::invalid(
                format!("alerts[{n}] has no labels"),
                "add at least `alertname`",
            )),
        }
    }
}

impl AlertmanagerAlert {
    fn label(&self, name: &str) -> Option<&str> {
        let value = self.labels.get(name).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    /// Returns the alert's name.
    pub fn name(&self) -> &str {
        self.label("alertname").unwrap_or("alert")
    }

    /// Converts the alert. `host` is the value of the label that names its host, which `hale_host`
    /// overrides. That host finds the service, unless a label names it.
    pub fn signal(&self, host: Option<&str>) -> Signal {
        let (name, host) = (self.name(), self.label("hale_host").or(host));
        let service = self.label("hale_service").or(self.label("service"));
        let severity = self.label("severity").unwrap_or_default().to_lowercase();
        let labels = self.labels.iter();
        let identity: Vec<String> = labels.map(|(k, v)| format!("{k:?}={v:?}")).collect();
        let signal = Signal {
            // Alertmanager's fingerprint is a hash of the labels too, but has only 64 bits.
            key: Digest::of(identity.concat().as_bytes()).to_string(),
            at: self.starts_at.unwrap_or_else(now),
            state: match self.status {
                AlertmanagerStatus::Firing => SignalState::Firing,
                AlertmanagerStatus::Resolved => SignalState::Resolved,
            },
            hosts: Vec::from_iter(host.map(|host| Claim::new(host).to_string())),
            service: service.and_then(|name| ServiceName::new(name).ok()),
            level: match CRITICAL.contains(&severity.as_str()) {
                true => Level::Critical,
                false => Level::Error,
            },
            name: name.to_owned(),
            message: self.message(name),
        };
        // If not all fit, long values are the least likely to name an object.
        let mut labels = Vec::from_iter(self.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())));
        labels.retain(|(name, _)| !["alertname", "severity"].contains(name));
        // The level cannot express this, because an alert below an error opens no incident.
        if ["info", "informational", "none"].contains(&severity.as_str()) {
            labels.push(("severity", "info"));
        }
        labels.sort_by_key(|(name, value)| (!name.starts_with("hale_"), value.len()));
        signal.with_labels(labels)
    }

    fn message(&self, name: &str) -> String {
        let annotation = |key: &&str| self.annotations.as_ref()?.get(*key);
        let mut parts: Vec<&str> = DESCRIPTIONS
            .iter()
            .filter_map(annotation)
            .map(|text| without_dump(text).trim().trim_end_matches('.'))
            .collect();
        parts.retain(|text| !text.is_empty());
        parts.dedup();
        match parts.is_empty() {
            true => format!("{name} is firing"),
            false => format!("{name}: {}", parts.join(". ")),
        }
    }
}

/// Removes the labels that the rules of awesome-prometheus-alerts append to every description.
fn without_dump(description: &str) -> &str {
    let parts = description.split_once("LABELS = map[");
    parts.map_or(description, |(text, _)| text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn signal(labels: Value) -> Signal {
        let alert = json!({
            "status": "firing",
            "labels": labels,
            "annotations": {"summary": "No\nresponse.", "description": "password=hunter2"},
            "startsAt": "2026-02-12T11:00:00.123456789+01:00",
            "endsAt": "0001-01-01T00:00:00Z",
        });
        let alert: AlertmanagerAlert = serde_json::from_value(alert).unwrap();
        alert.signal(alert.label("instance"))
    }

    #[test]
    fn a_host_is_named_without_scheme_port_and_path() {
        for (labels, host) in [
            (json!({"instance": "db-1.internal:9100"}), "db-1.internal"),
            (json!({"instance": "[2001:db8::1]:9100"}), "2001:db8::1"),
            (json!({"instance": "2001:db8::1"}), "2001:db8::1"),
            (json!({"instance": "https://u:p@web-1:8443/up"}), "web-1"),
            (json!({"hale_host": "db-9", "instance": "db-1:91"}), "db-9"),
            (json!({"hale_host": "", "instance": "db-2"}), "db-2"),
        ] {
            assert_eq!(signal(labels).hosts, [host]);
        }
    }

    #[test]
    fn only_an_explicit_label_names_the_service() {
        let service = |labels| signal(labels).service.map(String::from);
        assert_eq!(service(json!({"job": "node"})), None);
        assert_eq!(
            service(json!({"job": "shop", "service": "cart"})).unwrap(),
            "cart"
        );
    }

    #[test]
    fn labels_are_kept_without_secrets() {
        let labels = json!({"instance": "db-1:9100", "mountpoint": "/srv", "token": "hunter3"});
        let signal = signal(labels);
        assert_eq!(signal.labels()["mountpoint"], "/srv");
        assert!(!signal.message.contains("hunter3"), "{}", signal.message);
    }

    #[test]
    fn a_description_does_not_repeat_the_labels() {
        let text = without_dump("Probe failed\n  VALUE = 0\n  LABELS = map[job:blackbox]");
        assert_eq!(text.trim(), "Probe failed\n  VALUE = 0");
    }

    #[test]
    fn the_message_is_one_redacted_line() {
        let signal = signal(json!({"alertname": "ShopDown", "severity": "Critical"}));
        assert!(
            signal
                .message
                .starts_with("ShopDown: No response. password=")
        );
        assert!(!signal.message.contains("hunter2"), "{}", signal.message);
        assert_eq!(signal.level, Level::Critical);
    }
}
