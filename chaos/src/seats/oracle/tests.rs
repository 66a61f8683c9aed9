//! Tests the oracle with at least one violation of each invariant.

use super::*;

fn nodes(of: &[usize]) -> Nodes {
    of.iter().copied().collect()
}

fn group(voters: &[usize], learners: &[usize]) -> What {
    What::Group {
        voters: nodes(voters),
        learners: nodes(learners),
    }
}

fn begins(term: u64, voters: &[usize]) -> What {
    What::Begins {
        term,
        change: format!("{voters:?} vote"),
        voters: Some(nodes(voters)),
        finishes: false,
    }
}

fn enrolled(node: usize, token: &str) -> What {
    let token = (!token.is_empty()).then(|| token.to_owned());
    What::Enrolled { node, token }
}

/// Returns the events that enrol 9 live nodes in 3 zones, with the first as the only voter.
fn founded() -> Vec<(u64, What)> {
    let mut log = vec![
        What::Policy {
            voters: 5,
            learners: 2,
        },
        What::Token {
            token: "tok_1".into(),
            uses: 8,
        },
    ];
    for node in 0..9 {
        log.push(What::Comes {
            node,
            host: format!("host-{node}"),
            zone: node % 3,
            invited: true,
        });
        log.push(What::Up { node });
        log.push(enrolled(node, if node == 0 { "" } else { "tok_1" }));
    }
    log.push(What::Leads { node: 0, term: 1 });
    log.push(group(&[0], &[]));
    log.into_iter().map(|what| (0, what)).collect()
}

/// Returns the violations for events that follow the founding. Their times are in seconds.
fn check(events: Vec<(u64, What)>) -> Vec<String> {
    let mut log = founded();
    log.extend(events);
    let log: Vec<_> = log
        .into_iter()
        .map(|(at_s, what)| Happened {
            at_ms: at_s * 1000,
            what,
        })
        .collect();
    judge(&log).iter().map(ToString::to_string).collect()
}

fn grown() -> Vec<(u64, What)> {
    vec![
        (10, group(&[0], &[1, 2])),
        (11, begins(1, &[0, 1, 2])),
        (12, group(&[0, 1, 2], &[])),
        (12, What::Ends { term: 1 }),
        (13, group(&[0, 1, 2], &[3, 4])),
        (14, begins(1, &[0, 1, 2, 3, 4])),
        (15, group(&[0, 1, 2, 3, 4], &[])),
        (15, What::Ends { term: 1 }),
        (16, group(&[0, 1, 2, 3, 4], &[5, 6])),
    ]
}

fn after(events: Vec<(u64, What)>) -> Vec<String> {
    let mut log = grown();
    log.extend(events);
    check(log)
}

#[test]
fn a_group_that_grows_and_settles_has_no_violations() {
    let clean = after(vec![(600, What::Quiet), (900, What::Over)]);
    assert_eq!(clean, Vec::<String>::new());
}

