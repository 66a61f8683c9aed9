//! Ends the incidents whose harm is over or whose signals have stopped.

use super::{Change, Correlator, Open, Quiet};
use hale_model::{
    Event, EventSource, Incident, IncidentId, IncidentState, Level, Observed, Timestamp,
};

impl Correlator {
    pub(super) fn end_quiet(
        &mut self,
        now: Timestamp,
        observed: &Observed,
        mut may_end: impl FnMut(&IncidentId, &Quiet) -> bool,
    ) -> Vec<Change> {
        let window = self.settings.window;
        let mut changes = vec![];
        let mut still_open = vec![];
        for mut open in std::mem::take(&mut self.open) {
            open.recovery.observe(&open.incident, observed);
            open.observe_relief(now, observed);
            let is_quiet = open.active.is_empty() && open.errors(observed).next().is_none();
            let is_from_sensor = |e: &Event| e.source == EventSource::Sensor;
            // An extra cycle does not read the sensors, so their silence in it means nothing.
            let is_blind = observed.is_extra && open.incident.events.iter().any(is_from_sensor);
            open.quiet_rounds = if is_quiet {
                open.quiet_rounds.saturating_add((!is_blind).into())
            } else {
                0
            };
            // Log lines come in bursts, so an incident without series must be silent for a window.
            let only_events = open.incident.anomalies.is_empty();
            let is_silent =
                !only_events || open.last_event.is_none_or(|at| now.since(at) >= window);
            let mut errors = open
                .incident
                .events
                .iter()
                .filter(|e| e.level >= Level::Error);
            // The sender of an alert has already waited for the recovery to last.
            let is_resolved_upstream = only_events
                && errors.clone().next().is_some()
                && errors.all(|e| e.source.is_resolved_upstream());
            let has_stopped = is_quiet && is_resolved_upstream
                || open.quiet_rounds >= self.settings.quiet_rounds && is_silent;
            let quiet = open.note_quiet(now, has_stopped, observed);
            if quiet.is_some_and(|quiet| may_end(&open.incident.id, &quiet)) {
                self.memory.ended(&open.incident, open.cause, now);

                // Its lines must not open it again, but those of another fault open their own.
                let new = open.errors_of_new_process(&self.recent);
                let is_new = |e: &Event| e.source == EventSource::Log && new.contains(&e.template);
                open.incident.events.retain(|event| !is_new(event));
                self.recent
                    .retain(|(of, event)| *of != open.subject || is_new(event));
                self.leftovers.add(now, &open);
                changes.push(Change::Resolved(open.ended(now)));
            } else {
                still_open.push(open);
            }
        }
        self.open = still_open;
        changes
    }

    /// Ends the incidents that `is_over` selects, whatever their signals show.
    pub fn end(&mut self, now: Timestamp, is_over: impl Fn(&Incident) -> bool) -> Vec<Incident> {
        let over = Vec::from_iter(self.open.extract_if(.., |open| is_over(&open.incident)));
        for open in &over {
            self.memory.ended(&open.incident, open.cause, now);
            self.recent.retain(|(of, _)| *of != open.subject);
        }
        over.into_iter().map(|open| open.ended(now)).collect()
    }
}

impl Open {
    /// Records whether the signals have stopped, and returns what that means if they have.
    fn note_quiet(
        &mut self,
        now: Timestamp,
        has_stopped: bool,
        observed: &Observed,
    ) -> Option<Quiet> {
        let since = self.quiet.take().map_or(now, |(since, _)| since.min(now));
        let has_recovered = self.has_only_leftovers(now);
        if !(has_stopped || has_recovered) || self.relief.is_pausing() {
            return None;
        }
        let doubt = self.recovery.doubt(&self.incident, &observed.snapshot);
        let doubt = doubt.filter(|_| !has_recovered);
        self.quiet = Some((since, doubt.clone()));
        let lasted = now.since(since);
        Some(Quiet { doubt, lasted })
    }

    fn ended(self, now: Timestamp) -> Incident {
        Incident {
            state: IncidentState::Resolved,
            resolved_at: Some(now),
            updated_at: now,
            ..self.incident
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::incident::tests::{at, cycle, line};
    use crate::incident::{Correlator, Settings};
    use hale_model::{Event, EventKind, EventSource, Level, Observed};
    use serde_json::json;

    /// Fails a check from second 10 to 30, with errors at these seconds. Returns whether an
    /// incident is open at second 60.
    fn is_open_after(errors: &[i64]) -> bool {
        let mut correlator = Correlator::new(Settings::default());
        for second in 0..=60 {
            let is_down = (10..30).contains(&second);
            let failure = Event {
                source: EventSource::Health,
                kind: EventKind::HealthCheckFailed,
                origin: "shop-http".into(),
                ..line(Some("shop"), Level::Error, "it fails", 1)
            };
            let error = line(Some("shop"), Level::Error, "its database is corrupt", 3);
            let events = [(is_down, failure), (errors.contains(&second), error)].into_iter();
            let events = events.filter(|(applies, _)| *applies);
            let events = Vec::from_iter(events.map(|(_, e)| Event {
                at: at(second),
                ..e
            }));

            let observed = Observed {
                snapshot: json!({"metrics": {"health": {"up": {"shop-http": u8::from(!is_down)}}}}),
                ..cycle(second, &[], &events)
            };
            correlator.on(observed.at, &observed);
        }
        correlator.open().next().is_some()
    }

    #[test]
    fn the_errors_with_which_a_service_returns_get_an_incident_of_their_own() {
        assert!(is_open_after(&[29]));
        assert!(!is_open_after(&[]));
        assert!(!is_open_after(&[12, 29]), "they belong to the outage");
    }
}
