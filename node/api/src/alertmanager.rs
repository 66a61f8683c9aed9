//! Alertmanager's webhook: its message, and the conversion of alerts to signals.

use crate::call::now;
use crate::problem::Problem;
use crate::request::{Validate, object};
use hale_model::signal::{Signal, SignalState};
use hale_model::{Digest, Level, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

/// The labels that can name the host. Only the first that is present counts: `instance` is often an
/// exporter on another host.
const HOST_LABELS: &[&str] = &[
    "hale_host",
    "host",
    "hostname",
    "node",
    "nodename",
    "instance",
];
/// The labels that can name the service, if the host has a service of that name.
const SERVICE_LABELS: &[&str] = &["hale_service", "service", "job", "app", "unit", "name"];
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

    /// Returns the names of the host, without scheme, port and path.
    pub fn hosts(&self) -> Vec<String> {
        let label = HOST_LABELS.iter().find_map(|name| self.label(name));
        label.map(host_part).into_iter().collect()
    }

    /// Converts the alert. `services` are those of the host that it names.
    pub fn signal(&self, services: &[ServiceName]) -> Signal {
        let name = self.label("alertname").unwrap_or("alert");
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
            hosts: self.hosts(),
            service: self.service(services),
            level: match CRITICAL.contains(&severity.as_str()) {
                true => Level::Critical,
                false => Level::Error,
            },
            name: name.to_owned(),
            message: self.message(name),
        };
        signal.with_labels(self.labels.iter().map(|(k, v)| (k.as_str(), v.as_str())))
    }

    fn service(&self, services: &[ServiceName]) -> Option<ServiceName> {
        let values = SERVICE_LABELS.iter().filter_map(|name| self.label(name));
        let mut names = values.map(|value| value.strip_suffix(".service").unwrap_or(value));
        let known = |name: &str| services.iter().find(|s| s.as_str() == name).cloned();
        // An explicit label wins, even if it names a service that the host does not have.
        match self.label("hale_service").or(self.label("service")) {
            Some(name) => ServiceName::new(name).ok(),
            None => names.find_map(known),
        }
    }

    fn message(&self, name: &str) -> String {
        let annotation = |key: &&str| self.annotations.as_ref()?.get(*key);
        let mut parts: Vec<&str> = DESCRIPTIONS
            .iter()
            .filter_map(annotation)
            .map(|text| text.trim().trim_end_matches('.'))
            .collect();
        parts.retain(|text| !text.is_empty());
        parts.dedup();
        match parts.is_empty() {
            true => format!("{name} is firing"),
            false => format!("{name}: {}", parts.join(". ")),
        }
    }
}

/// Returns the host in `host`, `host:port`, `[::1]:port` or a URL.
fn host_part(target: &str) -> String {
    let target = target.split_once("://").map_or(target, |(_, rest)| rest);
    let authority = target.split(['/', '?']).next().unwrap_or_default();
    let authority = authority.rsplit('@').next().unwrap_or_default();
    let with_port = authority.parse::<SocketAddr>().map(|address| address.ip());
    match with_port.or_else(|_| authority.trim_matches(['[', ']']).parse::<IpAddr>()) {
        Ok(ip) => ip.to_string(),
        Err(_) => authority.split(':').next().unwrap_or_default().to_owned(),
    }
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
        alert.signal(&["shop".parse().unwrap()])
    }

    #[test]
    fn the_first_host_label_names_the_host() {
        for (labels, host) in [
            (json!({"instance": "db-1.internal:9100"}), "db-1.internal"),
            (json!({"instance": "[2001:db8::1]:9100"}), "2001:db8::1"),
            (json!({"instance": "2001:db8::1"}), "2001:db8::1"),
            (json!({"instance": "https://u:p@web-1:8443/up"}), "web-1"),
            (json!({"host": "db-9", "instance": "db-1:9187"}), "db-9"),
            (json!({"host": "", "node": "db-2"}), "db-2"),
        ] {
            assert_eq!(signal(labels).hosts, [host]);
        }
    }

    #[test]
    fn a_job_is_the_service_only_if_the_host_has_it() {
        let service = |labels| signal(labels).service.map(String::from);
        assert_eq!(service(json!({"job": "node"})), None);
        assert_eq!(
            service(json!({"job": "node", "name": "shop.service"})).unwrap(),
            "shop"
        );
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
