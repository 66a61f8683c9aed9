//! When a run asks the guards, and how it ends on each verdict.

use super::world::{Pending, World};
use super::{outcome, performed_names, run};
use crate::journal::Phase;
use crate::run::{Event, Point, Verdict};
use crate::tests::samples;
use hale_model::OutcomeStatus;
use hale_model::ledger::Disposition;
use std::time::Duration;

/// Runs until the guards are asked at `point`, and returns the request's ticket.
fn until_guard(world: &mut World, point: Point) -> u64 {
    let ticket = |world: &World| {
        world.pending.iter().find_map(|pending| match pending {
            Pending::Guard { ticket, point: at } if *at == point => Some(*ticket),
            _ => None,
        })
    };
    world.until(|world| ticket(world).is_some());
    ticket(world).expect("the guards are asked")
}

fn ended_by(point: Point, verdict: Verdict) -> World {
    let mut playbook = samples::playbook();
    playbook.steps[1].reverses = Some("it was paused".into());
    let mut world = run(playbook);
    let ticket = until_guard(&mut world, point);
    world.send(Event::Guarded { ticket, verdict });
    world.settle();
    world
}

#[test]
fn an_objection_before_the_first_change_releases_the_lease_with_nothing_done() {
    for (verdict, status) in [
        (Verdict::Recovered, OutcomeStatus::SelfResolved),
        (
            Verdict::Outdated("a release".into()),
            OutcomeStatus::Aborted,
        ),
        (
            Verdict::Maintenance("a window".into()),
            OutcomeStatus::Aborted,
        ),
        (
            Verdict::Refused("it is starting".into()),
            OutcomeStatus::Escalated,
        ),
    ] {
        let world = ended_by(Point::FirstChange(0), verdict);
        assert_eq!(outcome(&world), (status, Some(Disposition::Released)));
        assert_eq!(performed_names(&world), ["ready"]);
    }
}

#[test]
fn an_objection_to_a_later_step_says_that_the_earlier_ones_stand() {
    let world = ended_by(
        Point::Step(Phase::Steps, 1),
        Verdict::Maintenance("a window".into()),
    );
    assert_eq!(
        outcome(&world),
        (OutcomeStatus::Escalated, Some(Disposition::Done))
    );
    assert_eq!(performed_names(&world), ["ready", "first"]);
    assert!(
        world
            .finished
            .unwrap()
            .report
            .outcome
            .reason
            .contains("not rolled back")
    );
}

#[test]
fn a_verdict_for_another_request_clears_nothing() {
    let mut world = run(samples::playbook());
    let ticket = until_guard(&mut world, Point::Admission) + 1;
    let verdict = Verdict::Clear;
    world.send(Event::Guarded { ticket, verdict });
    world.advance(Duration::from_secs(1));
    assert_eq!(world.run.running().doing, "waits for the guards");
}

#[test]
fn a_freeze_ends_a_run_that_waits_for_the_guards() {
    let mut world = run(samples::playbook());
    until_guard(&mut world, Point::FirstChange(0));
    world.send(Event::Frozen(true));
    world.settle();
    assert_eq!(outcome(&world).0, OutcomeStatus::Escalated);
    assert_eq!(performed_names(&world), ["ready"]);
}

#[test]
fn an_unattended_run_waits_for_the_host_without_a_lease() {
    let mut world = run(samples::playbook());
    let ticket = until_guard(&mut world, Point::Admission);
    world.advance(Duration::from_secs(100));
    assert_eq!((world.run.running().fence, world.pending.len()), (None, 1));
    world.send(Event::Guarded {
        ticket,
        verdict: Verdict::Clear,
    });
    world.settle();
    assert_eq!(outcome(&world).0, OutcomeStatus::Success);
    let recovered = ended_by(Point::Admission, Verdict::Recovered);
    assert_eq!(outcome(&recovered), (OutcomeStatus::SelfResolved, None));
}
