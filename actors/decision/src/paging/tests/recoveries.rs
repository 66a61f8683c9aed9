//! Fixes and recoveries that wait for a verdict, and causes that are found after the page.

use super::*;

const WORKS: Step = Find(|| Verdict::Works);
const SERVES: Step = Find(|| Verdict::Serves);
const FAILS: Step = Find(|| Verdict::Fails("its unit has failed".into()));
const DOUBTFUL: Step = Find(|| Verdict::Doubtful("its clients give up".into()));
const REMOVED: Step = Find(|| Verdict::Removed("its unit was removed".into()));

/// A restart after which the port is open again.
const RESTART: [(i64, Step); 5] = [(0, FAIL), (1, Run), (5, PASS), (6, FIX), (12, Resolve)];
/// A page whose symptom ends without a run.
const PAGED: [(i64, Step); 4] = [(0, FAIL), (6, ESCALATE), (20, PASS), (26, Resolve)];

#[track_caller]
fn check_with(verdicts: &[(i64, Step)], steps: &[(i64, Step)], expected: &str) {
    check(&[verdicts, steps].concat(), expected);
}

#[test]
fn a_fix_or_a_recovery_is_sent_once_it_has_held_or_clients_are_served() {
    check_with(&[(0, WORKS)], &RESTART, "notice:success@35");
    check_with(&[(0, WORKS), (9, SERVES)], &RESTART, "notice:success@9");
    check_with(&[(0, FAILS), (15, WORKS)], &RESTART, "notice:success@44");
    check_with(&[(0, WORKS)], &PAGED, "page:escalated@8 page:recovered@50");
    check_with(&[(0, SERVES)], &PAGED, "page:escalated@8 page:recovered@26");
}

#[test]
fn a_served_client_shows_no_fix_while_a_resource_may_be_filling_again() {
    let full = [(0, SERVES), (1, Name(Kind::ResourceLimit, "it is full"))];
    check_with(&full, &RESTART, "notice:success@35");

    let refilled = [&full[..], &[(14, FAIL), (15, ESCALATE)]].concat();
    check_with(&refilled, &RESTART, "notice:success?@14 page:escalated@19");
}

#[test]
fn a_service_that_fails_without_a_symptom_pages_once_and_resolves_when_it_works() {
    let fails = [(0, FAILS), (300, SERVES)];
    check_with(
        &fails,
        &RESTART,
        "notice:success?@36 page:escalated?@36 page:recovered@300",
    );
    check_with(&fails, &PAGED, "page:escalated@8 page:recovered@300");
    check_with(
        &fails,
        &[(0, FAIL), (5, PASS), (11, Resolve)],
        "page:escalated?@36 page:recovered@300",
    );
}

#[test]
fn an_ended_incident_does_not_page_for_an_outage_that_a_later_one_has_paged_for() {
    let clients = Show("check:clients", Check, Urgency::Page);
    // The later symptom pauses while someone restarts the service.
    let later = [(15, clients), (21, ESCALATE), (100, End("check:clients"))];
    let steps = [&[(0, FAIL), (3, PASS), (9, Resolve)], &later[..]].concat();
    check_with(&[(0, FAILS)], &steps, "page:escalated@23");
}

#[test]
fn a_run_is_no_fix_while_a_later_incident_shows_that_the_service_fails() {
    let clients = Show("check:clients", Check, Urgency::Page);
    let later = [(0, WORKS), (15, clients), (21, ESCALATE)];
    check_with(&later, &RESTART, "page:escalated@23");
}

#[test]
fn an_ordinary_restart_sends_nothing_whatever_its_verdict_is_for_a_moment() {
    let restart = [(0, STOP), (0, FAIL), (5, PASS), (11, Resolve)];
    check_with(&[(0, FAILS), (25, WORKS)], &restart, "");
    check_with(&[(0, DOUBTFUL)], &restart, "");
    check_with(&[(0, REMOVED)], &restart, "");
    check_with(&[(0, FAILS), (0, Window(true))], &restart, "");
}

