//! How the state of its service ends a run for an outage.

use super::world::{Pending, World, setup};
use super::{outcome, performed_names};
use crate::journal::{self, Phase, Recovery};
use crate::run::{Event, Failure, ServiceState, Setup};
use crate::tests::samples;
use hale_model::cause::Kind;
use hale_model::decision::StepResult;
use hale_model::ledger::Disposition;
use hale_model::{OutcomeStatus, SymptomKind};
use hale_playbooks::Expr;
use hale_playbooks::language::{Action, Playbook};
use hale_playbooks::steps::condition::ConditionStep;
use serde_json::json;
use std::time::Duration;

/// Returns a run that Hale has chosen for a service that fails for a confirmed cause.
pub(super) fn for_outage(playbook: Playbook, cause: Kind) -> Setup {
    let mut setup = setup(playbook);
    let incident = &mut setup.intent.incident;
    incident.cause_kind = Some(cause);
    incident.symptoms = vec![symptom(SymptomKind::Check)];

    let decision = json!({
        "incident": incident.id, "at": samples::OPENED, "text": "", "matches": [], "gates": [],
        "confidence": hale_model::Confidence::default(), "route": "execute", "rationale": "",
        "grounds": {}, "took_us": 0,
    });
    setup.intent.decision = Some(serde_json::from_value(decision).unwrap());
    setup
}

fn symptom(kind: SymptomKind) -> hale_model::Symptom {
    let symptom =
        json!({"key": "", "kind": kind, "urgency": "page", "since": samples::OPENED, "text": ""});
    serde_json::from_value(symptom).unwrap()
}

pub(super) fn fails(kind: Kind) -> ServiceState {
    ServiceState::Fails(Failure {
        text: kind.description().into(),
        kind: Some(kind),
        is_confirmed: true,
        cleared: None,
        is_down: kind == Kind::Crashed,
    })
}

fn unverified() -> Playbook {
    Playbook {
        verification: vec![],
        ..samples::playbook()
    }
}

fn started(setup: Setup, service: ServiceState) -> World {
    let mut world = World::new(setup);
    world.service = service;
    world.begin();
    world
}

fn ended(setup: Setup, service: ServiceState) -> World {
    let mut world = started(setup, service);
    world.settle();
    world
}

fn result(world: &World) -> (OutcomeStatus, Option<StepResult>) {
    let outcome = &world.finished.as_ref().unwrap().report.outcome;
    (outcome.status, outcome.verdict)
}

fn is_examining(world: &World) -> bool {
    (world.pending.iter()).any(|pending| matches!(pending, Pending::Examination { .. }))
}

const WORKS: (OutcomeStatus, Option<StepResult>) =
    (OutcomeStatus::Success, Some(StepResult::Works));
const PROGRESS: (OutcomeStatus, Option<StepResult>) =
    (OutcomeStatus::Escalated, Some(StepResult::Progressed));
const KEPT: (OutcomeStatus, Option<StepResult>) =
    (OutcomeStatus::Escalated, Some(StepResult::Ineffective));
const UNDONE: (OutcomeStatus, Option<StepResult>) =
    (OutcomeStatus::RolledBack, Some(StepResult::Ineffective));

#[test]
fn a_service_that_works_ends_the_run_without_a_wait() {
    for playbook in [samples::playbook(), unverified()] {
        let world = ended(for_outage(playbook, Kind::Hung), ServiceState::Works);
        assert_eq!((result(&world), world.now), (WORKS, Duration::ZERO));
    }
}

#[test]
fn a_run_that_does_not_help_is_undone_whatever_its_playbook_verifies() {
    for playbook in [samples::playbook(), unverified()] {
        let world = ended(for_outage(playbook, Kind::Hung), fails(Kind::Erroring));
        assert_eq!(result(&world), UNDONE);
        assert!(performed_names(&world).ends_with(&["undo_second", "undo_first", "undo_always"]));
    }
}

#[test]
fn a_run_that_removes_the_cause_of_a_crash_is_kept_and_ends_at_once() {
    let setup = for_outage(unverified(), Kind::DiskFull);
    let world = ended(setup, fails(Kind::Crashed));
    assert_eq!((result(&world), world.now), (PROGRESS, Duration::ZERO));
    assert_eq!(outcome(&world).1, Some(Disposition::Done));
    assert_eq!(performed_names(&world), ["ready", "first", "second"]);
}

#[test]
fn a_service_that_runs_has_time_to_recover_by_itself() {
    let setup = for_outage(unverified(), Kind::DiskFull);
    let mut world = started(setup, fails(Kind::Erroring));
    world.until(|world| world.now >= Duration::from_secs(15));
    world.service = ServiceState::Works;
    world.settle();
    assert_eq!(result(&world), WORKS);
}

