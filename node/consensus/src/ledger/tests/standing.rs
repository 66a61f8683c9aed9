//! Standing approvals and learned fixes.

use super::access::{Sender, added, administer, local, refused};
use super::levels::environment;
use super::record::{name, version};
use super::*;
use hale_model::access::{AccessChange, Policy, Role};
use hale_model::learned::{EarlierFix, Evidence, LearnedFix};
use hale_model::ledger::{Always, STANDING_ENDED, StandingState};
use serde_json::Value;

fn shop() -> ServiceName {
    "shop".parse().unwrap()
}

fn body(kind: EntryKind, by: u8, body: &Value) -> Signed {
    Signed::new(kind, canonical::to_bytes(body).unwrap(), &key(by))
}

/// Returns a ledger in which host 0 asks to restart the shop. Host 2 is in another environment.
fn asked(obstacle: Option<&str>) -> Ledger {
    let mut ledger = cluster();
    for (node, name) in [(0, "production"), (1, "production"), (2, "staging")] {
        done(&mut ledger, 10, environment(node, name));
    }
    done(&mut ledger, 10, version(0, 1));

    let always = Always {
        obstacle: obstacle.map(Into::into),
        ..Always::default()
    };
    let planned = json!({"service": "shop", "scope": scope(2), "playbook_digest": plan(1)});
    let shown = json!({"plan": planned, "review": {"always": always}});
    let request = Approval {
        plan: canonical::to_bytes(&shown).unwrap(),
        ..approval_request(1, 0)
    };
    done(&mut ledger, 11, Command::AskApproval(request));
    ledger
}

/// Approves the request, and for good if a scope is given.
fn approve(ledger: &mut Ledger, sender: &Sender, scope: Option<Value>) -> Result<(), String> {
    let answer = scope.map_or(json!({}), |scope| json!({"always": {"scope": scope}}));
    let command = Command::Answer {
        approval: approval_id(1),
        plan_digest: plan(1),
        approve: true,
        by: sender.actor.name.clone(),
        entry: sender.entry(EntryKind::Approval, answer),
    };
    sender.send(ledger, command)
}

/// Returns the approved run if `number` is 1, and otherwise one that cites the standing approval.
fn request(node: u8, number: u8) -> Acquire {
    let cited = (number > 1).then(|| approval_id(1));
    let intent =
        json!({"plan": {"standing_approval": cited, "playbook_digest": plan(1)}, "n": number});
    Acquire {
        service: Some(shop()),
        entry: body(EntryKind::Intent, node, &intent),
        ..acquire(node, node, number, (number == 1).then_some(1))
    }
}

fn run(ledger: &mut Ledger, node: u8, number: u8, ending: (Disposition, OutcomeStatus)) {
    let fence = granted(ledger, 200 + u64::from(number), request(node, number));
    let cited = (number > 1).then(|| approval_id(1));
    let record = json!({"decision": {"standing_approval": cited}, "n": number});
    let close = Command::Close {
        fence,
        holder: key(node).node_id(),
        disposition: ending.0,
        outcome: ending.1,
        entry: body(EntryKind::Record, node, &record),
    };
    done(ledger, 200 + u64::from(number), close);
}

const WORKED: (Disposition, OutcomeStatus) = (Disposition::Done, OutcomeStatus::Success);
const USELESS: (Disposition, OutcomeStatus) = (Disposition::Done, OutcomeStatus::Escalated);
const DECLINED: (Disposition, OutcomeStatus) = (Disposition::Released, OutcomeStatus::Aborted);

/// Returns the hosts on which the standing approval applies, also after the state is stored and read.
fn reach(ledger: &mut Ledger) -> Vec<u8> {
    let ledger = ledger.reopened();
    let applies =
        |n: &u8| (ledger.standing_approvals()).any(|one| ledger.is_standing_on(one, &host(*n)));
    (0..3).filter(applies).collect()
}

fn active() -> Ledger {
    let mut ledger = asked(None);
    approve(&mut ledger, &local(0), Some(json!({}))).unwrap();
    assert!(reach(&mut ledger).is_empty(), "its run has yet to work");
    run(&mut ledger, 0, 1, WORKED);
    ledger
}

