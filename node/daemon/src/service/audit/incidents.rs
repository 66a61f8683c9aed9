//! Reconstructs incidents from the audit log, for hosts that cannot report their own.

use super::NodeState;
use hale_api::{
    IncidentQuery, IncidentRow, IncidentView, Incidents, Problem, RecordedDetails, Reply,
};
use hale_audit::AuditError;
use hale_audit::archive::History;
use hale_audit::log::{Filter, Order, Segments};
use hale_model::chain::Entry;
use hale_model::execution::Plan;
use hale_model::human::number;
use hale_model::ledger::{EntryKind, EntryRef};
use hale_model::record::Record;
use hale_model::{
    Digest, HostName, Incident, IncidentId, IncidentState, OutcomeStatus, Severity, Timestamp,
};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of entries that one query reads, newest first.
const MAX_ENTRIES: usize = 5000;
const KINDS: [EntryKind; 3] = [EntryKind::Record, EntryKind::Intent, EntryKind::Approval];

impl NodeState {
    pub(crate) async fn recorded_incidents(
        self: &Arc<Self>,
        query: IncidentQuery,
    ) -> Reply<Incidents> {
        self.read_log(move |_, log, history| {
            let filter = Filter {
                from: query.since,
                host: query.host.clone(),
                kinds: KINDS.into(),
                ..Filter::default()
            };
            let wanted = |view: &IncidentView| has_signals(view) && query.wants(&view.incident);
            let views = newest(log, history, &filter, query.limit, wanted)?;
            let mut incidents: Vec<_> = views.iter().map(recorded_row).collect();
            incidents.sort_by_key(|row| std::cmp::Reverse(row.opened_at));
            Ok(Incidents {
                incidents,
                silent: Vec::new(),
                from_audit_log: query.host.into_iter().collect(),
            })
        })
        .await
    }

    pub(crate) async fn recorded_incident(self: &Arc<Self>, id: IncidentId) -> Reply<IncidentView> {
        let unknown = Problem::not_found("incident", &id, "hale incidents --state all");
        let filter = Filter {
            incident: Some(id),
            kinds: KINDS.into(),
            ..Filter::default()
        };
        let found =
            self.read_log(move |_, log, history| newest(log, history, &filter, 1, |_| true));
        let mut view = found.await?.pop().ok_or(unknown)?;
        view.briefing = Some(hale_api::explain::briefing(&view, &[]));
        Ok(view)
    }
}

/// Summarizes an incident that was read from the audit log.
pub(in crate::service) fn recorded_row(view: &IncidentView) -> IncidentRow {
    let playbook = view.recorded.as_ref().and_then(|r| r.playbook.as_ref());
    IncidentRow {
        playbook: playbook.and_then(|name| name.parse().ok()),
        from_audit_log: true,
        ..IncidentRow::of(
            &view.incident,
            None,
            view.outcome.as_ref().map(|o| o.status),
        )
    }
}

/// Returns false for a manual run without an incident, which is recorded under one without signals.
fn has_signals(view: &IncidentView) -> bool {
    view.outcome.is_none() || view.recorded.iter().any(|r| !r.evidence.is_empty())
}

/// Returns the last recorded state of up to `limit` wanted incidents.
fn newest(
    log: &Segments,
    history: &mut History<'_>,
    filter: &Filter,
    limit: usize,
    is_wanted: impl Fn(&IncidentView) -> bool,
) -> Result<Vec<IncidentView>, AuditError> {
    let mut found: BTreeMap<IncidentId, IncidentView> = BTreeMap::new();
    let mut wanted = 0;
    for index in log.search(filter, 0..log.len(), Order::NewestFirst, MAX_ENTRIES)? {
        let entry = match history.get(index) {
            // An archive that is down must not hide the entries that are still local.
            Err(_) if index < log.pruned() && !found.is_empty() => break,
            entry => entry?,
        };
        let Some(view) = from_record(&entry).or_else(|| from_plan(&entry)) else {
            continue;
        };
        match found.get_mut(&view.incident.id) {
            // A newer plan has no description of the incident, and an older record has.
            Some(newer) if newer.outcome.is_none() && view.outcome.is_some() => {
                wanted -= usize::from(is_wanted(newer));
                *newer = reopened(view, newer);
                wanted += usize::from(is_wanted(newer));
            }
            Some(_) => {}
            None if wanted == limit => break,
            None => {
                wanted += usize::from(is_wanted(&view));
                found.insert(view.incident.id.clone(), view);
            }
        }
    }
    Ok(found.into_values().filter(is_wanted).take(limit).collect())
}

