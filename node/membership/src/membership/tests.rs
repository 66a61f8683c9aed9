//! Tests a node's handling of forged gossip.

mod fleet;

use super::exchange::FullState;
use super::*;
use foca::{Header, Message};
use hale_model::{HostName, wire};

/// The time on every node, in Unix milliseconds (2026).
const NOW_MS: u64 = 1_780_000_000_000;

fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n; 32])
}

fn addr(n: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, n], 7118))
}

fn other_addr() -> SocketAddr {
    addr(99)
}

fn id(n: u8) -> Id {
    Id::sign(addr(n), NOW_MS, &key(n))
}

fn profile() -> Profile {
    Profile {
        host: HostName::new("db-1").unwrap(),
        zone: String::new(),
        version: "1.0.0".into(),
        http: None,
        tags: [].into(),
        chain: None,
    }
}

/// Creates a node with a roster of 10.
fn node(n: u8) -> Membership {
    let settings = Settings {
        key: key(n),
        addr: addr(n),
        started_ms: NOW_MS,
        seed: u64::from(n),
        admit: Arc::new(|node| (1..=10).any(|n| key(n).node_id() == *node)),
        tuning: Tuning::default(),
    };
    Membership::new(settings, &profile()).unwrap()
}

fn full_state(ids: &[Id]) -> Event {
    let input = FullState {
        members: ids.iter().map(|id| foca::Member::alive(*id)).collect(),
        profiles: vec![],
    };
    Event::Everything(wire::encode(&input).unwrap())
}

/// Builds a packet from node 2 to node 1.
fn packet(message: Message<Id>, members: &[Id]) -> Event {
    use bytes::BufMut;
    use foca::Codec;
    let header = Header {
        src: id(2),
        src_incarnation: 0,
        dst: id(1),
        message,
    };
    let mut bytes = vec![];
    WireCodec.encode_header(&header, &mut bytes).unwrap();
    bytes.put_u16(members.len() as u16);
    for member in members {
        let member = foca::Member::alive(*member);
        WireCodec.encode_member(&member, &mut bytes).unwrap();
    }
    Event::Packet {
        from: key(2).node_id(),
        bytes,
    }
}

fn addr_of(member: &Membership, n: u8) -> Option<SocketAddr> {
    let node = key(n).node_id();
    let members = member.members();
    let found = members.iter().find(|m| m.contact.node == node);
    found.map(|m| m.contact.addr)
}

/// Returns identities of node 3 with a forged address or incarnation.
fn forgeries() -> Vec<Id> {
    let incarnations = [
        0,
        1,
        NOW_MS - 1,
        NOW_MS,
        NOW_MS + 1,
        NOW_MS + 1_000,
        u64::MAX,
    ];
    let moved = incarnations.map(|incarnation| {
        let mut moved = id(3);
        moved.contact.addr = other_addr();
        moved.incarnation = incarnation;
        moved
    });
    let own_key = incarnations.map(|incarnation| {
        let mut other = Id::sign(other_addr(), incarnation, &key(2));
        other.contact.node = key(3).node_id();
        other
    });
    let later = incarnations.map(|incarnation| {
        let mut later = id(3);
        later.incarnation = incarnation;
        later
    });
    let all = moved.into_iter().chain(own_key).chain(later);
    all.filter(|forgery| *forgery != id(3)).collect()
}

fn events(forgery: Id) -> [Event; 5] {
    let probe_number = 0;
    [
        full_state(&[forgery, id(4)]),
        packet(Message::Gossip, &[forgery, id(4)]),
        packet(Message::Feed, &[id(4), forgery]),
        packet(
            Message::PingReq {
                target: forgery,
                probe_number,
            },
            &[],
        ),
        packet(
            Message::IndirectAck {
                target: forgery,
                probe_number,
            },
            &[],
        ),
    ]
}

