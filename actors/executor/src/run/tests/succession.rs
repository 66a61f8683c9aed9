//! A run that has lost its lease hands its changes to a successor.

use super::world::{Pending, World, setup};
use super::{outcome, performed_names, run};
use crate::journal::{self, JournalRecord, Phase, Recovery};
use crate::run::{Event, Run, Setup};
use crate::tests::samples;
use hale_model::OutcomeStatus::{Abandoned, Escalated, Failed, RolledBack, Success};
use hale_playbooks::language::Playbook;
use std::time::Duration;

fn begin(idempotent: bool) -> World {
    let mut playbook = Playbook {
        idempotent,
        ..samples::playbook()
    };
    let parts = [
        &mut playbook.steps,
        &mut playbook.verification,
        &mut playbook.rollback,
    ];
    for step in parts.into_iter().flatten() {
        step.timeout = Duration::from_secs(300);
    }
    run(playbook)
}

/// Cuts the run off during a step, and returns its successor.
fn cut_off(mut world: World, step: &str) -> World {
    world.hang(step);
    world.until_performing(step);
    world.ledger.is_partitioned = true;
    world.settle();
    assert_eq!(outcome(&world).0, Abandoned);
    let successor = world.finished.unwrap().successor.unwrap();
    assert_ne!(
        successor.intent.plan.execution,
        world.run.intent().plan.execution
    );
    let Recovery::TakeUp(progressed) =
        journal::recover(&[(0, JournalRecord::Successor(successor))])
    else {
        panic!("a successor must be recoverable");
    };
    let setup = Setup {
        intent: progressed.intent.clone(),
        ..setup(world.run.playbook().clone())
    };
    let mut next = World::with_run(Run::recovered(setup, *progressed));
    next.now = world.now;
    next.performed = world.performed;
    next.send(Event::Resume {
        lease: None,
        is_open: false,
    });
    next
}

fn undone(world: &World) -> Vec<&str> {
    let undone = world
        .performed
        .iter()
        .filter(|(p, _)| *p == Phase::Rollback);
    undone.map(|(_, name)| name.as_str()).collect()
}

fn left(world: &World) -> &str {
    let finished = world.finished.as_ref().unwrap();
    assert!(finished.has_left_changes);
    let reason = &finished.report.outcome.reason;
    reason.split_once("left to do: ").unwrap().1
}

#[test]
fn interrupted_steps_are_rolled_back_and_none_is_repeated() {
    for idempotent in [true, false] {
        let mut w = cut_off(begin(idempotent), "first");
        w.settle();
        assert_eq!(outcome(&w).0, RolledBack);
        assert_eq!(
            performed_names(&w),
            ["ready", "first", "undo_first", "undo_always"]
        );
    }
}

#[test]
fn finished_steps_are_rolled_back_only_if_their_verification_fails() {
    for (failures, status, count) in [(0, Success, 0), (usize::MAX, RolledBack, 3)] {
        let mut w = cut_off(begin(false), "healthy");
        w.fail_times("healthy", failures);
        w.settle();
        assert_eq!((outcome(&w).0, undone(&w).len()), (status, count));
    }
}

#[test]
fn a_successor_that_loses_its_lease_too_repeats_only_idempotent_steps() {
    let twice = |idempotent| {
        let mut w = cut_off(cut_off(begin(idempotent), "second"), "undo_first");
        w.settle();
        w
    };
    let w = twice(true);
    assert_eq!(outcome(&w).0, RolledBack);
    assert_eq!(
        undone(&w),
        ["undo_second", "undo_first", "undo_first", "undo_always"]
    );
    let w = twice(false);
    assert_eq!((outcome(&w).0, left(&w)), (Failed, "run `undo_first`"));
    assert_eq!(undone(&w), ["undo_second", "undo_first", "undo_always"]);
}

#[test]
fn a_successor_that_may_not_act_lists_what_is_left() {
    let objection: fn(&mut World) = |w| {
        w.until(|w| matches!(w.pending[..], [Pending::Guard { .. }]));
        w.complete(0, 1);
    };
    let freeze: fn(&mut World) = |w| w.send(Event::Frozen(true));
    let delay: fn(&mut World) = |w| w.advance(Duration::from_secs(7200));
    for (obstacle, status) in [(objection, Failed), (freeze, Escalated), (delay, Failed)] {
        let mut w = cut_off(begin(true), "first");
        obstacle(&mut w);
        w.settle();
        assert_eq!((outcome(&w).0, undone(&w).len()), (status, 0));
        assert_eq!(left(&w), "run `undo_first`, run `undo_always`");
    }
}

#[test]
fn a_successor_waits_for_its_scope_after_a_long_partition() {
    let mut w = cut_off(begin(true), "first");
    let healed = w.now + Duration::from_secs(600);
    w.ledger.is_partitioned = true;
    w.until(|w| w.now >= healed);
    w.ledger.is_partitioned = false;
    w.ledger.held_by_another_until = Some(healed + Duration::from_secs(10));
    w.settle();
    assert_eq!(outcome(&w).0, RolledBack);
}
