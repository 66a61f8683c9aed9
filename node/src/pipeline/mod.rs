//! The pipeline: telemetry → baseline → decision → executor → audit. Only this module knows the
//! order of the actors. `wiring` gives each actor its ports, and `routing` passes each actor's
//! output to the next.

pub(crate) mod autonomy;
pub(crate) mod cache;
mod ledger_events;
mod maintenance;
mod notes;
mod notify;
mod reload;
mod resolving;
mod safety;
mod secrets;
pub(crate) mod step_helper;
mod supervisor;
mod timeline;

use crate::config::Config;
use crate::config::embeddings::EmbeddingsConfig;
use crate::library::SharedLibrary;
use crate::pipeline::cache::Cache;
use crate::pipeline::notify::Notifier;
use crate::pipeline::secrets::Secrets;
use crate::pipeline::supervisor::{Child, Slot, Supervisor};
use crate::pipeline::timeline::Subject;
use crate::storage::store::{HostStore, Part, StoreError};
use autonomy::promotion;
use autonomy::shadow::ShadowTracker;
use hale_api::Feed;
use hale_audit::actor::{Audit, Outbox, OutboxAnswer, Recorded};
use hale_baseline::SeriesView;
use hale_baseline::actor::BaselineActor;
use hale_consensus::Consensus;
use hale_decision::actor::{
    ConsumersAsked, Decided, DecisionActor, DiagnosisAsked, Endpoint, PolicyAsked,
};
use hale_decision::incident::Change;
use hale_executor::actor::{self as executor, Executor};
use hale_executor::journal::{Finished, JournalWrite};
use hale_executor::run::Progress;
use hale_model::ledger::{Answer, Command, EntryRef, LedgerError};
use hale_model::port::{Port, port};
use hale_model::{
    Batch, Diagnosis, HostName, Incident, Keypair, Observed, OutcomeStatus, PlaybookName, Reading,
    ServiceName, Timestamp,
};
use hale_telemetry::{ConsumersQuery, Telemetry};
use ractor::{Actor, ActorRef};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// How long an actor waits for the next one to accept its output.
const HANDOFF_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a query to an actor.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for all diagnostic probes of a decision. Each probe also has its own timeout.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(17);
/// Timeout for stopping an actor.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a service's series are excluded from learning after a lease is granted.
const ACTION_EXCLUSION_PERIOD: Duration = Duration::from_secs(120);
/// Maximum delay before the notification of an approval request.
const MAX_APPROVAL_NOTIFY_DELAY: Duration = Duration::from_secs(5);
/// Maximum number of series cached for `/metrics`.
const MAX_CACHED_SERIES: usize = 10_000;

/// The pipeline's dependencies.
#[derive(Clone)]
pub(crate) struct Dependencies {
    pub(crate) config: Config,
    pub(crate) host: HostName,
    pub(crate) key: Keypair,
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) store: HostStore,
    pub(crate) library: SharedLibrary,
    pub(crate) cache: Arc<Cache>,
    pub(crate) feed: Feed,
    pub(crate) log_positions: PathBuf,
    pub(crate) data_dir: PathBuf,
}

/// The playbook and service whose history is requested.
type HistoryRequest = (PlaybookName, Option<ServiceName>);

/// The slot of each actor.
#[derive(Clone)]
pub(crate) struct Slots {
    pub(crate) telemetry: Slot<hale_telemetry::Message>,
    pub(crate) baseline: Slot<hale_baseline::actor::Message>,
    pub(crate) decision: Slot<hale_decision::actor::Message>,
    pub(crate) executor: Slot<executor::Message>,
    pub(crate) audit: Slot<hale_audit::actor::Message>,
}

/// An error in starting the pipeline.
#[derive(Debug, thiserror::Error)]
#[error("cannot start an actor: {0}")]
pub(crate) struct PipelineError(String);

