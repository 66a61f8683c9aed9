//! The node's interface to the API, with one trait per resource. The API knows no actor.

use crate::events::Feed;
use crate::identity::Identities;
use crate::metrics::Family;
use crate::notifications::Notifications;
use crate::problem::Problem;
use crate::request::{
    AnswerRequest, BaselineQuery, ByRequest, CloseNoteRequest, Consistency, CreateTokenRequest,
    EntryQuery, ExcludeRequest, FreezeRequest, IncidentQuery, IncidentSearch, MemberName,
    ProposeRequest, RemoveRequest, ReportQuery, RunRequest, SetBudgetRequest, StartWindowRequest,
    StatesRequest, StatsQuery, TransferRequest,
};
use crate::response::{
    ApprovalView, BudgetView, CheckpointView, EntryPage, EntryView, Excluded, ExecutionView,
    FindingView, FreezeState, Gathered, HostView, IncidentView, LeaderView, MemberView, NewToken,
    PlaybookRow, PlaybookView, Readiness, RunView, SeriesView, StartedWindow, States, Status,
    TokenView, TrustView, Verification, VotersView, WaitView, Why,
};
use crate::response::{ClusterSummary, Fleet, IncidentMatches, Incidents, Progress};
use async_trait::async_trait;
use hale_audit::log::Filter;
use hale_model::ledger::{Lease, Note, SharedLease, Standing, Window};
use hale_model::stats::Stats;
use hale_model::{ApprovalId, HostName, IncidentId, PlaybookName, Reading, SeriesKey, ServiceName};
use std::time::Duration;
use tokio::sync::mpsc;

/// The result of a request.
pub type Reply<T> = Result<T, Problem>;
/// The pieces of a response body. An error aborts the response.
pub type Pieces = mpsc::Receiver<Reply<Vec<u8>>>;

/// A node as its API sees it. Every call has a timeout, after which it is dropped.
#[async_trait]
pub trait Backend:
    HostBackend
    + IncidentBackend
    + PlaybookBackend
    + PublishBackend
    + AuditBackend
    + FreezeBackend
    + MaintenanceBackend
    + crate::DeployBackend
    + crate::MapBackend
    + ClusterBackend
    + TokenBackend
    + NoteBackend
    + StandingBackend
    + BudgetBackend
    + Identities
    + Notifications
    + Send
    + Sync
    + 'static
{
    /// Returns whether the node is ready, and the reasons if it is not.
    async fn readiness(&self) -> Readiness;
    /// Describes a stall, which only a restart of the node may end.
    fn stall(&self) -> Option<String> {
        None
    }

    /// Returns a summary of the node's state.
    async fn status(&self, consistency: Consistency) -> Reply<Status>;

    /// Returns the live event feed.
    fn feed(&self) -> Feed;

    /// Returns the node's metrics. The API adds its own.
    async fn metrics(&self) -> Vec<Family>;

    /// Returns the maximum staleness of this node's copy of the ledger.
    fn ledger_age(&self) -> Duration;
}

/// The hosts, with their facts, telemetry and baselines.
#[async_trait]
pub trait HostBackend {
    /// Lists the hosts that this node knows.
    async fn hosts(&self, consistency: Consistency) -> Reply<Vec<HostView>>;

    /// Returns the status of a host's node, from that node's copy of the ledger.
    async fn host_status(&self, host: HostName) -> Reply<Status>;

    /// Reads the facts about a service of a host, or about the host alone.
    async fn facts(&self, host: HostName, service: Option<ServiceName>) -> Reply<crate::FactsView>;

    /// Reads a service's recent log.
    async fn service_log(&self, host: HostName, service: ServiceName) -> Reply<crate::ServiceLog>;

    /// Lists the services in the caller's scope, with the coverage of a named one.
    async fn services(
        &self,
        host: Option<HostName>,
        service: Option<ServiceName>,
    ) -> Reply<crate::ServiceList>;

    /// Returns whether a token is that of one of this node's heartbeats.
    fn is_heartbeat_token(&self, name: &str, token: &str) -> bool;

    /// Records a beat of one of this node's heartbeats.
    async fn ping(&self, name: String) -> Reply<crate::Ping>;

    /// Looks for the risks in the caller's scope.
    async fn risks(
        &self,
        host: Option<HostName>,
        service: Option<ServiceName>,
    ) -> Reply<crate::RiskList>;

    /// Lists the changes of the services in the caller's scope.
    async fn changes(&self, query: crate::ChangeQuery) -> Reply<crate::ChangeList>;

    /// Returns the cached state of every host, without [counting](Fleet::count_incidents).
    async fn fleet(&self) -> Reply<Fleet>;

