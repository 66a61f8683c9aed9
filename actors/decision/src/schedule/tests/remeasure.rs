//! Causes that change while an incident is open, and plans that are withheld.

use super::simulation::Step::Cause;
use super::*;
use hale_model::decision::Withheld;
use hale_model::diagnosis::Condition;

pub(super) const BLOCKED: Step = Cause(Condition::Blocked, "dependency_down");
pub(super) const UNBLOCKED: Step = Cause(Condition::Unblocked, "crashed");

pub(super) fn withheld(id: IncidentId) -> Event {
    let plan = Withheld {
        playbook: PlaybookName::new("a").unwrap(),
        reason: "a backup is running".into(),
        needs_operator: false,
    };
    Event::Ended(id, Outcome::Withheld(plan))
}

/// Starts a blocked service's incident with this route for `a`, continues with the steps after
/// second 10, and compares the reported decisions.
#[track_caller]
fn check(route: hale_model::Route, steps: &[Step], expected: &str) -> Simulation {
    let start = [BLOCKED, Verdict(route, "a"), Start("db", Down), Until(10)];
    let mut simulation = run(&[&start[..], steps, &[Wait(100)]].concat());
    simulation.log.retain(|line| !line.starts_with("eval"));
    assert_eq!(simulation.log.join(" "), expected);
    simulation
}

#[test]
fn a_service_is_started_once_its_blocker_is_gone() {
    let back = [UNBLOCKED, Verdict(Execute, "a")];
    let simulation = check(Escalate, &back, "escalate:a@6 execute:a@14");
    assert_eq!(
        simulation.scheduler.incidents()[0].cause.as_deref(),
        Some("crashed")
    );
    check(Ask, &back, "ask:a@6 execute:a@14");
    for outcome in [
        |id| Event::Ended(id, Outcome::Ineffective),
        |id| Event::Ended(id, Outcome::GaveUp(None)),
        |id| Event::Ended(id, Outcome::NeedsApproval),
    ] {
        check(
            Execute,
            &[Send("db", outcome), UNBLOCKED],
            "execute:a@0 execute:a@12",
        );
    }
}

#[test]
fn a_start_is_repeated_only_after_another_blocker_and_at_most_3_times() {
    let rounds = |between: Step| {
        let round = [
            UNBLOCKED,
            Wait(4),
            Send("db", |id| Event::Ended(id, Outcome::Ineffective)),
            between,
            Wait(12),
        ];
        let mut steps = vec![Verdict(Execute, "a")];
        steps.extend(std::iter::repeat_n(round, 5).flatten());
        steps
    };
    check(
        Escalate,
        &rounds(Cause(Condition::Failing, "crash_loop")),
        "escalate:a@6 execute:a@14",
    );
    check(
        Escalate,
        &rounds(BLOCKED),
        "escalate:a@6 execute:a@14 execute:a@30 execute:a@46",
    );
}

#[test]
fn another_cause_counts_only_if_it_is_measured_twice() {
    let hung = |seconds| {
        [
            Verdict(Execute, "b"),
            Cause(Condition::Failing, "hung"),
            Wait(seconds),
            Cause(Condition::Unknown, ""),
        ]
    };
    check(Escalate, &hung(4), "escalate:a@6");
    check(Escalate, &hung(8), "escalate:a@6 execute:b@18");
}

#[test]
fn nothing_starts_after_a_denial() {
    let steps = [
        Send("db", |id| Event::Ended(id, Outcome::Denied)),
        UNBLOCKED,
        Verdict(Execute, "b"),
    ];
    check(Ask, &steps, "ask:a@6");
}

#[test]
fn measurements_slow_down_but_do_not_stop() {
    let times = check(Escalate, &[Until(7200)], "escalate:a@6").measured_at;
    for pair in times.windows(2) {
        let limit = if pair[0] < 600 { 10 } else { 60 };
        assert!((3..=limit).contains(&(pair[1] - pair[0])), "{pair:?}");
    }
    assert!(times.last() > Some(&7200) && times.len() < 400);
}

#[test]
fn a_withheld_plan_is_replaced_at_once_and_tried_again_later() {
    let then = |verdict| [verdict, Send("db", withheld), Verdict(Ask, "a")];
    check(
        Ask,
        &then(Verdict(Escalate, "a")),
        "ask:a@6 escalate:a@10 ask:a@30",
    );
    check(Ask, &then(Verdict(Ask, "b")), "ask:a@6 ask:b@10 ask:a@30");
}

#[test]
fn a_request_does_not_take_the_retry_from_a_declined_playbook() {
    let steps = [
        Verdict(Ask, "b"),
        Send("db", |id| Event::Ended(id, Outcome::Declined)),
        Until(20),
        Verdict(Execute, "a"),
    ];
    check(Execute, &steps, "execute:a@0 ask:b@16 execute:a@30");
}

#[test]
fn what_an_approved_run_causes_is_not_reported() {
    let steps = [
        Send("db", Event::Answered),
        Verdict(Ask, "b"),
        Start("db", Check),
        Wait(5),
        Step::Fixed("db"),
        Stop("db"),
    ];
    check(Ask, &steps, "ask:a@6");
}

#[test]
fn a_restore_learns_of_the_restart_that_failed() {
    use hale_model::change::{Change, Kind, Part, State};
    let simulation = check(Escalate, &[], "escalate:a@6");
    let mut incident = simulation.scheduler.incidents().remove(0);
    let attempts = crate::schedule::Attempts {
        ineffective: vec![PlaybookName::new("service_restart").unwrap()],
        ..Default::default()
    };
    assert_eq!(attempts.for_run(incident.clone()).tags, incident.tags);
    incident.changes.push(Change {
        service: hale_model::ServiceName::new("db").unwrap(),
        at: incident.opened_at,
        part: Part::Release,
        kind: Kind::Modified,
        state: State::Unverified,
        subject: "/srv/db/current".into(),
        summary: String::new(),
        diff: None,
        evidence: Some("a restart has not helped".into()),
        rejected_at: None,
    });
    let tags = attempts.for_run(incident).tags;
    assert_eq!(tags["tried_in_vain"], "service_restart");
}

#[test]
fn a_withheld_plan_is_not_retried_before_its_replacement_is_decided() {
    let simulation = run(&[
        Verdict(Ask, "a"),
        Start("db", Down),
        Until(10),
        Slow(true),
        Send("db", withheld),
        Wait(50),
    ]);
    let id = simulation.scheduler.incidents().remove(0).id;
    assert_eq!(simulation.scheduler.store.attempts(&id).withheld.len(), 1);
}

#[test]
fn an_escalation_replaces_the_offer_of_last_resort_only_if_the_cause_changes() {
    let playbook = crate::confidence::last_resort::PLAYBOOK;
    for (cause, expected) in [
        (BLOCKED, true),
        (Cause(Condition::Failing, "busy"), true),
        (Cause(Condition::Failing, "crash_loop"), false),
    ] {
        let simulation = run(&[
            Cause(Condition::Failing, "crash_loop"),
            Verdict(Ask, playbook),
            Start("db", Down),
            Until(10),
            cause,
            Verdict(Escalate, "b"),
            Wait(30),
        ]);
        let log = simulation.log.join(" ");
        assert_eq!(log.contains("escalate:b"), expected, "{log}");
    }
}
