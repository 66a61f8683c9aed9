//! Scenarios on a virtual clock. `eval@2` is an evaluation at second 2, and `ask:a@6` is a reported
//! decision to request approval for playbook `a` at second 6.

mod attention;
mod order;
mod recovery;
mod simulation;
mod steps;
mod waiting;

use super::persistence::{CORRELATOR_KEY, MAX_INCIDENTS};
use super::record::MAX_DECISIONS;
use super::{Event, Outcome, RecheckState};
use hale_model::Route::{Ask, Escalate, Execute};
use hale_model::{IncidentId, PlaybookName};
use proptest::prelude::*;
use proptest::sample::select;
use simulation::Fault::{Check, Deviation, Down, Filling, Logged};
use simulation::Step::{
    CheckPasses, Fail, Finish, IndexReady, Probes, Restart, Send, Slow, Start, Stop, Until,
    Verdict, Wait, Window,
};
use simulation::{Simulation, Step};

fn run(steps: &[Step]) -> Simulation {
    let mut simulation = Simulation::new();
    steps.iter().for_each(|s| simulation.step(s.clone()));
    simulation
}

/// Runs the steps, continues until second 400, and compares the log.
#[track_caller]
fn check(steps: &[Step], expected: &str) {
    let mut simulation = run(steps);
    simulation.step(Until(400));
    assert_eq!(simulation.log.join(" "), expected, "{steps:?}");
}

/// Like `check`, for steps that follow second 1 of an incident for which `a` started at second 0.
#[track_caller]
fn check_after_run(steps: &[Step], expected: &str) {
    let steps = [&[Start("db", Check), Until(1)], steps].concat();
    check(&steps, format!("eval@0 execute:a@0 {expected}").trim_end());
}

fn probes(set: impl FnOnce(&mut RecheckState, PlaybookName)) -> Step {
    let mut state = RecheckState::default();
    set(&mut state, PlaybookName::new("a").unwrap());
    Probes(state)
}

fn pending() -> Step {
    probes(|p, a| p.pending = [a].into())
}

fn met() -> Step {
    probes(|p, a| p.met = Some(a))
}

#[test]
fn a_run_starts_at_once_and_any_other_first_decision_is_deferred() {
    let none = || probes(|_, _| {});
    let top_pending = probes(|p, _| p.is_top_candidate_pending = true);
    let contradicted = || probes(|p, _| p.is_contradicted = true);
    let all = "2 4 8 16 32 64 128 256";
    // The first measurement confirms the errors, which is new evidence in the next cycle.
    let once_confirmed = "1 3 6 12 24 48 96 192";
    for (fault, route, probes, reevaluated_at, published_at) in [
        (Down, Execute, none(), "", 0),
        (Down, Ask, none(), "2 4", 6),
        (Down, Escalate, contradicted(), "2 4", 6),
        (Filling, Escalate, none(), "2 4 8 16", 20),
        (Deviation, Ask, none(), "2 4 8 16", 20),
        (Down, Ask, top_pending, "2 4 8 16", 20),
        (Deviation, Escalate, none(), all, 300),
        (Logged, Ask, contradicted(), once_confirmed, 300),
    ] {
        let seconds = reevaluated_at.split_whitespace();
        let evals: Vec<String> = seconds.map(|s| format!("eval@{s} ")).collect();
        check(
            &[Verdict(route, "a"), probes, Start("db", fault)],
            &format!(
                "eval@0 {}{}:a@{published_at}",
                evals.concat(),
                route.as_str()
            ),
        );
    }
}

#[test]
fn a_deferred_decision_is_replaced_by_a_run_or_dropped_on_resolution() {
    let after = |step| [Verdict(Ask, "a"), Start("db", Down), Until(0), step];
    check(&after(Verdict(Execute, "b")), "eval@0 eval@2 execute:b@2");
    check(&after(Stop("db")), "eval@0 eval@2");
}

#[test]
fn a_recovering_incident_is_given_60_more_seconds() {
    let after = |step| {
        [
            Verdict(Ask, "a"),
            Start("db", Check),
            Until(0),
            CheckPasses(true),
            step,
        ]
    };
    check(&after(Stop("db")), "eval@0");
    check(&after(Until(1)), "eval@0 eval@61 ask:a@66");
}

