//! Finds the addresses on which a service's own processes listen.

use super::names;
use super::ports::{self, Approach};
use super::protocols::{Address, Context, Protocol};
use super::settings::Settings;
use crate::health::configured;
use hale_host::container::Reference;
use hale_host::manager::{self, Listeners, Managed, Status};
use hale_host::proc::{self, Process, net, sock_diag};
use hale_host::sockets::requests::MIN_EPHEMERAL_PORT;
use hale_host::{ReadError, Target, belonging, path, reading};
use hale_model::products::{self, Product, roles};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

const MAX_ADDRESSES: usize = 16;
/// A program with more Unix sockets uses them between its own parts.
const MAX_UNIX_SOCKETS: usize = 2;
/// Parts of the names of Unix sockets that take commands, or another protocol.
const FOREIGN_SOCKETS: [&str; 7] = ["admin", "control", "ctl", "fcgi", "fpm", "milter", "rpc"];
/// A service is surveyed less often the longer it has run.
const MIN_INTERVAL: Duration = Duration::from_secs(4);
const MAX_INTERVAL: Duration = Duration::from_secs(300);
const DOWN_INTERVAL: Duration = Duration::from_secs(20);
const DNS_PORT: u16 = 53;
const DNS_SERVERS: [&str; 5] = ["bind9", "coredns", "dnsmasq", "pdns", "unbound"];

#[derive(Debug)]
pub(super) struct Survey {
    at: Instant,
    /// Its oldest process. Without one, the service is down.
    pub(super) main: Option<Process>,
    /// The inode of each TCP listener, one for each port.
    tcp: BTreeMap<SocketAddr, u64>,
    /// The addresses that may be probed.
    pub(super) open: BTreeMap<Address, Approach>,
    pub(super) is_store: bool,
    pub(super) is_proxy: bool,
    /// Whether it, or the service to which it forwards, may exit for lack of clients.
    pub(super) is_on_demand: bool,
    pub(super) context: Arc<Context>,
}

impl Survey {
    pub(super) async fn take(target: &Target, settings: Settings) -> Result<Self, ReadError> {
        let managed = Managed::of(target);
        let status = Box::pin(manager::locate(target)).await?;
        let is_container = Reference::of(target).is_some();
        let is_by_port = matches!(&managed, Some(Managed::Process(own)) if !own.is_discovered);
        let only_port = configured::port(target).await.filter(|_| is_by_port);
        let read = move || Self::read(status, &settings, is_container, only_port);
        let mut survey = reading::scan("its sockets", read).await?;

        let units = ["unit", "upstream_unit"]
            .into_iter()
            .filter_map(|key| target.text(key));
        for unit in Vec::from_iter(units.filter(|_| hale_host::systemd::is_booted())) {
            survey.is_on_demand |= Box::pin(hale_host::unit::sockets::is_on_demand(unit)).await;
        }
        Ok(survey)
    }