/// The running pipeline.
pub(crate) struct Pipeline {
    slots: Slots,
    supervisor: ActorRef<crate::pipeline::supervisor::Restart>,
    /// Background tasks that run alongside the actors.
    background: JoinSet<()>,
    notifier: Notifier,
}

/// The state shared by all ports.
struct Context {
    deps: Dependencies,
    slots: Slots,
    secrets: Secrets,
    notifier: Notifier,
    shadow: ShadowTracker,
    resolving: resolving::Resolving,
    safety: safety::Safety,
    pending: promotion::PendingUpdates,
    /// When each playbook last changed since start-up. Locked while the library is replaced and
    /// while a decision is dispatched, so that a run uses the revision that was decided on.
    changed_at: tokio::sync::Mutex<reload::ChangedAt>,
}

impl Pipeline {
    /// Starts the actors in reverse order, so that each finds its successor.
    pub(crate) async fn start(deps: Dependencies) -> Result<Self, PipelineError> {
        let slots = Slots {
            telemetry: Slot::empty(),
            baseline: Slot::empty(),
            decision: Slot::empty(),
            executor: Slot::empty(),
            audit: Slot::empty(),
        };
        let notifier =
            Notifier::start(&deps.config.notify).map_err(|e| PipelineError(e.to_string()))?;
        let embeddings = deps.config.decision.embeddings.as_ref();
        let endpoint = embeddings.map(EmbeddingsConfig::endpoint).transpose();
        let endpoint = endpoint.map_err(|e| PipelineError(e.to_string()))?;
        let secrets = Secrets::new(&deps.config);
        let context = Arc::new(Context {
            deps,
            slots: slots.clone(),
            secrets,
            notifier: notifier.clone(),
            shadow: ShadowTracker::default(),
            resolving: resolving::Resolving::default(),
            safety: safety::Safety::default(),
            pending: promotion::PendingUpdates::default(),
            changed_at: tokio::sync::Mutex::default(),
        });
        let children = vec![
            context.audit(),
            context.executor(),
            context.decision(endpoint),
            context.baseline(),
            context.telemetry(),
        ];
        context
            .pending
            .add_digests(context.deps.library.snapshot().digests());
        let mut background = JoinSet::new();
        background.spawn(Arc::clone(&context).watch_ledger());
        background.spawn(Arc::clone(&context).register_services());
        background.spawn(Arc::clone(&context).report_pending_forever());
        let (supervisor, _) = Supervisor::spawn(None, Supervisor, children)
            .await
            .map_err(|e| PipelineError(e.to_string()))?;
        // A freeze from before the start still applies.
        context.resync();
        background.spawn(context.watch_playbooks());
        Ok(Self {
            slots,
            supervisor,
            background,
            notifier,
        })
    }

    /// Returns the slot of each actor.
    pub(crate) fn slots(&self) -> Slots {
        self.slots.clone()
    }

    /// Stops the actors in data flow order, so that finished work is recorded before the audit
    /// actor stops.
    pub(crate) async fn stop(self) {
        self.slots.telemetry.stop(STOP_TIMEOUT).await;
        self.slots.baseline.stop(STOP_TIMEOUT).await;
        self.slots.decision.stop(STOP_TIMEOUT).await;
        self.slots.executor.stop(STOP_TIMEOUT).await;
        self.slots.audit.stop(STOP_TIMEOUT).await;
        drop(self.background);
        self.notifier.stop(Duration::from_secs(3)).await;
        if self
            .supervisor
            .stop_and_wait(None, Some(STOP_TIMEOUT))
            .await
            .is_err()
        {
            tracing::warn!("timed out stopping the supervisor");
        }
    }
}

/// Returns a port that calls `f` with the context and the request.
fn context_port<Q, R, F, Fut>(context: &Arc<Context>, f: F) -> Port<Q, R>
where
    Q: Send + 'static,
    R: 'static,
    F: Fn(Arc<Context>, Q) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    let context = Arc::clone(context);
    port(move |q| f(Arc::clone(&context), q))
}

