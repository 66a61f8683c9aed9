//! Episodes over hours, with several incidents. Times are in minutes.

use super::{ESCALATE, FAIL, FIX, Step, change, event, new_incident};
use crate::incident::Change;
use crate::paging::{Effect, Event, Pager, Settings, Withheld};
use hale_model::SymptomKind::{Alert, Deviation, Logged};
use hale_model::briefing::{Activity, Briefing};
use hale_model::{Extent, IncidentId, OutcomeStatus, Timestamp, Urgency};
use proptest::prelude::*;
use std::time::Duration;

const CONFIRMED: Step = Step::Show("deviation", Deviation, Urgency::Notice);
const SINGLE: Step = Step::Show("series:backlog", Deviation, Urgency::None);
const SETTINGS: Settings = Settings {
    deadline: Duration::from_secs(60),
    page_delay: Duration::ZERO,
    every_anomaly: false,
    recovery_period: None,
};

/// One incident.
#[derive(Debug, Clone)]
struct Wave {
    from: i64,
    until: i64,
    symptom: Step,
    extent: Extent,
    /// What happens at its start, and in each of the following minutes.
    events: Vec<Step>,
    is_manual: bool,
}

fn wave(from: i64, until: i64, symptom: Step) -> Wave {
    Wave {
        from,
        until,
        symptom,
        extent: Extent { kinds: 2, sigma: 6 },
        events: vec![],
        is_manual: false,
    }
}

impl Wave {
    fn of(self, kinds: u32, sigma: u32) -> Self {
        let extent = Extent { kinds, sigma };
        Self { extent, ..self }
    }

    fn with(self, events: &[Step]) -> Self {
        let events = events.to_vec();
        Self { events, ..self }
    }
}

/// Returns each effect with its minute. The node restarts after each change.
fn play(waves: &[Wave], held_until: i64) -> Vec<(i64, Effect<u8>)> {
    let mut incidents = vec![new_incident(Timestamp::default()); waves.len()];
    let (mut pager, mut log) = (Pager::<u8>::default(), vec![]);
    for minute in 0..waves.iter().map(|wave| wave.until).max().unwrap_or(0) + 200 {
        let now = Timestamp::from_secs(minute * 60);
        for (n, (wave, incident)) in waves.iter().zip(&mut incidents).enumerate() {
            if minute == wave.from {
                incident.id = IncidentId::at(now, n as u32);
                (incident.service, incident.opened_at) = (format!("s{n}").parse().ok(), now);
                change(wave.symptom, now, incident);
                incident.symptoms[0].extent = Some(wave.extent);
                pager.on_change(now, &Change::Opened(incident.clone()));
                if wave.is_manual {
                    pager.on(now, &incident.id, Event::Manual);
                }
            } else if minute == wave.until {
                pager.on_change(now, &change(Step::Resolve, now, incident).unwrap());
                pager = serde_json::from_value(serde_json::json!(pager)).unwrap();
            }
            let step = usize::try_from(minute - wave.from).ok();
            if let Some(event) = step.and_then(|n| event(*wave.events.get(n)?, now)) {
                pager.on(now, &incident.id, event);
            }
        }
        let effects = pager.poll(now, &SETTINGS, |_| minute < held_until);
        log.extend(effects.into_iter().map(|effect| (minute, effect)));
    }
    assert!(!pager.has_episode());
    log
}

fn messages(waves: &[Wave], held_until: i64) -> Vec<String> {
    let sent = play(waves, held_until).into_iter();
    let lines = sent.filter_map(|(minute, effect)| {
        let Effect::Send(m) = effect else { return None };
        let (urgency, mark) = (m.urgency.as_str(), if m.is_worse { "!" } else { "" });
        Some(format!("{urgency}:{}{mark}@{minute}", m.kind.outcome()))
    });
    lines.collect()
}

#[track_caller]
fn check(waves: &[Wave], expected: &str) {
    assert_eq!(messages(waves, 0).join(" "), expected);
}

#[test]
fn deviations_that_come_and_go_are_one_notice_until_3_hours_are_quiet() {
    let first = [wave(0, 10, CONFIRMED), wave(0, 12, CONFIRMED)];
    let later = [
        wave(100, 120, CONFIRMED).with(&[Step::Request, Step::Withdraw]),
        wave(290, 300, CONFIRMED).with(&[Step::Outcome(OutcomeStatus::WouldHaveRun)]),
        wave(400, 470, SINGLE),
    ];
    let episode = [&first[..], &later[..]].concat();
    check(&episode, "notice:escalated@1 notice:recovered@480");
    check(
        &[&episode[..], &[wave(490, 500, CONFIRMED)]].concat(),
        "notice:escalated@1 notice:recovered@480 notice:escalated@491 notice:recovered@680",
    );
}

#[test]
fn the_notice_carries_a_request_and_the_closing_message_spans_the_episode() {
    let asks = wave(0, 10, CONFIRMED).with(&[Step::Request, Step::Guard, Step::Withdraw]);
    let waves = [wave(0, 10, CONFIRMED), asks, wave(60, 90, CONFIRMED)];
    check(&waves, "notice:approval_required@1 notice:recovered@270");
    let Some((_, Effect::Send(closing))) = play(&waves, 0).pop() else {
        panic!("the last effect is no message");
    };
    let end = closing.incident.resolved_at;
    assert_eq!(end, Some(Timestamp::from_secs(90 * 60)));
}

