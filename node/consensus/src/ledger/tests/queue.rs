//! The lease queue.

use super::*;
use hale_model::ledger::WaitsFor;

fn request(ledger: &mut Ledger, index: u64, by: u8, on: u8, run: u8) -> Answer {
    ledger
        .apply(index, Command::Acquire(acquire(by, on, run, None)))
        .answer
}

fn queue(ledger: &Ledger) -> Vec<String> {
    ledger.waiting().map(|w| w.execution.to_string()).collect()
}

fn is_held(answer: &Answer) -> bool {
    matches!(answer, Answer::Refused(Refusal::Held { .. }))
}

fn queued(on: u8, position: u32, ahead: u8) -> Answer {
    Answer::Refused(Refusal::Queued {
        scope: scope(on),
        position,
        ahead: run(ahead),
    })
}

fn run(n: u8) -> ExecutionId {
    ExecutionId::new(format!("exe_{n}")).unwrap()
}

#[test]
fn a_released_scope_goes_to_the_oldest_request() {
    let mut ledger = cluster();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    assert!(is_held(&request(&mut ledger, 10, 1, 0, 2)));
    assert!(is_held(&request(&mut ledger, 11, 2, 2, 3)), "same host");
    assert!(is_held(&request(&mut ledger, 12, 0, 0, 4)));
    assert_eq!(queue(&ledger), ["exe_2", "exe_3", "exe_4"]);
    done(&mut ledger, 13, close(fence, 0, "done"));
    assert_eq!(request(&mut ledger, 14, 0, 0, 4), queued(0, 3, 2));
    assert_eq!(request(&mut ledger, 15, 2, 2, 3), queued(2, 2, 2));
    // A request that conflicts with no queued one is granted immediately.
    granted(&mut ledger, 16, acquire(0, 1, 5, None));
    granted(&mut ledger, 17, acquire(1, 0, 2, None));
    assert_eq!(queue(&ledger), ["exe_3", "exe_4"]);
}

#[test]
fn a_position_expires_unless_the_request_is_repeated() {
    let mut ledger = cluster();
    granted(&mut ledger, 9, acquire(0, 0, 1, None));
    request(&mut ledger, 10, 1, 0, 2);
    request(&mut ledger, 11, 2, 0, 3);
    request(&mut ledger, 12, 1, 0, 2);
    let expire = |n, generation| Command::ExpireWait {
        execution: run(n),
        generation,
    };
    done(&mut ledger, 13, expire(2, 10));
    assert_eq!(queue(&ledger), ["exe_2", "exe_3"], "a retry refreshed it");
    let expired = done(&mut ledger, 14, expire(2, 12));
    assert_eq!(expired.news, [LedgerEvent::WaitEnded(run(2))]);
    request(&mut ledger, 15, 1, 0, 2);
    assert_eq!(queue(&ledger), ["exe_3", "exe_2"]);
}

#[test]
fn the_queue_requires_its_rules_version() {
    let mut ledger = founded();
    granted(&mut ledger, 9, acquire(0, 0, 1, None));
    let other = Command::Acquire(acquire(1, 0, 2, None));
    let refused = refusal(&mut ledger, 10, other);
    assert!(matches!(refused, Refusal::Held { .. }));
    let upgraded = done(&mut ledger, 11, Command::Rules { version: RULES });
    assert_eq!(upgraded.news, [LedgerEvent::Rules(RULES)]);
    let again = done(&mut ledger, 12, Command::Rules { version: 1 });
    assert!(again.news.is_empty() && ledger.rules() == RULES);
    request(&mut ledger, 13, 1, 0, 2);
    assert_eq!(queue(&ledger), ["exe_2"]);
}

#[test]
fn a_state_with_unknown_rules_is_rejected() {
    let mut ledger = cluster();
    ledger.rules = RULES + 1;
    let error = Ledger::decode(&ledger.encode().unwrap()).unwrap_err();
    assert!(matches!(error, StateError::Rules(_)), "{error}");
}

#[test]
fn a_full_queue_does_not_block_a_free_scope() {
    let mut ledger = cluster();
    granted(&mut ledger, 9, acquire(0, 5, 1, None));
    let wait = |by, n: usize| {
        Command::Acquire(Acquire {
            execution: ExecutionId::new(format!("exe_w{n}")).unwrap(),
            ..acquire(by, 5, 2, None)
        })
    };
    for n in 0..limits::MAX_WAITING_PER_NODE {
        assert!(is_held(&ledger.apply(10, wait(1, n)).answer));
    }
    assert_full(&mut ledger, 11, wait(1, 999));
    assert!(is_held(&ledger.apply(12, wait(2, 998)).answer));
    assert_eq!(ledger.waiting().count(), limits::MAX_WAITING_PER_NODE + 1);
    assert!(
        is_held(&ledger.apply(13, wait(1, 0)).answer),
        "still queued"
    );
    granted(&mut ledger, 14, acquire(1, 1, 3, None));
}

#[test]
fn a_position_belongs_to_one_node_and_ends_with_its_removal() {
    let mut ledger = cluster();
    granted(&mut ledger, 9, acquire(0, 0, 1, None));
    request(&mut ledger, 10, 2, 0, 2);
    request(&mut ledger, 11, 1, 0, 3);
    let taken = Command::Acquire(acquire(1, 0, 2, None));
    assert_bad_entry(&mut ledger, 12, taken);
    let applied = done(&mut ledger, 13, remove(2, 0));
    assert!(applied.news.contains(&LedgerEvent::WaitEnded(run(2))));
    assert_eq!(queue(&ledger), ["exe_3"]);
}

#[test]
fn changing_the_scope_loses_the_position() {
    let mut ledger = cluster();
    granted(&mut ledger, 9, acquire(0, 0, 1, None));
    request(&mut ledger, 10, 1, 0, 2);
    request(&mut ledger, 11, 2, 0, 3);
    request(&mut ledger, 12, 1, 2, 2);
    assert_eq!(queue(&ledger), ["exe_3", "exe_2"]);
    let all_wait_for_scope = ledger.waiting().all(|w| w.waits_for == WaitsFor::Scope);
    assert!(all_wait_for_scope);
}
