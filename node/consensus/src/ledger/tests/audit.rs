//! Cosigners, checkpoints, receipts, and the attribution of entries to hosts.

use super::*;
use crate::checkpoints::plan::{self as steps, Step};
use hale_audit::merkle::Tree;
use hale_audit::note::Note;
use hale_audit::voters::{self, Voter, VoterSet};

const ARCHIVE: &str = "s3://audit/hale";
const AT: Timestamp = Timestamp::from_millis(0);

fn set(log_key: u8, nodes: &[u8]) -> VoterSet {
    let voters = nodes.iter().map(|n| Voter {
        host: host(*n),
        node: key(*n).node_id(),
    });
    VoterSet::founding(7, key(log_key).node_id(), voters.collect())
}

fn note(log_key: u8, size: u64, signers: &[u8]) -> Note {
    let (set, root) = (set(log_key, signers), Digest::ZERO);
    let mut note = Note::new(&set.origin, Tree { size, root });
    note.signatures
        .push(set.log_verifier().sign(&note, &key(log_key), 0));
    for (voter, n) in set.voters.iter().zip(signers) {
        note.signatures
            .push(set.cosigner(voter).sign(&note, &key(*n), 1));
    }
    note
}

fn propose(log_key: u8, nodes: &[u8]) -> Command {
    let entry = set(log_key, nodes).propose(None, AT, &key(0));
    Command::Voters { entry }
}

fn handover(ledger: &Ledger, log_key: u8, signers: &[u8]) -> Command {
    let entry = voters::handover(&note(log_key, ledger.tip().entries, signers), AT, &key(0));
    Command::Handover { entry }
}

fn cosigned() -> Ledger {
    let mut ledger = cluster();
    done(&mut ledger, 10, propose(50, &[0, 1, 2]));
    let command = handover(&ledger, 50, &[0, 1]);
    done(&mut ledger, 11, command);
    ledger
}

pub(super) fn archived(by: u8, first: u64, end: u64) -> Command {
    let receipt = Receipt {
        destination: ARCHIVE.into(),
        first,
        end,
        key: Some(format!("segments/{first}")),
        version_id: Some("v1".into()),
        retain_until: Some(Timestamp::from_secs(first.cast_signed())),
    };
    let node = key(by).node_id();
    Command::Archived { node, receipt }
}

#[track_caller]
fn assert_refused(ledger: &mut Ledger, command: Command, expected: &str) {
    let before = ledger.encode().unwrap();
    let Answer::Refused(refusal) = ledger.apply(99, command).answer else {
        panic!("accepted");
    };
    assert!(refusal.to_string().contains(expected), "{refusal}");
    assert_eq!(ledger.encode().unwrap(), before);
}

fn next(ledger: &Ledger, nodes: &[u8]) -> Step {
    steps::next(
        ledger,
        Some(&Vec::from_iter(nodes.iter().map(|n| key(*n).node_id()))),
    )
}

#[test]
fn a_handover_needs_a_majority_of_the_old_and_of_the_new_voters() {
    let mut ledger = cosigned();
    assert_eq!(next(&ledger, &[0]), Step::Propose(set(50, &[0])));
    done(&mut ledger, 12, propose(50, &[0]));
    assert!(matches!(
        next(&ledger, &[0]),
        Step::HandOver {
            size: 6,
            old: Some(_),
            ..
        }
    ));
    for (signers, expected) in [(&[0][..], "previous voters"), (&[1, 2], "proposed voters")] {
        let command = handover(&ledger, 50, signers);
        assert_refused(&mut ledger, command, expected);
    }
    let command = handover(&ledger, 50, &[0, 2]);
    done(&mut ledger, 13, command);
    assert_eq!(
        next(&ledger, &[0]),
        Step::Cosign {
            size: 7,
            set: set(50, &[0])
        }
    );
}

#[test]
fn a_new_origin_starts_only_once_the_voters_are_gone_or_the_ledger_was_recovered() {
    let mut ledger = cosigned();
    assert_refused(&mut ledger, propose(51, &[0]), "can still cosign");
    let mut recovered_ledger = ledger.clone();
    done(
        &mut recovered_ledger,
        12,
        recovered(0, Cause::QuorumLost, &[]),
    );
    done(&mut ledger, 12, remove(1, 0));
    assert!(matches!(next(&ledger, &[0]), Step::Propose(_)));
    done(&mut ledger, 13, remove(2, 0));
    for mut ledger in [ledger, recovered_ledger] {
        assert!(matches!(next(&ledger, &[0]), Step::Found(_)));
        done(&mut ledger, 14, propose(51, &[0]));
        assert!(matches!(
            next(&ledger, &[0]),
            Step::HandOver { old: None, .. }
        ));
        assert_eq!(ledger.last_cosigned().unwrap().origin, set(50, &[]).origin);
    }
}