/// Returns a record's view of an incident for which a later plan shows that it was still open.
fn reopened(mut record: IncidentView, plan: &IncidentView) -> IncidentView {
    record.incident.state = IncidentState::Open;
    record.incident.resolved_at = None;
    record.incident.updated_at = plan.incident.updated_at;
    record
}

fn from_record(entry: &Entry) -> Option<IncidentView> {
    let record: Record = serde_json::from_slice(&entry.body).ok()?;
    let mut context = record.incident_context;
    let host = context.host.parse().ok()?;
    let is_resolved = matches!(
        record.outcome.status,
        OutcomeStatus::Success | OutcomeStatus::SelfResolved
    );
    let worst = context.anomalies.iter().map(|a| a.severity).max();
    let anomalies = context.anomalies.iter();
    let anomalies = anomalies.map(|a| {
        format!(
            "{} was {}, normally {}",
            a.metric,
            number(a.value),
            number(a.baseline_mean)
        )
    });
    let evidence = anomalies
        .chain(context.events)
        .chain(context.top_consumers)
        .chain(context.analysis.holders);
    let details = RecordedDetails {
        evidence: evidence.collect(),
        playbook: record.decision.playbook_selected,
        rationale: Some(record.decision.decision_rationale),
    };
    let mut view = bare(
        entry,
        record.incident_id,
        host,
        record.timestamp_start,
        details,
    );
    view.incident = Incident {
        environment: context.environment,
        service: context.tags.remove("service").and_then(|s| s.parse().ok()),
        tags: context.tags,
        updated_at: record.timestamp_end,
        resolved_at: is_resolved.then_some(record.timestamp_end),
        state: match is_resolved {
            true => IncidentState::Resolved,
            false => IncidentState::Open,
        },
        severity: context.severity.or(worst).unwrap_or(Severity::Warning),
        urgency: context.urgency.unwrap_or_default(),
        title: context.title,
        traces: context.traces,
        cause: context.analysis.cause,
        changes: context.analysis.changes,
        peers: context.analysis.peers,
        recurrence_30d: context.recurrence_30d,
        ..view.incident
    };
    view.outcome = Some(record.outcome);
    Some(view)
}

/// Reads an intent or an approval request, which is all that a host leaves if it dies during a run
/// or while it waits for approval.
fn from_plan(entry: &Entry) -> Option<IncidentView> {
    #[derive(Deserialize)]
    struct Planned {
        at: Timestamp,
        plan: Plan,
        rationale: Option<String>,
    }
    let Planned {
        at,
        plan,
        rationale,
    } = serde_json::from_slice(&entry.body).ok()?;
    let details = RecordedDetails {
        evidence: Vec::new(),
        playbook: Some(plan.playbook.to_string()),
        rationale,
    };
    let mut view = bare(entry, plan.incident, plan.host, at, details);
    view.incident.service = plan.service;
    view.incident.title = match entry.kind {
        EntryKind::Intent => format!("{} started; the host recorded no outcome", plan.playbook),
        _ => format!(
            "approval was requested for {}; the host recorded no outcome",
            plan.playbook
        ),
    };
    Some(view)
}

fn bare(
    entry: &Entry,
    id: IncidentId,
    host: HostName,
    at: Timestamp,
    details: RecordedDetails,
) -> IncidentView {
    IncidentView {
        briefing: None,
        resolution: None,
        incident: Incident {
            id,
            host,
            environment: String::new(),
            service: None,
            tags: BTreeMap::new(),
            opened_at: at,
            updated_at: at,
            resolved_at: None,
            state: IncidentState::Open,
            severity: Severity::Warning,
            title: String::new(),
            anomalies: Vec::new(),
            events: Vec::new(),
            traces: None,
            cause: None,
            changes: vec![],
            holders: vec![],
            peers: vec![],
            symptoms: vec![],
            root: None,
            dependency_recovered_at: None,
            cause_kind: None,
            urgency: hale_model::Urgency::None,
            top_consumers: Vec::new(),
            signature: Digest::ZERO,
            recurrence_30d: 0,
            earlier_fix: None,
            circumstances: Default::default(),
        },
        decision: None,
        execution: None,
        approval: None,
        outcome: None,
        entry: Some(EntryRef::from(entry)),
        recorded: Some(details),
    }
}