#[test]
fn a_doubt_delays_the_end_of_a_page_and_a_removal_does_not_end_it() {
    check_with(&[(0, DOUBTFUL)], &RESTART, "notice:success?@95");
    check_with(
        &[(0, DOUBTFUL)],
        &PAGED,
        "page:escalated@8 page:recovered?@110",
    );
    check_with(
        &[(0, REMOVED)],
        &PAGED,
        "page:escalated@8 notice:update?@26",
    );
}

#[test]
fn every_run_is_reported_even_if_the_fault_returns_or_another_run_follows() {
    check_with(
        &[(0, WORKS), (14, FAIL), (15, ESCALATE)],
        &RESTART,
        "notice:success?@14 page:escalated@19",
    );
    check_with(
        &[(0, WORKS), (8, Run), (10, FIX)],
        &RESTART,
        "notice:success?@10 notice:success@35",
    );
}

#[test]
fn a_paged_symptom_that_returns_is_a_new_outage_only_after_the_service_has_worked() {
    let returns = [&PAGED[..], &[(45, FAIL), (46, ESCALATE)]].concat();
    check_with(&[(0, DOUBTFUL)], &returns, "page:escalated@8");
    check_with(
        &[(0, SERVES)],
        &returns,
        "page:escalated@8 page:recovered@26 page:escalated@50",
    );

    let other = [(45, Show("unit", Down, Urgency::Page)), (46, ESCALATE)];
    check_with(
        &[(0, DOUBTFUL)],
        &[&PAGED[..], &other[..]].concat(),
        "page:escalated@8 page:escalated@50",
    );
}

#[test]
fn a_run_after_which_the_paged_symptom_returns_is_reported_once_and_as_a_failure() {
    let after = |more: &[(i64, Step)], expected: &str| {
        let paged = [(0, FAIL), (6, Request), (10, Run)];
        let run = [(12, PASS), (26, FIX), (27, Resolve)];
        let expected = format!("page:approval_required@8 {expected}");
        check_with(more, &[paged, run].concat(), &expected);
    };
    after(&[(0, DOUBTFUL), (55, FAIL)], "page:escalated!@85");
    after(
        &[(0, DOUBTFUL), (55, FAIL), (60, ESCALATE)],
        "page:escalated!@62",
    );

    // A brief return only prolongs the wait for the verdict.
    after(
        &[(0, WORKS), (40, FAIL), (45, Resolve)],
        "notice:success@74",
    );
}

#[test]
fn a_step_that_made_progress_is_a_fix_only_if_the_service_recovers_without_another() {
    let step = [(0, SERVES), (0, FAIL), (1, Run), (1, Act), (3, Progress)];
    check_with(&step, &[], "page:escalated@57");
    check_with(&step, &[(20, PASS), (26, Resolve)], "notice:success@21");

    // The symptom ends before the second run does, and the outage has one message.
    let restart = [(4, Run), (4, Act), (5, PASS), (11, Resolve), (20, FIX)];
    check_with(&step, &restart, "notice:success@21");
}

#[test]
fn a_cause_that_is_found_after_the_page_revises_it_once() {
    let errors = Name(Kind::Erroring, "it responds with errors");
    let after = |more: &[(i64, Step)], expected: &str| {
        let expected = format!("page:escalated@8{expected}");
        check_with(more, &[(0, FAIL), (6, ESCALATE)], &expected);
    };
    after(&[(0, errors)], "");
    after(&[(20, errors)], " notice:update+@25");
    after(&[(19, Run), (20, errors)], " notice:update+@25");

    let quoted = Name(Kind::Erroring, "it responds with errors (KeyError)");
    let requoted = Name(Kind::Erroring, "it responds with errors (IndexError)");
    after(
        &[(0, errors), (20, quoted), (60, requoted)],
        " notice:update+@25",
    );

    let (line, later) = (Quote("logs: offline"), Quote("logs, 9 times: offline"));
    after(&[(0, errors), (0, line), (60, later)], "");
    after(
        &[(0, errors), (20, line), (60, later)],
        " notice:update+@25",
    );

    let full = Name(Kind::DiskFull, "a disk is full");
    after(&[(0, errors), (20, full)], " notice:update+@50");
    after(&[(0, errors), (20, full), (30, errors)], "");
    after(
        &[(0, errors), (20, full), (21, Request)],
        " notice:approval_required+@23",
    );
    after(&[(20, Name(Kind::Stopped, "it was stopped"))], "");
}

