//! Crashes the node at every point of a run, and checks the recovery.

use super::world::{World, setup};
use crate::journal::{self, Phase, Recovery};
use crate::run::{Event, Run};
use crate::tests::samples;
use hale_model::OutcomeStatus;
use hale_model::ledger::Disposition;
use hale_playbooks::language::Playbook;
use std::time::Duration;

/// The outcome of a run that crashed and was recovered.
struct CrashOutcome {
    before: Vec<(Phase, String)>,
    after: Vec<(Phase, String)>,
    status: OutcomeStatus,
    disposition: Option<Disposition>,
    had_finished: bool,
}

/// Crashes a run after `events` events and recovers it after `downtime`. Returns `None` if there is
/// nothing to recover.
fn crash(
    playbook: &Playbook,
    failing: Option<&str>,
    events: usize,
    downtime: Duration,
    is_open: bool,
) -> Option<CrashOutcome> {
    let mut world = World::new(setup(playbook.clone()));
    if let Some(name) = failing {
        world.fail(name);
    }
    world.begin();
    for _ in 0..events {
        if world.run.is_over() {
            return None;
        }
        match world.pending.len() {
            0 => world.advance(world.run.next_wake().unwrap().saturating_sub(world.now)),
            _ => world.complete(0, 0),
        }
    }
    let rows: Vec<_> = world.journal.clone().into_iter().collect();
    let mut found = journal::read(&rows);
    assert!(found.unreadable.is_empty());
    let records = found.runs.pop_first().map(|(_, r)| r).unwrap_or_default();
    match journal::recover(&records) {
        // Without a journal record, no lease can have been requested.
        Recovery::Lost => {
            assert!(records.is_empty() && world.ledger.grant.is_none());
            None
        }
        Recovery::HandOver(finished, _) => {
            let close = finished.close.map(|c| c.fence);
            assert_eq!(close, world.ledger.grant.map(|_| world.ledger.fence));
            Some(CrashOutcome {
                before: world.performed,
                after: vec![],
                status: finished.report.outcome.status,
                disposition: finished.close.map(|c| c.disposition),
                had_finished: true,
            })
        }
        Recovery::TakeUp(progressed) => {
            let mut restarted = World::with_run(Run::recovered(
                crate::Setup {
                    intent: progressed.intent.clone(),
                    ..setup(playbook.clone())
                },
                *progressed,
            ));
            restarted.ledger = world.ledger.clone();
            restarted.journal = world.journal.clone();
            restarted.now = world.now + downtime;
            restarted.performed = world
                .performed
                .iter()
                .filter(|(p, _)| *p == Phase::Steps)
                .cloned()
                .collect();
            let known = restarted.performed.len();
            let lease = restarted.lease();
            restarted.send(Event::Resume { lease, is_open });
            restarted.settle();
            let finished = restarted.finished.as_ref().unwrap();
            Some(CrashOutcome {
                before: world.performed,
                after: restarted.performed[known..].to_vec(),
                status: finished.report.outcome.status,
                disposition: finished.close.map(|c| c.disposition),
                had_finished: false,
            })
        }
    }
}

/// Calls `check` with the outcome of a crash at each possible point.
fn for_each_crash_point(
    playbook: &Playbook,
    failing: Option<&str>,
    downtime: Duration,
    is_open: bool,
    check: impl Fn(usize, CrashOutcome),
) {
    let mut points = 0;
    for events in 0..60 {
        if let Some(aftermath) = crash(playbook, failing, events, downtime, is_open) {
            points += 1;
            check(events, aftermath);
        }
    }
    assert!(points > 5, "only {points} crash points");
}

fn playbook(idempotent: bool) -> Playbook {
    Playbook {
        idempotent,
        ..samples::playbook()
    }
}

const SHORT_DOWNTIME: Duration = Duration::from_secs(2);
const LONG_DOWNTIME: Duration = Duration::from_secs(300);

#[test]
fn an_idempotent_run_resumes() {
    for_each_crash_point(&playbook(true), None, SHORT_DOWNTIME, true, |at, a| {
        assert_eq!(a.status, OutcomeStatus::Success, "crashed after {at}");
        assert_eq!(a.disposition, Some(Disposition::Done));
    });
}

#[test]
fn a_step_that_is_not_idempotent_is_never_run_again() {
    for failing in [None, Some("healthy"), Some("second")] {
        for_each_crash_point(&playbook(false), failing, SHORT_DOWNTIME, true, |at, a| {
            for (phase, name) in &a.before {
                let acts = matches!(phase, Phase::Steps | Phase::Rollback);
                let again = a.after.iter().any(|(_, n)| n == name);
                assert!(!acts || !again, "{name} ran twice: crashed after {at}");
            }
        });
    }
}

/// Delivers `events` events. Returns false if the run has ended.
fn deliver(world: &mut World, events: usize) -> bool {
    for _ in 0..events {
        if world.run.is_over() {
            return false;
        }
        match world.pending.len() {
            0 => world.advance(world.run.next_wake().unwrap().saturating_sub(world.now)),
            _ => world.complete(0, 0),
        }
    }
    !world.run.is_over()
}

