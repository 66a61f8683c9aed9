//! Forgeries by a minority of the voters, who also hold the log key.

use super::*;
use crate::merkle::Subtrees;
use crate::note::{KeyType, VerifierKey};
use crate::prove::Proof;
use crate::tests_support::{CosignedLog, at, host, key};
use hale_model::ledger::{EntryKind, Signed};
use serde_json::json;

fn verify(file: &[u8], trust: &Trust) -> Report {
    let mut verifier = FileVerifier::new(trust.clone());
    verifier.feed(file);
    verifier.finish()
}

fn pinned(log: &CosignedLog) -> Trust {
    Trust {
        file: Some(log.trust()),
        ..Trust::default()
    }
}

/// Returns a log of 5 voters, and a trust file from before its 2 runs.
fn history() -> (CosignedLog, Trust) {
    let mut log = CosignedLog::new(5);
    let trust = pinned(&log);
    log.approved_run(4, "inc_a", "ada");
    log.run(5, "inc_b");
    (log, trust)
}

type Edit = fn(&mut Vec<Entry>, u8);

const EDITS: [(&str, Edit); 4] = [
    ("cut the tail", |entries, _| {
        entries.truncate(entries.len() - 2)
    }),
    ("remove a run", |entries, _| {
        drop(entries.drain(entries.len() - 4..entries.len() - 2))
    }),
    ("remove an approval", |entries, _| {
        drop(entries.remove(entries.len() - 5))
    }),
    ("rename an approver", |entries, by| {
        let entry = entries
            .iter_mut()
            .rfind(|e| e.kind == EntryKind::Approval)
            .unwrap();
        let body = String::from_utf8_lossy(&entry.body).replace("ada", "eve");
        let signed = Signed::new(entry.kind, body.into_bytes(), &key(by));
        *entry = Entry::after(entry.index, entry.previous, entry.fence, signed);
    }),
];

/// Verifies a file that must have no faults.
#[track_caller]
fn faultless(file: &[u8], trust: &Trust) -> Report {
    let report = verify(file, trust);
    assert_eq!(report.faults, []);
    report
}

#[track_caller]
fn assert_fails_only(file: &[u8], trust: &Trust, check: Check) {
    assert_eq!(verify(file, trust).failed, [check].into());
}

#[test]
fn no_minority_of_the_voters_can_forge_an_export() {
    let (honest, trust) = history();
    let report = faultless(&honest.export(), &trust);
    assert_eq!(report.assurance.basis, Basis::PinnedVoters);
    let minorities =
        (1..=5).flat_map(|a| (a..=5).map(move |b| Vec::from_iter(BTreeSet::from([a, b]))));
    for minority in minorities {
        for (name, edit) in EDITS {
            let mut forged = honest.clone();
            forged.signers.clone_from(&minority);
            edit(&mut forged.entries, minority[0]);
            forged.relink();
            let (mut voted, mut recovered) = (forged.clone(), forged.clone());
            voted.change(&minority);
            recovered.recover(minority[0]);
            let mut restarted = forged.clone();
            restarted.start_origin(minority[0]);
            let unsigned = forged.export_with(None, None);
            assert!(
                verify(&unsigned, &Trust::default()).is_sound(),
                "the forgery is well-formed"
            );
            let replayed = forged.export_with(Some(&honest.note()), None);
            for file in [
                forged.export(),
                unsigned,
                replayed,
                voted.export(),
                recovered.export(),
                restarted.export(),
            ] {
                let report = verify(&file, &trust);
                assert!(!report.passes(Check::Quorum), "{name} by {minority:?}");
                assert_eq!(report.assurance.basis, Basis::OneSigner);
            }
        }
    }
}

