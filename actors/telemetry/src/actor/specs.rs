//! The sensors that a configuration asks for. A reload keeps each sensor whose specification is
//! unchanged, with its connections and counters.

use super::Shared;
use super::wakers::Waker;
use crate::config::{
    CheckConfig, DirectoryConfig, HealthConfig, LimitsConfig, LogConfig, MysqlConfig,
    PostgresConfig, RedisConfig, ServiceConfig, TelemetryConfig,
};
use crate::error::Error;
use crate::metrics::Limits;
use crate::sensors::{Source, lock};
use crate::sources::checks::sensor::Checks;
use crate::sources::directories::sensor::Directories;
use crate::sources::health::sensor::Health;
use crate::sources::journal::JournalConfig;
use crate::sources::journal::sensor::Journald;
use crate::sources::kernel::sensor::Kernel;
use crate::sources::logs::sensor::Logs;
use crate::sources::mysql::sensor::Mysql;
use crate::sources::otlp::config::OtlpConfig;
use crate::sources::otlp::receiver::Otlp;
use crate::sources::postgres::sensor::Postgres;
use crate::sources::process::sensor::Processes;
use crate::sources::prometheus::sensor::Scraper;
use crate::sources::prometheus::{Ownership, ScrapeConfig};
use crate::sources::redis::sensor::Redis;
use crate::sources::remote_write::RemoteWriteConfig;
use crate::sources::remote_write::receiver::RemoteWrite;
use crate::sources::statsd::receiver::Statsd;
use crate::sources::syslog::receiver::Syslog;
use crate::sources::syslog::{Router, SyslogConfig};
use crate::sources::systemd::sensor::Units;
use crate::system_log::Services;
use hale_model::{HostName, ServiceName};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// However long the interval, logs, health checks and the kernel are read this often.
pub(super) const QUICK: Duration = Duration::from_secs(2);

/// The settings from which one sensor is built.
#[derive(Clone, PartialEq)]
pub(super) enum Spec {
    System,
    Process(Vec<ServiceConfig>),
    Postgres(PostgresConfig),
    Mysql(MysqlConfig, Duration),
    Redis(RedisConfig),
    Prometheus(Box<ScrapeConfig>, Duration, Limits, Ownership),
    RemoteWrite(RemoteWriteConfig, Limits, Ownership),
    Statsd(SocketAddr, usize, crate::sources::statsd::Dialect),
    Otlp(OtlpConfig, LimitsConfig, Vec<HostName>),
    Logs(Vec<LogConfig>, LimitsConfig),
    Syslog(SyslogConfig, LimitsConfig),
    Journal(JournalConfig, LimitsConfig),
    Health(Vec<HealthConfig>, Duration),
    Checks(Vec<CheckConfig>, Duration),
    Units(Vec<ServiceConfig>, BTreeSet<ServiceName>, Duration),
    Kernel(Vec<ServiceConfig>),
    Directories(Vec<DirectoryConfig>),
}

impl Spec {
    /// Returns the sensors of a configuration. `hosts` are this host's names.
    pub(super) fn all(config: &TelemetryConfig, hosts: &[HostName]) -> Vec<Self> {
        let (interval, services) = (config.interval.0, || config.services.clone());
        let mut all = vec![Self::System, Self::Process(services())];
        all.extend(config.postgres.iter().cloned().map(Self::Postgres));
        let mysql = config.mysql.iter().cloned();
        all.extend(mysql.map(|server| Self::Mysql(server, interval)));
        all.extend(config.redis.iter().cloned().map(Self::Redis));
        let limits = Limits::from(&config.limits);
        let own = || Ownership(hosts.to_vec());
        let targets = config.prometheus.iter().cloned();
        all.extend(targets.map(|target| Self::Prometheus(target.into(), interval, limits, own())));
        all.extend(
            config
                .remote_write
                .clone()
                .map(|receiver| Self::RemoteWrite(receiver, limits, own())),
        );
        if let Some(address) = config.statsd {
            all.push(Self::Statsd(
                address,
                config.limits.statsd_series,
                config.statsd_dialect,
            ));
        }
        if let Some(otlp) = &config.otlp {
            all.push(Self::Otlp(
                otlp.clone(),
                config.limits.clone(),
                hosts.to_vec(),
            ));
        }
        if !config.logs.is_empty() {
            all.push(Self::Logs(config.logs.clone(), config.limits.clone()));
        }
        if let Some(syslog) = config.syslog.clone() {
            all.push(Self::Syslog(syslog, config.limits.clone()));
        }
        if let Some(journal) = config.journal.clone().filter(|journal| journal.enabled) {
            all.push(Self::Journal(journal, config.limits.clone()));
        }
        if !config.health.is_empty() {
            let mut checks = config.health.clone();
            for check in checks.iter_mut().filter(|check| check.pid_file.is_some()) {
                let service = config.services.iter().find(|s| s.name == check.service);
                check.unit = service.and_then(|service| service.unit.clone());
            }
            all.push(Self::Health(checks, interval.min(QUICK)));
        }
        if !config.checks.is_empty() {
            all.push(Self::Checks(config.checks.clone(), interval));
        }
        if config.systemd.unwrap_or_else(hale_host::systemd::is_booted) {
            let checked = config.health.iter().map(|h| h.service.clone());
            all.push(Self::Units(services(), checked.collect(), interval));
        }
        if config.kernel {
            all.push(Self::Kernel(services()));
        }
        if !config.directories.is_empty() {
            all.push(Self::Directories(config.directories.clone()));
        }
        all
    }

