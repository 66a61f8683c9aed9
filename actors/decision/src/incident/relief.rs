//! Decides when the harm of an incident is over, whatever deviations trail it.

use super::{Correlator, Open, Subject};
use hale_model::{
    Event, EventSource, IncidentId, Level, Observed, Symptom, SymptomKind, Timestamp,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// Harm must be absent for this long, unless a run has verified its end.
const STABLE_PERIOD: Duration = Duration::from_secs(5);
/// The same after an automatic restart. A unit in a crash loop works for a moment after each.
const STABLE_PERIOD_AFTER_CRASH: Duration = Duration::from_secs(15);
/// Harm that returns within this time is flapping, and must be absent for twice its longest pause.
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// A resource that is still used more than usual must stay below its threshold for this long.
const HOVER_PERIOD: Duration = Duration::from_secs(60);
/// An incident that is still open this long after its harm has another reason to be.
const SETTLING_PERIOD: Duration = Duration::from_secs(60);

/// The absence of an incident's harm. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Relief {
    /// When the recovery was established. Only harm revokes it, not one failed probe.
    recovered_at: Option<Timestamp>,
    /// The first cycle without harm.
    paused_at: Option<Timestamp>,
    longest_pause: Duration,
    /// Since when every cycle has been healthy.
    #[serde(skip)]
    healthy_since: Option<Timestamp>,
    #[serde(skip)]
    verified_at: Option<Timestamp>,
    #[serde(skip)]
    observed_at: Option<Timestamp>,
    #[serde(skip)]
    error_at: Option<Timestamp>,
    /// The last error in a log. Unlike an alert, it does not lag behind its fault.
    #[serde(skip)]
    logged_at: Option<Timestamp>,
    /// The last cycle showed harm after a recovery.
    #[serde(skip)]
    has_returned: bool,
}

impl Relief {
    fn healthy_for(&self) -> Option<Duration> {
        Some(self.observed_at?.since(self.healthy_since?))
    }

    /// Returns whether the harm ended during a run that passed its verification, or just after it.
    fn is_verified(&self) -> bool {
        let both = self.paused_at.zip(self.verified_at);
        both.is_some_and(|(paused, verified)| paused.since(verified) <= STABLE_PERIOD)
    }

    /// Returns whether a run has passed its verification since the harm last returned.
    pub(super) fn is_fixed(&self) -> bool {
        self.verified_at.is_some()
    }

    fn record_harm(&mut self, now: Timestamp) {
        self.has_returned = self.recovered_at.take().is_some();
        if let Some(pause) = self.paused_at.map(|at| now.since(at)) {
            self.longest_pause = match pause <= MAX_PAUSE && !self.is_verified() {
                true => self.longest_pause.max(pause),
                false => Duration::ZERO,
            };
            (self.paused_at, self.verified_at) = (None, None);
        }
    }

    /// Returns the state with which the next incident of the same subject starts.
    pub(super) fn for_successor(&self) -> Self {
        Self {
            recovered_at: None,
            healthy_since: None,
            ..self.clone()
        }
    }

    /// Returns whether the harm has ended a short time ago.
    pub(super) fn is_recent(&self) -> bool {
        self.healthy_for()
            .is_some_and(|time| time < SETTLING_PERIOD)
    }

    /// Returns whether harm that comes and goes may only be pausing.
    pub(super) fn is_pausing(&self) -> bool {
        self.recovered_at.is_none()
            && self
                .healthy_for()
                .is_some_and(|time| time < self.longest_pause * 2)
    }
}

impl Open {
    /// Takes a cycle after the incident's symptoms and series have been updated.
    pub(super) fn observe_relief(&mut self, now: Timestamp, observed: &Observed) {
        let has_errors = self.errors(observed).next().is_some();
        if self.errors(observed).any(|e| e.source == EventSource::Log) {
            self.relief.logged_at = Some(now);
        }
        let (incident, relief) = (&self.incident, &mut self.relief);
        let harm = || incident.symptoms.iter().filter(|s| s.is_measured_harm());
        let healthy_since = relief.healthy_since.take().unwrap_or(now).min(now);
        relief.error_at = has_errors.then_some(now).or(relief.error_at).min(Some(now));
        (relief.observed_at, relief.has_returned) = (Some(now), false);
        if harm().any(|s| s.ended_at.is_none()) {
            return relief.record_harm(now);
        }
        // A resource that hovers around its threshold has not recovered.
        let is_recent = |s: &Symptom| s.ended_at.is_some_and(|at| now.since(at) < HOVER_PERIOD);
        let hovers = harm().any(|s| s.kind == SymptomKind::Limit && is_recent(s))
            && relief.verified_at.is_none()
            && self.recovery.has_elevated_usage();
        if harm().next().is_none() || self.fails || hovers || self.recovery.may_be_at_limit() {
            return;
        }
        relief.healthy_since = Some(healthy_since);
        relief.paused_at.get_or_insert(now);
        let mut metrics = incident.anomalies.iter().map(|a| &a.reading.series.metric);
        let period = match metrics.any(|metric| metric == "systemd.unit_restarts") {
            true => STABLE_PERIOD_AFTER_CRASH,
            false => STABLE_PERIOD,
        };
        if relief.is_verified() || now.since(healthy_since) >= period && !relief.is_pausing() {
            relief.recovered_at.get_or_insert(now);
        }
    }