#[test]
fn forged_addresses_and_incarnations_are_rejected() {
    for knows in [true, false] {
        for forgery in forgeries() {
            for event in events(forgery) {
                let mut member = node(1);
                let known: &[Id] = if knows { &[id(2), id(3)] } else { &[id(2)] };
                member.on(Duration::ZERO, full_state(known));
                let input = format!("{event:?}");
                for effect in member.on(Duration::from_millis(1), event) {
                    let dials = match effect {
                        Effect::Send { to, .. } | Effect::Up(to) | Effect::Down(to) => to.addr,
                        _ => continue,
                    };
                    assert_ne!(dials, other_addr(), "{input}");
                }
                assert_eq!(
                    addr_of(&member, 3),
                    knows.then(|| addr(3)),
                    "{forgery:?} by {input}"
                );
                let alive = member.foca.iter_members().find(|m| m.id() == &id(3));
                assert_eq!(alive.is_some(), knows, "{forgery:?} by {input}");
                // Superseded identities are dropped without verification.
                let is_superseded = knows && id(3).is_after(&forgery);
                let refused = member.counts().refused_identities;
                assert!(
                    is_superseded || refused == 1,
                    "{forgery:?} by {input}: {refused}"
                );
            }
        }
    }
}

#[test]
fn a_relayed_signed_identity_is_accepted() {
    let moved = Id::sign(other_addr(), NOW_MS + 1, &key(3));
    for event in [
        full_state(&[moved]),
        packet(Message::Gossip, &[moved]),
        packet(Message::Feed, &[moved]),
    ] {
        let mut member = node(1);
        member.on(Duration::ZERO, full_state(&[id(2), id(3)]));
        member.on(Duration::from_millis(1), event);
        assert_eq!(addr_of(&member, 3), Some(other_addr()));
        assert_eq!(member.counts().refused_identities, 0);
        // The earlier identity does not replace it.
        member.on(Duration::from_millis(2), packet(Message::Gossip, &[id(3)]));
        assert_eq!(addr_of(&member, 3), Some(other_addr()));
        assert_eq!(member.counts().refused_packets, 0);
    }
}

#[test]
fn a_far_future_incarnation_is_dropped_without_affecting_others() {
    let mut member = node(1);
    let last = Id::sign(addr(3), u64::MAX, &key(3));
    member.on(Duration::ZERO, full_state(&[last, id(4)]));
    assert_eq!(
        (addr_of(&member, 3), addr_of(&member, 4)),
        (None, Some(addr(4)))
    );
    assert_eq!(member.counts().refused_identities, 1);
    // The node is accepted once its clock is corrected.
    member.on(Duration::from_millis(1), full_state(&[id(3)]));
    assert_eq!(addr_of(&member, 3), Some(addr(3)));
}

#[test]
fn a_node_supersedes_its_own_later_incarnation() {
    let mut member = node(1);
    let later = Id::sign(addr(1), NOW_MS + 3_600_000, &key(1));
    let effects = member.on(Duration::ZERO, full_state(&[id(2), later]));
    let incarnation = later.incarnation + 1;
    assert!(effects.contains(&Effect::Rejoined { incarnation }));
    assert!(member.foca.identity().is_authentic() && member.foca.identity().is_after(&later));
    // A forged report does not start an incarnation.
    let mut forged = *member.foca.identity();
    forged.incarnation += 1;
    let effects = member.on(Duration::from_millis(1), full_state(&[id(2), forged]));
    assert_eq!(effects, []);
    assert_eq!(member.foca.identity().incarnation, incarnation);
    assert_eq!(member.counts().refused_identities, 1);
}

#[test]
fn three_identities_and_the_largest_profile_fit_a_packet() {
    use foca::Codec;
    let v6 = "[2001:db8:ffff:ffff:ffff:ffff:ffff:ffff]:65535"
        .parse()
        .unwrap();
    let largest = Id::sign(v6, u64::MAX, &key(1));
    let header = Header {
        src: largest,
        src_incarnation: u16::MAX,
        dst: largest,
        message: Message::ForwardedAck {
            origin: largest,
            probe_number: u8::MAX,
        },
    };
    let mut bytes = vec![];
    WireCodec.encode_header(&header, &mut bytes).unwrap();
    let (count, length) = (2, 2);
    let total = bytes.len() + count + length + crate::MAX_PROFILE_BYTES;
    assert!(total <= MAX_PACKET_BYTES, "{total}");
}

#[test]
fn only_a_node_that_has_just_started_repeats_its_exchange_within_seconds() {
    let exchanges =
        |effects: Vec<Effect>| effects.iter().any(|e| matches!(e, Effect::Exchange { .. }));
    for (uptime, repeats) in [(0, true), (100, false)] {
        let (mut node, now) = (node(1), Duration::from_secs(uptime));
        assert!(exchanges(node.on(now, full_state(&[id(2), id(3)]))));
        let later = node.on(now + Duration::from_secs(4), Event::Tick);
        assert_eq!(exchanges(later), repeats);
    }
}
