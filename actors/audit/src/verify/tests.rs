use super::*;
use crate::export::{Line, MAX_LINE_BYTES};
use crate::recovery::{Cause, Recovery};
use crate::tests_support::{at, chain, export, extend, intent, key, lease, record};
use crate::{abandoned, removal};
use hale_model::ledger::{EntryKind, Signed};
use proptest::prelude::*;

fn checkpoint(chain: &[Entry], signer: u8) -> Checkpoint {
    let mut frontier = Frontier::default();
    chain
        .iter()
        .for_each(|e| frontier.push(merkle::leaf(&e.to_bytes())));
    Checkpoint::sign(
        frontier.tree(),
        chain.last().map_or(Digest::ZERO, Entry::hash),
        &key(signer),
    )
}

fn exported(chain: &[Entry]) -> Vec<u8> {
    export(chain, 1, None, None)
}

fn verify(file: &[u8]) -> Report {
    let mut v = FileVerifier::new(Trust::default());
    v.feed(file);
    v.finish()
}

fn keys(n: u8) -> Trust {
    Trust {
        keys: [key(n).node_id()].into(),
        ..Trust::default()
    }
}

fn verify_entries(chain: &[Entry]) -> Report {
    verifier_after(chain, Trust::default()).finish()
}

fn verifier_after(chain: &[Entry], trust: Trust) -> Verifier {
    let mut v = Verifier::new(trust);
    chain.iter().for_each(|e| v.entry(e));
    v
}

#[track_caller]
fn assert_first_fault(report: &Report, expected: &str) {
    let faults = &report.faults;
    assert!(faults[0].what.contains(expected), "{faults:?}");
}

#[test]
fn a_sound_export_passes_every_check() {
    let chain = chain(5);
    let report = verify(&exported(&chain));
    assert_eq!(report.faults, []);
    assert_eq!((report.entries, report.signatures), (12, 12));
    assert_eq!(report.kinds["record"], 5);
    assert_eq!(report.roster, [key(1).node_id(), key(2).node_id()].into());
    assert_eq!(report.checkpoint.map(|c| c.root), Some(report.root));
    assert_eq!(report.open_grants, []);
    assert_eq!(report.assurance.basis, Basis::OneSigner);
}

#[test]
fn every_flipped_byte_of_an_export_is_found_and_located() {
    let file = exported(&chain(1));
    let (mut line, mut start) = (1, 0);
    for at in 0..file.len() {
        for flip in [0x01, 0x80] {
            let mut forged = file.clone();
            forged[at] ^= flip;
            let report = verify(&forged);
            let Some(fault) = report.faults.first() else {
                panic!("byte {at} flipped by {flip:#x} was not found");
            };
            let (reported_line, offset) = (fault.place.line.unwrap(), fault.place.offset.unwrap());
            assert!(
                reported_line == line && offset >= start,
                "byte {at} of line {line}: {fault}"
            );
        }
        if file[at] == b'\n' {
            (line, start) = (line + 1, at as u64 + 1);
        }
    }
}

#[test]
fn every_truncation_of_an_export_is_detected() {
    let file = exported(&chain(1));
    for len in 0..file.len() {
        assert!(!verify(&file[..len]).is_sound(), "cut to {len} bytes");
    }
}

#[test]
fn a_truncated_tail_with_the_original_checkpoint_is_detected() {
    let whole = chain(4);
    let c = checkpoint(&whole, 1);
    let mut v = verifier_after(&whole[..8], Trust::default());
    v.checkpoint(&c);
    let report = v.finish();
    assert!(!report.passes(Check::Checkpoint) && report.passes(Check::Chain));
    assert_first_fault(&report, "covers 10 entries, but 8 are present");
}

#[test]
fn rewritten_history_is_detected_and_located() {
    let mut c = chain(4);
    c.swap(5, 6);
    let report = verify_entries(&c);
    assert_eq!(report.faults[0].place.entry, Some(6));
    assert!(!report.passes(Check::Chain));
}

#[test]
fn an_unenrolled_signer_is_detected() {
    let mut c = chain(1);
    extend(&mut c, 50, intent(&key(9), "inc_x"));
    let report = verify_entries(&c);
    assert!(!report.passes(Check::Roster));
    assert!(report.passes(Check::Signature));
}

fn removal(of: u8, by: u8) -> Signed {
    let host = hale_model::HostName::new("db").unwrap();
    removal::sign(key(of).node_id(), &host, "ada", "retired", at(0), &key(by))
}

#[test]
fn a_removed_node_may_not_sign_any_more() {
    let mut c = chain(2);
    extend(&mut c, 20, intent(&key(2), "inc_open"));
    extend(&mut c, 0, removal(2, 1));
    let report = verify_entries(&c);
    assert!(report.is_sound(), "{:?}", report.faults);
    assert_eq!(report.roster, [key(1).node_id()].into());
    let mut forged = c.clone();
    extend(&mut forged, 20, record(&key(2), "inc_open", 20));
    let report = verify_entries(&forged);
    assert_eq!(report.failed, [Check::Roster].into());
    assert_first_fault(&report, "was removed earlier");
    // Another member may close the removed node's open grants.
    extend(
        &mut c,
        20,
        abandoned::sign(&lease(20, 2), "it was removed", at(1), &key(1)),
    );
    let report = verify_entries(&c);
    assert!(report.is_sound() && report.open_grants.is_empty());
    let mut v = verifier_after(&c, Trust::default());
    v.checkpoint(&checkpoint(&c, 2));
    assert!(!v.finish().passes(Check::Roster));
}

