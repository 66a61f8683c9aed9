//! Attacks by a malicious member. Its key is on the roster, but it is not a voter.

use super::fleet::{Fleet, host};
use super::forged::{Attacker, EXCHANGE, RESPONSE_TIMEOUT, Reply, Request, join, key};
use super::{
    FOREIGN, IDENTITIES, LEDGER, MALFORMED, MEMBERS, OVERSIZED, PACKETS, PROFILES, SESSIONS,
    UNKNOWN, VERSION, runtime,
};
use hale_harness::{WAIT_TIMEOUT, wait_until};
use hale_membership::{Contact, Effect, Event, Membership, Profile, Settings, Tuning};
use hale_model::ledger::{Acquire, Answer, Command, Disposition, EntryKind, Scope, Signed};
use hale_model::{
    Digest, ExecutionId, Fence, Keypair, NodeId, OutcomeStatus, PlaybookName, Signature, canonical,
    wire,
};
use hale_transport::{Lane, Peer};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::runtime::Runtime;

/// Returns the RPCs that only a leader or a candidate may send, in the name of node `by`.
fn raft_requests(by: u64, term: u64) -> Vec<Request> {
    let (me, end) = ((term, by), Some(((term, by), 1 << 40)));
    let meta = (None, (None, vec![], vec![]), "forged".to_owned());
    vec![
        Request::Vote((me, false), end),
        Request::Vote((me, false), None),
        Request::Append((me, true), None, vec![], end),
        Request::Append((me, false), end, vec![], end),
        Request::Snapshot((me, true), meta, 0, vec![7; 1 << 16], true),
    ]
}

async fn forge_raft_rpcs(attacker: &Attacker, term: u64) {
    for peer in &attacker.peers {
        for by in [
            attacker.node(),
            attacker.peers[0].node,
            attacker.peers[1].node,
        ] {
            for term in [term, term + 1, term + 1000, u64::MAX] {
                for request in raft_requests(by.raft_id(), term) {
                    let reply = attacker.call(*peer, &request).await;
                    assert!(matches!(reply, Some(Reply::Unable(_)) | None), "{reply:?}");
                }
            }
        }
        attacker.call(*peer, &Request::TakeOver).await;
    }
}

fn signed(kind: EntryKind, body: serde_json::Value, key: &Keypair) -> Signed {
    Signed::new(kind, canonical::to_bytes(&body).unwrap(), key)
}

/// Returns commands that only another node may propose.
fn unauthorized_commands(attacker: &Keypair, victim: NodeId) -> Vec<Command> {
    let mut intent = signed(
        EntryKind::Intent,
        serde_json::json!({ "what": "forged" }),
        attacker,
    );
    let outsider = key(200).node_id();
    let enrolment = signed(
        EntryKind::Enrolment,
        serde_json::json!({ "node": outsider }),
        attacker,
    );
    let acquire = |entry: &Signed| {
        Command::Acquire(Acquire {
            scope: Scope::Custom("forged".into()),
            holder: victim,
            ttl_ms: 60_000,
            execution: ExecutionId::new("exe_forged").unwrap(),
            plan_digest: Digest::of(b"plan"),
            playbook: PlaybookName::new("restart").unwrap(),
            service: None,
            approval: None,
            entry: entry.clone(),
        })
    };
    let own_entry = acquire(&intent);
    intent.signer = victim;
    vec![
        own_entry,
        acquire(&intent),
        Command::Expire {
            fence: Fence(1),
            generation: 0,
        },
        Command::Renew {
            fence: Fence(1),
            holder: victim,
            ttl_ms: 60_000,
        },
        Command::Services {
            node: victim,
            services: vec![],
        },
        Command::Rules { version: u32::MAX },
        Command::Enrol {
            node: outsider,
            host: host("forged"),
            entry: enrolment,
        },
        Command::Append {
            entry: Signed {
                signer: victim,
                ..signed(
                    EntryKind::Record,
                    serde_json::json!({ "what": "forged" }),
                    attacker,
                )
            },
        },
    ]
}

