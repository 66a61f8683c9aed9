//! Attacks by TLS peers whose key is not on the roster, with and without a join token.

use super::fleet::Fleet;
use super::forged::{HELLO, RESPONSE_TIMEOUT, endpoint, exchange, hello, join, key};
use super::{HANDSHAKE, JOIN, KEY, MALFORMED, OVERSIZED, runtime};
use hale_membership::join::{Answer, EXPORT_LABEL, JoinToken, Rejection};
use hale_model::wire;
use hale_transport::{Lane, Link, Peer};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// Sends requests on the members' lanes, and returns whether any got a response.
async fn try_member_lanes(cluster: u64, peer: Peer) -> bool {
    let mut answered = false;
    for n in 0..10 {
        let (outsider, _arrivals) = endpoint(&key(100 + n), cluster);
        for lane in [Lane::Main, Lane::Bulk] {
            let frame = wire::frame(hale_consensus::REQUEST, cluster, &[7]).unwrap();
            let reply = outsider.ask(peer, lane, &frame, RESPONSE_TIMEOUT).await;
            answered |= reply.is_ok();
        }
    }
    answered
}

#[test]
fn unknown_keys_fail_the_handshake_while_no_token_exists() {
    let mut fleet = Fleet::of_one();
    let (cluster, node, addr) = (fleet.cluster_id(), fleet.nodes()[0], fleet.hosts[0].udp);
    let peer = Peer { node, addr };
    fleet.withstands("unknown keys, no token", &[(KEY, 20)], || {
        assert!(!runtime().block_on(try_member_lanes(cluster, peer)));
    });
    fleet.withstands("the join lane, no token", &[(KEY, 1)], || {
        let joined = runtime().block_on(async {
            let (outsider, _arrivals) = endpoint(&key(9), 0);
            match outsider.join(addr).await {
                Ok(link) => exchange(&link, HELLO, b"let me in").await.is_some(),
                Err(_) => false,
            }
        });
        assert!(!joined);
    });
}

fn rejected(response: Option<Answer>) -> Rejection {
    match response {
        Some(Answer::Rejected(why)) => why,
        other => panic!("not rejected: {other:?}"),
    }
}

async fn connect(n: u8, at: SocketAddr) -> (Link, Box<dyn std::any::Any + Send>) {
    let (endpoint, arrivals) = endpoint(&key(n), 0);
    let link = endpoint.join(at).await.unwrap();
    (link, Box::new((endpoint, arrivals)))
}

/// Sends hellos that are malformed or lack a valid proof.
async fn send_invalid_hellos(at: SocketAddr, token: &str) {
    let valid: JoinToken = token.parse().unwrap();
    let (link, _kept) = connect(50, at).await;
    let own = link.export(EXPORT_LABEL).unwrap();
    let wrong = JoinToken::new(valid.id.clone(), [7; 32]);
    let why = rejected(exchange(&link, HELLO, &hello(&wrong, "x", &own)).await);
    assert!(matches!(why, Rejection::WrongSecret(_)), "{why}");
    let unknown = JoinToken::new("tok_nosuch", [7; 32]);
    let why = rejected(exchange(&link, HELLO, &hello(&unknown, "x", &own)).await);
    assert!(matches!(why, Rejection::UnknownToken(_)), "{why}");
    // Replays a hello on another connection, as an eavesdropper or a malicious seed could.
    let (other, _kept) = connect(51, at).await;
    let replayed = hello(&valid, "x", &own);
    let why = rejected(exchange(&other, HELLO, &replayed).await);
    assert!(matches!(why, Rejection::WrongSecret(_)), "{why}");
    for bytes in [&[][..], &[0xff; 300], &replayed[..replayed.len() - 1]] {
        let (link, _kept) = connect(52, at).await;
        let why = rejected(exchange(&link, HELLO, bytes).await);
        assert!(matches!(why, Rejection::Refused(_)), "{why}");
    }
    let (link, _kept) = connect(53, at).await;
    assert!(exchange(&link, 0x31, b"not a hello").await.is_none());
}

/// Sends an oversized frame, and bytes that are not a frame.
async fn send_invalid_frames(at: SocketAddr) {
    let (link, _kept) = connect(60, at).await;
    let mut large = wire::frame(HELLO, 0, b"").unwrap();
    large[14..18].copy_from_slice(&(16u32 << 20).to_be_bytes());
    for bytes in [&large[..], b"GET / HTTP/1.1\r\nhost: x\r\n\r\n"] {
        let (_read, mut write) = link.open().await.unwrap().into_halves();
        let _ = write.write_all(bytes).await;
        let _ = write.shutdown().await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Sends many hellos slowly and never completes them, while a host with a token joins.
async fn send_slow_hellos(at: SocketAddr, token: &str) {
    let mut kept = vec![];
    let mut writes = vec![];
    for n in 0..40 {
        let (link, keep) = connect(150 + n, at).await;
        for _ in 0..3 {
            let Ok(stream) = link.open().await else { break };
            let (read, mut write) = stream.into_halves();
            let mut header = wire::frame(HELLO, 0, &[0; 1]).unwrap();
            header[14..18].copy_from_slice(&(60u32 << 10).to_be_bytes());
            let _ = write.write_all(&header).await;
            writes.push((read, write));
        }
        kept.push((link, keep));
    }
    let slow = tokio::spawn(async move {
        for _ in 0..70 {
            for (_, write) in &mut writes {
                let _ = write.write_all(&[0; 400]).await;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
    let welcome = join(at, token, "punctual", &key(42)).await;
    assert_ne!(welcome.cluster, 0);
    slow.await.unwrap();
}

#[test]
fn unknown_keys_are_admitted_only_with_a_valid_token() {
    let mut fleet = Fleet::of_three();
    let (cluster, token, at) = (fleet.cluster_id(), fleet.token(), fleet.hosts[1].udp);
    let peer = Peer {
        node: fleet.nodes()[1],
        addr: at,
    };
    let runtime = runtime();
    fleet.withstands("unknown keys on the lanes of members", &[(KEY, 20)], || {
        assert!(!runtime.block_on(try_member_lanes(cluster, peer)));
    });
    fleet.withstands("another cluster's lanes", &[(HANDSHAKE, 20)], || {
        assert!(!runtime.block_on(try_member_lanes(cluster ^ 1, peer)));
    });
    fleet.withstands("hellos without the right proof", &[(JOIN, 7)], || {
        runtime.block_on(send_invalid_hellos(at, &token));
    });
    fleet.withstands(
        "invalid frames on the join lane",
        &[(OVERSIZED, 1), (MALFORMED, 1), (JOIN, 2)],
        || {
            runtime.block_on(send_invalid_frames(at));
        },
    );
    fleet.withstands("120 hellos that never end", &[(JOIN, 60)], || {
        runtime.block_on(send_slow_hellos(at, &token));
    });
}
