//! Finds the running units with their programs and sockets, so that they need no configuration.

use hale_host::proc::{self, ProcessDir, net};
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Time limit for scanning processes. The units found until then are returned.
const SCAN_TIMEOUT: Duration = Duration::from_secs(2);

/// A systemd service that has processes, or a socket that listens for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunningUnit {
    /// Its name: `redis-server.service`.
    pub name: String,
    /// The file names of its programs: `redis-server`.
    pub programs: BTreeSet<String>,
    /// Its listening TCP addresses.
    pub listens: BTreeSet<SocketAddr>,
    /// Its sockets in the file system.
    pub sockets: BTreeSet<PathBuf>,
    /// The working directories of its processes, except `/`.
    pub directories: BTreeSet<PathBuf>,
    /// The command lines of its processes.
    pub commands: BTreeSet<Vec<String>>,
}

/// Returns the services that have visible processes. Without systemd there are none, although a
/// container's control group may be named after a unit of its host.
pub fn running_units() -> Vec<RunningUnit> {
    if !hale_host::systemd::is_booted() {
        return vec![];
    }
    let started_at = Instant::now();
    let listening = listening();
    let sockets = net::unix_paths().unwrap_or_default();
    let mut units: HashMap<String, RunningUnit> = HashMap::new();
    for pid in proc::list_programs().unwrap_or_default() {
        let process = proc::of(pid);
        if started_at.elapsed() > SCAN_TIMEOUT {
            tracing::warn!("unit discovery timed out; some units may be missing");
            break;
        }
        let Some(name) = unit_of(process) else {
            continue;
        };
        let unit = units.entry(name.clone()).or_default();
        unit.name = name;
        unit.programs.extend(program_of(process));
        let directory = process.cwd().ok().filter(|d| d != Path::new("/"));
        unit.directories.extend(directory);
        if let Ok(mut command) = process.arguments() {
            // A process that rewrites its title leaves empty arguments behind.
            command.retain(|argument| !argument.is_empty());
            unit.commands.insert(command);
        }
        for fd in process.descriptors().unwrap_or_default() {
            if let Some(inode) = fd.socket_inode() {
                unit.listens.extend(listening.get(&inode));
                unit.sockets.extend(sockets.get(&inode).cloned());
            }
        }
    }

    // A service that waits for its first client already has the addresses of its sockets.
    for socket in hale_host::unit::sockets::all().unwrap_or_default() {
        if let Some(name) = socket.service.filter(|_| socket.is_listening) {
            let unit = units.entry(name.clone()).or_default();
            unit.name = name;
            unit.listens.extend(socket.addresses);
            unit.sockets.extend(socket.paths);
        }
    }
    units.into_values().collect()
}

/// Resolves an alias such as `mysql.service` to `mariadb.service`, the name that systemd reports.
pub fn behind_alias(unit: &str) -> Option<String> {
    let places = [
        "/etc/systemd/system",
        "/run/systemd/system",
        "/usr/local/lib/systemd/system",
        "/usr/lib/systemd/system",
        "/lib/systemd/system",
    ];
    // The first match applies. A link out of these directories is a linked unit file, not an alias.
    let mut files = places.iter().map(|place| Path::new(place).join(unit));
    let file = files.find(|file| !hale_host::path::is_absent(file))?;
    let target = hale_host::path::link_target(file).ok()?;
    let place = target.parent()?;
    if !place.as_os_str().is_empty() && !place.ends_with("systemd/system") {
        return None;
    }
    let name = target.file_name()?.to_str()?;
    // A masked unit is a link to `/dev/null`, an enabled instance one to its template.
    let is_unit = name.ends_with(".service") && !name.ends_with("@.service");
    (is_unit && name != unit).then(|| name.to_owned())
}

/// Returns whether this process is a systemd service that may start other units.
pub fn is_a_unit() -> bool {
    let is_privileged = hale_host::systemd::is_booted() && rustix::process::geteuid().is_root();
    is_privileged && unit_of(proc::own()).is_some()
}

fn listening() -> HashMap<u64, SocketAddr> {
    let listeners = net::listeners().unwrap_or_default().into_iter();
    listeners.map(|e| (e.inode, e.local_address)).collect()
}

/// Returns the unit of a process, unless that is a user's service manager.
pub(crate) fn unit_of(process: ProcessDir) -> Option<String> {
    let unit = process.unit().ok()?;
    unit.filter(|unit| !unit.starts_with("user@"))
}

pub(crate) fn program_of(process: ProcessDir) -> Option<String> {
    let exe = process.exe().ok()?;
    let name = exe.file_name()?.to_string_lossy().into_owned();
    // The kernel appends this suffix if the program was replaced.
    Some(name.strip_suffix(" (deleted)").unwrap_or(&name).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listening_socket_is_found() {
        let here = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = here.local_addr().unwrap();
        assert!(listening().values().any(|a| *a == address));
        running_units();
    }
}
