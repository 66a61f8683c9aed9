//! Finds where services listen and what they connect to, for the map of services.

mod namespaces;

use crate::facts::{self, Facts};
use hale_host::proc::net::{self, TcpSocket, TcpState};
use hale_host::proc::{self, unix_diag};
use hale_host::{ReadError, blocking, container, proxy_config, systemd};
use hale_services::health::configured;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

/// The limits for one service.
const MAX_PROCESSES: usize = 64;
const MAX_DESCRIPTORS: usize = 1024;
const MAX_ADDRESSES: usize = 64;
/// Longer than the interval of health checks, which make an idle service use its dependencies.
const WATCH_DURATION: Duration = Duration::from_millis(2200);
/// A socket is opened, connected and accepted within this time, unless its server is busy.
const CONNECT_PERIOD: Duration = Duration::from_millis(100);
const WATCH_INTERVAL: Duration = Duration::from_millis(1);
/// The time that one watch may spend on listing sockets.
const WATCH_BUDGET: Duration = Duration::from_millis(200);

/// The sockets of one service. Each address is `host:port` or a path.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Connections {
    /// Its processes.
    pub pids: Vec<i32>,
    /// The local port in its settings or checks.
    pub port: Option<u16>,
    /// Where it listens.
    pub listens: BTreeSet<String>,
    /// What it is connected to.
    pub peers: BTreeSet<String>,
    /// The positions of the other services that it reaches inside their network namespaces. Their
    /// addresses are not among `peers`, because an engine reassigns those at every start.
    pub neighbors: BTreeSet<usize>,
    /// Whether it is a container engine, whose TCP sockets are those of its containers.
    pub is_engine: bool,
    /// What it is configured to forward to.
    pub upstreams: BTreeSet<String>,
    /// Its sites, if it is nginx.
    pub sites: Vec<proxy_config::Site>,
    /// Whether it is neither a proxy nor a database, or is a web server that runs scripts.
    pub is_application: bool,
}

/// Reads the services, in their order. With `watches`, it also waits about 2 s for the connections
/// that applications open for a single request.
///
/// # Errors
/// If the kernel's tables cannot be read. A process that is not visible adds nothing.
pub async fn read(services: &[Facts], watches: bool) -> Result<Vec<Connections>, ReadError> {
    let units = Vec::from_iter(services.iter().filter_map(unit_of).map(str::to_owned));
    let members = blocking(move || proc::by_unit(&units)).await??;
    let mut all = vec![];
    for facts in services {
        all.push(describe(facts, &members).await?);
    }

    if all.iter().all(|service| service.pids.is_empty()) {
        return Ok(all);
    }
    blocking(move || sample(&mut all, watches).map(|()| all)).await?
}

fn unit_of(facts: &Facts) -> Option<&str> {
    facts.target().text("unit").filter(|_| systemd::is_booted())
}

/// Returns the Unix sockets on which the services listen.
fn socket_paths(all: &[Connections]) -> BTreeSet<String> {
    let addresses = all.iter().flat_map(|service| &service.listens);
    addresses.filter(|a| a.starts_with('/')).cloned().collect()
}

async fn describe(
    facts: &Facts,
    members: &BTreeMap<String, Vec<i32>>,
) -> Result<Connections, ReadError> {
    let (target, unit) = (facts.target(), unit_of(facts));
    let mut pids = match unit {
        Some(unit) => members.get(unit).cloned().unwrap_or_default(),
        None => facts
            .service()
            .await
            .ok()
            .flatten()
            .map(|s| s.pids.clone())
            .unwrap_or_default(),
    };
    pids.truncate(MAX_PROCESSES);

    // A published port need not have a socket: the engine may forward it in the kernel.
    let container = facts::container::in_place_of_unit(facts).await;
    let published = container.iter().flat_map(|c| &c.published);
    let listens = BTreeSet::from_iter(published.take(MAX_ADDRESSES).map(ToString::to_string));
    let is_engine = match unit.map(str::to_owned) {
        Some(unit) => {
            let pids = pids.clone();
            blocking(move || runs_engine(&unit, &pids)).await?
        }
        None => false,
    };

    let read = |path: &Path| {
        (
            proxy_config::addresses(path),
            proxy_config::nginx_sites(path),
        )
    };
    let (upstreams, sites) = match facts::upstreams::config_path(target) {
        Some(path) => blocking(move || read(&path)).await?,
        None => Default::default(),
    };
    let software = facts::service::identify(target);
    let known = facts.known_good().ok().flatten();
    let has_scripts = known.is_some_and(|known| known.has_scripts_with_a_database());
    Ok(Connections {
        pids,
        listens,
        is_engine,
        port: configured::port(target).await,
        upstreams,
        sites,
        is_application: (!software.is_proxy || has_scripts) && !software.is_backend,
        ..Connections::default()
    })
}

