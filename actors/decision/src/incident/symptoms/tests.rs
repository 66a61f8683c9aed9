//! Feeds signals to the correlator and compares urgencies and titles.

use crate::incident::tests::{anomaly, at, cycle, line};
use crate::incident::{Change, Correlator, Development, Settings, is_about_limit};
use hale_model::Urgency::{self, Notice, Page};
use hale_model::{
    Anomaly, Bounds, Event, EventKind, EventSource, Incident, Level, Observed, SeriesKey,
};
use serde_json::json;

const SHOP: Option<&str> = Some("shop");
const FAILING: &str = "shop fails its health check: HTTP 502 from http://[::1]:81/up";
const DISK: &str = r#"system.disk_usage_percent{mount="/srv"}"#;

fn event(kind: EventKind, source: EventSource, origin: &str) -> Event {
    Event {
        kind,
        source,
        origin: origin.into(),
        ..line(SHOP, Level::Error, "failed", 1)
    }
}

fn failing_check() -> Event {
    let event = event(
        EventKind::HealthCheckFailed,
        EventSource::Health,
        "shop-http",
    );
    event
        .with("status", 502)
        .with("target", "http://[::1]:81/up")
}

fn alert(service: &str, id: usize, level: Level) -> Event {
    let event = Event {
        service: service.parse().ok(),
        level,
        message: format!("queue {id} has 12.5 k jobs"),
        ..event(EventKind::Alert, EventSource::Alert, "alertmanager Queue")
    };
    event.with("id", id.to_string())
}

/// Returns a cycle in which series with a range of 100 and a usual value of 1 are anomalous.
fn measured(second: i64, values: &[(&str, f64)]) -> Observed {
    let of = |(series, value): &(&str, f64)| {
        let mut anomaly = anomaly(series, SHOP.filter(|_| !series.starts_with("system.")), 9.0);
        let reading = &mut anomaly.reading;
        (reading.at, reading.value, reading.baseline.expected) = (at(second), *value, 1.0);
        (reading.bounds, reading.seconds_to_limit) = (
            Some(Bounds {
                min: 0.0,
                max: 100.0,
            }),
            Some(20.0),
        );
        anomaly
    };
    let anomalies: Vec<Anomaly> = values.iter().map(of).collect();
    let values = anomalies
        .iter()
        .map(|a| (a.reading.series.clone(), a.reading.value));
    Observed {
        values: values.collect(),
        ..cycle(second, &anomalies, &[])
    }
}

fn play(cycles: impl IntoIterator<Item = Observed>) -> Correlator {
    let mut correlator = Correlator::new(Settings::default());
    for observed in cycles {
        correlator.on_guarded(observed.at, &observed, |_, _| false);
    }
    correlator
}

fn incident(cycles: impl IntoIterator<Item = Observed>) -> Incident {
    play(cycles).open().next().unwrap().clone()
}

#[test]
fn the_title_follows_the_error_of_a_check_unless_that_is_momentary() {
    let refused = event(
        EventKind::HealthCheckFailed,
        EventSource::Health,
        "shop-http",
    );
    let refused = [refused];
    let refused_at = |second| {
        [
            cycle(0, &[], &[failing_check()]),
            cycle(second, &[], &refused),
        ]
    };
    assert_eq!(incident(refused_at(1)).title, FAILING);
    let mut correlator = play(refused_at(6));
    let observed = cycle(12, &[], &[failing_check()]);
    let changes = correlator.on_guarded(observed.at, &observed, |_, _| false);
    assert!(matches!(&changes[..], [Change::Updated(i)] if i.title == FAILING));
}

#[test]
fn a_failed_unit_is_not_described_by_the_result_of_its_next_start() {
    for (result, title) in [
        ("watchdog", "shop has failed: systemd reports watchdog"),
        ("success", "shop has failed"),
    ] {
        let failed = event(EventKind::UnitFailed, EventSource::Unit, "shop.service");
        let failed = [failed.with("result", result)];
        assert_eq!(
            super::of_event(&failed[0], &cycle(0, &[], &failed)).text,
            title
        );
    }
}

