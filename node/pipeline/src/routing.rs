//! Passes each actor's output to the next actor, the timeline and the notifier.

use super::Context;
use super::timeline::{self, Subject};
use hale_audit::actor::Recorded;
use hale_baseline::SeriesFilter;
use hale_decision::actor::{Decided, Message};
use hale_decision::incident::Change;
use hale_decision::schedule::{Event as Scheduled, Outcome};
use hale_executor::actor as executor;
use hale_executor::journal::Finished;
use hale_executor::run::Progress;
use hale_model::decision::StepResult;
use hale_model::ledger::EntryRef;
use hale_model::{
    Batch, Decision, Event, EventKind, EventSource, Gate, Incident, IncidentId, Level, Observed,
    OutcomeStatus, StepStatus, Timestamp,
};
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

/// How long an actor waits for the next one to accept its output.
const HANDOFF_TIMEOUT: Duration = Duration::from_secs(30);
/// Covers the checks of an approval request and the observation of a slow service's clients.
const ASSESSMENT_TIMEOUT: Duration = Duration::from_secs(75);
/// Maximum number of series cached for `/metrics`.
const MAX_CACHED_SERIES: usize = 10_000;

impl Context {
    pub(super) async fn on_batch(self: Arc<Self>, mut batch: Batch) {
        batch.events.extend(self.fork_event(batch.at));
        batch
            .events
            .append(&mut hale_model::sync::lock(&self.known_good.findings));
        let (consensus, node) = (&self.deps.consensus, self.deps.key.node_id());
        consensus.read_stale(|ledger| self.inbox.deliver(ledger, &node, &mut batch));
        self.take_outside_reports(&mut batch);
        self.known_good.mask(&mut batch.events).await;
        self.deps.cache.store_samples(&batch, MAX_CACHED_SERIES);
        self.map.observe(&batch.samples);
        self.senders.observe(batch.at, &batch.samples);
        self.known_good.retract_unused(&batch.events);
        let observe = |reply| hale_baseline::actor::Message::Observe(Box::new(batch), reply);
        let accepted = self.slots.baseline.call(HANDOFF_TIMEOUT, observe).await;
        if accepted.is_none() {
            tracing::warn!("the baseline actor did not accept a collection cycle");
        }
    }

    /// Returns the event that opens a critical incident, and keeps it open, while this node has
    /// evidence that the audit log has forked.
    fn fork_event(&self, at: Timestamp) -> Option<Event> {
        let conflict = self.deps.consensus.checkpoint_conflict()?;
        let summary =
            "security incident: the audit log was tampered with, its checkpoints disagree";
        Some(Event {
            at,
            source: EventSource::Sensor,
            kind: EventKind::AuditLogForked,
            fields: Default::default(),
            service: None,
            level: Level::Critical,
            template: summary.into(),
            message: format!(
                "{summary} ({}; evidence in {})",
                conflict.what,
                conflict.file.display()
            ),
            count: 1,
            origin: "audit log".into(),
        })
    }

    pub(super) async fn on_observed(self: Arc<Self>, observed: Observed) {
        let observe = |reply| Message::Observe(Box::new(observed), reply);
        let accepted = self.slots.decision.call(HANDOFF_TIMEOUT, observe).await;
        if accepted.is_none() {
            tracing::warn!("the decision actor did not accept a collection cycle");
        }
    }

    pub(super) async fn on_incident_change(self: Arc<Self>, change: Change) {
        self.paging.on_change(&change);
        self.note_watched(change.incident());
        let series = |i: &Incident| {
            i.anomalies
                .iter()
                .map(|a| a.reading.series.clone())
                .collect()
        };
        let (incident, series) = match &change {
            Change::Opened(i) | Change::Updated(i) => (i, Some(series(i))),
            Change::Closed(i, _) | Change::Resolved(i) => (i, None),
        };
        if self.deps.history.observe(incident) && !matches!(change, Change::Closed(..)) {
            self.note_resolution(incident.clone());
        }
        (self.slots.baseline).send(hale_baseline::actor::Message::Outage(outage(&change)));
        if let Change::Opened(_) = &change {
            let checks = incident
                .service
                .as_ref()
                .and_then(|s| self.report(s).checks);
            let passed_at = checks.and_then(|checks| checks.failing_at.and(checks.passed_at));
            self.deps.history.detected(incident, passed_at);
            let is_planned = self.is_in_maintenance(incident.service.as_ref());
            self.deps
                .history
                .change(&incident.id, |summary| summary.harm.is_planned = is_planned);
            if let Some(service) = &incident.service {
                self.relapses.opened(service, now());
            }
        }
        let follow = hale_telemetry::Message::Follow(incident.id.clone(), series);
        self.slots.telemetry.send(follow);
        match change {
            Change::Opened(incident) => {
                tracing::info!(incident = %incident.id, severity = incident.severity.as_str(), "{}", incident.title);
                self.publish(timeline::detected(&incident));
            }
            Change::Updated(_) => {}
            Change::Closed(incident, doubt) => {
                self.on_closed(&incident, &doubt);
                // No one should approve the start of a service that is gone.
                if doubt == hale_decision::incident::Doubt::Retired {
                    let ended = executor::Message::IncidentResolved(incident.id);
                    self.slots.executor.send(ended);
                }
            }
            Change::Resolved(incident) => {
                tracing::info!(incident = %incident.id, "incident resolved");
                self.publish(timeline::resolved(&incident));
                self.exclude_from_baselines(&incident, incident.opened_at, incident.updated_at);
                let mut evidence = self.shadow.resolved(&incident.id);
                evidence.extend(self.resolving.resolved(&incident.id, now()));
                self.report_evidence(evidence);
                self.slots
                    .executor
                    .send(executor::Message::IncidentResolved(incident.id));
            }
        }
    }