    /// Returns whether the source binds an address.
    pub(super) fn is_listener(&self) -> bool {
        matches!(
            self,
            Self::Statsd(..) | Self::Otlp(..) | Self::RemoteWrite(..) | Self::Syslog(..)
        )
    }

    /// Returns whether the source reads logs.
    pub(super) fn reads_logs(&self) -> bool {
        matches!(self, Self::Logs(..) | Self::Syslog(..) | Self::Journal(..))
    }

    /// Returns what tells that the source has something to read, if the host offers it.
    pub(super) fn waker(&self, wake: &Arc<Notify>) -> Option<Waker> {
        let waker = match self {
            Self::System => Waker::links(wake),
            Self::Logs(..) => Waker::files(wake),
            Self::Units(..) => Waker::units(wake),
            Self::Kernel(_) => Waker::kernel_log(wake),
            _ => return None,
        };
        let failed = |error: &std::io::Error| tracing::debug!(%error, "cannot watch a source");
        waker.inspect_err(failed).ok()
    }

    /// Returns whether the sensor is sampled faster for an incident, which must not load a service.
    pub(super) fn has_spare(&self) -> bool {
        matches!(self, Self::System | Self::Process(_))
    }

    /// Returns a second instance of the sensor, and takes its first reading.
    pub(super) fn spare(&self) -> Option<Source> {
        match self {
            Self::System => Some(Source::System(Box::default())),
            Self::Process(services) => Some(Source::Process(Processes::new(
                services.clone(),
                Arc::default(),
            ))),
            _ => None,
        }
    }

    /// Creates the sensor.
    pub(super) async fn build(
        &self,
        shared: &Shared,
        log_positions: Option<&Path>,
        router: &Router,
    ) -> Result<Source, Error> {
        let evidence = Arc::clone(&shared.evidence);
        Ok(match self {
            Self::System => Source::System(Box::default()),
            Self::Process(services) => Source::Process(Processes::new(services.clone(), evidence)),
            Self::Postgres(server) => {
                Source::Postgres(Box::new(Postgres::new(server.clone(), evidence)))
            }
            Self::Mysql(server, interval) => Source::Mysql(Mysql::new(server.clone(), *interval)),
            Self::Redis(server) => Source::Redis(Redis::new(server.clone())),
            Self::Prometheus(target, interval, limits, own) => {
                let (target, names) = ((**target).clone(), own.clone());
                Source::Prometheus(Box::new(Scraper::new(target, *interval, *limits, names)))
            }
            Self::RemoteWrite(config, limits, own) => {
                Source::RemoteWrite(RemoteWrite::start(config, *limits, own.clone()).await)
            }
            Self::Statsd(address, max_series, dialect) => {
                let mut statsd = Statsd::new(*address, *max_series, *dialect);
                // Listen at once, so that the first interval is not lost. An address in use is
                // reported in each cycle, and must not keep the node from starting.
                if let Err(e) = statsd.listen().await {
                    tracing::warn!(error = %e, "failed to start the StatsD listener; will retry");
                }
                Source::Statsd(statsd)
            }
            Self::Otlp(config, limits, hosts) => {
                let traces = evidence.open_traces(limits.source_series);
                Source::Otlp(Otlp::start(config, limits, hosts, traces).await)
            }
            Self::Logs(configs, limits) => {
                let positions = log_positions.map(Path::to_owned);
                let mut logs = Logs::new(configs.clone(), limits.clone(), positions);
                logs.set_router(router);
                Source::Logs(logs)
            }
            Self::Syslog(config, limits) => {
                Source::Syslog(Syslog::start(config, router.clone(), limits).await)
            }
            Self::Journal(config, limits) => {
                let state_dir = log_positions.and_then(Path::parent);
                let journal = Journald::start(config, router.clone(), limits, state_dir).await;
                journal.notify(&shared.wake);
                Source::Journal(journal)
            }
            Self::Health(configs, interval) => Source::Health(Health::new(configs, *interval)?),
            Self::Checks(configs, interval) => Source::Checks(Checks::new(configs, *interval)),
            Self::Units(services, checked, interval) => {
                Source::Units(Units::new(services.clone(), checked.clone(), *interval))
            }
            Self::Kernel(services) => Source::Kernel(Kernel::new(services.clone())),
            Self::Directories(configs) => {
                let configured = configs.iter().map(|d| (d.path.clone(), d.service.clone()));
                lock(&evidence.directories).extend(configured);
                Source::Directories(Directories::new(configs))
            }
        })
    }
}

/// Returns the names by which shared logs refer to this host and its services.
pub(super) fn router(config: &TelemetryConfig, hosts: Vec<HostName>) -> Router {
    Router {
        hosts,
        services: Services::new(config),
    }
}
