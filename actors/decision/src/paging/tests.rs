//! Scenarios on a virtual clock. `page:escalated@8` is a page at second 8, and `!` marks it as worse.
//! `+` marks the revision of a page, and `?` a doubt after an examination.

mod episodes;
mod recoveries;

use super::*;
use Step::*;
use hale_model::SymptomKind::{Alert, Check, Deviation, Down, Logged};
use hale_model::cause::Kind;
use hale_model::diagnosis::{Condition, Explanation};
use hale_model::{OutcomeStatus, Symptom, SymptomKind};

#[derive(Debug, Clone, Copy)]
enum Step {
    Show(&'static str, SymptomKind, Urgency),
    End(&'static str),
    /// The symptoms come from a check program.
    Program,
    Cause(Option<Explanation>),
    Request,
    Withdraw,
    Run,
    Act,
    Progress,
    Guard,
    Outcome(OutcomeStatus),
    Resolve,
    Lose,
    Retire,
    Quiet,
    Window(bool),
    EveryAnomaly,
    Quorum(bool),
    /// From now on, an examination has this result.
    Find(fn() -> Verdict),
    /// From now on, a measurement finds this cause.
    Name(Kind, &'static str),
    /// From now on, it also finds this line in the log.
    Quote(&'static str),
}

const FAIL: Step = Show("check:web", Check, Urgency::Page);
const PASS: Step = End("check:web");
const STOP: Step = Cause(Some(Explanation::Deliberate));
const ESCALATE: Step = Outcome(OutcomeStatus::Escalated);
const FIX: Step = Outcome(OutcomeStatus::Success);

fn new_incident(at: Timestamp) -> Incident {
    let incident = serde_json::json!({
        "id": IncidentId::at(at, 1), "host": "web-1", "environment": "", "service": "shop",
        "tags": {}, "opened_at": at, "updated_at": at, "state": "open", "severity": "critical",
        "title": "", "anomalies": [], "events": [], "top_consumers": [],
        "signature": Digest::ZERO, "recurrence_30d": 0,
    });
    serde_json::from_value(incident).unwrap()
}

pub(super) fn failed_check(at: Timestamp) -> hale_model::Event {
    let event = serde_json::json!({
        "at": at, "source": "health", "kind": "check_failed", "service": null, "level": "error",
        "template": "", "message": "", "count": 1, "origin": "web",
    });
    serde_json::from_value(event).unwrap()
}

fn change(step: Step, now: Timestamp, incident: &mut Incident) -> Option<Change> {
    incident.updated_at = now;
    match step {
        Show(key, kind, urgency) => {
            if incident.resolved_at.is_some() {
                *incident = new_incident(now);
            }
            incident.symptoms.retain(|s| s.key != key);
            incident.urgency = incident.urgency.max(urgency);
            incident.symptoms.push(Symptom {
                first_at: None,
                key: key.into(),
                kind,
                urgency,
                since: now,
                ended_at: None,
                text: key.into(),
                extent: None,
            });
        }
        End(key) => {
            incident
                .symptoms
                .iter_mut()
                .find(|s| s.key == key)?
                .ended_at = Some(now)
        }
        Program => incident.events.push(failed_check(now)),
        Resolve | Lose | Retire | Quiet => incident.resolved_at = Some(now),
        _ => return None,
    }
    Some(match step {
        Resolve => Change::Resolved(incident.clone()),
        Lose => Change::Closed(incident.clone(), Doubt::StateLost),
        Retire => Change::Closed(incident.clone(), Doubt::Retired),
        Quiet => Change::Closed(incident.clone(), Doubt::OnlyLogged),
        _ if incident.opened_at == now => Change::Opened(incident.clone()),
        _ => Change::Updated(incident.clone()),
    })
}

fn event(step: Step, now: Timestamp) -> Option<Event<u8>> {
    let id: ApprovalId = "apr_77c0a1ee".parse().unwrap();
    let kind = match step {
        Run => return Some(Event::Running(0)),
        Act => return Some(Event::Acting),
        Guard => return Some(Event::Idle(0)),
        Withdraw => return Some(Event::Withdrawn(id, 0)),
        Request => NoticeKind::Approval {
            id,
            plan_digest: Digest::ZERO,
        },
        Outcome(OutcomeStatus::Success) | Progress => NoticeKind::Fixed {
            is_unattended: true,
        },
        Outcome(status) => NoticeKind::Unresolved(status),
        _ => return None,
    };
    let id = Digest::of(now.to_string().as_bytes());
    let report = Report {
        id,
        kind,
        has_acted: false,
        content: 0,
    };
    Some(match step {
        Progress => Event::Progressed(0, report),
        _ => Event::Reported(report),
    })
}

/// Runs the steps at their seconds, with a restart and a measurement in every second.
#[track_caller]
fn check(steps: &[(i64, Step)], expected: &str) {
    let mut settings = Settings {
        deadline: Duration::from_secs(60),
        page_delay: Duration::ZERO,
        every_anomaly: false,
        recovery_period: None,
    };
    let mut incident = new_incident(Timestamp::from_secs(0));
    let mut found = Diagnosis {
        condition: Condition::Failing,
        ..Diagnosis::default()
    };
    let (mut pager, mut is_held, mut log) = (Pager::<u8>::default(), false, vec![]);
    let mut verdict = None;
    for second in 0..900 {
        let now = Timestamp::from_secs(second);
        for (_, step) in steps.iter().filter(|(at, _)| *at == second) {
            match *step {
                Cause(explanation) => found.explanation = explanation,
                Window(is_on) => is_held = is_on,
                Quorum(has_quorum) => pager.set_quorum(now, has_quorum),
                EveryAnomaly => settings.every_anomaly = true,
                Find(result) => {
                    settings.recovery_period = Some(Duration::from_secs(30));
                    verdict = Some(result());
                }
                Name(kind, text) => (found.kind, found.cause) = (Some(kind), Some(text.into())),
                Quote(line) => found.circumstances.log_lines = vec![line.into()],
                _ => {}
            }
            if let Some(change) = change(*step, now, &mut incident) {
                pager.on_change(now, &change);
            } else if let Some(event) = event(*step, now) {
                pager.on(now, &incident.id, event);
            }
        }
        pager.on(now, &incident.id, Event::Measured(found.clone().into()));
        for examination in pager.take_examinations(now) {
            let examined = Event::Examined(verdict.clone().unwrap());
            pager.on(now, &examination.incident, examined);
        }
        for effect in pager.poll(now, &settings, |_| is_held) {
            if let Effect::Send(m) = effect {
                let (urgency, mark) = (m.urgency.as_str(), if m.is_worse { "!" } else { "" });
                let mark = match (m.is_revision, m.doubt.is_some() && verdict.is_some()) {
                    (true, _) => "+",
                    (_, true) => "?",
                    _ => mark,
                };
                log.push(format!("{urgency}:{}{mark}@{second}", m.kind.outcome()));
            }
        }
        pager = serde_json::from_value(serde_json::json!(pager)).unwrap();
    }
    assert_eq!(log.join(" "), expected);
}

#[test]
fn a_service_that_is_retired_does_not_page_and_its_page_ends() {
    check(&[(0, FAIL), (0, STOP), (9, Retire), (10, ESCALATE)], "");
    check(
        &[(0, FAIL), (6, ESCALATE), (90, Retire)],
        "page:escalated@8 page:recovered@90",
    );
}

#[test]
fn a_check_program_pages_only_once_the_sensors_have_found_no_fix_either() {
    let after = |more: &[(i64, Step)], expected: &str| {
        let begin = [
            (0, Find(|| Verdict::Serves)),
            (0, FAIL),
            (0, Program),
            (6, ESCALATE),
        ];
        check(&[&begin, more].concat(), expected);
    };
    after(&[], "page:escalated@30");
    after(&[(9, Request)], "page:approval_required@11");
    after(
        &[(20, Run), (40, FIX), (40, PASS), (40, Resolve)],
        "notice:success@41",
    );
}

#[test]
fn harm_pages_once_hale_gives_up_and_at_the_deadline_otherwise() {
    check(
        &[(0, FAIL), (6, ESCALATE), (90, ESCALATE)],
        "page:escalated@8",
    );
    check(&[(0, FAIL), (6, Request)], "page:approval_required@8");
    check(
        &[(0, FAIL), (0, STOP), (9, Outcome(OutcomeStatus::Failed))],
        "page:failed@11",
    );
    check(&[(0, FAIL), (1, Run)], "page:escalated@57");
    check(&[(0, FAIL), (5, FIX)], "page:escalated@57");
    check(
        &[(0, FAIL), (70, Request)],
        "page:escalated@57 notice:approval_required@72",
    );
    check(&[(0, FAIL), (9, Lose)], "page:escalated@9");
}

#[test]
fn a_fix_is_one_message_whichever_of_outcome_and_recovery_comes_first() {
    let aborted = Outcome(OutcomeStatus::Aborted);
    check(
        &[
            (0, FAIL),
            (1, aborted),
            (21, Run),
            (22, FIX),
            (23, PASS),
            (26, Resolve),
        ],
        "notice:success@23",
    );
    check(
        &[(0, FAIL), (6, Request), (20, Run), (22, Resolve), (25, FIX)],
        "page:approval_required@8 notice:success@25",
    );
}

#[test]
fn a_lost_quorum_pages_early_and_an_election_does_not() {
    check(&[(0, FAIL), (1, Quorum(false))], "page:escalated@16");
    check(
        &[(0, FAIL), (1, Quorum(false)), (9, Quorum(true))],
        "page:escalated@57",
    );
    check(
        &[(0, FAIL), (0, STOP), (1, Quorum(false))],
        "page:escalated@57",
    );
}

#[test]
fn a_request_stands_if_a_guard_stops_a_later_run() {
    let steps = [(0, STOP), (0, FAIL), (6, Request), (30, Run), (33, Guard)];
    check(&steps, "page:approval_required@57");
    check(
        &[&steps[..], &[(31, Withdraw)]].concat(),
        "page:escalated@57",
    );
}

#[test]
fn ordinary_work_sends_nothing_before_the_deadline() {
    let logged = Show("log", Logged, Urgency::Notice);
    let stop = [(0, STOP), (0, FAIL), (1, logged), (6, Request)];
    check(&[&stop[..], &[(20, PASS), (80, End("log"))]].concat(), "");
    check(&stop, "page:approval_required@57");
    check(&[&stop[..], &[(56, PASS), (116, Resolve)]].concat(), "");
}

#[test]
fn a_flapping_check_pages_once_and_separate_restarts_do_not() {
    for pass in [PASS, Resolve] {
        let rounds = Vec::from_iter((0..10).flat_map(|n| [(n * 10, FAIL), (n * 10 + 3, pass)]));
        check(
            &[&rounds[..], &[(99, Resolve)]].concat(),
            "page:escalated@57 page:recovered@123",
        );
        check(&[&rounds[..], &[(0, STOP)]].concat(), "");
    }
}

#[test]
fn more_harm_pages_again_and_other_symptoms_of_the_outage_do_not() {
    let after = |more: &[(i64, Step)], expected: &str| {
        let steps = [&[(0, FAIL), (6, ESCALATE)], more].concat();
        check(&steps, &format!("page:escalated@8{expected}"));
    };
    after(
        &[
            (9, Show("check:api", Check, Urgency::Page)),
            (20, Show("unit", Down, Urgency::Page)),
        ],
        "",
    );
    after(
        &[(30, Show("check:api", Check, Urgency::Page))],
        " page:escalated!@35",
    );
    after(
        &[(9, Show("queue", Alert, Urgency::Page))],
        " page:escalated!@14",
    );
    after(&[(20, PASS), (40, FAIL)], " page:escalated!@45");

    // Neither the clients of a failing service nor its restart are more harm.
    after(&[(45, Show("check:web:clients", Check, Urgency::Page))], "");
    after(
        &[
            (30, Run),
            (31, Act),
            (33, Show("check:api", Check, Urgency::Page)),
        ],
        "",
    );
}

#[test]
fn harm_that_takes_the_place_of_an_alert_keeps_its_page() {
    let alert = |urgency| Show("alert:ShopDown", Alert, urgency);
    let paged = [(0, alert(Urgency::Page)), (6, ESCALATE)];
    let replaced = [(40, FAIL), (40, alert(Urgency::None))];
    check(&[paged, replaced].concat(), "page:escalated@8");
}

#[test]
fn a_crash_long_after_a_failing_check_pages_again_and_a_stop_does_not() {
    let down = Show("unit", Down, Urgency::Page);
    let after = |more: &[(i64, Step)], expected: &str| {
        let steps = [&[(0, FAIL), (6, ESCALATE)], more].concat();
        check(&steps, &format!("page:escalated@8{expected}"));
    };
    after(&[(400, down)], " page:escalated!@405");
    after(&[(400, STOP), (400, down)], "");
    let crash_loop = (0..8).flat_map(|n| [(20 + n * 100, down), (40 + n * 100, End("unit"))]);
    after(&Vec::from_iter(crash_loop), "");
}

#[test]
fn a_warning_is_one_notice_and_neither_hides_nor_prolongs_an_outage() {
    let warning = Show("licence", Alert, Urgency::Notice);
    check(
        &[
            (0, warning),
            (6, ESCALATE),
            (20, ESCALATE),
            (40, FAIL),
            (41, ESCALATE),
            (80, PASS),
        ],
        "notice:escalated@8 page:escalated!@45 page:recovered@90",
    );
}

#[test]
fn logged_errors_that_stop_are_closed_if_they_were_announced() {
    let logged = (0, Show("log", Logged, Urgency::Notice));
    check(
        &[logged, (6, ESCALATE), (90, Quiet)],
        "notice:escalated@8 notice:recovered@90",
    );
    check(&[logged, (90, Quiet)], "");
}

#[test]
fn the_fix_of_an_outage_leaves_an_earlier_warning_open() {
    let warning = Show("licence", Alert, Urgency::Notice);
    check(
        &[
            (0, warning),
            (6, ESCALATE),
            (40, FAIL),
            (41, Run),
            (44, PASS),
            (45, FIX),
            (200, Resolve),
        ],
        "notice:escalated@8 notice:success@45 notice:recovered@200",
    );
}

#[test]
fn a_single_deviation_is_sent_only_with_a_run_or_every_anomaly() {
    let load = (0, Show("series:load", Deviation, Urgency::None));
    check(&[load, (6, ESCALATE), (90, Lose)], "");
    check(&[load, (6, Request), (20, Withdraw), (90, Resolve)], "");
    check(&[load, (6, Outcome(OutcomeStatus::WouldHaveRun))], "");
    check(&[load, (6, Run), (9, FIX)], "notice:success@9");
    check(
        &[load, (6, Run), (9, Outcome(OutcomeStatus::Failed))],
        "notice:failed@11",
    );
    check(
        &[load, (6, ESCALATE), (0, EveryAnomaly)],
        "notice:escalated@8",
    );
    check(
        &[load, (6, Request), (40, FAIL)],
        "page:approval_required@45",
    );
}

#[test]
fn a_request_about_a_state_is_sent_and_followed_up() {
    let inactive = (0, Show("unit:shop", Deviation, Urgency::None));
    check(
        &[inactive, (6, Request), (20, Withdraw)],
        "notice:approval_required@8 notice:update@25",
    );
    check(
        &[
            inactive,
            (6, Request),
            (80, Outcome(OutcomeStatus::Expired)),
            (80, Lose),
        ],
        "notice:approval_required@8 notice:expired@82 notice:update@82",
    );
    check(&[inactive, (6, Request), (7, Withdraw)], "");
}

#[test]
fn harm_pages_only_if_it_outlasts_a_maintenance_window() {
    let held = [(0, Window(true)), (0, FAIL), (100, Window(false))];
    check(&held, "page:escalated@156");
    check(&[&held[..], &[(110, Resolve)]].concat(), "");
}
