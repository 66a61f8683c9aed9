//! The top-level objects that handlers wrap around a backend's results.

use super::{AlertView, NotifierTest, NotifierView};
use super::{
    ApprovalView, BudgetView, ExecutionView, FindingView, HostView, LeaseView, MemberView,
    PlaybookRow, SharedLeaseView, TokenView, WaitView,
};
use hale_model::ledger::{Note, Standing, Window};
use hale_model::notify::Silence;
use hale_model::schema::Optional;
use hale_model::{HostName, Reading};
use schemars::JsonSchema;
use serde::Serialize;

/// Defines an object whose only field is a list.
macro_rules! list {
    ($type:ident, $field:ident: $item:ty, $description:literal) => {
        #[derive(Serialize, JsonSchema)]
        #[schemars(description = $description)]
        pub(crate) struct $type {
            pub(crate) $field: Vec<$item>,
        }
    };
}

list!(Approvals, approvals: ApprovalView, "The pending approval requests, oldest first.");
list!(Budgets, budgets: BudgetView, "The budgets, sorted by name.");
list!(Hosts, hosts: HostView, "The hosts in the cluster.");
list!(Members, members: MemberView, "The members, including removed ones, sorted by host.");
list!(Notes, notes: Note, "The problem records, open ones first.");
list!(StandingApprovals, standing_approvals: Standing, "The standing approvals, active ones first.");
list!(Playbooks, playbooks: PlaybookRow, "The playbooks, sorted by name.");
list!(Tokens, tokens: TokenView, "The join tokens, sorted by expiry time.");
list!(Windows, windows: Window, "The active maintenance windows, oldest first.");
list!(Notifiers, notifiers: NotifierView, "The notifiers, sorted by name.");
list!(NotifierTests, results: NotifierTest, "The result of each notifier's test.");
list!(Alerts, alerts: AlertView, "The alerts, oldest first.");
list!(Silences, silences: Silence, "The active silences, oldest first.");

/// The response to a liveness check.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Health {
    /// Always `ok`.
    #[schemars(extend("enum" = ["ok"]))]
    pub(crate) status: &'static str,
}

/// The latest readings of a host.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Baselines {
    /// The host.
    pub(crate) host: HostName,
    /// The latest reading of each series, with its baseline.
    pub(crate) baselines: Vec<Reading>,
}

/// The running executions of the cluster.
#[derive(Serialize, JsonSchema)]
#[schemars(transform = Optional(vec!["silent"]))]
pub(crate) struct Executions {
    /// The executions.
    pub(crate) executions: Vec<ExecutionView>,
    /// The hosts that did not respond in time. Their executions are missing.
    pub(crate) silent: Vec<HostName>,
}

/// The result of linting a playbook.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Findings {
    /// Whether the playbook has no errors.
    pub(crate) valid: bool,
    /// The errors and warnings.
    pub(crate) findings: Vec<FindingView>,
}

/// The leases of the cluster.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Leases {
    /// The exclusive leases that are not closed yet.
    pub(crate) leases: Vec<LeaseView>,
    /// The shared leases.
    pub(crate) shared: Vec<SharedLeaseView>,
    /// The executions that are queued for a lease, in the order in which they will be served.
    pub(crate) waiting: Vec<WaitView>,
}
