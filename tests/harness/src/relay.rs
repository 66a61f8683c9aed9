//! A UDP relay that delays and drops packets, like a path between two regions.

use std::collections::HashMap;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// One packet in this many is lost.
const LOSS_PERIOD: usize = 100;

/// Forwards packets to one address, and the responses back. It stops when it is dropped.
#[derive(Debug)]
pub struct Relay {
    /// The address that peers send to.
    pub addr: SocketAddr,
    round_trip_ms: Arc<AtomicU64>,
}

struct Packet {
    due: Instant,
    via: Arc<UdpSocket>,
    to: SocketAddr,
    bytes: Vec<u8>,
}

/// The delayed path, which all of a relay's packets take.
#[derive(Clone)]
struct Path {
    queue: mpsc::Sender<Packet>,
    round_trip_ms: Weak<AtomicU64>,
}

impl Relay {
    /// Starts a relay to `target` that loses 1 % of the packets.
    pub fn to(target: SocketAddr, round_trip: Duration) -> Self {
        let (front, (queue, queued)) = (socket(), mpsc::channel());
        let this = Self {
            addr: front.local_addr().unwrap(),
            round_trip_ms: Arc::default(),
        };
        this.set_round_trip(round_trip);
        let path = Path {
            queue,
            round_trip_ms: Arc::downgrade(&this.round_trip_ms),
        };
        thread::spawn(move || deliver(queued));
        thread::spawn(move || {
            // The target sees each peer at a port of its own.
            let mut backs = HashMap::new();
            path.carry(&front, |peer| {
                let back = backs.entry(peer).or_insert_with(|| {
                    let (back, front, path) = (socket(), Arc::clone(&front), path.clone());
                    let reader = Arc::clone(&back);
                    thread::spawn(move || path.carry(&reader, |_| (Arc::clone(&front), peer)));
                    back
                });
                (Arc::clone(back), target)
            });
        });
        this
    }

    /// Changes the delay of later packets.
    pub fn set_round_trip(&self, round_trip: Duration) {
        let ms = round_trip.as_millis() as u64;
        self.round_trip_ms.store(ms, Ordering::Relaxed);
    }
}

impl Path {
    /// Queues what a socket receives. `route` maps the sender to the next hop.
    fn carry(
        &self,
        socket: &UdpSocket,
        mut route: impl FnMut(SocketAddr) -> (Arc<UdpSocket>, SocketAddr),
    ) {
        let mut buffer = vec![0; 1 << 16];
        while let Some(ms) = (self.round_trip_ms.upgrade()).map(|ms| ms.load(Ordering::Relaxed)) {
            if let Ok((len, from)) = socket.recv_from(&mut buffer) {
                let (via, to) = route(from);
                let _ = self.queue.send(Packet {
                    due: Instant::now() + Duration::from_millis(ms / 2),
                    via,
                    to,
                    bytes: buffer[..len].to_vec(),
                });
            }
        }
    }
}

fn deliver(queued: mpsc::Receiver<Packet>) {
    for (n, packet) in queued.into_iter().enumerate() {
        while let Some(left) = packet.due.checked_duration_since(Instant::now()) {
            thread::park_timeout(left);
        }
        if (n + 1) % LOSS_PERIOD != 0 {
            let _ = packet.via.send_to(&packet.bytes, packet.to);
        }
    }
}

fn socket() -> Arc<UdpSocket> {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let poll_interval = Duration::from_millis(200);
    socket.set_read_timeout(Some(poll_interval)).unwrap();
    Arc::new(socket)
}
