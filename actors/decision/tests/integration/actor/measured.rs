//! Playbooks that measurements nominate, and the restart of last resort.

use super::*;
use hale_model::cause::Kind;
use hale_model::change::Part;
use hale_model::diagnosis::Condition;
use serde_json::json;

const RESTART: &str = "service_restart";
const LAST_RESORT: &str = "service_restart_last_resort";

/// Returns a playbook whose text and signature have nothing to do with the incident.
fn entry(name: &str) -> Entry {
    Entry {
        name: name.parse().unwrap(),
        services: vec![],
        ..library().pop().unwrap()
    }
}

fn setup(matching: &'static [&'static str], refuted: &'static [&'static str]) -> Setup {
    let added = vec![
        Entry {
            changes: vec![Part::Release],
            ..entry("restore")
        },
        Entry {
            holders: vec!["memory".into()],
            ..entry("end_job")
        },
        Entry {
            is_ranked: false,
            ..entry(LAST_RESORT)
        },
    ];
    Setup {
        matching,
        refuted,
        added,
        ..Setup::default()
    }
}

/// Reports an unhealthy service that logs `lines`, and waits out any deferral.
async fn failing(setup: Setup, lines: &[&str]) -> Node {
    // Clones of a setup share their disk, and with it their incidents.
    let disk = Arc::default();
    let node = start(Setup { disk, ..setup }).await;
    let (anomalies, mut events) = unhealthy_service();
    let service = events[0].service.clone().unwrap();
    let logged = |line: &&str| event(EventSource::Log, Some(service.as_str()), Level::Error, line);
    events.extend(lines.iter().map(logged));
    node.cycles(0..2, &anomalies, &events).await;
    advance(7).await;
    node
}

