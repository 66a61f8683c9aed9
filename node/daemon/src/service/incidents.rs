//! This host's incidents, their executions and their approvals.

use super::backend::NodeBackend;
use super::{NodeState, timed_out, views};
use async_trait::async_trait;
use hale_api::backend::IncidentBackend;
use hale_api::{
    AnswerRequest, ApprovalView, Code, Consistency, ExecutionView, Gathered, IncidentMatches,
    IncidentQuery, IncidentRow, IncidentSearch, IncidentView, Incidents, Problem, Progress, Reply,
    Why, explain,
};
use hale_cluster::acting;
use hale_cluster::remote::Request;
use hale_consensus::Ledger;
use hale_model::briefing::{Activity, Briefing};
use hale_model::ledger::ApprovalState;
use hale_model::{
    Analysis, ApprovalId, Decision, HostName, Incident, IncidentId, Outcome, OutcomeStatus,
};
use hale_pipeline::CALL_TIMEOUT;

#[async_trait]
impl IncidentBackend for NodeBackend {
    async fn incidents(&self, query: IncidentQuery) -> Reply<Incidents> {
        let fans_out = self.may_forward && query.consistency == Consistency::Linearizable;
        match fans_out {
            true => self.node.all_incidents(query).await,
            false => Ok(Incidents {
                incidents: self.node.incidents(query).await?,
                ..Incidents::default()
            }),
        }
    }

    async fn search_incidents(&self, search: IncidentSearch) -> Reply<IncidentMatches> {
        self.check_direct()?;
        Ok(self.node.cached_incidents(&search).await)
    }

    async fn incident(&self, id: IncidentId, consistency: Consistency) -> Reply<IncidentView> {
        match self.node.incident(id.clone(), consistency).await {
            Err(e) if e.code == Code::NotFound && self.may_forward => {
                self.node.remote_incident(id, consistency, e).await
            }
            result => result,
        }
    }

    async fn why(&self, id: IncidentId, _consistency: Consistency) -> Reply<Why> {
        match self.node.why(id.clone()).await {
            Err(e) if e.code == Code::NotFound && self.may_forward => {
                self.node.remote_why(id, e).await
            }
            result => result,
        }
    }

    async fn approvals(&self, consistency: Consistency) -> Reply<Vec<ApprovalView>> {
        let waiting = |l: &Ledger| {
            l.approvals()
                .filter(|a| a.state == ApprovalState::Waiting)
                .map(|a| acting::approval_view(l, a))
                .collect()
        };
        self.node.ledger(consistency, waiting).await
    }

    async fn answer(
        &self,
        id: ApprovalId,
        approve: bool,
        request: AnswerRequest,
    ) -> Reply<ApprovalView> {
        let (caller, plan) = (self.claiming(&request.by)?, request.plan_digest);
        acting::answer(
            &self.node.consensus,
            &self.node.key,
            &caller,
            id,
            acting::Choice::of(approve, request.always),
            plan,
            &request.reason,
        )
        .await
    }

    async fn progress(&self, host: HostName, id: IncidentId) -> Reply<Progress> {
        if let Some(node) = self.remote(&host)? {
            let path = format!("/v1/hosts/{host}/incidents/{id}/progress");
            return self.node.call_node(node, Request::get(path)).await;
        }
        let is_open = |state| matches!(state, ApprovalState::Waiting | ApprovalState::Approved);
        let has_request = |l: &Ledger| l.approvals().any(|a| a.incident == id && is_open(a.state));
        let has_request = self.node.consensus.read_stale(has_request);
        Ok(Progress {
            is_busy: has_request || !self.node.executions().await?.is_empty(),
            events: self.node.feed.of_incident(&id),
        })
    }

    async fn executions(&self, consistency: Consistency) -> Reply<Gathered<ExecutionView>> {
        let fans_out = self.may_forward && consistency == Consistency::Linearizable;
        match fans_out {
            true => self.node.all_executions().await,
            false => Ok(self.node.executions().await?.into()),
        }
    }
}

