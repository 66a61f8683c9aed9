//! Tests of leases, approvals and entry validation, and helpers for the other ledger tests.

mod access;
mod audit;
mod authority;
mod breaker;
mod budgets;
mod deltas;
mod fleet;
mod golden;
mod levels;
mod maintenance;
mod notes;
mod notifications;
mod participation;
mod publications;
mod queue;
mod random;
mod record;
mod recovery;
mod replacements;
mod requester;
mod rollout;
mod roster;
mod shared_leases;
mod signals;
mod standing;

use super::*;
use hale_audit::recovery::{Cause, Recovery};
use hale_audit::{enrolment, removal};
use hale_model::ledger::{Acquire, ApprovalState, Disposition, History, Scope, Sighting};
use hale_model::{IncidentId, Keypair, OutcomeStatus, Timestamp, canonical};
use serde_json::json;

fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n + 1; 32])
}

fn signed(kind: EntryKind, by: u8, text: &str) -> Signed {
    Signed::new(
        kind,
        canonical::to_bytes(&json!({ "what": text })).unwrap(),
        &key(by),
    )
}

fn enrol(n: u8, by: u8) -> Command {
    let host = HostName::new(format!("host-{n}")).unwrap();
    let entry = signed(EntryKind::Enrolment, by, &format!("enrol {n}"));
    Command::Enrol {
        node: key(n).node_id(),
        host,
        entry,
    }
}

fn recovered(by: u8, cause: Cause, lost: &[u8]) -> Command {
    let lost: BTreeSet<_> = lost.iter().map(|n| key(*n).node_id()).collect();
    let recovery = Recovery {
        node: key(by).node_id(),
        host: HostName::new(format!("host-{by}")).unwrap(),
        cluster: format!("{:016x}", 7),
        cause,
        lost: lost.clone(),
        term: 1,
        index: 9,
        unconfirmed: 0,
        backup: None,
        at: Timestamp::from_millis(1_000),
    };
    Command::Recovered {
        by: key(by).node_id(),
        lost: lost.into_iter().collect(),
        entry: recovery.sign(&key(by)),
    }
}

fn scope(n: u8) -> Scope {
    let host = |h: u8| HostName::new(format!("host-{h}")).unwrap();
    match n % 6 {
        0 => Scope::Host(host(0)),
        1 => Scope::Host(host(1)),
        2 => Scope::Service(host(0), ServiceName::new("a").unwrap()),
        3 => Scope::Service(host(0), ServiceName::new("b").unwrap()),
        4 => Scope::Service(host(1), ServiceName::new("a").unwrap()),
        _ => Scope::Custom("deploys".into()),
    }
}

fn plan(n: u8) -> Digest {
    Digest::of(&[n])
}

fn acquire(by: u8, on: u8, run: u8, approval: Option<u8>) -> Acquire {
    Acquire {
        scope: scope(on),
        holder: key(by).node_id(),
        ttl_ms: 30_000,
        execution: ExecutionId::new(format!("exe_{run}")).unwrap(),
        plan_digest: plan(approval.unwrap_or(run)),
        playbook: PlaybookName::new("restart").unwrap(),
        service: None,
        approval: approval.map(approval_id),
        entry: signed(EntryKind::Intent, by, &format!("intent {run}")),
    }
}

fn approval_id(n: u8) -> ApprovalId {
    ApprovalId::new(format!("apr_{n}")).unwrap()
}

fn approval_request(n: u8, by: u8) -> Approval {
    Approval {
        id: approval_id(n),
        incident: IncidentId::new("inc_1").unwrap(),
        host: HostName::new("host-0").unwrap(),
        node: key(by).node_id(),
        playbook: PlaybookName::new("restart").unwrap(),
        version: "1.0.0".into(),
        plan_digest: plan(n),
        plan: b"{}".to_vec(),
        rationale: "it is not idempotent".into(),
        confidence_ppm: 800_000,
        ttl_ms: 60_000,
        asked_at_ms: 0,
        state: ApprovalState::Waiting,
        answered_by: None,
        entry: signed(EntryKind::Approval, by, &format!("ask {n}")),
    }
}

fn answer(n: u8, approve: bool) -> Command {
    Command::Answer {
        approval: approval_id(n),
        plan_digest: plan(n),
        approve,
        by: "ada".into(),
        entry: signed(EntryKind::Approval, 0, &format!("answer {n} {approve}")),
    }
}

fn close(fence: Fence, holder: u8, text: &str) -> Command {
    Command::Close {
        fence,
        holder: key(holder).node_id(),
        disposition: Disposition::Done,
        outcome: OutcomeStatus::Success,
        entry: signed(EntryKind::Record, holder, text),
    }
}

