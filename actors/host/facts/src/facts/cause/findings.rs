//! Finds the causes that a service has reported, and tests each against the host.
//!
//! Log text is untrusted, so Hale never connects to an address that it names. It only looks at the
//! host's own sockets and files.

use super::evidence::Evidence;
use super::patterns::{self, Row, Test};
use super::{Cause, Kind, data_paths, lock};
use crate::facts::port;
use hale_host::belonging::Places;
use hale_host::log_lines::{Author, Line};
use hale_host::proc::{self, mounts, net};
use hale_host::text::excerpt;
use hale_host::unit::start_blocker;
use hale_host::{Target, address};
use hale_model::Timestamp;
use hale_model::products::{self, Product};
use hale_snapshots::known_good::Purpose;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// How many of its last lines can explain the exit of a service that had been running.
const MAX_FINAL_LINES: usize = 6;
const MAX_FINDINGS: usize = 12;
/// A file system with less space than this is full.
const MIN_FREE_BYTES: u64 = 1 << 20;
/// One that has been full needs this much, or else a tenth of its size, to count as freed. Less may
/// only be the reserve that the node releases for its own records.
const MIN_FREED_BYTES: u64 = 96 << 20;
const LOCAL_FILE_SYSTEMS: [&str; 6] = ["ext3", "ext4", "xfs", "btrfs", "zfs", "tmpfs"];
/// Lines in files are dated to the second.
const DATING_ERROR: Duration = Duration::from_secs(1);
/// A running service that has repeated an error this recently still has it.
const RECENT: Duration = Duration::from_secs(5);
pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// A cause that the service has reported.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Finding {
    pub(super) cause: Cause,
    pub(super) test: Test,
    /// Whether the host shows that it no longer applies.
    pub(super) is_cleared: bool,
    /// Whether it is among the service's last lines.
    pub(super) is_final: bool,
}

impl Finding {
    /// Withholds a logged path that does not belong to the service, so that no playbook acts on it.
    pub(super) fn within(mut self, places: &Places) -> Self {
        let cause = &mut self.cause;
        let Some(path) = cause
            .path
            .take_if(|path| places.check(Path::new(path)).is_err())
        else {
            return self;
        };
        if self.test == Test::Lock && !self.is_cleared {
            cause.kind = Kind::Locked;
            cause.is_confirmed = false;
            cause.summary =
                format!("{path} does not belong to the service; if it does, set `lock_file`");
        } else if cause.summary.is_empty() {
            cause.summary = path;
        }
        self
    }
}

/// Returns the findings, the health check's response first and then the newest line first.
pub(super) fn all(evidence: &Evidence, target: &Target) -> Vec<Finding> {
    let response = response_lines(evidence);
    let lines = response.iter().chain(evidence.lines.iter().rev());
    let (mut findings, mut later_lines) = (Vec::<Finding>::new(), 0);
    for line in lines.filter(|line| line.author != Author::Client) {
        let is_final = later_lines < MAX_FINAL_LINES;
        later_lines += usize::from(line.author == Author::Service);
        let Some(row) = patterns::row(&line.text).filter(|row| applies(row, evidence)) else {
            continue;
        };
        let cause = describe(row, line, evidence);
        let object = |c: &Cause| (c.kind, c.path.clone(), c.peer.clone(), c.table.clone());
        if findings.iter().all(|f| object(&f.cause) != object(&cause)) {
            findings.push(examine(cause, row.test, line, is_final, evidence, target));
        }
        if findings.len() == MAX_FINDINGS {
            break;
        }
    }
    findings.extend(unreported_lock(evidence, target));
    findings
}

fn response_lines(evidence: &Evidence) -> Option<Line> {
    let error = evidence.health.as_ref()?.error.as_ref()?;
    // A proxy answers for a service that is down.
    let response = error
        .response
        .as_ref()
        .filter(|_| evidence.service.is_running)?;
    Some(Line {
        at: evidence.checked_at,
        author: Author::Service,
        text: response.replace('\n', " "),
    })
}

/// Returns whether a message can be about the failure of this service.
fn applies(row: &Row, evidence: &Evidence) -> bool {
    let is_starting = evidence.fails_to_start();
    match row.kind {
        Kind::StaleLock => is_starting || !evidence.service.is_running,
        Kind::BadConfig if row.test == Test::Process => is_starting,
        // A server logs the errors of its clients and replicas.
        Kind::AuthFailed | Kind::QueryRejected | Kind::DependencyDown => {
            is_starting || !evidence.service.is_backend
        }
        _ => true,
    }
}

fn paths(line: &Line, evidence: &Evidence) -> Vec<PathBuf> {
    let unit = evidence.unit.as_ref();
    let shown = unit.map(|unit| unit.shown.clone()).unwrap_or_default();
    let mut paths = start_blocker::paths_of_error(&line.text, &shown);
    // The rest of a URL.
    paths.retain(|path| !path.to_string_lossy().starts_with("//"));
    paths
}

