//! Tests that the oracle finds every kind of violation, and none in a valid log.

use super::*;
use hale_model::ledger::Disposition;
use hale_model::{HostName, Timestamp};

fn scope() -> Scope {
    Scope::Host(HostName::new("h").unwrap())
}

fn run(n: u32) -> ExecutionId {
    ExecutionId::at(Timestamp::from_secs(0), n)
}

fn granted(fence: u64, execution: u32) -> What {
    What::Granted {
        fence: Fence(fence),
        scope: scope(),
        host: 0,
        execution: run(execution),
    }
}

fn acted(execution: u32, idempotent: bool) -> What {
    What::Acted {
        host: 0,
        execution: run(execution),
        step: "s".into(),
        idempotent,
    }
}

fn expired(fence: u64) -> What {
    What::Expired {
        fence: Fence(fence),
    }
}

fn renewed(fence: u64) -> What {
    What::Renewed {
        fence: Fence(fence),
    }
}

fn copied(index: u64, of: &[u8]) -> What {
    What::Copied {
        host: 1,
        index,
        hash: Digest::of(of),
    }
}

fn leads(host: usize, term: u64) -> What {
    What::Leads { host, term }
}

fn closed(fence: u64) -> What {
    What::Closed {
        fence: Fence(fence),
        disposition: Disposition::Done,
    }
}

fn waits(execution: u32, place: u64, scope: Option<Scope>) -> What {
    What::Waits {
        execution: run(execution),
        place,
        scope,
    }
}

#[test]
fn a_run_that_left_the_queue_or_waits_for_another_scope_is_not_overtaken() {
    let elsewhere = Scope::Host(HostName::new("other").unwrap());
    let log = vec![
        waits(2, 1, Some(elsewhere)),
        waits(3, 2, Some(scope())),
        What::WaitEnded { execution: run(3) },
        granted(3, 1),
        closed(3),
        What::Quiet,
    ];
    assert_eq!(check(log), []);
}

fn check(log: Vec<What>) -> Vec<Violation> {
    let log: Vec<_> = log
        .into_iter()
        .map(|what| Happened { at_ms: 1, what })
        .collect();
    judge(&log)
}

fn shared_granted(fence: u64) -> What {
    What::Looks {
        fence: Fence(fence),
        scope: scope(),
        ttl_ms: 3_000,
        id: run(fence as u32),
        node: node(1),
    }
}

fn node(n: u8) -> NodeId {
    NodeId::from_bytes([n; 32])
}

fn shared_ended(fence: u64) -> What {
    What::LookEnded {
        fence: Fence(fence),
    }
}

#[test]
fn a_valid_log_has_no_violations() {
    let log = vec![
        leads(0, 1),
        shared_granted(1),
        shared_granted(2),
        What::GivesBack { id: run(1) },
        shared_ended(1),
        What::GivesBack { id: run(2) },
        shared_ended(2),
        granted(3, 1),
        acted(1, false),
        renewed(3),
        leads(1, 2),
        closed(3),
        granted(5, 2),
        closed(5),
        What::Quiet,
        What::Ends {
            host: 0,
            entries: 0,
        },
    ];
    assert_eq!(check(log), []);
}

#[test]
fn every_kind_of_violation_is_found() {
    let entry = |index, previous| What::Appended {
        index,
        hash: Digest::of(b"e"),
        previous,
    };
    let cases: Vec<(Vec<What>, &str)> = vec![
        (vec![granted(3, 1), granted(5, 2)], "still held"),
        (
            vec![granted(5, 1), closed(5), granted(4, 2)],
            "granted after",
        ),
        (vec![acted(1, true)], "without a live lease"),
        (
            vec![
                granted(3, 1),
                What::Expired { fence: Fence(3) },
                acted(1, true),
            ],
            "without a live lease",
        ),
        (
            vec![granted(3, 1), acted(1, false), acted(1, false)],
            "not repeatable",
        ),
        (vec![granted(3, 1), closed(3), closed(3)], "was not open"),
        (vec![granted(3, 1), What::Quiet], "never closed"),
        (vec![shared_granted(3), granted(4, 1)], "one shared"),
        (vec![granted(3, 1), shared_granted(4)], "one shared"),
        (vec![shared_granted(3), shared_ended(3)], "ended after 0 ms"),
        (vec![shared_granted(3), What::Quiet], "never ended"),
        (vec![shared_granted(3), shared_granted(3)], "granted after"),
        (vec![entry(1, Digest::ZERO)], "does not follow"),
        (vec![entry(0, Digest::of(b"x"))], "does not follow"),
        (
            vec![What::Acknowledged {
                index: 0,
                hash: Digest::ZERO,
            }],
            "not in the audit log",
        ),
        (
            vec![What::Frozen { frozen: true }, granted(3, 1)],
            "while the cluster was frozen",
        ),
        (
            vec![
                What::Budget { at_most: 1 },
                granted(3, 1),
                What::Expired { fence: Fence(3) },
                granted(5, 2),
            ],
            "are allowed",
        ),
        (vec![waits(2, 1, Some(scope())), granted(3, 1)], "overtook"),
        (
            vec![granted(3, 1), expired(3), renewed(3), closed(3)],
            "was renewed",
        ),
        (vec![renewed(3)], "was renewed"),
        (
            vec![entry(0, Digest::ZERO), copied(0, b"other")],
            "differs from the first",
        ),
        (vec![copied(0, b"e")], "differs from the first"),
        (vec![leads(0, 3), leads(1, 4), leads(2, 4)], "which had"),
        (
            vec![
                entry(0, Digest::ZERO),
                What::Quiet,
                What::Ends {
                    host: 1,
                    entries: 0,
                },
            ],
            "0 of the audit log's 1",
        ),
        (
            vec![waits(2, 1, None), waits(1, 2, None), granted(3, 1)],
            "overtook",
        ),
    ];
    for (log, expected) in cases {
        let violations = check(log);
        assert_eq!(violations.len(), 1, "{expected}: {violations:?}");
        assert!(
            violations[0].to_string().contains(expected),
            "{}",
            violations[0]
        );
    }
}

#[test]
fn a_shared_lease_may_end_early_only_if_its_own_holder_was_terminated() {
    let violations = |terminated| {
        let node = node(terminated);
        let events = [
            shared_granted(1),
            What::Terminated { node },
            shared_ended(1),
        ];
        judge(&events.map(|what| Happened { at_ms: 0, what }))
    };
    assert_eq!(violations(1), []);
    assert!(matches!(
        violations(2)[..],
        [Violation::LookEndedEarly { .. }]
    ));
}