    /// Summarizes the status of every host.
    async fn cluster_summary(&self) -> Reply<ClusterSummary>;

    /// Returns a host's latest snapshot: `{host, environment, tags, metrics: {…}}`.
    async fn telemetry(&self, host: HostName) -> Reply<serde_json::Value>;

    /// Lists a host's latest readings with their baselines, by series.
    async fn baselines(&self, host: HostName, query: BaselineQuery) -> Reply<Vec<Reading>>;

    /// Returns a series with its recent readings, its anomalies and the reasons for its score.
    async fn series(&self, host: HostName, series: SeriesKey) -> Reply<SeriesView>;

    /// Exports baseline states for a host with the same role.
    async fn states(&self, host: HostName, request: StatesRequest) -> Reply<States>;

    /// Excludes a period from a host's baseline learning.
    async fn exclude(&self, host: HostName, request: ExcludeRequest) -> Reply<Excluded>;
}

/// Incidents, with their approval requests and executions.
#[async_trait]
pub trait IncidentBackend {
    /// Lists incidents, newest first.
    async fn incidents(&self, query: IncidentQuery) -> Reply<Incidents>;

    /// Returns all cached incidents that match, newest first.
    async fn search_incidents(&self, search: IncidentSearch) -> Reply<IncidentMatches>;

    /// Returns an incident with its decision, execution and outcome.
    async fn incident(&self, id: IncidentId, consistency: Consistency) -> Reply<IncidentView>;

    /// Explains how an incident was handled.
    async fn why(&self, id: IncidentId, consistency: Consistency) -> Reply<Why>;

    /// Lists the pending approval requests, oldest first.
    async fn approvals(&self, consistency: Consistency) -> Reply<Vec<ApprovalView>>;

    /// Approves or denies a request, and returns its new state.
    async fn answer(
        &self,
        id: ApprovalId,
        approve: bool,
        request: AnswerRequest,
    ) -> Reply<ApprovalView>;

    /// Returns what a host has done for an incident or a manual run.
    async fn progress(&self, host: HostName, id: IncidentId) -> Reply<Progress>;

    /// Lists the running executions.
    async fn executions(&self, consistency: Consistency) -> Reply<Gathered<ExecutionView>>;
}

/// The loaded playbooks.
#[async_trait]
pub trait PlaybookBackend {
    /// Lists the playbooks, by name.
    async fn playbooks(&self, consistency: Consistency) -> Reply<Vec<PlaybookRow>>;

    /// Returns a playbook with its source.
    async fn playbook(&self, name: PlaybookName, consistency: Consistency) -> Reply<PlaybookView>;

    /// Starts a manual run, or with `dry_run` only resolves its plan.
    async fn run(&self, name: PlaybookName, request: RunRequest) -> Reply<RunView>;

    /// Requests approval of a run, or with `dry_run` only resolves its plan.
    async fn propose(&self, name: PlaybookName, request: ProposeRequest) -> Reply<RunView>;

    /// Returns the lint findings of a playbook's source.
    async fn lint(&self, text: String) -> Reply<Vec<FindingView>>;
}

/// The playbooks that are published to every host.
#[async_trait]
pub trait PublishBackend {
    /// Lists the retained versions of the published playbooks.
    async fn playbook_versions(&self, consistency: Consistency) -> Reply<crate::PlaybookVersions>;

    /// Lints and publishes playbooks.
    async fn publish(&self, request: crate::PublishRequest) -> Reply<crate::Published>;

    /// Restores an earlier version of the published playbooks.
    async fn revert(&self, request: crate::RevertRequest) -> Reply<crate::Published>;
}

/// The audit log.
#[async_trait]
pub trait AuditBackend {
    /// Lists incidents as the audit log records them.
    async fn recorded_incidents(&self, query: IncidentQuery) -> Reply<Incidents>;

    /// Returns an incident as the audit log records it.
    async fn recorded_incident(&self, id: IncidentId) -> Reply<IncidentView>;

    /// Returns a page of the audit log.
    async fn entries(&self, query: EntryQuery) -> Reply<EntryPage>;

    /// Returns one entry of the audit log.
    async fn entry(&self, index: u64, consistency: Consistency) -> Reply<EntryView>;

    /// Returns the audit log, or the entries that match, as JSON lines. An error item aborts the
    /// response, so that a client never takes a part for the whole.
    async fn export(&self, filter: Filter) -> Reply<Pieces>;

    /// Verifies the entries that the node stores.
    async fn verify(&self) -> Reply<Verification>;

    /// Returns the latest cosigned checkpoint.
    async fn checkpoint(&self, consistency: Consistency) -> Reply<CheckpointView>;

