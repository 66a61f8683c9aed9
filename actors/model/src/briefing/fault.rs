//! The parts of a briefing that describe the fault: its headline, symptoms, cause and changes.

use super::{Activity, Briefing, NextStep, quotes, repeats};
use crate::human::clock;
use crate::{Analysis, HostName, Incident, ServiceName, Symptom, SymptomKind, Timestamp, Urgency};
use std::cmp::Reverse;
use std::time::Duration;

const MAX_SYMPTOMS: usize = 6;
const MAX_LOG_LINES: usize = 2;
/// How long before an outage its first error may be logged.
const MAX_ERROR_LEAD: Duration = Duration::from_secs(30);
/// How long a fault that only clients show has already lasted when it becomes a symptom.
const INFERENCE_DELAY: Duration = Duration::from_secs(60);
const MAX_HOLDERS: usize = 3;
const MAX_CHANGES: usize = 3;

/// The words that follow the service in Hale's own statements.
const VERBS: [&str; 6] = ["is ", "has ", "fails ", "keeps ", "refuses ", "logs: "];

/// Adds the service and the host to a title: `shop is stopped` becomes `shop on web-1 is stopped`.
pub fn headline(title: &str, service: Option<&ServiceName>, host: &HostName) -> String {
    let within = || {
        let rest = title.strip_prefix(service?.as_str())?.strip_prefix(' ')?;
        // The service's unit may follow it in parentheses.
        let unit = rest
            .strip_prefix('(')
            .and_then(|unit| unit.split_once(") "));
        let predicate = unit.map_or(rest, |(_, predicate)| predicate);
        let is_sentence = VERBS.iter().any(|verb| predicate.starts_with(verb));
        service
            .filter(|_| is_sentence)
            .map(|service| format!("{service} on {host} {rest}"))
    };
    within().unwrap_or_else(|| prefixed(title, service, host))
}

fn prefixed(title: &str, service: Option<&ServiceName>, host: &HostName) -> String {
    let place = service.map_or_else(|| host.to_string(), |name| format!("{name} on {host}"));
    let names = [place.as_str(), host.as_str()].into_iter();
    let mut names = names.chain(service.map(ServiceName::as_str));
    let rest = names.find_map(|name| title.strip_prefix(name)?.strip_prefix(": "));
    format!("{place}: {}", rest.unwrap_or(title))
}

/// Returns the title without the failing downstream, which a briefing gives as the cause.
fn statement(incident: &Incident) -> &str {
    let downstream = incident.traces.as_ref().and_then(|t| t.downstream.as_ref());
    let short = downstream.and_then(|d| incident.title.strip_suffix(&format!("; {d}")));
    short.unwrap_or(&incident.title)
}

/// Returns the service if its title's check fails only because it is stopped. A unit's own symptom
/// comes later, or never if the unit is not enabled.
fn stopped(incident: &Incident) -> Option<&ServiceName> {
    let is_check = |s: &Symptom| s.kind == SymptomKind::Check && s.text == statement(incident);
    let is_stopped = incident.cause_kind == Some(crate::cause::Kind::Stopped);
    (incident.service.as_ref()).filter(|_| is_stopped && incident.symptoms.iter().any(is_check))
}

pub(super) fn headline_of(incident: &Incident) -> String {
    if let Some(service) = stopped(incident) {
        return format!("{service} on {} is stopped", incident.host);
    }
    let (title, service) = (statement(incident), incident.service.as_ref());
    // A sender's text stays as it was written.
    let is_quoted = |s: &Symptom| s.kind == SymptomKind::Alert && s.text == title;
    match incident.symptoms.iter().any(is_quoted) {
        true => prefixed(title, service, &incident.host),
        false => headline(title, service, &incident.host),
    }
}

