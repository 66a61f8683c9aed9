//! The configuration, ports, tools, clocks and keys that the actor shares with its tasks.

use super::Ports;
use super::scope_lock::Scopes;
use crate::actions::requirements::Checker;
use crate::actions::{Lookups, Stop, Tools, lock};
use crate::config::ExecutorConfig;
use crate::error::Error;
use crate::facts::Cache;
use crate::guards::{Guards, Purpose, Round};
use crate::journal::{Finished, Intent, JournalRecord, JournalWrite};
use crate::reach::Survey;
use crate::run::{Limits, Progress, Setup};
use crate::{env, plan};
use hale_model::execution::Mode;
use hale_model::ledger::{Answer, Command, EntryKind, LedgerError, Signed};
use hale_model::{
    ApprovalId, Decision, ExecutionId, HostName, Incident, Keypair, NodeId, Plan, PlaybookName,
    Stage, Timestamp,
};
use hale_playbooks::{LazyPlaybook, Playbook, SettleError, settle};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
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
    pub(super) scopes: Scopes,
    playbooks: Arc<Mutex<BTreeMap<PlaybookName, LazyPlaybook>>>,
    progress: mpsc::Sender<Progress>,
    /// The task that publishes progress. It ends with the actor and its runs.
    publisher: Arc<AbortOnDrop<()>>,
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
            incident: ports.incident.clone(),
            leases: ports.leases.clone(),
            readings: ports.readings.clone(),
            secrets: ports.secrets.clone(),
            tags: ports.tags.clone(),
        };
        let (progress, mut events) = mpsc::channel(MAX_PROGRESS);
        let publish = ports.progress.clone();
        let publisher = tokio::spawn(async move {
            while let Some(p) = events.recv().await {
                let _ = timeout(PROGRESS_TIMEOUT, publish(p)).await;
            }
        });
        Self {
            tools: Tools::new(&config, lookups),
            scopes: Scopes::default(),
            playbooks: Arc::default(),
            config,
            host,
            environment,
            keypair,
            ports,
            progress,
            publisher: Arc::new(AbortOnDrop(publisher)),
        }
    }

    /// Returns a copy with another configuration.
    pub(super) fn reconfigured(&self, config: ExecutorConfig) -> Self {
        Self {
            tools: self.tools.reconfigured(&config),
            scopes: self.scopes.clone(),
            playbooks: Arc::clone(&self.playbooks),
            config,
            host: self.host.clone(),
            environment: self.environment.clone(),
            keypair: self.keypair.clone(),
            ports: self.ports.clone(),
            progress: self.progress.clone(),
            publisher: Arc::clone(&self.publisher),
        }
    }

    /// Keeps a connection to each database open for the lifetime of this configuration.
    pub(super) fn stay_connected(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        tokio::spawn(async move {
            let mut logged = BTreeMap::new();
            while let Some(shared) = weak.upgrade() {
                let failed: BTreeMap<_, _> = shared
                    .tools
                    .resources
                    .clients
                    .postgres
                    .stay_connected()
                    .await
                    .into_iter()
                    .collect();
                for (name, why) in &failed {
                    if logged.get(name) != Some(why) {
                        tracing::warn!(database = %name, "failed to connect to the database for playbooks: {why}");
                    }
                }
                logged = failed;
                drop(shared);
                sleep(RECONNECT_INTERVAL).await;
            }
        });
    }

    /// Replaces the playbooks.
    pub(super) fn load(&self, playbooks: Vec<LazyPlaybook>) {
        *lock(&self.playbooks) = playbooks.into_iter().map(|p| (p.name.clone(), p)).collect();
    }

    pub(super) fn playbook(&self, name: &PlaybookName) -> Option<Arc<Playbook>> {
        let known = lock(&self.playbooks).get(name).cloned();
        known?.get()
    }

    pub(super) fn node(&self) -> NodeId {
        self.keypair.node_id()
    }

    pub(super) fn sign(&self, kind: EntryKind, body: Vec<u8>) -> Signed {
        Signed::new(kind, body, &self.keypair)
    }

    /// Submits a command to the ledger, and waits a limited time for the response.
    pub(super) async fn ledger(&self, command: Command) -> Result<Answer, LedgerError> {
        let timed_out = LedgerError::NoLeader(LEDGER_TIMEOUT.as_millis() as u64);
        timeout(LEDGER_TIMEOUT, (self.ports.ledger)(command))
            .await
            .unwrap_or(Err(timed_out))
    }

    pub(super) fn publish(&self, progress: Progress) {
        // Drop the event rather than block on a slow subscriber.
        let _ = self.progress.try_send(progress);
    }

    pub(super) fn publish_for(
        &self,
        incident: &Incident,
        stage: Stage,
        text: String,
        detail: Value,
    ) {
        self.publish(Progress {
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
            round: Round::new(
                Purpose::Run,
                Arc::new(Cache::new(Arc::clone(&self.tools.resources))),
            ),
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

    /// Resolves the parameters and builds the plan, without reading the host.
    pub(super) async fn draft(
        &self,
        incident: Incident,
        decision: Option<Decision>,
        playbook: &Playbook,
        given: &BTreeMap<String, Value>,
        mode: Mode,
        approval: Option<ApprovalId>,
    ) -> Result<Setup, Error> {
        let incident = plan::settled(plan::with_finite_numbers(incident));
        let none = BTreeMap::new();
        let before = self.env(&incident, &none).await;
        let params = settle(playbook, &before, given).map_err(|e| Error::Parameters {
            playbook: playbook.name.clone(),
            why: hale_model::error::with_causes(&e),
        })?;
        let execution = ExecutionId::at(wall(), entropy());
        let mut env = self.env(&incident, &plan::settled(params.clone())).await;
        self.bind_target(playbook, &mut env);
        let mut plan = plan::of(&incident, playbook, params, execution);
        self.widen_lease(&mut plan, playbook, &env);
        plan::digest(&plan)?;
        let unattended = decision.as_ref().filter(|_| mode == Mode::Autonomous);
        plan.standing_approval = unattended.and_then(|d| Some(d.runs_under()?.id.clone()));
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
            clients: &self.tools.resources.clients,
        }
    }

    /// Returns whether a plan leases and changes only its service.
    pub(super) fn stays_within_service(
        &self,
        plan: &Plan,
        playbook: &Playbook,
        env: &hale_playbooks::Env,
    ) -> bool {
        let reach = self.survey(plan, playbook, env).reach(&BTreeMap::new());
        plan.scope.service().is_some() && reach.beyond_service.is_none()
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
            let is_match = |own: &str| hale_playbooks::facts::is_same_unit(own, unit);
            let mut services = self.config.services.iter();
            let (name, settings) = services
                .find(|(_, s)| s.get("unit").and_then(Value::as_str).is_some_and(is_match))?;
            let name = ("name".to_owned(), json!(name));
            Some([name].into_iter().chain(settings.clone()).collect())
        });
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
        let mut env = env::base(incident, params, tags, facts);

        // A remedy may depend on the kind of playbook that has failed, whatever its name.
        let failed = incident.failed_playbooks();
        let failed = Vec::from_iter(failed.filter_map(|name| self.playbook(&name)));
        if let Some(Value::Object(incident)) = env.get_mut("incident")
            && !failed.is_empty()
        {
            let tags = BTreeSet::from_iter(failed.iter().flat_map(|playbook| &playbook.tags));
            incident.insert("failed_tags".into(), json!(tags));

            // Only facts read this: a fault that outlasts a restart is no isolated crash.
            let has_restarted = failed.iter().any(|playbook| playbook.is_restart());
            incident.insert("has_failed_restart".into(), has_restarted.into());
        }

        // A workload's incident has no service.
        if let Some(options) = &self.config.kubectl_options
            && let Some(Value::Object(service)) = env.get_mut("service")
        {
            let own = service.entry(crate::config::KUBECTL_OPTIONS);
            own.or_insert_with(|| options.clone());
        }
        env
    }

    /// Returns the probe environment of each playbook. An error means that its parameters cannot be
    /// resolved, so it cannot run on this host.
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

    /// Submits a report for an incident without a run. The journal holds it until it is accepted.
    pub(super) fn report(self: &Arc<Self>, mut finished: Finished, remove: Vec<String>) {
        let shared = Arc::clone(self);
        let outcome = &finished.report.outcome;
        let stage = match outcome.status.as_str() {
            "escalated" => Some(Stage::Escalated),
            "denied" | "expired" => Some(Stage::Answered),
            _ => None,
        };
        if let Some(stage) = stage {
            let detail = json!({"status": outcome.status});
            self.publish_for(
                &finished.report.incident,
                stage,
                outcome.reason.clone(),
                detail,
            );
        }
        tokio::spawn(async move {
            shared.warn_of_start(&mut finished).await;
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
            shared.submit_report(finished, vec![key]).await;
        });
    }

    /// Adds to an escalation what starting its service would risk.
    pub(super) async fn warn_of_start(&self, finished: &mut Finished) {
        let (incident, outcome) = (&finished.report.incident, &mut finished.report.outcome);
        let is_escalation = outcome.status == hale_model::OutcomeStatus::Escalated;
        let Some(service) = incident.service.as_ref().filter(|_| is_escalation) else {
            return;
        };
        let store = &self.tools.resources.known_good;
        for warning in crate::guards::start_warnings(store, service).await {
            if !outcome.reason.contains(&warning) {
                let reason = outcome.reason.trim_end_matches('.');
                outcome.reason = format!("{reason}. Warning: {warning}.");
            }
        }
    }

    /// Submits a report, retrying until it is accepted, and then removes `keys` from the journal.
    pub(super) async fn submit_report(&self, finished: Finished, keys: Vec<String>) {
        let incident = finished.report.incident.id.clone();
        let submission = retry("failed to submit the report", || {
            (self.ports.finished)(finished.clone())
        });
        submission.await;
        let write = JournalWrite {
            put: vec![],
            remove: keys,
        };
        if let Err(why) = (self.ports.journal)(write).await {
            // The report is submitted again after a restart, and recognized as a duplicate.
            tracing::warn!(%incident, "failed to remove a submitted report from the journal: {why}");
        }
    }
}

