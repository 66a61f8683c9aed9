//! A service's processes and sockets, and when it last tried to load its files.

use super::Snapshot;
use hale_host::journal::Query;
use hale_host::proc::net::{self, TcpState};
use hale_host::proc::{self, Descriptor, Process};
use hale_host::time::now;
use hale_host::{Optional, Properties, ReadError, belonging, path, tool};
use hale_model::Timestamp;
use hale_model::change::{Change, Kind, Part, State};
use rustix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The unit properties that this module and its users read.
pub const PROPERTIES: &str = "Id,LoadState,ActiveState,MainPID,ControlGroup,NRestarts,NeedDaemonReload,\
    TriggeredBy,CanReload,ReloadResult,StateChangeTimestampMonotonic,ActiveEnterTimestampMonotonic,\
    InactiveExitTimestampMonotonic,ExecMainStartTimestampMonotonic,FragmentPath,DropInPaths,\
    EnvironmentFiles,Environment,ExecStart,WorkingDirectory,PIDFile,ReadWritePaths,RequiresMountsFor,\
    StateDirectory,LogsDirectory,CacheDirectory,RuntimeDirectory,ConfigurationDirectory";
/// Matches systemd's message that a unit is reloading (`sd-messages.h`).
const UNIT_RELOADING: &str = "MESSAGE_ID=d34d037fff1847e6ae669a370e694725";
const MAX_PROCESSES: usize = 32;
const MAX_DESCRIPTORS: usize = 512;
pub(crate) const MAX_ADDRESSES: usize = 64;
/// The start of the kernel's default `ip_local_port_range`.
const MIN_EPHEMERAL_PORT: u16 = 32_768;
/// The kernel rounds a start time down to 10 ms, and timestamps have whole milliseconds.
const START_MARGIN: Duration = Duration::from_millis(12);
/// Two readings of one event's time differ by less than this.
pub const CLOCK_TOLERANCE: Duration = Duration::from_millis(250);
/// A reload starts all workers within this time. Workers that are recycled have different ages.
const MAX_SPAWN_PERIOD: Duration = Duration::from_secs(5);

/// A service's unit, processes and sockets at one time.
#[derive(Debug, Clone, Default)]
pub struct Running {
    /// The properties of its unit, if it has one.
    pub unit: Option<Properties>,
    /// The main process, and then the oldest others.
    pub(crate) processes: Vec<Process>,
    /// The oldest process that listens. It differs from the main one behind a wrapper script.
    pub server: Option<Process>,
    /// The children that share a listening socket with the server, oldest first.
    pub workers: Vec<Process>,
    pub(super) descriptors: BTreeMap<i32, Vec<Descriptor>>,
    /// The paths of its Unix sockets, each with a process that holds it.
    pub(super) sockets: BTreeMap<PathBuf, i32>,
    /// The TCP addresses on which it listens, except ports that the kernel may have chosen.
    pub listens: BTreeSet<String>,
    /// The same, with the ports that the kernel may have chosen.
    pub addresses: BTreeSet<std::net::SocketAddr>,
    pub(crate) peers: BTreeSet<String>,
}

/// Returns when a process started. The result is never too early.
pub fn start_of(process: &Process) -> Timestamp {
    // In this order, a delay cannot move the start to before the edit that it followed.
    let age = process.elapsed();
    now().minus(age).plus(START_MARGIN)
}

/// Returns what distinguishes a process from a later one with the same ID.
pub fn identity(process: &Process) -> (i32, u64) {
    (process.pid, process.started_ticks)
}

