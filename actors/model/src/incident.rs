//! Incidents: related anomalies and events with their evidence.

use crate::change::Change;
use crate::circumstances::Circumstances;
use crate::crypto::Digest;
use crate::id::{HostName, IncidentId, ServiceName};
use crate::map::Root;
use crate::peers::PeerDifference;
use crate::reading::{Anomaly, Severity};
use crate::series::Event;
use crate::time::Timestamp;
use crate::trace::TraceEvidence;
use crate::urgency::{Symptom, Urgency};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A top consumer of a resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Consumer {
    /// The resource, such as `disk`, `memory`, `cpu` or `connections`.
    pub resource: String,
    /// The process, directory or application name.
    pub name: String,
    /// The amount consumed.
    pub amount: f64,
    /// The amount's unit, such as `bytes`, `percent` or `connections`.
    pub unit: String,
    /// A human-readable summary, such as `WAL files 8.3 GB under pg_wal`.
    pub text: String,
}

impl Consumer {
    /// Returns the kind of one of an incident's `holders`, whose names have the form `KIND:NAME`.
    pub fn holder_kind(&self) -> &str {
        self.name.split_once(':').map_or("", |(kind, _)| kind)
    }
}

/// The state of an incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum IncidentState {
    /// The signals are abnormal.
    Open,
    /// The signals have returned to normal.
    Resolved,
}

/// Related anomalies and events of one host and service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// The incident's ID.
    pub id: IncidentId,
    /// The affected host.
    pub host: HostName,
    /// The host's environment, such as `production`.
    pub environment: String,
    /// The affected service. Null if the incident concerns the host itself.
    pub service: Option<ServiceName>,
    /// The host's tags.
    pub tags: BTreeMap<String, String>,
    /// The time of the first signal.
    pub opened_at: Timestamp,
    /// The time of the last change.
    pub updated_at: Timestamp,
    /// The time when the signals returned to normal.
    pub resolved_at: Option<Timestamp>,
    /// The incident's state.
    pub state: IncidentState,
    /// The highest severity among the signals.
    pub severity: Severity,
    /// The highest urgency that a symptom has had.
    #[serde(default)]
    pub urgency: Urgency,
    /// A one-line statement of the worst symptom.
    pub title: String,
    /// What is wrong: the symptoms that last, then those that ended, each with the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub symptoms: Vec<Symptom>,
    /// The anomalies, one per series, most severe first.
    pub anomalies: Vec<Anomaly>,
    /// The events, one per template, most severe first.
    pub events: Vec<Event>,
    /// The top consumers of the scarce resource.
    pub top_consumers: Vec<Consumer>,
    /// Why the service fails, with the error that shows it. Absent if Hale found no cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The kind of that cause, such as `crashed`.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "crate::cause::if_known"
    )]
    #[schemars(with = "Option<String>")]
    pub cause_kind: Option<crate::cause::Kind>,
    /// The failure of a dependency that explains this one. Absent if there is none or it is uncertain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<Root>,
    /// When that dependency recovered, if this service was still failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dependency_recovered_at: Option<Timestamp>,
    /// What has changed since the service was last known to be good, and shortly before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The units, jobs or clients that hold an exhausted resource, each named `KIND:NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<Consumer>,
    /// Up to 10 differences from the same service on healthy hosts, most telling first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<PeerDifference>,
    /// Example traces and the failing downstream. Absent unless the service sends traces that show
    /// failed or slow requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traces: Option<TraceEvidence>,
    /// What ended the last outage of this service with the same evidence, on any host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_fix: Option<Box<crate::learned::EarlierFix>>,
    /// What was logged during its outage, and what happened just before. Absent if Hale found nothing.
    #[serde(default, skip_serializing_if = "Circumstances::is_empty")]
    pub circumstances: Circumstances,
    /// A digest of the service, metrics and templates. Recurrences have the same signature.
    pub signature: Digest,
    /// The number of incidents with this signature in the previous 30 days.
    pub recurrence_30d: u32,
}

/// The tag that playbooks read as `incident.failed_playbooks`.
pub const FAILED_PLAYBOOKS_TAG: &str = "tried_in_vain";

impl Incident {
    /// Returns the playbooks that have run for it without effect.
    pub fn failed_playbooks(&self) -> impl Iterator<Item = crate::PlaybookName> {
        let names = self.tags.get(FAILED_PLAYBOOKS_TAG).into_iter();
        let names = names.flat_map(|names| names.split_whitespace());
        names.filter_map(|name| name.parse().ok())
    }

    /// Returns the actions that ended the same outage before.
    pub fn learned_actions(&self) -> &[crate::learned::Action] {
        self.earlier_fix.as_ref().map_or(&[], |fix| &fix.actions)
    }

    /// Returns what a playbook would repeat of them, which a standing approval is bound to.
    pub fn actions_of(&self, playbook: &crate::PlaybookName) -> &[crate::learned::Action] {
        match playbook.as_str() == crate::learned::LEARNED_PLAYBOOK {
            true => self.learned_actions(),
            false => &[],
        }
    }

    /// Returns the most severe anomaly.
    pub fn lead(&self) -> Option<&Anomaly> {
        self.anomalies.first()
    }

    /// Returns whether bursts are the only signals that could have opened the incident.
    pub fn is_only_bursts(&self) -> bool {
        let is_minor = |a: &Anomaly| a.is_only_burst() || a.severity < Severity::Warning;
        self.anomalies.iter().any(Anomaly::is_only_burst)
            && self.anomalies.iter().all(is_minor)
            && self.events.iter().all(|e| e.level < crate::Level::Error)
    }

    /// Returns hashes of what may have caused it: the suspect changes, or else the kind of cause.
    /// They are the same on every host, and two incidents that share one have the same cause.
    pub fn cause_ids(&self) -> std::collections::BTreeSet<String> {
        use crate::cause::Kind;
        let suspects = self.changes.iter().filter(|change| {
            change.evidence.is_some() || change.state == crate::change::State::Unverified
        });
        let is_tied = suspects.clone().any(|change| change.evidence.is_some());
        // Numbers in paths often distinguish only hosts or instances.
        let mut names = Vec::from_iter(
            suspects
                .filter(|change| !is_tied || change.evidence.is_some())
                .map(|change| change.subject.replace(|c: char| c.is_ascii_digit(), "")),
        );
        match self.cause_kind.filter(|_| !is_tied) {
            None | Some(Kind::None | Kind::Unknown | Kind::Starting) => {}
            Some(Kind::CrashLoop) => names.push(Kind::Crashed.description().into()),
            Some(kind) => names.push(kind.description().into()),
        }
        names
            .iter()
            .map(|name| Digest::of(name.as_bytes()).short())
            .collect()
    }

    /// Returns when the fault began. An outage can join an incident that is open for something less.
    pub fn began_at(&self) -> Timestamp {
        let harm = self.symptoms.iter().filter(|s| s.is_measured_harm());
        let Some(onset) = harm.map(Symptom::onset).min() else {
            return self.opened_at;
        };
        // A symptom starts again whenever a check flaps, while the check's anomaly lasts.
        let anomalies = self.anomalies.iter();
        let checks = anomalies.filter(|a| a.reading.series.metric == "health.up");
        checks
            .map(|a| a.since)
            .fold(onset, Ord::min)
            .max(self.opened_at)
    }
}
