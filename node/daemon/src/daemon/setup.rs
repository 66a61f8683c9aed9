//! Derives a node's settings from the configuration, the command line and the data directory.

use super::NodeError;
use super::discovery::{self, Discovery};
use crate::service::INHERITED_MODE;
use hale_cluster::address_book::{Settings, own_ip};
use hale_cluster::join::JoinError;
use hale_config::error::invalid;
use hale_config::{Config, ConfigError, Experimental};
use hale_membership::join::{JoinToken, NotAToken};
use hale_storage::data_dir::{self, DataDir};
use hale_telemetry::discovery::running::{self, RunningUnit};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The maximum number of stopped units that discovery remembers.
const MAX_STOPPED_UNITS: usize = 1024;

/// Command-line options that override the configuration.
#[derive(Debug, Default, Clone)]
#[allow(missing_docs, reason = "each field is the flag of the same name")]
pub struct Overrides {
    pub config: Option<PathBuf>,
    pub data_dir: Option<PathBuf>,
    pub listen: Option<SocketAddr>,
    pub interval: Option<hale_model::ConfigDuration>,
    pub host: Option<String>,
    pub mode: Option<hale_model::NodeMode>,
    pub bind: Option<SocketAddr>,
    pub advertise: Option<SocketAddr>,
    pub zone: Option<String>,
    pub seeds: Vec<String>,
    pub token_file: Option<PathBuf>,
}

/// Returns the machine's host name.
pub fn machine_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned()
}

/// The inputs of the configuration: the file, the command line and discovery.
#[derive(Debug, Clone)]
pub struct ConfigSource {
    pub(super) overrides: Overrides,
    /// The units that discovery has seen running. A service that is down during a reload must keep
    /// the unit that was discovered for it.
    units: Vec<RunningUnit>,
    /// The file as it was last loaded, before and after the units' facts were added. `None` if
    /// the node does not discover servers.
    loaded: Option<Arc<(Config, Config)>>,
    pub(super) discovery: Discovery,
}

impl ConfigSource {
    /// Creates a source that applies these flags to every load.
    pub fn new(overrides: Overrides) -> Self {
        Self {
            overrides,
            units: Vec::new(),
            loaded: None,
            discovery: Discovery::default(),
        }
    }

    /// Reads the configuration, applies the overrides and fills in the facts of its services.
    pub fn load(&mut self) -> Result<Config, ConfigError> {
        let config = with_overrides(self.overrides.clone())?;
        Ok(self.complete(config))
    }

    /// Like [`Self::load`], and adds the servers and the system log that are found on the host.
    pub fn load_and_discover(&mut self) -> Result<Config, ConfigError> {
        let file = with_overrides(self.overrides.clone())?;
        let configured = self.complete(file.clone());
        let data_dir = data_dir_of(&file);
        if !discovery::is_enabled(&file.telemetry, &data_dir) {
            (self.loaded, self.discovery) = (None, Discovery::default());
            return Ok(configured);
        }
        if self.loaded.is_none() {
            self.discovery = Discovery::restore(&data_dir);
        }
        self.discovery.invalidate();
        self.discovery.scan(&configured);
        let found = self.with_found(&file, &configured);
        self.loaded = Some(Arc::new((file, configured.clone())));
        Ok(self.with_retired(found.unwrap_or(configured)))
    }

    /// Returns whether the node discovers servers.
    pub(super) fn discovers(&self) -> bool {
        self.loaded.is_some()
    }

    /// Scans the host again, and returns the configuration if it changed. The file is not read:
    /// only a reload puts an edit in force.
    pub(super) fn rediscover(&mut self) -> Option<Config> {
        let (file, configured) = &*self.loaded.clone()?;
        let before = self.discovery.sections(configured);
        self.discovery.scan(configured);
        let is_changed = self.discovery.sections(configured) != before;
        let found = is_changed.then(|| self.with_found(file, configured))?;
        Some(self.with_retired(found.unwrap_or_else(|| configured.clone())))
    }