    /// Returns the templates of the errors that began only as the harm ended, as those do with which
    /// a service comes back from a restart. Its return does not show that their cause is gone. After
    /// a run, such errors count toward a relapse instead.
    pub(super) fn errors_of_new_process(
        &self,
        recent: &VecDeque<(Subject, Event)>,
    ) -> BTreeSet<String> {
        let harm = self
            .incident
            .symptoms
            .iter()
            .filter(|s| s.is_measured_harm());
        let ends = harm.filter_map(|s| Some(s.ended_at?.minus(STABLE_PERIOD).max(s.since)));
        let Some(since) = ends.max().filter(|_| self.relief.verified_at.is_none()) else {
            return BTreeSet::new();
        };

        let errors = recent.iter().filter(|(of, event)| {
            *of == self.subject && event.source == EventSource::Log && event.level >= Level::Error
        });
        let (later, earlier): (Vec<_>, Vec<_>) = errors.partition(|(_, event)| event.at > since);
        let templates = later.into_iter().map(|(_, event)| event.template.clone());
        let is_new = |template: &String| earlier.iter().all(|(_, old)| old.template != *template);
        templates.filter(is_new).collect()
    }

    /// Returns whether the harm is over, errors have stopped, and only deviations remain.
    pub(super) fn has_only_leftovers(&self, now: Timestamp) -> bool {
        let (incident, relief) = (&self.incident, &self.relief);
        let is_over = |symptom: &Symptom| match symptom.kind {
            _ if symptom.ended_at.is_some() => true,
            SymptomKind::Deviation | SymptomKind::Logged => true,
            // The kernel reports what has happened; a sensor reports what lasts.
            SymptomKind::Report => incident
                .events
                .iter()
                .all(|e| e.source != EventSource::Sensor),
            _ => false,
        };
        relief.recovered_at.is_some()
            && relief.healthy_for() >= Some(STABLE_PERIOD)
            && relief
                .error_at
                .is_none_or(|at| now.since(at) >= STABLE_PERIOD)
            && incident.symptoms.iter().all(is_over)
    }
}

impl Correlator {
    /// Returns when an open incident recovered from its harm, if it is healthy now.
    pub(crate) fn recovered_at(&self, id: &IncidentId) -> Option<Timestamp> {
        let relief = &self.open.iter().find(|o| o.incident.id == *id)?.relief;
        relief.healthy_since.and(relief.recovered_at)
    }

    /// Returns whether an open incident has logged an error since it recovered.
    pub(crate) fn logs_since_recovery(&self, id: &IncidentId) -> bool {
        let open = self.open.iter().find(|o| o.incident.id == *id);
        let both = open.and_then(|o| o.relief.logged_at.zip(o.relief.recovered_at));
        both.is_some_and(|(logged, recovered)| logged > recovered)
    }

    /// Records that a run has passed its verification.
    pub(crate) fn confirm_recovery(&mut self, id: &IncidentId) {
        if let Some(Open { relief, .. }) = self.open.iter_mut().find(|o| o.incident.id == *id) {
            relief.verified_at = relief.observed_at;
            let now = relief.healthy_since.and(relief.observed_at);
            relief.recovered_at = relief.recovered_at.or(now);
        }
    }

    /// Counts a recurrence if harm has just returned after a recovery, and returns whether it has.
    pub(crate) fn take_return(&mut self, id: &IncidentId) -> bool {
        let has_returned = |o: &&mut Open| o.incident.id == *id && o.relief.has_returned;
        let Some(Open {
            incident,
            relief,
            cause,
            ..
        }) = self.open.iter_mut().find(has_returned)
        else {
            return false;
        };
        relief.has_returned = false;
        incident.recurrence_30d = incident.recurrence_30d.saturating_add(1);
        self.memory.ended(incident, *cause, incident.updated_at);
        true
    }
}
