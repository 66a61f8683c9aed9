//! Correlates anomalies and events into one incident per service or host resource. It is pure: it
//! takes a collection cycle and returns changes.

pub mod describe;
mod memory;
mod recovery;
mod subject;
mod traces;

use hale_model::measurement::Measurement;
use hale_model::{
    Anomaly, Digest, Event, EventSource, Incident, IncidentId, IncidentState, Level, Observed,
    SeriesKey, Severity, Timestamp,
};
use memory::Memory;
pub use memory::{Remembered, Saved};
use recovery::Recovery;
pub use recovery::{Doubt, Levels};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use subject::Subject;

/// The thresholds for opening and resolving incidents.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// Consecutive anomalous cycles after which a series opens an incident.
    pub persist_rounds: u32,
    /// How many error lines of one service within `window` are a burst.
    pub burst: u64,
    /// How long an event can be correlated with later signals.
    pub window: Duration,
    /// Cycles without a signal after which an incident ends.
    pub quiet_rounds: u32,
    /// Time after an incident's end during which none with the same signature opens.
    pub cooldown: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            persist_rounds: 2,
            burst: 3,
            window: Duration::from_secs(60),
            quiet_rounds: 3,
            cooldown: Duration::from_secs(60),
        }
    }
}

/// Limit on open incidents per host. Such a storm needs an operator, so further signals wait.
const MAX_OPEN: usize = 32;
/// Limit on each of an incident's anomalies, events and consumers.
const MAX_EVIDENCE: usize = 16;
/// An incident that resolved twice within this many cooldowns is flapping.
const FLAP_WINDOW_COOLDOWNS: u32 = 5;
/// Limit on the events that are kept for correlation.
const MAX_RECENT: usize = 256;
/// Limit on the anomalous series whose cycles are counted.
const MAX_PENDING: usize = 4096;

/// A change of an incident in one collection cycle.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// It is new.
    Opened(Incident),
    /// It gained a series, a template or a consumer, or became more severe.
    Updated(Incident),
    /// Its signals are normal again.
    Resolved(Incident),
    /// It ended without a measured recovery. Only the scheduler reports this.
    Closed(Incident, Doubt),
}

/// An incident whose signals have stopped.
#[derive(Debug, Clone, PartialEq)]
pub struct Quiet {
    /// The reason why that is not a recovery, if it is not.
    pub doubt: Option<Doubt>,
    /// The time since the incident could first have ended.
    pub lasted: Duration,
}

/// The signs of an incident's fault in one collection cycle.
#[derive(Debug)]
pub struct Symptoms<'a> {
    /// One of its checks fails.
    pub check_fails: bool,
    /// The error events of its service or resource.
    pub errors: Vec<&'a Event>,
    /// The state of its series.
    pub levels: Levels,
}

impl Change {
    /// Returns the incident.
    pub fn incident(&self) -> &Incident {
        match self {
            Self::Opened(i) | Self::Updated(i) | Self::Resolved(i) | Self::Closed(i, _) => i,
        }
    }
}

/// Turns one host's collection cycles into incidents.
#[derive(Debug)]
pub struct Correlator {
    settings: Settings,
    open: Vec<Open>,
    /// The consecutive cycles in which each series had at least warning severity.
    pending: BTreeMap<SeriesKey, u32>,
    /// Events, warning or worse, within the window.
    recent: VecDeque<(Subject, Event)>,
    memory: Memory,
}

/// An open incident and the state that determines its end.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Open {
    incident: Incident,
    subject: Subject,
    /// The series that are still anomalous.
    active: BTreeSet<SeriesKey>,
    /// Those that have reached the end of their range since it opened.
    #[serde(default)]
    ended: BTreeSet<SeriesKey>,
    quiet_rounds: u32,
    last_event: Option<Timestamp>,
    /// Only checks reported it, and all of them passed in the last cycle.
    #[serde(skip)]
    passes: bool,
    /// One of its checks failed in the last cycle.
    #[serde(skip)]
    fails: bool,
    #[serde(default)]
    recovery: Recovery,
    /// Since when it has no signals, and why it has not recovered.
    #[serde(skip)]
    quiet: Option<(Timestamp, Option<Doubt>)>,
}

