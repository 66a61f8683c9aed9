//! Manual runs. A run is first drafted, so that the node can authorize its caller, and then started
//! from that same draft.

use super::approvals::build_request;
use super::dry_run::{self, DryRun};
use super::proposal::{Depth, Proposal};
use super::shared::{Shared, check_requirements, entropy, wall};
use super::{Message, State};
use crate::error::Error;
use crate::journal::Asked;
use crate::reach::Reach;
use crate::run::Setup;
use hale_model::access::Actor;
use hale_model::execution::{Mode, Proposed};
use hale_model::{
    ApprovalId, Digest, ExecutionId, Incident, IncidentId, IncidentState, Plan, PlaybookName,
    ServiceName, Severity,
};
use hale_playbooks::{Action, Playbook, Step};
use ractor::{ActorRef, RpcReplyPort};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Limits a host's pending proposals, so that they leave room for Hale's own requests.
const MAX_PROPOSALS: usize = 8;

/// An operator's request to run a playbook.
#[derive(Debug, Clone, PartialEq)]
pub struct Manual {
    /// The playbook to run.
    pub playbook: PlaybookName,
    /// The open incident to remediate. Without one, the run targets the host or service.
    pub incident: Option<IncidentId>,
    /// The target service, if there is no incident.
    pub service: Option<ServiceName>,
    /// The parameters that the caller supplied.
    pub params: BTreeMap<String, Value>,
    /// The caller.
    pub actor: Actor,
    /// The caller's reason, if the run is only proposed.
    pub proposal: Option<String>,
}

/// How to proceed with a manual plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Describe the plan without running any check.
    Describe,
    /// Describe the plan and run its read-only checks.
    DryRun,
    /// Run the plan.
    Now,
    /// Run the plan once it is approved.
    AfterApproval,
}

/// The response to a request for a manual run.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ManualAnswer {
    /// The run has started or is queued.
    Started {
        /// The run.
        execution: ExecutionId,
        /// The incident it is recorded under.
        incident: IncidentId,
    },
    /// The run awaits approval.
    Requested {
        /// The approval request.
        approval: ApprovalId,
        /// The plan that awaits approval.
        plan: Box<Plan>,
    },
    /// The result of the dry run.
    DryRun(Box<DryRun>),
}

/// The plan of a manual run, for which nothing on the host has been read yet.
#[derive(Debug, Clone)]
pub struct Draft {
    setup: Setup,
    given: BTreeMap<String, Value>,
    /// The permissions that the caller needs.
    pub reach: Reach,
}

impl Draft {
    /// Returns the plan. Its service and lease are those of the resolved target.
    pub fn plan(&self) -> &Plan {
        &self.setup.intent.plan
    }

    /// Returns whether a proposer's parameters could point a check at something outside the service.
    pub fn may_redirect_checks(&self) -> bool {
        self.plan().proposed.is_some()
            && !self.given.is_empty()
            && self.reach.beyond_service.is_some()
    }
}

/// The next action for a plan that has been examined.
pub enum Next {
    /// Start this run.
    Run(Box<Setup>),
    /// Submit this approval request.
    Ask(Box<Asked>),
}

type Reply<T> = RpcReplyPort<Result<T, String>>;

impl State {
    /// Drafts outside the mailbox, because the actor that has the incident may be waiting for this one.
    pub(super) fn draft_manual(&self, manual: Manual, reply: Reply<Box<Draft>>) {
        let (shared, playbook) = (Arc::clone(&self.shared), self.playbook(&manual.playbook));
        tokio::spawn(async move {
            let drafted = match playbook {
                Some(playbook) => draft(&shared, manual, &playbook).await.map(Box::new),
                None => Err(Error::UnknownPlaybook(manual.playbook)),
            };
            let _ = reply.send(drafted.map_err(|e| e.to_string()));
        });
    }

    pub(super) fn run_manual(
        &self,
        myself: &ActorRef<Message>,
        draft: Draft,
        start: Start,
        reply: Reply<ManualAnswer>,
    ) {
        let (shared, myself) = (Arc::clone(&self.shared), myself.clone());
        tokio::spawn(async move {
            let has_code = !draft.reach.code.is_empty();
            let is_proposed = draft.plan().proposed.is_some();
            let next = match (check_requirements(&draft.setup).await, start) {
                (Err(error), _) => Err(error),
                (Ok(()), Start::Now) if !is_proposed => Ok(Next::Run(Box::new(draft.setup))),
                (Ok(()), Start::Now | Start::AfterApproval) => {
                    let depth = if has_code || draft.may_redirect_checks() {
                        Depth::Unchecked
                    } else {
                        Depth::Manual
                    };
                    let proposal = Proposal::new(&shared, draft.setup, depth, None, None).await;
                    build_request(&shared, proposal, draft.given, None).map(Next::Ask)
                }
                (Ok(()), Start::Describe | Start::DryRun) => {
                    // A configuration test that the caller chose is as unknown as any command.
                    let is_trusted =
                        |check: &Step| !(has_code && matches!(check.action, Action::Service(_)));
                    let may_run = |check: &Step| start == Start::DryRun && is_trusted(check);
                    let described = dry_run::describe(&shared, &draft.setup, may_run).await;
                    let response = described.map(|d| ManualAnswer::DryRun(Box::new(d)));
                    return drop(reply.send(response.map_err(|e| e.to_string())));
                }
            };
            let _ = myself.cast(Message::ManualPlanned(
                next.map_err(|e| e.to_string()),
                reply,
            ));
        });
    }

