//! Implements the API's [`Backend`] by delegating to [`NodeState`].

use super::audit::Pieces;
use super::{NodeState, forward, manual_run, node_metrics, peer_baselines, timed_out};
use crate::cluster::remote::Request;
use crate::cluster::{acting, backup};
use crate::pipeline::CALL_TIMEOUT;
use crate::support::now;
use hale_api::ApprovalView;
use hale_api::{
    AnswerRequest, Backend, BaselineQuery, BudgetView, ByRequest, CheckpointView, CloseNoteRequest,
    Code, Consistency, CreateTokenRequest, EntryPage, EntryQuery, EntryView, ExcludeRequest,
    Excluded, ExecutionView, Feed, FindingView, FreezeRequest, FreezeState, Gathered, HostView,
    IncidentQuery, IncidentView, LeaderView, MemberName, MemberView, NewToken, PlaybookRow,
    PlaybookView, Problem, Readiness, RemoveRequest, Reply, ReportQuery, RunRequest, RunView,
    SetBudgetRequest, StartWindowRequest, StartedWindow, States, StatesRequest, StatsQuery, Status,
    TokenView, TransferRequest, TrustView, Verification, VotersView, WaitView, Why, filter_query,
};
use hale_api::{ClusterSummary, Fleet, IncidentMatches, IncidentSearch, Incidents};
use hale_audit::log::Filter;
use hale_consensus::Ledger;
use hale_model::access::Caller;
use hale_model::ledger::{ApprovalState, Lease, Note, SharedLease, Window};
use hale_model::port::Later;
use hale_model::stats::Stats;
use hale_model::{ApprovalId, HostName, IncidentId, PlaybookName, Reading, SeriesKey, ServiceName};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Number of backup chunks buffered for a slow client.
const BACKUP_QUEUE: usize = 4;

/// The API backend of this node.
#[derive(Clone)]
pub(crate) struct NodeBackend {
    pub(super) node: Arc<NodeState>,
    pub(super) may_forward: bool,
    /// The sender of the request, which every write has.
    pub(super) caller: Option<Caller>,
}

impl NodeBackend {
    /// Returns the backend for operators, which may forward requests to other nodes.
    pub(crate) fn forwarding(node: &Arc<NodeState>) -> Self {
        Self {
            node: Arc::clone(node),
            may_forward: true,
            caller: None,
        }
    }

    /// Returns the backend for other nodes, which never forwards.
    pub(crate) fn local(node: &Arc<NodeState>) -> Self {
        Self {
            node: Arc::clone(node),
            may_forward: false,
            caller: None,
        }
    }

    /// Runs a handler on behalf of the caller.
    pub(super) fn on_behalf<T, F>(
        &self,
        handler: impl FnOnce(Arc<NodeState>, Caller) -> F,
    ) -> Reply<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Problem>> + Send + 'static,
    {
        match self.caller.clone() {
            Some(caller) => boxed(&self.node, |n| handler(n, caller)),
            None => Box::pin(async { Err(Problem::forbidden("a write must name its caller")) }),
        }
    }

    /// Runs a handler that reads the audit log, or gets `path` from a node that has the log.
    fn with_audit_log<T, F>(
        &self,
        path: String,
        handler: impl FnOnce(Arc<NodeState>) -> F,
    ) -> Reply<T>
    where
        T: DeserializeOwned + Send + 'static,
        F: Future<Output = Result<T, Problem>> + Send + 'static,
    {
        match self.may_forward && !self.node.has_audit_log() {
            true => boxed(&self.node, |n| async move { n.get_from_group(path).await }),
            false => boxed(&self.node, handler),
        }
    }

    /// Like [`Self::with_audit_log`], for a response in pieces.
    fn download<F>(&self, path: String, handler: impl FnOnce(Arc<NodeState>) -> F) -> Reply<Pieces>
    where
        F: Future<Output = Result<Pieces, Problem>> + Send + 'static,
    {
        match self.may_forward && !self.node.has_audit_log() {
            true => boxed(&self.node, |n| async move {
                n.stream_from_group(Request::get(path)).await
            }),
            false => boxed(&self.node, handler),
        }
    }
}

/// Boxes a handler's future, giving it its own reference to the node.
fn boxed<T: Send + 'static, F>(
    node: &Arc<NodeState>,
    f: impl FnOnce(Arc<NodeState>) -> F,
) -> Reply<T>
where
    F: Future<Output = Result<T, Problem>> + Send + 'static,
{
    Box::pin(f(Arc::clone(node)))
}

