//! The executor actor: takes decisions, asks humans, and drives runs beside its mailbox, one at a
//! time on a scope. What a run does next is decided by [`crate::Run`] alone.

mod approvals;
mod diagnosis;
mod driver;
mod dry_run;
mod inspection;
mod manual;
mod proposal;
mod recovery;
mod rehearsal;
mod renewal;
mod routing;
mod shared;
mod spared;
mod succession;

use crate::config::ExecutorConfig;
use crate::grants::Grants;
use crate::journal::{Asked, Finished, Intent, JournalWrite};
use crate::run::{Event, Progress, Running, Setup};
use driver::Handle;
pub use dry_run::{DryRun, DryStep};
use hale_model::ledger::{Answer, Approval, Command, Lease, LedgerError, Refusal};
use hale_model::port::Port;
use hale_model::{
    ApprovalId, Decision, Diagnosis, EarlyStop, ExecutionId, HostName, Incident, IncidentId,
    Keypair, PlaybookName, Reading,
};
use hale_playbooks::{LazyPlaybook, Playbook};
pub use inspection::{Inspected, Inspection};
pub use manual::{Draft, Manual, ManualAnswer, Start};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use recovery::Recovered;
use shared::Shared;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
pub use succession::InterventionQuery;

/// The actor.
#[derive(Debug, Default, Clone, Copy)]
pub struct Executor;

/// Keys with their values, in the order of the keys.
pub type Rows = Vec<(String, Vec<u8>)>;

/// Where the actor asks and hands on.
#[derive(Clone)]
pub struct Ports {
    /// The ledger.
    pub ledger: Port<Command, Result<Answer, LedgerError>>,
    /// Writes the journal: on the platter when it answers.
    pub journal: Port<JournalWrite, Result<(), String>>,
    /// All that the journal holds.
    pub load_journal: Port<(), Result<Rows, String>>,
    /// Takes what ended. Whoever takes it keeps it: the grant is closed with it (or, where there
    /// is none, a record appended), and the journal forgets it. Told twice after a crash.
    pub finished: Port<Finished, Result<(), String>>,
    /// Reports that a run for this incident is about to make changes that it may roll back.
    pub changing: Port<IncidentId>,
    /// Returns a run of another node that has held a scope since this node lost its lease.
    pub intervention: Port<InterventionQuery, Result<Option<ExecutionId>, String>>,
    /// Tells who watches.
    pub progress: Port<Progress>,
    /// The grants that are not closed, as the ledger's majority knows them.
    pub leases: Port<(), Result<Vec<Lease>, String>>,
    /// Whether the cluster is frozen: asked once, before what a dead node left is taken up.
    pub frozen: Port<(), Result<bool, String>>,
    /// The approvals the ledger knows.
    pub approvals: Port<(), Result<Vec<Approval>, String>>,
    /// An incident as it is now.
    pub incident: Port<IncidentId, Option<Incident>>,
    /// The latest readings of the series that [`crate::actions::series_matches`] a pattern.
    pub readings: Port<String, Vec<Reading>>,
    /// A secret by its name.
    pub secrets: Port<String, Result<String, String>>,
    /// The host's tags as they are now.
    pub tags: Port<(), BTreeMap<String, String>>,
    /// What the guards ask.
    pub guards: crate::guards::Ports,
}

/// What the actor is given.
pub struct Arguments {
    /// How it is configured.
    pub config: ExecutorConfig,
    /// This host.
    pub host: HostName,
    /// Its environment: `production`.
    pub environment: String,
    /// The playbooks.
    pub playbooks: Vec<LazyPlaybook>,
    /// Signs intents and questions.
    pub keypair: Keypair,
    /// Where it asks and hands on.
    pub ports: Ports,
}