#[test]
fn a_postponed_evaluation_starts_as_soon_as_the_fault_shows_again() {
    for relapse in [CheckPasses(false), Start("db", Logged)] {
        let recovery = [
            Verdict(Ask, "a"),
            pending(),
            Start("db", Check),
            Until(0),
            CheckPasses(true),
        ];
        let later = [Until(20), Verdict(Execute, "b"), relapse];
        check(
            &[&recovery[..], &later].concat(),
            "eval@0 eval@21 execute:b@21",
        );
    }
}

#[test]
fn a_request_waits_for_a_run_on_another_incident() {
    check_after_run(
        &[Verdict(Ask, "b"), Start("web", Down)],
        "eval@2 eval@4 eval@6 eval@10 eval@18 ask:b@22",
    );
}

#[test]
fn a_fix_makes_another_incident_be_evaluated_unless_its_checks_pass() {
    let log_length = |passes| {
        let escalated = [Verdict(Escalate, "b"), Start("web", Check), Wait(10)];
        let fixed = [Verdict(Execute, "a"), Start("db", Down), Wait(2)];
        let mut simulation = run(&[]);
        (escalated.into_iter().chain(fixed)).for_each(|step| simulation.step(step));
        let before = simulation.log.len();
        for step in [CheckPasses(passes), Stop("db"), Wait(10)] {
            simulation.step(step);
        }
        simulation.log.len() - before
    };
    assert!(log_length(true) < log_length(false));
}

#[test]
fn an_outage_gets_the_playbook_that_failed_for_a_lesser_fault_unless_it_has_just_run() {
    for (second, runs) in [(30, 1), (100, 2)] {
        let lesser = [
            Start("db", Logged),
            Until(1),
            Send("db", |id| Event::Ended(id, Outcome::Ineffective)),
        ];
        let outage = [Until(second), Start("db", Check), Wait(10)];
        let log = run(&[lesser, outage].concat()).log;
        let started = log.iter().filter(|line| line.starts_with("execute:a"));
        assert_eq!(started.count(), runs, "{log:?}");
    }
}

#[test]
fn the_same_playbook_may_run_for_another_service() {
    check_after_run(&[Start("web", Down)], "eval@2 execute:a@2");
}

#[test]
fn changes_are_ignored_for_60_seconds_after_a_run_starts() {
    let change_after = |second| [Verdict(Execute, "b"), Until(second), Start("db", Down)];
    check_after_run(&change_after(58), "");
    check_after_run(&change_after(59), "eval@60 execute:b@60");
}

#[test]
fn a_declined_playbook_is_retried_once_after_20_seconds() {
    let declined = || Send("db", |id| Event::Ended(id, Outcome::Declined));
    check_after_run(
        &[declined(), Until(22), declined()],
        "eval@1 eval@21 execute:a@21 eval@22",
    );
    check_after_run(&[Verdict(Execute, "b"), declined()], "eval@1 execute:b@1");
    check_after_run(
        &[declined(), Start("db", Down)],
        "eval@1 eval@2 execute:a@2",
    );
}

#[test]
fn after_a_failed_playbook_only_another_one_is_reported() {
    let (gave_up, ineffective) = (
        Send("db", |id| Event::Ended(id, Outcome::GaveUp(None))),
        Send("db", |id| Event::Ended(id, Outcome::Ineffective)),
    );
    for (route, playbook, outcome, expected) in [
        (Execute, "b", &gave_up, "eval@7 execute:b@7"),
        (Execute, "a", &gave_up, "eval@7"),
        (Execute, "b", &ineffective, "eval@1 execute:b@1"),
        (Execute, "a", &ineffective, "eval@1"),
        (Escalate, "b", &ineffective, "eval@1"),
    ] {
        check_after_run(&[Verdict(route, playbook), outcome.clone()], expected);
    }
}

#[test]
fn a_check_that_still_fails_15_seconds_after_a_success_is_reported() {
    let after = |step| {
        [
            Verdict(Escalate, "a"),
            Send("db", |id| Event::Ended(id, Outcome::Succeeded)),
            step,
        ]
    };
    check_after_run(&after(Until(1)), "still-failing@16 eval@16 escalate:a@16");
    check_after_run(&after(CheckPasses(true)), "");
}

