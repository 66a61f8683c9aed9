//! Finds the units that keep running. A scan usually reads one directory: systemd is queried when
//! a unit has started, and a unit is inspected less often the longer it runs.

use super::{is_elsewhere, is_enabled, logs};
use crate::discovery::applications::{Application, FIRST_EPHEMERAL_PORT};
use crate::discovery::running;
use crate::discovery::servers::Kind;
use hale_host::proc::{self, Descriptor, net};
use hale_host::unit::sockets::{self, Socket};
use hale_host::{Properties, ReadError, belonging, systemd};
use hale_model::ServiceName;
use hale_model::products::{self, roles};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PROPERTIES: &str = "Id,Type,Transient,FragmentPath,DefaultDependencies,ControlGroup,\
    TriggeredBy,User,Restart";
/// The longest time between 2 inspections of a unit, and between 2 listings of the socket units.
const MAX_INSPECTION_INTERVAL: Duration = Duration::from_secs(300);
/// The limit for the units of one query. Later scans query the others.
const MAX_QUERIED_UNITS: usize = 256;
/// Limits for the inspection of one unit. A server opens its listeners and logs early.
const MAX_PROCESSES: usize = 16;
const MAX_DESCRIPTORS: usize = 1024;
const MIN_WORKER_AGE: Duration = Duration::from_secs(10);
/// Programs that serve nothing but HTTP.
const HTTP_SERVERS: [&str; 9] = [
    "apache2", "caddy", "daphne", "gunicorn", "httpd", "lighttpd", "puma", "uvicorn", "waitress",
];

/// The state of the search for units that listen.
#[derive(Debug, Clone, Default)]
pub struct Listeners {
    /// The invocation ID of each running unit that systemd was queried about.
    invocations: BTreeMap<String, String>,
    candidates: BTreeMap<String, Candidate>,
    queried_at: Option<Instant>,
}

/// A unit that may be an application.
#[derive(Debug, Clone)]
struct Candidate {
    /// What systemd reports of it.
    declared: Application,
    group: String,
    /// Whether it belongs to the team even without a socket: it is not packaged, or has an account.
    may_be_worker: bool,
    found_at: Instant,
    due_at: Instant,
}

impl Listeners {
    /// Inspects the units that are due, and returns the applications among them.
    pub fn scan(&mut self) -> Result<Vec<Application>, ReadError> {
        if !systemd::is_booted() {
            return Ok(vec![]);
        }
        self.list_candidates()?;
        let now = Instant::now();
        if self.candidates.values().all(|c| c.due_at > now) {
            return Ok(vec![]);
        }
        let (tables, mut found) = (Tables::read()?, vec![]);
        // Units that are almost due share this reading of the tables.
        for candidate in self.candidates.values_mut() {
            let interval = candidate.found_at.elapsed().min(MAX_INSPECTION_INTERVAL);
            if candidate.due_at <= now + interval / 2 {
                candidate.due_at = now + interval;
                found.extend(candidate.inspect(&tables));
            }
        }
        Ok(found)
    }

    /// Returns the running units that are not among the `watched` ones, by the reason.
    pub fn skipped(
        &self,
        is_watched: impl Fn(&str) -> bool,
    ) -> BTreeMap<&'static str, Vec<String>> {
        let mut all = BTreeMap::<_, Vec<_>>::new();
        for unit in self.invocations.keys().filter(|unit| !is_watched(unit)) {
            if let Some(candidate) = self
                .candidates
                .get(unit)
                .filter(|c| !c.processes().is_empty())
            {
                let why = match candidate.may_be_worker {
                    true => "it has no port, and is not enabled or has only just started",
                    false => "it is packaged, runs as root and has no port",
                };
                all.entry(why).or_default().push(unit.clone());
            }
        }
        all
    }

    /// Returns whether a unit ran at the last scan, or systemd listened for it.
    pub fn is_present(&self, unit: &str) -> bool {
        self.candidates.contains_key(unit)
    }

    fn list_candidates(&mut self) -> Result<(), ReadError> {
        let running = systemd::invocations()?;
        self.invocations
            .retain(|unit, id| running.get(unit) == Some(&*id));
        self.candidates.retain(|unit, candidate| {
            candidate.declared.is_socket_activated || running.contains_key(unit)
        });
        let is_new = |unit: &&String| {
            !self.invocations.contains_key(*unit)
                && unit.ends_with(".service")
                && may_be_watched(unit)
        };
        let started = running.keys().filter(is_new).take(MAX_QUERIED_UNITS);
        let mut units: BTreeSet<String> = started.cloned().collect();
        let is_recent = |at: Instant| at.elapsed() < MAX_INSPECTION_INTERVAL;
        let may_be_removed = self
            .candidates
            .values()
            .any(Candidate::has_disabled_sockets);
        if units.is_empty() && !may_be_removed && self.queried_at.is_some_and(is_recent) {
            return Ok(());
        }
        let sockets = sockets::all()?;
        let activated: Vec<&str> = sockets.iter().map(Socket::unit).collect();
        self.candidates
            .retain(|unit, _| running.contains_key(unit) || activated.contains(&unit.as_str()));
        let idle = activated
            .into_iter()
            .filter(|unit| may_be_watched(unit))
            .filter(|unit| !self.is_present(unit));
        units.extend(idle.take(MAX_QUERIED_UNITS).map(str::to_owned));
        let (units, own) = (Vec::from_iter(units), running::unit_of(proc::own()));
        for unit in systemd::show_blocking(&units, PROPERTIES)? {
            if is_application(&unit) && own.as_deref() != Some(unit.id()) {
                self.candidates
                    .insert(unit.id().to_owned(), Candidate::new(&unit, &sockets));
            }
        }
        self.invocations
            .extend(running.into_iter().filter(|(unit, _)| units.contains(unit)));
        self.queried_at = Some(Instant::now());
        Ok(())
    }
}