#[test]
fn series_page_for_harm_and_never_for_load() {
    let (errors, served) = (r#"http_total{code="503"}"#, r#"http_total{code="200"}"#);
    let slow = ("health.latency_seconds", 2.0);
    for (values, seconds, urgency) in [
        (vec![(DISK, 93.0)], 2, Page),
        (vec![(DISK, 70.0)], 600, Urgency::None),
        (vec![("database.connections_total", 95.0)], 2, Page),
        (vec![("pg_up", 0.0)], 2, Page),
        (
            vec![
                ("system.cpu_percent", 100.0),
                ("system.load_average_1m", 70.0),
            ],
            600,
            Urgency::None,
        ),
        (
            vec![slow, ("database.commits", 80.0), (served, 99.0)],
            600,
            Urgency::None,
        ),
        (
            vec![slow, ("database.waiting_locks", 9.0)],
            30,
            Urgency::None,
        ),
        (vec![slow, ("database.waiting_locks", 9.0)], 90, Notice),
        (vec![(errors, 20.0), (served, 60.0)], 5, Notice),
        (vec![(errors, 20.0), (served, 60.0)], 30, Page),
        (vec![(errors, 2.0), (served, 98.0)], 30, Urgency::None),
    ] {
        let incident = incident((0..seconds).map(|s| measured(s, &values)));
        assert_eq!(incident.urgency, urgency, "{values:?} for {seconds} s");
    }
}

#[test]
fn a_disk_that_is_freed_in_part_recovers_once_it_stays_below_its_threshold() {
    let has_recovered = |seconds: i64, freed_to: f64| {
        let usage = |second| if second < 10 { 95.0 } else { freed_to };
        let correlator = play((0..10 + seconds).map(|s| measured(s, &[(DISK, usage(s))])));
        let incident = correlator.open().next().unwrap();
        correlator.recovered_at(&incident.id).is_some()
    };
    assert!(!has_recovered(50, 75.0));
    assert!(has_recovered(80, 75.0));
    assert!(!has_recovered(300, 89.0));
}

#[test]
fn a_forecast_pages_only_if_the_growth_goes_on() {
    let filled = |seconds: i64, rate: f64| {
        incident((0..200).map(|s| measured(s, &[(DISK, 30.0 + rate * s.min(seconds) as f64)])))
    };
    assert_eq!(filled(10, 4.0).urgency, Urgency::None);
    assert_eq!(
        filled(200, 0.2).title,
        "disk /srv is 70 % full and will be full in 2 min"
    );
}

#[test]
fn titles_keep_the_particulars() {
    let unit = event(EventKind::UnitFailed, EventSource::Unit, "shop.service");
    let unit = unit.with("result", "exit-code").with("exit_status", 3);
    let remote = Event {
        origin: "syslog:nas-2/raidd".into(),
        ..line(None, Level::Critical, "md0 lost 1 of 4", 3)
    };
    for (event, urgency, title) in [
        (failing_check(), Page, FAILING),
        (unit.clone(), Page, "shop has failed: exit status 3"),
        (
            unit.with("job", true),
            Notice,
            "shop has failed: exit status 3",
        ),
        (
            alert("mail", 7, Level::Critical),
            Page,
            "mail: queue 7 has 12.5 k jobs",
        ),
        (remote, Notice, "raidd on nas-2 logs: md0 lost 1 of 4"),
    ] {
        let incident = incident([cycle(0, &[], &[event])]);
        assert_eq!(
            (incident.urgency, incident.title.as_str()),
            (urgency, title)
        );
    }
}

#[test]
fn a_symptom_ends_with_the_first_good_measurement_and_not_with_silence() {
    let unit = event(EventKind::UnitFailed, EventSource::Unit, "shop.service");
    let mut correlator = play([
        cycle(0, &[], &[unit, failing_check()]),
        cycle(900, &[], &[]),
    ]);
    let mut good = cycle(901, &[], &[]);
    good.snapshot["metrics"] = json!({"health": {"up": {"shop-http": 1}}});
    good.values = vec![(SeriesKey::new("systemd.units_failed"), 0.0)];
    let changes = correlator.on_guarded(good.at, &good, |_, _| false);
    let [Change::Updated(incident)] = &changes[..] else {
        panic!("{changes:?}");
    };
    let ends = Vec::from_iter(incident.symptoms.iter().map(|s| s.ended_at));
    assert_eq!(ends, [Some(at(901)); 2]);
    assert!(!correlator.has_new_evidence(&incident.id));
}

#[test]
fn alerts_of_one_name_are_separate_and_counted_once() {
    let alerts = [1, 2].map(|id| alert("shop", id, Level::Error));
    let incident = incident((0..46).map(|s| cycle(s, &[], &alerts[..if s < 45 { 2 } else { 1 }])));
    let ends = Vec::from_iter(incident.symptoms.iter().map(|s| s.ended_at));
    assert_eq!(ends, [None, Some(at(45))]);
    assert_eq!(
        Vec::from_iter(incident.events.iter().map(|e| e.count)),
        [1, 1]
    );
}

#[test]
fn an_outage_leads_an_incident_that_is_full_of_critical_alerts() {
    let alerts = Vec::from_iter((0..300).map(|id| alert("shop", id, Level::Critical)));
    let all = [vec![failing_check()], alerts.clone()].concat();
    let mut correlator = play([cycle(0, &[], &alerts), cycle(1, &[], &all)]);
    let incident = correlator.open().next().unwrap();
    assert_eq!(incident.title, FAILING);
    assert!(
        incident
            .events
            .iter()
            .any(|e| e.source == EventSource::Health)
    );
    assert_eq!(correlator.development(&incident.id), Development::Outage);
    assert!(correlator.on(at(2), &cycle(2, &[], &all)).is_empty());
}

#[test]
fn an_outage_is_ranked_without_the_warnings_that_predate_it() {
    let [old, new] = [1, 2].map(|id| alert("shop", id, Level::Error));
    let all = [old, new, failing_check()];
    let incident = incident([cycle(0, &[], &all[..1]), cycle(40, &[], &all)]);
    let ranked = crate::incident::describe::without_standing_warnings(&incident);
    let messages = Vec::from_iter(ranked.events.iter().map(|e| &e.message));
    assert_eq!(messages, [&all[1].message, &all[2].message]);
}

#[test]
fn a_storm_leaves_room_for_an_outage_and_is_reported_once() {
    for (level, waiting, urgency) in [(Level::Error, 268, Notice), (Level::Critical, 172, Page)] {
        let alerts = Vec::from_iter((0..300).map(|n| alert(&format!("site{n}"), n, level)));
        let mut correlator = play([cycle(0, &[], &alerts)]);
        let all = [vec![failing_check()], alerts].concat();
        let changes = correlator.on(at(1), &cycle(1, &[], &all));
        assert_eq!(
            Vec::from_iter(changes.iter().map(|c| c.incident().title.as_str())),
            [FAILING]
        );
        let backlog = correlator.backlog();
        assert_eq!((backlog.waiting, backlog.total), (waiting, waiting));
        assert_eq!(
            correlator
                .open()
                .find(|i| is_about_limit(i))
                .unwrap()
                .urgency,
            urgency
        );
        correlator.on(at(2), &cycle(2, &[], &[failing_check()]));
        assert_eq!(
            (correlator.open().count(), correlator.backlog().waiting),
            (1, 0)
        );
    }
}

#[test]
fn an_incident_of_an_earlier_release_gains_symptoms_and_keeps_its_attempts() {
    let mut saved = json!(play([cycle(0, &[], &[failing_check()])]).save());
    let open = saved["open"][0].as_object_mut().unwrap();
    open.remove("tracker");
    let stored = open["incident"].as_object_mut().unwrap();
    stored.retain(|name, _| name != "symptoms" && name != "urgency");
    let mut correlator =
        Correlator::restore(Settings::default(), serde_json::from_value(saved).unwrap());
    let changes = correlator.on(at(1), &cycle(1, &[], &[failing_check()]));
    let incident = changes[0].incident();
    assert_eq!(
        (incident.urgency, correlator.development(&incident.id)),
        (Page, Development::Harm)
    );
}