fn describe(row: &Row, line: &Line, evidence: &Evidence) -> Cause {
    let text = line.text.as_str();
    let mut cause = Cause::suspected(row.kind);
    cause.evidence = Some(excerpt(text));
    match (row.kind, row.test) {
        (Kind::DataCorrupt, _) => cause.table = patterns::table(text),
        (_, Test::Name) => cause.peer = patterns::host_name(text),
        (Kind::DependencyDown | Kind::AuthFailed, _) => cause.peer = patterns::peer(text),
        (Kind::PortInUse, _) => {
            cause.path = patterns::socket(text);
            let own = evidence.port.as_ref().map(|port| port.number);
            cause.port = patterns::bound_port(text)
                .or(own)
                .filter(|_| cause.path.is_none());
        }
        (Kind::StaleLock, _) => {}
        _ => {
            let paths = paths(line, evidence);
            let missing = paths.iter().find(|path| !path.exists());
            let path = missing.or(paths.last());
            cause.path = path.map(|path| path.to_string_lossy().into_owned());
        }
    }
    cause
}

fn examine(
    mut cause: Cause,
    test: Test,
    line: &Line,
    is_final: bool,
    evidence: &Evidence,
    target: &Target,
) -> Finding {
    let holds = match test {
        Test::Never | Test::Name | Test::Server => None,
        // A unit's sandbox can make a writable file system read-only.
        Test::Mount => {
            is_read_only(Path::new(cause.path.as_deref().unwrap_or("/"))).then_some(true)
        }
        Test::Process => {
            (!evidence.service.is_running && !evidence.fails_to_start()).then_some(false)
        }
        Test::Path => path_holds(&cause, paths(line, evidence), line.at),
        Test::Space => space_holds(&cause, evidence, target),
        Test::Port => cause.port.and_then(|port| port_holds(port, evidence)),
        Test::Peer => peer_holds(cause.peer.as_deref(), evidence),
        Test::Database => runs_a_database().then_some(false),
        Test::Lock => lock::examine(&mut cause, &line.text, evidence, target),
    };
    // The host may look fine while, for example, a firewall or a quota still causes the error.
    let is_recent = evidence.checked_at.since(line.at) < RECENT;
    let persists = evidence.service.is_running && is_recent && test != Test::Database;
    cause.is_confirmed = holds == Some(true);
    Finding {
        cause,
        test,
        is_cleared: holds == Some(false) && !persists,
        is_final,
    }
}

/// A service without a unit may fail to start without leaving a line that Hale can find.
fn unreported_lock(evidence: &Evidence, target: &Target) -> Option<Finding> {
    let is_down = evidence.unit.is_none() && !evidence.service.is_running;
    target.text("lock_file").filter(|_| is_down)?;
    let mut cause = Cause::measured(Kind::StaleLock);
    (lock::examine(&mut cause, "", evidence, target) == Some(true)).then_some(Finding {
        cause,
        test: Test::Lock,
        is_cleared: false,
        is_final: true,
    })
}

fn path_holds(cause: &Cause, paths: Vec<PathBuf>, at: Timestamp) -> Option<bool> {
    let millis = u64::try_from(at.plus(DATING_ERROR).as_millis()).ok()?;
    let then = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis))?;
    if start_blocker::restored_since(then, paths).is_some() {
        return Some(false);
    }
    let exists = Path::new(cause.path.as_ref()?).try_exists();
    (cause.kind == Kind::MissingFile && matches!(exists, Ok(false))).then_some(true)
}

/// Returns whether the file system of a path has no space or no inodes for an ordinary user.
pub(super) fn is_full(path: &Path) -> bool {
    file_system(path).as_ref().is_some_and(lacks_room)
}

/// Returns the same for the counts of a file system.
pub(in crate::facts) fn lacks_room(fs: &rustix::fs::StatVfs) -> bool {
    let lacks_space = fs.f_blocks > 0 && fs.f_bavail.saturating_mul(fs.f_frsize) < MIN_FREE_BYTES;
    lacks_space || fs.f_files > 0 && fs.f_favail == 0
}

/// Returns whether too little has been freed on the file system of a path, after a write has failed.
fn is_still_full(path: &Path) -> bool {
    file_system(path).is_some_and(|fs| {
        let bytes = |blocks: u64| blocks.saturating_mul(fs.f_frsize);
        lacks_room(&fs) || !is_freed(bytes(fs.f_bavail), bytes(fs.f_blocks))
    })
}

fn is_freed(free_bytes: u64, size: u64) -> bool {
    free_bytes >= MIN_FREED_BYTES.min(size / 10)
}

fn is_read_only(path: &Path) -> bool {
    file_system(path).is_some_and(|fs| fs.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY))
}