impl Correlator {
    /// Creates a correlator without history.
    pub fn new(settings: Settings) -> Self {
        Self::restore(settings, Saved::default())
    }

    /// Restores the open incidents and the history of recurrences.
    pub fn restore(settings: Settings, saved: Saved) -> Self {
        let (open, memory) = saved.into_parts(MAX_OPEN);
        Self {
            settings,
            open,
            pending: BTreeMap::new(),
            recent: VecDeque::new(),
            memory,
        }
    }

    /// Returns the state to persist.
    pub fn save(&self) -> Saved {
        Saved::of(&self.open, &self.memory)
    }

    /// Returns the open incidents, oldest first.
    pub fn open(&self) -> impl Iterator<Item = &Incident> {
        self.open.iter().map(|o| &o.incident)
    }

    /// Returns whether an incident consists only of failed checks, and they pass again.
    pub fn is_recovering(&self, id: &IncidentId) -> bool {
        self.open.iter().any(|o| o.incident.id == *id && o.passes)
    }

    /// Returns the symptoms of an open incident in `observed`, which must be the last cycle.
    pub fn symptoms<'a>(&self, id: &IncidentId, observed: &'a Observed) -> Option<Symptoms<'a>> {
        let open = self.open.iter().find(|o| o.incident.id == *id)?;
        Some(Symptoms {
            check_fails: open.fails,
            errors: open.errors(observed).collect(),
            levels: open.recovery.levels(),
        })
    }

    /// Returns why an incident that has no signals is still open.
    pub fn doubt(&self, id: &IncidentId) -> Option<&Doubt> {
        let open = self.open.iter().find(|o| o.incident.id == *id)?;
        open.quiet.as_ref()?.1.as_ref()
    }

    /// Discards the quiet cycles that an incident has had so far.
    pub fn measure_again(&mut self, id: &IncidentId) {
        if let Some(open) = self.open.iter_mut().find(|o| o.incident.id == *id) {
            open.quiet_rounds = 0;
        }
    }

    /// Stops counting incidents as recurrences if they opened by the time given for their signature.
    pub fn reset_recurrences(&mut self, since: BTreeMap<Digest, Timestamp>) {
        self.memory.reset_recurrences(since);
    }

    /// Processes a collection cycle. Every incident whose signals have stopped ends.
    pub fn on(&mut self, now: Timestamp, observed: &Observed) -> Vec<Change> {
        self.on_guarded(now, observed, |_, _| true)
    }

    /// Like [`Self::on`], but an incident stays open until `may_end` returns true.
    pub fn on_guarded(
        &mut self,
        now: Timestamp,
        observed: &Observed,
        may_end: impl FnMut(&IncidentId, &Quiet) -> bool,
    ) -> Vec<Change> {
        self.count_anomalous_cycles(observed);
        self.remember_events(now, observed);
        let mut changes = self.join(now, observed);
        changes.extend(self.open_new(now, observed));
        changes.extend(self.end_quiet(now, observed, may_end));
        changes
    }

    /// Sets an incident's top consumers. Returns the incident if their names have changed.
    pub fn enrich(
        &mut self,
        id: &IncidentId,
        consumers: Vec<hale_model::Consumer>,
    ) -> Option<Incident> {
        let open = self.open.iter_mut().find(|o| o.incident.id == *id)?;
        let names = |cs: &[hale_model::Consumer]| {
            cs.iter()
                .map(|c| (c.resource.clone(), c.name.clone()))
                .collect::<Vec<_>>()
        };
        let is_new = names(&open.incident.top_consumers) != names(&consumers);
        open.incident.top_consumers = consumers;
        open.incident.top_consumers.truncate(MAX_EVIDENCE);
        is_new.then(|| open.incident.clone())
    }

    /// Sets an incident's cause, changes and holders.
    pub(crate) fn explain(&mut self, id: &IncidentId, measurement: &Measurement) {
        if let Some(open) = self.open.iter_mut().find(|o| o.incident.id == *id) {
            measurement.apply_to(&mut open.incident);
        }
    }

    fn count_anomalous_cycles(&mut self, observed: &Observed) {
        let mut pending = BTreeMap::new();
        for anomaly in observed
            .anomalies
            .iter()
            .filter(|a| a.severity >= Severity::Warning)
            .take(MAX_PENDING)
        {
            // A series that took several readings to become critical was already abnormal earlier.
            let is_confirmed =
                anomaly.severity == Severity::Critical && anomaly.since < anomaly.reading.at;
            let cycles = self
                .pending
                .get(&anomaly.reading.series)
                .copied()
                .unwrap_or(u32::from(is_confirmed));
            // An extra cycle repeats the anomalies of the series that it did not measure.
            let is_new = !observed.is_extra || anomaly.reading.at == observed.at;
            let cycles = cycles.saturating_add(is_new.into());
            pending.insert(anomaly.reading.series.clone(), cycles);
        }
        self.pending = pending;
    }

    fn remember_events(&mut self, now: Timestamp, observed: &Observed) {
        let horizon = now.minus(self.settings.window);
        self.recent.retain(|(_, e)| e.at >= horizon);
        for event in observed.events.iter().filter(|e| e.level >= Level::Warning) {
            if self.recent.len() == MAX_RECENT {
                self.recent.pop_front();
            }
            self.recent
                .push_back((Subject::of_event(event), event.clone()));
        }
    }

    /// Adds the cycle's signals to the open incidents that they belong to.
    fn join(&mut self, now: Timestamp, observed: &Observed) -> Vec<Change> {
        let mut changes = vec![];
        for open in &mut self.open {
            let mut is_material = false;
            open.active.clear();
            for anomaly in &observed.anomalies {
                if open.takes_anomaly(anomaly) {
                    is_material |= open.add_anomaly(now, anomaly);
                }
            }
            for event in observed.events.iter().filter(|e| e.level >= Level::Warning) {
                if open.subject == Subject::of_event(event) {
                    is_material |= open.add_event(now, event);
                }
            }
            is_material |= traces::attach(&mut open.incident, &observed.snapshot);
            open.passes = passes(&open.incident, &observed.snapshot);
            let mut checked = checked(&open.incident, &observed.snapshot);
            open.fails = checked.any(|passes| passes == Some(false));
            if is_material {
                changes.push(Change::Updated(open.incident.clone()));
            }
        }
        changes
    }

    fn open_new(&mut self, now: Timestamp, observed: &Observed) -> Vec<Change> {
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

    fn end_quiet(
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
            let is_quiet = open.active.is_empty() && open.errors(observed).next().is_none();
            let is_from_sensor = |e: &Event| e.source == hale_model::EventSource::Sensor;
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
                self.memory
                    .ended(open.incident.signature, open.incident.opened_at, now);
                // Its lines must not open it again.
                self.recent.retain(|(of, _)| *of != open.subject);
                changes.push(Change::Resolved(open.ended(now)));
            } else {
                still_open.push(open);
            }
        }
        self.open = still_open;
        changes
    }
}