/// What the actor can be asked or told.
pub enum Message {
    /// A decision, to be run, asked about or escalated; answered when it is taken in.
    Decided(Box<Incident>, Box<Decision>, RpcReplyPort<()>),
    /// The ledger says how a question stands.
    ApprovalChanged(Box<Approval>),
    /// An incident's signals are normal again.
    IncidentResolved(IncidentId),
    /// Escalates an incident without a notification, for this reason.
    Unattended(Box<Incident>, String),
    /// The cluster was frozen or thawed.
    Frozen(bool),
    /// Plans a manual run, so that its caller can be authorized.
    DraftManual(Box<Manual>, RpcReplyPort<Result<Box<Draft>, String>>),
    /// Describes or starts a manual run whose caller is authorized.
    RunManual(
        Box<Draft>,
        Start,
        RpcReplyPort<Result<ManualAnswer, String>>,
    ),
    /// Internal: a run for this incident has passed its guards and changes the host.
    Acting(IncidentId),
    /// What the probes of playbooks find for an incident: changes nothing.
    Diagnose(
        Box<Incident>,
        Vec<PlaybookName>,
        EarlyStop,
        RpcReplyPort<Diagnosis>,
    ),
    /// Reads every fact about a service, or about the host alone.
    Inspect(Option<hale_model::ServiceName>, RpcReplyPort<Inspected>),
    /// What runs at the moment.
    Running(RpcReplyPort<Vec<Running>>),
    /// Other playbooks.
    Reload(Vec<LazyPlaybook>),
    /// Replaces the configuration. A run in progress keeps the one that it started with.
    Reconfigure(Box<ExecutorConfig>),
    /// What a dead node left was found: from the actor to itself.
    Recovered(Box<Recovered>),
    /// Internal: starts the successor of a run that lost its lease. It precedes that run's end.
    Successor(Box<recovery::Found>),
    /// The ledger granted this node a lease.
    Granted(Box<Lease>),
    /// A run is over and handed over, and has closed its grant or knew of none: from the actor to
    /// itself. It carries the run's intent if a guard requires approval for it.
    Ended(ExecutionId, bool, Option<Box<Intent>>),
    /// The ledger took a question, or did not: from the actor to itself.
    ApprovalSubmitted(ApprovalId, Result<(), Refusal>),
    /// An approved plan can be begun, or not any more: from the actor to itself.
    Approved(ApprovalId, Result<manual::Next, String>),
    /// A run by hand is planned, or can't be: from the actor to itself.
    ManualPlanned(
        Result<manual::Next, String>,
        RpcReplyPort<Result<ManualAnswer, String>>,
    ),
    /// A decision is planned, or can't be: from the actor to itself.
    Planned(Box<routing::Planned>),
    /// Internal: returns whether an approval request is still waiting.
    IsPending(ApprovalId, RpcReplyPort<bool>),
    /// Internal: the downstream that made this request necessary is no longer at fault.
    ResumeSpared(ApprovalId, Box<Incident>),
}

impl ractor::Message for Message {}

/// The actor's state.
pub struct State {
    shared: Arc<Shared>,
    playbooks: Arc<BTreeMap<PlaybookName, LazyPlaybook>>,
    /// Runs that are under way.
    running: BTreeMap<ExecutionId, Handle>,
    /// What is known of this node's grants.
    grants: Grants,
    /// Runs that wait for their scope or for room.
    waiting: VecDeque<Setup>,
    pending_approvals: BTreeMap<ApprovalId, Asked>,
    /// Incidents that were handed to a human: told once.
    escalated: VecDeque<IncidentId>,
    /// What came before the journal was read, in order.
    early: Option<Vec<Early>>,
    /// None until the ledger has said.
    is_frozen: Option<bool>,
}

/// The most that waits until the journal is read.
const MAX_EARLY: usize = 256;

/// What came before the journal was read.
enum Early {
    Decided(Box<Incident>, Box<Decision>),
    Answered(Box<Approval>),
    Resolved(IncidentId),
}

impl Actor for Executor {
    type Msg = Message;
    type State = State;
    type Arguments = Arguments;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        arguments: Arguments,
    ) -> Result<State, ActorProcessingErr> {
        let playbooks = by_name(arguments.playbooks);
        let shared = Arc::new(Shared::new(
            arguments.config,
            arguments.host,
            arguments.environment,
            arguments.keypair,
            arguments.ports,
        ));
        shared.stay_connected();
        recovery::look(Arc::clone(&shared), myself);
        Ok(State {
            shared,
            playbooks: Arc::new(playbooks),
            running: BTreeMap::new(),
            grants: Grants::default(),
            waiting: VecDeque::new(),
            pending_approvals: BTreeMap::new(),
            escalated: VecDeque::new(),
            early: Some(vec![]),
            is_frozen: None,
        })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Decided(incident, decision, reply) => {
                state
                    .take(&myself, Early::Decided(incident, decision))
                    .await;
                let _ = reply.send(());
            }
            Message::Planned(planned) => state.planned(&myself, *planned),
            Message::IsPending(id, reply) => {
                let _ = reply.send(state.pending_approvals.contains_key(&id));
            }
            Message::ResumeSpared(id, incident) => state.resume_spared(&myself, &id, incident),
            Message::ApprovalChanged(approval) => {
                state.take(&myself, Early::Answered(approval)).await;
            }
            Message::ApprovalSubmitted(id, put) => state.approval_submitted(&id, put),
            Message::Approved(id, next) => state.approved(&myself, &id, next),
            Message::Acting(incident) => state.withdraw_requests_of(&incident),
            Message::IncidentResolved(id) => state.take(&myself, Early::Resolved(id)).await,
            Message::Unattended(incident, why) => state.unattended(*incident, why),
            Message::Frozen(frozen) => {
                state.is_frozen = Some(frozen);
                for run in state.running.values() {
                    run.tell(Event::Frozen(frozen)).await;
                }
            }
            Message::Diagnose(incident, playbooks, enough, reply) => {
                state.diagnose(*incident, &playbooks, enough, reply);
            }
            Message::Inspect(service, reply) => state.inspect(service, reply),
            Message::DraftManual(manual, reply) => state.draft_manual(*manual, reply),
            Message::RunManual(draft, start, reply) => {
                state.run_manual(&myself, *draft, start, reply)
            }
            Message::ManualPlanned(next, reply) => {
                let _ = reply.send(next.and_then(|next| state.start_manual(&myself, next)));
            }
            Message::Running(reply) => {
                let _ = reply.send(state.running.values().map(Handle::shown).collect());
            }
            Message::Reload(playbooks) => state.playbooks = Arc::new(by_name(playbooks)),
            Message::Reconfigure(config) if *config == state.shared.config => {}
            Message::Reconfigure(config) => {
                state.shared = Arc::new(state.shared.reconfigured(*config));
                state.shared.stay_connected();
                state.start_waiting(&myself);
            }
            Message::Recovered(recovered) => state.recovered(&myself, *recovered).await,
            Message::Successor(found) => state.take_up(&myself, *found, true),
            Message::Granted(lease) => state.granted(*lease),
            Message::Ended(id, has_closed, unapproved) => {
                if let Some(run) = state.running.remove(&id) {
                    state.resume_approved(&myself, &run.incident);
                }
                let left = state.grants.ended(&id, has_closed);
                left.into_iter().for_each(|lease| state.close_orphan(lease));
                state.start_waiting(&myself);
                if let Some(Intent {
                    incident,
                    decision: Some(decision),
                    ..
                }) = unapproved.map(|i| *i)
                {
                    state.decided(&myself, Box::new(incident), Box::new(decision));
                }
            }
        }
        Ok(())
    }
}

