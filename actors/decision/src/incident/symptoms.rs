//! Tracks what is wrong in an incident, and derives its urgency and title from that.
//!
//! `events`, `series`, `capacity` and `confirmation` turn a cycle's signals into signs. The signs
//! with one key are one symptom, which lasts until the measurement that its latest sign names.
//! `logged` holds back the errors of a service that works.

mod capacity;
mod confirmation;
mod events;
mod logged;
mod restated;
mod series;
mod sign;
mod statement;
#[cfg(test)]
mod tests;

pub(super) use confirmation::Confirmation;
pub(crate) use confirmation::{CONFIRMED_KEY, is_harmless, is_mere_deviation};
pub(super) use events::of_event;
pub(super) use restated::Restatement;
pub(super) use series::of_anomaly;
pub(super) use sign::{End, Sign};

use super::{Open, Subject};
use capacity::{Growth, Usage};
use hale_model::{
    Anomaly, Event, Incident, Observed, Severity, Symptom, SymptomKind, Timestamp, Urgency, human,
};
use logged::LoggedErrors;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Limit on an incident's symptoms. Those that have ended go first, then the least urgent.
const MAX_SYMPTOMS: usize = 64;
/// Limit on those of them that have no urgency.
const MAX_MINOR_SYMPTOMS: usize = 8;
const MAX_TEXT_BYTES: usize = 512;
/// A failing check keeps its error for this long, or the restart that fixes it would rename the fault.
const RESTATE_DELAY: Duration = Duration::from_secs(5);
/// An outage this long after the end of another is a new one, and not its relapse.
const NEW_OUTAGE_DELAY: Duration = Duration::from_secs(60);

/// How an incident's symptoms changed in one cycle.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Development {
    /// They are the same, apart from their numbers.
    #[default]
    Unchanged,
    /// One appeared, ended, returned, spread or changed its urgency, or the service fails in
    /// another way.
    Changed,
    /// One needs a page for the first time.
    Harm,
    /// The service has begun to fail, while the incident was open for something less.
    Outage,
}

/// The symptoms of one incident by key. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Tracker {
    tracked: BTreeMap<String, Tracked>,
    #[serde(skip)]
    growth: BTreeMap<String, Growth>,
    /// An earlier release stored the incident, and no harm has been measured since.
    #[serde(default)]
    is_inherited: bool,
    #[serde(default = "LoggedErrors::inherited")]
    errors: LoggedErrors,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Tracked {
    symptom: Symptom,
    end: End,
    seen_at: Timestamp,
    /// When a check last failed with the symptom's text.
    #[serde(default)]
    stated_at: Option<Timestamp>,
    /// For how long a check has failed with each text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    texts: BTreeMap<String, Duration>,
    /// See [`Sign::is_bare`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_bare: bool,
}

impl Tracker {
    /// Returns the tracker of an incident that was stored without symptoms.
    pub(super) fn inherited() -> Self {
        Self {
            is_inherited: true,
            errors: LoggedErrors::inherited(),
            ..Self::default()
        }
    }

    /// Gives the logged errors their urgency from the next cycle on.
    pub(super) fn confirm_errors(&mut self) {
        self.errors.confirm();
    }

    pub(super) fn measure(&mut self, condition: hale_model::diagnosis::Condition) {
        self.errors.measure(condition);
    }

    pub(super) fn record(&mut self, now: Timestamp, sign: Sign) {
        if sign.is_logged_error() {
            self.errors.read(&sign.text);
        }

        let words: Vec<&str> = sign.text.split_whitespace().collect();
        let text = human::truncate(&words.join(" "), MAX_TEXT_BYTES);
        let (mut since, mut extent) = (now, sign.extent);
        let (mut first_at, mut texts) = (None, BTreeMap::new());
        if let Some(known) = self.tracked.get_mut(&sign.key) {
            let (lasts, urgency) = (known.symptom.ended_at.is_none(), known.symptom.urgency);
            // One failed probe is no relapse, and a warning does not prolong an error.
            if sign.is_weak && sign.urgency < urgency {
                return;
            }
            if lasts
                && sign.kind == SymptomKind::Check
                && (known.texts.len() < MAX_SYMPTOMS
                    || known.texts.contains_key(&known.symptom.text))
            {
                *known.texts.entry(known.symptom.text.clone()).or_default() +=
                    now.since(known.seen_at);
            }
            known.seen_at = now;
            let is_recent = |at: Timestamp| at <= now && now.since(at) < RESTATE_DELAY;
            let is_held = text != known.symptom.text && known.stated_at.is_some_and(is_recent);
            let says_more = known.is_bare && !sign.is_bare;
            if lasts && (sign.is_weak || is_held) && sign.urgency == urgency && !says_more {
                return;
            }
            if known
                .symptom
                .ended_at
                .is_none_or(|at| now.since(at) < NEW_OUTAGE_DELAY)
            {
                (first_at, texts) = (
                    Some(known.symptom.onset()),
                    std::mem::take(&mut known.texts),
                );
            }
            if lasts {
                since = known.symptom.since.min(now);
                extent = extent.map(|new| new.widest(known.symptom.extent.unwrap_or_default()));
            }
        }
        let symptom = Symptom {
            key: sign.key.clone(),
            kind: sign.kind,
            urgency: match now.since(since) < sign.delay {
                true => sign.urgency.min(Urgency::Notice),
                false => sign.urgency,
            },
            since,
            first_at: first_at.filter(|at| *at < since),
            ended_at: None,
            text,
            extent,
        };
        let tracked = Tracked {
            symptom,
            stated_at: matches!(sign.end, End::Passes(_)).then_some(now),
            end: sign.end,
            seen_at: now,
            texts,
            is_bare: sign.is_bare,
        };
        self.tracked.insert(sign.key, tracked);
    }