pub(super) fn end(by: &Sender) -> Command {
    let end = json!({"event": STANDING_ENDED, "approval": approval_id(1), "reason": "", "by": by.actor.name});
    Command::EndStanding {
        entry: by.entry(EntryKind::Approval, end),
    }
}

#[test]
fn it_covers_its_environment_once_its_run_has_worked() {
    let mut ledger = active();
    assert_eq!(reach(&mut ledger), [0, 1]);
    refusal(&mut ledger, 300, Command::Acquire(request(2, 9)));

    run(&mut ledger, 1, 2, WORKED);
    run(&mut ledger, 1, 3, DECLINED);
    let standing = ledger.standing_approval(&approval_id(1)).unwrap();
    assert_eq!((standing.uses, standing.state), (1, StandingState::Active));
}

#[test]
fn it_never_begins_without_a_run_that_worked() {
    for ending in [USELESS, DECLINED] {
        let mut ledger = asked(None);
        approve(&mut ledger, &local(0), Some(json!({}))).unwrap();
        refusal(&mut ledger, 150, Command::Acquire(request(1, 2)));
        run(&mut ledger, 0, 1, ending);
        assert!(reach(&mut ledger).is_empty());
    }

    let mut ledger = asked(None);
    approve(&mut ledger, &local(0), None).unwrap();
    run(&mut ledger, 0, 1, WORKED);
    assert_eq!(ledger.standing_approvals().count(), 0);
}

#[test]
fn a_failure_a_relapse_an_edit_or_a_revocation_ends_it() {
    let relapse = |ledger: &mut Ledger| {
        let seen = Command::Seen {
            node: key(0).node_id(),
            playbook: name(),
            service: Some(shop()),
            what: Sighting::Relapsed,
        };
        done(ledger, 300, seen);
    };
    type Act = fn(&mut Ledger);
    let endings: [(Act, &str); 4] = [
        (
            |l| run(l, 1, 2, USELESS),
            "a run on host-1 did not end the outage",
        ),
        (relapse, "the fault returned on host-0"),
        (
            |l| drop(done(l, 300, version(1, 2))),
            "its playbook has changed",
        ),
        (
            |l| local(0).send(l, end(&local(0))).unwrap(),
            "local:host-0 revoked it",
        ),
    ];
    for (cause, why) in endings {
        let mut ledger = active();
        cause(&mut ledger);
        assert_eq!(
            ledger.standing_approvals().next().unwrap().end.as_deref(),
            Some(why)
        );
        refusal(&mut ledger, 400, Command::Acquire(request(1, 9)));
    }
}

#[test]
fn a_relapse_also_ends_the_other_approvals_of_the_remedy() {
    let mut ledger = active();
    let mut unused = ledger.standing_approval(&approval_id(1)).unwrap().clone();
    (unused.id, unused.runs) = (approval_id(2), vec![]);
    ledger.put_standing(unused);

    let seen = Command::Seen {
        node: key(0).node_id(),
        playbook: name(),
        service: Some(shop()),
        what: Sighting::Relapsed,
    };
    done(&mut ledger, 300, seen);
    assert!(reach(&mut ledger).is_empty());
}

#[test]
fn a_run_on_the_whole_host_needs_the_approvers_of_its_other_services() {
    let mut ledger = active();
    let policy = Policy {
        name: "two".into(),
        scope: serde_json::from_value(json!({"services": ["db"]})).unwrap(),
        approvers: 2,
        exclude_requester: false,
    };
    administer(&mut ledger, AccessChange::PolicySet { policy });
    let services = Command::Services {
        node: key(1).node_id(),
        services: vec!["db".parse().unwrap(), shop()],
    };
    done(&mut ledger, 299, services);
    let with_scope = |scope| Acquire {
        scope,
        ..request(1, 2)
    };

    let wide = with_scope(Scope::Host(host(1)));
    refusal(&mut ledger, 300, Command::Acquire(wide));
    let narrow = with_scope(Scope::Service(host(1), shop()));
    granted(&mut ledger, 301, narrow);
}

