//! What the node answers with. The API knows this trait and nothing of the actors behind it.

use crate::events::Feed;
use crate::identity::Identities;
use crate::metrics::Family;
use crate::notifications::Notifications;
use crate::problem::Problem;
use crate::request::{
    AnswerRequest, BaselineQuery, ByRequest, CloseNoteRequest, Consistency, CreateTokenRequest,
    EntryQuery, ExcludeRequest, FreezeRequest, IncidentQuery, IncidentSearch, MemberName,
    RemoveRequest, ReportQuery, RunRequest, SetBudgetRequest, StartWindowRequest, StatesRequest,
    StatsQuery, TransferRequest,
};
use crate::response::{
    ApprovalView, BudgetView, CheckpointView, EntryPage, EntryView, Excluded, ExecutionView,
    FindingView, FreezeState, Gathered, HostView, IncidentView, LeaderView, MemberView, NewToken,
    PlaybookRow, PlaybookView, Readiness, RunView, SeriesView, StartedWindow, States, Status,
    TokenView, TrustView, Verification, VotersView, WaitView, Why,
};
use crate::response::{ClusterSummary, Fleet, IncidentMatches, Incidents};
use hale_audit::log::Filter;
use hale_model::ledger::{Lease, Note, SharedLease, Window};
use hale_model::port::Later;
use hale_model::stats::Stats;
use hale_model::{ApprovalId, HostName, IncidentId, PlaybookName, Reading, SeriesKey, ServiceName};
use std::time::Duration;
use tokio::sync::mpsc;

/// An answer that comes later, or why there is none.
pub type Reply<T> = Later<Result<T, Problem>>;

