//! Finds the sockets on which a server listens, and the files that it writes.

use crate::discovery::servers::Kind;
use hale_host::proc::{ProcessDir, net};
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// A server opens its listeners and logs before it accepts clients.
const MAX_DESCRIPTORS: usize = 4_096;

/// The TCP addresses and Unix sockets of a server.
type Endpoints = (BTreeSet<SocketAddr>, BTreeSet<PathBuf>);

/// The open files of a process.
#[derive(Debug, Default)]
pub(super) struct OpenFiles {
    pub(super) sockets: BTreeSet<u64>,
    /// The files that are open for writing, with their descriptors.
    pub(super) written: Vec<(i32, PathBuf)>,
}

/// Returns the open files, or `None` without the privilege to see them.
pub(super) fn open_files(process: ProcessDir) -> Option<OpenFiles> {
    // Root without `CAP_SYS_PTRACE` can list the descriptors but not resolve them.
    process.exe().ok()?;
    let mut open = OpenFiles::default();
    for fd in process.first_descriptors(MAX_DESCRIPTORS).ok()? {
        open.sockets.extend(fd.socket_inode());
        if fd.target.is_absolute() && fd.is_writable() {
            open.written.push((fd.number, fd.target));
        }
    }
    Some(open)
}

/// The host's sockets.
pub(super) struct Tables {
    tcp: Vec<net::TcpSocket>,
    unix: HashMap<u64, PathBuf>,
}

impl Tables {
    pub(super) fn read() -> Self {
        Self {
            tcp: net::listeners().unwrap_or_default(),
            unix: net::unix_paths().unwrap_or_default(),
        }
    }

    pub(super) fn of_inodes(&self, inodes: &BTreeSet<u64>) -> Endpoints {
        let tcp = self.tcp.iter().filter(|e| inodes.contains(&e.inode));
        let unix = inodes.iter().filter_map(|inode| self.unix.get(inode));
        let listens = tcp.map(|entry| entry.local_address).collect();
        (listens, unix.cloned().collect())
    }

    /// Infers the endpoints of a process whose descriptors are not visible. `is_alone` is true if
    /// its account runs no other server.
    pub(super) fn of_account(
        &self,
        kind: Kind,
        uid: u32,
        is_alone: bool,
        process: ProcessDir,
    ) -> Endpoints {
        let tcp = self.tcp.iter().filter(|entry| entry.uid == uid);
        let tcp = tcp.map(|entry| entry.local_address);
        if kind == Kind::Redis {
            // The title is `redis-server 127.0.0.1:6379`.
            let title = process.cmdline().unwrap_or_default();
            let is_named = |address: &SocketAddr| {
                let port = format!(":{}", address.port());
                title.split(' ').any(|word| word.ends_with(&port))
            };
            return (tcp.filter(is_named).collect(), BTreeSet::new());
        }
        if uid == 0 || !is_alone {
            return Endpoints::default();
        }
        let is_owned =
            |path: &&PathBuf| hale_host::path::metadata(path).is_ok_and(|m| m.uid() == uid);
        let unix = self.unix.values().filter(is_owned);
        (tcp.collect(), unix.cloned().collect())
    }
}