#[test]
fn only_an_endorsed_checkpoint_is_published_and_it_never_shrinks() {
    let mut ledger = cosigned();
    done(&mut ledger, 12, freeze(true));
    let publish = |size, signers: &[u8]| Command::Checkpoint {
        note: note(50, size, signers).to_string(),
    };
    assert_refused(&mut ledger, publish(6, &[0]), "1 of 3 voters");
    assert_refused(
        &mut ledger,
        publish(7, &[0, 1]),
        "not one of the active voters",
    );
    done(&mut ledger, 13, publish(6, &[0, 1]));
    done(&mut ledger, 14, publish(5, &[0, 1]));
    let stored = ledger.reopened();
    assert_eq!(stored.checkpoint(), Some(note(50, 6, &[0, 1])));
}

#[test]
fn receipts_leave_no_gap_and_old_ones_are_merged() {
    let mut ledger = cosigned();
    let count = limits::MAX_RECEIPTS as u64 + 2;
    ledger.head.entries = count + 10;
    let mut rows: BTreeMap<Row, Vec<u8>> = ledger.take_all().unwrap().into_iter().collect();
    for first in (0..count).chain([0, count + 1]) {
        done(&mut ledger, 20, archived(1, first, first + 1));
    }
    for (row, content) in ledger.take_touched().unwrap() {
        rows.remove(&row);
        rows.extend(content.map(|content| (row, content)));
    }
    let stored = Ledger::from_rows(rows.values()).unwrap();
    assert_eq!(stored.encode().unwrap(), ledger.encode().unwrap());
    assert_eq!(stored.archive_cursor(ARCHIVE).unwrap().end, count);
    let merged = stored.receipt(ARCHIVE, 2).unwrap();
    assert_eq!(
        (merged.first, merged.end, &merged.key, merged.retain_until),
        (0, 3, &None, Some(AT))
    );
    assert!(
        stored.receipt(ARCHIVE, 3).unwrap().key.is_some()
            && stored.receipt(ARCHIVE, count).is_none()
    );
    assert_refused(
        &mut ledger,
        archived(1, count, count + 11),
        "not in the audit log",
    );
    assert_refused(&mut cluster(), archived(1, 0, 1), "only a voter");
}

#[test]
fn an_entry_that_would_fail_verification_is_refused_from_rules_8_on() {
    let by = |n: u8, kind, body: serde_json::Value| {
        Signed::new(kind, canonical::to_bytes(&body).unwrap(), &key(n))
    };
    let about = |host: &str| Command::Append {
        entry: by(
            1,
            EntryKind::Record,
            json!({ "incident_context": { "host": host } }),
        ),
    };
    done(&mut founded(), 9, about("host-2"));
    let mut ledger = cluster();
    done(&mut ledger, 9, about("host-1"));
    done(&mut ledger, 10, about("renamed"));
    assert_refused(
        &mut ledger,
        about("host-2"),
        "about host host-2, but host-1 signed",
    );
    let entry = by(
        1,
        EntryKind::Intent,
        json!({ "plan": { "host": "host-2" } }),
    );
    assert_refused(
        &mut ledger,
        Command::Acquire(Acquire {
            entry,
            ..acquire(1, 0, 1, None)
        }),
        "about host host-2",
    );
    let fence = granted(&mut ledger, 11, acquire(1, 0, 1, None));
    done(&mut ledger, 12, expire_lease(fence, 0));
    let close = |n, body| report_abandoned(fence, key(1).node_id(), by(n, EntryKind::Record, body));
    assert_refused(
        &mut ledger,
        close(2, json!({ "outcome": "success" })),
        "only a lease's holder",
    );
    assert_refused(
        &mut ledger,
        close(1, json!({ "audit_metadata": { "fence": 1 } })),
        "another fencing token",
    );
    done(
        &mut ledger,
        13,
        close(2, json!({ "schema": "hale.abandoned.v1" })),
    );
}
