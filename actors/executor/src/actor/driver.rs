//! Drives one run: feeds events to the state machine and performs the effects that it returns.

use super::Message;
use super::scope_lock::ScopeLock;
use super::shared::{AbortOnDrop, Shared, monotonic, retry, wall};
use super::succession::{self, InterventionQuery};
use crate::actions::{Context, Level, Previous, Stop, UndoLog, end_leftovers, lock};
use crate::journal::{self, JournalWrite, Progressed};
use crate::plan;
use crate::run::{ActionResult, Effect, Event, Guard, Perform, Point, Run, Running, Setup};
use hale_model::execution::Mode;
use hale_model::ledger::{Acquire, Answer, Command, EntryKind, Lease, Refusal, Scope};
use hale_model::{ExecutionId, IncidentId, IncidentState, Stage};
use hale_playbooks::language::Action;
use ractor::ActorRef;
use serde_json::Value;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

/// The capacity of a run's event queue.
const MAX_EVENTS: usize = 64;
/// Caps each sleep, because timers stop while a host is suspended but leases still expire.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// The maximum number of attempts at a journal write. On a full disk, the retries leave time to
/// release the reserved space and reopen the store.
const MAX_JOURNAL_ATTEMPTS: u32 = 40;

/// After this long with the guards and without a lease, a run lets others go first.
const YIELD_DELAY: Duration = Duration::from_secs(1);

/// A new run, or one that was recovered from the journal.
pub(super) enum Start {
    Fresh(Box<Setup>),
    Found {
        setup: Box<Setup>,
        progressed: Box<Progressed>,
        lease: Option<Box<Lease>>,
        is_open: bool,
    },
}

/// A handle to a run in progress. Dropping it aborts the run and kills its processes.
pub(super) struct Handle {
    pub(super) execution: ExecutionId,
    pub(super) incident: IncidentId,
    pub(super) scope: Scope,
    events: mpsc::Sender<Event>,
    status: Arc<Mutex<Running>>,
    _task: AbortOnDrop<()>,
}

impl Handle {
    pub(super) async fn notify(&self, event: Event) {
        // The channel is closed once the run has ended.
        let _ = self.events.send(event).await;
    }

    /// Returns whether the run waits for the host, and so needs neither its scope nor a slot.
    pub(super) fn yields(&self) -> bool {
        let status = lock(&self.status);
        status.fence.is_none()
            && status.doing == crate::run::AWAITS_GUARDS
            && wall().since(status.started_at) >= YIELD_DELAY
    }

    pub(super) fn status(&self) -> Running {
        lock(&self.status).clone()
    }
}

pub(super) fn start(
    shared: Arc<Shared>,
    myself: &ActorRef<Message>,
    start: Start,
    is_frozen: bool,
) -> Handle {
    let (events, inbox) = mpsc::channel(MAX_EVENTS);
    let mut previous = vec![];
    let (run, first, leftover) = match start {
        Start::Fresh(setup) => (Run::new(*setup), Event::Begin, None),
        Start::Found {
            setup,
            progressed,
            lease,
            is_open,
        } => {
            let leftover = progressed.in_flight.clone();
            previous.clone_from(&progressed.previous);
            let run = Run::recovered(*setup, *progressed);
            (
                run,
                Event::Resume {
                    lease: lease.map(|l| *l),
                    is_open,
                },
                leftover,
            )
        }
    };
    let status = Arc::new(Mutex::new(run.running()));
    let plan = &run.intent().plan;
    let (execution, incident, scope) = (
        plan.execution.clone(),
        plan.incident.clone(),
        plan.scope.clone(),
    );
    let context = Context {
        execution: execution.clone(),
        host: plan.host.clone(),
        service: plan.service.clone(),
        offsets: Arc::default(),
        secrets: Arc::default(),
        undo: Arc::new(undo_log(&shared, &execution, previous)),
        approved: crate::actions::Approved::of(plan),
        is_built_in: crate::actions::is_built_in(&plan.playbook),
        stays_within_service: shared.stays_within_service(plan, run.playbook(), run.env()),
    };
    let scope_lock = match &first {
        Event::Resume { lease: Some(_), .. } => OnceLock::from(shared.scopes.seize(scope.clone())),
        _ => OnceLock::new(),
    };
    let driver = Driver {
        executor: myself.clone(),
        shared,
        run,
        context,
        events: events.clone(),
        inbox,
        status: Arc::clone(&status),
        tasks: JoinSet::new(),
        action: None,
        guard: None,
        request: None,
        scope_lock: Arc::new(scope_lock),
        journaled: vec![],
        has_closed: false,
        is_changing: false,
    };
    let (myself, id) = (myself.clone(), execution.clone());
    let task = tokio::spawn(async move {
        let (has_closed, unapproved) = Box::pin(driver.run(first, leftover, is_frozen)).await;
        let _ = myself.cast(Message::Ended(id, has_closed, unapproved));
    });
    Handle {
        execution,
        incident,
        scope,
        events,
        status,
        _task: AbortOnDrop(task),
    }
}

