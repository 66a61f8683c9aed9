//! Hands each watched service the connections that have closed on its ports. Everything here blocks.

use super::Watch;
use super::exchanges::{Exchange, MIN_WAIT, Reply};
use hale_host::proc::closed::{Subscription, Totals};
use hale_host::proc::namespace::Network;
use hale_host::proc::net;
use hale_host::{ReadError, tcp};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// The most connections of one namespace that a poll reads.
const MAX_CONNECTIONS: usize = 1024;
const MAX_NAMESPACES: usize = 64;
/// The kernel spends time on every event while anyone is subscribed. A namespace with more than a poll
/// can read is therefore subscribed to only for this long in each poll.
const SAMPLE_DURATION: Duration = Duration::from_millis(100);
/// With fewer connections in a sample, a poll can read all of them again.
const MIN_BUSY_SAMPLE: usize = 16;
pub(super) const NO_DIAGNOSTICS: &str = "the kernel lacks sock_diag";

/// The reader of closed connections, for all services.
#[derive(Debug, Default)]
pub struct Closings {
    /// By the ID of each network namespace that has a watched listener.
    feeds: BTreeMap<u64, Feed>,
    /// The local and remote ends of the connections that clients have left and their server has not.
    abandoned: BTreeSet<[SocketAddr; 2]>,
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
        for flow in watches.iter().map(|watch| &watch.flow) {
            if !flow.listeners.is_empty() && networks.len() < MAX_NAMESPACES {
                networks.insert(flow.network.id, flow.network);
            }
        }
        let closed = self.read(&networks);

        let flows = watches.iter_mut().map(|watch| &mut watch.flow);
        for flow in flows.filter(|flow| !flow.listeners.is_empty()) {
            flow.blindness = match self.feeds.get(&flow.network.id) {
                Some(Feed::Unavailable(why)) => Some(why.to_string()),
                Some(_) => None,
                None => Some(format!("the limit is {MAX_NAMESPACES} network namespaces")),
            };
            for totals in closed.get(&flow.network.id).into_iter().flatten() {
                if flow.listens_at(totals.local)
                    && let Some(exchange) = exchange(totals)
                {
                    flow.take_exchange(totals.local.port(), exchange);
                }
            }
        }
        self.deliver_abandoned(watches);

        // The services that were inspected in the last poll share one list of all sockets.
        if watches.iter().any(|watch| watch.flow.needs_sockets()) {
            let sockets = net::tcp().unwrap_or_default();
            for watch in watches {
                watch.flow.take_sockets(&sockets);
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

    /// Counts the clients that have left a server that hangs, and so closes no connection.
    fn deliver_abandoned(&mut self, watches: &mut [&mut Watch]) {
        let flows = watches.iter_mut().map(|watch| &mut watch.flow);
        let mut silent = Vec::from_iter(flows.filter(|flow| flow.has_fallen_silent()));
        if silent.is_empty() {
            return;
        }

        let sockets = net::half_closed().unwrap_or_default().into_iter();
        let ends = sockets.map(|socket| [socket.local_address, socket.remote_address]);
        let ends = ends.filter(|[local, _]| silent.iter().any(|flow| flow.listens_at(*local)));
        let mut ends = BTreeSet::from_iter(ends);
        // The same ones remain at each poll, so that none counts twice.
        while ends.len() > MAX_CONNECTIONS {
            ends.pop_last();
        }
        for &[local, peer] in ends.difference(&self.abandoned) {
            let exchange = Exchange {
                client: client(peer.ip()),
                bytes: [0; 2],
                turns: 0,
                reply: Reply::Missing,
            };
            let flow = silent.iter_mut().find(|flow| flow.listens_at(local));
            if let Some(flow) = flow.filter(|_| !tcp::is_own(peer, local)) {
                flow.take_exchange(local.port(), exchange);
            }
        }
        self.abandoned = ends;
    }
}

fn client(address: IpAddr) -> u16 {
    let hash = match address.to_canonical() {
        IpAddr::V4(address) => super::stable_hash(&address.octets()),
        IpAddr::V6(address) => super::stable_hash(&address.octets()),
    };
    (hash ^ (hash >> 16)) as u16
}

/// Returns what happened on a connection, unless Hale opened it or its client only connected, as port
/// scanners and load balancers do.
fn exchange(totals: &Totals) -> Option<Exchange> {
    if totals.bytes_received <= 1 || tcp::is_own(totals.peer, totals.local) {
        return None;
    }

    // A client that has left acknowledges no reply.
    let has_last_word =
        totals.bytes_acked <= 1 || totals.sent_ago > totals.received_ago + MIN_WAIT / 10;
    let reply = match has_last_word {
        true if totals.received_ago >= MIN_WAIT => Reply::Missing,
        false if totals.received_ago >= totals.sent_ago + MIN_WAIT => Reply::Late,
        _ => Reply::Prompt,
    };
    Some(Exchange {
        client: client(totals.peer.ip()),
        bytes: [totals.bytes_received, totals.bytes_acked],
        turns: totals.turns,
        reply,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use tokio::io::AsyncWriteExt;

    #[test]
    fn only_a_client_that_waited_after_its_last_message_lacks_a_reply() {
        let reply = |bytes_received, bytes_acked, received_ago, sent_ago| {
            let totals = Totals {
                local: ([192, 0, 2, 1], 1).into(),
                peer: ([192, 0, 2, 2], 1).into(),
                bytes_acked,
                bytes_received,
                sent_ago: Duration::from_millis(sent_ago),
                received_ago: Duration::from_millis(received_ago),
                turns: 1,
            };
            exchange(&totals).map(|exchange| exchange.reply)
        };

        assert_eq!(reply(1, 40, 5, 5), None, "a check that only connects");
        assert_eq!(
            reply(90, 500, 60_000, 60_000),
            Some(Reply::Prompt),
            "idle after a reply"
        );
        assert_eq!(reply(90, 500, 0, 9000), Some(Reply::Prompt), "a goodbye");
        assert_eq!(reply(90, 500, 30_000, 0), Some(Reply::Late), "a long poll");

        assert_eq!(reply(90, 1, 4000, 4000), Some(Reply::Missing));
        assert_eq!(
            reply(90, 0, 9000, 0),
            Some(Reply::Missing),
            "a reply after it left"
        );
        assert_eq!(
            reply(90, 500, 4000, 7000),
            Some(Reply::Missing),
            "a second request"
        );
    }

    #[tokio::test]
    async fn a_client_reaches_its_service_and_a_probe_does_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let serve = || {
            let mut stream = listener.accept().unwrap().0;
            stream.read_to_end(&mut vec![]).unwrap();
        };
        let mut watch = Watch::default();
        watch.flow.listeners = vec![address];
        let mut closings = Closings::default();

        // Other programs can overflow the buffer, so this repeats the exchanges.
        let mut sizes = vec![];
        for _ in 0..1000 {
            closings
                .feeds
                .retain(|_, feed| !matches!(feed, Feed::Sampled));
            closings.deliver(&mut [&mut watch]);
            let closed = std::mem::take(&mut watch.flow.closed).into_values();
            sizes.extend(closed.flatten().map(|exchange| exchange.bytes[0]));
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
