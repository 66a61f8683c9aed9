//! Keeps track of the servers and the system log that a node watches without configuration.

use hale_config::found::{Found, SYSLOG_FILES};
use hale_config::{Config, TelemetryConfig};
use hale_host::boot::{self, Phase};
use hale_model::ledger::MAX_SERVICES;
use hale_storage::data_dir::{self, DataDir};
use hale_support::now;
use hale_telemetry::discovery::applications::{Application, MAX_APPLICATIONS};
use hale_telemetry::discovery::by_hand;
use hale_telemetry::discovery::containers::{self, MAX_CONTAINERS};
use hale_telemetry::discovery::scan::{self, Candidate, Listeners, Programs};
use hale_telemetry::discovery::servers::Inventory;
use hale_telemetry::sources::journal;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

/// Set to `false`, this variable makes `telemetry.discover = false` the default.
pub const VARIABLE: &str = "HALE_DISCOVER";
/// The file that keeps a server watched while it is down during a restart of the node.
const INVENTORY_FILE: &str = "discovered.json";
/// Bounds for the interval between 2 scans for servers, which is otherwise the collection interval.
const MIN_SCAN_INTERVAL: Duration = Duration::from_secs(2);
const MAX_SCAN_INTERVAL: Duration = Duration::from_secs(30);
/// How often servers whose processes are unchanged are inspected for new ports and logs.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(60);

/// The state of discovery.
#[derive(Debug, Clone, Default)]
pub struct Discovery {
    pub(crate) inventory: Inventory,
    /// The sections that follow the journal or a syslog file.
    pub(crate) system_log: Option<Value>,
    /// The services that the last scan has found disabled or removed.
    pub(super) retired: BTreeSet<String>,
    /// The services that are being deployed. Their containers may be gone for a long time.
    pub(super) deploying: BTreeSet<String>,
    /// The services that a deploy has replaced with others, and stopped.
    pub(super) replaced: BTreeSet<String>,
    /// What was skipped or could not be seen.
    notes: Vec<String>,
    /// The result of the last inspection, while it need not be repeated.
    inspected: Option<(Instant, Vec<Candidate>)>,
    listeners: Listeners,
    engines: containers::Scanner,
    ports: by_hand::Scanner,
}

/// Returns whether a node discovers. One whose data an earlier version wrote must opt in, so that
/// an upgrade does not make it act on services that its operator never named.
pub(super) fn is_enabled(config: &TelemetryConfig, data_dir: &Path) -> bool {
    let is_off = |value: String| matches!(value.as_str(), "false" | "0" | "no" | "off");
    let default = || !std::env::var(VARIABLE).is_ok_and(is_off) && data_dir::discovers(data_dir);
    config.discover.unwrap_or_else(default)
}

impl Discovery {
    /// Reads the servers that an earlier run of the node knew. A damaged file counts as empty.
    pub(super) fn restore(data_dir: &Path) -> Self {
        let bytes = std::fs::read(data_dir.join(INVENTORY_FILE)).unwrap_or_default();
        let mut inventory: Inventory = serde_json::from_slice(&bytes).unwrap_or_default();
        // After a reboot, another process can have the same ID.
        inventory.servers.iter_mut().for_each(|k| k.server.pid = 0);
        inventory.applications.iter_mut().for_each(|a| a.pid = 0);
        Self {
            inventory,
            ..Self::default()
        }
    }

    /// Makes the next scan inspect the servers even if their processes are unchanged.
    pub(super) fn invalidate(&mut self) {
        self.inspected = None;
        self.listeners = Listeners::default();
    }

    /// Waits until the next scan is due, which is after `interval` at the latest.
    pub(super) async fn pause(&self, interval: Duration) {
        // A service gets its checks back as soon as it has started after a reboot, and a server that
        // was started by hand gets its first ones as soon as it is in use.
        let is_promising = self.inventory.by_hand.iter().any(|k| k.is_promising(now()));
        let interval = match self.inventory.reboot.is_waiting() || is_promising {
            true => MIN_SCAN_INTERVAL,
            false => interval.clamp(MIN_SCAN_INTERVAL, MAX_SCAN_INTERVAL),
        };

        // Until the scan, the service of a replaced container would seem to be down.
        let replacement = async {
            loop {
                tokio::time::sleep(MIN_SCAN_INTERVAL).await;
                if self.engines.has_lost_one() {
                    return;
                }
            }
        };
        tokio::select! {
            () = tokio::time::sleep(interval) => {}
            () = replacement, if self.engines.has_replaceable() => {}
        }
    }

    /// Finds what runs now and is not fully described in `configured`.
    pub fn scan(&mut self, configured: &Config) {
        let before = self.inventory.clone();
        self.inventory.note_boot(now());
        self.scan_host(configured);
        self.inventory.forget_stopped(&self.replaced);

        // What a shutdown stops was neither removed nor taken down.
        if self.inventory != before && boot::phase() == Phase::Stopping {
            self.inventory = before.clone();
        }
        let delay = configured.telemetry.forget_after.0;
        self.retired = self.inventory.retired_since(&before, delay, now());
    }