    fn forecasts(&mut self, anomalies: &[&Anomaly], observed: &Observed) -> Vec<Sign> {
        let (mut before, mut signs) = (std::mem::take(&mut self.growth), vec![]);
        for Anomaly { reading, .. } in anomalies {
            if let Some(usage) = Usage::of(reading, observed) {
                let known = before.remove(&usage.key).unwrap_or_default();
                let growth = self.growth.entry(usage.key.clone()).or_insert(known);
                if reading.at >= observed.at {
                    signs.extend(usage.forecast(growth));
                }
            }
        }
        signs
    }

    /// Applies a cycle's signs, and returns the symptoms: lasting ones first, then the worst.
    fn update(
        &mut self,
        now: Timestamp,
        signs: Vec<Sign>,
        observed: &Observed,
        is_fixed: bool,
    ) -> Vec<Symptom> {
        let seen: BTreeSet<String> = signs.iter().map(|sign| sign.key.clone()).collect();
        let alerts = signs
            .iter()
            .filter_map(|sign| Some((sign.key.clone(), sign.restates.clone()?)));
        let alerts = Vec::from_iter(alerts);
        signs.into_iter().for_each(|sign| self.record(now, sign));
        for Tracked {
            symptom,
            end,
            seen_at,
            texts,
            ..
        } in self.tracked.values_mut()
        {
            let is_unseen = *end == End::Silence || !seen.contains(&symptom.key);
            if symptom.ended_at.is_none() && is_unseen && end.is_met(observed, now.since(*seen_at))
            {
                symptom.ended_at = Some(now);
                // The last text is often that of the restart which ended the fault.
                if let Some((text, _)) = texts.iter().max_by_key(|(_, lasted)| **lasted) {
                    symptom.text.clone_from(text);
                }
            }
        }
        for alert in &alerts {
            self.defer_to_measurement(now, alert, is_fixed);
        }
        let mut all: Vec<Symptom> = self.tracked.values().map(|t| t.symptom.clone()).collect();
        let order = |s: &Symptom| (s.ended_at.is_some(), rank(s), s.since);
        all.sort_by_key(order);
        let (mut kept, mut minor) = (0, 0);
        all.retain(|symptom| {
            let is_minor = symptom.urgency == Urgency::None;
            minor += usize::from(is_minor);
            let fits = kept < MAX_SYMPTOMS && (!is_minor || minor <= MAX_MINOR_SYMPTOMS);
            kept += usize::from(fits);
            if !fits {
                self.tracked.remove(&symptom.key);
            }
            fits
        });

        // Errors that are held back do not compete with the minor symptoms for room.
        self.errors.hold_back(&mut all);
        all.sort_by_key(order);
        all
    }
}

impl Open {
    /// Updates the symptoms, urgency and title from a cycle, its `events` and any further `signs`.
    pub(super) fn assess(
        &mut self,
        now: Timestamp,
        observed: &Observed,
        events: &[(Subject, &Event)],
        mut signs: Vec<Sign>,
    ) {
        let is_own = |a: &&Anomaly| a.severity >= Severity::Warning && self.takes_anomaly(a);
        let anomalies: Vec<&Anomaly> = observed.anomalies.iter().filter(is_own).collect();
        // Of the signs with one key, the last describes the symptom.
        signs.extend(self.tracker.forecasts(&anomalies, observed));
        signs.extend(anomalies.iter().filter_map(|a| of_anomaly(a, observed)));
        let own = events.iter().filter(|(of, _)| *of == self.subject);
        signs.extend(own.map(|(_, event)| of_event(event, observed)));

        let has_error = signs.iter().any(Sign::is_logged_error);
        let service = self.incident.service.as_ref();
        (self.tracker.errors).observe(now, service, observed, has_error);

        let (symptoms, incident) = (
            self.tracker
                .update(now, signs, observed, self.relief.is_fixed()),
            &mut self.incident,
        );
        self.development = development(now, &incident.symptoms, &symptoms);
        // Its stored decisions may already be about this outage, so they must be kept.
        if self.development >= Development::Harm && std::mem::take(&mut self.tracker.is_inherited) {
            self.development = Development::Harm;
        }
        let was_harmless = is_harmless(incident);
        incident.urgency = symptoms
            .iter()
            .map(|s| s.urgency)
            .fold(incident.urgency, Ord::max);
        incident.symptoms = symptoms;

        // A playbook may have been withheld only for lack of harm.
        self.has_new_evidence |= was_harmless && incident.urgency == Urgency::Notice;
        if incident.urgency == Urgency::Page {
            incident.severity = Severity::Critical;
        }
        if self.development != Development::Unchanged {
            incident.updated_at = now;
        }
        if let Some(title) = title(incident) {
            incident.title = title;
        }
    }
}