#[test]
fn a_former_sole_voter_cannot_rewrite_the_log_from_its_start() {
    let (_, trust) = history();
    let mut forged = CosignedLog::new(1);
    assert!(
        !verify(&forged.export(), &trust).passes(Check::Quorum),
        "shorter than the pin"
    );
    (0..9).for_each(|n| forged.run(1, &format!("inc_{n}")));
    assert!(
        !verify(&forged.export(), &trust).passes(Check::Quorum),
        "longer than the pin"
    );
}

#[test]
fn a_trust_file_follows_voter_changes_until_none_of_its_voters_is_left() {
    let mut log = CosignedLog::new(3);
    let trust = pinned(&log);
    for n in 4..=6 {
        log.enrol(n);
        log.change(&[n - 2, n - 1, n]);
    }
    log.signers = vec![5, 6];
    log.run(6, "inc_a");
    let proof =
        serde_json::to_vec(&log.prove(Some("inc_a"), &log.entries[log.entries.len() - 2..]))
            .unwrap();
    for file in [log.export(), proof] {
        let assurance = faultless(&file, &trust).assurance;
        assert_eq!(assurance.voter_changes, 3);
        assert_eq!(
            (assurance.cosigners, assurance.fewest_voters),
            (vec![host(5), host(6)], Some(3))
        );
    }
}

#[test]
fn a_replayed_export_is_caught_by_since_and_by_max_age() {
    let (mut log, trust) = history();
    let old = log.export();
    log.run(1, "inc_c");
    let since = Trust {
        since: Some(log.note().tree),
        ..trust.clone()
    };
    assert_fails_only(&old, &since, Check::Since);
    assert!(verify(&log.export(), &since).is_sound());
    let fresh = |seconds| Trust {
        not_before: Some(at(seconds)),
        ..trust.clone()
    };
    assert!(verify(&old, &fresh(60)).is_sound() && !verify(&old, &fresh(61)).is_sound());
    let report = faultless(&old, &pinned(&log));
    assert_eq!(report.assurance.pinned_later, Some(log.size()));
}

#[test]
fn entries_after_the_checkpoint_fail_only_where_a_quorum_is_required() {
    let (mut log, trust) = history();
    let note = log.note();
    log.run(1, "inc_c");
    let consistency = log
        .leaves()
        .consistency(note.tree.size, log.size())
        .unwrap();
    let file = log.export_with(Some(&note), Some(consistency));
    let assurance = faultless(&file, &Trust::default()).assurance;
    assert_eq!(assurance.basis, Basis::OneSigner);
    assert_eq!(assurance.cosigned_entries, note.tree.size);
    assert_fails_only(&file, &trust, Check::Quorum);
}

#[test]
fn a_recovery_needs_a_new_trust_file_that_extends_the_old_one() {
    let (mut log, old) = history();
    log.recover(2);
    assert!(!verify(&log.export(), &old).is_sound());
    let renewed = Trust {
        since: old.file.map(|file| file.pin),
        ..pinned(&log)
    };
    let report = faultless(&log.export(), &renewed);
    assert_eq!(report.assurance.new_origins, vec![log.size() - 1]);
}

#[test]
fn a_pinned_key_anchors_only_an_origin_that_it_cosigned() {
    let (mut log, _) = history();
    let founder = Trust {
        keys: [key(1).node_id()].into(),
        require_quorum: true,
        ..Trust::default()
    };
    assert_eq!(
        verify(&log.export(), &founder).assurance.basis,
        Basis::ListedVoters
    );
    log.start_origin(3);
    assert_fails_only(&log.export(), &founder, Check::Quorum);
}

#[test]
fn a_pinned_witness_must_cosign() {
    let (log, mut trust) = history();
    let witness = VerifierKey {
        name: "witness.example".into(),
        kind: KeyType::Cosigner,
        key: key(50).node_id(),
    };
    let file = trust.file.as_mut().unwrap();
    (file.witnesses, file.required_witnesses) = (vec![witness.clone()], 1);
    assert_fails_only(&log.export(), &trust, Check::Quorum);
    let mut note = log.note();
    note.signatures.push(witness.sign(&note, &key(50), 1));
    let report = faultless(&log.export_with(Some(&note), None), &trust);
    assert_eq!(report.assurance.witnesses, vec![witness.name]);
}