#[test]
fn an_episode_is_sent_again_if_it_spreads_or_grows_after_its_onset() {
    let after = |more: Wave| {
        let sent = messages(&[wave(0, 100, CONFIRMED), more], 0);
        sent.iter().filter(|line| line.contains('!')).count()
    };
    assert_eq!(after(wave(10, 100, CONFIRMED).of(12, 90)), 0);
    assert_eq!(after(wave(60, 100, CONFIRMED).of(4, 29)), 0);
    assert_eq!(after(wave(60, 100, CONFIRMED).of(5, 6)), 1);
    assert_eq!(after(wave(150, 200, CONFIRMED).of(2, 30)), 1);
}

#[test]
fn a_notice_states_the_extent_in_its_headline_and_only_there() {
    let Some((_, Effect::Send(notice))) = play(&[wave(0, 9, CONFIRMED).of(4, 6)], 0)
        .into_iter()
        .next()
    else {
        panic!("the first effect is no message");
    };
    let briefing = Briefing::of(&notice.incident, &Activity::Diagnosing);
    assert_eq!(
        briefing.headline,
        "s0 on web-1: deviation (4 kinds of series deviate)"
    );
    assert!(briefing.affects.is_empty());
}

#[test]
fn an_episode_that_never_ends_is_sent_once_a_day() {
    check(
        &[wave(0, 3000, CONFIRMED)],
        "notice:escalated@1 notice:escalated@1441 notice:escalated@2881 notice:recovered@3180",
    );
}

#[test]
fn warnings_runs_and_manual_requests_are_sent_during_an_episode() {
    let during = |more: Wave, expected: &str| {
        let expected = format!("notice:escalated@1 {expected} notice:recovered@280");
        check(&[wave(0, 100, CONFIRMED), more], &expected);
    };
    let closed = "notice:escalated@51 notice:recovered@60";
    let (alert, logged) = (
        Step::Show("licence", Alert, Urgency::Notice),
        Step::Show("log", Logged, Urgency::Notice),
    );
    during(wave(50, 60, alert), closed);
    during(wave(50, 60, logged).with(&[ESCALATE]), closed);
    during(
        wave(50, 60, CONFIRMED).with(&[Step::Run, FIX]),
        "notice:success@51",
    );
    during(
        Wave {
            is_manual: true,
            ..wave(50, 60, SINGLE).with(&[Step::Request])
        },
        "notice:approval_required@51 notice:recovered@60",
    );
}

#[test]
fn deviations_are_sent_only_if_they_outlast_an_outage_or_a_maintenance_window() {
    let outage = wave(0, 10, FAIL);
    let paged = "page:escalated@1 page:recovered@10";
    check(&[outage.clone(), wave(2, 10, CONFIRMED)], paged);
    check(
        &[outage, wave(2, 20, CONFIRMED)],
        &format!("{paged} notice:escalated@12 notice:recovered@200"),
    );
    assert!(messages(&[wave(0, 20, CONFIRMED)], 30).is_empty());
    assert_eq!(
        messages(&[wave(0, 40, CONFIRMED)], 30),
        ["notice:escalated@30", "notice:recovered@220"]
    );
}

#[test]
fn each_withheld_incident_gets_its_reason_once() {
    let waves = [
        wave(0, 5, SINGLE).with(&[Step::Request]),
        wave(10, 11, CONFIRMED),
        wave(20, 30, CONFIRMED),
        wave(40, 50, CONFIRMED),
    ];
    let reasons = play(&waves, 0).into_iter().filter_map(|(at, e)| match e {
        Effect::Withhold(_, reason) => Some((at, reason)),
        _ => None,
    });
    let episode = Withheld::Episode {
        at: Timestamp::from_secs(21 * 60),
        incident: IncidentId::at(Timestamp::from_secs(20 * 60), 2),
    };
    assert_eq!(
        Vec::from_iter(reasons),
        [
            (1, Withheld::Unconfirmed),
            (11, Withheld::Brief),
            (41, episode)
        ]
    );
}

#[test]
fn a_state_without_an_episode_loads() {
    let pager: Pager<u8> = serde_json::from_str(r#"{"incidents": {}}"#).unwrap();
    assert_eq!(pager, Pager::default());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_episode_delays_a_page_and_each_notice_is_closed(
        deviations in prop::collection::vec((0..600_i64, 1..90_i64, 2..20_u32), 0..8),
        start in 0..800_i64,
    ) {
        let waves = deviations.iter().map(|&(from, lasts, kinds)| {
            wave(from, from + lasts, CONFIRMED).of(kinds, 6)
        });
        let waves = Vec::from_iter(waves.chain([wave(start, start + 5, FAIL)]));
        let page = format!("page:escalated@{}", start + 1);
        prop_assert!(messages(&waves, 0).contains(&page));
        let mut open = std::collections::BTreeSet::new();
        for (_, effect) in play(&waves, 0) {
            match effect {
                Effect::Send(m) if m.kind.opens() => open.extend([m.incident.id]),
                Effect::Send(m) => prop_assert!(open.remove(&m.incident.id)),
                _ => {}
            }
        }
        prop_assert!(open.is_empty());
    }
}