fn runs_engine(unit: &str, pids: &[i32]) -> bool {
    let names = Vec::from_iter(pids.iter().filter_map(|pid| proc::of(*pid).name().ok()));
    container::is_engine(unit, names.iter().map(String::as_str))
}

fn sample(all: &mut [Connections], watches: bool) -> Result<(), ReadError> {
    let (table, paths) = (net::tcp()?, net::listening_unix_paths()?);
    let open = Vec::from_iter(all.iter().map(Connections::inodes));
    for (service, inodes) in all.iter_mut().zip(&open) {
        let bound = inodes
            .iter()
            .filter_map(|inode| paths.get(inode))
            .take(MAX_ADDRESSES / 2);
        service
            .listens
            .extend(bound.map(|path| path.display().to_string()));
        service.add(&table, inodes);
    }

    // Only the sockets of watched services count, which leaves out the journal and D-Bus.
    let paths = socket_paths(all);
    if all.len() > 1 && !paths.is_empty() {
        let tcp = BTreeSet::from_iter(table.iter().map(|socket| socket.inode));
        for (service, inodes) in all.iter_mut().zip(&open) {
            let others = inodes.difference(&tcp).take(MAX_DESCRIPTORS);
            let servers = others.filter_map(|inode| unix_diag::server_of(*inode));
            service.peers.extend(servers.filter(|s| paths.contains(s)));
        }
    }

    let mut applications = Vec::from_iter(
        all.iter_mut()
            .filter(|s| s.is_application && !s.pids.is_empty()),
    );
    if watches && !applications.is_empty() {
        watch(&mut applications, paths)?;
    }

    // Reading the sockets of a namespace walks the kernel's whole table, so it is done as rarely.
    if watches {
        namespaces::add(all);
    }
    Ok(())
}

/// Lists the sockets whenever their number changes and an application has a new one.
fn watch(applications: &mut [&mut Connections], paths: BTreeSet<String>) -> Result<(), ReadError> {
    let (began, mut spent, mut count) = (Instant::now(), Duration::ZERO, net::tcp_count()?);
    let mut known = BTreeSet::from_iter(applications.iter().flat_map(|a| a.inodes()));
    let mut unix = UnixWatch {
        paths,
        known: known.clone(),
        ..UnixWatch::default()
    };
    while began.elapsed() < WATCH_DURATION && spent < WATCH_BUDGET {
        unix.step(applications)?;
        if std::mem::replace(&mut count, net::tcp_count()?) == count {
            #[allow(clippy::disallowed_methods, reason = "this runs on a blocking thread")]
            std::thread::sleep(WATCH_INTERVAL);
            continue;
        }
        let reading = Instant::now();
        let before = Vec::from_iter(applications.iter().map(|a| a.inodes()));
        if before.iter().any(|inodes| !inodes.is_subset(&known)) {
            let table = net::tcp()?;
            for (application, mut inodes) in applications.iter_mut().zip(before) {
                known.extend(&inodes);
                inodes.extend(application.inodes());
                application.add(&table, &inodes);
            }
        }
        spent += reading.elapsed();
    }
    Ok(())
}

/// Follows the applications' new sockets to the services that accept them on a Unix socket.
#[derive(Default)]
struct UnixWatch {
    /// Where the services listen.
    paths: BTreeSet<String>,
    /// The number of sockets on the host.
    count: u64,
    known: BTreeSet<u64>,
    /// The new sockets without a server yet: the application, the inode, and when it appeared.
    pending: Vec<(usize, u64, Instant)>,
    spent: Duration,
}

impl UnixWatch {
    fn step(&mut self, applications: &mut [&mut Connections]) -> Result<(), ReadError> {
        if self.paths.is_empty() || self.spent >= WATCH_BUDGET {
            return Ok(());
        }
        let count = net::socket_count()?;

        let began = Instant::now();
        if std::mem::replace(&mut self.count, count) != count {
            for (index, application) in applications.iter().enumerate() {
                let new = application.inodes().into_iter();
                let new = new.filter(|inode| self.known.insert(*inode));
                self.pending.extend(new.map(|inode| (index, inode, began)));
            }
        }

        self.pending.retain(|(index, inode, seen_at)| {
            let Some(path) = unix_diag::server_of(*inode) else {
                return seen_at.elapsed() < CONNECT_PERIOD;
            };
            if let Some(application) = applications.get_mut(*index)
                && self.paths.contains(&path)
            {
                application.peers.insert(path);
            }
            false
        });
        self.spent += began.elapsed();
        Ok(())
    }
}