fn undo_log(shared: &Arc<Shared>, execution: &ExecutionId, previous: Vec<Previous>) -> UndoLog {
    let (shared, key) = (Arc::clone(shared), journal::undo_key(execution));
    let save = move |previous| {
        let (shared, key) = (Arc::clone(&shared), key.clone());
        async move { write(&shared, key, &journal::JournalRecord::Undo { previous }).await }
    };
    UndoLog::new(previous, hale_model::port::port(save))
}

struct Driver {
    executor: ActorRef<Message>,
    shared: Arc<Shared>,
    run: Run,
    context: Context,
    events: mpsc::Sender<Event>,
    inbox: mpsc::Receiver<Event>,
    status: Arc<Mutex<Running>>,
    tasks: JoinSet<()>,
    /// The ticket and stop signal of the current action.
    action: Option<(u64, watch::Sender<Level>)>,
    /// The guards' latest examination. The next one or the run's end cancels it.
    guard: Option<AbortHandle>,
    /// The request for the lease, which a waiting run repeats.
    request: Option<Acquire>,
    /// Keeps probes out of the run's scope from its grant to its end.
    scope_lock: Arc<OnceLock<ScopeLock>>,
    journaled: Vec<String>,
    /// Whether the run's report closed a grant.
    has_closed: bool,
    /// Whether it has reported that it makes changes.
    is_changing: bool,
}

impl Driver {
    /// Runs to the end. Returns whether it closed a grant, and its intent if that needs approval.
    async fn run(
        mut self,
        first: Event,
        leftover: Option<journal::InFlight>,
        is_frozen: bool,
    ) -> (bool, Option<Box<journal::Intent>>) {
        if let Some(f) = leftover {
            self.end_leftovers(&f).await;
        }
        self.remember_logs();
        if is_frozen {
            self.notify(Event::Frozen(true)).await;
        }
        // The incident may have resolved during planning, approval or queueing.
        if first == Event::Begin && !matches!(self.run.intent().mode, Mode::Manual { .. }) {
            let id = self.run.intent().plan.incident.clone();
            let now = (self.shared.ports.incident)(id).await;
            if now.is_some_and(|i| i.state == IncidentState::Resolved) {
                self.notify(Event::IncidentResolved).await;
            }
        }
        self.notify(first).await;
        while !self.run.is_over() {
            let event = self.next().await;
            self.notify(event).await;
        }
        let unapproved = self.run.needs_approval().then(|| self.run.intent().clone());
        (self.has_closed, unapproved.map(Box::new))
    }

    async fn next(&mut self) -> Event {
        let wake = self
            .run
            .next_wake()
            .map(|w| w.saturating_sub(monotonic()).min(MAX_SLEEP));
        tokio::select! {
            event = self.inbox.recv() => event.unwrap_or(Event::Tick),
            // Reap finished tasks.
            Some(_) = self.tasks.join_next(), if !self.tasks.is_empty() => Event::Tick,
            () = sleep(wake.unwrap_or(MAX_SLEEP)) => Event::Tick,
        }
    }

    async fn notify(&mut self, event: Event) {
        let effects = self.run.on(monotonic(), wall(), event);
        *lock(&self.status) = self.run.running();
        for effect in effects {
            self.apply(effect).await;
        }
    }