/// Returns commands that the attacker may propose, but that the ledger must refuse.
fn invalid_commands(attacker: &Keypair) -> Vec<Command> {
    let record = || {
        signed(
            EntryKind::Record,
            serde_json::json!({ "what": "forged" }),
            attacker,
        )
    };
    let wrong = Signed {
        signature: Signature::from_bytes([7; 64]),
        ..record()
    };
    let mut enrolment = signed(
        EntryKind::Enrolment,
        serde_json::json!({ "node": key(200).node_id() }),
        attacker,
    );
    enrolment.kind = EntryKind::Record;
    vec![
        Command::Append { entry: wrong },
        Command::Append { entry: enrolment },
        Command::Close {
            fence: Fence(1),
            holder: attacker.node_id(),
            disposition: Disposition::Done,
            outcome: OutcomeStatus::Success,
            entry: record(),
        },
        Command::Admit {
            token: hale_model::TokenId::new("tok_nosuch").unwrap(),
            node: key(200).node_id(),
            host: host("forged"),
            entry: signed(
                EntryKind::Enrolment,
                serde_json::json!({ "node": key(200).node_id() }),
                attacker,
            ),
        },
    ]
}

async fn forge_commands(attacker: &Attacker) {
    let victim = attacker.peers[1].node;
    let (forbidden, invalid_commands) = (
        unauthorized_commands(&attacker.key, victim),
        invalid_commands(&attacker.key),
    );
    let mut refused = 0;
    for peer in &attacker.peers {
        for commands in [forbidden.clone(), invalid_commands.clone()] {
            let count = commands.len();
            match attacker.call(*peer, &Request::Propose(commands)).await {
                Some(Reply::Proposed(answers)) => {
                    let is_refused = |a: &&Answer| matches!(a, Answer::Refused(_));
                    assert_eq!(
                        answers.iter().filter(is_refused).count(),
                        count,
                        "{answers:?}"
                    );
                    refused += count;
                }
                Some(Reply::NotLeader) => {}
                other => panic!("{other:?}"),
            }
        }
    }
    assert!(
        refused >= forbidden.len() + invalid_commands.len(),
        "only {refused} were refused"
    );
}

/// Forwards API requests that are malformed, forbidden or would have to be forwarded again.
async fn forward_invalid_requests(attacker: &Attacker) {
    let [a, b, _] = attacker.peers[..] else {
        panic!("three peers")
    };
    for peer in [a, b] {
        let status = attacker
            .api(peer, "GET", "/v1/hosts/host-2/telemetry")
            .await;
        assert_eq!(status, Some(404), "the request was forwarded again");
        for (method, path) in [
            ("POST", "/v1/leave"),
            ("POST", "/v1/tokens"),
            ("POST", "/v1/freeze"),
            ("POST", "/v1/members/host-2/remove"),
            ("POST", "/v1/playbooks/x/../../freeze/run"),
        ] {
            let status = attacker.api(peer, method, path).await;
            assert!(
                status.is_some_and(|s| (400..500).contains(&s)),
                "{path}: {status:?}"
            );
        }
        let long = format!("/{}", "x".repeat(100_000));
        for path in [
            "",
            "//",
            "/../../etc/passwd",
            "/v1/%00%ff",
            "no slash",
            "/v1/hosts/\r\nx: y",
            &long,
        ] {
            let status = attacker.api(peer, "GET", path).await;
            assert!(
                status.is_none_or(|s| (400..500).contains(&s)),
                "{path}: {status:?}"
            );
        }
        for method in ["", "BREW", "GET /", "\0"] {
            let status = attacker.api(peer, method, "/v1/status").await;
            assert!(
                status.is_none_or(|s| (400..500).contains(&s)),
                "{method}: {status:?}"
            );
        }
    }
}