impl Open {
    fn errors<'a>(&self, observed: &'a Observed) -> impl Iterator<Item = &'a Event> {
        let events = observed.events.iter();
        events.filter(|e| e.level >= Level::Error && Subject::of_event(e) == self.subject)
    }

    /// Records whether the signals have stopped, and returns what that means if they have.
    fn note_quiet(
        &mut self,
        now: Timestamp,
        has_stopped: bool,
        observed: &Observed,
    ) -> Option<Quiet> {
        let since = self.quiet.take().map_or(now, |(since, _)| since.min(now));
        if !has_stopped {
            return None;
        }
        let doubt = self.recovery.doubt(&self.incident, &observed.snapshot);
        self.quiet = Some((since, doubt.clone()));
        let lasted = now.since(since);
        Some(Quiet { doubt, lasted })
    }

    fn takes_anomaly(&self, anomaly: &Anomaly) -> bool {
        let of = Subject::of_series(&anomaly.reading);
        of.is_same_place(&self.subject)
            || (self.subject.is_service() && of.is_mentioned_in(&self.incident))
    }

    /// Stores the latest reading of a series. Returns whether the series is new, raised the severity
    /// or reached its limit.
    fn add_anomaly(&mut self, now: Timestamp, anomaly: &Anomaly) -> bool {
        let series = &anomaly.reading.series;
        if anomaly.severity >= Severity::Warning {
            self.active.insert(series.clone());
        }
        let list = &mut self.incident.anomalies;
        let known = list.iter().position(|a| a.reading.series == *series);
        match known {
            Some(at) => list[at] = anomaly.clone(),
            None if list.len() < MAX_EVIDENCE => list.push(anomaly.clone()),
            None => return false,
        }
        let priority = |a: &Anomaly| (a.severity, ordered(a.reading.sigma.abs()));
        list.sort_by_key(|a| std::cmp::Reverse(priority(a)));
        self.incident.updated_at = now;
        let is_severe = anomaly.severity >= Severity::Warning;
        let has_reached_limit =
            is_severe && anomaly.reading.is_at_limit() && self.ended.insert(series.clone());
        self.raise(anomaly.severity) || (is_severe && known.is_none()) || has_reached_limit
    }

    fn add_event(&mut self, now: Timestamp, event: &Event) -> bool {
        self.last_event = Some(self.last_event.map_or(event.at, |at| at.max(event.at)));
        let list = &mut self.incident.events;
        let known = list
            .iter()
            .position(|e| e.template == event.template && e.origin == event.origin);
        match known {
            Some(at) => {
                let count = list[at].count.saturating_add(event.count);
                list[at] = Event {
                    count,
                    ..event.clone()
                };
            }
            None if list.len() < MAX_EVIDENCE => list.push(event.clone()),
            // A noisy log must not crowd out more important events.
            None => {
                let importance = |e: &Event| (e.source != EventSource::Log, e.level);
                let least = list.iter_mut().rev().min_by_key(|e| importance(e));
                match least.filter(|least| importance(least) < importance(event)) {
                    Some(least) => *least = event.clone(),
                    None => return false,
                }
            }
        }
        list.sort_by_key(|e| std::cmp::Reverse(e.level));
        self.incident.updated_at = now;
        let severity = if event.level >= Level::Critical {
            Severity::Critical
        } else {
            Severity::Warning
        };
        self.raise(severity) || known.is_none()
    }

    fn raise(&mut self, severity: Severity) -> bool {
        let is_higher = severity > self.incident.severity;
        self.incident.severity = self.incident.severity.max(severity);
        is_higher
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

/// Returns whether only checks reported an incident, and all of them pass in the snapshot.
fn passes(incident: &Incident, snapshot: &serde_json::Value) -> bool {
    let is_of_checks = |a: &Anomaly| {
        let metric = &a.reading.series.metric;
        metric.starts_with("health.") || metric.starts_with("check.")
    };
    !incident.events.is_empty()
        && checked(incident, snapshot).all(|passes| passes == Some(true))
        && incident.anomalies.iter().all(is_of_checks)
}

/// Returns for each event whether its check passes in the snapshot, or `None` if it has no check.
fn checked(
    incident: &Incident,
    snapshot: &serde_json::Value,
) -> impl Iterator<Item = Option<bool>> {
    let last = |metric: [&str; 2], check: &str| {
        let value = snapshot.get("metrics")?.get(metric[0])?.get(metric[1])?;
        value.get(check)?.as_f64()
    };
    incident.events.iter().map(move |e| {
        let is_up = last(["health", "up"], &e.origin).map(|up| up == 1.0);
        is_up.or_else(|| Some(last(["check", "state"], &e.origin)? == 0.0))
    })
}

/// Returns a sort key for a magnitude. NaN has the lowest.
fn ordered(value: f64) -> u64 {
    if value.is_nan() {
        0
    } else {
        value.max(0.0).to_bits()
    }
}

#[cfg(test)]
mod tests;
