//! Takes the urgency from an alert that only restates harm which Hale measures itself, so that one
//! fault is one page.

use super::Tracker;
use hale_model::event::matches_wildcard;
use hale_model::{Symptom, Timestamp, Urgency};
use std::time::Duration;

/// An alert and a symptom are one fault if they begin within this time. Rules wait up to 15 min.
const MAX_ONSET_GAP: Duration = Duration::from_secs(30 * 60);
/// An alert that outlasts the symptom by more than this shows something that Hale does not see.
/// Alertmanager delays a resolution by up to its `group_interval`, 5 min by default.
const MAX_RESOLUTION_LAG: Duration = Duration::from_secs(6 * 60);

/// Returns whether a symptom is measured harm, and its key matches one of an alert's patterns.
pub(in crate::incident) fn is_restated(symptom: &Symptom, patterns: &[String]) -> bool {
    symptom.is_measured_harm() && patterns.iter().any(|p| matches_wildcard(p, &symptom.key))
}

impl Tracker {
    /// Takes a firing alert's key and the patterns for the keys that it restates.
    pub(super) fn defer_to_measurement(&mut self, now: Timestamp, key: &str, patterns: &[String]) {
        let Some(since) = self.tracked.get(key).map(|alert| alert.symptom.since) else {
            return;
        };
        let is_same_fault = |own: &Symptom| {
            is_restated(own, patterns)
                && since.since(own.since).max(own.since.since(since)) <= MAX_ONSET_GAP
                && (own.ended_at).is_none_or(|at| now.since(at) <= MAX_RESOLUTION_LAG)
        };
        if self.tracked.values().any(|t| is_same_fault(&t.symptom))
            && let Some(alert) = self.tracked.get_mut(key)
        {
            alert.symptom.urgency = Urgency::None;
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::incident::tests::{anomaly, cycle, line};
    use crate::incident::{Correlator, Settings};
    use hale_model::Urgency::{self, Page};
    use hale_model::{Bounds, Event, EventKind, EventSource, Level, Observed, SymptomKind};
    use serde_json::json;

    fn alert(service: Option<&str>, symptom: &str) -> Event {
        let event = Event {
            source: EventSource::Alert,
            kind: EventKind::Alert,
            ..line(service, Level::Critical, "Firing", 1)
        };
        let event = event.with("id", "1").with("symptom", symptom);
        event.with_labels([("mount", "/srv")])
    }

    fn failing() -> Event {
        Event {
            source: EventSource::Health,
            kind: EventKind::HealthCheckFailed,
            origin: "shop-http".into(),
            ..line(Some("shop"), Level::Error, "it fails", 1)
        }
    }

    fn passing(second: i64, events: &[Event]) -> Observed {
        Observed {
            snapshot: json!({"metrics": {"health": {"up": {"shop-http": 1}}}}),
            ..cycle(second, &[], events)
        }
    }

    /// Returns the urgency of the alert in the only open incident, or `None` without an incident.
    #[track_caller]
    fn after(correlator: &mut Correlator, observed: &Observed) -> Option<Urgency> {
        correlator.on(observed.at, observed);
        assert!(correlator.open().count() <= 1, "a second incident");
        let mut symptoms = correlator.open().next()?.symptoms.iter();
        Some(symptoms.find(|s| s.kind == SymptomKind::Alert)?.urgency)
    }

    #[test]
    fn an_outage_keeps_its_start_and_title_through_a_pause_and_its_repair() {
        let mut correlator = Correlator::new(Settings::default());
        for second in (0..=150).step_by(5) {
            let observed = match second {
                60 | 150 => passing(second, &[]),
                ..110 => cycle(second, &[], &[failing().with("status", 500)]),
                _ => cycle(second, &[], &[failing()]),
            };
            correlator.on(observed.at, &observed);
        }
        let incident = correlator.open().next().unwrap();
        assert!(incident.title.contains("HTTP 500"), "{}", incident.title);
        assert_eq!(incident.began_at(), cycle(0, &[], &[]).at);
    }

    #[test]
    fn an_alert_is_urgent_unless_hale_measures_the_same_harm() {
        let down = alert(Some("shop"), "service_down");
        for (second, alert, expected) in [
            (300, down.clone(), Urgency::None),
            (300, alert(Some("shop"), "connections_full"), Page),
            (7200, down, Page),
        ] {
            let mut correlator = Correlator::new(Settings::default());
            after(&mut correlator, &cycle(0, &[], &[failing()]));
            let both = cycle(second, &[], &[failing(), alert]);
            assert_eq!(after(&mut correlator, &both), Some(expected), "{second}");
        }
    }

    #[test]
    fn an_alert_that_outlasts_the_recovery_is_urgent_again() {
        let both = [failing(), alert(Some("shop"), "service_down")];
        let mut correlator = Correlator::new(Settings::default());
        after(&mut correlator, &cycle(0, &[], &both));
        for (second, expected) in [(10, Urgency::None), (300, Urgency::None), (400, Page)] {
            let urgency = after(&mut correlator, &passing(second, &both[1..]));
            assert_eq!(urgency, Some(expected), "{second}");
        }
    }

    #[test]
    fn an_alert_that_arrives_after_the_recovery_opens_an_incident_only_if_it_persists() {
        let late = [alert(Some("shop"), "service_down")];
        let mut correlator = Correlator::new(Settings::default());
        after(&mut correlator, &cycle(0, &[], &[failing()]));
        for second in 1..30 {
            after(&mut correlator, &passing(second, &[]));
        }
        assert_eq!(correlator.open().count(), 0);
        assert_eq!(after(&mut correlator, &passing(40, &late)), None);
        assert_eq!(after(&mut correlator, &passing(400, &late)), Some(Page));
    }

    #[test]
    fn an_alert_about_a_disk_joins_the_incident_that_has_the_disk() {
        let no_space = line(Some("shop"), Level::Error, "no space left on device", 3);
        for logged in [vec![], vec![no_space]] {
            let full = |second, events: &[Event]| {
                let mut disk = anomaly(r#"system.disk_usage_percent{mount="/srv"}"#, None, 9.0);
                let mut observed = cycle(second, &[], events);
                let (min, max) = (0.0, 100.0);
                (disk.reading.at, disk.reading.value) = (observed.at, 96.0);
                disk.reading.bounds = Some(Bounds { min, max });
                observed.anomalies.push(disk);
                observed
            };
            let mut correlator = Correlator::new(Settings::default());
            for second in 0..3 {
                after(&mut correlator, &full(second, &logged));
            }
            let alerted = full(3, &[alert(None, "disk_full")]);
            assert_eq!(after(&mut correlator, &alerted), Some(Urgency::None));
        }
    }
}