#[test]
fn a_remediated_incident_lets_those_retry_that_it_may_have_blocked() {
    use hale_model::diagnosis::Condition::Failing;

    for (cause, runs) in [("dependency_down", 3), ("hung", 2)] {
        let simulation = run(&[
            Step::Cause(Failing, cause),
            Start("db", Check),
            Until(1),
            Send("db", |id| Event::Ended(id, Outcome::Ineffective)),
            Start("web", Down),
            Until(2),
            Stop("web"),
            Wait(10),
        ]);
        let started = simulation.log.iter().filter(|l| l.starts_with("execute"));
        assert_eq!(started.count(), runs, "{cause}: {:?}", simulation.log);
    }
}

#[test]
fn a_held_decision_is_reported_once_per_window_and_made_again_afterwards() {
    check(
        &[
            Window(Some("w1")),
            Start("db", Down),
            Until(2),
            Start("db", Logged),
            Until(5),
            Window(Some("w2")),
            Until(9),
            Window(None),
        ],
        "eval@0 escalate:a@0 eval@6 escalate:a@6 eval@10 execute:a@10",
    );
}

#[test]
fn a_stale_result_is_discarded_at_most_twice() {
    let mut steps = vec![Slow(true), Start("db", Down), Until(0)];
    for fault in [Logged, Check, Filling] {
        steps.extend([Start("db", fault), Wait(1), Finish]);
    }
    check(&steps, "eval@0 eval@1 eval@2 execute:a@3");
}

#[test]
fn a_stale_request_is_not_discarded_after_a_slow_evaluation() {
    let mut steps = vec![Verdict(Ask, "a"), Slow(true), Start("db", Down), Until(0)];
    steps.extend([Start("db", Logged), Wait(21), Finish]);
    check(&steps, "eval@0 ask:a@21 eval@21");
}

#[test]
fn an_incident_that_resolves_during_its_evaluation_starts_no_run() {
    check(
        &[
            Slow(true),
            Start("db", Down),
            Until(0),
            Stop("db"),
            Until(5),
            Finish,
        ],
        "eval@0",
    );
}

#[test]
fn a_failed_evaluation_publishes_the_decision_it_was_to_replace() {
    check(
        &[
            Verdict(Ask, "a"),
            Start("db", Down),
            Until(0),
            Slow(true),
            Until(3),
            Fail,
        ],
        "eval@0 eval@2 ask:a@3",
    );
}

#[test]
fn a_pending_probe_is_run_until_it_matches_or_an_operator_responds() {
    let start = [
        Verdict(Ask, "a"),
        pending(),
        Start("db", Down),
        Until(7),
        Verdict(Execute, "a"),
    ];
    let refuted = probes(|p, a| p.refuted = [a].into());
    for (steps, expected) in [
        (vec![met()], " eval@8 execute:a@8"),
        (vec![Until(9), met()], " eval@8 eval@10 execute:a@10"),
        (vec![refuted], " eval@8"),
        (vec![met(), Send("db", Event::Answered)], ""),
    ] {
        check(
            &[&start[..], &steps].concat(),
            &format!("eval@0 eval@2 eval@4 eval@6 ask:a@6{expected}"),
        );
    }
}

#[test]
fn a_restart_evaluates_only_undecided_incidents_again() {
    check_after_run(&[Restart, IndexReady], "");
    let restart_after = |second| {
        let start = [Verdict(Ask, "a"), Start("db", Down), Until(second)];
        [
            &start[..],
            &[Restart, Verdict(Execute, "a"), Wait(1), IndexReady],
        ]
        .concat()
    };
    check(&restart_after(1), "eval@0 eval@2 execute:a@2");
    // The single probe run after a restart finds nothing that was pending.
    check(&restart_after(6), "eval@0 eval@2 eval@4 ask:a@6 eval@8");
}

#[test]
fn the_flags_of_earlier_releases_become_a_phase() {
    use super::phase::Phase;
    use serde_json::{Value, json};
    for (route, flag, phase) in [
        (Execute, "is_eased", Phase::Running),
        (Execute, "is_declined", Phase::Watching),
        (Execute, "was_given_up", Phase::Escalated),
        (Ask, "has_settled", Phase::Asked),
    ] {
        let mut simulation = run(&[Verdict(route, "a"), Start("db", Down), Until(10)]);
        let id = simulation.scheduler.incidents().remove(0).id;
        let bytes = simulation.disk.get_mut(id.as_str()).unwrap();
        let new: Value = serde_json::from_slice(bytes).unwrap();
        let old = json!({
            "incident": new["incident"], "decisions": new["decisions"], flag: true,
            "spent": {"declined": [], "in_vain": [], "is_untold": false},
        });
        *bytes = old.to_string().into_bytes();
        simulation.step(Restart);
        let record = simulation.scheduler.handlers[&id].record();
        assert_eq!(record.phase, phase);
        assert!(record.plan.is_some() && record.has_reached(&record.decisions[0]));
    }
}