impl Context {
    fn telemetry(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        Child::new(
            "telemetry",
            &self.slots.telemetry,
            || Telemetry,
            move || hale_telemetry::Arguments {
                config: context.deps.config.telemetry.clone(),
                hand_on: context_port(&context, Self::on_batch),
                log_positions: Some(context.deps.log_positions.clone()),
            },
        )
    }

    async fn on_batch(self: Arc<Self>, batch: Batch) {
        self.deps.cache.store_samples(&batch, MAX_CACHED_SERIES);
        self.safety.observe(&batch);
        let observe = |reply| hale_baseline::actor::Message::Observe(Box::new(batch), reply);
        if self
            .slots
            .baseline
            .call(HANDOFF_TIMEOUT, observe)
            .await
            .is_none()
        {
            tracing::warn!("the baseline actor did not accept a collection cycle");
        }
    }

    fn baseline(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        Child::new(
            "baseline",
            &self.slots.baseline,
            || BaselineActor,
            move || hale_baseline::actor::Arguments {
                config: context.deps.config.baseline.clone(),
                next: context_port(&context, Self::on_observed),
                load: context_port(&context, |context, ()| async move {
                    context.load(Part::Baselines).await
                }),
                save: context_port(&context, |context, rows| async move {
                    context.save(Part::Baselines, rows).await
                }),
            },
        )
    }

    async fn on_observed(self: Arc<Self>, observed: Observed) {
        let observe = |reply| hale_decision::actor::Message::Observe(Box::new(observed), reply);
        if self
            .slots
            .decision
            .call(HANDOFF_TIMEOUT, observe)
            .await
            .is_none()
        {
            tracing::warn!("the decision actor did not accept a collection cycle");
        }
    }

    fn decision(self: &Arc<Self>, endpoint: Option<Endpoint>) -> Child {
        let context = Arc::clone(self);
        Child::new(
            "decision",
            &self.slots.decision,
            || DecisionActor,
            move || {
                let ports = hale_decision::actor::Ports {
                    decided: context_port(&context, Self::on_decided),
                    changed: context_port(&context, Self::on_incident_change),
                    history: context_port(
                        &context,
                        |context, request: HistoryRequest| async move {
                            let (playbook, service) = request;
                            context.levels(|levels| levels.history(&playbook, service.as_ref()))
                        },
                    ),
                    policy: context_port(&context, |context, request: PolicyAsked| async move {
                        let service = request.service.as_ref();
                        let mut policy = context.levels(|l| l.of(&request.playbook, service).1);
                        let checks = service.and_then(|service| context.safety.checks(service));
                        policy.checks_pass = checks.is_some_and(|c| c.failing_at.is_none());
                        policy
                    }),
                    maintenance: context_port(&context, Self::covering_window),
                    diagnose: context_port(&context, Self::diagnose),
                    consumers: context_port(&context, Self::consumers),
                    load: context_port(&context, |context, ()| async move {
                        let rows = context.load(Part::Incidents).await.unwrap_or_default();
                        rows.into_iter()
                            .filter_map(|(k, v)| Some((String::from_utf8(k).ok()?, v)))
                            .collect()
                    }),
                    save: context_port(
                        &context,
                        |context, incidents: Vec<hale_decision::actor::Kept>| async move {
                            let rows = incidents
                                .into_iter()
                                .map(|(k, v)| (k.into_bytes(), v))
                                .collect();
                            if let Err(e) = context.save(Part::Incidents, rows).await {
                                tracing::error!("failed to save incidents: {e}");
                            }
                        },
                    ),
                };
                hale_decision::actor::Arguments {
                    settings: hale_decision::incident::Settings::default(),
                    software: context.deps.config.software(),
                    playbooks: context.deps.library.snapshot().playbooks(),
                    endpoint: endpoint.clone(),
                    ports,
                }
            },
        )
    }

