//! The routes of maintenance, notifications, membership and monitoring.

use crate::alertmanager;
use crate::handlers as h;
use crate::notifications;
use crate::request::*;
use crate::response::Readiness;
use crate::response::envelopes::Health;
use crate::response::untyped::*;
use crate::routes::parts::*;
use crate::routes::{Access, Content, Pace, Reach, Route};
use crate::uptime::{GatusMessage, KumaMessage};
use hale_model::access::Role;

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/v1/freeze", "freeze_state")
            .about("Returns whether remediation is paused")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(async |c| c.backend().freeze_state(c.consistency()).await),
        post("/v1/freeze", "freeze")
            .about("Pauses remediation across the cluster: no new execution starts")
            .needs(Role::Operator, Reach::Cluster)
            .body(json::<FreezeRequest>())
            .json(async |c| c.backend().freeze(true, c.body()?).await),
        delete("/v1/freeze", "thaw")
            .about("Resumes remediation")
            .needs(Role::Operator, Reach::Cluster)
            .body(json::<FreezeRequest>())
            .json(async |c| c.backend().freeze(false, c.body()?).await),
        get("/v1/maintenance", "maintenance_windows")
            .about("Lists the active maintenance windows")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::windows),
        post("/v1/maintenance", "start_maintenance")
            .about("Starts a maintenance window: remediation is paused for a host or service")
            .needs(Role::Operator, Reach::Any)
            .body(json::<StartWindowRequest>())
            .json(h::start_window),
        delete("/v1/maintenance/{id}", "end_maintenance")
            .about("Ends a maintenance window before it expires")
            .needs(Role::Operator, Reach::Any)
            .body(json::<ByRequest>())
            .json(h::end_window),
        post("/v1/deploys", "begin_deploy")
            .about("Begins a deploy: checks that the service works, keeps its snapshot and holds its repairs")
            .needs(Role::Deployer, Reach::Any)
            .body(json::<crate::BeginDeployRequest>())
            .json(crate::deploys::begin),
        post("/v1/deploys/check", "check_deploy")
            .about("Returns whether Hale could undo a deploy that began now, and why not")
            .needs(Role::Deployer, Reach::Any)
            .body(json::<crate::BeginDeployRequest>())
            .json(crate::deploys::check),
        post("/v1/deploys/follow", "follow_deploy")
            .about("Returns the state of a deploy; with `exit`, ends its steps and starts the watch")
            .needs(Role::Deployer, Reach::Any)
            .body(json::<crate::FollowDeployRequest>())
            .json(crate::deploys::follow),
        get("/v1/notifiers", "notifiers")
            .about("Lists the notifiers with their queues and errors")
            .needs(Role::Viewer, Reach::Any)
            .json(notifications::notifiers),
        post("/v1/notifiers/test", "test_notifiers")
            .about("Sends a test alert from this node, and resolves it")
            .needs(Role::Operator, Reach::Node)
            .body(json::<NotifyTestRequest>())
            .json(notifications::test),
        get("/v1/alerts", "alerts")
            .about("Lists the alerts; without a quorum, those that the responding hosts know")
            .needs(Role::Viewer, Reach::Any)
            .query(&[STATE, CONSISTENCY])
            .json(notifications::alerts),
        get("/v1/alerts/{id}", "alert")
            .about("Returns an alert, given its ID or an incident's")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(notifications::alert),
        post("/v1/alerts/{id}/ack", "acknowledge")
            .about("Acknowledges or resolves an alert, given its ID or an incident's")
            .needs(Role::Operator, Reach::Any)
            .body(json::<AckRequest>())
            .json(notifications::acknowledge),
        post("/v1/alerts/alertmanager", "receive_alerts")
            .about("Opens and resolves incidents from an Alertmanager webhook message")
            .needs(Role::Operator, Reach::Cluster)
            .body(json::<alertmanager::AlertmanagerMessage>())
            .json(async |c| c.backend().receive_alerts(c.body()?).await),
        post("/v1/alerts/uptime-kuma", "receive_kuma_alert")
            .about("Opens or resolves an incident from an Uptime Kuma webhook message")
            .needs(Role::Operator, Reach::Cluster)
            .body(json::<KumaMessage>())
            .json(async |c| c.backend().receive_alerts(c.body::<KumaMessage>()?.into()).await),
        post("/v1/alerts/gatus", "receive_gatus_alert")
            .about("Opens or resolves an incident from a custom alert of Gatus")
            .needs(Role::Operator, Reach::Cluster)
            .body(json::<GatusMessage>())
            .json(async |c| c.backend().receive_alerts(c.body::<GatusMessage>()?.into()).await),
        get("/v1/silences", "silences")
            .about("Lists the active silences")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(notifications::silences),
        post("/v1/silences", "add_silence")
            .about("Withholds matching notifications for a limited time")
            .needs(Role::Operator, Reach::Any)
            .body(json::<SilenceRequest>())
            .json(notifications::add_silence),
        delete("/v1/silences/{id}", "end_silence")
            .about("Ends a silence before it expires")
            .needs(Role::Operator, Reach::Any)
            .body(json::<ByRequest>())
            .json(notifications::end_silence),
        get("/v1/members", "members")
            .about(
                "Lists the members in the caller's scope with their gossip state; a local token \
                 sees all",
            )
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::members),
        post("/v1/members/{node}/remove", "remove_member")
            .about("Removes a member, given its host name or at least 8 digits of its node ID")
            .needs(Role::Admin, Reach::Any)
            .body(json::<RemoveRequest>())
            .json(h::remove_member),
        post("/v1/leave", "leave")
            .about("Removes this node from the cluster")
            .needs(Role::Admin, Reach::Node)
            .body(json::<RemoveRequest>())
            .json(async |c| c.backend().leave(c.body()?).await),
        get("/v1/voters", "voters")
            .about(
                "Returns the Raft voters and learners, their lag and the next planned role change",
            )
            .needs(Role::Viewer, Reach::Any)
            .json(async |c| c.backend().voters().await),
        get("/v1/leader", "leader")
            .about("Returns the Raft leader known to this node")
            .needs(Role::Viewer, Reach::Any)
            .json(async |c| c.backend().leader().await),
        post("/v1/leader/transfer", "transfer_leadership")
            .about("Transfers Raft leadership to another voter")
            .body(json::<TransferRequest>())
            .json(async |c| c.backend().transfer_leadership(c.body()?).await),
        get("/v1/tokens", "tokens")
            .about("Lists join tokens without their secrets")
            .query(READ)
            .json(h::tokens),
        post("/v1/tokens", "create_token")
            .about("Creates a join token; only this response contains the secret")
            .body(json::<CreateTokenRequest>())
            .json(async |c| c.backend().create_token(c.body()?).await),
        delete("/v1/tokens/{id}", "revoke_token")
            .about("Revokes a join token")
            .body(json::<ByRequest>())
            .json(h::revoke_token),
        get("/v1/budgets", "budgets")
            .about("Lists execution budgets with their usage")
            .needs(Role::Viewer, Reach::Cluster)
            .query(READ)
            .json(h::budgets),
        post("/v1/budgets", "set_budget")
            .about("Creates a budget or replaces the one with the same name")
            .body(json::<SetBudgetRequest>())
            .json(async |c| c.backend().set_budget(c.body()?).await),
        delete("/v1/budgets/{name}", "remove_budget")
            .about("Removes a budget")
            .body(json::<ByRequest>())
            .json(h::remove_budget),
        get("/v1/backup", "backup")
            .about("Downloads the replicated state and the audit log as one file")
            .pace(Pace::Stream)
            .respond(Content::of::<Bytes>("application/octet-stream"), h::backup),
        get("/v1/events", "events")
            .about(
                "Streams timeline events as JSON lines, or as server-sent events if Accept \
                 requests them",
            )
            .needs(Role::Viewer, Reach::Node)
            .pace(Pace::Stream)
            .query(EVENTS)
            .respond(Content::of::<Lines>("application/x-ndjson"), h::events),
        get("/metrics", "metrics")
            .about("Returns Prometheus metrics")
            .needs(Role::Metrics, Reach::Node)
            .respond(Content::of::<Text>("text/plain"), h::metrics),
        get("/healthz", "healthz")
            .about("Checks liveness; responds with 503 if the node has stalled")
            .access(Access::Open)
            .json(async |c| match c.backend().stall() {
                Some(why) => Err(crate::Problem::unavailable(why, "restart the node")),
                None => Ok(Health { status: "ok" }),
            }),
        get("/readyz", "readyz")
            .about("Checks readiness; responds with 503 and the reasons if the node is not ready")
            .access(Access::Open)
            .respond(json::<Readiness>(), h::readyz),
        get("/openapi.json", "openapi")
            .about("Returns this OpenAPI 3.1 document")
            .access(Access::Open)
            .json(async |_| Ok(crate::openapi::document()))
            .with_schema::<Object>(),
    ]
}