#[test]
fn a_slow_start_is_awaited_beyond_max_duration_and_never_undone() {
    let mut playbook = unverified();
    playbook.max_duration = Duration::from_secs(10);
    let setup = for_outage(playbook, Kind::Crashed);

    let mut world = started(setup.clone(), fails(Kind::Starting));
    world.until(|world| world.now >= Duration::from_secs(200));
    world.service = ServiceState::Works;
    world.settle();
    assert_eq!(result(&world), WORKS);

    assert_eq!(result(&ended(setup, fails(Kind::Starting))), KEPT);
}

#[test]
fn a_run_for_a_lesser_fault_is_no_success_if_it_breaks_the_service() {
    let after = |kind, service| {
        let mut setup = for_outage(samples::playbook(), Kind::None);
        setup.intent.incident.symptoms = vec![symptom(kind)];
        result(&ended(setup, service))
    };
    assert_eq!(after(SymptomKind::Logged, fails(Kind::Hung)), UNDONE);
    assert_eq!(after(SymptomKind::Limit, fails(Kind::Hung)), KEPT);

    // A service that worked before does not show that the run has helped.
    for service in [
        ServiceState::Works,
        ServiceState::Unknown("it has no check".into()),
        fails(Kind::Stopped),
        fails(Kind::DependencyDown),
    ] {
        let success = (OutcomeStatus::Success, None);
        assert_eq!(after(SymptomKind::Alert, service), success);
    }
}

#[test]
fn a_manual_run_or_a_verified_cleanup_is_no_fix_but_stays() {
    let mut manual = for_outage(unverified(), Kind::Hung);
    manual.intent.decision = None;
    let mut cleanup = for_outage(samples::playbook(), Kind::Hung);
    let symptoms = &mut cleanup.intent.incident.symptoms;
    symptoms.push(symptom(SymptomKind::Limit));

    for setup in [manual, cleanup] {
        assert_eq!(result(&ended(setup, fails(Kind::Hung))), KEPT);
    }
}

#[test]
fn a_verdict_that_cannot_be_read_undoes_nothing() {
    let unconfirmed = (OutcomeStatus::Success, Some(StepResult::Unknown));
    let setup = for_outage(samples::playbook(), Kind::Hung);
    let world = ended(setup.clone(), ServiceState::Unknown("unreadable".into()));
    assert_eq!((result(&world), world.now), (unconfirmed, Duration::ZERO));

    // The examination never responds, while the lease is renewed.
    let mut world = started(setup, ServiceState::Works);
    world.until(is_examining);
    world.pending.clear();
    world.settle();
    assert_eq!(result(&world), unconfirmed);
}

#[test]
fn a_run_waits_for_a_failed_client_to_be_served() {
    let setup = for_outage(samples::playbook(), Kind::Hung);
    let world = ended(setup, ServiceState::Unserved("its requests fail".into()));

    let unconfirmed = (OutcomeStatus::Success, Some(StepResult::Unknown));
    assert_eq!(result(&world), unconfirmed);
    assert!(world.now >= Duration::from_secs(30), "{:?}", world.now);
}

#[test]
fn a_second_fault_spares_a_repair_whose_health_check_fails() {
    let run = |condition: &str, service| {
        let mut playbook = samples::playbook();
        let condition = Expr::parse(condition).unwrap();
        playbook.verification[0].action = Action::Condition(ConditionStep { condition });
        let mut world = started(for_outage(playbook, Kind::PermissionDenied), service);
        world.fail("healthy");
        world.settle();
        result(&world)
    };

    let health = "facts.health.is_up";
    let rolled_back = (OutcomeStatus::RolledBack, None);
    assert_eq!(run(health, fails(Kind::DiskFull)), PROGRESS);
    assert_eq!(run(health, fails(Kind::BadConfig)), rolled_back);
    assert_eq!(run(health, ServiceState::Works), rolled_back);

    // This verification is about the repair itself.
    let own = "facts.disk.used_percent < 90";
    assert_eq!(run(own, fails(Kind::DiskFull)), rolled_back);
}

#[test]
fn a_node_that_stops_during_the_examination_does_not_repeat_a_step() {
    let mut world = started(for_outage(unverified(), Kind::Hung), fails(Kind::Hung));
    world.until(is_examining);

    let rows = Vec::from_iter(world.journal.clone());
    let records = journal::read(&rows).runs.into_values().next().unwrap();
    let Recovery::TakeUp(progressed) = journal::recover(&records) else {
        panic!("the run is not resumed");
    };
    assert_eq!(progressed.in_flight.unwrap().phase, Phase::Verification);
}

#[test]
fn a_freeze_during_the_examination_starts_no_rollback() {
    let mut world = started(for_outage(unverified(), Kind::Hung), fails(Kind::Hung));
    world.until(is_examining);
    world.send(Event::Frozen(true));
    world.settle();
    assert_eq!(result(&world), (OutcomeStatus::Escalated, None));
    assert_eq!(performed_names(&world), ["ready", "first", "second"]);
}
