//! A node's HTTP API: routes, authentication, limits, live events, metrics and the OpenAPI document.
//! It knows a [`Backend`] and nothing of the actors behind it.
//!
//! [`routes`] has the route table. The router, query validation and the OpenAPI document are all
//! built from it, so they cannot disagree.

mod admission;
mod alert_answers;
mod alertmanager;
pub mod backend;
mod call;
pub mod console;
mod deploys;
mod events;
pub mod explain;
mod guard;
mod handlers;
pub mod identity;
mod internal;
mod map;
mod meter;
pub mod metrics;
mod notifications;
mod openapi;
mod problem;
mod request;
mod response;
pub mod routes;
mod server;
mod stream;
mod throttle;
mod tls;
mod uptime;

pub use alert_answers::{AlertAnswer, AlertAnswerRequest, AlertAnswers, fold_plans};
pub use alertmanager::{
    AlertmanagerAlert, AlertmanagerMessage, AlertmanagerStatus, AlertsAccepted,
};
pub use backend::{Backend, Pieces, Reply};
pub use deploys::{BeginDeployRequest, DeployBackend, FollowDeployRequest};
pub use events::Feed;
pub use guard::Token;
pub use internal::{Internal, InternalResponse, InternalStream, MAX_PIECE_BYTES};
pub use map::MapBackend;
pub use notifications::Notifications;
pub use openapi::document as openapi_document;
pub use problem::{Code, Problem};
pub use request::{AckRequest, NotifyTestRequest, SilenceRequest};
pub use request::{
    AnswerRequest, BaselineQuery, ByRequest, CloseNoteRequest, Consistency, CreateTokenRequest,
    EntryQuery, ExcludeRequest, FreezeRequest, IncidentFilter, IncidentQuery, MAX_BUDGET,
    MAX_STATES, MAX_TOKEN_SECONDS, MAX_TOKEN_USES, MemberName, RemoveRequest, ReportQuery,
    RunRequest, SetBudgetRequest, StartWindowRequest, StatesRequest, StatsQuery, TransferRequest,
    filter_query,
};
pub use request::{ChangeQuery, IncidentSearch, ProposeRequest, PublishRequest, RevertRequest};
pub use response::{AccessWarning, AlertMember, AlertView, FactsView, NotifierTest, NotifierView};
pub use response::{
    ApprovalView, ArchiveView, AuditStatus, BudgetLimitView, BudgetView, ChainProblem,
    CheckpointView, EntryPage, EntryView, EpisodeView, ErrorBody, ErrorView, Excluded,
    ExecutionView, ExplanationView, FindingView, FreezeState, Gathered, HostView, IncidentRow,
    IncidentView, LeaderView, LeaseView, LedgerStatus, MemberState, MemberView, NewToken,
    PlannedStep, PlaybookRow, PlaybookView, PointView, Readiness, RunView, Seat, SeriesView,
    ServiceLevel, SharedLeaseView, StartedWindow, StateView, States, Status, TokenState, TokenView,
    TrustView, Verification, VoterView, VotersView, WaitView, Why,
};
pub use response::{
    ChangeList, ConsentState, Handling, HostChange, HostRisk, PlannedRemedy, RestartConsent,
    RiskList, ServiceCoverage, ServiceGroup, ServiceInstance, ServiceList, ServiceLog,
    ServiceLogLine, ServiceVerdict, SnapshotView, UnattendedUse, Unexamined,
};
pub use response::{ClusterSummary, ConfigStatus, Incidents, Ping, RecordedDetails, UnhealthyHost};
pub use response::{Dropped, Fleet, FleetHost, HostHealth, IncidentMatches, LoginLink};
pub use response::{PlaybookVersions, Progress, Published, PublishedStatus, RequirementView};
pub use server::{ApiConfig, Server, ServerError, bind};
pub use tls::{Certificate, TlsError};
pub use uptime::public_part;