#[test]
fn a_record_that_another_host_signed_is_refused_even_if_a_quorum_cosigned_it() {
    let records = [
        json!({ "incident_context": { "host": "db-2" } }),
        json!({ "audit_metadata": { "node_id": key(2).node_id() } }),
        json!({ "incident_context": "db-2" }),
    ];
    for body in records {
        let mut log = CosignedLog::new(3);
        log.write(3, EntryKind::Record, 0, &body);
        assert_eq!(
            verify(&log.export(), &pinned(&log)).failed,
            [Check::Attribution].into(),
            "{body}"
        );
    }
    let mut log = CosignedLog::new(3);
    log.write(
        3,
        EntryKind::Record,
        0,
        &json!({ "incident_context": { "host": "renamed" } }),
    );
    let report = faultless(&log.export(), &pinned(&log));
    assert_eq!(report.unregistered_hosts, 1);
    let fence = log.begin(2, "inc_a");
    log.write(3, EntryKind::Record, fence, &json!({}));
    assert_fails_only(&log.export(), &pinned(&log), Check::Attribution);
}

#[test]
fn a_proof_reveals_one_incident_and_cannot_be_altered() {
    let (log, trust) = history();
    let end = log.entries.len();
    let honest = log.prove(Some("inc_a"), &log.entries[end - 6..end - 2]);
    let check = |proof: &Proof| verify(&serde_json::to_vec_pretty(proof).unwrap(), &trust);
    assert_eq!((check(&honest).faults, check(&honest).entries), (vec![], 4));
    assert!(!serde_json::to_string(&honest).unwrap().contains("inc_b"));
    let edits: [fn(&mut Proof); 6] = [
        |p| p.incident_id = Some("inc_b".parse().unwrap()),
        |p| p.entries[1].entry.body = p.entries[1].entry.body.replace("ada", "eve"),
        |p| p.entries[1].proof = p.entries[0].proof.clone(),
        |p| p.entries.swap(0, 1),
        |p| p.enrolments.clear(),
        |p| p.entries.clear(),
    ];
    for (n, edit) in edits.into_iter().enumerate() {
        let mut forged = honest.clone();
        edit(&mut forged);
        assert!(!check(&forged).is_sound(), "edit {n}");
    }
    for escape in [
        |_: &mut CosignedLog| (),
        |log: &mut CosignedLog| log.change(&[1, 2]),
        |log: &mut CosignedLog| log.start_origin(1),
    ] {
        let mut forged = log.clone();
        forged.signers = vec![1, 2];
        escape(&mut forged);
        forged.run(1, "inc_invented");
        let proof = forged.prove(
            Some("inc_invented"),
            &forged.entries[forged.entries.len() - 2..],
        );
        assert!(!check(&proof).passes(Check::Quorum));
    }
}

#[test]
fn changed_line_ends_and_encodings_are_named() {
    let (log, trust) = history();
    let text = String::from_utf8(log.export()).unwrap();
    let first_fault = |file: &[u8]| verify(file, &trust).faults[0].what.clone();
    let report = verify(text.replace('\n', "\r\n").as_bytes(), &trust);
    assert_eq!((report.fault_count, report.entries), (1, log.size()));
    assert!(
        report.faults[0].what.contains("CRLF")
            && report.faults[0].what.contains("every check passes")
    );
    assert!(
        first_fault(text.replace('\n', "\r\n").replace("ada", "eve").as_bytes())
            .contains("Other checks fail")
    );
    assert!(first_fault(format!("\u{feff}{text}").as_bytes()).contains("byte order mark"));
    assert!(first_fault(b"\xff\xfe{\0").contains("UTF-16"));
}