    async fn apply(&mut self, effect: Effect) {
        match effect {
            Effect::Journal { seq, record } => {
                let key = journal::key(&self.context.execution, seq);
                self.journaled.push(key.clone());
                let shared = Arc::clone(&self.shared);
                self.spawn(async move {
                    let result = write(&shared, key, &record).await;
                    Event::Journaled { seq, result }
                });
            }
            Effect::Acquire { ask } => self.acquire(ask),
            Effect::Renew { ask, fence } => {
                let shared = Arc::clone(&self.shared);
                let ttl_ms = shared.config.lease_ttl.as_millis() as u64;
                let command = Command::Renew {
                    fence,
                    holder: shared.node(),
                    ttl_ms,
                };
                self.spawn(async move {
                    Event::Renewed {
                        ask,
                        answer: shared.ledger(command).await,
                    }
                });
            }
            Effect::Guard(guard) => {
                if self.run.running().fence.is_none() {
                    (self.shared.ports.started)(self.run.intent().plan.incident.clone()).await;
                    self.executor
                        .send_after(YIELD_DELAY * 2, || Message::StartWaiting);
                }
                self.guard(*guard);
            }
            Effect::Examine { ticket } => {
                let shared = Arc::clone(&self.shared);
                let incident = self.run.intent().incident.clone();
                self.spawn(async move {
                    let service = Box::pin(shared.examine_service(&incident)).await;
                    Event::Examined { ticket, service }
                });
            }
            Effect::Perform(perform) => {
                self.announce(&perform).await;
                self.perform(*perform);
            }
            Effect::Stop { ticket } => {
                if let Some((_, stop)) = self.action.as_ref().filter(|(t, _)| *t == ticket) {
                    let _ = stop.send(Level::Gently);
                }
            }
            Effect::KillChildren => {
                if let Some((_, stop)) = &self.action {
                    let _ = stop.send(Level::AtOnce);
                }
            }
            Effect::Progress(progress) => {
                // Progress is queued, so it could arrive after the run's report.
                if progress.stage == Stage::Leased {
                    (self.shared.ports.started)(progress.incident.clone()).await;
                }
                self.shared.publish(progress);
            }
            Effect::Finish(finished) => {
                self.has_closed = finished.close.is_some();
                let mut keys = std::mem::take(&mut self.journaled);
                let records = self.run.records();
                let execution = &self.context.execution;
                keys.extend((0..records).map(|seq| journal::key(execution, seq)));
                let has_undo = !self.context.undo.is_empty();
                keys.extend(has_undo.then(|| journal::undo_key(execution)));
                let approval = self.run.intent().approval.as_ref();
                keys.extend(approval.map(journal::approval_key));
                keys.sort();
                keys.dedup();
                let mut finished = *finished;
                // Only a report that closes a lease may differ from its copy in the journal.
                if finished.close.is_some() {
                    self.shared.warn_of_start(&mut finished).await;
                }
                if let Some(next) = succession::submit_report(&self.shared, finished, keys).await {
                    let _ = self.executor.cast(Message::Successor(Box::new(next)));
                }
            }
        }
    }

    /// Reports the first change of a run. With a rollback, that keeps its incident open.
    async fn announce(&mut self, perform: &Perform) {
        let is_change = perform.phase == journal::Phase::Steps && perform.step.may_change();
        if is_change && !std::mem::replace(&mut self.is_changing, true) {
            let incident = self.run.intent().plan.incident.clone();
            let _ = self.executor.cast(Message::Acting(incident.clone()));
            let has_rollback = !self.run.playbook().rollback.is_empty();
            (self.shared.ports.changing)((incident, has_rollback)).await;
        }
    }

    /// Spawns a task and delivers its result to the run as an event.
    fn spawn(&mut self, work: impl Future<Output = Event> + Send + 'static) -> AbortHandle {
        let events = self.events.clone();
        self.tasks.spawn(async move {
            let _ = events.send(work.await).await;
        })
    }

    fn guard(&mut self, guard: Guard) {
        let shared = Arc::clone(&self.shared);
        let (intent, playbook) = (self.run.intent().clone(), self.run.playbook().clone());
        let predecessor = self
            .run
            .predecessor()
            .filter(|_| guard.point == Point::Admission);
        let query = predecessor.map(|predecessor| InterventionQuery {
            scope: intent.plan.scope.clone(),
            since: predecessor.fence,
        });
        let examination = self.spawn(async move {
            if let Some(query) = query
                && let Some(verdict) = succession::intervention(&shared, query).await
            {
                let ticket = guard.ticket;
                return Event::Guarded { ticket, verdict };
            }
            let (_running, stop) = Stop::channel();
            let guards = shared.guards(&intent, &playbook, &guard.env, stop);
            Event::Guarded {
                ticket: guard.ticket,
                verdict: guards.examine(&guard).await,
            }
        });
        if let Some(former) = self.guard.replace(examination) {
            former.abort();
        }
    }