impl Connections {
    fn inodes(&self) -> BTreeSet<u64> {
        let open = self
            .pids
            .iter()
            .filter_map(|pid| proc::of(*pid).first_descriptors(MAX_DESCRIPTORS).ok());
        open.flatten()
            .filter_map(|descriptor| descriptor.socket_inode())
            .collect()
    }

    fn add(&mut self, table: &[TcpSocket], inodes: &BTreeSet<u64>) {
        if self.is_engine {
            return;
        }

        let listeners = table
            .iter()
            .filter(|socket| socket.state == TcpState::Listen);
        let ports = BTreeSet::from_iter(
            listeners
                .map(|socket| socket.local_address.port())
                .chain(self.port),
        );
        for socket in table.iter().filter(|socket| inodes.contains(&socket.inode)) {
            let (set, address) = match socket.state {
                TcpState::Listen => (&mut self.listens, socket.local_address),
                _ if ports.contains(&socket.local_address.port()) => continue,
                _ => (&mut self.peers, socket.remote_address),
            };
            if set.len() < MAX_ADDRESSES {
                set.insert(
                    SocketAddr::new(address.ip().to_canonical(), address.port()).to_string(),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::process::{Command, Stdio};

    #[test]
    fn a_short_connection_to_the_unix_socket_of_a_service_is_seen() {
        use std::os::unix::net::{UnixListener, UnixStream};
        let directory = tempfile::tempdir().unwrap();
        let paths = ["db.sock", "journal.sock"].map(|name| directory.path().join(name));
        let listeners = paths
            .each_ref()
            .map(|path| UnixListener::bind(path).unwrap());
        let watched = BTreeSet::from([paths[0].display().to_string()]);
        let mut application = Connections {
            pids: vec![std::process::id() as i32],
            ..Connections::default()
        };
        let mut watch = UnixWatch {
            paths: watched.clone(),
            ..UnixWatch::default()
        };

        let _clients = paths
            .each_ref()
            .map(|path| UnixStream::connect(path).unwrap());
        let _accepted = listeners.each_ref().map(|one| one.accept().unwrap());
        watch.step(&mut [&mut application]).unwrap();
        assert_eq!(application.peers, watched);
    }

    #[test]
    fn a_lasting_connection_to_the_unix_socket_of_a_service_is_seen() {
        use std::os::unix::net::{UnixListener, UnixStream};
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db.sock");
        let listener = UnixListener::bind(&path).unwrap();
        let client = UnixStream::connect(&path).unwrap();
        let (accepted, _) = listener.accept().unwrap();

        // Each process holds its sockets as its standard streams.
        let holder = |input: OwnedFd, output: Stdio| {
            let mut sleep = Command::new("sleep");
            sleep.arg("60").stdin(input).stdout(output);
            sleep.spawn().unwrap()
        };
        let mut processes = [
            holder(listener.into(), OwnedFd::from(accepted).into()),
            holder(client.into(), Stdio::null()),
        ];
        let mut all = processes.each_ref().map(|process| Connections {
            pids: vec![process.id() as i32],
            ..Connections::default()
        });
        let sampled = sample(&mut all, false);
        for process in &mut processes {
            process.kill().unwrap();
            process.wait().unwrap();
        }

        sampled.unwrap();
        let ([server, application], path) = (all, path.display().to_string());
        assert!(server.listens.contains(&path) && !server.peers.contains(&path));
        assert!(application.peers.contains(&path));
    }

    #[test]
    fn a_server_is_a_peer_and_a_client_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap().to_string();
        let _stream = TcpStream::connect(&server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        let mut all = [Connections {
            pids: vec![std::process::id() as i32],
            ..Connections::default()
        }];
        // The kernel may skip a row while other connections change.
        for _ in 0..3 {
            sample(&mut all, false).unwrap();
        }
        assert!(all[0].listens.contains(&server) && all[0].peers.contains(&server));
        assert!(!all[0].peers.contains(&client.to_string()));
    }
}