impl NodeState {
    pub(crate) async fn incidents(&self, query: IncidentQuery) -> Reply<Vec<IncidentRow>> {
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
    ) -> Reply<IncidentView> {
        let found = self.incident_with_decisions(&id).await?;
        self.incident_view(found, self.executions().await?, consistency)
            .await
    }

    async fn incident_view(
        &self,
        (incident, mut decisions): (Incident, Vec<Decision>),
        executions: Vec<ExecutionView>,
        consistency: Consistency,
    ) -> Reply<IncidentView> {
        let id = incident.id.clone();
        let approval = self
            .ledger(consistency, |l| {
                l.approvals()
                    .filter(|a| a.incident == id)
                    .last()
                    .map(|a| acting::approval_view(l, a))
            })
            .await?;
        let mut view = IncidentView {
            briefing: self.fleet_watch.briefing(&id),
            incident,
            decision: decisions.pop(),
            execution: executions.into_iter().find(|e| e.incident == id),
            approval,
            outcome: self.outcome(&id),
            entry: self.cache.outcome(&id).map(|cached| cached.entry),
            recorded: None,
            resolution: self.history.resolution(&id),
        };
        let has_lease = view.execution.iter().any(|run| run.fence.is_some());
        let is_blocked = !has_lease && self.consensus.metrics().leader.is_none();
        let activity = match explain::activity(&view, &self.feed.of_incident(&id)) {
            Activity::Running(_) | Activity::Requesting(_) if is_blocked => Activity::NoQuorum,
            activity => activity,
        };
        let act = view
            .approval
            .as_ref()
            .and_then(|a| a.review.reasons.withdrawal.as_deref());
        view.briefing.get_or_insert_with(|| {
            let mut briefing = Briefing::of(&view.incident, &activity);
            if view.execution.is_some() && !has_lease {
                briefing.mark_preparing(&activity);
            }
            if let Some(resolution) = &view.resolution {
                briefing = briefing
                    .with_resolution(resolution)
                    .with_commands(&id, resolution);
            }
            briefing.with_withdrawal(&view.incident, act)
        });
        Ok(view)
    }

    pub(crate) async fn why(&self, id: IncidentId) -> Reply<Why> {
        let found = self.incident_with_decisions(&id).await?;
        // The explanation needs neither a quorum nor the executor.
        let executions = self.executions().await.unwrap_or_default();
        let view = self
            .incident_view(found, executions, Consistency::Stale)
            .await?;
        Ok(Why {
            briefing: view.briefing,
            incident: self.row(&view.incident, view.decision.as_ref()),
            analysis: Analysis::of(&view.incident, view.decision.as_ref()),
            decision: view.decision,
            story: self.feed.of_incident(&id),
            outcome: view.outcome,
            entry: view.entry,
        })
    }

    pub(crate) async fn executions(&self) -> Reply<Vec<ExecutionView>> {
        views::executions(self)
            .await
            .ok_or_else(|| timed_out("executor"))
    }

    pub(crate) async fn local_incidents(&self) -> Reply<Vec<Incident>> {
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
    ) -> Reply<(Incident, Vec<Decision>)> {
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
            Some(mut why) => {
                self.known_good.peers.annotate(&mut why.incident);
                Ok((why.incident, why.decisions))
            }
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
        let alert =
            (self.consensus).read_stale(|l| Some(l.outbox().alert_of(&incident.id)?.id.clone()));
        IncidentRow {
            alert,
            ..IncidentRow::of(incident, decision, status.filter(|_| !is_premature))
        }
    }

    fn outcome(&self, id: &IncidentId) -> Option<Outcome> {
        let recorded = self.cache.outcome(id).map(|cached| cached.outcome);
        recorded.or_else(|| Some(self.fleet_watch.incident(id)?.1))
    }
}