#[test]
fn a_viewer_cannot_revoke_it() {
    let mut ledger = active();
    let viewer = added(&mut ledger, "vic", Role::Viewer, json!({}));
    refused(viewer.send(&mut ledger, end(&viewer)), "operator");
    assert_eq!(reach(&mut ledger), [0, 1]);
}

#[test]
fn it_reaches_no_further_than_its_approvers_scope() {
    let mut ledger = asked(None);
    let scope = json!({"hosts": ["host-0"]});
    let ada = added(&mut ledger, "ada", Role::Approver, scope.clone());
    refused(
        approve(&mut ledger, &ada, Some(json!({}))),
        "misstates the scope",
    );

    approve(&mut ledger, &ada, Some(scope)).unwrap();
    run(&mut ledger, 0, 1, WORKED);
    assert_eq!(reach(&mut ledger), [0]);
    refusal(&mut ledger, 300, Command::Acquire(request(1, 2)));
}

#[test]
fn it_needs_as_many_people_as_each_hosts_policy() {
    for (guarded, answers, expected) in [
        ("host-0", &[true, true][..], &[0, 1][..]),
        ("host-0", &[true, false], &[]),
        ("host-1", &[true], &[0]),
    ] {
        let mut ledger = asked(None);
        let people = ["ada", "bo"].map(|name| added(&mut ledger, name, Role::Approver, json!({})));
        let policy = Policy {
            name: "two".into(),
            scope: serde_json::from_value(json!({"hosts": [guarded]})).unwrap(),
            approvers: 2,
            exclude_requester: false,
        };
        administer(&mut ledger, AccessChange::PolicySet { policy });

        for (person, is_always) in people.iter().zip(answers) {
            approve(&mut ledger, person, is_always.then(|| json!({}))).unwrap();
        }
        run(&mut ledger, 0, 1, WORKED);
        assert_eq!(reach(&mut ledger), expected, "{guarded} {answers:?}");
    }
}

#[test]
fn neither_an_assistant_nor_a_request_with_an_obstacle_gets_one() {
    let mut ledger = asked(Some("a deliberate stop"));
    refused(
        approve(&mut ledger, &local(0), Some(json!({}))),
        "a deliberate stop",
    );
    assert_eq!(
        ledger.approval(&approval_id(1)).unwrap().state,
        ApprovalState::Waiting
    );

    let mut ledger = asked(None);
    let assistant = added(&mut ledger, "bot", Role::Proposer, json!({}));
    refused(
        approve(&mut ledger, &assistant, Some(json!({}))),
        "approver",
    );
}

fn evidence(cause: &str) -> Evidence {
    Evidence {
        cause: cause.into(),
        ..Evidence::default()
    }
}

/// Returns node 0's report of what ended an outage on a host.
pub(super) fn learn(on: u8, number: u64, cause: &str) -> Command {
    let at = Timestamp::from_secs(number as i64);
    let fix = EarlierFix {
        incident: IncidentId::at(at, 0),
        host: host(on),
        at,
        account: number.to_string(),
        actions: vec![],
        has_tried: false,
    };
    Command::Learn {
        node: key(0).node_id(),
        fix: Box::new(LearnedFix {
            service: shop(),
            evidence: vec![evidence(cause)],
            fix,
        }),
    }
}

#[test]
fn the_latest_fix_of_the_same_outage_is_recalled() {
    let mut ledger = cluster();
    for (number, cause) in [(1, "hung"), (2, "erroring"), (3, "hung")] {
        done(&mut ledger, 10, learn(0, number, cause));
    }
    refusal(&mut ledger, 10, learn(1, 4, "hung"));

    let ledger = ledger.reopened();
    let recalled = |cause| {
        Some(
            ledger
                .earlier_fix(&shop(), &evidence(cause))?
                .account
                .as_str(),
        )
    };
    assert_eq!(
        ["hung", "erroring", "full"].map(recalled),
        [Some("3"), Some("2"), None]
    );
    assert_eq!(ledger.learned.len(), 2);
}