    fn scan_host(&mut self, configured: &Config) {
        let candidates = scan::candidates();
        let is_current = |(at, known): &(Instant, Vec<Candidate>)| {
            *known == candidates && at.elapsed() < INSPECTION_INTERVAL
        };
        if !self.inspected.as_ref().is_some_and(is_current) {
            let mut scan = scan::inspect(&candidates);
            scan.servers
                .retain(|server| !configured.covers(Found::Server(server.software(), server)));
            let known = &mut self.inventory.servers;
            known.retain(|known| !configured.covers(Found::Server(&known.name, &known.server)));

            // A server keeps its name if the file adds something under that name.
            let new = scan.servers.iter().map(|s| Found::Server(s.software(), s));
            let all = new.chain(known.iter().map(|k| Found::Server(&k.name, &k.server)));
            let mut taken = configured.local_services();
            taken.retain(|name| {
                configured.is_complete(name)
                    || !all.clone().any(|s| configured.shares_name(name, s))
            });
            let taken: Vec<_> = taken.iter().map(ToString::to_string).collect();
            self.inventory.update(scan.servers, &taken, now());
            self.notes = scan.notes;
            self.inspected = (!scan.is_incomplete).then(|| (Instant::now(), candidates));
        }
        let programs = self.scan_applications(configured);
        let delay = configured.telemetry.forget_after.0;
        self.inventory.forget_removed(delay, now());
        self.scan_containers(configured);
        self.scan_ports(configured);
        self.inventory.review_boot(&programs, delay, now());
        // The journal and the file disappear for a moment during a restart or a rotation.
        let system_log = system_log(configured).or(self.system_log.take());
        self.system_log = system_log.filter(|_| !configured.has_system_log());
    }

    fn scan_applications(&mut self, configured: &Config) -> Programs {
        let mut programs = Programs::scan(&self.inventory.applications);
        let reboot = &self.inventory.reboot;
        self.inventory
            .applications
            .retain(|known| !programs.is_removed(known) || reboot.concerns(known.name()));
        std::mem::take(&mut programs.notes)
            .into_iter()
            .for_each(|note| self.note(note));
        match self.listeners.scan() {
            Ok(mut seen) => {
                seen.extend(programs.running.iter().cloned());
                let is_present = |unit: &str| {
                    self.listeners.is_present(unit)
                        || programs.running.iter().any(|p| p.unit == unit)
                };
                self.inventory.update_applications(seen, is_present, now());
            }
            Err(error) => self.note(format!("cannot list the running units: {error}")),
        }
        // At the limit, a worker must not displace a server, nor a user's program the host's.
        self.inventory
            .applications
            .sort_by_key(|application| (application.is_users(), application.is_worker));
        let applications = &self.inventory.applications;
        let mut others = configured.local_services();
        others.retain(|name| applications.iter().all(|a| a.name() != name.as_str()));
        let others = others.len() + self.inventory.servers.len();
        let limit = MAX_APPLICATIONS.min(MAX_SERVICES.saturating_sub(others));
        let known = &mut self.inventory.applications;
        known.retain(|application| !configured.covers(Found::Application(application)));
        for Application { unit, .. } in known.split_off(limit.min(known.len())) {
            self.note(format!(
                "skipped {unit}: the limit is {limit} applications; configure it to have it watched"
            ));
        }
        programs
    }

    fn scan_ports(&mut self, configured: &Config) {
        let mut known = std::mem::take(&mut self.inventory.by_hand);
        let inventory = &self.inventory;
        let is_taken = |address: SocketAddr| {
            let port = address.port();
            let servers = inventory.servers.iter().flat_map(|k| &k.server.listens);
            let applications = inventory.applications.iter().flat_map(|a| &a.listens);
            let listener = Application {
                listens: [address].into(),
                ..Application::default()
            };
            servers.chain(applications).any(|own| own.port() == port)
                || inventory.containers.iter().any(|k| k.ports.contains(&port))
                || configured.describes(Found::Application(&listener))
        };
        self.ports.scan(&mut known, is_taken, now());
        self.inventory.by_hand = known;
    }

    fn scan_containers(&mut self, configured: &Config) {
        let mut known = std::mem::take(&mut self.inventory.containers);
        let mut taken: Vec<String> = self.inventory.names().map(str::to_owned).collect();
        let mut others = configured.local_services();
        others.retain(|name| {
            let own = configured.services.get(name.as_str());
            let container = own.and_then(|facts| facts.get("container"));
            configured.is_complete(name) || container.is_some_and(|other| other != name.as_str())
        });
        taken.extend(others.iter().map(ToString::to_string));
        let is_taken = |name: &str| taken.iter().any(|other| other == name);
        let delay = configured.telemetry.forget_after.0;
        let is_missed =
            |name: &str| self.inventory.reboot.concerns(name) || self.deploying.contains(name);
        let mut notes = self
            .engines
            .scan(&mut known, is_taken, is_missed, delay, now());
        known.retain(|container| !configured.covers(Found::Container(container)));
        let limit = MAX_CONTAINERS.min(MAX_SERVICES.saturating_sub(taken.len()));
        for containers::Known { name, .. } in known.split_off(limit.min(known.len())) {
            notes.push(format!(
                "skipped the container {name}: the limit is {limit}; configure it to have it watched"
            ));
        }
        self.inventory.containers = known;
        for note in notes {
            self.note(note);
        }
    }

