//! This host's incidents, their executions and their approvals.

use super::{NodeState, timed_out, views};
use crate::pipeline::CALL_TIMEOUT;
use crate::pipeline::cache::CachedOutcome;
use hale_api::{
    Consistency, ExecutionView, IncidentQuery, IncidentRow, IncidentView, Problem, Why,
};
use hale_model::{Decision, Incident, IncidentId, Outcome, OutcomeStatus};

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
                    .map(|a| crate::cluster::acting::approval_view(l, a))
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
            outcome: self.outcome(&id),
            entry: cached.map(|e| e.entry),
            recorded: None,
        })
    }

    pub(crate) async fn why(&self, id: IncidentId) -> Result<Why, Problem> {
        let (incident, decisions) = self.incident_with_decisions(&id).await?;
        let cached: Option<CachedOutcome> = self.cache.outcome(&id);
        Ok(Why {
            incident: self.row(&incident, decisions.last()),
            decision: decisions.last().cloned(),
            story: self.feed.of_incident(&id),
            outcome: self.outcome(&id),
            entry: cached.map(|e| e.entry),
        })
    }

    pub(crate) async fn executions(&self) -> Result<Vec<ExecutionView>, Problem> {
        views::executions(self)
            .await
            .ok_or_else(|| timed_out("executor"))
    }

    pub(crate) async fn local_incidents(&self) -> Result<Vec<Incident>, Problem> {
        let list = self
            .slots
            .decision
            .call(CALL_TIMEOUT, hale_decision::actor::Message::ListIncidents)
            .await;
        let mut list = list.ok_or_else(|| timed_out("decision actor"))?;
        list.extend(self.fleet_watch.incidents());
        list.sort_by(|a, b| b.id.cmp(&a.id));
        Ok(list)
    }

    pub(crate) async fn incident_with_decisions(
        &self,
        id: &IncidentId,
    ) -> Result<(Incident, Vec<Decision>), Problem> {
        if let Some((incident, _)) = self.fleet_watch.incident(id) {
            return Ok((incident, vec![]));
        }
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
        let status = self.outcome(&incident.id).map(|outcome| outcome.status);
        // A run is skipped as soon as the checks pass, which the fault may still outlast.
        let is_premature =
            status == Some(OutcomeStatus::SelfResolved) && incident.resolved_at.is_none();
        IncidentRow::of(incident, decision, status.filter(|_| !is_premature))
    }

    fn outcome(&self, id: &IncidentId) -> Option<Outcome> {
        let recorded = self.cache.outcome(id).map(|cached| cached.outcome);
        recorded.or_else(|| Some(self.fleet_watch.incident(id)?.1))
    }
}