    fn check_room_to_propose(&self, plan: &Plan) -> Result<(), Error> {
        let pending = || (self.pending_approvals.values()).filter(|r| r.plan.proposed.is_some());
        let is_equal = |other: &Plan| {
            (other.playbook_digest, &other.service, &other.params)
                == (plan.playbook_digest, &plan.service, &plan.params)
        };
        if let Some(equal) = pending().find(|request| is_equal(&request.plan)) {
            return Err(Error::AlreadyProposed(equal.approval.id.clone()));
        }
        if pending().count() >= MAX_PROPOSALS {
            return Err(Error::TooManyProposals(MAX_PROPOSALS));
        }
        Ok(())
    }

    pub(super) fn start_manual(
        &mut self,
        myself: &ActorRef<Message>,
        next: Next,
    ) -> Result<ManualAnswer, String> {
        let plan = match &next {
            Next::Run(setup) => setup.intent.plan.clone(),
            Next::Ask(request) => request.plan.clone(),
        };
        if self.deferred.is_some() {
            return Err("the node is still recovering its interrupted runs; try again".into());
        }
        if self.is_underway(&plan.incident) {
            return Err(Error::Underway(plan.incident.to_string()).to_string());
        }
        match next {
            Next::Ask(request) => {
                if plan.proposed.is_some() {
                    self.check_room_to_propose(&plan)
                        .map_err(|e| e.to_string())?;
                }
                let (approval, plan) = (request.approval.id.clone(), Box::new(plan));
                self.submit_request(myself, *request);
                Ok(ManualAnswer::Requested { approval, plan })
            }
            Next::Run(setup) => {
                self.enqueue(myself, *setup)
                    .map_err(|n| Error::Busy(n).to_string())?;
                let (execution, incident) = (plan.execution, plan.incident);
                Ok(ManualAnswer::Started {
                    execution,
                    incident,
                })
            }
        }
    }
}

async fn draft(shared: &Shared, manual: Manual, playbook: &Playbook) -> Result<Draft, Error> {
    let mut incident = match &manual.incident {
        None => synthetic_incident(shared, &manual, playbook).await,
        Some(id) => {
            let found = (shared.ports.incident)(id.clone()).await;
            let found = found.filter(|i| i.state == IncidentState::Open);
            found.ok_or_else(|| Error::UnknownIncident(id.to_string()))?
        }
    };
    let (given, by) = (manual.params, manual.actor.name.clone());
    let mode = Mode::Manual { by };
    let plan = |incident| shared.draft(incident, None, playbook, &given, mode.clone(), None);
    let mut setup = plan(incident.clone()).await?;
    let other = shared
        .survey(&setup.intent.plan, playbook, &setup.env)
        .redirected_to(&given);
    if other.is_some() && manual.incident.is_none() {
        incident.service = other;
        setup = plan(incident).await?;
    }
    setup.intent.plan.proposed = manual.proposal.map(|reason| {
        Box::new(Proposed {
            by: manual.actor.name.clone(),
            reason: hale_model::redact::text(&reason).into_owned(),
        })
    });
    setup.intent.actor = Some(manual.actor);
    let reach = apply_reach(shared, &mut setup, &given);
    Ok(Draft {
        setup,
        given,
        reach,
    })
}

/// Returns the reach of a manual run, and leases the whole host if it goes beyond its service.
pub(super) fn apply_reach(
    shared: &Shared,
    setup: &mut Setup,
    given: &BTreeMap<String, Value>,
) -> Reach {
    let reach = shared
        .survey(&setup.intent.plan, &setup.playbook, &setup.env)
        .reach(given);

    // The window of a deploy keeps other runs from the services that its undo restarts.
    let is_undo = setup.playbook.name.as_str() == hale_model::deploy::UNDO_PLAYBOOK;
    if reach.beyond_service.is_some() && !is_undo {
        crate::plan::lease_host(&mut setup.intent.plan);
    }
    reach
}

/// Creates the incident under which a manual run is recorded if the caller named none.
async fn synthetic_incident(shared: &Shared, manual: &Manual, playbook: &Playbook) -> Incident {
    let at = wall();
    let service = manual.service.clone();
    // If the playbook lists exactly one service, that service is the default.
    let own = playbook
        .services
        .first()
        .and_then(|s| ServiceName::new(s.clone()).ok());
    Incident {
        id: IncidentId::at(at, entropy()),
        host: shared.host.clone(),
        environment: shared.environment.clone(),
        service: service.or(own.filter(|_| playbook.services.len() == 1)),
        tags: (shared.ports.tags)(()).await,
        opened_at: at,
        updated_at: at,
        resolved_at: None,
        state: IncidentState::Open,
        severity: Severity::Warning,
        title: match manual.proposal {
            Some(_) => format!("{} proposed {}", manual.actor.name, playbook.name),
            None if playbook.name.as_str() == hale_model::deploy::UNDO_PLAYBOOK => {
                format!("undo of a deploy, in the name of {}", manual.actor.name)
            }
            None => format!("{} started {} manually", manual.actor, playbook.name),
        },
        anomalies: vec![],
        events: vec![],
        traces: None,
        cause: None,
        changes: vec![],
        holders: vec![],
        peers: vec![],
        symptoms: vec![],
        root: None,
        dependency_recovered_at: None,
        cause_kind: None,
        urgency: hale_model::Urgency::None,
        top_consumers: vec![],
        signature: Digest::of(playbook.name.as_str().as_bytes()),
        recurrence_30d: 0,
        earlier_fix: None,
        circumstances: Default::default(),
    }
}