/// A node, as its API sees it. Every call is under a time limit; a call whose time ran out is
/// dropped.
pub trait Backend: Identities + Notifications + Send + Sync + 'static {
    /// Whether the node does its work, and if not, why.
    fn readiness(&self) -> Later<Readiness>;

    /// The node at a glance.
    fn status(&self, consistency: Consistency) -> Reply<Status>;

    /// The hosts this node knows.
    fn hosts(&self, consistency: Consistency) -> Reply<Vec<HostView>>;

    /// Returns the status of a host's node, from that node's copy of the ledger.
    fn host_status(&self, host: HostName) -> Reply<Status>;

    /// Reads the facts about a service of a host, or about the host alone.
    fn facts(&self, host: HostName, service: Option<ServiceName>) -> Reply<crate::FactsView>;

    /// Returns the cached state of every host, without [counting](Fleet::count_incidents).
    fn fleet(&self) -> Reply<Fleet>;

    /// Returns all cached incidents that match, newest first.
    fn search_incidents(&self, search: IncidentSearch) -> Reply<IncidentMatches>;

    /// The latest snapshot of a host: `{host, environment, tags, metrics: {…}}`.
    fn telemetry(&self, host: HostName) -> Reply<serde_json::Value>;

    /// The latest readings of a host with the baselines they were held against, by series.
    fn baselines(&self, host: HostName, query: BaselineQuery) -> Reply<Vec<Reading>>;

    /// One series of a host: its last readings, what was anomalous, and why it is judged as it is.
    fn series(&self, host: HostName, series: SeriesKey) -> Reply<SeriesView>;

    /// What a host's baselines know of some series, as states for a host of the same role.
    fn states(&self, host: HostName, request: StatesRequest) -> Reply<States>;

    /// Excludes a period of a host from what is normal.
    fn exclude(&self, host: HostName, request: ExcludeRequest) -> Reply<Excluded>;

    /// Incidents, newest first.
    fn incidents(&self, query: IncidentQuery) -> Reply<Incidents>;

    /// Lists incidents as the audit log records them.
    fn recorded_incidents(&self, query: IncidentQuery) -> Reply<Incidents>;

    /// Returns an incident as the audit log records it.
    fn recorded_incident(&self, id: IncidentId) -> Reply<IncidentView>;

    /// Lists the retained versions of the published playbooks.
    fn playbook_versions(&self, consistency: Consistency) -> Reply<crate::PlaybookVersions>;

    /// Lints and publishes playbooks.
    fn publish(&self, request: crate::PublishRequest) -> Reply<crate::Published>;

    /// Restores an earlier version of the published playbooks.
    fn revert(&self, request: crate::RevertRequest) -> Reply<crate::Published>;

    /// Summarizes the status of every host.
    fn cluster_summary(&self) -> Reply<ClusterSummary>;

    /// One incident with all that belongs to it.
    fn incident(&self, id: IncidentId, consistency: Consistency) -> Reply<IncidentView>;

    /// Why an incident was treated as it was.
    fn why(&self, id: IncidentId, consistency: Consistency) -> Reply<Why>;

    /// The approvals that wait, oldest first.
    fn approvals(&self, consistency: Consistency) -> Reply<Vec<ApprovalView>>;

    /// A human's answer to one of them. Returns the approval as it stands afterwards.
    fn answer(&self, id: ApprovalId, approve: bool, request: AnswerRequest) -> Reply<ApprovalView>;

    /// The playbooks, by name.
    fn playbooks(&self, consistency: Consistency) -> Reply<Vec<PlaybookRow>>;

    /// One playbook with its text.
    fn playbook(&self, name: PlaybookName, consistency: Consistency) -> Reply<PlaybookView>;

    /// Starts a playbook by hand, or with `dry_run` only settles its plan.
    fn run(&self, name: PlaybookName, request: RunRequest) -> Reply<RunView>;

    /// What is wrong with a playbook's text; empty if nothing is.
    fn lint(&self, text: String) -> Reply<Vec<FindingView>>;

    /// The leases that are not closed, by fence.
    fn leases(&self, consistency: Consistency) -> Reply<Vec<Lease>>;

    /// The shared leases, by fence.
    fn looks(&self, consistency: Consistency) -> Reply<Vec<SharedLease>>;

    /// The runs that wait for a lease, in the order in which they will be served.
    fn waiting(&self, consistency: Consistency) -> Reply<Vec<WaitView>>;

    /// The executions that run now.
    fn executions(&self, consistency: Consistency) -> Reply<Gathered<ExecutionView>>;

    /// Returns a page of the audit log.
    fn entries(&self, query: EntryQuery) -> Reply<EntryPage>;

    /// Returns one entry of the audit log.
    fn entry(&self, index: u64, consistency: Consistency) -> Reply<EntryView>;

    /// Returns the audit log, or the entries that match, as JSON lines. An error item aborts the
    /// response, so that a client never takes a part for the whole.
    fn export(&self, filter: Filter) -> Reply<mpsc::Receiver<Result<Vec<u8>, Problem>>>;

    /// Verifies the entries that the node stores.
    fn verify(&self) -> Reply<Verification>;

    /// Returns the latest cosigned checkpoint.
    fn checkpoint(&self, consistency: Consistency) -> Reply<CheckpointView>;

    /// Returns the trust file.
    fn trust(&self) -> Reply<TrustView>;

    /// Returns the proof of an incident, in pieces.
    fn proof(&self, id: IncidentId) -> Reply<mpsc::Receiver<Result<Vec<u8>, Problem>>>;

    /// Returns a compliance report, in pieces.
    fn report(&self, query: ReportQuery) -> Reply<mpsc::Receiver<Result<Vec<u8>, Problem>>>;

    /// Returns statistics of incidents, runs and approvals.
    fn stats(&self, query: StatsQuery) -> Reply<Stats>;

    /// Whether execution is frozen.
    fn freeze_state(&self, consistency: Consistency) -> Reply<FreezeState>;

    /// Freezes or thaws. Returns the state afterwards.
    fn freeze(&self, frozen: bool, request: FreezeRequest) -> Reply<FreezeState>;

    /// Returns the active maintenance windows, oldest first.
    fn windows(&self, consistency: Consistency) -> Reply<Vec<Window>>;

    /// Starts a maintenance window.
    fn start_window(&self, request: StartWindowRequest) -> Reply<StartedWindow>;

    /// Ends an active maintenance window and returns it.
    fn end_window(&self, id: String, request: ByRequest) -> Reply<Window>;

    /// All who are on the roster, removed ones too, by host.
    fn members(&self, consistency: Consistency) -> Reply<Vec<MemberView>>;

    /// Takes a member off the roster: it is shut out everywhere. Returns it as it is afterwards.
    fn remove_member(&self, member: MemberName, request: RemoveRequest) -> Reply<MemberView>;

    /// Takes this node out of the cluster. Returns it as it is afterwards.
    fn leave(&self, request: RemoveRequest) -> Reply<MemberView>;

    /// The Raft group as its leader knows it, or, where nobody leads, as this node knows it: it is
    /// looked at most when there is no leader.
    fn voters(&self) -> Reply<VotersView>;

    /// Who leads, as far as this node knows.
    fn leader(&self) -> Reply<LeaderView>;

    /// Hands the lead to another voter. Returns who leads afterwards.
    fn transfer_leadership(&self, request: TransferRequest) -> Reply<LeaderView>;

    /// The join tokens, by the time they expire.
    fn tokens(&self, consistency: Consistency) -> Reply<Vec<TokenView>>;

    /// Makes a join token.
    fn create_token(&self, request: CreateTokenRequest) -> Reply<NewToken>;

    /// Takes a join token back. Returns it as it was.
    fn revoke_token(&self, id: String, request: ByRequest) -> Reply<TokenView>;

    /// The root-cause notes, the open ones first, and of each kind the newest.
    fn notes(&self, consistency: Consistency) -> Reply<Vec<Note>>;

    /// Closes the note that an incident opened. Returns it as it is afterwards.
    fn close_note(&self, id: IncidentId, request: CloseNoteRequest) -> Reply<Note>;

    /// The budgets, by name.
    fn budgets(&self, consistency: Consistency) -> Reply<Vec<BudgetView>>;

    /// Sets a budget, in place of one of the same name. Returns it as it is afterwards.
    fn set_budget(&self, request: SetBudgetRequest) -> Reply<BudgetView>;

    /// Takes a budget away. Returns it as it was.
    fn remove_budget(&self, name: String, request: ByRequest) -> Reply<BudgetView>;

    /// The ledger's state and the chain as one file, piece by piece; an error item breaks it off.
    fn backup(&self) -> Reply<mpsc::Receiver<Result<Vec<u8>, Problem>>>;

    /// What happens, live.
    fn feed(&self) -> Feed;

    /// The node's metrics; the API adds its own.
    fn metrics(&self) -> Later<Vec<Family>>;

    /// How long ago this node last knew that its ledger's state was the group's.
    fn ledger_age(&self) -> Duration;
}