#[tokio::test(start_paused = true)]
async fn a_restore_wins_only_if_its_change_is_tied_to_the_fault_and_probes_confirm_it() {
    for (part, evidence, refuted, expected) in [
        ("release", Some("ImportError"), &[][..], "restore"),
        ("release", Some("ImportError"), &["restore"][..], RESTART),
        ("release", None, &[][..], RESTART),
        ("definition", Some("ImportError"), &[][..], RESTART),
    ] {
        let mut setup = setup(&[RESTART, "restore"], refuted);
        let changes = json!([{
            "service": "shop", "at": "2026-02-12T11:26:00Z", "part": part, "kind": "modified",
            "state": "unverified", "subject": "/srv/current", "summary": "41 to 42", "evidence": evidence,
        }]);
        setup.measurement.changes = serde_json::from_value(changes).unwrap();
        let mut node = failing(setup, &[]).await;
        let id = node.expect_run(expected);
        let why = node.why(&id).await;
        assert_eq!(why.incident.changes.len(), 1);
        assert_eq!(
            why.decisions[0].rationale.contains("/srv/current"),
            expected == "restore"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_unattended_repair_of_the_logged_error_precedes_a_restore() {
    use hale_decision::catalogue::log_pattern::LogPattern;
    let error = "libfares.so.2: cannot open shared object file";
    for (pattern, tag, refuted, expected) in [
        ("shared object", "library", &[RESTART][..], "repair"),
        (
            "shared object",
            "library",
            &[RESTART, "repair"][..],
            "restore",
        ),
        ("shared object", "restart", &[RESTART][..], "restore"),
        ("another error", "library", &[RESTART][..], "restore"),
    ] {
        let mut setup = setup(&["repair", "restore"], refuted);
        setup.added.push(Entry {
            name: "repair".parse().unwrap(),
            description: format!("A service is down and its health check fails: {error}."),
            tags: vec![tag.into()],
            logs: vec![LogPattern::new(pattern)],
            remedy: Default::default(),
            begins_with_a_restart: false,
            ..library()
                .into_iter()
                .find(|e| e.name.as_str() == RESTART)
                .unwrap()
        });
        let changes = json!([{
            "service": "shop", "at": "2026-02-12T11:26:00Z", "part": "release", "kind": "modified",
            "state": "unverified", "subject": "/srv/current", "summary": "41 to 42", "evidence": error,
        }]);
        setup.measurement.changes = serde_json::from_value(changes).unwrap();
        failing(setup.clone(), &[error]).await.expect_run(expected);
        setup.policy.max_route = Route::Ask;
        let decision = failing(setup, &[error]).await.expect(Route::Ask).decision;
        assert_eq!(decision.proposed().unwrap().as_str(), "restore");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_is_not_reverted_while_a_start_may_still_succeed() {
    const REVERT: &str = "data_owner_restore";
    for (kind, is_chosen_at_once) in [(Kind::PermissionDenied, true), (Kind::Starting, false)] {
        let mut setup = setup(&[REVERT], &[]);
        setup.added.push(Entry {
            is_ranked: false,
            ..entry(REVERT)
        });
        let changes = json!([{
            "service": "shop", "at": "2026-02-12T11:26:00Z", "part": "permissions", "kind": "modified",
            "state": "unverified", "subject": "/srv/orders", "summary": "shop to root",
        }]);
        setup.measurement.changes = serde_json::from_value(changes).unwrap();
        setup.measurement.kind = Some(kind);

        let mut node = start(setup).await;
        let (anomalies, events) = unhealthy_service();
        node.cycles(0..2, &anomalies, &events).await;
        if !is_chosen_at_once {
            node.expect_nothing();
            advance(20).await;
        }
        node.expect_run(REVERT);
    }
}

#[tokio::test(start_paused = true)]
async fn a_holder_nominates_a_playbook_and_the_safety_gates_stay() {
    let mut setup = setup(&[RESTART, "end_job"], &[]);
    setup.measurement.holders = Some(vec![consumer("memory", "the import holds 80 %")]);
    failing(setup.clone(), &[]).await.expect_run("end_job");
    setup.policy.frozen = Some("audit".into());
    failing(setup, &[]).await.expect(Route::Ask);
}

#[tokio::test(start_paused = true)]
async fn lines_about_a_blocker_that_is_gone_do_not_prevent_the_start() {
    let blocker = "unrecoverable: cannot write the certificate: No space left on device";
    let mut setup = setup(&[RESTART], &[]);
    let before = failing(setup.clone(), &[blocker]).await.decided.try_recv();
    assert_ne!(before.unwrap().decision.route, Route::Execute);
    setup.measurement.condition = Condition::Unblocked;
    failing(setup.clone(), &[blocker]).await.expect_run(RESTART);
    failing(setup, &[blocker, "split brain detected"])
        .await
        .expect(Route::Ask);
}

#[tokio::test(start_paused = true)]
async fn a_disputed_playbook_is_neither_requested_nor_named() {
    let mut setup = setup(&[RESTART], &[RESTART, LAST_RESORT]);
    setup.policy.ask = 0.01;
    let mut node = start(setup).await;
    let only = library().into_iter().filter(|e| e.name.as_str() == RESTART);
    node.send(Message::Reload(
        only.map(|e| Entry {
            has_probes: true,
            ..e
        })
        .collect(),
    ))
    .await;
    let (anomalies, events) = unhealthy_service();
    node.cycles(0..2, &anomalies, &events).await;
    advance(7).await;
    let decision = node.expect(Route::Escalate).decision;
    assert_eq!(decision.proposed(), None);
    assert!(!decision.rationale.contains(RESTART));
}

#[tokio::test(start_paused = true)]
async fn a_refused_plan_leads_to_the_last_resort_and_then_to_an_escalation_that_says_why() {
    let mut setup = setup(&[RESTART, LAST_RESORT], &[]);
    setup.policy.max_route = Route::Ask;

    setup.refused = &[(RESTART, "it recurs")];
    let mut node = failing(setup.clone(), &[]).await;
    assert!(node.expect(Route::Ask).decision.is_last_resort());

    setup.refused = &[
        (RESTART, "it recurs"),
        (LAST_RESORT, "/data is not mounted"),
    ];
    let decision = failing(setup, &[]).await.expect(Route::Escalate).decision;
    let remark = "a restart is not offered: /data is not mounted".to_owned();
    assert_eq!(decision.proposed(), None);
    assert!(decision.remarks.contains(&remark), "{:?}", decision.remarks);
}

#[tokio::test(start_paused = true)]
async fn no_restart_is_offered_against_probes_or_rules_or_after_one_was_tried() {
    let mut allowed = setup(&[LAST_RESORT], &[RESTART]);
    assert!(
        failing(allowed.clone(), &[])
            .await
            .expect(Route::Ask)
            .decision
            .is_last_resort()
    );
    allowed.policy.max_route = Route::Escalate;
    for forbidden in [allowed, setup(&[LAST_RESORT], &[RESTART, LAST_RESORT])] {
        failing(forbidden, &[]).await.expect(Route::Escalate);
    }
    let mut node = failing(setup(&[RESTART, LAST_RESORT], &[]), &[]).await;
    let id = node.expect_run(RESTART);
    node.send(ended(id, Outcome::Ineffective)).await;
    advance(60).await;
    node.expect_nothing();
}

#[tokio::test(start_paused = true)]
async fn a_workloads_report_leads_only_to_a_confirmed_playbook_for_kubernetes() {
    let kind = hale_model::EventKind::Kubernetes;
    let text = "the service is down: its health check fails with connection refused";
    let report = Event {
        kind,
        ..event(EventSource::Condition, None, Level::Error, text)
    };
    let report = report.with_labels([("namespace", "shop"), ("workload", "Deployment/web")]);
    for (refuted, route) in [(&[][..], Route::Ask), (&["undo"][..], Route::Escalate)] {
        let mut setup = setup(&[RESTART, "undo"], refuted);
        setup.policy.needs_measurement = true;
        setup.added.push(Entry {
            services: vec!["kubernetes".into()],
            events: vec![hale_playbooks::EventPattern {
                kinds: vec![kind],
                fields: BTreeMap::new(),
            }],
            ..entry("undo")
        });
        let mut node = start(setup).await;
        node.cycles(0..2, &[], std::slice::from_ref(&report)).await;
        advance(21).await;
        let decision = node.expect(route).decision;
        assert!(route == Route::Escalate || decision.proposed().unwrap().as_str() == "undo");
    }
}

#[tokio::test(start_paused = true)]
async fn a_playbook_that_treats_a_cause_is_chosen_only_if_the_host_confirms_it() {
    for (kind, is_hint, expected) in [
        (Kind::StaleLock, false, "unlock"),
        (Kind::StaleLock, true, RESTART),
        (Kind::Hung, false, RESTART),
    ] {
        let mut setup = setup(&[RESTART, "unlock"], &[]);
        setup.added.push(Entry {
            treats: vec![Kind::StaleLock],
            ..entry("unlock")
        });
        (setup.measurement.kind, setup.measurement.is_hint) = (Some(kind), is_hint);
        failing(setup, &[]).await.expect_run(expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_measured_crash_is_restarted_unless_the_log_reports_damage() {
    let mut setup = setup(&[RESTART], &[]);
    (setup.measurement.kind, setup.policy.needs_measurement) = (Some(Kind::Crashed), true);
    failing(setup.clone(), &["user 7 is over quota"])
        .await
        .expect_run(RESTART);
    failing(setup, &["split brain detected"])
        .await
        .expect(Route::Ask);
}

#[tokio::test(start_paused = true)]
async fn the_last_resort_runs_alone_only_for_a_service_that_serves_nothing() {
    for (serves_nothing, condition, level, expected) in [
        (true, Condition::Failing, Route::Execute, Route::Execute),
        (true, Condition::Failing, Route::Ask, Route::Ask),
        (false, Condition::Failing, Route::Execute, Route::Ask),
        (true, Condition::Blocked, Route::Execute, Route::Escalate),
    ] {
        let mut setup = setup(&[LAST_RESORT], &[RESTART]);
        setup.measurement.serves_nothing = serves_nothing;
        setup.measurement.condition = condition;
        setup.policy.max_route = level;
        failing(setup, &[]).await.expect(expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_loosely_matched_restart_yields_only_to_one_that_may_run_unattended() {
    const FAILING: &str = "failing_service_restart";
    let mut loose = setup(&[RESTART, FAILING], &[]);
    loose.added.push(Entry {
        is_ranked: false,
        ..entry(FAILING)
    });

    // The match is good enough by default, and loose if it needs a lead that no match can have.
    failing(loose.clone(), &[]).await.expect_run(RESTART);
    loose.policy.lead = 1.1;
    failing(loose.clone(), &[]).await.expect_run(FAILING);

    // Without consent, or after a report of damage, the request for the match stands.
    let refused = Setup {
        refused: &[(FAILING, "it has no consent")],
        ..loose.clone()
    };
    for (setup, lines) in [(refused, &[][..]), (loose, &["split brain detected"])] {
        let decision = failing(setup, lines).await.expect(Route::Ask).decision;
        assert_eq!(decision.proposed().unwrap().as_str(), RESTART);
    }
}