    fn with_retired(&self, mut config: Config) -> Config {
        config.retired.clone_from(&self.discovery.retired);
        config
    }

    /// Returns the file with everything that was found. `None` if that adds nothing or is invalid.
    fn with_found(&mut self, file: &Config, configured: &Config) -> Option<Config> {
        let sections = Some(self.discovery.sections(configured)).filter(|s| !s.is_empty())?;
        let config = file.clone().with_found(&sections).inspect_err(|error| {
            tracing::warn!("cannot watch the discovered servers: {}", error.summary());
        });
        let mut config = self.complete(config.ok()?);

        // A service with a section of its own is one that the team wants repaired.
        let is_unnamed = |name: &String| !file.services.contains_key(name);
        let (decision, found) = (&mut config.decision, &self.discovery);
        decision.workers = found.workers().filter(is_unnamed).collect();
        decision.user_services = found.user_services().filter(is_unnamed).collect();
        decision.by_hand = found.by_hand().filter(is_unnamed).collect();
        decision.ssh_service = found.ssh_service().filter(is_unnamed);
        config.telemetry.skipped = self.discovery.skipped(&config);
        Some(config)
    }

    fn complete(&mut self, mut config: Config) -> Config {
        if !config.local_services().is_empty() {
            config.rename_units(hale_host::unit::sockets::service_of);
            config.rename_units(running::behind_alias);
            self.remember(running::running_units());
            config.complete(&self.units, running::is_a_unit());
            config.discover_upstreams(&self.units);
            config.watch_clients();
        }
        config
    }

    /// Lists the running units first, so that discovery prefers them to those that have stopped.
    fn remember(&mut self, running: Vec<RunningUnit>) {
        let mut stopped = std::mem::replace(&mut self.units, running);
        stopped.retain(|old| self.units.iter().all(|unit| unit.name != old.name));
        stopped.truncate(MAX_STOPPED_UNITS);
        self.units.extend(stopped);
    }
}

fn with_overrides(overrides: Overrides) -> Result<Config, ConfigError> {
    let mut config = match &overrides.config {
        Some(path) => Config::read(path)?,
        None => Config::default(),
    };
    config.node.data_dir = overrides.data_dir.or(config.node.data_dir);
    if data_dir::predates_experimental(&data_dir_of(&config)) {
        let experimental = &mut config.playbooks.experimental;
        experimental.get_or_insert(Experimental::All(true));
    }
    if let Some(listen) = overrides.listen {
        config.node.listen = listen;
    }
    if let Some(interval) = overrides.interval {
        config.telemetry.interval = interval;
    }
    config.decision.mode = overrides.mode.or(config.decision.mode);
    let cluster = &mut config.cluster;
    cluster.bind = overrides.bind.or(cluster.bind);
    cluster.advertise = overrides.advertise.or(cluster.advertise);
    cluster.zone = overrides.zone.or(cluster.zone.take());
    cluster.token_file = overrides.token_file.or(cluster.token_file.take());
    if !overrides.seeds.is_empty() {
        cluster.seeds = overrides.seeds;
    }
    let machine = match overrides.host {
        Some(name) => {
            config.node.host = None;
            config.telemetry.host = None;
            name
        }
        None => machine_name(),
    };
    config.settled(&machine)
}

/// Resolves the default mode, which depends on the version that created the data directory.
pub(super) fn resolve_mode(config: &mut Config, data: &DataDir) {
    config.decision.predates_modes = data.predates_modes() && config.decision.mode.is_none();
    if config.decision.predates_modes {
        tracing::warn!("{INHERITED_MODE}");
    } else if let Err(error) = data.adopt_modes() {
        tracing::warn!(%error, "failed to store the default mode; removing the mode setting will revert to `auto`");
    }
}

