//! Which events and reports count as a measurement of the fault.

use super::*;
use hale_model::{EventKind, SeriesKey};
use hale_playbooks::SeriesPattern;

fn is_measured(ranker: &Ranker, incident: &Incident, unverified: &[&SeriesKey]) -> bool {
    let policy = Policy {
        needs_measurement: true,
        unverified: unverified.iter().copied().cloned().collect(),
        ..Policy::default()
    };
    let gates = decide_among(ranker, incident, &policy).gates;
    gates.iter().find(|g| g.name == "measured").unwrap().passed
}

/// Returns a ranker whose only playbook has these series and a log pattern.
fn only_playbook(metrics: &[&str]) -> Ranker {
    let pattern = |metric: &&str| SeriesPattern {
        metric: (*metric).into(),
        direction: None,
    };
    let mut entry = library().remove(0);
    entry.series = metrics.iter().map(pattern).collect();
    Ranker::build(Embedder::embedded().unwrap(), vec![entry])
}

fn fault(kind: EventKind, source: EventSource) -> Event {
    let event = event(source, Some("postgresql"), Level::Critical, "it fails");
    Event { kind, ..event }
}

fn logged() -> Event {
    let text = "FATAL: too many clients already";
    event(EventSource::Log, Some("postgresql"), Level::Error, text)
}

#[test]
fn a_report_of_another_system_is_no_measurement() {
    for source in [
        EventSource::Alert,
        EventSource::Condition,
        EventSource::Platform,
    ] {
        let report = event(source, Some("shop"), Level::Critical, "the shop hangs");
        let incident = incident_of(vec![], vec![report], vec![]);
        assert!(!is_measured(ranker(), &incident, &[]), "{source:?}");
    }
}

#[test]
fn a_report_about_kubernetes_needs_approval_and_says_so() {
    let policy = Policy {
        needs_measurement: true,
        ..Policy::default()
    };
    let alert = fault(EventKind::Alert, EventSource::Alert);
    for report in [
        fault(EventKind::Kubernetes, EventSource::Condition),
        alert.with_labels([("namespace", "shop"), ("workload", "Deployment/web")]),
    ] {
        let incident = incident_of(vec![], vec![report], vec![]);
        let gates = decide_among(ranker(), &incident, &policy).gates;
        let gate = gates.iter().find(|g| g.name == "measured").unwrap();
        assert!(!gate.passed);
        assert!(gate.value.contains("about Kubernetes"), "{}", gate.value);
    }
}

#[test]
fn an_alert_starts_a_playbook_only_once_the_host_confirms_it() {
    let policy = Policy {
        needs_measurement: true,
        ..Policy::default()
    };
    let alert = Event {
        kind: EventKind::Alert,
        ..event(EventSource::Alert, None, Level::Error, "Rule17 is firing")
    };
    let alert = alert.with_labels([("mount", "/var")]);
    let decide = |alert: Event| {
        let incident = incident_of(vec![], vec![alert], runaway_log().1);
        decide_after(ranker(), &incident, &policy, &[("disk_log_cleanup", true)])
    };
    assert_ne!(decide(alert.clone()).route, Route::Execute);
    let mapped = alert.with("symptom", "disk_full");
    assert_eq!(decide(mapped.clone()).route, Route::Ask);
    let confirmed = mapped.with("measured_percent", 95);
    runs(&decide(confirmed), "disk_log_cleanup");
}

#[test]
fn an_event_measures_only_the_fault_that_it_reports() {
    use EventSource::{Health, Sensor, Unit};
    let unrelated = only_playbook(&["log.errors", "database.dead_tuples"]);
    for (kind, source, metric) in [
        (EventKind::DatabaseUnavailable, Sensor, "database.up"),
        (EventKind::WalArchivingFailed, Sensor, "database.archiver_*"),
        (EventKind::HealthCheckFailed, Health, "health.up"),
        (EventKind::CheckFailed, Health, "check.state"),
        (EventKind::UnitFailed, Unit, "systemd.units_failed"),
    ] {
        let incident = incident_of(vec![], vec![fault(kind, source), logged()], vec![]);
        let related = only_playbook(&[metric]);
        assert!(is_measured(&related, &incident, &[]), "{kind:?}");
        assert!(!is_measured(&unrelated, &incident, &[]), "{kind:?}");
    }
}

#[test]
fn an_outage_that_is_over_does_not_vouch_for_later_log_lines() {
    let ranker = only_playbook(&["database.up"]);
    let down = anomaly("database.up", Some("postgresql"), 0.0, 1.0, -20.0);
    let outage = fault(EventKind::DatabaseUnavailable, EventSource::Sensor);
    let mut correlator = Correlator::new(Settings::default());
    let mut is_measured_in = |observed: hale_model::Observed| {
        correlator.on_guarded(observed.at, &observed, |_, _| false);
        is_measured(&ranker, correlator.open().next().unwrap(), &[])
    };
    let recovered = |second| hale_model::Observed {
        values: vec![(SeriesKey::new("database.up"), 1.0)],
        ..cycle(second, vec![], vec![logged()])
    };
    assert!(is_measured_in(cycle(0, vec![down], vec![outage.clone()])));
    assert!(is_measured_in(recovered(1)), "it may only be a pause");
    assert!(!is_measured_in(recovered(30)));
    assert!(is_measured_in(cycle(31, vec![], vec![outage])));
}

#[test]
fn an_unverified_series_is_no_measurement_even_beside_a_verified_one() {
    let mut entry = library().remove(0);
    entry.series = vec![SeriesPattern {
        metric: "shop_latency".into(),
        ..entry.series.remove(0)
    }];
    let ranker = Ranker::build(Embedder::embedded().unwrap(), vec![entry]);
    let mut anomaly = exhausted_pool().0.remove(0);
    let pushed = SeriesKey::new("shop_latency");
    anomaly.reading.series = pushed.clone();
    let mut incident = incident_of(vec![anomaly.clone()], vec![], vec![]);
    assert!(is_measured(&ranker, &incident, &[]));
    assert!(!is_measured(&ranker, &incident, &[&pushed]));

    anomaly.reading.series = SeriesKey::new("shop_visitors");
    incident.anomalies.push(anomaly.clone());
    assert!(!is_measured(&ranker, &incident, &[&pushed]));
    anomaly.reading.series = pushed.clone().with("instance", "b");
    incident.anomalies.push(anomaly);
    assert!(is_measured(&ranker, &incident, &[&pushed]));
}

#[test]
fn errors_in_unverified_traces_are_no_measurement() {
    let mut failing = event(
        EventSource::Sensor,
        Some("shop"),
        Level::Critical,
        "the shop hangs",
    );
    failing.kind = EventKind::RequestsFailing;
    let traces = SeriesKey::of_traces(failing.service.as_ref());
    let incident = incident_of(vec![], vec![failing], vec![]);
    let ranker = only_playbook(&["health.up"]);
    assert!(is_measured(&ranker, &incident, &[]));
    assert!(!is_measured(&ranker, &incident, &[&traces]));
}