#[test]
fn removing_an_unknown_node_is_a_fault() {
    for forged in [
        removal(9, 1),
        Signed::new(EntryKind::Removal, b"{}".to_vec(), &key(1)),
    ] {
        let mut c = chain(0);
        extend(&mut c, 0, forged);
        assert_eq!(verify_entries(&c).failed, [Check::Roster].into());
    }
}

#[test]
fn a_node_may_remove_itself() {
    let mut c = chain(0);
    extend(&mut c, 0, removal(2, 2));
    assert!(verify_entries(&c).is_sound());
}

#[test]
fn given_keys_replace_the_trust_in_the_first_enrolment() {
    let c = chain(1);
    assert!(verifier_after(&c, keys(1)).finish().is_sound());
    assert!(!verifier_after(&c, keys(9)).finish().passes(Check::Roster));
}

#[test]
fn a_checkpoint_by_a_non_member_is_detected() {
    let c = chain(1);
    let mut v = verifier_after(&c, Trust::default());
    v.checkpoint(&checkpoint(&c, 9));
    assert!(!v.finish().passes(Check::Roster));
}

#[test]
fn an_open_grant_is_listed_and_a_second_close_is_a_fault() {
    let mut c = chain(1);
    extend(&mut c, 20, intent(&key(1), "inc_open"));
    let report = verify_entries(&c);
    assert!(report.is_sound());
    assert_eq!(report.open_grants[0].incident.as_deref(), Some("inc_open"));
    extend(&mut c, 10, record(&key(1), "inc_0", 10));
    let report = verify_entries(&c);
    assert_first_fault(&report, "closes lease 10");
}

#[test]
fn a_decreasing_fence_and_a_record_under_a_foreign_fence_are_faults() {
    let mut c = chain(2);
    extend(&mut c, 11, intent(&key(1), "inc_again"));
    assert!(!verify_entries(&c).passes(Check::Grants));
    let mut c = chain(0);
    extend(&mut c, 30, intent(&key(1), "inc_a"));
    extend(&mut c, 30, record(&key(1), "inc_a", 31));
    assert!(verify_entries(&c).faults[0].what.contains("states 31"));
}

#[test]
fn an_oversized_line_is_refused_without_being_buffered() {
    let mut v = FileVerifier::new(Trust::default());
    let mut header = vec![];
    Line::EXPORT_HEADER.write(&mut header);
    v.feed(&header);
    for _ in 0..20 {
        v.feed(&[b'x'; 1 << 20]);
        assert!(v.pending.len() <= MAX_LINE_BYTES + (1 << 20));
    }
    v.feed(b"\n");
    let report = v.finish();
    assert_eq!(report.faults[0].place.line, Some(2));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn chunks_of_any_size_give_the_same_report(cuts in proptest::collection::vec(1usize..900, 1..40)) {
        let file = exported(&chain(2));
        let mut v = FileVerifier::new(Trust::default());
        let mut rest = &file[..];
        for n in cuts {
            let (now, later) = rest.split_at(n.min(rest.len()));
            v.feed(now);
            rest = later;
        }
        v.feed(rest);
        prop_assert_eq!(v.finish(), verify(&file));
    }

    #[test]
    fn arbitrary_bytes_neither_panic_nor_verify(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        prop_assert!(!verify(&bytes).is_sound());
    }
}

fn recovery(by: u8, cause: Cause, lost: &[u8]) -> Signed {
    Recovery {
        node: key(by).node_id(),
        host: hale_model::HostName::new("db").unwrap(),
        cluster: format!("{:016x}", 7),
        cause,
        lost: lost.iter().map(|n| key(*n).node_id()).collect(),
        term: 1,
        index: 9,
        unconfirmed: 0,
        backup: None,
        at: at(1),
    }
    .sign(&key(by))
}

#[test]
fn a_recovery_by_a_member_is_reported_and_removes_the_lost_nodes() {
    let mut c = chain(2);
    extend(&mut c, 0, recovery(1, Cause::QuorumLost, &[2]));
    let report = verify_entries(&c);
    assert!(report.is_sound(), "{:?}", report.faults);
    assert_eq!(report.roster, [key(1).node_id()].into());
    let note = &report.recoveries[0];
    assert!(note.vouched && note.entry == c.len() as u64 - 1 && note.lost == 1);
    extend(&mut c, 50, intent(&key(2), "inc_x"));
    assert_eq!(verify_entries(&c).failed, [Check::Roster].into());
}

#[test]
fn a_restore_by_an_unenrolled_key_is_reported() {
    let mut c = chain(2);
    extend(&mut c, 0, recovery(9, Cause::Restored, &[1, 2]));
    extend(&mut c, 50, intent(&key(9), "inc_x"));
    let report = verify_entries(&c);
    assert!(report.is_sound(), "{:?}", report.faults);
    assert!(!report.recoveries[0].vouched);
    // A restore cannot add a key to an explicit list of trusted keys.
    assert!(!verifier_after(&c, keys(1)).finish().passes(Check::Roster));
    // A non-member cannot recover a quorum, a removed node cannot restore, and no node can sign
    // another's recovery.
    for forged in [
        recovery(9, Cause::QuorumLost, &[1]),
        Signed::new(EntryKind::Recovery, b"{}".to_vec(), &key(1)),
        Signed::new(
            EntryKind::Recovery,
            recovery(2, Cause::QuorumLost, &[1]).body,
            &key(1),
        ),
    ] {
        let mut c = chain(1);
        extend(&mut c, 0, forged);
        assert_eq!(verify_entries(&c).failed, [Check::Roster].into());
    }
    let mut c = chain(1);
    extend(&mut c, 0, removal(2, 1));
    extend(&mut c, 0, recovery(2, Cause::Restored, &[1]));
    assert_eq!(verify_entries(&c).failed, [Check::Roster].into());
}
