//! Voter preferences and ephemeral hosts.

use super::*;
use hale_model::ledger::{Participation, VoterPreference};

fn state(node: NodeId, expire_after_ms: u64) -> Command {
    let participation = Participation {
        voter: Some(VoterPreference::Never),
        expire_after_ms: Some(expire_after_ms),
    };
    Command::Participation {
        node,
        participation,
    }
}

pub(super) fn ephemeral(node: NodeId) -> Command {
    state(node, 60_000)
}

pub(super) fn expire(node: NodeId, host: &HostName) -> Command {
    let at = Timestamp::from_millis(0);
    let entry = removal::sign(node, host, "hale", "expired", at, &key(0));
    Command::ExpireHost { node, entry }
}

fn join(node: NodeId, host: HostName) -> Command {
    let entry = enrolment::sign(node, &host, &key(0));
    Command::Enrol { node, host, entry }
}

#[test]
fn settings_need_the_rules_and_a_valid_expiry_and_survive_a_snapshot() {
    let node = key(1).node_id();
    assert_eq!(
        refusal(&mut founded(), 9, ephemeral(node)),
        upgrade_required()
    );
    let mut ledger = cluster();
    refusal(&mut ledger, 9, state(node, 0));
    refusal(&mut ledger, 9, ephemeral(key(7).node_id()));
    done(&mut ledger, 9, ephemeral(node));
    let restored = ledger.reopened();
    let participation = restored.participation(&node);
    assert!(participation.is_ephemeral() && !participation.may_vote());
}

#[test]
fn only_an_ephemeral_host_expires_and_it_may_join_again() {
    let (mut ledger, node) = (cluster(), key(1).node_id());
    refusal(&mut ledger, 9, expire(node, &host(1)));
    done(&mut ledger, 10, ephemeral(node));
    let fence = granted(&mut ledger, 11, acquire(1, 1, 1, None));
    let expired = done(&mut ledger, 12, expire(node, &host(1)));
    assert_eq!(expired.entries[0].kind, EntryKind::Removal);
    let is_orphan = |e: &LedgerEvent| matches!(e, LedgerEvent::Orphaned(l) if l.fence == fence);
    assert!(expired.news.iter().any(is_orphan));
    let retried = done(&mut ledger, 13, expire(node, &host(1)));
    assert!(retried.entries.is_empty() && !ledger.is_enrolled(&node));
    done(&mut ledger, 14, join(node, host(1)));
    refusal(&mut ledger, 15, expire(node, &host(1)));
}

#[test]
fn ten_thousand_hosts_come_and_go_and_leave_no_row_behind() {
    let mut ledger = cluster();
    done(&mut ledger, 9, remove(2, 0));
    let keys = |ledger: &Ledger| Vec::from_iter(ledger.rows().unwrap().into_iter().map(|r| r.0));
    let before = keys(&ledger);
    for n in 0..10_000_u64 {
        let seed = Digest::of(&n.to_be_bytes());
        let node = Keypair::from_seed(seed.as_bytes()).node_id();
        let host = HostName::new(format!("web-{n}")).unwrap();
        let receivers = [Receiver("slack.ops".into())].into();
        let commands = [
            join(node, host.clone()),
            ephemeral(node),
            Command::Services {
                node,
                services: vec![ServiceName::new("shop").unwrap()],
            },
            Command::Tags {
                node,
                tags: [("role".into(), "web".into())].into(),
            },
            Command::Environment {
                node,
                environment: "staging".into(),
            },
            Command::Outbox {
                node,
                change: hale_model::notify::OutboxChange::Receivers(receivers),
            },
            Command::PlannedStop {
                node,
                is_stopped: true,
            },
            expire(node, &host),
        ];
        for command in commands {
            done(&mut ledger, 10 + n, command);
        }
    }
    assert_eq!(keys(&ledger), before);
    assert!(ledger.was_removed(&key(2).node_id()), "a ban was evicted");
}