    async fn on_incident_change(self: Arc<Self>, change: Change) {
        match change {
            Change::Opened(incident) => {
                tracing::info!(incident = %incident.id, severity = incident.severity.as_str(), "{}", incident.title);
                self.deps.feed.tell(timeline::detected(&incident));
            }
            Change::Updated(_) => {}
            Change::Resolved(incident) => {
                tracing::info!(incident = %incident.id, "incident resolved");
                self.deps.feed.tell(timeline::resolved(&incident));
                self.exclude_from_baselines(&incident, incident.opened_at, incident.updated_at);
                let mut evidence = self.shadow.resolved(&incident.id);
                evidence.extend(self.resolving.resolved(&incident.id, crate::support::now()));
                self.report_evidence(evidence);
                self.slots
                    .executor
                    .send(executor::Message::IncidentResolved(incident.id));
            }
        }
    }

    /// Excludes the period of an incident from the baselines of its anomalous series.
    fn exclude_from_baselines(&self, incident: &Incident, from: Timestamp, until: Timestamp) {
        let filters: Vec<hale_baseline::SeriesFilter> = incident
            .anomalies
            .iter()
            .map(|a| hale_baseline::SeriesFilter {
                series: Some(a.reading.series.metric.clone()),
                service: a.reading.service.as_ref().map(ToString::to_string),
            })
            .collect();
        for filter in filters {
            self.slots
                .baseline
                .send(hale_baseline::actor::Message::Exclude {
                    filter,
                    from,
                    until,
                    reply: None,
                });
        }
    }

    async fn on_decided(self: Arc<Self>, decided: Decided) {
        if hale_decision::actor::is_held(&decided.decision) {
            return self.report_held(&decided);
        }
        let Decided {
            incident,
            mut decision,
        } = decided;
        let changed_at = self.changed_at.lock().await;
        self.limit_to_level(&incident, &mut decision, &changed_at);
        for event in timeline::decided(&incident, &decision) {
            self.deps.feed.tell(event);
        }
        tracing::info!(
            incident = %incident.id,
            route = decision.route.as_str(),
            confidence = decision.confidence.total,
            "{}", decision.rationale
        );
        let checks = incident
            .service
            .as_ref()
            .and_then(|s| self.safety.checks(s));
        if checks.is_some_and(|c| c.failing_at.is_some()) {
            self.resolving.forget(&incident.id);
        }
        self.track_shadow(&incident, &decision);
        self.open_note(&incident, &decision);
        let decided =
            |reply| executor::Message::Decided(Box::new(incident), Box::new(decision), reply);
        if self
            .slots
            .executor
            .call(HANDOFF_TIMEOUT, decided)
            .await
            .is_none()
        {
            tracing::error!("the executor did not accept a decision");
        }
    }

    async fn diagnose(self: Arc<Self>, request: DiagnosisAsked) -> Option<Diagnosis> {
        let DiagnosisAsked {
            incident,
            playbooks,
            enough,
        } = request;
        let incident = Box::new(incident);
        let message = |reply| executor::Message::Diagnose(incident, playbooks, enough, reply);
        self.slots.executor.call(DIAGNOSIS_TIMEOUT, message).await
    }

    async fn consumers(self: Arc<Self>, request: ConsumersAsked) -> Vec<hale_model::Consumer> {
        let Some(query) = ConsumersQuery::for_series(&request.series, request.service.as_ref())
        else {
            return Vec::new();
        };
        let message = |reply| hale_telemetry::Message::TopConsumers(query, reply);
        let mut consumers = self
            .slots
            .telemetry
            .call(CALL_TIMEOUT, message)
            .await
            .unwrap_or_default();
        for consumer in &mut consumers {
            hale_model::redact::in_place(&mut consumer.name);
            hale_model::redact::in_place(&mut consumer.text);
        }
        consumers
    }

