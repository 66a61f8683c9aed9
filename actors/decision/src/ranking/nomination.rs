//! Candidates that a measurement nominates. Their probes decide, and text similarity has no say.

use super::candidates::{Candidate, Ranking, Stage};
use super::evidence::{self, is_for_service};
use super::query::Query;
use crate::catalogue::Entry;
use crate::catalogue::log_pattern::Lines;
use crate::text::words;
use hale_model::cause::Kind;
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::log_meaning::{Meaning, is_any, is_os_error};
use hale_model::{Event, EventKind, Finding, Incident, Level, Route};
use hale_playbooks::Remedy;
use std::collections::BTreeMap;

/// The restart of any service. Its level also limits the restart of last resort.
pub(crate) const GENERAL_RESTART: &str = "service_restart";

/// Besides errors of the operating system, the lines that report what can block a start for a time.
const BLOCKERS: [Meaning; 10] = [
    Meaning::BadConfig,
    Meaning::BackendDown,
    Meaning::ConnectFailed,
    Meaning::DatabaseNotReady,
    Meaning::LockHeld,
    Meaning::NameNotResolved,
    Meaning::NoRoute,
    Meaning::PeerUnresponsive,
    Meaning::StorageQuota,
    Meaning::TooManyClients,
];

/// The measurements that nominate playbooks, in order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Basis {
    /// Evidence ties a change to the fault.
    Change,
    /// The host confirms a cause that the playbook `treats`.
    Cause,
    /// Kubernetes, an alert or a container engine reports a fault of an object that probes can read.
    Report,
    /// A resource is exhausted and has a holder.
    Holder,
    /// The service is down, and what made it fail is gone.
    Unblocked,
    /// The service has failed in a way that a restart treats.
    Failure,
}

/// A nominated playbook.
#[derive(Debug, Clone)]
pub(crate) struct Nominee {
    pub(crate) entry: usize,
    pub(crate) basis: Basis,
    /// The measurement, as a clause.
    pub(crate) reason: String,
}

/// Returns the playbooks that an incident's measurements nominate.
pub(crate) fn nominees(
    entries: &[Entry],
    incident: &Incident,
    query: &Query,
    diagnosis: &Diagnosis,
) -> Vec<Nominee> {
    let nominate = |(at, entry): (usize, &Entry)| {
        let (basis, reason) = basis_of(entry, incident, diagnosis)?;
        let applies = basis == Basis::Report || applies(entry, query);
        (entry.is_ranked && applies).then_some(Nominee {
            entry: at,
            basis,
            reason,
        })
    };
    let mut all: Vec<Nominee> = entries.iter().enumerate().filter_map(nominate).collect();
    // The general restart must not overrule the probes of a product's own.
    let is_own = |n: &Nominee| entries[n.entry].is_product_restart;
    if all.iter().any(is_own) {
        all.retain(|n| n.basis != Basis::Failure || is_own(n));
    }
    all
}

/// Returns whether a playbook is for the incident's product, or for any.
pub(crate) fn applies(entry: &Entry, query: &Query) -> bool {
    match entry.services.is_empty() {
        true => query.found.is_none_or(|found| entry.applies_among(found)),
        false => is_for_service(query, entry),
    }
}

/// Returns whether a playbook is a repair, not a restart, for an error that the service logged.
pub(crate) fn is_specific_repair(entry: &Entry, query: &Query) -> bool {
    let is_repair =
        entry.remedy == Remedy::Other && !entry.is_restart() && entry.max_route > Route::Escalate;
    if !(is_repair && applies(entry, query) && entry.is_ranked_by_text()) {
        return false;
    }
    let lines: Lines<'_> = query.logs.iter().map(String::as_str).collect();
    entry.logs.iter().any(|pattern| pattern.is_in(&lines))
}