    /// Returns the trust file.
    async fn trust(&self) -> Reply<TrustView>;

    /// Returns the proof of an incident, in pieces.
    async fn proof(&self, id: IncidentId) -> Reply<Pieces>;

    /// Returns a compliance report, in pieces.
    async fn report(&self, query: ReportQuery) -> Reply<Pieces>;

    /// Returns statistics of incidents, runs and approvals.
    async fn stats(&self, query: StatsQuery) -> Reply<Stats>;
}

/// The cluster-wide pause of remediation.
#[async_trait]
pub trait FreezeBackend {
    /// Returns whether remediation is frozen.
    async fn freeze_state(&self, consistency: Consistency) -> Reply<FreezeState>;

    /// Freezes or thaws. Returns the state afterwards.
    async fn freeze(&self, frozen: bool, request: FreezeRequest) -> Reply<FreezeState>;
}

/// Maintenance windows.
#[async_trait]
pub trait MaintenanceBackend {
    /// Returns the active maintenance windows, oldest first.
    async fn windows(&self, consistency: Consistency) -> Reply<Vec<Window>>;

    /// Starts a maintenance window.
    async fn start_window(&self, request: StartWindowRequest) -> Reply<StartedWindow>;

    /// Ends an active maintenance window and returns it.
    async fn end_window(&self, id: String, request: ByRequest) -> Reply<Window>;
}

/// Members, Raft roles and backups.
#[async_trait]
pub trait ClusterBackend {
    /// Lists the members by host, including removed ones.
    async fn members(&self, consistency: Consistency) -> Reply<Vec<MemberView>>;

    /// Removes a member, revokes its key, and returns its new state.
    async fn remove_member(&self, member: MemberName, request: RemoveRequest) -> Reply<MemberView>;

    /// Removes this node from the cluster, and returns its new state.
    async fn leave(&self, request: RemoveRequest) -> Reply<MemberView>;

    /// Returns the leader's view of the Raft group. Without a leader, when operators need it most,
    /// returns this node's view.
    async fn voters(&self) -> Reply<VotersView>;

    /// Returns the leader that this node knows.
    async fn leader(&self) -> Reply<LeaderView>;

    /// Transfers leadership to another voter, and returns the new leader.
    async fn transfer_leadership(&self, request: TransferRequest) -> Reply<LeaderView>;

    /// Returns the ledger's state and the audit log as one file.
    async fn backup(&self) -> Reply<Pieces>;
}

/// Join tokens.
#[async_trait]
pub trait TokenBackend {
    /// Lists the join tokens, by expiry time.
    async fn tokens(&self, consistency: Consistency) -> Reply<Vec<TokenView>>;

    /// Creates a join token.
    async fn create_token(&self, request: CreateTokenRequest) -> Reply<NewToken>;

    /// Revokes a join token, and returns its previous state.
    async fn revoke_token(&self, id: String, request: ByRequest) -> Reply<TokenView>;
}

/// Problem records.
#[async_trait]
pub trait NoteBackend {
    /// Lists the notes: open ones first, then the newest first.
    async fn notes(&self, consistency: Consistency) -> Reply<Vec<Note>>;

    /// Closes the note that an incident opened, and returns it.
    async fn close_note(&self, id: IncidentId, request: CloseNoteRequest) -> Reply<Note>;
}

/// Standing approvals.
#[async_trait]
pub trait StandingBackend {
    /// Lists them: active ones first, then the newest first.
    async fn standing_approvals(&self, consistency: Consistency) -> Reply<Vec<Standing>>;

    /// Revokes one, and returns it.
    async fn revoke_standing(&self, id: ApprovalId, request: ByRequest) -> Reply<Standing>;
}

/// Leases, and the budgets that limit them.
#[async_trait]
pub trait BudgetBackend {
    /// Lists the leases that are not closed, by fencing token.
    async fn leases(&self, consistency: Consistency) -> Reply<Vec<Lease>>;

    /// Lists the shared leases, by fencing token.
    async fn looks(&self, consistency: Consistency) -> Reply<Vec<SharedLease>>;

    /// Lists the runs that wait for a lease, in the order in which they will be served.
    async fn waiting(&self, consistency: Consistency) -> Reply<Vec<WaitView>>;

    /// Lists the budgets, by name.
    async fn budgets(&self, consistency: Consistency) -> Reply<Vec<BudgetView>>;

    /// Creates or replaces a budget, and returns it.
    async fn set_budget(&self, request: SetBudgetRequest) -> Reply<BudgetView>;

    /// Removes a budget, and returns it.
    async fn remove_budget(&self, name: String, request: ByRequest) -> Reply<BudgetView>;
}