    fn executor(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        Child::new(
            "executor",
            &self.slots.executor,
            || Executor,
            move || {
                let mut config = context.deps.config.executor.clone();
                config.protected.push(context.deps.data_dir.clone());
                config.step_helper = crate::pipeline::step_helper::command_line();
                executor::Arguments {
                    config,
                    host: context.deps.host.clone(),
                    environment: context.deps.config.node.environment.clone(),
                    playbooks: context.deps.library.snapshot().playbooks(),
                    keypair: context.deps.key.clone(),
                    ports: context.executor_ports(),
                }
            },
        )
    }

    fn executor_ports(self: &Arc<Self>) -> executor::Ports {
        executor::Ports {
            guards: self.guard_ports(),
            ledger: context_port(self, Self::propose_for_run),
            journal: context_port(self, |context, write: JournalWrite| async move {
                let put = write
                    .put
                    .into_iter()
                    .map(|(k, v)| (k.into_bytes(), Some(v)));
                let remove = write.remove.into_iter().map(|k| (k.into_bytes(), None));
                context
                    .save(Part::Journal, put.chain(remove).collect())
                    .await
            }),
            load_journal: context_port(self, |context, ()| async move {
                let rows = context.load(Part::Journal).await?;
                Ok(rows
                    .into_iter()
                    .filter_map(|(k, v)| Some((String::from_utf8(k).ok()?, v)))
                    .collect())
            }),
            finished: context_port(self, Self::on_finished),
            progress: context_port(self, Self::on_progress),
            leases: context_port(self, |context, ()| async move {
                let leases = context
                    .deps
                    .consensus
                    .read(|l| l.leases().cloned().collect())
                    .await;
                leases.map_err(|e| e.to_string())
            }),
            frozen: context_port(self, |context, ()| async move {
                let frozen = context.deps.consensus.read(|l| l.frozen().is_some()).await;
                frozen.map_err(|e| e.to_string())
            }),
            approvals: context_port(self, |context, ()| async move {
                let approvals = context
                    .deps
                    .consensus
                    .read(|l| l.approvals().cloned().collect())
                    .await;
                approvals.map_err(|e| e.to_string())
            }),
            incident: context_port(self, |context, id| async move {
                let message = |reply| hale_decision::actor::Message::Incident(id, reply);
                context
                    .slots
                    .decision
                    .call(CALL_TIMEOUT, message)
                    .await
                    .flatten()
            }),
            readings: context_port(self, Self::readings),
            secrets: context_port(self, |context, name: String| async move {
                context.secrets.resolve(&name)
            }),
            tags: context_port(self, |context, ()| async move {
                let tags = context
                    .slots
                    .telemetry
                    .call(CALL_TIMEOUT, hale_telemetry::Message::Tags)
                    .await;
                tags.unwrap_or_else(|| context.deps.config.telemetry.tags.clone())
            }),
        }
    }

    async fn readings(self: Arc<Self>, pattern: String) -> Vec<Reading> {
        let all = hale_baseline::SeriesFilter::default();
        let message = |reply| hale_baseline::actor::Message::Baselines(all, reply);
        let views = self
            .slots
            .baseline
            .call(CALL_TIMEOUT, message)
            .await
            .unwrap_or_default();
        let matches = |v: &&SeriesView| hale_executor::actions::series_matches(&pattern, &v.series);
        views
            .iter()
            .filter(matches)
            .filter_map(cache::reading_of)
            .collect()
    }

    async fn on_progress(self: Arc<Self>, progress: Progress) {
        let Progress {
            at,
            stage,
            incident,
            host,
            service,
            text,
            mut detail,
            execution,
        } = progress;
        if execution.is_some() {
            self.shadow.run_started(&incident, service.as_ref());
        }
        if let (Some(map), Some(execution)) = (detail.as_object_mut(), execution) {
            map.insert("execution".into(), serde_json::json!(execution));
        }
        let subject = Subject {
            incident: Some(incident),
            host,
            service,
        };
        self.deps.feed.tell(subject.event(at, stage, text, detail));
    }

