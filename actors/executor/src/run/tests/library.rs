//! Fails each step of each built-in playbook in turn, and checks how the run ends.

use super::world::World;
use super::{outcome, run};
use crate::journal::Phase;
use hale_model::OutcomeStatus;
use hale_playbooks::language::{FailAction, Playbook, Step};
use std::time::Duration;

/// Returns the playbooks that act. Actions have no real results here, so every step runs and only
/// its status counts.
fn playbooks() -> impl Iterator<Item = Playbook> {
    let acting = hale_playbooks::built_in_playbooks().filter(|p| !p.steps.is_empty());
    acting.map(|mut playbook| {
        // A failed check precedes every change.
        playbook.pre_execution_checks.clear();
        let sections = [
            &mut playbook.steps,
            &mut playbook.verification,
            &mut playbook.rollback,
        ];
        for step in sections.into_iter().flatten() {
            (step.when, step.expect, step.hold) = (None, None, Duration::ZERO);
            (step.retries, step.max_wait) = (step.retries.min(1), Duration::ZERO);
        }
        playbook
    })
}

fn run_failing(playbook: &Playbook, steps: &[&Step]) -> World {
    let mut world = run(playbook.clone());
    steps.iter().for_each(|step| world.fail(&step.name));
    world.settle();
    world
}

fn ran(world: &World, phase: Phase, step: &Step) -> bool {
    world
        .performed
        .iter()
        .any(|(p, name)| *p == phase && *name == step.name)
}

/// Returns what is wrong with the end of a run in which one step failed.
fn problem(playbook: &Playbook, failed: &Step, world: &World) -> Option<&'static str> {
    let mut started = playbook
        .steps
        .iter()
        .filter(|step| ran(world, Phase::Steps, step));
    let is_due = |undo: &&Step| {
        let undone = playbook
            .steps
            .iter()
            .find(|step| undo.undoes.as_ref() == Some(&step.name));
        undone.is_none_or(|step| ran(world, Phase::Steps, step))
    };
    let mut due = playbook.rollback.iter().filter(is_due);
    let is_verified = playbook.verification.iter().any(|check| {
        check.fail_action != FailAction::Warn && ran(world, Phase::Verification, check)
    });
    match outcome(world).0 {
        OutcomeStatus::Success if failed.fail_action != FailAction::Warn => {
            Some("a failure is ignored")
        }
        OutcomeStatus::Success => (!is_verified).then_some("nothing verifies the success"),
        OutcomeStatus::Aborted => started
            .any(Step::may_change)
            .then_some("a change is left unreported"),
        OutcomeStatus::RolledBack => due
            .any(|undo| !ran(world, Phase::Rollback, undo))
            .then_some("the rollback is incomplete"),
        // Both notify an operator.
        OutcomeStatus::Failed => due.next().map(|_| "its rollback does not run"),
        OutcomeStatus::Escalated => None,
        _ => Some("the outcome is unexpected"),
    }
}

#[test]
fn whichever_step_fails_the_run_ends_verified_rolled_back_or_with_an_operator() {
    let (mut problems, mut runs) = (vec![], 0);
    for playbook in playbooks() {
        for step in playbook.steps.iter().chain(&playbook.verification) {
            let found = problem(&playbook, step, &run_failing(&playbook, &[step]));
            problems.extend(found.map(|why| format!("{}, {}: {why}", playbook.name, step.name)));
            runs += 1;
        }
    }
    assert!(runs > 500, "{runs} runs");
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn a_failed_rollback_step_is_never_reported_as_a_rollback() {
    let mut runs = 0;
    for playbook in playbooks() {
        let steps = playbook.steps.iter().chain(&playbook.verification);
        let Some(last) = steps
            .rev()
            .find(|step| step.fail_action == FailAction::Rollback)
        else {
            continue;
        };
        for undo in playbook
            .rollback
            .iter()
            .filter(|undo| undo.fail_action != FailAction::Warn)
        {
            let world = run_failing(&playbook, &[last, undo]);
            if ran(&world, Phase::Rollback, undo) {
                assert_eq!(
                    outcome(&world).0,
                    OutcomeStatus::Failed,
                    "{}, {}",
                    playbook.name,
                    undo.name
                );
                runs += 1;
            }
        }
    }
    assert!(runs > 30, "{runs} runs");
}
