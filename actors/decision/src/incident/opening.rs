//! Decides which signals open an incident.

use super::symptoms::{self, Sign, Tracker};
use super::{
    Correlator, Development, FLAP_WINDOW_COOLDOWNS, Open, Priority, Recovery, Subject, ordered,
    traces,
};
use hale_model::{
    Digest, Event, EventSource, Incident, IncidentId, IncidentState, Level, Observed, Severity,
    Timestamp, Urgency,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

impl Correlator {
    pub(super) fn open_new(&mut self, now: Timestamp, observed: &Observed) {
        let mut waiting = BTreeMap::new();
        for (priority, subject, sign) in self.candidates(observed) {
            if self.is_covered(&subject, observed) {
                continue;
            }
            if !self.has_room(priority) {
                waiting.insert(subject, sign);
                continue;
            }
            let signature = signature(&subject, observed, &self.recent);
            if priority > Priority::Notice || !self.is_in_cooldown(&subject, &signature, now) {
                let mut open = self.begin(now, observed, subject, signature);
                // The limit on notices counts it before its symptoms are assessed.
                open.incident.urgency =
                    sign.map_or(Urgency::None, |s| s.urgency.min(Urgency::Notice));
                self.open.push(open);
            }
        }
        self.waiting.replace(waiting);
    }

    /// Adds the event about waiting signals to its incident, which is exempt from the limit.
    pub(super) fn report_limit(&mut self, now: Timestamp, observed: &Observed, event: &Event) {
        let subject = Subject::of_event(event);
        if self.open.iter().all(|open| open.subject != subject) {
            let signature = signature(&subject, observed, &self.recent);
            let open = self.begin(now, observed, subject.clone(), signature);
            self.open.push(open);
        }
        for open in self.open.iter_mut().filter(|open| open.subject == subject) {
            open.add_event(now, event);
        }
    }

    /// Returns the subjects that warrant an incident and have none, each with its worst sign.
    /// Services come first, because their incidents may absorb the host's signals.
    fn candidates(&self, observed: &Observed) -> Vec<(Priority, Subject, Option<Sign>)> {
        let triggered = self.triggered(observed).into_iter();
        let mut signs: BTreeMap<Subject, Vec<Sign>> = triggered.map(|s| (s, vec![])).collect();
        for open in &self.open {
            signs.remove(&open.subject);
        }
        for anomaly in observed
            .anomalies
            .iter()
            .filter(|a| a.severity >= Severity::Warning)
        {
            if let Some(own) = signs.get_mut(&Subject::of_series(&anomaly.reading)) {
                own.extend(symptoms::of_anomaly(anomaly, observed));
            }
        }
        for (subject, event) in &self.recent {
            if let Some(own) = signs.get_mut(subject) {
                own.push(symptoms::of_event(event, observed));
            }
        }
        let mut all = Vec::from_iter(signs.into_iter().map(|(subject, signs)| {
            let worst = signs.into_iter().max_by_key(Priority::of_sign);
            let priority = worst.as_ref().map(Priority::of_sign).unwrap_or_default();
            (priority, subject, worst)
        }));
        all.sort_by_key(|(priority, subject, _)| Reverse((subject.is_service(), *priority)));
        all
    }

    /// Returns whether a signature is in its cooldown. An error that was not merely logged is a new
    /// failure, so it skips the cooldown unless it is flapping.
    fn is_in_cooldown(&self, subject: &Subject, signature: &Digest, now: Timestamp) -> bool {
        let ended = |span| self.memory.ended_within(signature, now, span);
        let is_down = self.recent.iter().any(|(of, e)| {
            of == subject && e.source != EventSource::Log && e.level >= Level::Error
        });
        let cooldown = self.settings.cooldown;
        ended(cooldown) > 0
            && (!is_down || ended(cooldown.saturating_mul(FLAP_WINDOW_COOLDOWNS)) > 1)
    }

    /// Returns the subjects that warrant an incident.
    fn triggered(&self, observed: &Observed) -> BTreeSet<Subject> {
        let persisted = observed.anomalies.iter().filter(|a| {
            let cycles = self.pending.get(&a.reading.series).copied().unwrap_or(0);
            // An anomaly outlasts its last abnormal reading. One that had to wait, as for a
            // cooldown, may therefore belong to a fault that is over.
            let is_current = cycles == self.settings.persist_rounds || a.reading.at >= observed.at;
            a.severity >= Severity::Warning
                && cycles >= self.settings.persist_rounds
                && is_current
                && !self.leftovers.has_anomaly(a, observed)
        });
        let by_series: BTreeSet<Subject> =
            persisted.map(|a| Subject::of_series(&a.reading)).collect();
        let mut errors: BTreeMap<&Subject, u64> = BTreeMap::new();
        for (subject, event) in self.recent.iter().filter(|(_, e)| e.level >= Level::Error) {
            if self.leftovers.has_event(subject, event) {
                continue;
            }
            // A single error from a sensor, a check, the kernel or the service manager is enough.
            let weight = if event.source == EventSource::Log {
                event.count
            } else {
                self.settings.burst
            };
            let sum = errors.entry(subject).or_default();
            *sum = sum.saturating_add(weight);
        }
        let burst = errors
            .into_iter()
            .filter(|(_, sum)| *sum >= self.settings.burst)
            .map(|(s, _)| s.clone());
        by_series.into_iter().chain(burst).collect()
    }

    /// Returns whether open incidents already cover all of a subject's anomalies.
    fn is_covered(&self, subject: &Subject, observed: &Observed) -> bool {
        let anomalies = observed.anomalies.iter();
        let mut own = anomalies
            .filter(|a| Subject::of_series(&a.reading) == *subject)
            .peekable();
        // An alert that has joined no incident must not be lost.
        let is_alert = |(of, e): &(Subject, Event)| of == subject && e.source == EventSource::Alert;
        own.peek().is_some()
            && own.all(|a| self.open.iter().any(|o| o.takes_anomaly(a)))
            && !self.recent.iter().any(is_alert)
    }

    fn begin(
        &self,
        now: Timestamp,
        observed: &Observed,
        subject: Subject,
        signature: Digest,
    ) -> Open {
        let text = |name: &str| {
            observed
                .snapshot
                .get(name)
                .and_then(|v| v.as_str())
                .unwrap_or_default()
                .to_owned()
        };
        let tags = observed.snapshot.get("tags").and_then(|t| t.as_object());
        let tags = tags.into_iter().flatten().take(64).map(|(k, v)| {
            (
                k.clone(),
                v.as_str().map_or_else(|| v.to_string(), str::to_owned),
            )
        });
        let entropy =
            Digest::of(format!("{signature} {} {}", observed.host, now.as_millis()).as_bytes());
        let entropy = u32::from_str_radix(&entropy.short(), 16).unwrap_or_default();
        let incident = Incident {
            id: IncidentId::at(now, entropy),
            host: observed.host.clone(),
            environment: text("environment"),
            service: subject.service().cloned(),
            tags: tags.collect(),
            opened_at: now,
            updated_at: now,
            resolved_at: None,
            state: IncidentState::Open,
            severity: Severity::Info,
            title: String::new(),
            anomalies: vec![],
            events: vec![],
            traces: None,
            cause: None,
            changes: vec![],
            holders: vec![],
            peers: vec![],
            symptoms: vec![],
            root: None,
            dependency_recovered_at: None,
            cause_kind: None,
            urgency: Urgency::None,
            top_consumers: vec![],
            recurrence_30d: self.memory.count_before(&signature, None, now),
            signature,
            earlier_fix: None,
            circumstances: Default::default(),
        };
        let mut open = Open {
            incident,
            relief: self.leftovers.relief_of(&subject),
            subject,
            cause: None,
            tracker: Tracker::default(),
            development: Development::Unchanged,
            has_new_evidence: true,
            active: BTreeSet::new(),
            ended: BTreeSet::new(),
            quiet_rounds: 0,
            last_event: None,
            passes: false,
            fails: false,
            recovery: Recovery::default(),
            quiet: None,
        };
        // Add events first, because they determine which host series belong to a service.
        for (of, event) in &self.recent {
            if *of == open.subject {
                open.tracker
                    .record(now, symptoms::of_event(event, observed));
                open.add_event(now, event);
            }
        }
        let (own, other): (Vec<_>, Vec<_>) = observed
            .anomalies
            .iter()
            .partition(|a| Subject::of_series(&a.reading) == open.subject);
        for anomaly in own.into_iter().chain(other) {
            if open.takes_anomaly(anomaly) {
                open.add_anomaly(now, anomaly);
            }
        }
        let first = open
            .incident
            .anomalies
            .iter()
            .map(|a| a.since)
            .chain(open.incident.events.iter().map(|e| e.at));
        open.incident.opened_at = first
            .min()
            .unwrap_or(now)
            .min(now)
            .max(now.minus(self.settings.window));
        traces::attach(&mut open.incident, &observed.snapshot);
        open
    }
}

/// Returns the digest that identifies recurrences: host, subject and most severe initial signal.
fn signature(
    subject: &Subject,
    observed: &Observed,
    recent: &VecDeque<(Subject, Event)>,
) -> Digest {
    let own = observed
        .anomalies
        .iter()
        .filter(|a| Subject::of_series(&a.reading) == *subject);
    let most_severe = own.max_by_key(|a| (a.severity, ordered(a.reading.sigma.abs())));
    let signal = match most_severe {
        Some(a) => a.reading.series.metric.clone(),
        None => {
            let own = recent.iter().filter(|(s, _)| s == subject).map(|(_, e)| e);
            own.max_by_key(|e| e.level)
                .map(|e| e.template.clone())
                .unwrap_or_default()
        }
    };
    Digest::of(format!("{}\n{}\n{signal}", observed.host, subject.key()).as_bytes())
}