fn basis_of(entry: &Entry, incident: &Incident, diagnosis: &Diagnosis) -> Option<(Basis, String)> {
    if !entry.treats.is_empty() {
        let kind = diagnosis
            .confirmed()
            .filter(|kind| entry.treats.contains(kind))?;
        return Some((Basis::Cause, kind.description().into()));
    }
    if !entry.changes.is_empty() {
        let mut tied = incident.changes.iter().filter(|c| c.evidence.is_some());
        let change = tied.find(|c| entry.changes.contains(&c.part))?;
        let reason = format!("the fault is tied to the change of {}", change.subject);
        return Some((Basis::Change, reason));
    }
    if let Some(event) = report_for(entry, incident) {
        return Some((Basis::Report, format!("{} is reported", event.template)));
    }
    let is_its_container = |event: &Event| {
        event.kind == EventKind::ContainerFailed && entry.events.iter().any(|p| p.matches(event))
    };
    if incident.events.iter().any(is_its_container) {
        return Some((Basis::Report, "the service's container has failed".into()));
    }
    let mut holders = incident.holders.iter();
    let is_listed = |word: &str| entry.holders.iter().any(|listed| listed == word);
    if let Some(holder) = holders.find(|h| is_listed(&h.resource) || is_listed(h.holder_kind())) {
        let reason = format!("the shortage of {} has a measured holder", holder.resource);
        return Some((Basis::Holder, reason));
    }
    let is_own_restart = !entry.services.is_empty() && entry.has_restart_tag() && entry.restarts;
    let starts = entry.is_generic_restart() || is_own_restart;
    if diagnosis.condition == Condition::Unblocked {
        return starts.then(|| {
            (
                Basis::Unblocked,
                "what made the service fail is gone".into(),
            )
        });
    }
    // Whether a stop was deliberate is for the guard on withdrawals to say.
    let stopped = diagnosis.confirmed().filter(|kind| *kind == Kind::Stopped);
    let kind = diagnosis.calls_for_restart().or(stopped)?;
    let is_container = incident
        .events
        .iter()
        .any(|e| e.kind == EventKind::ContainerFailed);
    let is_plain_restart = entry.is_product_restart || entry.name.as_str() == GENERAL_RESTART;
    (is_plain_restart && !is_container).then(|| (Basis::Failure, kind.description().into()))
}

/// Returns the outside report that the signature of a playbook for Kubernetes lists.
fn report_for<'i>(entry: &Entry, incident: &'i Incident) -> Option<&'i Event> {
    incident.events.iter().find(|event| {
        matches!(event.kind, EventKind::Kubernetes | EventKind::Alert)
            && event.level >= Level::Error
            && entry.is_for_kubernetes()
            && entry.events.iter().any(|pattern| pattern.matches(event))
    })
}

/// Orders the nominees by their probes. The ranking has a nomination if the first may be chosen.
pub(crate) fn rank(
    entries: &[Entry],
    query: &Query,
    nominees: &[Nominee],
    mut findings: BTreeMap<usize, Vec<Finding>>,
) -> Ranking {
    let evidence_of = evidence::of(query);
    let mut all: Vec<(&Nominee, Candidate)> = vec![];
    for nominee in nominees {
        let entry = &entries[nominee.entry];
        let Some(findings) = findings.remove(&nominee.entry) else {
            continue;
        };
        let mut evidence = evidence_of(entry);
        evidence.diagnosed(entry, &findings);
        let candidate = Candidate {
            entry: nominee.entry,
            evidence,
            findings,
            ..Candidate::default()
        };
        all.push((nominee, candidate));
    }
    all.sort_by(|a, b| b.1.evidence.score().total_cmp(&a.1.evidence.score()));
    // A product's own playbook has checks that a general one lacks.
    all.sort_by_key(|(n, k)| {
        (
            !is_eligible(n, k),
            n.basis,
            entries[n.entry].services.is_empty(),
        )
    });
    let chosen = all
        .first()
        .filter(|(n, k)| is_eligible(n, k))
        .map(|(n, _)| *n);
    Ranking {
        stage: Stage::Fast,
        playbooks: all.into_iter().map(|(_, candidate)| candidate).collect(),
        escalations: vec![],
        calibration_inputs: Default::default(),
        is_nearest_by_sentence: false,
        is_other_product: false,
        danger: chosen.and_then(|nominee| danger(query, nominee.basis)),
        nomination: chosen.map(|nominee| nominee.reason.clone()),
    }
}

/// A playbook without strong probes is eligible only if its own signature names the measurement.
fn is_eligible(nominee: &Nominee, candidate: &Candidate) -> bool {
    let mut strong = candidate.findings.iter().filter(|f| f.is_strong).peekable();
    if strong.peek().is_none() {
        return nominee.basis < Basis::Unblocked;
    }
    candidate.has_strong_match() && !candidate.evidence.is_refuted && strong.all(|f| !f.timed_out)
}

/// Returns a phrase that reports damage. Lines about a blocker that is gone do not count.
fn danger(query: &Query, basis: Basis) -> Option<&'static str> {
    let mut query = query.clone();
    if basis == Basis::Unblocked {
        query
            .logs
            .retain(|line| !is_os_error(line) && !is_any(line, &BLOCKERS));
    }
    match basis {
        Basis::Holder | Basis::Report => query.danger(&words::split(""), true),
        _ => query.damage(),
    }
}
