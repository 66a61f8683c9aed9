//! The executor's configuration. Every field has a default.

pub use hale_host::clients::postgres::DatabaseConfig;

use hale_host::clients::{Monitored, Settings};
use hale_host::terminal::Terminals;
use hale_model::ServiceName;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// The setting with which playbooks reach Kubernetes.
pub const KUBECTL_OPTIONS: &str = "kubectl_options";

/// The section `executor` of a node's configuration.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExecutorConfig {
    /// How long a lease is valid without renewal. A run renews it after a third of this time.
    #[serde(deserialize_with = "duration")]
    pub lease_ttl: Duration,
    /// How long a run waits for a lease that another run holds before it escalates.
    #[serde(deserialize_with = "duration")]
    pub queue_wait: Duration,
    /// How long a run tries to reacquire its lease after losing it or after a restart.
    #[serde(deserialize_with = "duration")]
    pub regain_wait: Duration,
    /// How long an approval request stays open.
    #[serde(deserialize_with = "duration")]
    pub approval_ttl: Duration,
    /// The maximum number of concurrent runs. Their scopes must not conflict.
    pub max_runs: usize,
    /// The maximum number of queued runs.
    pub max_waiting: usize,
    /// The disk space for the code that snapshots hold.
    pub snapshot_budget_mib: u64,
    /// The databases that `sql_query` may name.
    pub databases: BTreeMap<String, DatabaseConfig>,
    /// The name of the secret that holds each Redis service's password. `redis-cli` receives the
    /// password in its environment.
    pub passwords: BTreeMap<ServiceName, String>,
    /// The settings that playbooks read as `service.…`, such as `log_path`, `unit`, `health_url`,
    /// `pid_file`, `command` and `port`.
    pub services: BTreeMap<ServiceName, BTreeMap<String, Value>>,
    /// The node's own directories, which are protected in addition to the system directories.
    pub protected: Vec<PathBuf>,
    /// How the MySQL and Redis sensors reach their services. The node sets it.
    #[serde(skip)]
    pub monitored: Monitored,
    /// The share of a service's hosts that unattended runs may change at once. The node sets it.
    #[serde(skip)]
    pub max_hosts_percent: Option<u8>,
    /// The command line of a program that passes its last argument to [`crate::actions::serve_step`].
    /// The node sets it. If it is empty, commands never run in transient units.
    #[serde(skip)]
    pub step_helper: Vec<String>,
    /// The setting `kubectl_options` of an incident whose service has none. The node sets it.
    #[serde(skip)]
    pub kubectl_options: Option<Value>,
    /// Where rejected versions and scripts are kept. The node sets it.
    #[serde(skip)]
    pub data_dir: Option<PathBuf>,
    /// The snapshots of the services. The node sets it.
    #[serde(skip)]
    pub known_good: hale_snapshots::known_good::Store,
    /// The monitors of the services.
    #[serde(skip)]
    pub monitoring: hale_services::Monitoring,
    /// Whether the host's terminals belong to this node. The node sets it.
    #[serde(skip)]
    pub has_terminals: bool,
}

impl ExecutorConfig {
    /// Returns the settings of the clients that facts and steps use.
    pub fn clients(&self) -> Settings {
        Settings {
            databases: self.databases.clone(),
            monitored: self.monitored.clone(),
            passwords: self.passwords.clone(),
            protected: self.protected.clone(),
            services: self.services.clone(),
            terminals: Terminals::new(self.has_terminals),
        }
    }
}

impl Default for ExecutorConfig {
    fn default() -> Self {
        Self {
            lease_ttl: Duration::from_secs(30),
            queue_wait: Duration::from_secs(60),
            regain_wait: Duration::from_secs(60),
            approval_ttl: Duration::from_secs(30 * 60),
            max_runs: 4,
            max_waiting: 32,
            snapshot_budget_mib: hale_snapshots::known_good::DEFAULT_BUDGET_MIB,
            databases: BTreeMap::new(),
            passwords: BTreeMap::new(),
            services: BTreeMap::new(),
            protected: Vec::new(),
            monitored: Monitored::default(),
            max_hosts_percent: None,
            step_helper: Vec::new(),
            kubectl_options: None,
            data_dir: None,
            known_good: Default::default(),
            monitoring: Default::default(),
            has_terminals: false,
        }
    }
}

fn duration<'de, D: Deserializer<'de>>(d: D) -> Result<Duration, D::Error> {
    hale_model::ConfigDuration::deserialize(d).map(|duration| duration.0)
}