/// Returns when the symptom of one of an incident's events ended, if it has.
pub(crate) fn ended_at(incident: &Incident, event: &Event) -> Option<Timestamp> {
    symptom_of(incident, event)?.ended_at
}

/// Returns the alert that has reported an outage before Hale measured any harm, once that harm is over.
/// It may have been no more than the restart that the alert led to.
pub(crate) fn first_report(incident: &Incident) -> Option<&Symptom> {
    let harm = || incident.symptoms.iter().filter(|s| s.is_measured_harm());
    let alerts = incident
        .events
        .iter()
        .filter(|e| e.outage_alert().is_some());
    let first = alerts
        .filter_map(|e| symptom_of(incident, e))
        .min_by_key(|s| s.onset())?;
    let is_later = |own: &Symptom| own.ended_at.is_some() && own.onset() > first.onset();
    (harm().next().is_some() && harm().all(is_later)).then_some(first)
}

fn symptom_of<'a>(incident: &'a Incident, event: &Event) -> Option<&'a Symptom> {
    // The cycle affects a sign's urgency and end, but not its key.
    let cycle = Observed {
        at: event.at,
        host: incident.host.clone(),
        anomalies: vec![],
        cleared: vec![],
        values: vec![],
        events: vec![],
        snapshot: serde_json::Value::Null,
        is_extra: false,
    };
    let key = of_event(event, &cycle).key;
    incident.symptoms.iter().find(|s| s.key == key)
}

/// Returns a sort key that puts the worst symptom first.
fn rank(symptom: &Symptom) -> (Reverse<Urgency>, u8) {
    let kind = match (symptom.urgency, symptom.kind) {
        // Such lines are harmless, so the deviation says more.
        (Urgency::None, SymptomKind::Logged) => u8::MAX,
        (_, kind) => kind as u8,
    };
    (Reverse(symptom.urgency), kind)
}

fn development(now: Timestamp, before: &[Symptom], after: &[Symptom]) -> Development {
    use SymptomKind::{Check, Down, Requests};
    let is_page = |s: &&Symptom| s.urgency == Urgency::Page;
    let is_outage = |s: &&Symptom| is_page(s) && matches!(s.kind, Down | Check | Requests);
    let is_long_over = |s: &Symptom| {
        s.ended_at
            .is_some_and(|at| now.since(at) >= NEW_OUTAGE_DELAY)
    };
    // An incident that an earlier release stored has no symptoms, whatever its state.
    let was_working = !before.is_empty() && before.iter().filter(is_outage).all(is_long_over);
    let is_new = |s: &Symptom| {
        before
            .iter()
            .filter(is_page)
            .all(|known| known.key != s.key)
    };
    // A check that was refused during a start may time out or get an error afterwards.
    let words =
        |s: &Symptom| is_outage(&s).then(|| s.text.replace(|c: char| !c.is_alphabetic(), ""));
    let outline = |s: &Symptom| (s.key.clone(), s.urgency, s.ended_at, s.extent, words(s));
    if was_working && after.iter().filter(is_outage).any(|s| s.ended_at.is_none()) {
        Development::Outage
    } else if after.iter().filter(is_page).any(is_new) {
        Development::Harm
    } else if before.iter().map(outline).eq(after.iter().map(outline)) {
        Development::Unchanged
    } else {
        Development::Changed
    }
}

/// States the worst symptom that lasts. Log lines and deviations trail a fault, so they do not
/// replace a worse symptom that has ended.
fn title(incident: &Incident) -> Option<String> {
    use SymptomKind::{Deviation, Logged, Report};
    let began_at = incident.began_at();
    let worst = incident.symptoms.iter().min_by_key(|s| {
        // A brief symptom late in an outage belongs to its repair.
        let is_repair = s
            .ended_at
            .is_some_and(|at| s.onset().since(began_at) > at.since(s.onset()).max(RESTATE_DELAY));
        let trails = s.urgency < Urgency::Page && matches!(s.kind, Logged | Deviation | Report);
        (
            s.ended_at.is_some() || trails,
            Reverse(s.urgency),
            is_repair,
            rank(s),
            s.since,
        )
    });
    let text = match first_report(incident).or(worst) {
        Some(symptom) => symptom.text.clone(),
        None => statement::of_reading(&incident.lead()?.reading),
    };
    Some(
        match incident.traces.as_ref().and_then(|t| t.downstream.as_ref()) {
            Some(downstream) => format!("{text}; {downstream}"),
            None => text,
        },
    )
}
