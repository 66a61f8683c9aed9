//! Finds the PostgreSQL, MySQL, Redis and nginx servers that run on this host.
//!
//! Any user can start a process of any name. Hale therefore watches only a server that root, the
//! node's own user, the product's account or a unit of its own runs.

mod endpoints;
mod listeners;
pub(super) mod logs;
mod programs;
mod unit;

pub use listeners::Listeners;
pub use programs::Programs;
pub(super) use programs::users_service;
pub use unit::{is_enabled, is_masked};

use super::running;
use super::servers::{Kind, Server};
use crate::sources::mysql::discovery::client;
use endpoints::Tables;
use hale_host::proc::{self, View};
use hale_model::products;

/// The maximum number of main processes that are inspected, those of the lowest user IDs first.
const MAX_CANDIDATES: usize = 64;

/// The main process of what claims to be a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    kind: Kind,
    pid: i32,
    uid: u32,
    name: String,
}

/// The result of inspecting the candidates.
#[derive(Debug, Default)]
pub struct Scan {
    /// The servers that Hale can watch.
    pub servers: Vec<Server>,
    /// What was skipped or could not be seen, and why.
    pub notes: Vec<String>,
    /// Whether a server does not listen yet.
    pub is_incomplete: bool,
}

/// Lists the candidates. This reads one small file per process.
pub fn candidates() -> Vec<Candidate> {
    let pids = proc::list_programs().unwrap_or_default().into_iter();
    let mut all: Vec<_> = pids.filter_map(candidate).collect();
    all.sort_by_key(|candidate| (candidate.uid, candidate.pid));
    all.truncate(MAX_CANDIDATES);
    all
}

fn candidate(pid: i32) -> Option<Candidate> {
    let process = proc::of(pid);
    let name = process.name().ok()?;
    let kind = Kind::of_process(&name)?;
    let status = process.status().ok()?;
    let is_child = proc::of(status.ppid).name().as_ref() == Ok(&name);
    // A worker outlives a master that was killed.
    let title = process.cmdline().ok()?;
    let is_worker = title.is_empty() || title.starts_with("nginx: ") && !title.contains("master");
    let is_contained = status.nspid.is_some_and(|ids| ids.len() > 1) || is_elsewhere(pid);
    (!is_child && !is_worker && !is_contained).then_some(Candidate {
        kind,
        pid,
        uid: status.ruid,
        name,
    })
}

/// Returns whether a process has another network or root directory, where its addresses and paths
/// mean something else.
fn is_elsewhere(pid: i32) -> bool {
    let differs = |view| proc::of(pid).shares(view) == Ok(false);
    differs(View::Network) || differs(View::Root)
}

/// Finds the addresses, unit and error logs of each candidate.
pub fn inspect(candidates: &[Candidate]) -> Scan {
    let mut scan = Scan::default();
    if proc::of(1).name().is_err() {
        let note = "/proc hides the processes of other users; run as root to see them";
        scan.notes.push(note.to_owned());
    }
    if !candidates.is_empty() {
        let tables = Tables::read();
        for candidate in candidates {
            let shares_account = |c: &Candidate| c.uid == candidate.uid && c.pid != candidate.pid;
            let is_alone = !candidates.iter().any(shares_account);
            scan.add(candidate, &tables, is_alone);
        }
    }
    scan
}

impl Scan {
    fn add(&mut self, candidate: &Candidate, tables: &Tables, is_alone: bool) -> Option<()> {
        let Candidate { kind, pid, uid, .. } = *candidate;
        let process = proc::of(pid);
        // The process may have exited since it was listed.
        process.name().ok()?;
        let program = running::program_of(process);
        let product = products::of_service(&candidate.name);
        // A link can give any set-user-ID program the name of a server.
        if program.as_ref().is_some_and(|p| !is_product(p, kind)) {
            return None;
        }
        let account = hale_host::account::name(uid).unwrap_or_else(|| uid.to_string());
        let unit = unit::of(process, product);
        let label = format!("{} (process {pid}, user {account})", candidate.name);
        let is_own = uid == 0 || uid == rustix::process::geteuid().as_raw();
        if !is_own && unit.is_none() && !kind.accounts().contains(&account.as_str()) {
            let why = "any user can start such a process; configure it to have it watched";
            self.notes.push(format!("skipped {label}: {why}"));
            return None;
        }
        let open = endpoints::open_files(process);
        let (listens, sockets) = match &open {
            Some(open) => tables.of_inodes(&open.sockets),
            None => {
                let why = "its sockets and log files are not visible; run as root to see them";
                self.notes.push(format!("{label}: {why}"));
                tables.of_account(kind, uid, is_alone, process)
            }
        };
        let mut server = Server {
            kind,
            pid,
            process: candidate.name.clone(),
            program: process
                .exe()
                .ok()
                .filter(|path| hale_host::path::is_file(path)),
            account,
            is_enabled: unit.as_deref().is_some_and(is_enabled),
            unit,
            listens,
            sockets,
            logs: Vec::new(),
            client: None,
        };
        if server.listens.is_empty() && server.socket().is_none() {
            self.is_incomplete |= open.is_some();
            if open.is_some() || kind != Kind::Nginx {
                return None;
            }
        }
        server.logs = logs::find(&server, process, uid, open.as_ref());
        server.client = (kind == Kind::Mysql).then(|| client(&server)).flatten();
        self.servers.push(server);
        Some(())
    }
}

/// Returns whether an executable belongs to the product. Debian's `redis-server` is a link to
/// `redis-check-rdb`.
fn is_product(program: &str, kind: Kind) -> bool {
    let software = products::name_of_program(program);
    software.and_then(products::of_service) == products::of_service(kind.software())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_products_executables_count() {
        assert!(is_product("redis-check-rdb", Kind::Redis));
        assert!(is_product("mariadbd", Kind::Mysql));
        assert!(is_product("postgres", Kind::Postgres));
        assert!(!is_product("sudo", Kind::Nginx));
    }
}