fn freeze(frozen: bool) -> Command {
    let entry = signed(EntryKind::Freeze, 0, if frozen { "freeze" } else { "thaw" });
    Command::Freeze {
        frozen,
        by: "ada".into(),
        reason: "maintenance".into(),
        entry,
    }
}

/// Returns a ledger with 3 members and the first rules version.
fn founded() -> Ledger {
    let mut ledger = Ledger::default();
    for n in 0..3 {
        let applied = ledger.apply(u64::from(n) + 1, enrol(n, 0));
        assert!(
            matches!(applied.answer, Answer::Done { entry: Some(_) }),
            "{applied:?}"
        );
    }
    ledger
}

/// Returns a ledger with 3 members, verifiable enrolments and the newest rules.
fn cluster() -> Ledger {
    cluster_and_chain().0
}

/// Returns the entries that [`cluster`] begins with.
fn founding() -> Vec<Entry> {
    cluster_and_chain().1
}

fn cluster_and_chain() -> (Ledger, Vec<Entry>) {
    let (mut ledger, mut chain) = (Ledger::default(), vec![]);
    ledger.apply(1, Command::Rules { version: RULES });
    for n in 0..3 {
        let (node, host) = (key(n).node_id(), host(n));
        let entry = enrolment::sign(node, &host, &key(0));
        let command = Command::Enrol { node, host, entry };
        chain.extend(done(&mut ledger, u64::from(n) + 2, command).entries);
    }
    (ledger, chain)
}

fn host(n: u8) -> HostName {
    HostName::new(format!("host-{n}")).unwrap()
}

fn remove(n: u8, by: u8) -> Command {
    let (node, at) = (key(n).node_id(), Timestamp::from_millis(0));
    Command::Remove {
        node,
        by: "ada".into(),
        reason: "retired".into(),
        entry: removal::sign(node, &host(n), "ada", "retired", at, &key(by)),
    }
}

fn done(ledger: &mut Ledger, index: u64, command: Command) -> Applied {
    let applied = ledger.apply(index, command);
    assert!(
        matches!(applied.answer, Answer::Done { .. }),
        "{:?}",
        applied.answer
    );
    applied
}

fn granted(ledger: &mut Ledger, index: u64, request: Acquire) -> Fence {
    match ledger.apply(index, Command::Acquire(request)).answer {
        Answer::Granted { fence, .. } => fence,
        other => panic!("not granted: {other:?}"),
    }
}

fn refusal(ledger: &mut Ledger, index: u64, command: Command) -> Refusal {
    let before = ledger.encode().unwrap();
    let applied = ledger.apply(index, command);
    assert!(applied.entries.is_empty() && applied.news.is_empty());
    assert_eq!(
        ledger.encode().unwrap(),
        before,
        "a refusal changes nothing"
    );
    match applied.answer {
        Answer::Refused(refusal) => refusal,
        other => panic!("not refused: {other:?}"),
    }
}

fn report_abandoned(fence: Fence, holder: NodeId, entry: Signed) -> Command {
    Command::Close {
        fence,
        holder,
        disposition: Disposition::Abandoned,
        outcome: OutcomeStatus::Abandoned,
        entry,
    }
}

fn renew_lease(fence: Fence, by: u8) -> Command {
    Command::Renew {
        fence,
        holder: key(by).node_id(),
        ttl_ms: 5_000,
    }
}

fn expire_lease(fence: Fence, generation: u64) -> Command {
    Command::Expire { fence, generation }
}

/// Returns the answer to a successful [`acquire`] request.
fn grant_of(fence: Fence) -> Answer {
    Answer::Granted {
        fence,
        ttl_ms: 30_000,
    }
}

fn not_waiting(n: u8, state: ApprovalState) -> Refusal {
    let id = approval_id(n);
    Refusal::NotWaiting { id, state }
}

fn approval_state(ledger: &Ledger, n: u8) -> ApprovalState {
    ledger.approval(&approval_id(n)).unwrap().state
}

#[track_caller]
fn assert_granted(ledger: &mut Ledger, index: u64, command: Command) {
    let answer = ledger.apply(index, command).answer;
    assert!(matches!(answer, Answer::Granted { .. }), "{answer:?}");
}

#[track_caller]
fn assert_bad_entry(ledger: &mut Ledger, index: u64, command: Command) {
    let why = refusal(ledger, index, command);
    assert!(matches!(why, Refusal::BadEntry(_)), "{why}");
}

#[track_caller]
fn assert_full(ledger: &mut Ledger, index: u64, command: Command) {
    let why = refusal(ledger, index, command);
    assert!(matches!(why, Refusal::Full { .. }), "{why}");
}

