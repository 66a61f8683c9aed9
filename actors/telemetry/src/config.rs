//! The telemetry configuration. Every field has a default, so an unconfigured host is monitored.

mod check;

pub use crate::sources::checks::CheckConfig;
pub use crate::sources::clients::ClientsConfig;
pub use crate::sources::containers::ContainerConfig;
pub use crate::sources::directories::DirectoryConfig;
pub use crate::sources::health::HealthConfig;
pub use crate::sources::logs::LogConfig;
pub use crate::sources::mysql::MysqlConfig;
pub use crate::sources::postgres::PostgresConfig;
pub use crate::sources::redis::RedisConfig;
pub(crate) use check::{MAX_SOURCES, at_most, unique_names};
pub use hale_services::health::Probe;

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

/// The minimum collection interval. Below it, collection would dominate the host's load.
pub const MIN_INTERVAL: ConfigDuration = ConfigDuration(Duration::from_millis(100));

/// Sources of events are polled this often, however long the collection interval is.
pub(crate) const QUICK_INTERVAL: Duration = Duration::from_secs(2);

/// The length to which the kernel cuts a process's name.
pub const MAX_COMM_BYTES: usize = 15;

/// The section `telemetry` of a node's configuration.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TelemetryConfig {
    /// The collection interval, at least `100ms`.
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
    /// The services to which processes and events are attributed.
    pub services: Vec<ServiceConfig>,
    /// The containers of services, from `[services.NAME] container`.
    #[serde(skip)]
    pub containers: Vec<ContainerConfig>,
    /// The services whose clients are observed. The node derives this.
    #[serde(skip)]
    pub clients: Vec<ClientsConfig>,
    /// What discovery has skipped, and why.
    #[serde(skip)]
    pub skipped: Vec<String>,
    /// The services with `may_exit = true`.
    #[serde(skip)]
    pub may_exit: std::collections::BTreeSet<ServiceName>,
    /// PostgreSQL servers.
    pub postgres: Vec<PostgresConfig>,
    /// MariaDB and MySQL servers.
    pub mysql: Vec<MysqlConfig>,
    /// Redis servers.
    pub redis: Vec<RedisConfig>,
    /// The StatsD address, such as `127.0.0.1:8125`. Off if unset.
    pub statsd: Option<SocketAddr>,
    /// The meaning of a signed StatsD gauge value.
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
    /// Monitoring plugins.
    pub checks: Vec<CheckConfig>,
    /// Directories whose size is watched.
    pub directories: Vec<DirectoryConfig>,
    /// Whether systemd is polled for failed units. If unset, it is polled wherever it runs.
    pub systemd: Option<bool>,
    /// Whether the kernel's messages are read (OOM kills, disk errors), where that is allowed.
    pub kernel: bool,
    /// The limits on collected data.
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
            containers: Vec::new(),
            clients: Vec::new(),
            skipped: Vec::new(),
            may_exit: Default::default(),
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

/// The limits on the data that one host reports.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// Series from all sources.
    pub series: usize,
    /// Series from StatsD.
    pub statsd_series: usize,
    /// Series from one scrape target or receiver.
    pub source_series: usize,
    /// Series of one metric of one service, from one scrape target or receiver.
    pub metric_series: usize,
    /// Log templates known at a time.
    pub templates: usize,
    /// Log events per cycle.
    pub events: usize,
    /// Bytes of one log line; the rest of a longer one is cut.
    pub line_bytes: usize,
    /// Log files followed at a time.
    pub files: usize,
    /// Bytes read per log file and cycle.
    pub read_bytes: u64,
    /// Unread bytes per log file. Older data is skipped and counted.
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

/// A string that is masked in debug output, because it may contain a password.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Wraps a string.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// Returns the unmasked string.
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

    /// Checks the constraints that the types cannot express.
    ///
    /// # Errors
    /// Names the first invalid field and the expected value.
    pub fn validate(&self) -> Result<(), Error> {
        check::all(self)
    }
}
