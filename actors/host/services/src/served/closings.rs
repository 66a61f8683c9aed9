//! Hands each watched service the connections that have closed on its ports. Everything here blocks.

use super::Watch;
use super::sockets::Sockets;
use hale_host::proc::closed::{Subscription, Totals};
use hale_host::proc::namespace::Network;
use hale_host::proc::net;
use hale_host::{ReadError, tcp};
use hale_model::Digest;
use hale_monitor::{Connection, Input};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

/// The most connections of one namespace that a poll reads.
const MAX_CONNECTIONS: usize = 1024;
const MAX_NAMESPACES: usize = 64;
/// The kernel spends time on every event while anyone is subscribed. A namespace with more than a poll
/// can read is therefore subscribed to only for this long in each poll.
const SAMPLE_DURATION: Duration = Duration::from_millis(100);
/// With fewer connections in a sample, a poll can read all of them again.
const MIN_BUSY_SAMPLE: usize = 16;
/// A server that hangs closes nothing, so its clients are sought among the open sockets this often,
/// and for this long after its last connection.
const ABANDONED_INTERVAL: Duration = Duration::from_secs(6);
const MAX_SILENCE: Duration = Duration::from_mins(15);
pub(super) const NO_DIAGNOSTICS: &str = "the kernel lacks sock_diag";

/// The reader of closed connections, for all services.
#[derive(Debug, Default)]
pub struct Closings {
    /// By the ID of each network namespace that has a watched listener.
    feeds: BTreeMap<u64, Feed>,
    /// For each namespace, the local and remote ends of the connections that clients have left and
    /// their server has not.
    abandoned: BTreeMap<u64, BTreeSet<[SocketAddr; 2]>>,
    searched_at: Option<Instant>,
}

#[derive(Debug)]
enum Feed {
    Continuous(Subscription),
    Sampled,
    Unavailable(ReadError),
}

fn subscribe(network: Network) -> Feed {
    let open = || match net::has_diagnostics() {
        true => Subscription::open(),
        false => Err(ReadError::Absent(NO_DIAGNOSTICS.into())),
    };
    network
        .run(open)
        .map_or_else(Feed::Unavailable, Feed::Continuous)
}

impl Closings {
    /// Passes on what has happened since the last call. Call it before the watches' polls.
    pub fn deliver(&mut self, watches: &mut [&mut Watch]) {
        let mut networks = BTreeMap::new();
        for sockets in watches.iter().map(|watch| &watch.sockets) {
            if !sockets.listeners.is_empty() && networks.len() < MAX_NAMESPACES {
                networks.insert(sockets.network.id, sockets.network);
            }
        }
        let closed = self.read(&networks);

        let all = watches.iter_mut().map(|watch| &mut watch.sockets);
        for sockets in all.filter(|sockets| !sockets.listeners.is_empty()) {
            sockets.blindness = match self.feeds.get(&sockets.network.id) {
                Some(Feed::Unavailable(why)) => Some(why.to_string()),
                Some(_) => None,
                None => Some(format!("the limit is {MAX_NAMESPACES} network namespaces")),
            };
            for totals in closed.get(&sockets.network.id).into_iter().flatten() {
                take(sockets, totals);
            }
        }
        if self
            .searched_at
            .is_none_or(|at| at.elapsed() >= ABANDONED_INTERVAL)
        {
            self.searched_at = Some(Instant::now());
            self.deliver_abandoned(watches, &networks);
        }

        // The services that were inspected in the last poll share one list of all sockets.
        if watches
            .iter()
            .any(|watch| watch.sockets.needs_connections())
        {
            let all = net::tcp().unwrap_or_default();
            for watch in watches {
                let ports = watch.sockets.take_connections(&all);
                if !ports.is_empty() {
                    watch.take(Input::Connected(ports));
                }
            }
        }
    }

    fn read(&mut self, networks: &BTreeMap<u64, Network>) -> BTreeMap<u64, Vec<Totals>> {
        // A subscription keeps the namespace of a removed container alive.
        self.feeds.retain(|id, _| networks.contains_key(id));
        let mut sampled = vec![];
        for (id, network) in networks {
            match self.feeds.get(id) {
                Some(Feed::Sampled) => sampled.push(*id),
                Some(_) => continue,
                None => {}
            }
            self.feeds.insert(*id, subscribe(*network));
        }
        if !sampled.is_empty() {
            #[allow(clippy::disallowed_methods, reason = "this runs on a blocking thread")]
            std::thread::sleep(SAMPLE_DURATION);
        }

        let mut closed = BTreeMap::new();
        for (id, feed) in &mut self.feeds {
            if let Feed::Continuous(subscription) = feed {
                let (all, is_complete) = subscription.drain_totals(MAX_CONNECTIONS);
                if !is_complete || sampled.contains(id) && all.len() >= MIN_BUSY_SAMPLE {
                    *feed = Feed::Sampled;
                }
                closed.insert(*id, all);
            }
        }
        closed
    }

