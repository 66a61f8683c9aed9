//! What the actor and the tasks beside it share: configuration, ports, tools, clocks, keys.

use super::Ports;
use crate::actions::requirements::Checker;
use crate::actions::{Lookups, Stop, Tools};
use crate::config::ExecutorConfig;
use crate::error::Error;
use crate::guards::Guards;
use crate::journal::{Finished, Intent, JournalRecord, JournalWrite};
use crate::reach::Survey;
use crate::run::{Limits, Progress, Setup};
use crate::{env, plan};
use hale_model::execution::Mode;
use hale_model::ledger::{Answer, Command, EntryKind, LedgerError, Signed};
use hale_model::{
    ApprovalId, Decision, ExecutionId, HostName, Incident, Keypair, NodeId, Plan, Stage, Timestamp,
};
use hale_playbooks::{Playbook, SettleError, settle};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::future::Future;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The timeout of a ledger request.
const LEDGER_TIMEOUT: Duration = Duration::from_secs(10);
/// How often each database is checked for accepting connections.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(10);
/// The capacity of the progress queue. Further events are dropped.
const MAX_PROGRESS: usize = 256;
/// The timeout for publishing one progress event.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Shared {
    pub(super) config: ExecutorConfig,
    pub(super) host: HostName,
    pub(super) environment: String,
    keypair: Keypair,
    pub(super) ports: Ports,
    pub(super) tools: Tools,
    progress: mpsc::Sender<Progress>,
    /// The task that publishes progress. It ends with the actor and its runs.
    publisher: Arc<Owned<()>>,
}

impl Shared {
    pub(super) fn new(
        config: ExecutorConfig,
        host: HostName,
        environment: String,
        keypair: Keypair,
        ports: Ports,
    ) -> Self {
        let lookups = Lookups {
            leases: ports.leases.clone(),
            readings: ports.readings.clone(),
            secrets: ports.secrets.clone(),
            tags: ports.tags.clone(),
        };
        let (progress, mut told) = mpsc::channel(MAX_PROGRESS);
        let tell = ports.progress.clone();
        let teller = tokio::spawn(async move {
            while let Some(p) = told.recv().await {
                let _ = timeout(PROGRESS_TIMEOUT, tell(p)).await;
            }
        });
        Self {
            tools: Tools::new(&config, lookups),
            config,
            host,
            environment,
            keypair,
            ports,
            progress,
            publisher: Arc::new(Owned(teller)),
        }
    }

    /// Returns a copy with another configuration.
    pub(super) fn reconfigured(&self, config: ExecutorConfig) -> Self {
        Self {
            tools: self.tools.reconfigured(&config),
            config,
            host: self.host.clone(),
            environment: self.environment.clone(),
            keypair: self.keypair.clone(),
            ports: self.ports.clone(),
            progress: self.progress.clone(),
            publisher: Arc::clone(&self.publisher),
        }
    }

    /// Holds a connection to each database from now on, for as long as the actor lives.
    pub(super) fn stay_connected(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        tokio::spawn(async move {
            let mut was_told = BTreeMap::new();
            while let Some(shared) = weak.upgrade() {
                let failed: BTreeMap<_, _> = shared
                    .tools
                    .clients
                    .postgres
                    .stay_connected()
                    .await
                    .into_iter()
                    .collect();
                for (name, why) in &failed {
                    if was_told.get(name) != Some(why) {
                        tracing::warn!(database = %name, "failed to connect to the database for playbooks: {why}");
                    }
                }
                was_told = failed;
                drop(shared);
                sleep(RECONNECT_INTERVAL).await;
            }
        });
    }

    pub(super) fn node(&self) -> NodeId {
        self.keypair.node_id()
    }

    pub(super) fn sign(&self, kind: EntryKind, body: Vec<u8>) -> Signed {
        Signed::new(kind, body, &self.keypair)
    }

    /// Asks the ledger, with an end to the waiting.
    pub(super) async fn ledger(&self, command: Command) -> Result<Answer, LedgerError> {
        self.ledger_within(LEDGER_TIMEOUT, command).await
    }

    /// Asks the ledger, and waits so long.
    pub(super) async fn ledger_within(
        &self,
        patience: Duration,
        command: Command,
    ) -> Result<Answer, LedgerError> {
        let late = LedgerError::NoLeader(patience.as_millis() as u64);
        timeout(patience, (self.ports.ledger)(command))
            .await
            .unwrap_or(Err(late))
    }

    pub(super) fn tell(&self, progress: Progress) {
        // Who watches too slowly misses something; nobody waits for it.
        let _ = self.progress.try_send(progress);
    }

