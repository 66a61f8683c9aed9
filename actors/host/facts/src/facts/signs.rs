//! Cheap signs that a measurement of a failing service is out of date.
//!
//! [`Signs`] remembers what the facts of one measurement depended on, and digests that without
//! starting a program. A digest only decides when the service is measured again, so it may miss a
//! change. It must not follow what changes all the time: the runs of a crash loop, the size of a
//! log, or each byte on a disk.

use super::cause::{self, Cause, Kind};
use super::{Facts, Read};
use hale_host::container::State;
use hale_host::proc::{self, net, system};
use hale_host::unit::last_run::{self, STARTUP_PERIOD};
use hale_host::{blocking, systemd};
use hale_model::Digest;
use hale_model::change::Part;
use hale_services::Monitoring;
use hale_snapshots::known_good::Snapshot;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OnceCell, Semaphore};

/// A reading takes milliseconds, unless a file system hangs.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A disk with a smaller share of free space is nearly full.
const MIN_FREE_PERCENT: u64 = 10;
/// systemd's automatic restarts after which a short run belongs to a loop, whatever its result.
const MIN_LOOP_RESTARTS: u64 = 3;
/// The directory in which an operator overrides, masks or enables a unit.
const UNIT_DIRECTORY: &str = "/etc/systemd/system";

/// What one measurement of a service depended on.
#[derive(Debug, Default)]
struct Inputs {
    /// The service whose checks count. Those of a crash loop pass and fail by turns.
    checked: Option<(Monitoring, String)>,
    /// The units whose every start and end counts.
    units: Vec<String>,
    /// The units of which only a run counts that has outlasted its start.
    restless_units: Vec<String>,
    /// The oldest process, if it had outlasted its start.
    pid: Option<i32>,
    /// Whether it is starting. The time that a start may take ends without any other sign.
    is_starting: bool,
    /// The paths whose every change counts.
    files: BTreeSet<PathBuf>,
    /// The paths to which the service may write. Only their presence, owner and mode count.
    places: BTreeSet<PathBuf>,
    /// The paths whose file systems need room.
    disks: BTreeSet<PathBuf>,
    /// The port that another process holds.
    port: Option<u16>,
    /// The addresses of its dependencies. Only those on this host show anything.
    peers: BTreeSet<String>,
    /// An address in its snapshot that was measured as down, and is tested by connecting.
    lost_peer: Option<String>,
}

/// The cheap readings on which one measurement depended.
#[derive(Debug, Clone)]
pub struct Signs {
    inputs: Arc<Inputs>,
    /// Admits one reading at a time, so that a file system that hangs blocks only one thread.
    turn: Arc<Semaphore>,
}

impl Signs {
    /// Returns the signs of the facts that have been read so far, and reads no other fact. Returns
    /// `None` if the service's cause is not among them, because nothing then shows what matters.
    pub async fn of(facts: &Facts) -> Option<Self> {
        let cause = cached(&facts.cache.cause)?;
        let snapshot = facts.known_good().ok().flatten();

        let mut inputs = Inputs::default();
        inputs.add_processes(facts, cause);
        inputs.add_changes(facts);
        inputs.add_blocker(facts, cause, snapshot.as_deref());

        // Without a snapshot, the service's files are guessed as the measurement guesses them.
        match (snapshot, cached(&facts.cache.unit)) {
            (Some(snapshot), _) => inputs.add_snapshot(&snapshot),
            (None, Some(unit)) => {
                let unit = unit.clone();
                let search = blocking(move || last_run::config_files(&unit.name, &unit.shown));
                let found = tokio::time::timeout(READ_TIMEOUT, search).await;
                inputs.files.extend(found.ok()?.ok()?);
            }
            (None, None) => {}
        }
        Some(Self::from(inputs))
    }