    /// Counts the clients that have left a server that has stopped closing its connections.
    fn deliver_abandoned(&mut self, watches: &mut [&mut Watch], networks: &BTreeMap<u64, Network>) {
        let is_silent = |at: Instant| (ABANDONED_INTERVAL..MAX_SILENCE).contains(&at.elapsed());
        self.abandoned.retain(|id, _| networks.contains_key(id));
        for (id, network) in networks {
            let all = watches.iter_mut().map(|watch| &mut watch.sockets);
            let all = all.filter(|sockets| sockets.network.id == *id);
            let mut silent = Vec::from_iter(all.filter(|one| one.closed_at.is_some_and(is_silent)));
            if silent.is_empty() {
                continue;
            }

            // The same ones remain at each search, so that none counts twice.
            let open = network.run(|| Ok(net::half_closed())).ok().flatten();
            let ends = open
                .into_iter()
                .flatten()
                .map(|one| [one.local_address, one.remote_address]);
            let ends = BTreeSet::from_iter(
                ends.filter(|[local, _]| silent.iter().any(|one| one.listens_at(*local))),
            );
            let ends = BTreeSet::from_iter(ends.into_iter().take(MAX_CONNECTIONS));

            let known = self.abandoned.entry(*id).or_default();
            for &[local, peer] in ends
                .difference(known)
                .filter(|[local, peer]| !tcp::is_own(*peer, *local))
            {
                if let Some(sockets) = silent.iter_mut().find(|one| one.listens_at(local)) {
                    sockets.closed.push(Connection {
                        port: sockets.outer_port(true, local.port()),
                        client: client(peer.ip()),
                        ..Connection::default()
                    });
                }
            }
            *known = ends;
        }
    }
}

/// Returns 16 bits of a hash that stays the same in every release, so that it can be stored.
fn client(address: IpAddr) -> u32 {
    let digest = match address.to_canonical() {
        IpAddr::V4(address) => Digest::of(&address.octets()),
        IpAddr::V6(address) => Digest::of(&address.octets()),
    };
    let [a, b, c, d, ..] = *digest.as_bytes();
    u16::from_le_bytes([a ^ c, b ^ d]).into()
}

/// Takes a connection of the service, unless Hale opened it or its client only connected, as port
/// scanners and load balancers do.
fn take(sockets: &mut Sockets, totals: &Totals) {
    let is_client = totals.bytes_received > 1 && !tcp::is_own(totals.peer, totals.local);
    if !sockets.listens_at(totals.local) || !is_client {
        return;
    }

    sockets.closed_at = Some(Instant::now());
    sockets.closed.push(Connection {
        port: sockets.outer_port(true, totals.local.port()),
        client: client(totals.peer.ip()),
        bytes: [totals.bytes_received, totals.bytes_acked],
        received_ms_ago: totals.received_ago.as_millis() as u64,
        sent_ms_ago: totals.sent_ago.as_millis() as u64,
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn a_client_reaches_its_service_and_a_probe_does_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let serve = || {
            let mut stream = listener.accept().unwrap().0;
            stream.read_to_end(&mut vec![]).unwrap();
        };
        let mut watch = Watch::default();
        watch.sockets.listeners = vec![address];
        let mut closings = Closings::default();

        // Other programs can overflow the buffer, so this repeats the exchanges.
        let mut sizes = vec![];
        for _ in 0..1000 {
            closings
                .feeds
                .retain(|_, feed| !matches!(feed, Feed::Sampled));
            closings.deliver(&mut [&mut watch]);
            let closed = std::mem::take(&mut watch.sockets.closed);
            sizes.extend(closed.iter().map(|exchange| exchange.bytes[0]));
            if sizes.len() >= 5 {
                break;
            }

            let mut probe = tcp::connect(address).await.unwrap();
            probe.write_all(&[0; 20]).await.unwrap();
            drop(probe);
            serve();
            TcpStream::connect(address)
                .unwrap()
                .write_all(&[0; 50])
                .unwrap();
            serve();
        }
        assert_eq!(BTreeSet::from_iter(sizes), [51].into());
    }
}