/// Refuses a forwarded request that would make this node query every host.
fn check_direct(may_forward: bool) -> Result<(), Problem> {
    let why = "a cluster summary cannot be requested through another node";
    match may_forward {
        true => Ok(()),
        false => Err(Problem::refused(why, "send the request to a node's API")),
    }
}

impl Backend for NodeBackend {
    fn readiness(&self) -> Later<Readiness> {
        let readiness = self.node.readiness();
        Box::pin(async move { readiness })
    }

    fn status(&self, consistency: Consistency) -> Reply<Status> {
        boxed(&self.node, |n| async move { n.status(consistency).await })
    }

    fn hosts(&self, _consistency: Consistency) -> Reply<Vec<HostView>> {
        boxed(&self.node, |n| async move {
            let own = n.own_host().await;
            n.all_hosts(own).await
        })
    }

    fn host_status(&self, host: HostName) -> Reply<Status> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            let Some(node) = n.node_of(&host)? else {
                return n.status(Consistency::Stale).await;
            };
            n.check_forwarding(may_forward, &host)?;
            let request = Request::get("/v1/status?consistency=stale");
            n.call_node(node, request).await
        })
    }

    fn facts(&self, host: HostName, service: Option<ServiceName>) -> Reply<hale_api::FactsView> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            let Some(node) = n.node_of(&host)? else {
                return super::facts::read(&n, service).await;
            };
            n.check_forwarding(may_forward, &host)?;
            super::facts::read_remote(&n, node, service).await
        })
    }

    fn fleet(&self) -> Reply<Fleet> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            check_direct(may_forward)?;
            Ok(n.cached_fleet().await)
        })
    }

    fn search_incidents(&self, search: IncidentSearch) -> Reply<IncidentMatches> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            check_direct(may_forward)?;
            Ok(n.cached_incidents(&search).await)
        })
    }

    fn telemetry(&self, host: HostName) -> Reply<Value> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            if let Some(node) = n.node_of(&host)? {
                n.check_forwarding(may_forward, &host)?;
                let path = format!("/v1/hosts/{host}/telemetry");
                return n.call_node(node, Request::get(path)).await;
            }
            let snapshot = n
                .slots
                .telemetry
                .call(CALL_TIMEOUT, hale_telemetry::Message::Snapshot)
                .await;
            let mut snapshot = snapshot.ok_or_else(|| timed_out("telemetry actor"))?;
            hale_telemetry::snapshot::add_external(&mut snapshot, &n.cache.samples());
            Ok(snapshot)
        })
    }

    fn baselines(&self, host: HostName, query: BaselineQuery) -> Reply<Vec<Reading>> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            if let Some(node) = n.node_of(&host)? {
                n.check_forwarding(may_forward, &host)?;
                return n.remote_baselines(node, &host, &query).await;
            }
            n.baselines(query).await
        })
    }

    fn series(&self, host: HostName, series: SeriesKey) -> Reply<hale_api::SeriesView> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            if let Some(node) = n.node_of(&host)? {
                n.check_forwarding(may_forward, &host)?;
                let series = forward::percent_encode(&series.to_string());
                let path = format!("/v1/hosts/{host}/series/{series}");
                return n.call_node(node, Request::get(path)).await;
            }
            n.series(series).await
        })
    }

    fn states(&self, host: HostName, request: StatesRequest) -> Reply<States> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            if let Some(node) = n.node_of(&host)? {
                n.check_forwarding(may_forward, &host)?;
                let path = format!("/v1/hosts/{host}/baselines/states");
                return n.call_node(node, Request::post(path, &request)?).await;
            }
            peer_baselines::states(&n, request).await
        })
    }

    fn exclude(&self, host: HostName, request: ExcludeRequest) -> Reply<Excluded> {
        let may_forward = self.may_forward;
        self.on_behalf(move |n, caller| async move {
            if let Some(node) = n.node_of(&host)? {
                n.check_forwarding(may_forward, &host)?;
                let path = format!("/v1/hosts/{host}/baselines/exclude");
                return n
                    .call_node(node, Request::post(path, &request)?.on_behalf_of(&caller))
                    .await;
            }
            let by = caller.claiming(&request.by).actor.to_string();
            n.exclude(ExcludeRequest { by, ..request }).await
        })
    }

    fn incidents(&self, query: IncidentQuery) -> Reply<Incidents> {
        let fans_out = self.may_forward && query.consistency == Consistency::Linearizable;
        boxed(&self.node, move |n| async move {
            match fans_out {
                true => n.all_incidents(query).await,
                false => Ok(Incidents {
                    incidents: n.incidents(query).await?,
                    ..Incidents::default()
                }),
            }
        })
    }

    fn recorded_incidents(&self, query: IncidentQuery) -> Reply<Incidents> {
        let path = format!("/v1/audit/incidents?{}", query.to_query_string());
        self.with_audit_log(path, |n| async move { n.recorded_incidents(query).await })
    }

    fn recorded_incident(&self, id: IncidentId) -> Reply<IncidentView> {
        let path = format!("/v1/audit/incidents/{id}");
        self.with_audit_log(path, |n| async move { n.recorded_incident(id).await })
    }

    fn playbook_versions(&self, consistency: Consistency) -> Reply<hale_api::PlaybookVersions> {
        boxed(&self.node, |n| async move {
            n.playbook_versions(consistency).await
        })
    }

    fn publish(&self, request: hale_api::PublishRequest) -> Reply<hale_api::Published> {
        self.on_behalf(|n, caller| async move { n.publish(caller, request).await })
    }

    fn revert(&self, request: hale_api::RevertRequest) -> Reply<hale_api::Published> {
        self.on_behalf(|n, caller| async move { n.revert(caller, request).await })
    }

    fn cluster_summary(&self) -> Reply<ClusterSummary> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            check_direct(may_forward)?;
            n.cluster_summary().await
        })
    }

    fn incident(&self, id: IncidentId, consistency: Consistency) -> Reply<IncidentView> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            match n.incident(id.clone(), consistency).await {
                Err(e) if e.code == Code::NotFound && may_forward => {
                    n.remote_incident(id, consistency, e).await
                }
                result => result,
            }
        })
    }

    fn why(&self, id: IncidentId, _consistency: Consistency) -> Reply<Why> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            match n.why(id.clone()).await {
                Err(e) if e.code == Code::NotFound && may_forward => n.remote_why(id, e).await,
                result => result,
            }
        })
    }

    fn approvals(&self, consistency: Consistency) -> Reply<Vec<ApprovalView>> {
        boxed(&self.node, |n| async move {
            let waiting = |l: &Ledger| {
                l.approvals()
                    .filter(|a| a.state == ApprovalState::Waiting)
                    .map(|a| acting::approval_view(l, a))
                    .collect()
            };
            n.ledger(consistency, waiting).await
        })
    }

    fn answer(&self, id: ApprovalId, approve: bool, request: AnswerRequest) -> Reply<ApprovalView> {
        self.on_behalf(|n, caller| async move {
            let (caller, plan) = (caller.claiming(&request.by), request.plan_digest);
            acting::answer(
                &n.consensus,
                &n.key,
                &caller,
                id,
                approve,
                plan,
                &request.reason,
            )
            .await
        })
    }

    fn playbooks(&self, consistency: Consistency) -> Reply<Vec<PlaybookRow>> {
        boxed(
            &self.node,
            |n| async move { n.playbooks(consistency).await },
        )
    }

    fn playbook(&self, name: PlaybookName, consistency: Consistency) -> Reply<PlaybookView> {
        boxed(&self.node, |n| async move {
            n.playbook(&name, consistency).await
        })
    }

    fn run(&self, name: PlaybookName, request: RunRequest) -> Reply<RunView> {
        let may_forward = self.may_forward;
        self.on_behalf(move |n, caller| async move {
            if let Some(host) = &request.host
                && let Some(node) = n.node_of(host)?
            {
                n.check_forwarding(may_forward, host)?;
                let path = format!("/v1/playbooks/{name}/run");
                return n
                    .call_node(node, Request::post(path, &request)?.on_behalf_of(&caller))
                    .await;
            }
            manual_run::run(&n, &caller.claiming(&request.by), name, request).await
        })
    }

    fn lint(&self, text: String) -> Reply<Vec<FindingView>> {
        boxed(&self.node, |_| async move {
            Ok(crate::library::lint("playbook.yaml", &text))
        })
    }

    fn leases(&self, consistency: Consistency) -> Reply<Vec<Lease>> {
        boxed(&self.node, |n| async move {
            n.ledger(consistency, |l| l.leases().cloned().collect())
                .await
        })
    }

    fn looks(&self, consistency: Consistency) -> Reply<Vec<SharedLease>> {
        boxed(&self.node, |n| async move {
            n.ledger(consistency, |l| l.looks().cloned().collect())
                .await
        })
    }

    fn waiting(&self, consistency: Consistency) -> Reply<Vec<WaitView>> {
        boxed(&self.node, |n| async move { n.waiting(consistency).await })
    }

    fn executions(&self, consistency: Consistency) -> Reply<Gathered<ExecutionView>> {
        let fans_out = self.may_forward && consistency == Consistency::Linearizable;
        boxed(&self.node, move |n| async move {
            match fans_out {
                true => n.all_executions().await,
                false => Ok(n.executions().await?.into()),
            }
        })
    }

    fn entries(&self, query: EntryQuery) -> Reply<EntryPage> {
        self.with_audit_log(query.path(), |n| async move { n.entries(query).await })
    }

    fn entry(&self, index: u64, consistency: Consistency) -> Reply<EntryView> {
        let query = if consistency == Consistency::Stale {
            "?consistency=stale"
        } else {
            ""
        };
        let path = format!("/v1/audit/entries/{index}{query}");
        self.with_audit_log(
            path,
            move |n| async move { n.entry(index, consistency).await },
        )
    }

    fn export(&self, filter: Filter) -> Reply<Pieces> {
        let path = format!("/v1/audit/export?{}", filter_query(&filter));
        self.download(path, |n| async move { n.export(filter).await })
    }

    fn verify(&self) -> Reply<Verification> {
        self.with_audit_log(
            "/v1/audit/verify".into(),
            |n| async move { n.verify().await },
        )
    }

    fn checkpoint(&self, consistency: Consistency) -> Reply<CheckpointView> {
        boxed(
            &self.node,
            |n| async move { n.checkpoint(consistency).await },
        )
    }

    fn trust(&self) -> Reply<TrustView> {
        boxed(&self.node, |n| async move { n.trust().await })
    }

    fn proof(&self, id: IncidentId) -> Reply<Pieces> {
        let path = format!(
            "/v1/incidents/{}/proof",
            forward::percent_encode(id.as_str())
        );
        self.download(path, |n| async move { n.proof(id).await })
    }

    fn report(&self, query: ReportQuery) -> Reply<Pieces> {
        self.download(query.path(), move |n| async move { n.report(query).await })
    }

    fn stats(&self, query: StatsQuery) -> Reply<Stats> {
        self.with_audit_log(query.path(), |n| async move { n.stats(query).await })
    }

    fn freeze_state(&self, consistency: Consistency) -> Reply<FreezeState> {
        boxed(&self.node, |n| async move {
            let state = n.ledger(consistency, NodeState::freeze_state).await?;
            Ok(n.with_freeze_time(state).await)
        })
    }

    fn freeze(&self, frozen: bool, request: FreezeRequest) -> Reply<FreezeState> {
        self.on_behalf(|n, caller| async move {
            n.freeze(&caller.claiming(&request.by), frozen, request)
                .await
        })
    }

    fn windows(&self, consistency: Consistency) -> Reply<Vec<Window>> {
        boxed(&self.node, |n| async move { n.windows(consistency).await })
    }

    fn start_window(&self, request: StartWindowRequest) -> Reply<StartedWindow> {
        self.on_behalf(|n, caller| async move {
            n.start_window(&caller.claiming(&request.by), request).await
        })
    }

    fn end_window(&self, id: String, request: ByRequest) -> Reply<Window> {
        self.on_behalf(
            |n, caller| async move { n.end_window(&caller.claiming(&request.by), id).await },
        )
    }

    fn members(&self, consistency: Consistency) -> Reply<Vec<MemberView>> {
        boxed(&self.node, |n| async move { n.members(consistency).await })
    }

    fn remove_member(&self, member: MemberName, request: RemoveRequest) -> Reply<MemberView> {
        self.on_behalf(|n, caller| async move {
            n.remove(&caller.claiming(&request.by), member, request)
                .await
        })
    }

    fn leave(&self, request: RemoveRequest) -> Reply<MemberView> {
        self.on_behalf(
            |n, caller| async move { n.leave(&caller.claiming(&request.by), request).await },
        )
    }

    fn voters(&self) -> Reply<VotersView> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            n.consensus.check_idle_leader().await;
            let own = n.voters();
            // Only the leader knows each voter's replication progress.
            let leader = own.leader.filter(|l| *l != n.key.node_id() && may_forward);
            if let (Some(leader), Some(cluster)) = (leader, &n.cluster) {
                let request = Request::get("/v1/voters");
                let forwarded = cluster.forward(leader, &request);
                if let Ok(Ok(response)) = tokio::time::timeout(CALL_TIMEOUT, forwarded).await
                    && let Ok(voters) = response.read()
                {
                    return Ok(voters);
                }
            }
            Ok(own)
        })
    }

    fn leader(&self) -> Reply<LeaderView> {
        boxed(&self.node, |n| async move {
            n.consensus.check_idle_leader().await;
            Ok(n.leader())
        })
    }

    fn transfer_leadership(&self, request: TransferRequest) -> Reply<LeaderView> {
        let may_forward = self.may_forward;
        self.on_behalf(
            move |n, caller| async move { n.transfer(&caller, request, may_forward).await },
        )
    }

    fn tokens(&self, consistency: Consistency) -> Reply<Vec<TokenView>> {
        boxed(&self.node, |n| async move { n.tokens(consistency).await })
    }

    fn create_token(&self, request: CreateTokenRequest) -> Reply<NewToken> {
        self.on_behalf(|n, caller| async move {
            n.create_token(&caller.claiming(&request.by), request).await
        })
    }

    fn revoke_token(&self, id: String, request: ByRequest) -> Reply<TokenView> {
        self.on_behalf(|n, caller| async move {
            n.revoke_token(&caller.claiming(&request.by), id).await
        })
    }

    fn notes(&self, consistency: Consistency) -> Reply<Vec<Note>> {
        boxed(&self.node, |n| async move { n.notes(consistency).await })
    }

    fn close_note(&self, id: IncidentId, request: CloseNoteRequest) -> Reply<Note> {
        self.on_behalf(|n, caller| async move {
            n.close_note(&caller.claiming(&request.by), id, request)
                .await
        })
    }

    fn budgets(&self, consistency: Consistency) -> Reply<Vec<BudgetView>> {
        boxed(&self.node, |n| async move { n.budgets(consistency).await })
    }

    fn set_budget(&self, request: SetBudgetRequest) -> Reply<BudgetView> {
        self.on_behalf(|n, caller| async move {
            n.set_budget(&caller.claiming(&request.by), request).await
        })
    }

    fn remove_budget(&self, name: String, request: ByRequest) -> Reply<BudgetView> {
        self.on_behalf(|n, caller| async move {
            n.remove_budget(&caller.claiming(&request.by), name).await
        })
    }

    fn backup(&self) -> Reply<mpsc::Receiver<Result<Vec<u8>, Problem>>> {
        let may_forward = self.may_forward;
        boxed(&self.node, move |n| async move {
            if !n.consensus.is_raft_member() && may_forward {
                return n.stream_from_group(Request::get("/v1/backup")).await;
            }
            let copy = n.consensus.copy().await.map_err(Problem::from)?;
            let segments = n.segments()?;
            let (send, receive) = mpsc::channel(BACKUP_QUEUE);
            tokio::task::spawn_blocking(move || {
                let to_problem = |e: backup::WriteError| {
                    Problem::unavailable(
                        e.to_string(),
                        "retry, or check the audit log with `hale audit verify`",
                    )
                };
                // Stop if the client has disconnected.
                let take = |chunk| send.blocking_send(Ok(chunk)).is_ok();
                let signer = (&n.key, &n.host);
                let written = backup::write(&copy, &segments, n.cluster_id, signer, now(), take);
                if let Err(e) = written {
                    let _ = send.blocking_send(Err(to_problem(e)));
                }
            });
            Ok(receive)
        })
    }

    fn feed(&self) -> Feed {
        self.node.feed.clone()
    }

    fn metrics(&self) -> Later<Vec<hale_api::metrics::Family>> {
        let node = Arc::clone(&self.node);
        Box::pin(async move { node_metrics::families(&node).await })
    }

    fn ledger_age(&self) -> Duration {
        self.node
            .consensus
            .age()
            .unwrap_or(Duration::from_secs(3600))
    }
}