#[test]
fn a_restart_that_turns_a_hang_into_a_crash_keeps_the_key_and_the_cause_of_the_other_hosts() {
    let settings = Settings {
        deadline: Duration::from_secs(60),
        page_delay: Duration::ZERO,
        every_anomaly: false,
        recovery_period: None,
    };
    let measured = |kind: Kind| {
        Event::Measured(Box::new(Diagnosis {
            condition: Condition::Failing,
            kind: Some(kind),
            cause: Some(kind.description().into()),
            ..Diagnosis::default()
        }))
    };
    let page = |is_restarted: bool| {
        let at = Timestamp::from_secs;
        let mut incident = new_incident(at(0));
        let mut pager = Pager::<u8>::default();
        let id = incident.id.clone();
        pager.on_change(at(0), &change(FAIL, at(0), &mut incident).unwrap());
        pager.on(at(1), &id, measured(Kind::Hung));
        pager.on(at(2), &id, Event::Running(0));
        if is_restarted {
            pager.on(at(3), &id, Event::Acting);
            change(Show("unit", Down, Urgency::Page), at(5), &mut incident);
            // The worst symptom comes first.
            incident.symptoms.reverse();
            pager.on_change(at(5), &Change::Updated(incident));
            pager.on(at(6), &id, measured(Kind::CrashLoop));
        }

        let effects = pager.poll(at(60), &settings, |_| false);
        let sent = effects.into_iter().find_map(|effect| match effect {
            Effect::Send(message) => Some(message),
            _ => None,
        });
        sent.unwrap()
    };

    let restarted = page(true);
    let waiting = page(false);
    assert_eq!(restarted.key, waiting.key);
    assert!(restarted.news.causes.is_superset(&waiting.news.causes));
    assert!(!waiting.news.causes.is_empty());
    assert!(waiting.is_preparing && !restarted.is_preparing);
}

/// Returns when a database's fix is sent, with its doubt, if a proxy that has failed with it recovers
/// at this second. With a cause of its own, the proxy does not depend on the database.
fn fix_beside_a_proxy(
    proxy_recovers_at: i64,
    own_cause: Option<Kind>,
) -> Option<(i64, Option<String>)> {
    let settings = Settings {
        deadline: Duration::from_secs(60),
        page_delay: Duration::ZERO,
        every_anomaly: false,
        recovery_period: Some(Duration::from_secs(30)),
    };
    let start = Timestamp::from_secs(0);
    let mut database = Incident {
        cause_kind: own_cause.and(Some(Kind::Stopped)),
        cause: own_cause.map(|_| "it is stopped".into()),
        ..new_incident(start)
    };
    let mut proxy = Incident {
        cause_kind: own_cause,
        id: IncidentId::at(start, 2),
        service: "proxy".parse().ok(),
        ..new_incident(start)
    };

    let mut pager = Pager::<u8>::default();
    for second in 0..200 {
        let now = Timestamp::from_secs(second);
        for (at, step) in [(0, FAIL), (proxy_recovers_at, PASS)] {
            if at == second {
                pager.on_change(now, &change(step, now, &mut proxy).unwrap());
            }
        }
        for (_, step) in RESTART.iter().filter(|(at, _)| *at == second) {
            if let Some(change) = change(*step, now, &mut database) {
                pager.on_change(now, &change);
            } else {
                pager.on(now, &database.id, event(*step, now).unwrap());
            }
        }

        let failures = pager.failures(now).into_iter().map(Upstream::Failing);
        let upstreams = Upstreams {
            others: failures.collect(),
            ..Upstreams::default()
        };
        if own_cause.is_none() {
            pager.link(now, &proxy.id, &upstreams);
        }
        pager.on(now, &database.id, Event::Examined(Verdict::Serves));
        for effect in pager.poll(now, &settings, |_| false) {
            if let Effect::Send(message) = effect
                && matches!(message.kind, NoticeKind::Fixed { .. })
            {
                return Some((second, message.doubt));
            }
        }
    }
    None
}