    /// Excludes the period of an incident from the baselines of its anomalous series.
    fn exclude_from_baselines(&self, incident: &Incident, from: Timestamp, until: Timestamp) {
        for filter in excluded_series(incident) {
            self.exclude(filter, from, until);
        }
    }

    pub(super) fn exclude(&self, filter: SeriesFilter, from: Timestamp, until: Timestamp) {
        let message = hale_baseline::actor::Message::Exclude {
            filter,
            from,
            until,
            reply: None,
        };
        self.slots.baseline.send(message);
    }

    /// Returns the objections of a plan's checks and guards. After a timeout there are none, because
    /// the executor asks again before a run or a request.
    pub(super) async fn assess(self: Arc<Self>, plan: (Incident, Decision)) -> Vec<Gate> {
        let (incident, mut decision) = plan;
        let lowered = self.lowered_level(&incident, &decision, &*self.changed_at.lock().await);
        if let Some(gate) = lowered.clone() {
            decision.object(gate);
        }

        let question = |reply| {
            executor::Message::Assess(Box::new(executor::Question {
                incident,
                decision,
                reply,
            }))
        };
        let answer = self.slots.executor.call(ASSESSMENT_TIMEOUT, question).await;
        lowered
            .into_iter()
            .chain(answer.unwrap_or_default())
            .collect()
    }

    pub(super) async fn on_decided(self: Arc<Self>, decided: Decided) {
        if decided.decision.is_held() {
            return self.report_held(&decided);
        }
        let Decided {
            mut incident,
            mut decision,
        } = decided;
        self.deps.history.note_cause(&incident);
        self.note_evidence(&incident, true);
        self.end_relapsed_standing(&incident, &decision);
        self.known_good.peers.annotate(&mut incident);

        // The lock keeps a reload from reaching the executor between this test and the decision.
        let changed_at = self.changed_at.lock().await;
        if let Some(gate) = self.lowered_level(&incident, &decision, &changed_at) {
            decision.object(gate);
        }
        if let Some(relapse) = incident
            .service
            .as_ref()
            .and_then(|s| self.relapses.decided(s))
        {
            decision.rationale = format!("{} {relapse}", decision.rationale);
        }
        self.page_decision(&decision);
        for event in timeline::decided(&incident, &decision) {
            self.publish(event);
        }
        tracing::info!(
            incident = %incident.id,
            route = decision.route.as_str(),
            confidence = decision.confidence.total,
            "{}", decision.rationale
        );
        let checks = incident
            .service
            .as_ref()
            .and_then(|s| self.report(s).checks);
        if checks.is_some_and(|c| c.failing_at.is_some()) {
            self.resolving.forget_fix(&incident.id);
        }
        self.track_shadow(&incident, &decision);
        self.open_note(&incident, &decision);
        let decided =
            |reply| executor::Message::Decided(Box::new(incident), Box::new(decision), reply);
        let accepted = self.slots.executor.call(HANDOFF_TIMEOUT, decided).await;
        if accepted.is_none() {
            tracing::error!("the executor did not accept a decision");
        }
    }

    pub(super) fn schedule(&self, event: Scheduled) {
        self.slots.decision.send(Message::Event(event));
    }

    pub(super) async fn on_started(self: Arc<Self>, id: IncidentId) {
        self.schedule(Scheduled::RunStarted(id));
    }

    pub(super) async fn on_progress(self: Arc<Self>, progress: Progress) {
        let mut detail = progress.detail;
        if let Some(execution) = progress.execution {
            self.shadow
                .run_started(&progress.incident, progress.service.as_ref());
            if let Some(map) = detail.as_object_mut() {
                map.insert("execution".into(), serde_json::json!(execution));
            }
        }
        let subject = Subject {
            incident: Some(progress.incident),
            host: progress.host,
            service: progress.service,
        };
        self.publish(subject.event(progress.at, progress.stage, progress.text, detail));
    }

