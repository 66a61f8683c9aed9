//! Keeps the signals that trail an outage from opening another incident. Harm always opens one.

use super::{MAX_OPEN, Open, Relief, Subject, symptoms};
use hale_model::{Anomaly, Event, EventSource, Observed, SeriesKey, Symptom, Timestamp, Urgency};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// For this long, any deviation of the subject and the outage's own log lines are leftovers.
const WARM_UP_PERIOD: Duration = Duration::from_secs(60);
/// For this long, its alerts are, and the series that still deviated at its end unless they head
/// for a limit.
const CATCH_UP_PERIOD: Duration = Duration::from_secs(300);

/// The outages that have ended most recently, at most one per subject.
#[derive(Debug, Default)]
pub(super) struct Leftovers {
    outages: VecDeque<Ended>,
    /// The time of the current cycle.
    now: Timestamp,
}

#[derive(Debug)]
struct Ended {
    at: Timestamp,
    subject: Subject,
    series: BTreeSet<SeriesKey>,
    templates: BTreeSet<String>,
    harm: Vec<Symptom>,
    relief: Relief,
}

impl Leftovers {
    /// Remembers an incident that has ended, if it did harm.
    pub(super) fn add(&mut self, now: Timestamp, open: &Open) {
        let mut harm = open.incident.symptoms.clone();
        harm.retain(Symptom::is_measured_harm);
        if harm.is_empty() {
            return;
        }
        self.outages.retain(|ended| ended.subject != open.subject);
        self.outages.push_front(Ended {
            at: now,
            subject: open.subject.clone(),
            series: open.active.clone(),
            templates: open
                .incident
                .events
                .iter()
                .map(|e| e.template.clone())
                .collect(),
            harm,
            relief: open.relief.for_successor(),
        });
        self.outages.truncate(MAX_OPEN);
    }

    /// Forgets old outages, and those in the future of a clock that was set back.
    pub(super) fn expire(&mut self, now: Timestamp) {
        self.now = now;
        self.outages
            .retain(|ended| ended.at <= now && now.since(ended.at) < CATCH_UP_PERIOD);
    }

    /// Returns how the subject's last outage ended, so that flapping shows across incidents.
    pub(super) fn relief_of(&self, subject: &Subject) -> Relief {
        let ended = self.outages.iter().find(|ended| ended.subject == *subject);
        ended.map(|ended| ended.relief.clone()).unwrap_or_default()
    }

    pub(super) fn has_anomaly(&self, anomaly: &Anomaly, observed: &Observed) -> bool {
        let reading = &anomaly.reading;
        let trails = |ended: &Ended| {
            let is_known = ended.series.contains(&reading.series);
            match reading.at.since(ended.at) < WARM_UP_PERIOD {
                true => is_known || Subject::of_series(reading).is_same_place(&ended.subject),
                false => is_known && reading.seconds_to_limit.is_none(),
            }
        };
        self.outages.iter().any(trails)
            && symptoms::of_anomaly(anomaly, observed).is_none_or(|s| s.urgency == Urgency::None)
    }

    pub(super) fn has_event(&self, subject: &Subject, event: &Event) -> bool {
        if event.source == EventSource::Alert {
            return self.has_alert(subject, event);
        }
        let trails = |ended: &Ended| {
            ended.subject == *subject
                && event.at.since(ended.at) < WARM_UP_PERIOD
                && ended.templates.contains(&event.template)
        };
        event.source == EventSource::Log && self.outages.iter().any(trails)
    }

    /// Returns whether an alert has arrived too late for the outage that it reports.
    fn has_alert(&self, subject: &Subject, event: &Event) -> bool {
        let Some(alert) = symptoms::Restatement::of(event) else {
            return false;
        };
        let is_of_resource = event.alerted_resource().is_some();
        self.outages.iter().any(|ended| {
            let is_covered = |own| alert.covers(self.now, own, ended.relief.is_fixed());
            (is_of_resource || ended.subject == *subject) && ended.harm.iter().any(is_covered)
        })
    }
}
