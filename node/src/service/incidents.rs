//! This host's incidents, their executions and their approvals.

use super::{NodeState, timed_out, views};
use crate::pipeline::CALL_TIMEOUT;
use crate::pipeline::cache::CachedOutcome;
use crate::support::now;
use hale_api::{
    AnswerRequest, Consistency, ExecutionView, IncidentQuery, IncidentRow, IncidentView, Problem,
    Why,
};
use hale_model::ledger::{Approval, Command, EntryKind};
use hale_model::{ApprovalId, Decision, Incident, IncidentId, redact};
use serde_json::json;

impl NodeState {
    pub(crate) async fn incidents(
        &self,
        query: IncidentQuery,
    ) -> Result<Vec<IncidentRow>, Problem> {
        let mut rows = Vec::new();
        for incident in self.local_incidents().await? {
            if query.wants(&incident) && rows.len() < query.limit {
                let decisions = self
                    .incident_with_decisions(&incident.id)
                    .await
                    .map(|(_, d)| d)
                    .unwrap_or_default();
                rows.push(self.row(&incident, decisions.last()));
            }
        }
        Ok(rows)
    }

    pub(crate) async fn incident(
        &self,
        id: IncidentId,
        consistency: Consistency,
    ) -> Result<IncidentView, Problem> {
        let (incident, decisions) = self.incident_with_decisions(&id).await?;
        let approval = self
            .ledger(consistency, |l| {
                l.approvals()
                    .filter(|a| a.incident == id)
                    .last()
                    .map(Into::into)
            })
            .await?;
        let execution = self
            .executions()
            .await?
            .into_iter()
            .find(|e| e.incident == id);
        let cached = self.cache.outcome(&id);
        Ok(IncidentView {
            incident,
            decision: decisions.last().cloned(),
            execution,
            approval,
            outcome: cached.as_ref().map(|e| e.outcome.clone()),
            entry: cached.map(|e| e.entry),
            recorded: None,
        })
    }

    pub(crate) async fn why(&self, id: IncidentId) -> Result<Why, Problem> {
        let (incident, decisions) = self.incident_with_decisions(&id).await?;
        let events = self.feed.after(0, usize::MAX);
        let story = events
            .iter()
            .filter(|event| event.incident.as_ref() == Some(&id))
            .map(|event| (**event).clone());
        let cached: Option<CachedOutcome> = self.cache.outcome(&id);
        Ok(Why {
            incident: self.row(&incident, decisions.last()),
            decision: decisions.last().cloned(),
            story: story.collect(),
            outcome: cached.as_ref().map(|e| e.outcome.clone()),
            entry: cached.map(|e| e.entry),
        })
    }

    pub(crate) async fn executions(&self) -> Result<Vec<ExecutionView>, Problem> {
        views::executions(self)
            .await
            .ok_or_else(|| timed_out("executor"))
    }

    /// Approves or denies a pending approval request.
    pub(crate) async fn answer(
        &self,
        id: ApprovalId,
        approve: bool,
        request: AnswerRequest,
    ) -> Result<Approval, Problem> {
        let unknown =
            || Problem::not_found("approval", &id, "`hale approve` lists the pending requests");
        let found = self
            .ledger(Consistency::Linearizable, |l| l.approval(&id).cloned())
            .await?;
        let waiting = found.ok_or_else(unknown)?;
        let plan_digest = request.plan_digest.unwrap_or(waiting.plan_digest);
        let body = json!({
            "schema": "hale.approval-answer.v1",
            "approval": id,
            "incident_id": waiting.incident,
            "plan_digest": plan_digest,
            "approve": approve,
            "by": request.by,
            "reason": redact::text(&request.reason),
            "at": now(),
        });
        let entry = self.signed(EntryKind::Approval, &body)?;
        let command = Command::Answer {
            approval: id.clone(),
            plan_digest,
            approve,
            by: request.by,
            entry,
        };
        self.propose(command).await?;
        let found = self
            .ledger(Consistency::Linearizable, |l| l.approval(&id).cloned())
            .await?;
        found.ok_or_else(unknown)
    }

    pub(crate) async fn local_incidents(&self) -> Result<Vec<Incident>, Problem> {
        let list = self
            .slots
            .decision
            .call(CALL_TIMEOUT, hale_decision::actor::Message::ListIncidents)
            .await;
        list.ok_or_else(|| timed_out("decision actor"))
    }

    pub(crate) async fn incident_with_decisions(
        &self,
        id: &IncidentId,
    ) -> Result<(Incident, Vec<Decision>), Problem> {
        let key = id.clone();
        let found = self
            .slots
            .decision
            .call(CALL_TIMEOUT, |reply| {
                hale_decision::actor::Message::Why(key, reply)
            })
            .await;
        match found.ok_or_else(|| timed_out("decision actor"))? {
            Some(why) => Ok((why.incident, why.decisions)),
            None => Err(Problem::not_found(
                "incident",
                id,
                "hale incidents --state all",
            )),
        }
    }

    pub(crate) fn row(&self, incident: &Incident, decision: Option<&Decision>) -> IncidentRow {
        let cached = self.cache.outcome(&incident.id);
        IncidentRow::of(incident, decision, cached.map(|e| e.outcome.status))
    }
}