    pub(super) fn tell_of(&self, incident: &Incident, stage: Stage, text: String, detail: Value) {
        self.tell(Progress {
            at: wall(),
            stage,
            incident: incident.id.clone(),
            execution: None,
            host: incident.host.clone(),
            service: incident.service.clone(),
            text,
            detail,
        });
    }

    pub(super) fn limits(&self) -> Limits {
        Limits {
            lease_ttl: self.config.lease_ttl,
            queue_wait: self.config.queue_wait,
            regain_wait: self.config.regain_wait,
        }
    }

    pub(super) fn guards<'a>(
        &'a self,
        intent: &'a Intent,
        playbook: &'a Playbook,
        env: &'a hale_playbooks::Env,
        stop: Stop,
    ) -> Guards<'a> {
        Guards {
            tools: &self.tools,
            ports: &self.ports.guards,
            services: &self.config.services,
            intent,
            playbook,
            env,
            stop,
        }
    }

    /// Returns everything that a run needs, if the host has the programs for it.
    pub(super) async fn setup(
        &self,
        incident: Incident,
        decision: Option<Decision>,
        playbook: &Playbook,
        given: &BTreeMap<String, Value>,
        mode: Mode,
        approval: Option<ApprovalId>,
    ) -> Result<Setup, Error> {
        let setup = self
            .draft(incident, decision, playbook, given, mode, approval)
            .await?;
        check_requirements(&setup).await?;
        Ok(setup)
    }

    /// Settles the parameters and makes the plan, without reading the host.
    pub(super) async fn draft(
        &self,
        incident: Incident,
        decision: Option<Decision>,
        playbook: &Playbook,
        given: &BTreeMap<String, Value>,
        mode: Mode,
        approval: Option<ApprovalId>,
    ) -> Result<Setup, Error> {
        let incident = plan::settled(plan::sayable(incident));
        let none = BTreeMap::new();
        let before = self.env(&incident, &none).await;
        let why = |e: &dyn std::error::Error| match e.source() {
            Some(cause) => format!("{e}: {cause}"),
            None => e.to_string(),
        };
        let params = settle(playbook, &before, given).map_err(|e| Error::Parameters {
            playbook: playbook.name.clone(),
            why: why(&e),
        })?;
        let execution = ExecutionId::at(wall(), entropy());
        let mut env = self.env(&incident, &plan::settled(params.clone())).await;
        self.bind_target(playbook, &mut env);
        let mut plan = plan::of(&incident, playbook, params, execution);
        self.widen_lease(&mut plan, playbook, &env);
        plan::digest(&plan)?;
        let intent = Intent {
            plan,
            incident,
            decision: decision.map(plan::settled),
            mode,
            approval,
            actor: None,
            started_at: wall(),
        };
        Ok(Setup {
            intent,
            playbook: playbook.clone(),
            env,
            limits: self.limits(),
        })
    }

    pub(super) fn survey<'a>(
        &'a self,
        plan: &'a Plan,
        playbook: &'a Playbook,
        env: &'a hale_playbooks::Env,
    ) -> Survey<'a> {
        Survey {
            playbook,
            env,
            service: plan.service.as_ref(),
            config: &self.config,
            clients: &self.tools.clients,
        }
    }

    /// Leases the whole host for a plan that changes another service, so that the policies and the
    /// other runs of that service count.
    pub(super) fn widen_lease(
        &self,
        plan: &mut Plan,
        playbook: &Playbook,
        env: &hale_playbooks::Env,
    ) {
        if self.survey(plan, playbook, env).changes_another_service() {
            plan::lease_host(plan);
        }
    }

    pub(super) async fn env(
        &self,
        incident: &Incident,
        params: &BTreeMap<String, Value>,
    ) -> hale_playbooks::Env {
        let tags = (self.ports.tags)(()).await;
        self.env_with(incident, params, &tags)
    }

    /// Sets the variable `target`. If it names the unit of a configured service, it gets that
    /// service's settings.
    pub(super) fn bind_target(&self, playbook: &Playbook, env: &mut hale_playbooks::Env) {
        playbook.bind_target(env, |unit| {
            let is_it = |own: &str| hale_playbooks::facts::is_same_unit(own, unit);
            let mut services = self.config.services.iter();
            let (name, settings) =
                services.find(|(_, s)| s.get("unit").and_then(Value::as_str).is_some_and(is_it))?;
            let name = ("name".to_owned(), json!(name));
            Some([name].into_iter().chain(settings.clone()).collect())
        });
    }

    /// Reads the facts of a plan that `observe` mode only records.
    pub(super) async fn preview_facts(&self, setup: &mut Setup) {
        let facts = crate::facts::about(&setup.env, &self.tools.clients);
        let snapshot = facts.snapshot(&setup.playbook.facts()).await;
        let variable = hale_playbooks::facts::FACTS.to_owned();
        setup.env.insert(variable, snapshot.values.into());
    }

    fn env_with(
        &self,
        incident: &Incident,
        params: &BTreeMap<String, Value>,
        tags: &BTreeMap<String, String>,
    ) -> hale_playbooks::Env {
        let facts = incident
            .service
            .as_ref()
            .and_then(|s| self.config.services.get(s));
        env::base(incident, params, tags, facts)
    }

    /// What the probes of each of the playbooks see, or why its parameters can't be settled: then it can't
    /// run here.
    pub(super) async fn envs_of(
        &self,
        incident: &Incident,
        playbooks: &[Arc<Playbook>],
    ) -> Vec<Result<hale_playbooks::Env, SettleError>> {
        let tags = (self.ports.tags)(()).await;
        let before = self.env_with(incident, &BTreeMap::new(), &tags);
        let env_of = |playbook: &Arc<Playbook>| {
            let params = settle(playbook, &before, &BTreeMap::new())?;
            let mut env = self.env_with(incident, &params, &tags);
            self.bind_target(playbook, &mut env);
            Ok(env)
        };
        playbooks.iter().map(env_of).collect()
    }

    /// Hands over a report of an incident for which nothing was run. It is in the journal until
    /// it is taken.
    pub(super) fn report(self: &Arc<Self>, finished: Finished, remove: Vec<String>) {
        let shared = Arc::clone(self);
        let outcome = &finished.report.outcome;
        let stage = match outcome.status.as_str() {
            "escalated" => Some(Stage::Escalated),
            "denied" | "expired" => Some(Stage::Answered),
            _ => None,
        };
        if let Some(stage) = stage {
            let detail = json!({"status": outcome.status});
            self.tell_of(
                &finished.report.incident,
                stage,
                outcome.reason.clone(),
                detail,
            );
        }
        tokio::spawn(async move {
            let key = format!(
                "told_{}_{:08x}/00000000",
                finished.report.incident.id,
                entropy()
            );
            let record = JournalRecord::Finished(Box::new(finished.clone()));
            let put = serde_json::to_vec(&record).map(|bytes| vec![(key.clone(), bytes)]);
            let write = JournalWrite {
                put: put.unwrap_or_default(),
                remove,
            };
            if let Err(why) = (shared.ports.journal)(write).await {
                tracing::warn!("failed to journal the report; submitting it anyway: {why}");
            }
            shared.hand_over(finished, vec![key]).await;
        });
    }

    /// Hands over what ended until it is taken, then forgets it.
    pub(super) async fn hand_over(&self, finished: Finished, forget: Vec<String>) {
        let what = finished.report.incident.id.clone();
        let taken = persist("failed to submit the report", || {
            (self.ports.finished)(finished.clone())
        });
        taken.await;
        let write = JournalWrite {
            put: vec![],
            remove: forget,
        };
        if let Err(why) = (self.ports.journal)(write).await {
            // It is handed over once more after a restart, and known then.
            tracing::warn!(incident = %what, "failed to remove a submitted report from the journal: {why}");
        }
    }
}