/// Returns whether the title is a firing alert, and the harm that Hale measured is over.
pub(super) fn is_alert_after_harm(incident: &Incident) -> bool {
    let harm = || incident.symptoms.iter().filter(|s| s.is_measured_harm());
    let is_title = |s: &Symptom| {
        s.kind == SymptomKind::Alert && s.ended_at.is_none() && s.text == statement(incident)
    };
    harm().next().is_some()
        && harm().all(|s| s.ended_at.is_some())
        && incident.symptoms.iter().any(is_title)
}

/// Returns whether the measured cause is a start that does not explain the fault. A service looks
/// as if it were starting between two crashes, and a limit may be reached just after a start.
pub(super) fn is_start_incidental(incident: &Incident) -> bool {
    let is_tied = incident.changes.iter().any(|c| c.evidence.is_some());
    let is_explained = is_tied || incident.circumstances.has_telling_lines();
    let is_limit = |s: &Symptom| s.kind == SymptomKind::Limit && s.text == statement(incident);

    // Hale's own restart is the last thing that it measures of a fault that only an alert has shown.
    let is_ended_alert = |s: &Symptom| {
        s.kind == SymptomKind::Alert && s.ended_at.is_some() && s.text == statement(incident)
    };
    let mut symptoms = incident.symptoms.iter();
    incident.cause_kind == Some(crate::cause::Kind::Starting)
        && (is_explained || symptoms.any(|s| is_limit(s) || is_ended_alert(s)))
}

/// Returns when the fault ended, if that was measured.
pub(super) fn ended_at(incident: &Incident, activity: &Activity) -> Option<Timestamp> {
    // Log lines and deviations trail a fault.
    let trails = |s: &Symptom| {
        s.urgency < incident.urgency
            && matches!(s.kind, SymptomKind::Logged | SymptomKind::Deviation)
    };
    let main = incident.symptoms.iter().filter(|s| !trails(s));
    let ends: Option<Vec<_>> = main.map(|s| s.ended_at).collect();
    let last_end = ends.and_then(|ends| ends.into_iter().max());
    match activity {
        Activity::Closed(_) => None,
        _ if incident.resolved_at.is_some() => last_end.or(incident.resolved_at),
        Activity::Recovered => last_end.or(Some(incident.updated_at)),
        _ => last_end.filter(|_| activity.is_success()),
    }
}