/// Returns whether a unit's name allows it to become a service.
fn may_be_watched(unit: &str) -> bool {
    let is_valid =
        |name: &str| ServiceName::new(systemd::service_name(name)).is_ok() && !name.ends_with('@');
    let name = unit.strip_suffix(".service");
    let name = name.or(unit.strip_suffix(".socket"));
    roles::is_ssh_unit(unit)
        || name.is_some_and(|name| is_valid(name) && !roles::is_system_unit(name))
}

/// Returns whether a unit is meant to keep running, and is not part of the operating system.
fn is_application(unit: &Properties) -> bool {
    let file = unit.get("FragmentPath");
    let serves_system = unit.get("DefaultDependencies") == "no" || unit.get("Type") == "dbus";
    let is_scheduled = unit.list("TriggeredBy").any(|t| t.ends_with(".timer"));
    let is_temporary = unit.is_job() || is_scheduled || unit.get("Transient") == "yes";
    !(file.is_empty() || is_temporary || is_packaged(unit) && serves_system)
}

fn is_packaged(unit: &Properties) -> bool {
    ["/lib/", "/usr/lib/"]
        .iter()
        .any(|place| unit.get("FragmentPath").starts_with(place))
}

impl Candidate {
    fn new(unit: &Properties, sockets: &[Socket]) -> Self {
        let mut declared = Application {
            unit: unit.id().to_owned(),
            unit_file: unit.get("FragmentPath").into(),
            may_exit: unit.get("Restart") == "no",
            ..Application::default()
        };
        let name = systemd::service_name(declared.stem());
        declared.unescaped = (name != declared.stem()).then_some(name);
        for socket in sockets.iter().filter(|socket| socket.unit() == unit.id()) {
            declared.is_socket_activated = true;
            declared.is_enabled |= socket.is_enabled;
            declared.socket_units.insert(socket.name.clone());
            declared.listens.extend(&socket.addresses);
            declared.sockets.extend(socket.paths.iter().cloned());
        }
        Self {
            declared,
            may_be_worker: !is_packaged(unit) || !matches!(unit.get("User"), "" | "root"),
            group: unit.get("ControlGroup").to_owned(),
            found_at: Instant::now(),
            due_at: Instant::now(),
        }
    }

    /// Returns whether its sockets were disabled. A stop that follows leaves no other sign.
    fn has_disabled_sockets(&self) -> bool {
        let mut sockets = self.declared.socket_units.iter();
        self.declared.is_enabled && !sockets.any(|socket| is_enabled(socket))
    }

    /// Returns the application, if the unit listens or is a worker.
    fn inspect(&self, tables: &Tables) -> Option<Application> {
        let processes = self.processes();
        let mut found = tables.describe(self.declared.clone(), &processes)?;
        let is_any_enabled = found.units().any(|unit| is_enabled(unit));
        found.is_enabled = is_any_enabled;
        // systemd generates the units of init scripts.
        let starts_at_boot =
            found.is_enabled || found.unit_file.starts_with("/run/systemd/generator.late");
        (!found.is_worker || self.may_be_worker && starts_at_boot && has_lasted(&processes))
            .then_some(found)
    }

    /// Returns the unit's processes, oldest first.
    fn processes(&self) -> Vec<proc::Process> {
        if self.group.is_empty() {
            return vec![];
        }
        let pids = proc::cgroup::members(&self.group).unwrap_or_default();
        let pids = belonging::without_sessions(&self.declared.unit, pids);
        let mut processes = proc::existing(&pids).unwrap_or_default();
        processes.sort_by_key(|process| (process.started_ticks, process.pid));
        processes
    }
}

/// The host's listening sockets by inode.
pub(super) struct Tables {
    tcp: HashMap<u64, SocketAddr>,
    udp: HashMap<u64, u16>,
    unix: HashMap<u64, PathBuf>,
}

/// Returns whether the oldest process has run for so long that it is unlikely to open a port yet.
pub(super) fn has_lasted(processes: &[proc::Process]) -> bool {
    processes
        .first()
        .is_some_and(|main| main.elapsed() >= MIN_WORKER_AGE)
}

