//! Authentication, delivery and reconnection between endpoints on loopback.

use crate::support::*;
use hale_model::wire;
use hale_transport::{Config, Endpoint, Lane, Limits, Peer, Stream, TransportError};
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_connection_carries_requests_in_both_directions() {
    let members = roster(&[1, 2]);
    let a = start_echoing(config(1, &members));
    let b = start_echoing(config(2, &members));
    for i in 0..20u8 {
        let payload = vec![i; usize::from(i) * 9_000];
        assert_eq!(ask(&a, peer(&b), &payload).await.unwrap(), frame(&payload));
    }
    ask(&b, peer(&a), b"back").await.unwrap();
    // The reverse direction reuses the accepted connection.
    assert_eq!((a.counts().dialed, b.counts().dialed), (1, 0));
    b.ask(peer(&a), Lane::Bulk, &frame(b"snapshot"), TIMEOUT)
        .await
        .unwrap();
    assert_eq!((b.counts().dialed, b.open_connections()), (1, 2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn datagrams_arrive_with_their_sender_and_are_bounded() {
    let members = roster(&[1, 2]);
    let (a, _arrivals) = start(config(1, &members));
    let (b, mut arrivals) = start(config(2, &members));
    let largest = vec![9; hale_transport::MAX_DATAGRAM_BYTES - 1];
    a.datagram(peer(&b), 3, &largest).await.unwrap();
    let got = in_time(arrivals.datagrams.recv()).await.unwrap();
    assert_eq!(
        (got.from, got.kind, got.payload),
        (a.node(), 3, largest.clone())
    );
    let over = [largest, vec![9]].concat();
    let refused = a.datagram(peer(&b), 3, &over).await.unwrap_err();
    assert!(
        matches!(refused, TransportError::DatagramTooLarge(1151)),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_sides_reject_an_unknown_key() {
    let (a, _a) = start(config(1, &roster(&[1, 2])));
    let (outsider, _s) = start(config(9, &roster(&[1, 9])));
    // The client's handshake ends before the server rejects it, so only a request fails.
    let result = ask(&outsider, peer(&a), b"hello").await;
    assert!(result.is_err());
    until(|| a.counts().refused_keys == 1 && a.open_connections() == 0).await;
    // A server that presents another key than the dialed one is rejected.
    let wrong = Peer {
        node: key(2).node_id(),
        ..peer(&outsider)
    };
    assert!(matches!(
        a.link(wrong, Lane::Main).await,
        Err(TransportError::Unreachable { .. })
    ));
    assert_eq!(a.counts().refused_keys, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_cluster_does_not_finish_the_handshake() {
    let members = roster(&[1, 2]);
    let (a, _a) = start(config(1, &members));
    let (foreign, _f) = start(Config {
        cluster: 0xbad,
        ..config(2, &members)
    });
    assert!(foreign.link(peer(&a), Lane::Main).await.is_err());
    until(|| a.counts().refused_handshakes == 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_foreign_and_truncated_frames_are_rejected() {
    let members = roster(&[1, 2]);
    let (a, _a) = start(Config {
        limits: Limits::default(),
        ..config(1, &members)
    });
    let b = start_echoing(config(2, &members));
    let large = frame(&vec![0; (1 << 20) + 1]);
    assert!(a.ask(peer(&b), Lane::Main, &large, TIMEOUT).await.is_err());
    until(|| b.counts().frames_oversized == 1).await;
    let foreign = wire::frame(7, 0xbad, b"x").unwrap();
    let refused = a
        .ask(peer(&b), Lane::Main, &foreign, TIMEOUT)
        .await
        .unwrap_err();
    assert!(matches!(refused, TransportError::Frame(_)), "{refused}");
    let truncated = &frame(b"hello")[..20];
    assert!(
        a.ask(peer(&b), Lane::Main, truncated, TIMEOUT)
            .await
            .is_err()
    );
    // The connection remains usable.
    ask(&a, peer(&b), b"fine").await.unwrap();
    assert_eq!(a.counts().dialed, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_packets_do_not_affect_members() {
    let members = roster(&[1, 2]);
    let (a, _a) = start(config(1, &members));
    let b = start_echoing(config(2, &members));
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let mut state = 1u32;
    for len in 0..2_000 {
        let mut bytes = vec![0; len % 1400];
        for byte in &mut bytes {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            *byte = (state >> 24) as u8;
        }
        let _ = socket.send_to(&bytes, b.local_addr().unwrap());
    }
    ask(&a, peer(&b), b"still here").await.unwrap();
    assert_eq!(b.open_connections(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_is_disconnected() {
    let members = roster(&[1, 2]);
    let (a, _a) = start(config(1, &members));
    let b = start_echoing(config(2, &members));
    ask(&a, peer(&b), b"in").await.unwrap();
    members.lock().unwrap().retain(|n| *n != a.node());
    b.enforce_roster();
    assert_eq!(b.open_connections(), 0);
    until(|| a.open_connections() == 0).await;
    assert!(ask(&a, peer(&b), b"out").await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconnects_to_a_restarted_peer() {
    let members = roster(&[1, 2]);
    let (a, _a) = start(config(1, &members));
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .unwrap();
    let first = config(2, &members);
    let b = runtime.spawn(async move { start_echoing(first) });
    let at = peer(&b.await.unwrap());
    ask(&a, at, b"one").await.unwrap();
    // The peer exits without closing its connections.
    runtime.shutdown_background();
    until(|| UdpSocket::bind(at.addr).is_ok()).await;
    let _b = start_echoing(Config {
        bind: at.addr,
        ..config(2, &members)
    });
    let started = std::time::Instant::now();
    let wait = Duration::from_millis(300);
    while a.ask(at, Lane::Main, &frame(b"two"), wait).await.is_err() {
        // The idle timeout is 1 h, so only a stateless reset can end the old connection.
        assert!(started.elapsed() < TIMEOUT, "the connection was not reset");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_dial_starts_a_backoff() {
    let members = roster(&[1, 2]);
    let (a, _a) = start(Config {
        limits: Limits {
            handshake: Duration::from_millis(100),
            initial_backoff: Duration::from_secs(60),
            max_backoff: Duration::from_secs(60),
            ..Limits::default()
        },
        ..config(1, &members)
    });
    let unresponsive = UdpSocket::bind("127.0.0.1:0").unwrap();
    let at = Peer {
        node: key(2).node_id(),
        addr: unresponsive.local_addr().unwrap(),
    };
    assert!(matches!(
        a.link(at, Lane::Main).await,
        Err(TransportError::Unreachable { .. })
    ));
    assert!(matches!(
        a.link(at, Lane::Main).await,
        Err(TransportError::Pausing { .. })
    ));
    assert_eq!(a.counts().dial_failures, 1);
}

/// Returns an endpoint with a 60 s handshake timeout, and an echoing peer.
fn pair_with_long_handshake_timeout() -> (Endpoint, Endpoint) {
    let members = roster(&[1, 2]);
    let (client, _) = start(Config {
        limits: Limits {
            handshake: Duration::from_secs(60),
            ..Limits::default()
        },
        ..config(1, &members)
    });
    let peer = start_echoing(config(2, &members));
    (client, peer)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_peer_is_reached_through_its_incoming_connection() {
    let (a, b) = pair_with_long_handshake_timeout();
    let unresponsive = UdpSocket::bind("127.0.0.1:0").unwrap();
    let before = Peer {
        addr: unresponsive.local_addr().unwrap(),
        ..peer(&b)
    };
    // The error distinguishes an unsent request from a missing response.
    let result = a
        .ask(
            before,
            Lane::Main,
            &frame(b"one"),
            Duration::from_millis(100),
        )
        .await;
    assert!(
        matches!(result, Err(TransportError::Unreachable { .. })),
        "{result:?}"
    );
    assert_eq!(a.linked_at(b.node()), None);
    // The dial to the old address is still pending.
    let request = frame(b"two");
    let (result, linked) = tokio::join!(
        biased;
        a.ask(before, Lane::Main, &request, TIMEOUT),
        b.link(peer(&a), Lane::Main),
    );
    linked.unwrap();
    result.unwrap();
    assert_eq!(a.linked_at(b.node()), Some(peer(&b).addr));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dials_to_stale_addresses_do_not_block_the_current_one() {
    let (a, b) = pair_with_long_handshake_timeout();
    let unresponsive: Vec<_> = (0..6)
        .map(|_| UdpSocket::bind("127.0.0.1:0").unwrap())
        .collect();
    let dials: Vec<_> = unresponsive
        .iter()
        .map(|socket| {
            let before = Peer {
                addr: socket.local_addr().unwrap(),
                ..peer(&b)
            };
            let client = a.clone();
            tokio::spawn(async move { client.link(before, Lane::Main).await.is_ok() })
        })
        .collect();
    // Wait until every dial has sent its first packet.
    for socket in &unresponsive {
        socket.set_nonblocking(true).unwrap();
        until(|| socket.peek(&mut [0]).is_ok()).await;
    }
    ask(&a, peer(&b), b"one").await.unwrap();
    for result in dials {
        // Pending dials to stale addresses return the new connection.
        assert!(result.await.unwrap());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_connections_are_bounded() {
    let members = roster(&[1, 2, 3, 4, 5]);
    let a = start_echoing(with_connection_limit(2, config(1, &members)));
    let mut others = vec![];
    for n in 2..=5 {
        let (other, _arrivals) = start(config(n, &members));
        ask(&other, peer(&a), b"hi").await.unwrap();
        others.push((other, _arrivals));
    }
    assert!(a.open_connections() <= 2);
    assert_eq!(a.counts().evicted, 2);
    // An evicted peer reconnects automatically.
    ask(&others[0].0, peer(&a), b"again")
        .await
        .unwrap_or_default();
    ask(&others[0].0, peer(&a), b"again").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_of_plain_bytes_keeps_its_connection_busy() {
    let members = roster(&[1, 2, 3, 4]);
    let (a, _arrivals) = start(with_connection_limit(2, config(1, &members)));
    let mut others = vec![];
    for n in 2..=4 {
        others.push(start(config(n, &members)));
    }
    let mut first = a.link(peer(&others[0].0), Lane::Main).await.unwrap();
    let mut stream = first.open().await.unwrap();
    stream.send(1, b"bytes follow").await.unwrap();
    let mut theirs = others[0].1.streams.recv().await.unwrap();
    assert_eq!(theirs.id(), stream.id());
    assert_eq!(
        theirs.recv().await.unwrap().unwrap().payload(),
        b"bytes follow"
    );
    let (read, mut write) = stream.into_halves();
    let (mut their_read, mut their_write) = theirs.into_halves();
    drop(read);
    // One open half keeps the connection busy, so an idle one is evicted instead.
    for (other, _) in &others[1..] {
        a.link(peer(other), Lane::Main).await.unwrap();
    }
    assert_eq!(a.counts().evicted, 1);
    write.write_all(b"no frame at all").await.unwrap();
    drop(write);
    let mut got = vec![];
    their_read.read_to_end(&mut got).await.unwrap();
    assert_eq!(got, b"no frame at all");
    assert!(their_write.write_all(&[0; 64]).await.is_err());
    // Without open streams, the connection can be evicted.
    a.link(peer(&others[1].0), Lane::Main).await.unwrap();
    first = a.link(peer(&others[0].0), Lane::Main).await.unwrap();
    assert_eq!(a.counts().evicted, 3);
    drop(first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_join_lane_can_be_closed_and_exports_a_shared_secret() {
    let open = Arc::new(AtomicBool::new(true));
    let (flag, members) = (open.clone(), roster(&[1]));
    let mut joinable = config(1, &members);
    joinable.trust.joins = Arc::new(move || flag.load(Ordering::Relaxed));
    let (a, mut arrivals) = start(joinable);
    let (outsider, _s) = start(Config {
        cluster: 0,
        ..config(9, &roster(&[]))
    });
    let link = outsider.join(a.local_addr().unwrap()).await.unwrap();
    assert_eq!(link.peer(), a.node());
    let mut stream = link.open().await.unwrap();
    stream.send(1, b"token").await.unwrap();
    let theirs: Stream = in_time(arrivals.streams.recv()).await.unwrap();
    assert_eq!(
        (theirs.lane(), theirs.peer()),
        (Lane::Join, outsider.node())
    );
    assert_eq!(
        theirs.link().export(b"join").unwrap(),
        link.export(b"join").unwrap()
    );
    assert_ne!(
        link.export(b"join").unwrap(),
        link.export(b"other").unwrap()
    );
    // A joining node may receive a whole ledger, far above its own sending limit.
    let mut theirs = theirs;
    let ledger = vec![7; 900 << 10];
    let (sent, received) = tokio::join!(theirs.send(2, &ledger), stream.recv());
    sent.unwrap();
    assert_eq!(received.unwrap().unwrap().payload(), ledger);
    // The main lane still rejects unknown keys.
    let (impostor, _i) = start(config(8, &roster(&[1, 8])));
    assert!(ask(&impostor, peer(&a), b"x").await.is_err());
    open.store(false, Ordering::Relaxed);
    let (late, _l) = start(config(7, &roster(&[])));
    let rejected = async {
        late.join(a.local_addr().unwrap())
            .await?
            .open()
            .await?
            .recv()
            .await
    };
    assert!(in_time(rejected).await.is_err());
}

#[tokio::test]
async fn closing_frees_the_port_before_the_endpoint_is_dropped() {
    let members = roster(&[1, 2]);
    let (a, _arrivals) = start(config(1, &members));
    let b = start_echoing(config(2, &members));
    a.link(peer(&b), Lane::Main).await.unwrap();
    let port = a.local_addr().unwrap();
    a.close().await;
    until(|| UdpSocket::bind(port).is_ok()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_works_while_the_threads_that_dialed_it_do_not_run() {
    let members = roster(&[1, 2]);
    let a = start_echoing(config(1, &members));
    let b = start_echoing(config(2, &members));
    let (from, to) = (a.clone(), peer(&b));
    let starved = tokio::task::spawn_blocking(move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().unwrap();
        runtime.block_on(ask(&from, to, b"diagnosis")).unwrap();
        runtime
    });
    let starved = starved.await.unwrap();
    let response = ask(&a, to, b"heartbeat").await;
    starved.shutdown_background();
    assert_eq!(response.unwrap(), frame(b"heartbeat"));
    assert_eq!(a.counts().dialed, 1);
}