pub(super) async fn check_requirements(setup: &Setup) -> Result<(), Error> {
    let playbook = setup.playbook.name.clone();
    let unmet = Checker::start().unmet(&setup.playbook, &setup.env).await;
    unmet.map_or(Ok(()), |why| Err(Error::Requirements { playbook, why }))
}

/// Retries an operation with exponential backoff until it succeeds.
pub(super) async fn retry<T, F, Fut>(context: &str, mut attempt: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    const MAX_RETRY_DELAY: Duration = Duration::from_secs(30);
    let mut delay = Duration::from_millis(200);
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(why) => tracing::warn!("{context}: {why}; retrying"),
        }
        sleep(delay).await;
        delay = (delay * 2).min(MAX_RETRY_DELAY);
    }
}

/// Returns the wall-clock time.
pub(super) fn wall() -> Timestamp {
    crate::actions::now()
}

/// Returns the time since boot. It includes suspension, during which leases still expire.
pub(super) fn monotonic() -> Duration {
    let t = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::new(t.tv_sec.unsigned_abs(), t.tv_nsec.unsigned_abs() as u32)
}

/// Returns random bits that distinguish IDs created in the same second. The standard library seeds
/// its hashers from the operating system.
pub(super) fn entropy() -> u32 {
    RandomState::new().hash_one(monotonic()) as u32
}

/// A task that is aborted on drop.
pub(super) struct AbortOnDrop<T>(pub(super) JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
