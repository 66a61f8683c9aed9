//! Which reports from other systems count as a measurement of the fault.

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

#[test]
fn an_alert_is_a_measurement_and_a_relayed_report_is_not() {
    for (source, expected) in [
        (EventSource::Alert, true),
        (EventSource::Condition, false),
        (EventSource::Platform, false),
    ] {
        let report = event(source, Some("shop"), Level::Critical, "the shop hangs");
        let incident = incident_of(vec![], vec![report], vec![]);
        assert_eq!(
            is_measured(ranker(), &incident, &[]),
            expected,
            "{source:?}"
        );
    }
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
    assert!(is_measured(ranker(), &incident, &[]));
    assert!(!is_measured(ranker(), &incident, &[&traces]));
}
