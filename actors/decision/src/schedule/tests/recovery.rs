//! What follows the measured end of harm.

use super::simulation::Fault::Alert;
use super::simulation::Step::{End, Fixed, Found};
use super::*;

const FAILS: Step = Start("db", Check);
const PASSES: Step = End("db", Check);

/// Runs the steps, and compares the log without its evaluations.
#[track_caller]
fn check(steps: &[Step], expected: &str) -> Simulation {
    let mut simulation = Simulation::new();
    simulation.logs_endings = true;
    steps.iter().for_each(|step| simulation.step(step.clone()));
    simulation.log.retain(|line| !line.starts_with("eval@"));
    assert_eq!(simulation.log.join(" "), expected, "{steps:?}");
    simulation
}

#[test]
fn a_trailing_deviation_opens_an_incident_only_if_it_lasts_5_minutes() {
    let steps = [
        Verdict(Ask, "a"),
        FAILS,
        Start("db", Deviation),
        Until(20),
        PASSES,
        Until(320),
    ];
    let mut simulation = check(&steps, "ask:a@6 resolved@26");
    assert_eq!(simulation.scheduler.incidents().len(), 1);
    simulation.step(Until(330));
    assert_eq!(simulation.scheduler.incidents().len(), 2);
}

#[test]
fn a_recovery_is_reported_while_an_alert_keeps_the_incident_open() {
    let steps = [
        Verdict(Ask, "a"),
        FAILS,
        Start("db", Alert),
        Until(20),
        PASSES,
        Verdict(Ask, "b"),
        Until(40),
        Start("db", Logged),
        Until(200),
    ];
    assert_eq!(check(&steps, "ask:a@6").recovered_at, [26]);
}

#[test]
fn a_fault_that_returns_after_its_fix_is_fixed_again_at_any_interval() {
    for (pause, has_alert) in [1, 4, 15, 45, 200]
        .into_iter()
        .flat_map(|p| [(p, false), (p, true)])
    {
        let mut steps = Vec::from_iter(has_alert.then_some(Start("db", Alert)));
        let round = [FAILS, Wait(3), PASSES, Wait(1), Fixed("db"), Wait(pause)];
        steps.extend(std::iter::repeat_n(round, 10).flatten());
        let mut simulation = run(&steps);
        simulation.log.retain(|line| !line.starts_with("eval@"));
        let log = &simulation.log;
        assert!(
            log.len() == 10 && log.iter().all(|line| line.starts_with("execute:a")),
            "{pause}: {log:?}"
        );
        assert_eq!(simulation.scheduler.incidents()[0].recurrence_30d, 9);
    }
}

#[test]
fn a_crash_loop_keeps_its_request() {
    let mut steps = vec![Verdict(Ask, "a"), FAILS, Until(10)];
    for uptime in [4, 7, 12, 20, 20] {
        steps.extend([PASSES, Wait(uptime), FAILS, Wait(2)]);
    }
    assert!(check(&steps, "ask:a@6").recovered_at.is_empty());
}

#[test]
fn a_successful_run_of_any_length_is_not_followed_by_an_escalation() {
    for (route, expected) in [(Execute, "execute:a@0"), (Ask, "ask:a@6")] {
        for duration in [1, 100, 400] {
            let mut steps = vec![Verdict(route, "a"), FAILS, Start("db", Alert), Until(10)];
            steps.extend((route == Ask).then_some(Send("db", Event::Answered)));
            steps.extend([
                Send("db", Event::RunStarted),
                Verdict(Escalate, "b"),
                Wait(duration),
                Start("db", Logged),
                Wait(1),
                PASSES,
                Fixed("db"),
                Start("db", Deviation),
                Wait(2000),
            ]);
            check(&steps, expected);
        }
    }
}

#[test]
fn no_plan_follows_a_successful_manual_run_unless_the_fault_persists() {
    for route in [Ask, Execute] {
        let mut simulation = run(&[
            Verdict(Escalate, "a"),
            FAILS,
            Until(30),
            Send("db", Event::RunStarted),
            Verdict(route, "b"),
            Fixed("db"),
            Start("db", Logged),
            Wait(10),
        ]);
        let has_plan = |log: &[String]| log.iter().any(|line| line.contains(":b@"));
        assert!(!has_plan(&simulation.log), "{:?}", simulation.log);
        simulation.step(Wait(20));
        assert!(has_plan(&simulation.log), "{:?}", simulation.log);
    }
}

#[test]
fn errors_that_outlast_a_recovery_get_a_run_only_if_a_probe_confirms_it() {
    for (fault, found, expected) in [
        (Logged, true, "execute:b@9"),
        (Logged, false, ""),
        (Alert, true, ""),
    ] {
        let outage = [Verdict(Ask, "a"), FAILS, Until(2), PASSES, Until(3)];
        let later = [
            Verdict(Execute, "b"),
            Found(found),
            Start("db", fault),
            Until(50),
        ];
        check(&[&outage[..], &later].concat(), expected);
    }
}

#[test]
fn a_plan_that_a_recovery_overtakes_is_not_escalated_before_its_incident_can_end() {
    let outage = [Slow(true), Found(true), FAILS, Start("db", Alert), Until(2)];
    let later = [PASSES, Until(12), Finish, Slow(false), Until(50)];
    check(&[outage, later].concat(), "");
}