    fn acquire(&mut self, ask: u64) {
        let shared = Arc::clone(&self.shared);
        let request = self.request.take().map_or_else(|| self.sign_request(), Ok);
        self.request = request.clone().ok();
        let scope = self.run.intent().plan.scope.clone();
        let kept = Arc::clone(&self.scope_lock);

        self.spawn(async move {
            let scope_lock = shared.scopes.lock_for_run(scope).await;
            let answer = match request {
                Ok(request) => shared.ledger(Command::Acquire(request)).await,
                Err(refusal) => Ok(Answer::Refused(refusal)),
            };
            if matches!(answer, Ok(Answer::Granted { .. })) {
                let _ = kept.set(scope_lock);
            }
            Event::Leased { ask, answer }
        });
    }

    /// Returns the run's request for its lease. A restarted node must produce identical bytes.
    fn sign_request(&self) -> Result<Acquire, Refusal> {
        let (shared, intent) = (&self.shared, self.run.intent());
        let plan = &intent.plan;
        let max_hosts_percent = shared
            .config
            .max_hosts_percent
            .filter(|_| intent.mode == Mode::Autonomous);
        let body = plan::intent(
            plan,
            self.run.playbook(),
            intent.decision.as_ref(),
            &intent.mode,
            intent.started_at,
            Some(plan::Pacing {
                max_hosts_percent,
                rollout: self.run.rollout_claim(),
            }),
            intent.actor.as_ref(),
        );
        let request = body.and_then(|body| {
            Ok(Acquire {
                scope: plan.scope.clone(),
                holder: shared.node(),
                ttl_ms: shared.config.lease_ttl.as_millis() as u64,
                execution: plan.execution.clone(),
                plan_digest: plan::digest(plan)?,
                playbook: plan.playbook.clone(),
                service: plan.service.clone(),
                approval: intent.approval.clone(),
                entry: shared.sign(EntryKind::Intent, body),
            })
        });
        request.map_err(|e| Refusal::BadEntry(e.to_string()))
    }

    fn perform(&mut self, perform: Perform) {
        let ticket = perform.ticket;
        let (sender, stop) = Stop::channel();
        self.action = Some((ticket, sender));
        let (shared, context) = (Arc::clone(&self.shared), self.context.clone());
        self.spawn(async move {
            // Use a separate task, so that a panic fails the step instead of losing the run.
            let work =
                tokio::spawn(async move { shared.tools.perform(&context, perform, stop).await });
            let mut work = AbortOnDrop(work);
            let result = (&mut work.0).await.unwrap_or_else(|e| {
                ActionResult::failed(Value::Null, format!("the step's task failed: {e}"))
            });
            Event::Performed { ticket, result }
        });
    }

    /// Kills the processes that an interrupted step left behind. This must precede all other work.
    async fn end_leftovers(&self, f: &journal::InFlight) {
        let step = self.run.journaled_step(f.phase, f.index);
        let Some(name) = step.map(|step| step.name.clone()) else {
            return;
        };
        let (execution, phase) = (self.context.execution.clone(), f.phase);
        let work = move || end_leftovers(&execution, phase, &name);
        for left in tokio::task::spawn_blocking(work).await.unwrap_or_default() {
            tracing::warn!(pid = left.pid, step = %left.step, "killed a process left behind by an interrupted run");
        }
    }

    /// Records the current length of each log that the playbook checks, if its path is known yet.
    fn remember_logs(&self) {
        let playbook = self.run.playbook();
        let parts = [
            &playbook.pre_execution_checks,
            &playbook.steps,
            &playbook.verification,
        ];
        let env = self.run.env();
        let mut offsets = lock(&self.context.offsets);
        for step in parts.into_iter().flatten() {
            if let Action::LogCheck(check) = &step.action {
                let known = env.get("service").and_then(|s| s.get("log_path"));
                let path = match &check.path {
                    Some(path) => path.render_text(env).ok(),
                    None => known.and_then(|p| p.as_str()).map(str::to_owned),
                };
                if let Some(path) = path {
                    offsets.remember(Path::new(&path));
                }
            }
        }
    }
}

async fn write(
    shared: &Shared,
    key: String,
    record: &journal::JournalRecord,
) -> Result<(), String> {
    let bytes = serde_json::to_vec(record).map_err(|e| e.to_string())?;
    let mut attempts = 0;
    loop {
        let write = JournalWrite {
            put: vec![(key.clone(), bytes.clone())],
            remove: vec![],
        };
        attempts += 1;
        match (shared.ports.journal)(write).await {
            Err(_) if attempts < MAX_JOURNAL_ATTEMPTS => sleep(Duration::from_millis(200)).await,
            result => return result,
        }
    }
}

/// Calls a port until it succeeds.
pub(super) async fn look_up<T>(
    context: &str,
    port: &hale_model::port::Port<(), Result<T, String>>,
) -> T {
    retry(context, || port(())).await
}
