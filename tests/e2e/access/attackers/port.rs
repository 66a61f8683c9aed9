//! Attacks that only need to send packets to the cluster port.

use super::fleet::Fleet;
use super::forged::{RESPONSE_TIMEOUT, endpoint, key};
use super::{FLOOD, HANDSHAKE, runtime};
use hale_harness::{WAIT_TIMEOUT, wait_until};
use hale_transport::Lane;
use std::net::{SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Half of the default receive buffer of a socket.
const MAX_UNREAD_BYTES: u64 = 100 << 10;

/// Returns the size of a UDP socket's receive queue.
fn unread_bytes(socket: SocketAddr) -> u64 {
    let table = std::fs::read_to_string("/proc/net/udp").unwrap();
    let port = format!(":{:04X}", socket.port());
    let mut rows = table.lines().map(|l| Vec::from_iter(l.split_whitespace()));
    // A row can be missed while other sockets come and go.
    let row = rows.find(|row| row[1].ends_with(&port));
    let queue = row.and_then(|row| u64::from_str_radix(row[4].split_once(':')?.1, 16).ok());
    queue.unwrap_or(u64::MAX)
}

/// A deterministic pseudorandom generator (Knuth's MMIX).
struct Noise(u64);

impl Noise {
    fn bytes(&mut self, len: usize) -> Vec<u8> {
        let mut next = || {
            self.0 = self
                .0
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (self.0 >> 56) as u8
        };
        (0..len).map(|_| next()).collect()
    }
}

/// Sends packets in bursts. Without pauses, the small socket buffer would drop most of them.
fn flood(to: &[SocketAddr], packets: usize, mut packet: impl FnMut(usize) -> Vec<u8>) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for n in 0..packets {
        let _ = socket.send_to(&packet(n), to[n % to.len()]);
        if n.is_multiple_of(64) {
            std::thread::park_timeout(Duration::from_millis(2));
        }
    }
}

/// Returns a QUIC Initial packet (RFC 9000 section 17.2.2) with a random payload.
fn initial(noise: &mut Noise, version: u32) -> Vec<u8> {
    let mut packet = vec![0xc3];
    packet.extend(version.to_be_bytes());
    for id in [noise.bytes(8), noise.bytes(8)] {
        packet.push(8);
        packet.extend(id);
    }
    // An empty token, then the length of the payload.
    let rest = 1200 - packet.len() - 3;
    packet.push(0);
    packet.extend((0x4000 | rest as u16).to_be_bytes());
    packet.extend(noise.bytes(rest));
    packet
}

type Seen = Arc<Mutex<Vec<Vec<u8>>>>;

/// Relays packets between one client and a node, and records the client's.
fn wiretap(node: SocketAddr) -> (SocketAddr, Seen) {
    let (front, back) = (
        UdpSocket::bind("127.0.0.1:0").unwrap(),
        UdpSocket::bind("127.0.0.1:0").unwrap(),
    );
    let addr = front.local_addr().unwrap();
    back.connect(node).unwrap();
    let seen = Seen::default();
    let client = Arc::new(Mutex::new(None));
    let (front, back) = (Arc::new(front), Arc::new(back));
    for socket in [&front, &back] {
        socket.set_read_timeout(Some(RESPONSE_TIMEOUT)).unwrap();
    }
    let (f, b, c, s) = (front.clone(), back.clone(), client.clone(), seen.clone());
    std::thread::spawn(move || {
        let mut buffer = [0; 2048];
        while let Ok((len, from)) = f.recv_from(&mut buffer) {
            *c.lock().unwrap() = Some(from);
            s.lock().unwrap().push(buffer[..len].to_vec());
            let _ = b.send(&buffer[..len]);
        }
    });
    std::thread::spawn(move || {
        let mut buffer = [0; 2048];
        while let Ok(len) = back.recv(&mut buffer) {
            if let Some(to) = *client.lock().unwrap() {
                let _ = front.send_to(&buffer[..len], to);
            }
        }
    });
    (addr, seen)
}

/// Returns the client's packets of a successful handshake on the join lane.
fn handshake(node: SocketAddr) -> Vec<Vec<u8>> {
    let (addr, seen) = wiretap(node);
    runtime().block_on(async {
        let (client, _arrivals) = endpoint(&key(77), 0);
        let link = client.join(addr).await.unwrap();
        assert_eq!(link.lane(), Lane::Join);
        client.close().await;
    });
    let seen = seen.lock().unwrap();
    assert!(seen[0].len() >= 1200, "the first packet is padded");
    seen.clone()
}

/// Returns the Initial packets of `count` handshakes that no node has seen.
fn initial_packets(count: usize) -> Vec<Vec<u8>> {
    let sink = UdpSocket::bind("127.0.0.1:0").unwrap();
    sink.set_read_timeout(Some(Duration::from_secs(10)))
        .unwrap();
    let addr = sink.local_addr().unwrap();
    let collect = std::thread::spawn(move || {
        let (mut initials, mut buffer) = (std::collections::BTreeMap::new(), [0; 2048]);
        while initials.len() < count
            && let Ok(len) = sink.recv(&mut buffer)
        {
            let packet = buffer[..len].to_vec();
            // Retransmissions have the same destination connection ID.
            initials.entry(packet[6..14].to_vec()).or_insert(packet);
        }
        initials.into_values().collect::<Vec<_>>()
    });
    runtime().block_on(async {
        let (client, _arrivals) = endpoint(&key(78), 0);
        let mut dials = tokio::task::JoinSet::new();
        for n in 0..count {
            let client = client.clone();
            dials.spawn(async move { client.join(addr).await.is_ok() });
            if n % 16 == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        dials.join_all().await;
    });
    let initials = collect.join().unwrap();
    assert!(
        initials.len() > count / 2,
        "only {} handshakes started",
        initials.len()
    );
    initials
}

#[test]
fn packet_floods_do_not_disrupt_the_cluster() {
    let mut fleet = Fleet::of_three();
    let ports: Vec<SocketAddr> = fleet.hosts.iter().map(|h| h.udp).collect();
    let captured = handshake(ports[0]);
    let mut noise = Noise(1);

    fleet.withstands("30,000 random datagrams", &[], || {
        flood(&ports, 30_000, |n| noise.bytes(n % 1400));
    });
    let mut noise = Noise(2);
    fleet.withstands("10,000 random Initial packets", &[], || {
        flood(&ports, 10_000, |n| {
            initial(&mut noise, if n % 4 == 0 { 0xfade } else { 1 })
        });
    });
    // The Initial packet starts a new handshake whenever the previous one has been abandoned.
    fleet.withstands("a handshake replayed 200 times", &[(HANDSHAKE, 1)], || {
        for _ in 0..200 {
            flood(&ports[..1], captured.len(), |n| captured[n].clone());
        }
    });
    let initials = initial_packets(800);
    fleet.withstands(
        "800 handshakes started from 800 addresses",
        &[(FLOOD, 400)],
        || {
            let sockets: Vec<UdpSocket> = initials
                .iter()
                .map(|_| UdpSocket::bind("127.0.0.1:0").unwrap())
                .collect();
            for (n, (socket, packet)) in sockets.iter().zip(&initials).enumerate() {
                let _ = socket.send_to(packet, ports[0]);
                // A packet that the kernel drops is never counted.
                if n % 8 == 0 {
                    wait_until("the node reads its socket", WAIT_TIMEOUT, || {
                        unread_bytes(ports[0]) < MAX_UNREAD_BYTES
                    });
                }
            }
        },
    );
}