    /// Of an unknown program, only `only_port` counts.
    fn read(
        status: Status,
        settings: &Settings,
        is_container: bool,
        only_port: Option<u16>,
    ) -> Result<Self, ReadError> {
        let processes = status.main_processes()?;
        let Listeners { mut tcp, udp, held } = status.listeners()?;

        let programs = processes.iter().map(|process| process.name.as_str());
        let known = programs.filter_map(products::name_of_program);
        let running = Vec::from_iter(known.filter_map(products::of_service));
        let only_port = only_port.filter(|_| running.is_empty());
        let is_named = |names: &[&str]| running.iter().any(|p| names.contains(&p.name()));

        tcp.retain(|address, _| {
            let port = address.port();
            let is_fixed = port < MIN_EPHEMERAL_PORT || settings.port == Some(port);
            is_fixed && only_port.is_none_or(|only| only == port)
        });

        let mut dns = udp;
        dns.retain(|address, _| {
            let has_tcp = tcp.keys().any(|other| other.port() == address.port());
            address.port() == DNS_PORT || has_tcp && is_named(&DNS_SERVERS)
        });

        let unix = net::listening_unix_paths()?;
        let own_unix = unix.iter().filter(|(inode, _)| held.contains(inode));
        let own_unix = Vec::from_iter(own_unix.map(|(_, socket)| socket));
        let is_entrance = tcp.is_empty() && !is_container && own_unix.len() <= MAX_UNIX_SOCKETS;
        let sockets = own_unix.iter().filter(|socket| {
            is_entrance && only_port.is_none() && may_speak_http(socket, unix.values())
        });

        let is_store = settings.is_store || running.iter().copied().any(Product::is_backend);
        let is_fastcgi = processes.iter().any(|process| process.name.contains("fpm"));
        let has_own_protocol = is_store || is_fastcgi || is_named(&DNS_SERVERS);
        let addresses = (tcp.keys().copied().map(Address::Tcp))
            .chain(dns.into_keys().map(Address::Udp))
            .chain(sockets.map(|socket| Address::Unix(PathBuf::clone(socket))));
        let approached = addresses.filter_map(|address| {
            let approach =
                settings.approach(&address, || ports::approach(&address, has_own_protocol))?;
            Some((address, approach))
        });
        let open = BTreeMap::from_iter(approached.take(MAX_ADDRESSES));

        Ok(Self {
            at: Instant::now(),
            context: Arc::new(context(&open, &processes)),
            is_proxy: is_named(products::PROXY_PROGRAMS) || is_named(&roles::WEB_PROXIES),
            is_on_demand: false,
            main: processes.first().cloned(),
            tcp,
            open,
            is_store,
        })
    }

    pub(super) fn age(&self) -> Duration {
        self.at.elapsed()
    }

    /// Returns whether it is time to look for new addresses.
    pub(super) fn is_old(&self) -> bool {
        let interval = self
            .main
            .as_ref()
            .map_or(DOWN_INTERVAL, |main| main.elapsed() / 2);
        self.age() >= interval.clamp(MIN_INTERVAL, MAX_INTERVAL)
    }

    /// Returns whether the same process still has the same TCP listeners. This costs little.
    pub(super) fn is_current(&self) -> bool {
        let is_alive = |main: &Process| {
            let now = proc::of(main.pid).stat();
            now.is_ok_and(|now| now.is_running() && now.started_ticks == main.started_ticks)
        };
        let is_same = |(address, inode): (&SocketAddr, &u64)| {
            sock_diag::listener(*address).is_some_and(|found| found.inode == *inode)
        };
        self.main.as_ref().is_some_and(is_alive) && self.tcp.iter().all(is_same)
    }

    pub(super) fn tcp_ports(&self) -> impl Iterator<Item = u16> {
        self.tcp.keys().map(SocketAddr::port)
    }
}

fn context(open: &BTreeMap<Address, Approach>, processes: &[Process]) -> Context {
    let web = open.iter().filter_map(|found| match found {
        (_, Approach::Ask(question)) if question.protocol != Protocol::Http => None,
        (Address::Tcp(address), _) => Some(*address),
        _ => None,
    });
    let accounts = processes
        .iter()
        .filter_map(|p| belonging::account_of(p.pid));
    Context {
        names: if open.is_empty() {
            vec![]
        } else {
            names::of(processes, &Vec::from_iter(open.keys().cloned()))
        },
        web: web.collect(),
        accounts: accounts.collect(),
    }
}

/// Returns whether a socket is not named like one for commands, and its path leads to no other
/// listener. An account can bind any path in a namespace of its own.
fn may_speak_http<'a>(socket: &Path, all: impl Iterator<Item = &'a PathBuf>) -> bool {
    let name = socket.file_name().unwrap_or_default().to_string_lossy();
    let identity = |path: &Path| path::metadata(path).ok().map(|m| (m.dev(), m.ino()));
    let own = identity(socket);

    !FOREIGN_SOCKETS.iter().any(|part| name.contains(part))
        && own.is_some()
        && all.filter(|other| identity(other) == own).count() == 1
}
