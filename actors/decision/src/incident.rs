//! Correlates anomalies and events into one incident per service or host resource. It is pure: it
//! takes a collection cycle and returns changes.

mod admission;
mod alerts;
pub mod describe;
mod ending;
mod evidence;
mod leftovers;
mod memory;
mod opening;
mod recovery;
mod relief;
mod subject;
mod symptoms;
mod traces;

pub(crate) use admission::is_about_limit;
pub use admission::{Backlog, Priority};
use admission::{MAX_OPEN, Waiting};
use hale_model::diagnosis::Diagnosis;
use hale_model::{
    Anomaly, Digest, Event, Incident, IncidentId, Level, Observed, SeriesKey, Severity, Timestamp,
    Urgency,
};
use leftovers::Leftovers;
use memory::Memory;
pub use memory::{Remembered, Saved};
use recovery::Recovery;
pub use recovery::{Doubt, Levels};
use relief::Relief;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use subject::Subject;
pub use symptoms::Development;
pub(crate) use symptoms::{CONFIRMED_KEY, ended_at, first_report, is_harmless, is_mere_deviation};
use symptoms::{Confirmation, Tracker};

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

/// Limit on each of an incident's anomalies, events and consumers.
const MAX_EVIDENCE: usize = 16;
/// An incident that resolved twice within this many cooldowns is flapping.
const FLAP_WINDOW_COOLDOWNS: u32 = 5;
/// Limit on the events that are kept for correlation, besides the alerts that are firing.
const MAX_RECENT: usize = 256;
/// Limit on the anomalous series whose cycles are counted.
const MAX_PENDING: usize = 4096;

/// A change of an incident in one collection cycle.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// It is new.
    Opened(Incident),
    /// It gained a series, a template or a consumer, became more severe, or its symptoms changed.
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
    waiting: Waiting,
    leftovers: Leftovers,
    confirmation: Confirmation,
}

