//! The sections of the configuration file that no actor crate defines, and their defaults.

use super::embeddings::EmbeddingsConfig;
use hale_decision::autonomy::{Autonomy, Rule, is_match};
use hale_model::ledger::{Participation, VoterPreference};
use hale_model::{ConfigDuration, HostName, NodeMode};
use hale_support::logging::LogFormat;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

/// `false` in this variable turns `node.terminals` off by default, for a node on a shared machine.
const TERMINALS_VARIABLE: &str = "HALE_TERMINALS";

/// The `[node]` section.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// The host name. Defaults to the machine's host name.
    pub host: Option<HostName>,
    /// The environment, such as `production` or `staging`.
    pub environment: String,
    /// Tags of the host.
    pub tags: BTreeMap<String, String>,
    /// Further names and addresses by which Alertmanager, Kubernetes or AWS know the host.
    pub aliases: Vec<String>,
    /// The state directory.
    pub data_dir: Option<PathBuf>,
    /// The listen address of the HTTP API.
    pub listen: SocketAddr,
    /// `error`, `warn`, `info`, `debug`, `trace`.
    pub log_level: String,
    /// `text` or `json`.
    pub log_format: LogFormat,
    /// Whether typing on the host's terminals holds restores, and outages are announced there.
    pub terminals: bool,
}

impl Default for NodeConfig {
    fn default() -> Self {
        Self {
            host: None,
            environment: "default".into(),
            tags: BTreeMap::new(),
            aliases: Vec::new(),
            data_dir: None,
            listen: SocketAddr::from(([127, 0, 0, 1], 7117)),
            log_level: "info".into(),
            log_format: LogFormat::Text,
            terminals: std::env::var_os(TERMINALS_VARIABLE).is_none_or(|value| value != "false"),
        }
    }
}

/// The `[cluster]` section.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterConfig {
    /// The UDP listen address for cluster traffic.
    pub bind: Option<SocketAddr>,
    /// The address at which peers reach this node, if it differs from `bind`.
    pub advertise: Option<SocketAddr>,
    /// Members to contact when the node knows no peers, as `HOST:PORT`.
    pub seeds: Vec<String>,
    /// The file that contains the join token.
    pub token_file: Option<PathBuf>,
    /// The host's failure domain: a rack or an availability zone. Voters are spread across zones.
    pub zone: Option<String>,
    /// The maximum number of Raft voters: 3 or 5.
    pub voters: usize,
    /// Whether this node should be a voter. If unset, it may be; an ephemeral host is chosen last.
    pub voter: Option<VoterPreference>,
    /// Whether the host may disappear without a page, and then expires.
    pub ephemeral: bool,
    /// The time of absence after which an ephemeral host is removed.
    pub(crate) expire_after: ConfigDuration,
    /// How long a joining node tries to reach a seed. If unset, it keeps retrying.
    pub join_timeout: Option<ConfigDuration>,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            bind: None,
            advertise: None,
            seeds: Vec::new(),
            token_file: None,
            zone: None,
            voters: 5,
            voter: None,
            ephemeral: false,
            expire_after: ConfigDuration::secs(600),
            join_timeout: None,
        }
    }
}

impl ClusterConfig {
    /// Returns the settings that the node registers in the ledger.
    pub fn participation(&self) -> Participation {
        let expire_after_ms = u64::try_from(self.expire_after.0.as_millis()).unwrap_or(u64::MAX);
        Participation {
            voter: self.voter,
            expire_after_ms: self.ephemeral.then_some(expire_after_ms),
        }
    }
}

/// The `[decision]` section.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DecisionConfig {
    /// The ceiling on what the node does unattended, if the operator has set one.
    pub mode: Option<NodeMode>,
    /// Whether the data directory was written by 0.5.0 and has never had a mode.
    #[serde(skip)]
    pub predates_modes: bool,
    /// The minimum confidence for an unattended run.
    pub execute_at: f64,
    /// The minimum confidence for an approval request.
    pub ask_at: f64,
    /// The baseline warm-up period of a series, before which an anomaly alone cannot start an
    /// unattended run.
    pub learn_first: ConfigDuration,
    /// When restores run unattended, for the services that do not set it.
    pub auto_revert: Option<hale_executor::guards::AutoRevert>,
    /// Whether running services may be restarted unattended, for those that do not set it.
    pub restart: Option<hale_executor::consent::Restart>,
    /// Whether discovered workers and supervised programs are repaired unattended. The default is true
    /// unless an earlier release created the cluster.
    pub repair_workers: Option<bool>,
    /// The names of those services.
    #[serde(skip)]
    pub workers: Vec<String>,
    /// Whether the discovered services of a user's own manager are repaired unattended. The default is
    /// true unless release 0.12 or an earlier one created the cluster.
    pub repair_user_services: Option<bool>,
    /// The names of those services.
    #[serde(skip)]
    pub user_services: Vec<String>,
    /// Whether the extended repairs run unattended. It has the same default. If the file says `true`,
    /// that is also consent to restarts.
    pub extended_repairs: Option<bool>,
    /// The discovered services that were started by hand.
    #[serde(skip)]
    pub by_hand: Vec<String>,
    /// The name of the system's SSH server, if it was discovered.
    #[serde(skip)]
    pub ssh_service: Option<String>,
    /// The criteria for promoting playbooks to unattended runs and for demoting them.
    pub autonomy: Autonomy,
    /// Overrides for specific playbooks, services or environments.
    pub rules: Vec<Rule>,
    /// An external embedding model to use instead of the built-in one.
    pub embeddings: Option<EmbeddingsConfig>,
}