#[test]
fn a_fix_waits_for_the_proxy_in_front_and_is_sent_with_a_doubt_if_that_keeps_failing() {
    assert_eq!(fix_beside_a_proxy(20, None), Some((21, None)));
    let doubt = "proxy, which failed with it, still fails";
    assert_eq!(
        fix_beside_a_proxy(999, None),
        Some((95, Some(doubt.into())))
    );
}

#[test]
fn a_fix_waits_for_a_service_that_failed_at_once_only_if_the_cause_is_the_same() {
    let doubt = "proxy, which failed with it, still fails";
    let same = fix_beside_a_proxy(999, Some(Kind::Stopped));
    assert_eq!(same, Some((95, Some(doubt.into()))));
    assert_eq!(fix_beside_a_proxy(999, Some(Kind::Hung)), Some((6, None)));
}

#[test]
fn an_outcome_after_a_closure_in_doubt_claims_no_end() {
    let settings = Settings {
        deadline: Duration::from_secs(60),
        page_delay: Duration::ZERO,
        every_anomaly: false,
        recovery_period: None,
    };
    let errors = Show("log", Logged, Urgency::Notice);
    let aborted = Outcome(OutcomeStatus::Aborted);
    let steps = [(0, errors), (1, Request), (20, aborted), (20, Quiet)];

    let mut incident = new_incident(Timestamp::from_secs(0));
    let mut pager = Pager::<u8>::default();
    let mut ends = vec![];
    for second in 0..30 {
        let now = Timestamp::from_secs(second);
        for (_, step) in steps.iter().filter(|(at, _)| *at == second) {
            if let Some(change) = change(*step, now, &mut incident) {
                pager.on_change(now, &change);
            } else {
                pager.on(now, &incident.id, event(*step, now).unwrap());
            }
        }
        for effect in pager.poll(now, &settings, |_| false) {
            if let Effect::Send(message) = effect
                && message.kind == NoticeKind::Unresolved(OutcomeStatus::Aborted)
            {
                ends.push(message.incident.resolved_at);
            }
        }
    }
    assert_eq!(ends, [None]);
}

#[test]
fn the_end_of_an_incident_is_disproved_once_if_its_service_was_removed() {
    let settings = Settings {
        deadline: Duration::from_secs(60),
        page_delay: Duration::ZERO,
        every_anomaly: false,
        recovery_period: Some(Duration::from_secs(30)),
    };
    let mut incident = new_incident(Timestamp::from_secs(0));
    let mut pager = Pager::<u8>::default();
    let mut disproved = vec![];
    for (second, step) in (0..).zip([FAIL, PASS, Guard, Resolve, Guard]) {
        let now = Timestamp::from_secs(second);
        if let Some(change) = change(step, now, &mut incident) {
            pager.on_change(now, &change);
        }
        let removed = Verdict::Removed("its unit was removed".into());
        pager.on(now, &incident.id, Event::Examined(removed));
        pager.poll(now, &settings, |_| false);
        disproved.extend(pager.take_disproved(now).into_iter().map(|_| second));
    }
    assert_eq!(disproved, [3]);
}