/// Crashes and immediately restarts the node. Returns `None` if there is no run to resume.
fn restart(world: &World, playbook: &Playbook) -> Option<World> {
    let rows: Vec<_> = world.journal.clone().into_iter().collect();
    let records = journal::read(&rows).runs.pop_first().map(|(_, r)| r)?;
    let Recovery::TakeUp(progressed) = journal::recover(&records) else {
        return None;
    };
    let intent = progressed.intent.clone();
    let setup = crate::Setup {
        intent,
        ..setup(playbook.clone())
    };
    let mut restarted = World::with_run(Run::recovered(setup, *progressed));
    restarted.ledger = world.ledger.clone();
    restarted.journal = world.journal.clone();
    restarted.now = world.now;
    restarted.performed = world.performed.clone();
    let lease = restarted.lease();
    restarted.send(Event::Resume {
        lease,
        is_open: true,
    });
    Some(restarted)
}

#[test]
fn a_step_that_is_not_idempotent_is_not_repeated_after_two_crashes() {
    let playbook = playbook(false);
    let mut recoveries = 0;
    for (first, second) in (0..40).flat_map(|a| (0..25).map(move |b| (a, b))) {
        let mut world = World::new(setup(playbook.clone()));
        world.begin();
        if !deliver(&mut world, first) {
            break;
        }
        let Some(mut restarted) = restart(&world, &playbook) else {
            continue;
        };
        if !deliver(&mut restarted, second) {
            continue;
        }
        let Some(mut again) = restart(&restarted, &playbook) else {
            continue;
        };
        again.settle();
        recoveries += 1;
        let steps = again.performed.iter().filter(|(p, _)| *p == Phase::Steps);
        let mut steps: Vec<&String> = steps.map(|(_, name)| name).collect();
        steps.sort();
        let all = steps.len();
        steps.dedup();
        assert_eq!(
            steps.len(),
            all,
            "crashed after {first} and {second}: {:?}",
            again.performed
        );
    }
    assert!(recoveries > 20, "only {recoveries}");
}

#[test]
fn a_run_that_is_not_idempotent_is_undone_unless_it_was_being_verified() {
    for_each_crash_point(&playbook(false), None, SHORT_DOWNTIME, true, |at, a| {
        let acted = a.before.iter().any(|(p, _)| *p == Phase::Steps);
        let verified = a.before.iter().any(|(p, _)| *p == Phase::Verification);
        let undone = a.status == OutcomeStatus::RolledBack;
        if acted && !verified && !a.had_finished {
            // The verification may have been journaled without having run.
            assert!(
                undone || a.status == OutcomeStatus::Success,
                "crashed after {at}: {:?}",
                a.status
            );
        } else {
            assert_eq!(a.status, OutcomeStatus::Success, "crashed after {at}");
        }
    });
}

#[test]
fn a_run_whose_lease_expired_is_abandoned_without_further_steps() {
    for idempotent in [true, false] {
        for_each_crash_point(&playbook(idempotent), None, LONG_DOWNTIME, true, |at, a| {
            if a.had_finished || a.status == OutcomeStatus::Success {
                return;
            }
            assert_eq!(a.status, OutcomeStatus::Abandoned, "crashed after {at}");
            assert!(a.after.is_empty());
            let acted = a.before.iter().any(|(p, _)| *p == Phase::Steps);
            if acted {
                assert_eq!(a.disposition, Some(Disposition::Abandoned));
            }
        });
    }
}

#[test]
fn no_step_starts_for_a_resolved_incident() {
    for_each_crash_point(&playbook(true), None, SHORT_DOWNTIME, false, |at, a| {
        let acted = a.before.iter().any(|(p, _)| *p == Phase::Steps);
        if !acted && !a.had_finished {
            assert!(
                a.after.iter().all(|(p, _)| *p != Phase::Steps)
                    || a.status == OutcomeStatus::RolledBack,
                "crashed after {at}"
            );
        }
    });
}

#[test]
fn an_interrupted_rollback_resumes() {
    for_each_crash_point(
        &playbook(true),
        Some("healthy"),
        SHORT_DOWNTIME,
        true,
        |at, a| {
            let undoing = a.before.iter().any(|(p, _)| *p == Phase::Rollback);
            if undoing {
                assert_eq!(a.status, OutcomeStatus::RolledBack, "crashed after {at}");
            }
        },
    );
}

#[test]
fn corrupt_journal_records_are_reported() {
    let rows = [
        (
            "exe_1/00000000".to_owned(),
            b"{\"record\":\"intent\"".to_vec(),
        ),
        ("exe_1".to_owned(), b"null".to_vec()),
        ("".to_owned(), vec![]),
    ];
    let found = journal::read(&rows);
    assert_eq!(found.unreadable.len(), 3);
    assert!(found.runs.is_empty());
    assert_eq!(journal::recover(&[]), Recovery::Lost);
}
