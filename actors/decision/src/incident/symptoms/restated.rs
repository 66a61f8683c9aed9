//! Takes the urgency from an alert that only restates harm which Hale measures itself, so that one
//! fault is one page.

use super::Tracker;
use hale_model::event::matches_wildcard;
use hale_model::signal::OutageAlert;
use hale_model::{Event, Symptom, Timestamp, Urgency};
use std::time::Duration;

/// An alert and a symptom are one fault if they begin within this time. Rules wait up to 15 min.
const MAX_ONSET_GAP: Duration = Duration::from_secs(30 * 60);
/// An alert that outlasts the symptom by more than this shows something that Hale does not see.
/// Alertmanager delays a resolution by up to its `group_interval`, 5 min by default.
const MAX_RESOLUTION_LAG: Duration = Duration::from_secs(6 * 60);
/// An outage that has lasted this long has paged, with the default deadline.
const PAGED_PERIOD: Duration = Duration::from_secs(60);

/// What an alert may restate.
#[derive(Debug, Clone, Default, PartialEq)]
pub(in crate::incident) struct Restatement {
    /// Patterns for the keys of the measured symptoms that show the same fault.
    patterns: Vec<String>,
    outage: Option<OutageAlert>,
}

impl Restatement {
    pub(in crate::incident) fn of(event: &Event) -> Option<Self> {
        let (patterns, outage) = (event.restated_keys(), event.outage_alert());
        (!patterns.is_empty()).then_some(Self { patterns, outage })
    }

    /// Returns whether the alert shows no more than a symptom does. `is_fixed` says whether a run has
    /// ended that.
    pub(in crate::incident) fn covers(
        &self,
        now: Timestamp,
        own: &Symptom,
        is_fixed: bool,
    ) -> bool {
        let is_same =
            own.is_measured_harm() && self.patterns.iter().any(|p| matches_wildcard(p, &own.key));
        let (Some(end), Some(alert)) = (own.ended_at, self.outage) else {
            return is_same
                && own
                    .ended_at
                    .is_none_or(|at| now.since(at) <= MAX_RESOLUTION_LAG);
        };

        // No one has heard of the brief failure of an ordinary restart, and the alert may be the only
        // sign that the new process is broken. So it waits only for a verification that is under way.
        let has_paged = end.since(own.onset().min(alert.started_at)) >= PAGED_PERIOD;
        let may_wait = is_fixed || has_paged || now.since(end) <= OutageAlert::ONSET_LAG;
        is_same && may_wait && alert.failed_since(now) <= end
    }
}

impl Tracker {
    /// Takes a firing alert's key and what it may restate.
    pub(super) fn defer_to_measurement(
        &mut self,
        now: Timestamp,
        (key, restatement): &(String, Restatement),
        is_fixed: bool,
    ) {
        let Some(since) = self.tracked.get(key).map(|alert| alert.symptom.since) else {
            return;
        };
        let is_same_fault = |own: &Symptom| {
            since.since(own.since).max(own.since.since(since)) <= MAX_ONSET_GAP
                && restatement.covers(now, own, is_fixed)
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

    /// Fails a check until second `end`, with an alert that fires from `start`. Returns the second at
    /// which the alert is urgent.
    fn urgent_at(end: i64, start: i64, is_fixed: bool) -> Option<i64> {
        let alert = alert(Some("shop"), "service_down")
            .with("started_at_ms", cycle(start, &[], &[]).at.as_millis())
            .with("resolves_within_seconds", 200);
        let mut correlator = Correlator::new(Settings::default());
        (0..600).find(|&second| {
            let at = cycle(second, &[], &[]).at;
            let mut events = Vec::from_iter((second >= start).then(|| alert.clone()));
            events.extend((second < end).then(failing));
            events.iter_mut().for_each(|event| event.at = at);

            let open = correlator.open().next().map(|incident| incident.id.clone());
            if let Some(id) = open.filter(|_| is_fixed && second == end + 2) {
                correlator.confirm_recovery(&id);
            }
            let observed = match second < end {
                true => cycle(second, &[], &events),
                false => passing(second, &events),
            };
            after(&mut correlator, &observed) == Some(Page)
        })
    }

    #[test]
    fn an_ordinary_restart_does_not_hide_the_alert_that_follows_it() {
        assert_eq!(urgent_at(4, 40, false), Some(40));
        assert_eq!(urgent_at(4, 20, false), Some(35));
        assert_eq!(urgent_at(4, 2, false), Some(35));
    }

    #[test]
    fn an_alert_has_time_to_resolve_after_a_fix_or_a_page_unless_it_began_later() {
        for (end, is_fixed) in [(10, true), (100, false)] {
            assert_eq!(urgent_at(end, 5, is_fixed), Some(end + 201));
            assert_eq!(urgent_at(end, end + 20, is_fixed), Some(end + 201));
            assert_eq!(urgent_at(end, end + 40, is_fixed), Some(end + 40));
        }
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