/// Returns the address to advertise to other nodes. Fails if the port is in use.
pub fn advertised(settings: &Settings, bind: SocketAddr) -> Result<SocketAddr, NodeError> {
    let bind_error = |source| {
        let source = hale_transport::TransportError::Bind { addr: bind, source };
        NodeError::Cluster(source.into())
    };
    let socket = std::net::UdpSocket::bind(bind).map_err(bind_error)?;
    let bound = socket.local_addr().map_err(bind_error)?;
    Ok(advertised_when_bound(settings, bound))
}

pub(super) fn advertised_when_bound(settings: &Settings, bound: SocketAddr) -> SocketAddr {
    match settings.advertise {
        Some(addr) => addr,
        None if bound.ip().is_unspecified() => SocketAddr::new(own_ip(bound, None), bound.port()),
        None => bound,
    }
}

pub(super) fn data_dir_of(config: &Config) -> PathBuf {
    let configured = config.node.data_dir.clone();
    configured.unwrap_or_else(data_dir::default_data_dir)
}

/// Locks the data directory and returns it with its path, the node's key and the host name.
pub(super) fn open_data_dir(
    config: &Config,
) -> Result<(DataDir, PathBuf, hale_model::Keypair, hale_model::HostName), NodeError> {
    let dir = data_dir_of(config);
    let data = DataDir::open(&dir)?;
    let key = data.key()?;
    Ok((data, dir, key, host_of(config)?))
}

pub(super) fn host_of(config: &Config) -> Result<hale_model::HostName, ConfigError> {
    let host = config.telemetry.host.clone();
    host.ok_or_else(|| invalid("node.host", "it is not set"))
}

/// Returns the cluster settings. The configuration overrides those stored in the data directory.
pub(super) fn settings(config: &Config, data: &DataDir) -> Result<Settings, NodeError> {
    settings_in(config, data.path())
}

/// Like [`settings`], for a directory that another process may have locked.
pub(super) fn settings_in(config: &Config, dir: &Path) -> Result<Settings, NodeError> {
    let stored = Settings::read(dir)?;
    let configured = &config.cluster;
    Ok(Settings {
        bind: configured.bind.or(stored.bind),
        advertise: configured.advertise.or(stored.advertise),
        seeds: if configured.seeds.is_empty() {
            stored.seeds
        } else {
            configured.seeds.clone()
        },
        zone: configured.zone.clone().or(stored.zone),
    })
}

pub(super) fn ledger_config(
    config: &Config,
    data: &DataDir,
    key: &hale_model::Keypair,
    host: &hale_model::HostName,
    cluster: u64,
) -> hale_consensus::Config {
    let mut ledger =
        hale_consensus::Config::new(data.join("ledger"), key.clone(), cluster, host.clone());
    ledger.seats.max_voters = config.cluster.voters;
    ledger
}

pub(super) fn join_token(
    config: &Config,
    given: Option<JoinToken>,
) -> Result<JoinToken, NodeError> {
    if let Some(token) = given {
        return Ok(token);
    }
    let Some(path) = &config.cluster.token_file else {
        return Err(JoinError::NoToken.into());
    };
    let invalid = |source: Box<dyn std::error::Error + Send + Sync>| NodeError::Token {
        path: path.clone(),
        source,
    };
    let text = std::fs::read_to_string(path).map_err(|e| invalid(e.into()))?;
    text.parse().map_err(|e: NotAToken| invalid(e.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_remembers_a_unit_that_has_stopped() {
        let unit = |name: &str, program: &str| RunningUnit {
            name: name.into(),
            programs: [program.to_owned()].into(),
            ..RunningUnit::default()
        };
        let mut source = ConfigSource::new(Overrides::default());
        source.remember(vec![unit("a.service", "old"), unit("b.service", "old")]);
        source.remember(vec![unit("b.service", "new")]);
        let expected = [unit("b.service", "new"), unit("a.service", "old")];
        assert_eq!(source.units, expected);
    }
}
