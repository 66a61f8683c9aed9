//! The part of an incident's history that outages are counted from.

use crate::cause::Kind;
use crate::{EventKind, Incident, IncidentId, Symptom, SymptomKind, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A shorter failure that ends without a fix or a page is an ordinary restart.
pub const MIN_OUTAGE: Duration = Duration::from_secs(15);
const MAX_PERIODS: usize = 32;

/// When an incident's service did not serve its clients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "IncidentHarm")]
pub struct Harm {
    /// The periods, which may overlap.
    pub periods: Vec<Downtime>,
    /// The cause, as a clause.
    pub cause: Option<String>,
    /// The incident of the dependency that caused it.
    pub root: Option<IncidentId>,
    /// Whether it began in a maintenance window.
    pub is_planned: bool,
    /// What was done to end it, if that was not a run.
    pub manual_fix: Option<String>,
    /// What happened just before it ended, if Hale did not fix it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolution: Option<crate::learned::Resolution>,
    /// How it showed when Hale first decided on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<crate::learned::Evidence>,
    /// Whether the team had a check of the service.
    pub has_check: bool,
    /// The incident whose run ended it, if that is no outage itself, such as one about a proxy's log.
    pub fixed_with: Option<IncidentId>,
    /// Whether the verdict on the service did not confirm the end of its symptoms. No run then
    /// counts as its fix.
    pub is_disproved: bool,
    /// Whether it began during a run of Hale on a service that had been working. No run then counts
    /// as its fix.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows_own_run: bool,
}

/// The period of one symptom.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Downtime {
    /// What showed it.
    pub kind: SymptomKind,
    /// Its start.
    pub from: Timestamp,
    /// Its end. Null while it lasts.
    pub until: Option<Timestamp>,
}

impl Incident {
    /// Returns the symptoms during which the service does not serve its clients.
    pub fn failures(&self) -> impl Iterator<Item = &Symptom> {
        use SymptomKind::{Check, Down, Limit, Requests};

        // A limit that is near has the same symptom as one at which clients are refused.
        let is_reached = |symptom: &Symptom| {
            let refusal = match symptom.key.split(':').next() {
                Some("connections") => EventKind::DatabaseConnectionsExhausted,
                Some("files") => EventKind::UnitOpenFilesExhausted,
                _ => return false,
            };
            self.events.iter().any(|event| event.kind == refusal)
        };

        let harmful = self
            .symptoms
            .iter()
            .filter(|symptom| symptom.is_measured_harm());
        harmful.filter(move |s| {
            matches!(s.kind, Down | Check | Requests) || s.kind == Limit && is_reached(s)
        })
    }
}

impl Harm {
    /// Prolongs an outage whose symptoms have ended, because the service still fails.
    pub fn still_fails(&mut self, now: Timestamp) {
        if self.is_disproved
            && !self.lasts()
            && let Some(last) = self.periods.iter_mut().max_by_key(|period| period.until)
        {
            last.until = last.until.max(Some(now));
        }
    }

    /// Adds an incident's current state. It has only the latest period of each symptom.
    pub fn observe(&mut self, incident: &Incident) {
        let failures = incident.failures();
        let mut current = Vec::from_iter(failures.map(|s| Downtime {
            kind: s.kind,
            from: s.since,
            until: s.ended_at.or(incident.resolved_at),
        }));

        if incident.events.iter().any(|e| {
            e.fields
                .get("fault")
                .is_some_and(|fault| fault == "host_down")
        }) {
            self.cause = Some("the host is down".into());
            current.push(Downtime {
                kind: SymptomKind::Down,
                from: incident.opened_at,
                until: incident.resolved_at,
            });
        }
        if current
            .iter()
            .any(|period| period.kind == SymptomKind::Limit)
        {
            self.cause
                .get_or_insert_with(|| Kind::ResourceLimit.description().into());
        }

        self.periods.retain(|old| {
            !current
                .iter()
                .any(|new| (new.kind, new.from) == (old.kind, old.from))
        });
        for old in &mut self.periods {
            old.until.get_or_insert(incident.updated_at);
        }
        self.periods.append(&mut current);
        while self.periods.len() > MAX_PERIODS {
            // A service that flaps this often counts as down in between.
            let first = self.periods.remove(0);
            self.periods[0].from = self.periods[0].from.min(first.from);
        }
        self.note_cause(incident);
        if self.lasts() {
            self.resolution = None;
        }
    }

    /// Notes the cause. What a repair looks like, such as a stop and a start, replaces none.
    pub fn note_cause(&mut self, incident: &Incident) {
        let is_informative = |kind: &Kind| match kind {
            Kind::None | Kind::Starting | Kind::Unknown => false,
            Kind::Stopped => self.cause.is_none(),
            _ => true,
        };
        if let Some(kind) = incident.cause_kind.filter(is_informative) {
            self.cause = Some(kind.description().into());
        }
        if let Some(root) = incident
            .root
            .as_ref()
            .and_then(|root| root.incident.clone())
        {
            self.root = Some(root);
        }
    }

    /// Returns whether the service fails now.
    pub fn lasts(&self) -> bool {
        self.periods.iter().any(|period| period.until.is_none())
    }

    /// Returns the start of the first period and the end of the last.
    pub fn span(&self, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
        let all = || self.periods.iter();
        all()
            .map(|p| p.from)
            .min()
            .zip(all().map(|p| p.until.unwrap_or(now)).max())
    }
}
