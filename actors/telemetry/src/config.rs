//! What to watch on a host, and how often. Every field has a default; a host without any
//! configuration is still watched.

mod check;

pub use crate::sources::checks::CheckConfig;
pub use crate::sources::directories::DirectoryConfig;
pub use crate::sources::health::HealthConfig;
pub use crate::sources::logs::LogConfig;
pub use crate::sources::mysql::MysqlConfig;
pub use crate::sources::postgres::PostgresConfig;
pub use crate::sources::redis::RedisConfig;
pub(crate) use check::{MAX_SOURCES, at_most, unique_names};
pub use hale_host::health::Probe;

use crate::error::Error;
use crate::sources::aws::AwsConfig;
use crate::sources::journal::JournalConfig;
use crate::sources::kubernetes::KubernetesConfig;
use crate::sources::otlp::config::OtlpConfig;
use crate::sources::syslog::SyslogConfig;
use core::net::SocketAddr;
use hale_model::ConfigDuration;
use hale_model::{HostName, ServiceName};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// The shortest interval: below it, reading /proc is most of what a host would do.
pub const MIN_INTERVAL: ConfigDuration = ConfigDuration(Duration::from_millis(100));

/// Sources of events are polled this often, however long the collection interval is.
pub(crate) const QUICK_INTERVAL: Duration = Duration::from_secs(2);

/// The length to which the kernel cuts a process's name.
pub const MAX_COMM_BYTES: usize = 15;

/// The section `telemetry` of a node's configuration.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TelemetryConfig {
    /// How often the host is read, `100ms` and up.
    pub interval: ConfigDuration,
    /// The host's name; the machine's own if unset.
    pub host: Option<HostName>,
    /// Further names of the host, from `[node] aliases`.
    #[serde(skip)]
    pub aliases: Vec<String>,
    /// `production`, `staging`, …
    pub environment: String,
    /// Tags of the host: `role = "primary"`, `maintenance_mode = "false"`.
    pub tags: BTreeMap<String, String>,
    /// Services whose processes are counted and whose trouble is told as theirs.
    pub services: Vec<ServiceConfig>,
    /// PostgreSQL servers.
    pub postgres: Vec<PostgresConfig>,
    /// MariaDB and MySQL servers.
    pub mysql: Vec<MysqlConfig>,
    /// Redis servers.
    pub redis: Vec<RedisConfig>,
    /// Where to listen for StatsD: `127.0.0.1:8125`. Off if unset.
    pub statsd: Option<SocketAddr>,
    /// What a StatsD gauge's value with a sign means.
    pub statsd_dialect: crate::sources::statsd::Dialect,
    /// The OpenTelemetry receiver. Off if unset.
    pub otlp: Option<OtlpConfig>,
    /// Prometheus endpoints to scrape.
    pub prometheus: Vec<crate::sources::prometheus::ScrapeConfig>,
    /// The Prometheus remote write receiver. Off if unset.
    pub remote_write: Option<crate::sources::remote_write::RemoteWriteConfig>,
    /// Log files to follow.
    pub logs: Vec<LogConfig>,
    /// The Kubernetes API, which one node reads for the cluster. Off if unset.
    pub kubernetes: Option<KubernetesConfig>,
    /// CloudWatch and SQS, which one node reads for the cluster. Off if unset.
    pub aws: Option<AwsConfig>,
    /// The syslog listener. Off if unset.
    pub syslog: Option<SyslogConfig>,
    /// The systemd journal. If unset, discovery decides whether it is followed.
    pub journal: Option<JournalConfig>,
    /// Whether the node finds the host's servers and system log. If unset, a new node does.
    pub discover: Option<bool>,
    /// How long a discovered server may be gone before it is no longer watched.
    pub forget_after: ConfigDuration,
    /// Health checks.
    pub health: Vec<HealthConfig>,
    /// Programs that check something, as monitoring plugins do.
    pub checks: Vec<CheckConfig>,
    /// Directories whose size is watched.
    pub directories: Vec<DirectoryConfig>,
    /// Whether systemd is asked for failed units; where it runs, if unset.
    pub systemd: Option<bool>,
    /// Whether the kernel's messages are read (OOM kills, disk errors), where that is allowed.
    pub kernel: bool,
    /// How much may be told.
    pub limits: LimitsConfig,
}

impl Default for TelemetryConfig {
    fn default() -> Self {
        Self {
            interval: ConfigDuration::secs(30),
            host: None,
            aliases: Vec::new(),
            environment: "default".to_owned(),
            tags: BTreeMap::new(),
            services: Vec::new(),
            postgres: Vec::new(),
            mysql: Vec::new(),
            redis: Vec::new(),
            statsd: None,
            statsd_dialect: Default::default(),
            otlp: None,
            prometheus: Vec::new(),
            remote_write: None,
            logs: Vec::new(),
            kubernetes: None,
            aws: None,
            syslog: None,
            journal: None,
            discover: None,
            forget_after: ConfigDuration::secs(3600),
            health: Vec::new(),
            checks: Vec::new(),
            systemd: None,
            directories: Vec::new(),
            kernel: true,
            limits: LimitsConfig::default(),
        }
    }
}

/// A service of the host.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceConfig {
    /// Its name.
    pub name: ServiceName,
    /// The names of its processes without a directory: `postgres`.
    #[serde(default)]
    pub processes: Vec<String>,
    /// Its unit, where systemd runs it: `nginx.service`.
    #[serde(default)]
    pub unit: Option<String>,
}

impl ServiceConfig {
    /// Returns whether one of its processes has this name in the kernel.
    pub fn has_process(&self, comm: &str) -> bool {
        self.processes.iter().any(|name| kernel_name(name) == comm)
    }
}

/// Returns what the kernel keeps of a process's name.
pub fn kernel_name(name: &str) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(&name.as_bytes()[..name.len().min(MAX_COMM_BYTES)])
}

/// How much a host may tell.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// Series in all.
    pub series: usize,
    /// Series from StatsD.
    pub statsd_series: usize,
    /// Series from one scrape target or receiver.
    pub source_series: usize,
    /// Series of one metric of one service, from one scrape target or receiver.
    pub metric_series: usize,
    /// Log templates known at a time.
    pub templates: usize,
    /// Events from logs in one round.
    pub events: usize,
    /// Bytes of one log line; the rest of a longer one is cut.
    pub line_bytes: usize,
    /// Log files followed at a time.
    pub files: usize,
    /// Bytes read of one log file in one round.
    pub read_bytes: u64,
    /// Bytes a log file may be ahead; beyond it the older part is skipped and counted.
    pub backlog_bytes: u64,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            series: 5_000,
            statsd_series: 1_000,
            source_series: 10_000,
            metric_series: 2_000,
            templates: 1_000,
            events: 200,
            line_bytes: 16 << 10,
            files: 200,
            read_bytes: 8 << 20,
            backlog_bytes: 256 << 20,
        }
    }
}

/// A text that is not shown, since it may hold a password.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Wraps a text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The text, for the one who needs it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(hale_model::redact::MASK)
    }
}

impl TelemetryConfig {
    /// Returns the logs that are configured by their own path, and not through a `log_dir`.
    pub fn named_logs(&self) -> impl Iterator<Item = &LogConfig> {
        self.logs.iter().filter(|log| !log.is_directory)
    }

    /// Checks what the types can't say.
    ///
    /// # Errors
    /// The first field that makes no sense, with what to write instead.
    pub fn validate(&self) -> Result<(), Error> {
        check::all(self)
    }
}