#[test]
fn the_oldest_resolved_incidents_are_evicted() {
    let mut simulation = run(&[Start("web", Down)]);
    for _ in 0..MAX_INCIDENTS + 10 {
        for step in [Start("db", Down), Wait(1), Stop("db"), Wait(64)] {
            simulation.step(step);
        }
    }
    let incidents = simulation.scheduler.incidents();
    assert_eq!(incidents.len(), MAX_INCIDENTS);
    let records = simulation.disk.keys().filter(|key| key.starts_with("inc_"));
    assert_eq!(records.count(), MAX_INCIDENTS);
    assert!(incidents.iter().any(|i| i.resolved_at.is_none()));
}

const SERVICES: [&str; 3] = ["db", "web", "cache"];

fn any_step() -> impl Strategy<Value = Step> {
    let service = || select(SERVICES.to_vec());
    let outcomes: Vec<fn(IncidentId) -> Event> = vec![
        |id| Event::Ended(id, Outcome::Declined),
        |id| Event::Ended(id, Outcome::GaveUp(None)),
        |id| Event::Ended(id, Outcome::Ineffective),
        |id| Event::Ended(id, Outcome::Succeeded),
        Event::Answered,
        |id| Event::Ended(id, Outcome::Denied),
        |id| Event::Ended(id, Outcome::NeedsApproval),
        |id| Event::Ended(id, Outcome::Progressed),
    ];
    let faults = select(vec![Down, Deviation, Filling, Logged, Check]);
    let routes = select(vec![Execute, Ask, Escalate]);
    prop_oneof![
        3 => (service(), faults).prop_map(|(service, fault)| Start(service, fault)),
        1 => service().prop_map(Stop),
        2 => (routes, select(vec!["a", "b"])).prop_map(|(route, name)| Verdict(route, name)),
        3 => (service(), select(outcomes)).prop_map(|(service, event)| Send(service, event)),
        2 => select(vec![waiting::BLOCKED, waiting::UNBLOCKED, order::database_fails()]),
        1 => select(vec![waiting::REFUSED, waiting::DOWNSTREAM, Step::Passes]),
        6 => (1..12u64).prop_map(Wait),
        1 => select(vec![None, Some("w1"), Some("w2")]).prop_map(Window),
        2 => select(vec![pending(), met(), CheckPasses(true), CheckPasses(false)]),
        3 => select(vec![Slow(true), Slow(false), Finish, Restart, IndexReady]),
    ]
}

proptest! {
    /// `Simulation` also asserts on every effect: an incident has one evaluation at a time, a
    /// resolved one is never evaluated or reported, and no deadline is left in the past.
    #[test]
    fn every_open_incident_is_decided_and_resolved_ones_have_no_deadline(
        steps in proptest::collection::vec(any_step(), 1..60),
    ) {
        let mut simulation = run(&steps);
        // Longer than the time for leftovers plus the longest deferral and recovery wait.
        for step in [Slow(false), Window(None), IndexReady, Wait(730)] {
            simulation.step(step);
        }
        for incident in simulation.scheduler.context.correlator.open() {
            let why = simulation.scheduler.why(&incident.id).unwrap();
            prop_assert!(simulation.scheduler.handlers[&incident.id].record().is_decided());
            prop_assert!(!why.decisions.iter().any(|d| d.is_held()));
            // One more may be deferred.
            prop_assert!(why.decisions.len() <= MAX_DECISIONS + 1);
        }
        SERVICES.into_iter().for_each(|service| simulation.step(Stop(service)));
        // Errors that were only logged end after an escalation.
        simulation.step(Wait(700));
        prop_assert_eq!(simulation.scheduler.context.correlator.open().count(), 0);
        prop_assert_eq!(simulation.scheduler.deadline(), None);
    }
}