    /// Reads the signs, and returns their digest. Returns `None` if a file system does not respond.
    pub async fn digest(&self) -> Option<Digest> {
        let turn = Arc::clone(&self.turn).try_acquire_owned().ok()?;
        let inputs = Arc::clone(&self.inputs);
        let read = blocking(move || {
            let _turn = turn;
            inputs.read()
        });
        let mut readings = tokio::time::timeout(READ_TIMEOUT, read).await.ok()?.ok()?;

        if let Some(peer) = &self.inputs.lost_peer {
            readings.add(cause::accepts(peer).await);
        }
        Some(Digest::of(readings.0.as_bytes()))
    }
}

impl From<Inputs> for Signs {
    fn from(inputs: Inputs) -> Self {
        Self {
            inputs: Arc::new(inputs),
            turn: Arc::new(Semaphore::new(1)),
        }
    }
}

fn cached<T>(fact: &OnceCell<Read<T>>) -> Option<&T> {
    fact.get()?.as_ref().ok()?.as_ref()
}

/// Returns whether the service's manager starts it again and again.
fn is_looping(facts: &Facts, cause: &Cause) -> bool {
    let Some(unit) = cached(&facts.cache.unit) else {
        let container = cached(&facts.cache.container);
        return cause.kind == Kind::CrashLoop
            || container.is_some_and(|container| container.state == State::Restarting);
    };

    let is_given_up = unit.is_failed && unit.triggered_by.is_empty();
    let is_young = unit.uptime_seconds < STARTUP_PERIOD.as_secs();
    !is_given_up && (unit.is_crash_looping || unit.restarts >= MIN_LOOP_RESTARTS && is_young)
}

impl Inputs {
    /// Adds the service's unit, process and checks, and the units that it relies on.
    fn add_processes(&mut self, facts: &Facts, cause: &Cause) {
        let unit = cached(&facts.cache.unit).map(|unit| unit.name.clone());
        if let Some(unit) = &unit {
            let overrides = [unit.clone(), format!("{unit}.d")];
            let overrides = overrides.map(|name| Path::new(UNIT_DIRECTORY).join(name));
            self.files.extend(overrides);
        }

        self.is_starting = cause.kind == Kind::Starting;
        if is_looping(facts, cause) {
            self.restless_units.extend(unit);
        } else {
            self.units.extend(unit);
            self.checked = Some((facts.resources.monitoring.clone(), facts.name().into()));
        }

        // A dependency may be in a loop of its own.
        let dependencies = cached(&facts.cache.dependencies).into_iter();
        let names = dependencies.flat_map(|all| all.items.iter().map(|item| item.name.clone()));
        self.restless_units
            .extend(names.filter(|name| name.ends_with(".service")));

        // Workers come and go while the service stays the same.
        let pids = cached(&facts.cache.service).map_or(&[][..], |service| &service.pids);
        let processes = proc::existing(pids).unwrap_or_default().into_iter();
        let oldest = processes.min_by_key(proc::Process::start_time);
        self.pid = oldest
            .filter(|process| process.elapsed() >= STARTUP_PERIOD)
            .map(|process| process.pid);
    }

    /// Adds the paths that differ from the snapshot.
    fn add_changes(&mut self, facts: &Facts) {
        let changes = cached(&facts.cache.changes).into_iter();
        for change in changes.flat_map(|all| &all.items) {
            let path = Some(PathBuf::from(&change.subject)).filter(|path| path.is_absolute());
            match change.part {
                Part::Release | Part::Definition | Part::Configuration => self.files.extend(path),
                Part::Permissions | Part::Directory | Part::Mount => self.places.extend(path),
                Part::Network | Part::Role => {}
            }
        }
    }

    /// Adds what the cause blames, and the configured places that can block a start.
    fn add_blocker(&mut self, facts: &Facts, cause: &Cause, snapshot: Option<&Snapshot>) {
        let blamed = cause.path.as_deref().map(Path::new);
        let blamed = blamed.filter(|path| path.is_absolute());
        if cause.kind == Kind::BadConfig {
            self.files.extend(blamed.map(Path::to_owned));
        }

        // Any directory on the way can deny access.
        let way = blamed.into_iter().flat_map(Path::ancestors);
        self.places.extend(way.map(Path::to_owned));
        self.disks.extend(blamed.map(Path::to_owned));
        self.disks.extend(cause::data_paths(facts.target()));

        self.port = cause.port;
        self.peers.extend(cause.peer.clone());
        if cause.kind == Kind::DependencyDown {
            self.files.extend(cause::RESOLVER_FILES.map(PathBuf::from));

            // Hale never connects to an address that only a log names.
            let is_known = |peer: &String| snapshot.is_some_and(|known| known.peers.contains(peer));
            self.lost_peer = cause.peer.clone().filter(|_| cause.is_confirmed);
            self.lost_peer.take_if(|peer| !is_known(peer));
        }
    }

