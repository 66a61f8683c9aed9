//! Views of the whole cluster. They work without a quorum, and read the audit log for hosts that
//! do not respond.

use super::NodeState;
use hale_api::{
    ClusterSummary, Code, Consistency, IncidentFilter, IncidentQuery, IncidentView, Incidents,
    Problem, Reply, Status, UnhealthyHost, Why,
};
use hale_cluster::remote::Request;
use hale_consensus::Ledger;
use hale_model::{Analysis, HostName, IncidentId};
use hale_support::now;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// How long the summary waits for a quorum, unless a majority of the voters responds.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of hosts whose history one request reads from the audit log.
const MAX_HISTORIES: usize = 16;
/// Timeout for reading those histories.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for finding an incident's host in the audit log.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The audit log omits recoveries that no run caused, so an older incident is not listed as open.
const MAX_OPEN_AGE: Duration = Duration::from_secs(86_400);

impl NodeState {
    pub(crate) async fn cluster_summary(&self) -> Reply<ClusterSummary> {
        let (own, (mut statuses, silent), confirmed) = tokio::join!(
            self.status(Consistency::Stale),
            self.fan_out::<Status>(Request::get("/v1/status?consistency=stale")),
            timeout(QUORUM_TIMEOUT, self.consensus.read(|_| ())),
        );
        let own = own?;
        let voters = own.ledger.voters.clone();
        let mut summary = ClusterSummary {
            hosts: own.ledger.members_known,
            responding: statuses.len() as u64 + 1,
            silent,
            quorum: matches!(confirmed, Ok(Ok(()))),
            voters: voters.len() as u64,
            ..ClusterSummary::default()
        };
        statuses.push((self.host.clone(), own));
        statuses.sort_by(|a, b| a.0.cmp(&b.0));
        // Every node has the incidents in the ledger. They count once, and not against each host.
        let shared = self.fleet_watch.shared_problems();
        summary.incidents_open = shared.len() as u64;
        for (host, mut status) in statuses {
            let repeated = status.problems.extract_if(.., |line| shared.contains(line));
            status.incidents_open = status
                .incidents_open
                .saturating_sub(repeated.count() as u64);
            summary.voters_responding += u64::from(voters.contains(&status.node));
            summary.incidents_open = summary.incidents_open.saturating_add(status.incidents_open);
            summary.deviations_open =
                (summary.deviations_open).saturating_add(status.deviations_open);
            summary.executions_running =
                (summary.executions_running).saturating_add(status.executions_running);
            if !status.ready || !status.problems.is_empty() {
                let problems = status.problems;
                summary.unhealthy.push(UnhealthyHost { host, problems });
            }
        }
        if !summary.quorum && summary.voters_responding * 2 > summary.voters {
            // An election may be in progress.
            summary.quorum = self.consensus.read(|_| ()).await.is_ok();
        }
        Ok(summary)
    }

    pub(crate) async fn all_incidents(self: &Arc<Self>, query: IncidentQuery) -> Reply<Incidents> {
        // Older nodes reject these filters. Rows are newest first, so filtering here loses none.
        let portable = IncidentQuery {
            host: None,
            since: None,
            ..query.clone()
        };
        let request = Request::get(format!("/v1/incidents?{}", portable.to_query_string()));
        let is_selected = |host: &HostName| query.host.as_ref().is_none_or(|h| h == host);
        let (own, (responses, silent)) = tokio::join!(
            self.incidents(query.clone()),
            self.query_hosts::<Incidents>(request, is_selected)
        );
        let mut all = Incidents {
            incidents: own?,
            silent,
            from_audit_log: Vec::new(),
        };
        let remote = responses.into_iter().flat_map(|(_, body)| body.incidents);
        all.incidents
            .extend(remote.filter(|row| query.wants_row(row)));
        let absent = match &query.host {
            Some(host) if self.node_of(host).is_err() => self.former_member(host, &query).await?,
            _ => all.silent.clone(),
        };
        self.add_histories(&mut all, absent, &query).await;
        let mut seen = BTreeSet::new();
        all.incidents.retain(|row| seen.insert(row.id.clone()));
        all.incidents
            .sort_by_key(|row| std::cmp::Reverse(row.opened_at));
        all.incidents.truncate(query.limit);
        Ok(all)
    }

    /// Returns a host that is not a member, if the audit log has an incident of it.
    async fn former_member(
        self: &Arc<Self>,
        host: &HostName,
        query: &IncidentQuery,
    ) -> Reply<Vec<HostName>> {
        let any = IncidentQuery {
            state: IncidentFilter::All,
            service: None,
            since: None,
            limit: 1,
            ..query.clone()
        };
        match self.history(any).await?.incidents.is_empty() {
            true => Err(Problem::not_found("host", host, "hale members")),
            false => Ok(vec![host.clone()]),
        }
    }