impl Running {
    /// Reads the processes of a unit, or else those with the `pids`. This blocks.
    pub fn of(
        unit: Option<Properties>,
        pids: Vec<i32>,
        port: Option<u16>,
    ) -> Result<Self, ReadError> {
        let main = unit.as_ref().and_then(|unit| unit.number("MainPID"));
        let mut processes = proc::existing(&match &unit {
            Some(unit) => belonging::without_sessions(unit.id(), proc::in_unit(unit.id())?),
            None => pids,
        })?;
        processes.retain(Process::is_running);
        processes.sort_by_key(|p| (Some(p.pid as u64) != main, p.started_ticks, p.pid));
        processes.truncate(MAX_PROCESSES);
        let mut descriptors = BTreeMap::new();
        for process in &processes {
            let open = proc::of(process.pid).first_descriptors(MAX_DESCRIPTORS);
            descriptors.insert(process.pid, open.if_visible()?.unwrap_or_default());
        }
        let mut running = Self {
            unit,
            processes,
            descriptors,
            ..Self::default()
        };
        if running.main().is_some() {
            running.add_sockets(port)?;
        }
        Ok(running)
    }

    fn add_sockets(&mut self, port: Option<u16>) -> Result<(), ReadError> {
        let inodes = |process: &Process| -> BTreeSet<u64> {
            let open = self.descriptors.get(&process.pid).into_iter().flatten();
            open.filter_map(Descriptor::socket_inode).collect()
        };
        let held = |p: &Process| inodes(p).into_iter().zip(std::iter::repeat(p.pid));
        let own: BTreeMap<u64, i32> = self.processes.iter().flat_map(held).collect();
        let tcp = net::tcp()?.into_iter();
        let (listeners, connections): (Vec<_>, Vec<_>) = tcp
            .filter(|socket| own.contains_key(&socket.inode))
            .partition(|socket| socket.state == TcpState::Listen);
        let ports: BTreeSet<u16> = listeners.iter().map(|s| s.local_address.port()).collect();
        self.listens = (listeners.iter().map(|socket| socket.local_address))
            .filter(|address| address.port() < MIN_EPHEMERAL_PORT || Some(address.port()) == port)
            .map(|address| address.to_string())
            .take(MAX_ADDRESSES)
            .collect();
        self.addresses = listeners
            .iter()
            .map(|socket| socket.local_address)
            .take(MAX_ADDRESSES)
            .collect();
        self.peers = (connections.iter())
            .filter(|socket| !ports.contains(&socket.local_address.port()))
            .map(|socket| socket.remote_address.to_string())
            .take(MAX_ADDRESSES)
            .collect();
        let mut bound: BTreeSet<u64> = listeners.iter().map(|socket| socket.inode).collect();
        for (inode, path) in net::unix_paths()? {
            if let Some(pid) = own.get(&inode) {
                bound.insert(inode);
                self.sockets.insert(path, *pid);
            }
        }
        let listens = |process: &&Process| !inodes(process).is_disjoint(&bound);
        if let Some(server) = self.processes.iter().find(listens) {
            let shared = &inodes(server) & &bound;
            let works = |p: &&Process| p.parent == server.pid && !inodes(p).is_disjoint(&shared);
            self.workers = self.processes.iter().filter(works).cloned().collect();
            self.server = Some(server.clone());
        }
        Ok(())
    }

    /// Returns the main process.
    pub fn main(&self) -> Option<&Process> {
        self.processes.first()
    }

    /// Returns a property of the unit, or an empty string.
    pub fn property(&self, name: &str) -> &str {
        self.unit.as_ref().map_or("", |unit| unit.get(name))
    }

    /// Returns one of the unit's times, such as `ActiveEnter`.
    fn time(&self, event: &str) -> Option<Timestamp> {
        let name = format!("{event}TimestampMonotonic");
        let micros = self.unit.as_ref()?.number(&name).filter(|at| *at > 0)?;
        let uptime = Duration::try_from(clock_gettime(ClockId::Monotonic)).ok()?;
        Some(now().minus(uptime.saturating_sub(Duration::from_micros(micros))))
    }

    /// Returns when the main process started, or else when the unit last began to start.
    pub fn started_at(&self) -> Option<Timestamp> {
        let of_process = self.main().map(start_of);
        of_process.or_else(|| self.time("InactiveExit"))
    }