#[track_caller]
fn assert_unknown_node(ledger: &mut Ledger, index: u64, command: Command, node: NodeId) {
    assert_eq!(refusal(ledger, index, command), Refusal::UnknownNode(node));
}

#[track_caller]
fn assert_stale_fence(ledger: &mut Ledger, index: u64, command: Command, fence: Fence) {
    assert_eq!(refusal(ledger, index, command), Refusal::StaleFence(fence));
}

#[test]
fn a_grant_logs_its_intent_with_its_fencing_token() {
    let mut ledger = founded();
    let applied = ledger.apply(17, Command::Acquire(acquire(0, 0, 1, None)));
    assert_eq!(applied.answer, grant_of(Fence(17)));
    let [entry] = &applied.entries[..] else {
        panic!()
    };
    assert_eq!(
        (entry.kind, entry.fence, entry.index),
        (EntryKind::Intent, Fence(17), 3)
    );
}

#[test]
fn grants_in_one_log_entry_get_distinct_fencing_tokens() {
    let mut ledger = founded();
    assert_eq!(granted(&mut ledger, 9, acquire(0, 0, 1, None)), Fence(9));
    assert_eq!(granted(&mut ledger, 9, acquire(1, 1, 2, None)), Fence(10));
    assert_eq!(granted(&mut ledger, 10, acquire(2, 5, 3, None)), Fence(11));
}

#[test]
fn a_repeated_request_returns_the_same_grant() {
    let mut ledger = founded();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    let again = ledger.apply(10, Command::Acquire(acquire(0, 0, 1, None)));
    assert_eq!(again.answer, grant_of(fence));
    assert!(again.entries.is_empty(), "the intent is not written twice");
    let other_plan = Acquire {
        plan_digest: plan(9),
        ..acquire(0, 0, 1, None)
    };
    let refused = refusal(&mut ledger, 11, Command::Acquire(other_plan));
    assert!(matches!(refused, Refusal::PlanChanged { .. }));
}

#[test]
fn a_host_lease_blocks_its_services_until_it_expires() {
    let mut ledger = founded();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    let service = Command::Acquire(acquire(1, 2, 2, None));
    assert!(matches!(
        refusal(&mut ledger, 10, service.clone()),
        Refusal::Held { .. }
    ));
    let renew = renew_lease(fence, 0);
    assert_eq!(
        ledger.apply(11, renew.clone()).answer,
        Answer::Renewed { generation: 1 }
    );
    let stale = expire_lease(fence, 0);
    assert_stale_fence(&mut ledger, 12, stale, fence);
    ledger.apply(13, expire_lease(fence, 1));
    assert_granted(&mut ledger, 14, service);
    assert_stale_fence(&mut ledger, 15, renew, fence);
    // The holder can still close the expired grant.
    let applied = ledger.apply(16, close(fence, 0, "late"));
    assert!(matches!(applied.answer, Answer::Done { entry: Some(_) }));
}

#[test]
fn closing_a_grant_is_idempotent() {
    let mut ledger = founded();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    assert_stale_fence(&mut ledger, 10, close(fence, 1, "not mine"), fence);
    let first = ledger.apply(11, close(fence, 0, "done"));
    let again = ledger.apply(12, close(fence, 0, "done"));
    assert_eq!(first.answer, again.answer);
    assert!(again.entries.is_empty());
    let other = close(fence, 0, "otherwise");
    assert_eq!(
        refusal(&mut ledger, 13, other),
        Refusal::AlreadyClosed(fence)
    );
    let rerun = Command::Acquire(acquire(0, 0, 1, None));
    assert_eq!(
        refusal(&mut ledger, 14, rerun),
        Refusal::AlreadyClosed(fence)
    );
    let history = ledger.history(&PlaybookName::new("restart").unwrap(), None);
    assert_eq!(
        history,
        History {
            succeeded: 1,
            ..History::default()
        }
    );
}

#[test]
fn another_node_can_abandon_only_an_expired_grant() {
    let mut ledger = founded();
    let fence = granted(&mut ledger, 9, acquire(0, 0, 1, None));
    let entry = signed(EntryKind::Record, 2, "it never came back");
    let report = report_abandoned(fence, key(0).node_id(), entry);
    assert_eq!(
        refusal(&mut ledger, 10, report.clone()),
        Refusal::BadSignature
    );
    ledger.apply(11, expire_lease(fence, 0));
    assert!(matches!(
        ledger.apply(12, report).answer,
        Answer::Done { entry: Some(_) }
    ));
    assert_eq!(ledger.leases().count(), 0);
}