/// Lists the symptoms that the rest of a briefing does not state. The newest of the most urgent
/// come first, because they are why a person is notified again.
pub(super) fn affects(incident: &Incident, rest: &Briefing, is_current: bool) -> Vec<String> {
    let shown = rest.text();
    let harm = incident.symptoms.iter().filter(|s| s.is_measured_harm());
    let max_lead = match harm.min_by_key(|s| s.onset()) {
        Some(first) if first.is_inferred() => MAX_ERROR_LEAD + INFERENCE_DELAY,
        _ => MAX_ERROR_LEAD,
    };
    let is_minor = |s: &Symptom| {
        let has_cause = incident.cause.is_some() || incident.circumstances.has_telling_lines();
        // Errors that it logged while it still worked are no part of the outage.
        let is_usual = incident.began_at().since(s.onset()) > max_lead;
        let is_explained = s.kind == SymptomKind::Logged && (has_cause || is_usual);
        s.urgency < Urgency::Page
            && incident.urgency == Urgency::Page
            && (is_explained || s.kind == SymptomKind::Deviation)
    };
    let mut symptoms = Vec::from_iter(incident.symptoms.iter().filter(|s| !is_minor(s)));
    let is_headline = |s: &Symptom| s.text == statement(incident) && stopped(incident).is_none();
    symptoms.retain(|s| !is_headline(s) && !repeats(&shown, &s.text));
    symptoms.retain(|s| !is_current || s.ended_at.is_none() || s.kind == SymptomKind::Logged);
    // After a recovery, the headline stands for what Hale measured.
    symptoms.retain(|s| !rest.is_over || s.kind == SymptomKind::Alert);
    symptoms.sort_by_key(|s| Reverse((s.urgency, s.since)));
    let mut log_lines = 0;
    symptoms.retain(|s| {
        log_lines += usize::from(s.kind == SymptomKind::Logged);
        s.kind != SymptomKind::Logged || log_lines <= MAX_LOG_LINES
    });
    let describe = |s: &&Symptom| match (s.ended_at, s.kind) {
        (_, SymptomKind::Logged) => s.text.clone(),
        (Some(end), _) => format!("{} (until {})", s.text, clock(end)),
        _ if is_current => format!("{} (since {})", s.text, clock(s.since)),
        (_, SymptomKind::Alert) => format!("{} (still firing)", s.text),
        _ => format!("{} (when last measured)", s.text),
    };
    let mut lines = Vec::from_iter(symptoms.iter().take(MAX_SYMPTOMS).map(describe));
    let more = symptoms.len() - lines.len();
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

pub(super) fn cause(analysis: &Analysis, withdrawal: Option<&str>) -> Vec<String> {
    let cause = analysis.cause.as_deref();
    let error = analysis
        .changes
        .first()
        .and_then(|c| analysis.evidence_of(c));
    let error = error.filter(|error| !cause.is_some_and(|cause| quotes(cause, error)));
    let holders = analysis
        .holders
        .iter()
        .take(MAX_HOLDERS)
        .map(String::as_str);
    let lines = [withdrawal, cause, error]
        .into_iter()
        .flatten()
        .chain(holders);
    lines.map(str::to_owned).collect()
}

/// Returns what traces and the largest consumer add to the cause.
pub(super) fn clues(incident: &Incident) -> Vec<String> {
    let is_unexplained = incident.cause.is_none() && incident.holders.is_empty();
    let is_at_limit = incident
        .symptoms
        .iter()
        .any(|s| s.kind == SymptomKind::Limit);
    let consumer = incident
        .top_consumers
        .first()
        .filter(|_| is_unexplained && is_at_limit);
    let traces = incident.traces.iter().map(ToString::to_string);
    traces
        .chain(consumer.map(|c| format!("largest consumer: {}", c.text)))
        .collect()
}

pub(super) fn changes(analysis: &Analysis) -> Vec<String> {
    // An upgrade explains the files that it has brought, and Hale's own restore must never be hidden.
    let is_essential = |change: &crate::Change| {
        change.rejected_at.is_some() || change.is_upgrade() && change.evidence.is_some()
    };
    let listed = analysis.changes.iter().enumerate();
    let listed = listed.filter(|(n, change)| *n < MAX_CHANGES || is_essential(change));
    let mut lines = Vec::from_iter(listed.map(|(_, change)| change.headline()));
    let more = (analysis.changes.len() - lines.len()).saturating_add(analysis.changes_omitted);
    lines.extend((more > 0).then(|| format!("{more} more in `hale changes`")));
    lines
}

pub(super) fn peers(analysis: &Analysis) -> Vec<String> {
    let (listed, rest) = analysis
        .peers
        .split_at(analysis.peers.len().min(MAX_CHANGES));
    let mut lines = Vec::from_iter(listed.iter().map(|found| found.summary.clone()));
    let rest = Vec::from_iter(rest.iter().map(|found| found.subject.as_str()));
    lines.extend((!rest.is_empty()).then(|| format!("also different: {}", rest.join(", "))));
    lines
}

/// Returns the command that shows the log of a failing unit, if its name needs no quotes.
pub(super) fn unit_log(incident: &Incident) -> Option<NextStep> {
    let unit = incident
        .events
        .iter()
        .find_map(|e| e.fields.get("unit")?.as_str())?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:@".contains(c);
    let effect = format!("on {}, shows its log", incident.host);
    unit.chars()
        .all(is_plain)
        .then(|| NextStep::new(format!("journalctl -n 50 -u {unit}"), effect))
}