/// Returns whether a name suggests a product that none of these processes runs.
fn is_namesake(name: &str, processes: &[proc::Process]) -> bool {
    let suggested = products::identify(None, [name]).and_then(products::of_service);
    let Some(product) = suggested.filter(|_| !processes.is_empty()) else {
        return false;
    };
    !processes.iter().take(MAX_PROCESSES).any(|process| {
        let process = proc::of(process.pid);
        let program = process.exe().unwrap_or_default();
        let arguments = process.cmdline().unwrap_or_default();
        products::is_run_by(product, &format!("{} {arguments}", program.display()))
    })
}

/// Returns whether a server's lowest port speaks plain HTTP.
fn is_http(server: &Application) -> bool {
    let command = proc::of(server.pid).cmdline().unwrap_or_default();
    let port = server.listens.iter().map(SocketAddr::port).min();
    let has_tls = command.contains("cert")
        || command.contains("ssl")
        || port.is_some_and(|port| port % 1000 == 443);
    !has_tls
        && (port == Some(80)
            || port.is_some()
                && HTTP_SERVERS
                    .iter()
                    .any(|name| server.process.starts_with(name)))
}

impl Tables {
    /// Adds the sockets and logs of an application's processes, which are sorted by age.
    pub(super) fn describe(
        &self,
        mut found: Application,
        processes: &[proc::Process],
    ) -> Option<Application> {
        if let Some(main) = processes.first() {
            (found.pid, found.process) = (main.pid, main.name.clone());
        }
        // Databases and nginx have their own discovery, which needs them to run.
        let has_own_discovery = |name: &str| {
            ["hale", "supervisord"].contains(&name)
                || name.starts_with("PM2 v")
                || Kind::of_process(name).is_some()
        };
        let is_database = products::of_service(&found.unit).is_some_and(|p| p.is_backend());
        if has_own_discovery(&found.process) || processes.is_empty() && is_database {
            return None;
        }
        let mut open = vec![];
        for process in processes.iter().take(MAX_PROCESSES) {
            if !has_own_discovery(&process.name) && !is_elsewhere(process.pid) {
                let descriptors = proc::of(process.pid).first_descriptors(MAX_DESCRIPTORS);
                open.extend(descriptors.unwrap_or_default());
            }
        }
        let mut listens = found.is_socket_activated;
        for inode in open.iter().filter_map(Descriptor::socket_inode) {
            found.listens.extend(self.tcp.get(&inode));
            found.sockets.extend(self.unix.get(&inode).cloned());
            listens |= self
                .udp
                .get(&inode)
                .is_some_and(|port| *port < FIRST_EPHEMERAL_PORT);
        }
        listens |= !found.listens.is_empty() || !found.sockets.is_empty();
        found.logs.extend(logs::of_application(&open));
        Some(Application {
            is_worker: !listens,
            is_http: is_http(&found),
            is_namesake: is_namesake(found.stem(), processes),
            ..found
        })
    }

    pub(super) fn read() -> Result<Self, ReadError> {
        let tcp = net::listeners()?.into_iter();
        Ok(Self {
            tcp: tcp.map(|s| (s.inode, s.local_address)).collect(),
            udp: net::unconnected_udp_ports()?,
            unix: net::listening_unix_paths()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_transient_units_and_parts_of_the_system_are_no_applications() {
        for (unit, directory, property, expected) in [
            ("shop", "/etc", "Type=notify", true),
            ("shop@2", "/usr/lib", "TriggeredBy=shop@2.socket", true),
            (r"shop@eu\x2dwest", "/etc", "", true),
            ("user-api", "/etc", "DefaultDependencies=no", true),
            ("docker-registry", "/lib", "", true),
            ("shop", "/run", "Transient=yes", false),
            ("renew", "/etc", "Type=oneshot", false),
            ("renew", "/etc", "TriggeredBy=renew.timer", false),
            ("early", "/lib", "DefaultDependencies=no", false),
            ("modem", "/lib", "Type=dbus", false),
            ("user@1000", "/lib", "", false),
            ("systemd-resolved", "/lib", "", false),
            ("ssh", "/lib", "", true),
            ("ssh@7", "/lib", "", false),
            ("hale", "/etc", "", false),
        ] {
            let shown = Properties::parse(&format!("FragmentPath={directory}/unit\n{property}"));
            let is_watched = may_be_watched(&format!("{unit}.service")) && is_application(&shown);
            assert_eq!(is_watched, expected, "{unit} {property}");
        }
    }

    #[test]
    fn a_unit_without_a_process_listens_only_through_its_own_socket_unit() {
        let sockets = Properties::parse("Triggers=shop.service\nListen=[::]:81 (Stream)");
        let sockets = [Socket::of(&sockets)];
        let tables = Tables::read().unwrap();
        let inspect = |unit| Candidate::new(&Properties::parse(unit), &sockets).inspect(&tables);
        let listens = inspect("Id=shop.service").unwrap().listens;
        assert_eq!(format!("{listens:?}"), "{[::]:81}");
        assert_eq!(inspect("Id=mailer.service"), None);
    }
}