async fn send_invalid_frames(attacker: &Attacker) {
    let valid = attacker.frame(hale_consensus::REQUEST, &[7; 8]);
    let changed = |at: usize, to: &[u8]| {
        let mut bytes = valid.clone();
        bytes[at..at + to.len()].copy_from_slice(to);
        bytes
    };
    let frames = [
        changed(14, &(64u32 << 20).to_be_bytes()),
        changed(4, &[9]),
        changed(6, &(attacker.cluster ^ 1).to_be_bytes()),
        changed(0, b"HALE"),
        valid[..valid.len() - 3].to_vec(),
        attacker.frame(0x7f, b"unknown"),
        attacker.frame(hale_consensus::REQUEST, &[0xff; 4096]),
    ];
    for peer in &attacker.peers {
        for lane in [Lane::Main, Lane::Bulk] {
            for frame in &frames {
                attacker.write(*peer, lane, frame).await;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }
}

/// Opens as many streams as allowed, each with a 16 MiB frame that is never completed.
async fn hold_streams_open(attacker: &Attacker) {
    let mut header = wire::frame(EXCHANGE, attacker.cluster, &[0; 1]).unwrap();
    header[14..18].copy_from_slice(&(16u32 << 20).to_be_bytes());
    let mut tasks = vec![];
    for peer in &attacker.peers {
        for lane in [Lane::Main, Lane::Bulk] {
            let link = attacker.endpoint.link(*peer, lane).await.unwrap();
            while tasks.len() < 2000
                && let Ok(Ok(stream)) =
                    tokio::time::timeout(Duration::from_millis(200), link.open()).await
            {
                let (read, mut write) = stream.into_halves();
                let header = header.clone();
                tasks.push(tokio::spawn(async move {
                    let _ = write.write_all(&header).await;
                    let flood = async {
                        for _ in 0..250 {
                            if write.write_all(&[7; 64 << 10]).await.is_err() {
                                break;
                            }
                        }
                        std::future::pending::<()>().await;
                    };
                    let _ = tokio::time::timeout(Duration::from_secs(8), flood).await;
                    drop(read);
                }));
            }
        }
    }
    assert!(tasks.len() > 100, "only {} streams", tasks.len());
    for task in tasks {
        task.await.unwrap();
    }
}

fn gossiper(key: &Keypair, peer: Peer) -> Membership {
    let profile = Profile {
        host: host("liar"),
        zone: String::new(),
        version: "0".into(),
        http: None,
        tags: [].into(),
        chain: None,
    };
    let settings = Settings {
        key: key.clone(),
        addr: peer.addr,
        started_ms: super::forged::now_ms() as u64,
        seed: 7,
        admit: Arc::new(|_| true),
        tuning: Tuning::default(),
    };
    Membership::new(settings, &profile).unwrap()
}

fn packets(effects: Vec<Effect>) -> Vec<(Contact, Vec<u8>)> {
    let sent = |e| match e {
        Effect::Send { to, bytes } => Some((to, bytes)),
        _ => None,
    };
    effects.into_iter().filter_map(sent).collect()
}

/// Sends gossip in another node's name, gossip about non-members, and malformed gossip.
async fn forge_gossip(attacker: &Attacker, target: Peer) {
    let contact = |p: Peer| Contact {
        node: p.node,
        addr: p.addr,
    };
    let here = Peer {
        node: attacker.node(),
        addr: attacker.endpoint.local_addr().unwrap(),
    };
    let send = async |bytes: &[u8]| {
        attacker
            .endpoint
            .datagram(target, 0x01, bytes)
            .await
            .unwrap();
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    // The attacker relays the packets of a non-member.
    let mut other = gossiper(&key(201), here);
    for (_, bytes) in packets(other.on(Duration::ZERO, Event::Join(vec![contact(target)]))) {
        send(&bytes).await;
    }
    for n in 0..50usize {
        send(&vec![n as u8; n * 20]).await;
    }
    // The attacker's own gossip lists the non-member as a member.
    let mut own = gossiper(&attacker.key, here);
    let foreign = other.everything().unwrap();
    own.on(Duration::ZERO, Event::Everything(foreign.clone()));
    let mut sent = packets(own.on(Duration::ZERO, Event::Join(vec![contact(target)])));
    for second in 1..20 {
        sent.extend(packets(
            own.on(Duration::from_millis(second * 300), Event::Tick),
        ));
    }
    for (to, bytes) in sent {
        if to.node == target.node {
            send(&bytes).await;
        }
    }
    // Full state exchanges: with a non-member, with a bad signature, 16 MiB of garbage, and empty.
    let mut wrong = own.everything().unwrap();
    let last = wrong.len() - 1;
    wrong[last] ^= 1;
    for everything in [foreign, wrong, vec![0xff; (16 << 20) - 64], vec![]] {
        let frame = attacker.frame(EXCHANGE, &everything);
        let _ = attacker
            .endpoint
            .ask(target, Lane::Main, &frame, RESPONSE_TIMEOUT)
            .await;
    }
}

/// Announces a later incarnation of `victim` at another address, by putting its ID into a state
/// that the attacker signed for itself.
async fn forge_address(attacker: &Attacker, target: Peer, victim: Peer) {
    let elsewhere = Peer {
        node: attacker.node(),
        addr: "127.0.0.1:9".parse().unwrap(),
    };
    let own = gossiper(&attacker.key, elsewhere).everything().unwrap();
    let (from, to) = (*attacker.node().as_bytes(), *victim.node.as_bytes());
    let mut moved = own.clone();
    for at in 0..own.len() - from.len() {
        if own[at..].starts_with(&from) {
            moved[at..at + to.len()].copy_from_slice(&to);
        }
    }
    assert_ne!(moved, own);
    for _ in 0..20 {
        let frame = attacker.frame(EXCHANGE, &moved);
        let _ = attacker
            .endpoint
            .ask(target, Lane::Main, &frame, RESPONSE_TIMEOUT)
            .await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Repeatedly announces that the victims are down.
async fn declare_down(attacker: &Attacker, target: Peer, victims: &[Peer]) {
    let here = Peer {
        node: attacker.node(),
        addr: attacker.endpoint.local_addr().unwrap(),
    };
    for n in 0..20u64 {
        let mut own = gossiper(&attacker.key, here);
        let (frame, timeout) = (
            attacker.frame(EXCHANGE, &own.everything().unwrap()),
            RESPONSE_TIMEOUT,
        );
        let response = attacker
            .endpoint
            .ask(target, Lane::Main, &frame, timeout)
            .await;
        let known = response
            .ok()
            .map(|a| a[wire::FRAME_HEADER_BYTES..].to_vec());
        let at = Duration::from_millis(n);
        own.on(at, Event::Everything(known.unwrap_or_default()));
        for victim in victims {
            own.on(at, Event::Evict(victim.node));
        }
        let frame = attacker.frame(EXCHANGE, &own.everything().unwrap());
        let _ = attacker
            .endpoint
            .ask(target, Lane::Main, &frame, timeout)
            .await;
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Sends 1,000 concurrent requests and waits until each has a reply or has timed out.
async fn flood(attacker: &Arc<Attacker>, request: impl Fn(u64) -> Request) {
    let mut calls = tokio::task::JoinSet::new();
    for n in 0..1000 {
        let (attacker, request) = (Arc::clone(attacker), request(n));
        calls.spawn(async move {
            let peer = attacker.peers[n as usize % attacker.peers.len()];
            attacker.call(peer, &request).await;
        });
    }
    calls.join_all().await;
}

/// Opens gateway sessions that start with garbage.
async fn open_malformed_sessions(attacker: &Attacker) {
    for n in 0..30u8 {
        for peer in &attacker.peers {
            let mut bytes = attacker.frame(b'?', b"");
            bytes.extend([0, 0, 0, 0, 0, 0, 0, 40]);
            bytes.extend([n; 40]);
            attacker.write(*peer, Lane::Main, &bytes).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

/// Waits until every node replies to `request`.
fn wait_for_replies(runtime: &Runtime, attacker: &Attacker, request: &Request) {
    for peer in &attacker.peers {
        wait_until("the node replies to the attacker", WAIT_TIMEOUT, || {
            runtime.block_on(attacker.call(*peer, request)).is_some()
        });
    }
}

/// Joins an attacker to 3 voters and runs `attacks`. The audit log must grow, but by no forged entry.
fn with_attacker(attacks: impl FnOnce(&mut Fleet, &Runtime, &Arc<Attacker>)) {
    let mut fleet = Fleet::of_three();
    let (cluster, token, nodes) = (fleet.cluster_id(), fleet.token(), fleet.nodes());
    let addrs = fleet.hosts.iter().map(|h| h.udp);
    let peers: Vec<Peer> = nodes
        .iter()
        .zip(addrs)
        .map(|(node, addr)| Peer { node: *node, addr })
        .collect();
    let runtime = runtime();
    let mallory = key(66);
    let welcome = runtime.block_on(join(peers[0].addr, &token, "mallory", &mallory));
    assert_eq!(welcome.cluster, cluster);
    let attacker = runtime.block_on(async { Arc::new(Attacker::new(mallory, cluster, peers)) });
    wait_for_replies(&runtime, &attacker, &Request::Entries(0, 1));
    let before = fleet.chain().len();
    attacks(&mut fleet, &runtime, &attacker);
    let chain = fleet.chain();
    let forged = chain.iter().find(|e| e.to_string().contains("forged"));
    assert!(forged.is_none(), "{forged:?}");
    assert!(chain.len() > before, "{} after {before}", chain.len());
}

#[test]
fn forged_messages_are_refused() {
    with_attacker(|fleet, runtime, attacker| {
        let peers = &attacker.peers;
        let term = fleet.term();
        fleet.withstands(
            "Raft RPCs in its own and other nodes' names",
            &[(LEDGER, 180)],
            || {
                runtime.block_on(forge_raft_rpcs(attacker, term));
            },
        );
        assert!(fleet.term() < term + 100, "a term was taken over");
        fleet.withstands("unauthorized and invalid commands", &[(LEDGER, 8)], || {
            runtime.block_on(forge_commands(attacker));
        });
        fleet.withstands("forwarding loops and invalid paths", &[], || {
            runtime.block_on(forward_invalid_requests(attacker));
        });
        let frames = [
            (OVERSIZED, 6),
            (VERSION, 6),
            (FOREIGN, 6),
            (MALFORMED, 12),
            (UNKNOWN, 6),
        ];
        fleet.withstands("invalid frames", &frames, || {
            runtime.block_on(send_invalid_frames(attacker));
        });
        let gossip = [(PACKETS, 50), (MEMBERS, 1), (PROFILES, 1)];
        fleet.withstands("forged gossip", &gossip, || {
            runtime.block_on(forge_gossip(attacker, peers[1]));
        });
        fleet.withstands("gossip with a forged address", &[(IDENTITIES, 10)], || {
            runtime.block_on(forge_address(attacker, peers[1], peers[0]));
        });
        fleet.withstands("gossip that the others are down", &[], || {
            runtime.block_on(declare_down(attacker, peers[1], &[peers[0], peers[2]]));
        });
    });
}

#[test]
fn open_streams_and_state_requests_do_not_exhaust_a_node() {
    with_attacker(|fleet, runtime, attacker| {
        fleet.withstands("unfinished streams on all lanes", &[], || {
            runtime.block_on(hold_streams_open(attacker));
        });
        fleet.withstands("1,000 requests for the whole state", &[(LEDGER, 1)], || {
            runtime.block_on(flood(attacker, |_| Request::Follow(0, 3000)));
        });
    });
}

#[test]
fn invalid_ranges_get_a_reply_and_malformed_sessions_are_refused() {
    with_attacker(|fleet, runtime, attacker| {
        fleet.withstands("1,000 requests for invalid ranges", &[], || {
            let ranges = [
                (0, u64::MAX),
                (u64::MAX, 0),
                (u64::MAX - 1, u64::MAX),
                (7, 7),
            ];
            runtime.block_on(flood(attacker, |n| {
                let (from, to) = ranges[n as usize % 4];
                Request::Entries(from, to)
            }));
            for (from, to) in ranges {
                wait_for_replies(runtime, attacker, &Request::Entries(from, to));
            }
        });
        fleet.withstands("malformed gateway sessions", &[(SESSIONS, 30)], || {
            runtime.block_on(open_malformed_sessions(attacker));
        });
    });
}