impl Default for DecisionConfig {
    fn default() -> Self {
        Self {
            mode: None,
            predates_modes: false,
            execute_at: 0.90,
            ask_at: 0.70,
            learn_first: ConfigDuration::secs(600),
            auto_revert: None,
            restart: None,
            repair_workers: None,
            workers: Vec::new(),
            repair_user_services: None,
            user_services: Vec::new(),
            extended_repairs: None,
            by_hand: Vec::new(),
            ssh_service: None,
            autonomy: Autonomy::default(),
            rules: Vec::new(),
            embeddings: None,
        }
    }
}

impl DecisionConfig {
    /// Returns whether runs on a service need approval because of `repair_workers`.
    pub fn holds_worker(&self, service: &str, is_upgraded: bool) -> bool {
        !self.repair_workers.unwrap_or(!is_upgraded)
            && self.workers.iter().any(|name| name == service)
    }

    /// Returns the services whose runs need approval because of `repair_user_services`.
    pub fn held_user_services(&self, is_upgraded: bool) -> &[String] {
        match self.repair_user_services.unwrap_or(!is_upgraded) {
            true => &[],
            false => &self.user_services,
        }
    }

    /// Returns the mode in effect.
    pub fn mode(&self) -> NodeMode {
        let default = if self.predates_modes {
            NodeMode::Auto
        } else {
            NodeMode::Safe
        };
        self.mode.unwrap_or(default)
    }
}

/// The `[playbooks]` section.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PlaybooksConfig {
    /// A directory that is searched recursively for `*.yaml` playbooks. A playbook there replaces
    /// the built-in one of the same name.
    pub directory: Option<PathBuf>,
    /// Built-in playbooks to disable.
    pub disabled: Vec<String>,
    /// Parameters by playbook: `[playbooks.params.postgres_connection_pool_reset]`.
    pub params: BTreeMap<String, BTreeMap<String, Value>>,
    /// The experimental playbooks to rank. If unset, it depends on the data directory's age.
    pub experimental: Option<Experimental>,
    /// The `playbook` of each of the `[[decision.rules]]`.
    #[serde(skip)]
    pub(crate) ruled: Vec<String>,
    /// The services of the file, each with its keys, without what discovery adds.
    #[serde(skip)]
    pub service_keys: BTreeMap<String, Vec<String>>,
}

/// The value of `playbooks.experimental`.
#[derive(Debug, Clone, Deserialize)]
#[serde(
    untagged,
    expecting = "expected true, false or a list of playbook names, such as [\"k8s_*\"]"
)]
/// The experimental playbooks to rank.
pub enum Experimental {
    /// All of them, or none.
    All(bool),
    /// Names or globs.
    Only(Vec<String>),
}

impl PlaybooksConfig {
    /// Returns the names and globs that `experimental` lists.
    pub fn experimental_patterns(&self) -> &[String] {
        match &self.experimental {
            Some(Experimental::Only(patterns)) => patterns,
            _ => &[],
        }
    }

    /// Returns whether an experimental playbook is ranked. A rule or a parameter for exactly this
    /// playbook shows that the operator relies on it.
    pub fn opts_in(&self, playbook: &str) -> bool {
        matches!(self.experimental, Some(Experimental::All(true))) || self.names(playbook)
    }

    /// Returns whether a rule's pattern covers a retired playbook, but not its replacement.
    pub fn distinguishes(&self, retired: &str, replacement: &str) -> bool {
        let mut patterns = self.ruled.iter();
        patterns.any(|pattern| is_match(pattern, retired) && !is_match(pattern, replacement))
    }

    /// Returns whether a setting names a playbook.
    pub fn names(&self, playbook: &str) -> bool {
        let mut patterns = self.experimental_patterns().iter();
        patterns.any(|pattern| is_match(pattern, playbook))
            || self.ruled.iter().any(|name| name == playbook)
            || self.params.contains_key(playbook)
    }
}

/// The source of a secret on this host. Exactly one field must be set.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SecretSource {
    /// The environment variable that contains the secret.
    pub env: Option<String>,
    /// The file that contains the secret.
    pub file: Option<PathBuf>,
}