    /// Returns what was skipped or could not be seen, given the complete configuration.
    pub fn skipped(&self, config: &Config) -> Vec<String> {
        let is_watched = |unit: &str| {
            config
                .telemetry
                .services
                .iter()
                .any(|s| s.unit.as_deref() == Some(unit))
        };
        let units = self
            .listeners
            .skipped(is_watched)
            .into_iter()
            .map(|(why, units)| format!("skipped {}: {why}", units.join(", ")));
        self.notes.iter().cloned().chain(units).collect()
    }

    /// Returns the services of the kinds that release 0.11 did not discover.
    pub(super) fn workers(&self) -> impl Iterator<Item = String> {
        let all = self.inventory.applications.iter();
        all.filter(|a| a.is_worker || a.program.is_some())
            .map(|a| a.name().to_owned())
    }

    /// Returns the services of the kinds that release 0.12 did not discover.
    pub(super) fn user_services(&self) -> impl Iterator<Item = String> {
        let all = self.inventory.applications.iter();
        all.filter(|a| a.is_users()).map(|a| a.name().to_owned())
    }

    /// Returns the services that were started by hand.
    pub(super) fn by_hand(&self) -> impl Iterator<Item = String> {
        self.inventory.watched_by_hand().map(|k| k.name.clone())
    }

    /// Returns the service of the system's SSH server.
    pub(super) fn ssh_service(&self) -> Option<String> {
        let mut all = self.inventory.applications.iter();
        let server = all.find(|a| hale_model::products::roles::is_ssh_unit(&a.unit));
        server.map(|a| a.name().to_owned())
    }

    fn note(&mut self, note: String) {
        if !self.notes.contains(&note) {
            tracing::debug!("{note}");
            self.notes.push(note);
        }
    }

    /// Returns the sections of a configuration file that add everything that was found to `configured`.
    pub fn sections(&self, configured: &Config) -> Vec<Value> {
        let inventory = &self.inventory;
        let reboot = &inventory.reboot;
        let servers = inventory.servers.iter().map(|k| {
            let sections = reboot.adapt(&k.name, k.server.sections(&k.name));
            (Found::Server(&k.name, &k.server), sections)
        });
        let applications = inventory.applications.iter();
        let applications =
            applications.map(|a| (Found::Application(a), reboot.adapt(a.name(), a.sections())));
        let containers = inventory.containers.iter();
        let containers =
            containers.map(|k| (Found::Container(k), reboot.adapt(&k.service, k.sections())));
        let mut all = configured.adopt(servers.chain(applications).chain(containers).collect());

        let room = MAX_SERVICES.saturating_sub(all.len() + configured.local_services().len());
        let by_hand = inventory.watched_by_hand().take(room);
        all.extend(by_hand.map(|k| reboot.adapt(&k.name, k.sections())));
        all.extend(self.system_log.clone());
        all
    }

    /// Logs and stores the changes since `before`.
    pub(super) fn record(&self, before: &Self, data: &DataDir) {
        for service in self.names_not_in(before) {
            tracing::info!(
                service,
                "discovered a server; `hale discover` shows its settings"
            );
        }
        for service in before.names_not_in(self) {
            tracing::info!(
                service,
                "stopped watching a discovered server: it is gone or configured"
            );
        }
        if self.inventory != before.inventory {
            let bytes = serde_json::to_vec(&self.inventory).unwrap_or_default();
            if let Err(error) = data_dir::write_private(&data.join(INVENTORY_FILE), &bytes) {
                tracing::warn!(%error, "failed to store the discovered servers");
            }
        }
    }

    fn names_not_in<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let is_new = move |name: &&str| other.inventory.names().all(|known| known != *name);
        self.inventory.names().filter(is_new)
    }
}

/// Returns the sections that follow the journal, or else the syslog daemon's file.
fn system_log(configured: &Config) -> Option<Value> {
    if journal::sensor::is_running() {
        return Some(json!({ "telemetry": { "journal": { "enabled": true } } }));
    }
    // The daemon that writes the file probably forwards the same lines to the listener.
    let mut files = SYSLOG_FILES
        .iter()
        .filter(|_| configured.telemetry.syslog.is_none());
    let path = files.find(|path| hale_host::path::is_file(path))?;
    Some(json!({ "telemetry": { "logs": [{ "path": path, "syslog": true }] } }))
}