    /// Returns whether a change is only a file that the unit writes for itself: one in `/run`, or a
    /// copy in a chroot. A copy's content must be unknown and its size the same, because a start may
    /// also render or fetch something new.
    pub fn has_rewritten(&self, snapshot: &Snapshot, change: &Change) -> bool {
        let file = Path::new(&change.subject);

        // Any command of a unit may pass values to the next in an environment file.
        if file.starts_with("/run") && !file.starts_with("/run/systemd") {
            return change.part == Part::Definition
                || change.part == Part::Configuration && self.was_starting_at(change.at);
        }

        let is_uncompared = (change.part, change.kind) == (Part::Configuration, Kind::Modified)
            && (snapshot.files.get(file)).is_some_and(|known| known.content.is_none());
        let has_same_size = || {
            let known = snapshot.origins.get(file).map(|origin| origin.version.1);
            path::metadata(file).is_ok_and(|now| Some(now.len()) == known)
        };
        is_uncompared && self.was_starting_at(change.at) && has_same_size()
    }

    /// Returns whether the unit's latest start was under way at a time.
    fn was_starting_at(&self, at: Timestamp) -> bool {
        let ended_at = match self.main() {
            Some(main) => self.time("ActiveEnter").max(Some(start_of(main))),
            // The start has failed, or the unit has no process of its own.
            None => (self.time("ActiveEnter"))
                .filter(|at| Some(*at) >= self.time("InactiveExit"))
                .or(self.time("StateChange")),
        };
        let period = self.time("InactiveExit").zip(ended_at);
        period.is_some_and(|(from, to)| (from..=to).contains(&at))
    }

    /// Returns the time of the latest reload that seems to have worked. A server with workers
    /// shows that by replacing them all, whatever its reload command has returned.
    pub fn reloaded_at(&self) -> Option<Timestamp> {
        if let Some((oldest, newest)) = self.workers.first().zip(self.workers.last()) {
            let period = newest.start_time().saturating_sub(oldest.start_time());
            return (period <= MAX_SPAWN_PERIOD).then(|| start_of(oldest));
        }
        let has_reloaded = self.property("CanReload") == "yes"
            && self.property("ReloadResult") == "success"
            && self.property("ActiveState") == "active"
            && self.property("StateChangeTimestampMonotonic")
                != self.property("ActiveEnterTimestampMonotonic");
        self.time("StateChange").filter(|_| has_reloaded)
    }

    /// Marks the pending changes that a start or reload since the snapshot has tried.
    pub async fn set_states(&self, snapshot: &Snapshot, changes: &mut [Change]) {
        if changes.iter().all(|change| change.state != State::Pending) {
            return;
        }
        let start = match self.main() {
            Some(main) if Some(identity(main)) == snapshot.process => None,
            Some(main) => Some(start_of(main)),
            // A failed start leaves no trace without a valid unit.
            None if self.property("LoadState") != "loaded" => snapshot.process.map(|_| now()),
            None => self.time("InactiveExit").max(self.time("ExecMainStart")),
        };
        let reload = match self.main() {
            Some(_) => self.reloaded_at(),
            None => self.logged_reload().await,
        };
        let reload = reload.filter(|at| at.since(snapshot.reloaded_at) > CLOCK_TOLERANCE);
        for change in changes {
            let reload = reload.filter(|_| change.part != Part::Definition);
            if Some(change.at) <= start.max(reload) || snapshot.is_live(change.subject.as_ref()) {
                change.state = State::Unverified;
            }
        }
    }

    async fn logged_reload(&self) -> Option<Timestamp> {
        let query = Query::latest(1).this_boot().unit(self.unit.as_ref()?.id());
        let query = query.matching(&[UNIT_RELOADING]);
        let entries = tool::journal().readable_entries(&query, "_PID").await;
        entries.ok()?.pop()?.time()
    }
}
