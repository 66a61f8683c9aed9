//! Ensures that a checked socket is the service's own, and explains one that is closed.

use super::{Failure, FailureKind};
use hale_host::manager::Managed;
use hale_host::proc::{self, Descriptor, net};
use hale_host::{Optional, ReadError, reading};
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;

/// A server opens its listeners early.
const MAX_PROCESSES: usize = 16;
const MAX_DESCRIPTORS: usize = 1024;

static KNOWN: Mutex<BTreeMap<SocketAddr, Known>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Default)]
struct Known {
    /// The socket that was last accepted.
    inode: u64,
    /// The service's addresses when it held the checked one. Empty if it was never seen to.
    listens: BTreeSet<SocketAddr>,
    /// Where the service has moved together with its clients.
    moved_to: Option<SocketAddr>,
    reported: Option<SocketAddr>,
    /// The socket that last seemed to be another program's.
    suspect: Option<u64>,
    /// Another program's socket and process. Finding that reads the descriptors of all processes.
    stray: Option<(u64, proc::Process)>,
}

/// Returns, once, the address to which a service has moved together with its clients.
pub fn take_move(address: SocketAddr) -> Option<SocketAddr> {
    let mut all = lock(&KNOWN);
    let known = all.get_mut(&address)?;
    known
        .moved_to
        .filter(|new| known.reported.replace(*new) != Some(*new))
}

/// Returns whether this socket has already been accepted as the service's.
pub(super) fn is_known(address: SocketAddr, inode: u64) -> bool {
    lock(&KNOWN)
        .get(&address)
        .is_some_and(|known| known.inode == inode)
}

/// Returns the address to check: the given one, or the one to which the clients have followed.
pub(super) async fn verify(address: SocketAddr, owner: &Managed) -> Result<SocketAddr, Failure> {
    let unreadable = |error: ReadError| Failure::new(FailureKind::Other, error);
    let mut known = lock(&KNOWN).get(&address).cloned().unwrap_or_default();
    let listener = reading::scan("the TCP sockets", move || net::listener(address))
        .await
        .map_err(unreadable)?;
    let inode = listener.map(|listener| listener.inode);
    match (inode, known.moved_to) {
        (Some(inode), _) if inode == known.inode => return Ok(address),
        (None, Some(moved)) => return Ok(moved),
        _ => {}
    }
    if let Some((socket, stray)) = &known.stray
        && inode == Some(*socket)
        && proc::of(stray.pid)
            .stat()
            .is_ok_and(|now| now.is_running() && now.started_ticks == stray.started_ticks)
    {
        return Err(taken_by(stray, address));
    }
    let pids = Box::pin(owner.pids()).await.optional();
    let pids = pids.map_err(unreadable)?.unwrap_or_default();
    if inode.is_none() && pids.is_empty() {
        return Ok(address);
    }
    let examine = move || {
        let result = known.examine(address, inode, &pids)?;
        lock(&KNOWN).insert(address, known);
        Ok(result)
    };
    reading::scan("the TCP sockets", examine)
        .await
        .map_err(unreadable)?
}

fn taken_by(stray: &proc::Process, address: SocketAddr) -> Failure {
    let (name, pid, port) = (&stray.name, stray.pid, address.port());
    Failure::new(
        FailureKind::PortTaken,
        format!("{name} (process {pid}) listens on port {port}"),
    )
}

impl Known {
    fn examine(
        &mut self,
        address: SocketAddr,
        inode: Option<u64>,
        pids: &[i32],
    ) -> Result<Result<SocketAddr, Failure>, ReadError> {
        let open = pids
            .iter()
            .take(MAX_PROCESSES)
            .flat_map(|pid| proc::of(*pid).first_descriptors(MAX_DESCRIPTORS))
            .flatten();
        let held = BTreeSet::from_iter(open.filter_map(|fd| Descriptor::socket_inode(&fd)));
        let (own, mut others): (Vec<_>, Vec<_>) = net::listeners()?
            .into_iter()
            .partition(|s| held.contains(&s.inode));
        let listens = BTreeSet::from_iter(own.iter().map(|socket| socket.local_address));
        let Some(inode) = inode else {
            let new = (&listens - &self.listens)
                .into_iter()
                .min_by_key(SocketAddr::port);
            let Some(new) = new.filter(|_| !self.listens.is_empty()) else {
                return Ok(Ok(address));
            };
            self.moved_to = net::has_clients(new)?.then_some(new);
            let why = format!("it listens on {new} instead, and no client has followed");
            return Ok(self.moved_to.ok_or(Failure::new(FailureKind::Moved, why)));
        };
        others.retain(|socket| socket.inode == inode && !self.listens.is_empty());
        // systemd may listen on behalf of the service.
        let holders = Some(net::holders(&others)?)
            .filter(|all| !all.iter().any(|pid| *pid == 1 || pids.contains(pid)));
        if let Some(stray) = proc::existing(&holders.unwrap_or_default())?.first() {
            // The service may have started it after its processes were listed, so ask twice.
            if self.suspect.replace(inode) == Some(inode) {
                self.stray = Some((inode, stray.clone()));
            }
            return Ok(Err(taken_by(stray, address)));
        }
        (self.inode, self.moved_to) = (inode, None);
        if held.contains(&inode) {
            self.listens = listens;
        }
        Ok(Ok(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_taken_port_fails_and_so_does_a_move_until_a_client_follows() {
        let (own, mut known) = ([std::process::id() as i32], Known::default());
        let old = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = old.local_addr().unwrap();
        let inode = net::listener(address).unwrap().map(|l| l.inode);
        let mut examine = |inode, pids: &[i32]| {
            known
                .examine(address, inode, pids)
                .unwrap()
                .map_err(|f| f.kind)
        };
        assert_eq!(examine(inode, &[]), Ok(address));
        assert_eq!(examine(inode, &own), Ok(address));
        assert_eq!(examine(inode, &[]), Err(FailureKind::PortTaken));
        let new = TcpListener::bind("127.0.7.5:0").unwrap();
        drop(old);
        assert_eq!(examine(None, &own), Err(FailureKind::Moved));
        let _client = TcpStream::connect(new.local_addr().unwrap()).unwrap();
        assert_eq!(examine(None, &own), Ok(new.local_addr().unwrap()));
    }
}