pub(super) async fn check_requirements(setup: &Setup) -> Result<(), Error> {
    let playbook = setup.playbook.name.clone();
    let unmet = Checker::start().unmet(&setup.playbook, &setup.env).await;
    unmet.map_or(Ok(()), |why| Err(Error::Requirements { playbook, why }))
}

/// Tries until it works, slower each time.
pub(super) async fn persist<T, F, Fut>(what: &str, mut attempt: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
    let mut pause = Duration::from_millis(200);
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(why) => tracing::warn!("{what}: {why}; retrying"),
        }
        sleep(pause).await;
        pause = (pause * 2).min(MAX_RETRY_DELAY);
    }
}

/// The wall clock.
pub(super) fn wall() -> Timestamp {
    crate::actions::now()
}

/// Time since the host started, suspension included: a lease does not wait for a host that sleeps.
pub(super) fn monotonic() -> Duration {
    let t = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(t.tv_sec.unsigned_abs(), t.tv_nsec.unsigned_abs() as u32)
}

/// Tells apart ids of one second. The standard library seeds its hashers from the system.
pub(super) fn entropy() -> u32 {
    RandomState::new().hash_one(monotonic()) as u32
}

/// A task that ends with its owner.
pub(super) struct Owned<T>(pub(super) JoinHandle<T>);

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