#[test]
fn an_approval_is_given_for_one_plan_and_used_once() {
    let mut ledger = founded();
    ledger.apply(5, Command::AskApproval(approval_request(1, 0)));
    let run = |n| Command::Acquire(acquire(0, 0, n, Some(1)));
    let refused = refusal(&mut ledger, 6, run(1));
    assert_eq!(refused, not_waiting(1, ApprovalState::Waiting));
    let wrong = Command::Answer {
        approval: approval_id(1),
        plan_digest: plan(2),
        approve: true,
        by: "ada".into(),
        entry: signed(EntryKind::Approval, 0, "x"),
    };
    assert!(matches!(
        refusal(&mut ledger, 7, wrong),
        Refusal::PlanChanged { .. }
    ));
    ledger.apply(8, answer(1, true));
    let changed = Acquire {
        plan_digest: plan(3),
        ..acquire(0, 0, 1, Some(1))
    };
    let refused = refusal(&mut ledger, 9, Command::Acquire(changed));
    assert!(matches!(refused, Refusal::PlanChanged { .. }));
    assert_granted(&mut ledger, 10, run(1));
    assert_eq!(approval_state(&ledger, 1), ApprovalState::Used);
    let refused = refusal(&mut ledger, 11, run(2));
    assert_eq!(refused, not_waiting(1, ApprovalState::Used));
}

#[test]
fn an_expired_approval_cannot_be_decided() {
    let mut ledger = founded();
    ledger.apply(5, Command::AskApproval(approval_request(1, 0)));
    let expired = Command::CloseApproval {
        approval: approval_id(1),
        state: ApprovalState::Expired,
        entry: signed(EntryKind::Approval, 2, "expired"),
    };
    assert_eq!(ledger.apply(6, expired).entries.len(), 1);
    let refused = refusal(&mut ledger, 7, answer(1, true));
    assert_eq!(refused, not_waiting(1, ApprovalState::Expired));
}

#[test]
fn a_freeze_blocks_new_grants_but_allows_closing() {
    let mut ledger = founded();
    let fence = granted(&mut ledger, 5, acquire(0, 0, 1, None));
    ledger.apply(6, freeze(true));
    let request = Command::Acquire(acquire(1, 1, 2, None));
    assert!(matches!(
        refusal(&mut ledger, 7, request.clone()),
        Refusal::Frozen { .. }
    ));
    done(&mut ledger, 8, close(fence, 0, "x"));
    ledger.apply(9, freeze(false));
    assert_granted(&mut ledger, 10, request);
}

#[test]
fn invalid_entries_are_refused() {
    let mut ledger = founded();
    let append = |entry| Command::Append { entry };
    let outsider = signed(EntryKind::Record, 9, "x");
    assert_unknown_node(&mut ledger, 5, append(outsider.clone()), outsider.signer);
    let good = signed(EntryKind::Record, 0, "x");
    let forged = Signed {
        signer: key(1).node_id(),
        ..good.clone()
    };
    assert_eq!(
        refusal(&mut ledger, 5, append(forged)),
        Refusal::BadSignature
    );
    let kind = signed(EntryKind::Intent, 0, "x");
    let loose = Signed::new(EntryKind::Record, b"{\"b\": 1}".to_vec(), &key(0));
    let twice = Signed::new(EntryKind::Record, b"{\"a\":1,\"a\":1}".to_vec(), &key(0));
    let none = Signed::new(EntryKind::Record, b"no json".to_vec(), &key(0));
    let large = Signed::new(EntryKind::Record, vec![b' '; (1 << 20) + 1], &key(0));
    for entry in [kind, loose, twice, none, large] {
        assert_bad_entry(&mut ledger, 5, append(entry));
    }
    done(&mut ledger, 5, append(good));
}

#[test]
fn a_node_that_never_closes_does_not_starve_the_others() {
    let mut ledger = founded();
    for n in 0..=limits::MAX_OPEN_GRANTS_PER_NODE {
        let request = Acquire {
            scope: Scope::Custom(format!("scope {n}")),
            execution: ExecutionId::new(format!("exe_{n}")).unwrap(),
            ..acquire(0, 0, 1, None)
        };
        let applied = ledger.apply(10 + n as u64, Command::Acquire(request));
        let fits = n < limits::MAX_OPEN_GRANTS_PER_NODE;
        assert_eq!(
            matches!(applied.answer, Answer::Granted { .. }),
            fits,
            "{n}"
        );
    }
    granted(&mut ledger, 500, acquire(1, 1, 200, None));
}

#[test]
fn damaged_state_is_refused() {
    let bytes = founded().encode().unwrap();
    for at in 0..bytes.len() {
        let mut bad = bytes.clone();
        bad[at] ^= 1;
        assert!(Ledger::decode(&bad).is_err(), "byte {at}");
    }
    assert!(Ledger::decode(&bytes[..bytes.len() - 1]).is_err());
}
