//! Shared leases.

use super::*;
use hale_model::ledger::{BudgetLimit, Look};

pub(super) fn request(by: u8, on: u8, n: u8) -> Look {
    Look {
        scope: scope(on),
        node: key(by).node_id(),
        ttl_ms: 5_000,
        id: ExecutionId::new(format!("exe_look_{n}")).unwrap(),
    }
}

fn acquire_shared(ledger: &mut Ledger, index: u64, request: Look) -> Fence {
    match ledger.apply(index, Command::Look(request)).answer {
        Answer::Granted { fence, ttl_ms } => {
            assert_eq!(ttl_ms, 5_000);
            fence
        }
        other => panic!("{other:?}"),
    }
}

/// Returns the refusal of a command that may change the state, for example by queuing.
pub(super) fn refused(ledger: &mut Ledger, index: u64, command: Command) -> Refusal {
    match ledger.apply(index, command).answer {
        Answer::Refused(why) => why,
        other => panic!("{other:?}"),
    }
}

pub(super) fn end(n: u8, by: u8) -> Command {
    Command::EndLook {
        node: key(by).node_id(),
        id: request(by, 0, n).id,
    }
}

#[test]
fn shared_leases_coexist_and_block_exclusive_ones() {
    let mut ledger = cluster();
    let entries = ledger.tip().entries;
    let first = acquire_shared(&mut ledger, 10, request(0, 2, 1));
    let second = acquire_shared(&mut ledger, 11, request(1, 2, 2));
    assert!(second > first);
    assert_eq!(
        ledger.tip().entries,
        entries,
        "shared leases are not in the audit log"
    );
    // The service and its host are blocked; another service on the host is not.
    let act = |on, run| Command::Acquire(acquire(0, on, run, None));
    for (on, run) in [(2, 1), (0, 2)] {
        let why = refused(&mut ledger, 12, act(on, run));
        assert!(matches!(why, Refusal::LookedAt { fence, .. } if fence == first));
    }
    granted(&mut ledger, 13, acquire(0, 4, 3, None));
    done(&mut ledger, 14, end(1, 0));
    let why = refused(&mut ledger, 15, act(2, 1));
    assert!(matches!(why, Refusal::LookedAt { fence, .. } if fence == second));
    done(&mut ledger, 16, end(2, 1));
    granted(&mut ledger, 17, acquire(0, 2, 1, None));
}

#[test]
fn a_held_or_queued_exclusive_lease_blocks_shared_ones() {
    let mut ledger = cluster();
    let fence = granted(&mut ledger, 10, acquire(0, 2, 1, None));
    let why = refused(&mut ledger, 11, Command::Look(request(1, 0, 1)));
    assert!(matches!(why, Refusal::Held { fence: held, .. } if held == fence));
    refused(&mut ledger, 12, Command::Acquire(acquire(1, 2, 2, None)));
    done(&mut ledger, 13, close(fence, 0, "done"));
    let why = refused(&mut ledger, 14, Command::Look(request(1, 2, 2)));
    assert!(matches!(why, Refusal::Queued { position: 2, .. }), "{why}");
}

#[test]
fn waiting_for_a_budget_does_not_block_shared_leases() {
    let mut ledger = cluster();
    let set = super::budgets::set("one", None, BudgetLimit::AtMost(1));
    done(&mut ledger, 10, set);
    let elsewhere = granted(&mut ledger, 11, acquire(0, 5, 1, None));
    let why = refused(&mut ledger, 12, Command::Acquire(acquire(1, 2, 2, None)));
    assert!(matches!(why, Refusal::BudgetSpent { .. }), "{why}");
    acquire_shared(&mut ledger, 13, request(0, 2, 1));
    done(&mut ledger, 14, close(elsewhere, 0, "done"));
    // The execution now waits for the scope, which blocks new shared leases until it has run.
    let why = refused(&mut ledger, 15, Command::Acquire(acquire(1, 2, 2, None)));
    assert!(matches!(why, Refusal::LookedAt { .. }), "{why}");
    let why = refused(&mut ledger, 16, Command::Look(request(0, 2, 2)));
    assert!(matches!(why, Refusal::Queued { .. }), "{why}");
    done(&mut ledger, 17, end(1, 0));
    granted(&mut ledger, 18, acquire(1, 2, 2, None));
}

#[test]
fn a_restored_state_has_no_shared_leases() {
    let mut ledger = cluster();
    acquire_shared(&mut ledger, 10, request(0, 0, 1));
    let restored = ledger.restored(key(9).node_id(), host(0)).unwrap();
    assert_eq!(restored.looks().count(), 0);
}

#[test]
fn acquire_and_release_are_idempotent() {
    let mut ledger = cluster();
    let fence = acquire_shared(&mut ledger, 10, request(0, 0, 1));
    assert_eq!(acquire_shared(&mut ledger, 11, request(0, 0, 1)), fence);
    let other = Command::Look(request(0, 1, 1));
    assert!(matches!(
        refused(&mut ledger, 12, other),
        Refusal::BadEntry(_)
    ));
    let why = refused(&mut ledger, 13, end(1, 1));
    assert_eq!(why, Refusal::StaleFence(fence), "another node holds it");
    done(&mut ledger, 14, end(1, 0));
    done(&mut ledger, 15, end(1, 0));
    assert_eq!(ledger.looks().count(), 0);
}

#[test]
fn a_shared_lease_ends_on_expiry_or_node_removal() {
    let mut ledger = cluster();
    let fence = acquire_shared(&mut ledger, 10, request(0, 0, 1));
    acquire_shared(&mut ledger, 11, request(1, 1, 2));
    let expired = done(&mut ledger, 12, Command::ExpireLook { fence });
    assert_eq!(expired.news, [LedgerEvent::LookEnded(fence)]);
    done(&mut ledger, 13, Command::ExpireLook { fence });
    done(&mut ledger, 14, remove(1, 0));
    assert_eq!(ledger.looks().count(), 0);
    let why = refused(&mut ledger, 15, Command::Look(request(1, 1, 3)));
    assert_eq!(why, Refusal::UnknownNode(key(1).node_id()));
}

#[test]
fn ttl_and_count_per_node_are_limited() {
    let mut ledger = cluster();
    let long = Look {
        ttl_ms: 30_001,
        ..request(0, 0, 1)
    };
    assert!(matches!(
        refused(&mut ledger, 10, Command::Look(long)),
        Refusal::BadEntry(_)
    ));
    for n in 0..limits::MAX_SHARED_LEASES_PER_NODE {
        acquire_shared(&mut ledger, 11, request(0, 0, u8::try_from(n).unwrap()));
    }
    let why = refused(&mut ledger, 12, Command::Look(request(0, 0, 255)));
    assert!(matches!(why, Refusal::Full { .. }));
    acquire_shared(&mut ledger, 13, request(1, 0, 254));
}

#[test]
fn shared_leases_require_their_rules_version() {
    let mut ledger = founded();
    let why = refused(&mut ledger, 10, Command::Look(request(0, 0, 1)));
    assert_eq!(why, upgrade_required());
    assert_eq!(
        rules_for(&Command::Look(request(0, 0, 1))),
        RULES_WITH_LOOKS
    );
}
