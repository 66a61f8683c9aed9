//! The routes of hosts, incidents, approvals and playbooks.

use crate::alert_answers::{self, AlertAnswerRequest};
use crate::handlers as h;
use crate::request::*;
use crate::response::untyped::*;
use crate::routes::parts::*;
use crate::routes::{Content, Reach, Route};
use hale_model::access::Role;

pub(super) fn routes() -> Vec<Route> {
    vec![
        get("/v1/status", "status")
            .about("Returns a summary of the node's state")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(async |c| c.backend().status(c.consistency()).await),
        get("/v1/cluster", "cluster_summary")
            .about(
                "Summarizes the status of every host and names those that did not respond; needs \
                 no quorum",
            )
            .needs(Role::Viewer, Reach::Any)
            .json(h::cluster_summary),
        get("/v1/hosts", "hosts")
            .about("Lists the hosts in the cluster")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::hosts),
        get("/v1/facts", "facts")
            .about("Reads the facts that playbooks would see on this node's host")
            .needs(Role::Viewer, Reach::Node)
            .query(FACTS)
            .json(h::facts),
        get("/v1/hosts/{host}/telemetry", "telemetry")
            .about("Returns a host's latest telemetry snapshot")
            .needs(Role::Viewer, Reach::Host)
            .query(READ)
            .json(async |c| c.backend().telemetry(c.part("host")?).await)
            .with_schema::<Telemetry>(),
        get("/v1/hosts/{host}/baselines", "baselines")
            .about("Lists a host's latest readings with their baselines")
            .needs(Role::Viewer, Reach::Host)
            .query(BASELINES)
            .json(h::baselines),
        get("/v1/hosts/{host}/series/{series}", "series")
            .about("Returns a series with its recent values, normal range, anomalies and score")
            .needs(Role::Viewer, Reach::Host)
            .json(h::series),
        post("/v1/hosts/{host}/baselines/states", "states")
            .about("Exports baseline states to initialize a host with the same role")
            .needs(Role::Viewer, Reach::Host)
            .body(json::<StatesRequest>())
            .json(h::states),
        post("/v1/hosts/{host}/baselines/exclude", "exclude")
            .about(
                "Excludes a period from baseline learning: its samples that are not learned yet \
                 are discarded",
            )
            .needs(Role::Operator, Reach::Host)
            .body(json::<ExcludeRequest>())
            .json(h::exclude),
        get("/v1/changes", "changes")
            .about(
                "Lists the changes of every host's services with redacted diffs; needs no quorum",
            )
            .needs(Role::Viewer, Reach::Any)
            .query(CHANGES)
            .json(h::changes),
        get("/v1/services", "services")
            .about("Lists the services with their verdicts; for a named one, also what Hale sees and would do")
            .needs(Role::Viewer, Reach::Any)
            .query(&CHANGES[..2])
            .json(h::services),
        post("/v1/heartbeats/{name}", "ping")
            .about("Records a beat of a heartbeat of this node; the heartbeat's own token is enough")
            .needs(Role::Operator, Reach::Node)
            .json(async |c| c.backend().ping(c.part("name")?).await),
        get("/v1/risks", "risks")
            .about("Examines whether each service would survive a restart, a reboot and the next 2 weeks")
            .needs(Role::Viewer, Reach::Any)
            .query(&CHANGES[..2])
            .json(h::risks),
        get("/v1/hosts/{host}/logs/{name}", "service_log")
            .about("Reads the recent lines that a service has logged, redacted")
            .needs(Role::Viewer, Reach::Any)
            .json(h::service_log),
        get("/v1/incidents", "incidents")
            .about("Lists incidents, newest first")
            .needs(Role::Viewer, Reach::Any)
            .query(INCIDENTS)
            .json(h::incidents),
        get("/v1/incidents/{id}", "incident")
            .about("Returns an incident with its evidence, decision and audit record")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::incident),
        get("/v1/incidents/{id}/why", "why")
            .about("Explains an incident's handling: candidates, confidence, gates and timeline")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::why),
        get("/v1/hosts/{host}/incidents/{id}/progress", "progress")
            .about("Returns the steps and outcomes of a host's runs for an incident, as they occur")
            .needs(Role::Viewer, Reach::Any)
            .json(h::progress),
        get("/v1/audit/incidents", "recorded_incidents")
            .about("Lists incidents as the audit log records them, newest first")
            .needs(Role::Viewer, Reach::Cluster)
            .query(INCIDENTS)
            .json(h::recorded_incidents),
        get("/v1/audit/incidents/{id}", "recorded_incident")
            .about("Returns an incident as the audit log records it")
            .needs(Role::Viewer, Reach::Cluster)
            .json(async |c| c.backend().recorded_incident(c.part("id")?).await),
        get("/v1/notes", "notes")
            .about("Lists problem records (root-cause notes) for recurring incidents")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::notes),
        post("/v1/notes/{id}/close", "close_note")
            .about(
                "Closes a problem record, which resets the recurrence count and resumes \
                 unattended remediation",
            )
            .needs(Role::Operator, Reach::Any)
            .body(json::<CloseNoteRequest>())
            .json(async |c| c.backend().close_note(c.part("id")?, c.body()?).await),
        get("/v1/approvals", "approvals")
            .about("Lists pending approval requests")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::approvals),
        post("/v1/approvals/{id}/approve", "approve")
            .about("Approves a plan")
            .needs(Role::Approver, Reach::Any)
            .body(json::<AnswerRequest>())
            .json(|c| h::answer(c, true)),
        post("/v1/approvals/{id}/deny", "deny")
            .about("Denies a plan")
            .needs(Role::Approver, Reach::Any)
            .body(json::<AnswerRequest>())
            .json(|c| h::answer(c, false)),
        get("/v1/standing-approvals", "standing_approvals")
            .about("Lists the standing approvals with their approvers, uses and last runs")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::standing_approvals),
        delete("/v1/standing-approvals/{id}", "revoke_standing")
            .about("Revokes a standing approval, so that its remedy needs approval again")
            .needs(Role::Operator, Reach::Any)
            .body(json::<ByRequest>())
            .json(async |c| c.backend().revoke_standing(c.part("id")?, c.body()?).await),
        post("/v1/alerts/{id}/approve", "approve_alert")
            .about("Approves the given plans of an alert, and reports each result")
            .needs(Role::Approver, Reach::Any)
            .body(json::<AlertAnswerRequest>())
            .json(|c| alert_answers::answer(c, true)),
        post("/v1/alerts/{id}/deny", "deny_alert")
            .about("Denies the given plans of an alert, and reports each result")
            .needs(Role::Approver, Reach::Any)
            .body(json::<AlertAnswerRequest>())
            .json(|c| alert_answers::answer(c, false)),
        get("/v1/playbooks", "playbooks")
            .about("Lists playbooks by name")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::playbooks),
        get("/v1/playbooks/{name}", "playbook")
            .about("Returns a playbook with its definition")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(async |c| c.backend().playbook(c.part("name")?, c.consistency()).await),
        post("/v1/playbooks/{name}/run", "run_playbook")
            .about("Runs a playbook manually, or returns its plan for a dry run")
            .needs(Role::Operator, Reach::Any)
            .body(json::<RunRequest>())
            .json(h::run),
        post("/v1/playbooks/{name}/propose", "propose_run")
            .about("Proposes a run, which in every mode waits until someone else approves it")
            .needs(Role::Proposer, Reach::Any)
            .body(json::<ProposeRequest>())
            .json(h::propose),
        post("/v1/playbooks/lint", "lint_playbook")
            .about("Checks a playbook's YAML for errors")
            .needs(Role::Viewer, Reach::Any)
            .body(Content::of::<PlaybookText>("application/yaml"))
            .json(h::lint),
        get("/v1/playbook-versions", "playbook_versions")
            .about("Lists the retained versions of the published playbooks")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(async |c| c.backend().playbook_versions(c.consistency()).await),
        post("/v1/playbook-versions", "publish_playbooks")
            .about("Lints playbooks and publishes them to every host as the next version")
            .body(json::<PublishRequest>())
            .json(async |c| c.backend().publish(c.body()?).await),
        post("/v1/playbook-versions/revert", "revert_playbooks")
            .about("Publishes the playbooks of an earlier version as the next version")
            .body(json::<RevertRequest>())
            .json(async |c| c.backend().revert(c.body()?).await),
        get("/v1/leases", "leases")
            .about("Lists exclusive leases, shared leases and queued executions")
            .needs(Role::Viewer, Reach::Cluster)
            .query(READ)
            .json(h::leases),
        get("/v1/executions", "executions")
            .about("Lists running executions")
            .needs(Role::Viewer, Reach::Any)
            .query(READ)
            .json(h::executions),
    ]
}