    /// Adds the files, places and peers that the service had when it was healthy.
    fn add_snapshot(&mut self, snapshot: &Snapshot) {
        let recorded = snapshot.files.keys().chain(snapshot.links.keys());
        self.files.extend(recorded.cloned());
        self.files
            .extend(cause::config_directories(snapshot).map(Path::to_owned));
        for (root, tree) in &snapshot.trees {
            self.files.extend(tree.sentinels(root));
        }

        // Each run of a loop creates and removes its PID file and its socket.
        if self.checked.is_some() {
            self.places.extend(snapshot.places.keys().cloned());
        }
        self.disks.extend(snapshot.places.keys().cloned());
        let peers = snapshot.peers.iter().take(cause::MAX_PEERS);
        self.peers.extend(peers.cloned());
    }

    /// Reads everything that needs no connection. This blocks.
    fn read(&self) -> Readings {
        let mut readings = Readings::default();

        // The service and its dependencies.
        let report = self.checked.as_ref().map(|(all, name)| all.report(name));
        readings.add(report.map(|one| (one.is_down(), one.fault().is_some())));
        let period = proc::uptime() as u64 / STARTUP_PERIOD.as_secs();
        readings.add(self.is_starting.then_some(period));
        for unit in &self.units {
            readings.add(systemd::invocation(unit));
        }
        for unit in &self.restless_units {
            let has_lasted = systemd::invocation_age(unit) >= Some(STARTUP_PERIOD);
            readings.add(has_lasted.then(|| systemd::invocation(unit)));
        }
        let process = self.pid.and_then(|pid| proc::of(pid).stat().ok());
        readings.add(process.map(|p| (p.started_ticks, p.is_running(), p.is_active())));

        // Its files. The status change time covers the owner and the mode, and cannot be set back.
        for path in &self.files {
            let found = std::fs::symlink_metadata(path).ok();
            readings.add(found.map(|m| (m.ino(), m.len(), m.ctime(), m.ctime_nsec())));
        }
        for path in &self.places {
            let found = std::fs::metadata(path).ok();
            readings.add(found.map(|m| (m.dev(), m.mode(), m.uid(), m.gid())));
        }

        // What can block it.
        for path in &self.disks {
            readings.add(room(path));
        }
        let holders = self.port.and_then(|port| net::listeners_on(port).ok());
        let sockets = holders.into_iter().flatten().map(|socket| socket.inode);
        readings.add(BTreeSet::from_iter(sockets));
        for peer in &self.peers {
            readings.add(cause::listens_here(peer));
        }
        readings
    }
}

/// The text of all readings.
#[derive(Default)]
struct Readings(String);

impl Readings {
    fn add(&mut self, reading: impl Debug) {
        self.0.extend([format!("{reading:?}").as_str(), "\n"]);
    }
}

/// How much can be written to a file system.
#[derive(Debug, PartialEq)]
enum Room {
    ReadOnly,
    Full,
    NearlyFull,
    Enough,
}

fn room(path: &Path) -> Option<Room> {
    let mut way = path.ancestors();
    let found = way.find_map(|part| system::file_system(part).ok())?;
    Some(Room::of(&found))
}

impl Room {
    fn of(found: &system::StatVfs) -> Self {
        if found.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY) {
            Self::ReadOnly
        } else if cause::lacks_room(found) {
            Self::Full
        } else if found.f_bavail < found.f_blocks / 100 * MIN_FREE_PERCENT {
            Self::NearlyFull
        } else {
            Self::Enough
        }
    }
}

#[cfg(test)]
mod tests;
