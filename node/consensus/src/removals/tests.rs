use super::*;
use hale_audit::removal;
use hale_model::{HostName, Keypair, Timestamp};

fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n; 32])
}

fn remove(n: u8) -> Command {
    let host = HostName::new(format!("host-{n}")).unwrap();
    let (node, at) = (key(n).node_id(), Timestamp::from_millis(0));
    Command::Remove {
        node,
        by: "ada".into(),
        reason: "retired".into(),
        entry: removal::sign(node, &host, "ada", "retired", at, &key(n)),
    }
}

fn nodes(of: &[u8]) -> BTreeSet<NodeId> {
    of.iter().map(|n| key(*n).node_id()).collect()
}

fn votes(sets: &[&[u8]], live: &[u8]) -> Votes {
    Votes {
        sets: sets.iter().map(|set| nodes(set)).collect(),
        live: nodes(live),
    }
}

/// Removes these nodes in one batch, and returns the positions of the refused commands.
fn refused(votes: &Votes, pending: &mut BTreeSet<NodeId>, leave: &[u8]) -> Vec<usize> {
    let batch = Batch(leave.iter().map(|n| remove(*n)).collect());
    let (allowed, refused) = filter_removals(batch, votes, pending);
    assert_eq!(allowed.0.len() + refused.len(), leave.len());
    refused.into_keys().collect()
}

#[test]
fn a_second_removal_waits_for_the_first_voters_replacement() {
    let (three, mut pending) = (votes(&[&[1, 2, 3]], &[1, 2, 3]), nodes(&[]));
    assert_eq!(refused(&three, &mut pending, &[2]), [0; 0]);
    assert_eq!(
        refused(&three, &mut pending, &[3]),
        [0],
        "another removal is pending"
    );
    assert_eq!(refused(&three, &mut pending, &[2]), [0; 0], "a retry");
    // The first node has left the roster but is still a voter.
    let (disconnected, mut pending) = (votes(&[&[1, 2, 3]], &[1, 3]), nodes(&[]));
    assert_eq!(refused(&disconnected, &mut pending, &[3]), [0]);
    let replaced = votes(&[&[1, 3, 4]], &[1, 3, 4]);
    assert_eq!(refused(&replaced, &mut pending, &[3]), [0; 0]);
}

#[test]
fn removals_in_one_batch_are_checked_in_order() {
    let (five, mut pending) = (votes(&[&[1, 2, 3, 4, 5]], &[1, 2, 3, 4, 5]), nodes(&[]));
    assert_eq!(refused(&five, &mut pending, &[5, 9, 4, 3, 8, 2]), [3, 5]);
}

#[test]
fn dead_voters_and_non_voters_can_be_removed() {
    let (one_dead, mut pending) = (votes(&[&[1, 2, 3]], &[1, 2]), nodes(&[]));
    assert_eq!(refused(&one_dead, &mut pending, &[3, 7, 2]), [2]);
    let (alone, mut pending) = (votes(&[&[1]], &[1]), nodes(&[]));
    assert_eq!(refused(&alone, &mut pending, &[1, 2]), [0]);
}

#[test]
fn joint_consensus_needs_a_majority_of_both_sets() {
    let (joint, mut pending) = (votes(&[&[1, 2, 3], &[1, 4, 5]], &[1, 2, 4, 5]), nodes(&[]));
    assert_eq!(refused(&joint, &mut pending, &[2]), [0], "3 is dead");
    assert_eq!(refused(&joint, &mut pending, &[5]), [0; 0]);
    assert_eq!(refused(&joint, &mut pending, &[4]), [0]);
}

#[test]
fn refusals_keep_their_positions() {
    let why = Refusal::NoMajority { left: 1, voters: 3 };
    let done = || Answer::Done { entry: None };
    let refused = BTreeMap::from([(0, why.clone()), (2, why.clone())]);
    let (no, yes) = (Answer::Refused(why), done());
    let answers = with_refusals(vec![done(), done()], refused);
    assert_eq!(answers, [no.clone(), yes.clone(), no, yes]);
}

#[test]
fn a_live_member_is_not_replaced() {
    let replace = |old: u8| {
        let (node, old) = (key(9).node_id(), key(old).node_id());
        let (host, at) = (HostName::new("host").unwrap(), Timestamp::from_millis(0));
        Command::Replace(Box::new(hale_model::ledger::Replacement {
            token: hale_model::TokenId::of([1; 5]),
            node,
            entry: hale_audit::enrolment::sign(node, &host, &key(1)),
            removal: removal::sign(old, &host, "token", "replaced", at, &key(1)),
            host,
            old,
        }))
    };
    let (three, mut pending) = (votes(&[&[1, 2, 3]], &[1, 2, 4]), nodes(&[]));
    let batch = Batch([4, 3, 5].map(replace).into());
    let (allowed, refused) = filter_removals(batch, &three, &mut pending);
    assert!(matches!(refused[&0], Refusal::HostTaken { .. }));
    assert_eq!((allowed.0.len(), pending), (2, nodes(&[3])));
}
