//! Decides which signals open an incident.

use super::{
    Change, Correlator, FLAP_WINDOW_COOLDOWNS, MAX_OPEN, Open, Recovery, Subject, describe,
    ordered, traces,
};
use hale_model::{
    Digest, Event, EventSource, Incident, IncidentId, IncidentState, Level, Observed, Severity,
    Timestamp,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

impl Correlator {
    pub(super) fn open_new(&mut self, now: Timestamp, observed: &Observed) -> Vec<Change> {
        let mut changes = vec![];
        for subject in self.triggered(observed) {
            let signature = signature(&subject, observed, &self.recent);
            let is_open = self.open.iter().any(|o| o.subject == subject);
            let is_in_cooldown = self.is_in_cooldown(&subject, &signature, now);
            if is_open
                || is_in_cooldown
                || self.open.len() >= MAX_OPEN
                || self.is_covered(&subject, observed)
            {
                continue;
            }
            let open = self.begin(now, observed, subject, signature);
            changes.push(Change::Opened(open.incident.clone()));
            self.open.push(open);
        }
        changes
    }

    /// Returns whether a signature is in its cooldown. An error from a check or the service manager
    /// is a new failure, so it skips the cooldown unless the service is flapping.
    fn is_in_cooldown(&self, subject: &Subject, signature: &Digest, now: Timestamp) -> bool {
        let ended = |span| self.memory.ended_within(signature, now, span);
        let is_down = self.recent.iter().any(|(of, e)| {
            of == subject && e.source != EventSource::Log && e.level >= Level::Error
        });
        let cooldown = self.settings.cooldown;
        ended(cooldown) > 0
            && (!is_down || ended(cooldown.saturating_mul(FLAP_WINDOW_COOLDOWNS)) > 1)
    }

    /// Returns the subjects that warrant an incident. Services come first, because their incidents
    /// may absorb the host's signals.
    fn triggered(&self, observed: &Observed) -> Vec<Subject> {
        let persisted = observed.anomalies.iter().filter(|a| {
            let cycles = self.pending.get(&a.reading.series).copied().unwrap_or(0);
            // An anomaly outlasts its last abnormal reading. One that had to wait, as for a
            // cooldown, may therefore belong to a fault that is over.
            let is_current = cycles == self.settings.persist_rounds || a.reading.at >= observed.at;
            a.severity >= Severity::Warning && cycles >= self.settings.persist_rounds && is_current
        });
        let by_series: BTreeSet<Subject> =
            persisted.map(|a| Subject::of_series(&a.reading)).collect();
        let mut errors: BTreeMap<&Subject, u64> = BTreeMap::new();
        for (subject, event) in self.recent.iter().filter(|(_, e)| e.level >= Level::Error) {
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
        let all: BTreeSet<Subject> = by_series.into_iter().chain(burst).collect();
        let (services, host): (Vec<_>, Vec<_>) = all.into_iter().partition(Subject::is_service);
        services.into_iter().chain(host).collect()
    }

    /// Returns whether open incidents already cover all of a subject's anomalies.
    fn is_covered(&self, subject: &Subject, observed: &Observed) -> bool {
        let anomalies = observed.anomalies.iter();
        let mut own = anomalies
            .filter(|a| Subject::of_series(&a.reading) == *subject)
            .peekable();
        own.peek().is_some() && own.all(|a| self.open.iter().any(|o| o.takes_anomaly(a)))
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
            symptoms: vec![],
            urgency: hale_model::Urgency::None,
            top_consumers: vec![],
            recurrence_30d: self.memory.count_before(&signature, now),
            signature,
        };
        let mut open = Open {
            incident,
            subject,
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
        open.incident.title = describe::title(&open.incident);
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