    async fn on_finished(self: Arc<Self>, finished: Finished) -> Result<(), String> {
        let evidence = self.evidence_from(&finished.report).await;
        let id = finished.report.incident.id.clone();
        match finished.report.outcome.status {
            _ if finished.report.continues_as_approval() => {}
            OutcomeStatus::Success => {
                let succeeded = hale_decision::actor::Message::Succeeded(id);
                self.slots.decision.send(succeeded);
            }
            OutcomeStatus::Aborted => {
                let declined = hale_decision::actor::Message::Declined(id);
                self.slots.decision.send(declined);
            }
            OutcomeStatus::Failed | OutcomeStatus::RolledBack => {
                let ineffective = hale_decision::actor::Message::RanInVain(id);
                self.slots.decision.send(ineffective);
            }
            // All steps ran, verification failed, and there was nothing to roll back.
            OutcomeStatus::Escalated
                if !finished.report.verification_log.is_empty()
                    && finished.report.rollback_log.is_empty() =>
            {
                let ineffective = hale_decision::actor::Message::RanInVain(id);
                self.slots.decision.send(ineffective);
            }
            OutcomeStatus::Escalated if finished.report.execution_log.is_empty() => {
                let gave_up = hale_decision::actor::Message::GaveUp(id);
                self.slots.decision.send(gave_up);
            }
            _ => {}
        }
        let report = self.downgrade_for_old_nodes(finished.report);
        let record = |reply| hale_audit::actor::Message::Record(Box::new(report), reply);
        match self.slots.audit.call(HANDOFF_TIMEOUT, record).await {
            Some(Ok(())) => {
                self.report_evidence(evidence);
                Ok(())
            }
            Some(Err(e)) => Err(e.to_string()),
            None => Err("the audit actor did not respond".into()),
        }
    }

    async fn propose(self: Arc<Self>, command: Command) -> Result<Answer, LedgerError> {
        self.deps.consensus.propose(command).await
    }

    fn audit(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        Child::new(
            "audit",
            &self.slots.audit,
            || Audit,
            move || hale_audit::actor::Arguments {
                key: context.deps.key.clone(),
                ledger: context_port(&context, Self::propose),
                outbox: context_port(&context, Self::outbox),
                recorded: context_port(&context, Self::on_recorded),
                retry: hale_audit::actor::Retry::default(),
            },
        )
    }

    async fn outbox(self: Arc<Self>, request: Outbox) -> OutboxAnswer {
        let done = match request {
            Outbox::Load => return self.load(Part::Outbox).await,
            Outbox::Put { key, value } => self.save(Part::Outbox, vec![(key, Some(value))]).await,
            Outbox::Remove { key } => self.save(Part::Outbox, vec![(key, None)]).await,
        };
        done.map(|()| Vec::new())
    }

    async fn on_recorded(self: Arc<Self>, recorded: Recorded) {
        let Recorded { record, entry } = recorded;
        if let Some(entry) = &entry {
            self.deps
                .cache
                .store_outcome(&record, EntryRef::clone(entry));
            self.deps
                .feed
                .tell(timeline::recorded(&record, entry, &self.deps.host));
        }
        tracing::info!(
            incident = %record.incident_id,
            outcome = record.outcome.status.as_str(),
            "{}", record.outcome.reason
        );
        let ask_at = self.deps.config.decision.ask_at;
        self.notifier.recorded(&record, entry.as_ref(), ask_at);
    }

    async fn load(&self, part: Part) -> Result<Vec<(Vec<u8>, Vec<u8>)>, String> {
        let store = self.deps.store.clone();
        blocking(move || store.scan(part)).await
    }

    async fn save(&self, part: Part, rows: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> Result<(), String> {
        let store = self.deps.store.clone();
        blocking(move || store.write(part, rows)).await
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, String> {
    match tokio::task::spawn_blocking(work).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(e)) => {
            let cause = std::error::Error::source(&e)
                .map(|s| format!(": {s}"))
                .unwrap_or_default();
            Err(format!("{e}{cause}"))
        }
        Err(_) => Err("the local store's task was aborted".into()),
    }
}