    pub(super) async fn on_finished(self: Arc<Self>, mut finished: Finished) -> Result<(), String> {
        self.leave_queue(finished.report.plan.as_ref());
        self.excuse_late_approval(&mut finished).await;
        self.known_good
            .peers
            .annotate(&mut finished.report.incident);
        self.known_good.mask_output(&mut finished).await;
        self.known_good.note_restore(&finished.report).await;
        self.page_outcome(&finished.report).await;
        let evidence = self.evidence_from(&finished.report).await;
        let id = finished.report.incident.id.clone();
        if finished.report.outcome.status == OutcomeStatus::Success {
            self.safety.end_outage(&id);
        }
        self.report_changes(&finished);
        self.report_attention(&finished.report);
        self.schedule(Scheduled::Ended(id, outcome(&finished)));
        // The executor forgets the report once this returns.
        self.paging.save().await;
        let report = self.downgrade_for_old_nodes(finished.report);
        let record = |reply| hale_audit::actor::Message::Record(Box::new(report), reply);
        match self.slots.audit.call(HANDOFF_TIMEOUT, record).await {
            Some(Ok(())) => {
                self.report_evidence(evidence);
                Ok(())
            }
            Some(Err(e)) => Err(e.to_string()),
            None => Err("the audit actor did not respond".into()),
        }
    }

    pub(super) async fn on_recorded(self: Arc<Self>, recorded: Recorded) {
        let Recorded { record, entry } = recorded;
        if let Some(entry) = &entry {
            self.deps
                .cache
                .store_outcome(&record, EntryRef::clone(entry));
            self.publish(timeline::recorded(&record, entry, &self.deps.host));
        }
        tracing::info!(
            incident = %record.incident_id,
            outcome = record.outcome.status.as_str(),
            "{}", record.outcome.reason
        );
    }
}

/// Returns the state of an incident's outage after a change.
pub(super) fn outage(change: &Change) -> hale_baseline::Outage {
    let has_ended = matches!(change, Change::Closed(..) | Change::Resolved(_));
    hale_baseline::Outage::of(change.incident(), has_ended)
}

/// Returns the series that must not learn from the period of a resolved incident.
pub(super) fn excluded_series(incident: &Incident) -> impl Iterator<Item = SeriesFilter> {
    // A daily job must still teach the scale of bursts.
    let anomalies = incident.anomalies.iter().filter(|a| !a.is_only_burst());
    anomalies.map(|a| SeriesFilter {
        series: Some(a.reading.series.metric.clone()),
        service: a.reading.service.as_ref().map(ToString::to_string),
    })
}

/// Returns what a report means for the next decision.
fn outcome(finished: &Finished) -> Outcome {
    let report = &finished.report;
    match report.outcome.status {
        _ if report.continues_as_approval() => Outcome::NeedsApproval,
        OutcomeStatus::SelfResolved => Outcome::Skipped,
        _ if is_unused_proposal(finished) => Outcome::Unrelated,
        OutcomeStatus::Denied => Outcome::Denied,
        OutcomeStatus::Success => Outcome::Succeeded,
        OutcomeStatus::Aborted => Outcome::Declined,
        _ if report.outcome.is_progress() => Outcome::Progressed,
        _ if report.outcome.verdict == Some(StepResult::Ineffective) => Outcome::Ineffective,
        OutcomeStatus::Failed | OutcomeStatus::RolledBack => Outcome::Ineffective,
        OutcomeStatus::Escalated if ran_without_effect(finished) => Outcome::Ineffective,
        OutcomeStatus::Escalated if report.execution_log.is_empty() => {
            Outcome::GaveUp(report.plan.as_ref().map(|plan| plan.playbook.clone()))
        }
        _ => Outcome::Abandoned,
    }
}

/// Returns whether the service did not start or the verification failed, with nothing to roll back.
fn ran_without_effect(finished: &Finished) -> bool {
    let report = &finished.report;
    let did_not_start = report.execution_log.last().is_some_and(|line| {
        matches!(line.status, StepStatus::Failed | StepStatus::TimedOut)
            && ["service", "systemd_unit"].contains(&line.kind.as_str())
    });
    let has_failed =
        !report.verification_log.is_empty() || did_not_start && !finished.has_left_changes;
    has_failed && report.rollback_log.is_empty()
}

fn is_unused_proposal(finished: &Finished) -> bool {
    let report = &finished.report;
    report.fence.is_none() && report.plan.as_ref().is_some_and(|p| p.proposed.is_some())
}