/// Returns the counts of the file system that has a path, or would have it.
fn file_system(path: &Path) -> Option<rustix::fs::StatVfs> {
    path.ancestors()
        .find_map(|part| rustix::fs::statvfs(part).ok())
}

/// Returns the places to which the service wrote when it was healthy.
pub(super) fn written_places(evidence: &Evidence) -> Vec<PathBuf> {
    let places = evidence.snapshot.iter().flat_map(|known| &known.places);
    let written = places.filter(|(_, place)| place.purpose != Purpose::Input);
    let trees = evidence.snapshot.iter().flat_map(|known| &known.trees);
    let in_trees = trees.flat_map(|(root, tree)| tree.data.iter().map(|name| root.join(name)));
    Vec::from_iter(std::collections::BTreeSet::from_iter(
        written.map(|(path, _)| path.clone()).chain(in_trees),
    ))
}

/// Without a path, a full file system that the service is not known to use leaves the question open.
fn space_holds(cause: &Cause, evidence: &Evidence, target: &Target) -> Option<bool> {
    if let Some(path) = &cause.path {
        return Some(is_still_full(Path::new(path)));
    }
    let usual = ["/var/lib", "/var/log", "/var/tmp", "/tmp"].map(PathBuf::from);
    let mut known = data_paths(target)
        .chain(written_places(evidence))
        .chain(usual);
    if known.any(|path| is_still_full(&path)) {
        return Some(true);
    }
    // A query of a network file system can hang.
    let is_local = |m: &mounts::Mount| LOCAL_FILE_SYSTEMS.contains(&m.kind.as_str());
    let is_suspect = |m: &mounts::Mount| {
        is_local(m) && !m.is_read_only() && !m.point.starts_with("/dev") && is_full(&m.point)
    };
    (target.text("data_dir").is_some() || !mounts::all().ok()?.iter().any(is_suspect))
        .then_some(false)
}

fn port_holds(number: u16, evidence: &Evidence) -> Option<bool> {
    if evidence.service.is_running && port::Port::of(number, &evidence.service.pids).ok()?.is_own {
        return Some(false);
    }
    // An outgoing connection also occupies a port. A closed one lingers without an inode.
    let occupies = |s: &net::TcpSocket| s.local_address.port() == number && s.inode != 0;
    Some(net::tcp().ok()?.iter().any(occupies))
}

fn peer_holds(peer: Option<&str>, evidence: &Evidence) -> Option<bool> {
    let Some(peer) = peer else {
        // A start shows at little cost whether the unnamed peer was one of these. A restart does not.
        let items = &evidence.dependencies.items;
        let has_server = items
            .iter()
            .any(|item| products::of_service(&item.name).is_some_and(Product::is_backend));
        return (has_server && !evidence.service.is_running)
            .then_some(!evidence.dependencies.all_up);
    };
    listens_here(peer).map(|listens| !listens)
}

/// Returns whether a socket or `host:port` has a listener, if it is on this host.
pub(in crate::facts) fn listens_here(peer: &str) -> Option<bool> {
    if peer.starts_with('/') {
        return net::has_unix_listener(Path::new(peer)).ok();
    }
    let (host, number) = address::split(peer)?;
    let ip: Option<IpAddr> = host.trim_matches(['[', ']']).parse().ok();
    if host != "localhost" && !ip.is_some_and(address::is_own_address) {
        return None;
    }
    let covers = |socket: &net::TcpSocket| {
        let bound = socket.local_address.ip().to_canonical();
        bound.is_unspecified() || ip.is_none_or(|ip| ip == bound || ip.is_unspecified())
    };
    Some(net::listeners_on(number).ok()?.iter().any(covers))
}

fn runs_a_database() -> bool {
    let product =
        |process: &proc::Process| Product::by_name(products::name_of_program(&process.name)?);
    proc::processes().is_ok_and(|all| all.iter().filter_map(product).any(Product::is_backend))
}

/// Clears the failed name lookups that succeed now. Only a failed start qualifies, because no client
/// can have supplied its names.
pub(super) async fn retry_lookups(evidence: &mut Evidence) {
    if !evidence.fails_to_start() {
        return;
    }
    let mut lookups = evidence
        .findings
        .iter_mut()
        .filter(|f| f.test == Test::Name);
    if let Some(finding) = lookups.next()
        && let Some(name) = finding.cause.peer.clone()
    {
        let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await;
        finding.is_cleared |= matches!(found, Ok(Ok(_)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nodes_released_reserve_does_not_free_a_disk() {
        let is_freed_mib = |free: u64, size: u64| is_freed(free << 20, size << 20);
        assert!(!is_freed_mib(48, 20_000) && is_freed_mib(100, 20_000));
        assert!(!is_freed_mib(4, 64) && is_freed_mib(8, 64), "a small disk");
    }
}
