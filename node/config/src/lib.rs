//! The node's configuration: a TOML file and its fragments, in which every field has a default and
//! unknown fields are rejected.

pub mod access;
pub mod alerts;
pub mod audit;
mod declared;
mod discovery;
pub mod embeddings;
pub mod error;
pub mod found;
pub mod fragments;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod heartbeat;
mod load;
mod restart;
mod safety;
mod sections;
mod services;
mod shared;
#[cfg(test)]
mod tests;
mod validate;
mod written;

pub use error::ConfigError;
pub use hale_notify::NotifyConfig;
pub use hale_telemetry::config::TelemetryConfig;
pub use sections::*;
pub use shared::SharedConfig;

use hale_baseline::BaselineConfig;
use hale_executor::config::ExecutorConfig;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The facts about one service, by name. Playbooks read them.
type Facts = BTreeMap<String, Value>;

/// The configuration file.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The node's identity, state directory, API address and logging.
    pub node: NodeConfig,
    /// HTTPS for the API.
    pub api: access::ApiConfig,
    /// Login through an OpenID Connect provider.
    pub oidc: Option<access::OidcConfig>,
    /// Cluster membership.
    pub cluster: ClusterConfig,
    /// Sensors.
    pub telemetry: TelemetryConfig,
    /// What the names and labels of alerts mean, in addition to the built-in rows.
    pub alerts: Vec<alerts::AlertRow>,
    /// Anomaly detection.
    pub baseline: BaselineConfig,
    /// Mode, confidence thresholds and autonomy.
    pub decision: DecisionConfig,
    /// Leases, approvals and concurrency of runs.
    pub executor: ExecutorConfig,
    /// The host's services. Their facts are passed to playbooks and imply sensors.
    pub services: BTreeMap<String, Facts>,
    /// Additional playbooks and playbook parameters.
    pub playbooks: PlaybooksConfig,
    /// The source on this host of each secret that playbooks refer to.
    pub secrets: BTreeMap<String, SecretSource>,
    /// Notifications.
    pub notify: NotifyConfig,
    /// A URL that shows another service that the cluster is alive.
    pub heartbeat: heartbeat::HeartbeatConfig,
    /// Archives and witnesses of the audit log.
    pub audit: audit::AuditConfig,
    /// Limits on unattended runs.
    pub breakers: safety::BreakersConfig,
    /// Redaction patterns in addition to the built-in rules.
    pub redaction: safety::RedactionConfig,
    /// The discovered services that the latest scan has found disabled or removed.
    #[serde(skip)]
    pub retired: std::collections::BTreeSet<String>,
    /// What the file itself says about the services; none until it is settled.
    #[serde(skip)]
    written: Option<written::Written>,
}