/// An open incident and the state that determines its end.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Open {
    incident: Incident,
    subject: Subject,
    /// The last kind of cause that was measured while it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<hale_model::cause::Kind>,
    #[serde(default = "Tracker::inherited")]
    tracker: Tracker,
    /// How its symptoms changed in the last cycle.
    #[serde(skip)]
    development: Development,
    /// The last cycle added something that can change a decision.
    #[serde(skip)]
    has_new_evidence: bool,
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
    #[serde(default)]
    relief: Relief,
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
            waiting: Waiting::default(),
            leftovers: Leftovers::default(),
            confirmation: Confirmation::default(),
        }
    }

    /// Returns the state to persist.
    pub fn save(&self) -> Saved {
        Saved::of(&self.open, &self.memory)
    }

    /// Returns whether the last cycle added something to an incident that can change a decision.
    pub fn has_new_evidence(&self, id: &IncidentId) -> bool {
        self.open
            .iter()
            .any(|o| o.incident.id == *id && o.has_new_evidence)
    }

    /// Returns how an incident's symptoms changed in the last cycle.
    pub fn development(&self, id: &IncidentId) -> Development {
        let open = self.open.iter().find(|o| o.incident.id == *id);
        open.map(|o| o.development).unwrap_or_default()
    }

    /// Returns the open incidents, oldest first.
    pub fn open(&self) -> impl Iterator<Item = &Incident> {
        self.open.iter().map(|o| &o.incident)
    }

    /// Returns whether an incident's harm has just ended, or it has only checks and they pass again.
    pub fn is_recovering(&self, id: &IncidentId) -> bool {
        self.open
            .iter()
            .any(|o| o.incident.id == *id && (o.passes || o.relief.is_recent()))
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
            (open.quiet_rounds, open.relief) = (0, Relief::default());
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
        let assigned = self.with_alerts_assigned(observed);
        let observed = &*assigned;
        self.leftovers.expire(now);
        self.count_anomalous_cycles(observed);
        self.remember_events(now, observed);
        self.join(now, observed);
        let known = self.open.len();
        self.open_new(now, observed);
        let mut observed = Cow::Borrowed(observed);
        if let Some(event) = self.limit_event(now) {
            self.report_limit(now, &observed, &event);
            observed.to_mut().events.push(event);
        }
        let mut changes = self.assess(now, &observed, known);
        changes.extend(self.end_quiet(now, &observed, may_end));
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
    pub(crate) fn explain(&mut self, id: &IncidentId, measurement: &Diagnosis) {
        if let Some(open) = self.open.iter_mut().find(|o| o.incident.id == *id) {
            open.tracker.measure(measurement.condition);

            let incident = &mut open.incident;
            measurement.apply_to(incident);
            if measurement.is_failing() && open.cause != measurement.kind {
                open.cause = measurement.kind;
                incident.recurrence_30d =
                    self.memory
                        .count_before(&incident.signature, open.cause, incident.updated_at);
            }
        }
    }

    /// Records that the errors which an incident's service logs are those of a known fault.
    pub(crate) fn confirm_errors(&mut self, id: &IncidentId) {
        if let Some(open) = self.open.iter_mut().find(|o| o.incident.id == *id) {
            open.tracker.confirm_errors();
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
        // A firing alert is in every cycle, and the ledger limits their number.
        self.recent
            .retain(|(_, e)| e.at >= horizon && !e.source.is_resolved_upstream());
        let (firing, others): (Vec<_>, Vec<_>) = (by_subject(observed).into_iter())
            .map(|(subject, event)| (subject, event.clone()))
            .partition(|(_, event)| event.source.is_resolved_upstream());
        for entry in others {
            self.recent.push_back(entry);
            if self.recent.len() > MAX_RECENT {
                // An open incident already has its events. They must not crowd out a new fault.
                let open: BTreeSet<&Subject> = self.open.iter().map(|o| &o.subject).collect();
                let all = self.recent.iter().enumerate();
                let least = all.min_by_key(|(_, (of, e))| {
                    (
                        !open.contains(of),
                        evidence::importance(e).0,
                        e.level >= Level::Error,
                    )
                });
                let at = least.map_or(0, |(at, _)| at);
                self.recent.remove(at);
            }
        }
        self.recent.extend(firing);
    }

    /// Updates all symptoms and returns the changes. The first `known` incidents were open before.
    fn assess(&mut self, now: Timestamp, observed: &Observed, known: usize) -> Vec<Change> {
        let (events, mut changes) = (by_subject(observed), vec![]);
        let confirmed = self.confirmation.signs(observed, &self.open, known);
        for (at, (open, confirmed)) in self.open.iter_mut().zip(confirmed).enumerate() {
            let mut signs = Vec::from_iter(confirmed);
            if is_about_limit(&open.incident) {
                signs.extend(self.waiting.pages());
            }
            // The urgency with which it was admitted may be that of errors which are held back.
            if at >= known {
                open.incident.urgency = Urgency::None;
            }
            open.assess(now, observed, &events, signs);
            if at >= known {
                changes.push(Change::Opened(open.incident.clone()));
            } else if open.has_new_evidence || open.development != Development::Unchanged {
                changes.push(Change::Updated(open.incident.clone()));
            }
        }
        changes
    }

    /// Adds the cycle's signals to the open incidents that they belong to.
    fn join(&mut self, now: Timestamp, observed: &Observed) {
        let events = by_subject(observed);
        for open in &mut self.open {
            let mut is_material = false;
            open.active.clear();
            for anomaly in &observed.anomalies {
                if open.takes_anomaly(anomaly) {
                    is_material |= open.add_anomaly(now, anomaly);
                }
            }
            for (subject, event) in &events {
                if open.subject == *subject {
                    is_material |= open.add_event(now, event);
                }
            }
            is_material |= traces::attach(&mut open.incident, &observed.snapshot);
            open.passes = passes(&open.incident, &observed.snapshot);
            let mut checked = checked(&open.incident, &observed.snapshot);
            open.fails = checked.any(|passes| passes == Some(false));
            open.has_new_evidence = is_material;
        }
    }
}

impl Open {
    fn errors<'a>(&self, observed: &'a Observed) -> impl Iterator<Item = &'a Event> {
        let events = observed.events.iter();
        events.filter(|e| e.level >= Level::Error && Subject::of_event(e) == self.subject)
    }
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

/// Returns a cycle's events of at least warning level, each with its subject.
fn by_subject(observed: &Observed) -> Vec<(Subject, &Event)> {
    let events = observed.events.iter().filter(|e| e.level >= Level::Warning);
    events.map(|e| (Subject::of_event(e), e)).collect()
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