impl State {
    fn playbook(&self, name: &PlaybookName) -> Option<Arc<Playbook>> {
        self.playbooks.get(name)?.get()
    }
}

fn by_name(playbooks: Vec<LazyPlaybook>) -> BTreeMap<PlaybookName, LazyPlaybook> {
    playbooks.into_iter().map(|p| (p.name.clone(), p)).collect()
}

impl State {
    /// Takes in what was said, once it is known what a dead node left.
    async fn take(&mut self, myself: &ActorRef<Message>, said: Early) {
        match (&mut self.early, said) {
            (Some(early), said) if early.len() < MAX_EARLY => early.push(said),
            (Some(_), _) => tracing::warn!(
                "dropping a message: the queue is full while the journal is being recovered"
            ),
            (None, Early::Decided(incident, decision)) => {
                self.decided(myself, incident, decision);
            }
            (None, Early::Answered(approval)) => self.approval_changed(myself, *approval),
            (None, Early::Resolved(id)) => self.incident_resolved(&id).await,
        }
    }

    /// Begins a run as soon as its scope and the number of runs allow.
    fn begin(&mut self, myself: &ActorRef<Message>, setup: Setup) -> Result<(), usize> {
        if self.waiting.len() >= self.shared.config.max_waiting {
            return Err(self.waiting.len());
        }
        // If the fault outlasts this run, it is escalated again.
        let incident = &setup.intent.plan.incident;
        self.escalated.retain(|id| id != incident);
        self.waiting.push_back(setup);
        self.start_waiting(myself);
        Ok(())
    }

    fn start_waiting(&mut self, myself: &ActorRef<Message>) {
        let mut at = 0;
        while self.running.len() < self.shared.config.max_runs && at < self.waiting.len() {
            let scope = &self.waiting[at].intent.plan.scope;
            let mut before = self.waiting.iter().take(at).map(|s| &s.intent.plan.scope);
            let is_taken = self.running.values().any(|r| r.scope.conflicts(scope))
                || before.any(|s| s.conflicts(scope));
            if is_taken {
                at += 1;
                continue;
            }
            if let Some(setup) = self.waiting.remove(at) {
                self.start(myself, driver::Start::Fresh(Box::new(setup)));
            }
        }
    }

    fn start(&mut self, myself: &ActorRef<Message>, start: driver::Start) {
        let handle = driver::start(
            Arc::clone(&self.shared),
            myself,
            start,
            self.is_frozen == Some(true),
        );
        self.running.insert(handle.execution.clone(), handle);
    }

    /// Whether an incident is being worked on, or will be.
    fn is_underway(&self, incident: &IncidentId) -> bool {
        self.running.values().any(|r| r.incident == *incident)
            || self
                .waiting
                .iter()
                .any(|s| s.intent.plan.incident == *incident)
    }

    /// Remembers that a human was told; false if one was before.
    fn is_first_escalation(&mut self, incident: &IncidentId) -> bool {
        const MAX_REMEMBERED: usize = 1024;
        if self.escalated.contains(incident) {
            return false;
        }
        if self.escalated.len() >= MAX_REMEMBERED {
            self.escalated.pop_front();
        }
        self.escalated.push_back(incident.clone());
        true
    }
}