#[test]
fn every_kind_of_violation_is_found() {
    let down = |node| What::Down { node };
    let removed = |node| What::Removed { node };
    let over = || vec![(600, What::Quiet), (900, What::Over)];
    let with = |mut first: Vec<(u64, What)>| {
        first.extend(over());
        first
    };
    let comes = |node, invited| What::Comes {
        node,
        host: format!("host-{node}"),
        zone: 0,
        invited,
    };
    let case = |events: Vec<(u64, What)>, expected: &str| (after(events), expected.to_owned());
    let overlapping = vec![(20, begins(1, &[0, 1, 2])), (21, begins(1, &[0, 1, 3]))];
    let many: Vec<_> = (0..30)
        .flat_map(|n| {
            [
                (601 + n, group(&[0, 1, 2, 3, 5], &[4, 6])),
                (601 + n, group(&[0, 1, 2, 3, 4], &[5, 6])),
            ]
        })
        .collect();
    let cases = vec![
        case(overlapping, "during another change"),
        case(
            vec![(20, down(1)), (20, down(2)), (60, begins(1, &[0, 1, 2]))],
            "1 of the voters {0, 1, 2}",
        ),
        case(
            vec![(20, down(1)), (20, down(2)), (21, group(&[0, 1, 2], &[]))],
            "1 of the voters {0, 1, 2}",
        ),
        case(
            vec![
                (20, down(1)),
                (20, down(2)),
                (20, down(3)),
                (60, begins(1, &[0, 4, 5])),
            ],
            "2 of the voters {0, 1, 2, 3, 4}",
        ),
        case(vec![(20, group(&[0, 1], &[]))], "2 voters"),
        case(vec![(20, group(&[0, 1, 2, 3, 4, 5, 6], &[]))], "7 voters"),
        case(
            vec![(20, group(&[0, 1, 2, 3, 4], &[5, 6, 7, 8]))],
            "4 learners",
        ),
        case(
            vec![(20, group(&[0, 1, 2, 3, 4], &[5, 10]))],
            "node 10 joined the Raft group",
        ),
        case(with(vec![(20, removed(6))]), "node 6 joined the Raft group"),
        case(with(vec![(20, down(4))]), "{4} are down"),
        case(
            with(vec![
                (20, removed(8)),
                (21, removed(7)),
                (22, group(&[0, 1, 2], &[])),
            ]),
            "5 are expected",
        ),
        case(
            with(vec![
                (20, down(2)),
                (20, down(5)),
                (21, begins(1, &[0, 1, 3, 4, 6])),
                (22, group(&[0, 1, 3, 4, 6], &[])),
                (23, What::Up { node: 2 }),
                (23, What::Up { node: 5 }),
            ]),
            "2 zones of 3 possible",
        ),
        case(
            vec![
                (600, What::Quiet),
                (890, group(&[0, 1, 2, 3, 4], &[6])),
                (900, What::Over),
            ],
            "10000 ms before the end",
        ),
        case(
            [vec![(600, What::Quiet)], many, vec![(900, What::Over)]].concat(),
            "60 changes",
        ),
        case(
            vec![(20, removed(6)), (30, enrolled(6, ""))],
            "removed node 6 rejoined",
        ),
        case(
            vec![(20, comes(9, true)), (21, enrolled(9, "tok_1"))],
            "used 9 times; the limit is 8",
        ),
        case(
            vec![(20, comes(9, false)), (21, enrolled(9, ""))],
            "joined without a token",
        ),
        case(
            vec![(20, What::Leads { node: 1, term: 1 })],
            "which had a leader",
        ),
    ];
    assert_each_found(cases);
}

#[test]
fn every_violation_of_churn_is_found() {
    let declared = |node, voter, is_ephemeral| What::Declared {
        node,
        voter,
        is_ephemeral,
    };
    let (never, prefer) = (Some(VoterPreference::Never), Some(VoterPreference::Prefer));
    let (down, expired) = (|node| What::Down { node }, |node| What::Expired { node });
    let case = |events: Vec<What>, expected: &str| {
        let timed = |what| (if what == What::Over { 900 } else { 20 }, what);
        let events = events.into_iter().map(timed).collect();
        (after(events), expected.to_owned())
    };
    let namesake = What::Comes {
        node: 9,
        host: "host-3".into(),
        zone: 0,
        invited: true,
    };
    let scale_in = [1, 2, 3].map(|node| vec![What::Stops { node }, down(node)]);
    assert_each_found(vec![
        case(vec![namesake, enrolled(9, "")], "the name of member 3"),
        case(
            vec![declared(5, never, false), begins(1, &[0, 1, 5])],
            "must never vote",
        ),
        case(vec![declared(4, never, false), What::Over], "{4} are down"),
        case(
            vec![declared(8, prefer, false), What::Over],
            "node 8 has a better claim",
        ),
        case(
            vec![declared(4, None, true), What::Over],
            "node 4 is a final voter",
        ),
        case(vec![down(8), expired(8)], "not an absent ephemeral"),
        case(
            vec![declared(8, None, true), expired(8)],
            "not an absent ephemeral",
        ),
        case(
            vec![declared(8, None, true), down(8), What::Over],
            "never expired",
        ),
        case(
            [vec![What::Over], scale_in.concat()].concat(),
            "clean stop of node 3",
        ),
    ]);
}

fn assert_each_found(cases: Vec<(Vec<String>, String)>) {
    for (violations, expected) in cases {
        assert_eq!(violations.len(), 1, "{expected}: {violations:?}");
        assert!(
            violations[0].contains(&expected),
            "{expected}: {}",
            violations[0]
        );
    }
}