    async fn add_histories(
        self: &Arc<Self>,
        all: &mut Incidents,
        hosts: Vec<HostName>,
        query: &IncidentQuery,
    ) {
        let deadline = Instant::now() + HISTORY_TIMEOUT;
        let recent = (query.state == IncidentFilter::Open).then(|| now().minus(MAX_OPEN_AGE));
        for host in hosts.into_iter().take(MAX_HISTORIES) {
            let query = IncidentQuery {
                host: Some(host.clone()),
                since: query.since.or(recent),
                ..query.clone()
            };
            match timeout_at(deadline, self.history(query)).await {
                Ok(Ok(history)) => {
                    all.incidents.extend(history.incidents);
                    all.from_audit_log.push(host);
                }
                Ok(Err(error)) => tracing::warn!(%host, %error, "failed to read a host's history"),
                Err(_) => return,
            }
        }
    }

    /// Lists recorded incidents from this node's audit log, or else from the Raft group's.
    async fn history(self: &Arc<Self>, query: IncidentQuery) -> Reply<Incidents> {
        if self.has_audit_log() {
            return self.recorded_incidents(query).await;
        }
        let path = format!("/v1/audit/incidents?{}", query.to_query_string());
        self.get_from_group(path).await
    }

    /// Finds an incident of another host, or else its record.
    pub(super) async fn remote_incident(
        self: &Arc<Self>,
        id: IncidentId,
        consistency: Consistency,
        unknown: Problem,
    ) -> Reply<IncidentView> {
        let path = match consistency {
            Consistency::Stale => format!("/v1/incidents/{id}?consistency=stale"),
            Consistency::Linearizable => format!("/v1/incidents/{id}"),
        };
        let ((host, record), request) = (self.locate(&id).await, Request::get(path));
        match self.find_on_host(host.as_ref(), request, unknown).await {
            Err(error) => self.record_instead(id, record, error).await,
            found => found,
        }
    }

    /// Finds the explanation of another host's incident, or else its recorded outcome.
    pub(super) async fn remote_why(
        self: &Arc<Self>,
        id: IncidentId,
        unknown: Problem,
    ) -> Reply<Why> {
        let request = Request::get(format!("/v1/incidents/{id}/why"));
        let (host, record) = self.locate(&id).await;
        let view = match self.find_on_host(host.as_ref(), request, unknown).await {
            Err(error) => self.record_instead(id, record, error).await?,
            found => return found,
        };
        Ok(Why {
            briefing: Some(hale_api::explain::briefing(&view, &[])),
            incident: super::audit::recorded_row(&view),
            analysis: Analysis::of(&view.incident, None),
            decision: None,
            story: Vec::new(),
            outcome: view.outcome,
            entry: view.entry,
        })
    }

    /// Returns an incident's host, if it can be found without querying every host, and its record if
    /// that took a search of the audit log.
    async fn locate(self: &Arc<Self>, id: &IncidentId) -> (Option<HostName>, Option<IncidentView>) {
        let in_ledger = |ledger: &Ledger| {
            let requested = ledger.approvals().find(|a| a.incident == *id);
            let alerted = || {
                let members = ledger.outbox().alert_of(id)?.members();
                let member = members.iter().find(|m| m.incident.as_ref() == Some(id));
                member.map(|member| member.host.clone())
            };
            requested.map(|a| a.host.clone()).or_else(alerted)
        };
        let known = (self.fleet_cache.host_of(id)).or_else(|| self.consensus.read_stale(in_ledger));
        if known.is_some() {
            return (known, None);
        }
        let recorded = timeout(LOOKUP_TIMEOUT, self.record_of(id.clone())).await;
        let record = recorded.ok().and_then(Result::ok);
        (record.as_ref().map(|r| r.incident.host.clone()), record)
    }

    async fn record_of(self: &Arc<Self>, id: IncidentId) -> Reply<IncidentView> {
        if self.has_audit_log() {
            return self.recorded_incident(id).await;
        }
        let path = format!("/v1/audit/incidents/{id}");
        self.get_from_group(path).await
    }

    /// Returns an incident's record, or `error` if there is none.
    async fn record_instead(
        self: &Arc<Self>,
        id: IncidentId,
        found: Option<IncidentView>,
        error: Problem,
    ) -> Reply<IncidentView> {
        if let Some(record) = found {
            return Ok(record);
        }
        self.record_of(id).await.map_err(|cause| {
            if cause.code != Code::NotFound {
                tracing::warn!(%cause, "failed to search the audit log for an incident");
            }
            error
        })
    }
}
