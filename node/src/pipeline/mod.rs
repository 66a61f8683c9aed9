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
use crate::library::Current;
use crate::pipeline::cache::Memory;
use crate::pipeline::notify::Notifier;
use crate::pipeline::secrets::Secrets;
use crate::pipeline::supervisor::{Child, Slot, Supervisor};
use crate::pipeline::timeline::Subject;
use crate::storage::store::{HostStore, Part, StoreError};
use autonomy::promotion;
use autonomy::shadow::Unrun;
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
const HAND_ON: Duration = Duration::from_secs(30);
/// Timeout for a query to an actor.
pub(crate) const ASK: Duration = Duration::from_secs(5);
/// Timeout for all diagnostic probes of a decision. Each probe also has its own timeout.
const PROBES: Duration = Duration::from_secs(17);
/// Timeout for stopping an actor.
const STOP: Duration = Duration::from_secs(20);
/// How long a service's series are excluded from learning after a lease is granted.
const OWN_ACTION: Duration = Duration::from_secs(120);
/// Maximum delay before the notification of an approval request.
const ASK_LATER: Duration = Duration::from_secs(5);
/// Maximum number of series cached for `/metrics`.
const METRICS_SERIES: usize = 10_000;

/// The pipeline's dependencies.
#[derive(Clone)]
pub(crate) struct Parts {
    pub(crate) config: Config,
    pub(crate) host: HostName,
    pub(crate) key: Keypair,
    pub(crate) consensus: Arc<Consensus>,
    pub(crate) store: HostStore,
    pub(crate) library: Current,
    pub(crate) memory: Arc<Memory>,
    pub(crate) feed: Feed,
    pub(crate) log_positions: PathBuf,
    pub(crate) data_dir: PathBuf,
}

/// The playbook and service whose history is requested.
type HistoryAsked = (PlaybookName, Option<ServiceName>);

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
    supervisor: ActorRef<crate::pipeline::supervisor::Due>,
    /// Background tasks that run alongside the actors.
    beside: JoinSet<()>,
    notifier: Notifier,
}

/// The state shared by all ports.
struct Line {
    parts: Parts,
    slots: Slots,
    secrets: Secrets,
    notifier: Notifier,
    unrun: Unrun,
    resolving: resolving::Resolving,
    safety: safety::Safety,
    untold: promotion::Untold,
    /// When each playbook last changed since start-up. Locked while the library is replaced and
    /// while a decision is dispatched, so that a run uses the revision that was decided on.
    replaced: tokio::sync::Mutex<reload::Replaced>,
}

impl Pipeline {
    /// Starts the actors in reverse order, so that each finds its successor.
    pub(crate) async fn start(parts: Parts) -> Result<Self, PipelineError> {
        let slots = Slots {
            telemetry: Slot::empty(),
            baseline: Slot::empty(),
            decision: Slot::empty(),
            executor: Slot::empty(),
            audit: Slot::empty(),
        };
        let notifier =
            Notifier::start(&parts.config.notify).map_err(|e| PipelineError(e.to_string()))?;
        let embeddings = parts.config.decision.embeddings.as_ref();
        let endpoint = embeddings.map(EmbeddingsConfig::endpoint).transpose();
        let endpoint = endpoint.map_err(|e| PipelineError(e.to_string()))?;
        let secrets = Secrets::new(&parts.config);
        let line = Arc::new(Line {
            parts,
            slots: slots.clone(),
            secrets,
            notifier: notifier.clone(),
            unrun: Unrun::default(),
            resolving: resolving::Resolving::default(),
            safety: safety::Safety::default(),
            untold: promotion::Untold::default(),
            replaced: tokio::sync::Mutex::default(),
        });
        let children = vec![
            line.audit(),
            line.executor(),
            line.decision(endpoint),
            line.baseline(),
            line.telemetry(),
        ];
        line.untold.texts(line.parts.library.now().editions());
        let mut beside = JoinSet::new();
        beside.spawn(Arc::clone(&line).follow_ledger());
        beside.spawn(Arc::clone(&line).tell_services());
        beside.spawn(Arc::clone(&line).keep_levels());
        let (supervisor, _) = Supervisor::spawn(None, Supervisor, children)
            .await
            .map_err(|e| PipelineError(e.to_string()))?;
        // A freeze from before the start still applies.
        line.catch_up();
        beside.spawn(line.follow_playbooks());
        Ok(Self {
            slots,
            supervisor,
            beside,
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
        self.slots.telemetry.stop(STOP).await;
        self.slots.baseline.stop(STOP).await;
        self.slots.decision.stop(STOP).await;
        self.slots.executor.stop(STOP).await;
        self.slots.audit.stop(STOP).await;
        drop(self.beside);
        self.notifier.stop(Duration::from_secs(3)).await;
        if self
            .supervisor
            .stop_and_wait(None, Some(STOP))
            .await
            .is_err()
        {
            tracing::warn!("timed out stopping the supervisor");
        }
    }
}

/// Returns a port that calls `f` with the context and the request.
fn through<Q, R, F, Fut>(line: &Arc<Line>, f: F) -> Port<Q, R>
where
    Q: Send + 'static,
    R: 'static,
    F: Fn(Arc<Line>, Q) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = R> + Send + 'static,
{
    let line = Arc::clone(line);
    port(move |q| f(Arc::clone(&line), q))
}

impl Line {
    fn telemetry(self: &Arc<Self>) -> Child {
        let line = Arc::clone(self);
        Child::new(
            "telemetry",
            &self.slots.telemetry,
            || Telemetry,
            move || hale_telemetry::Arguments {
                config: line.parts.config.telemetry.clone(),
                hand_on: through(&line, Self::take_batch),
                log_positions: Some(line.parts.log_positions.clone()),
            },
        )
    }

    async fn take_batch(self: Arc<Self>, batch: Batch) {
        self.parts.memory.round(&batch, METRICS_SERIES);
        self.safety.observe(&batch);
        let observe = |reply| hale_baseline::actor::Message::Observe(Box::new(batch), reply);
        if self.slots.baseline.ask(HAND_ON, observe).await.is_none() {
            tracing::warn!("the baseline actor did not accept a collection cycle");
        }
    }

    fn baseline(self: &Arc<Self>) -> Child {
        let line = Arc::clone(self);
        Child::new(
            "baseline",
            &self.slots.baseline,
            || BaselineActor,
            move || hale_baseline::actor::Arguments {
                config: line.parts.config.baseline.clone(),
                next: through(&line, Self::take_observed),
                load: through(
                    &line,
                    |line, ()| async move { line.load(Part::Baselines).await },
                ),
                save: through(&line, |line, rows| async move {
                    line.save(Part::Baselines, rows).await
                }),
            },
        )
    }

    async fn take_observed(self: Arc<Self>, observed: Observed) {
        let observe = |reply| hale_decision::actor::Message::Observe(Box::new(observed), reply);
        if self.slots.decision.ask(HAND_ON, observe).await.is_none() {
            tracing::warn!("the decision actor did not accept a collection cycle");
        }
    }

    fn decision(self: &Arc<Self>, endpoint: Option<Endpoint>) -> Child {
        let line = Arc::clone(self);
        Child::new(
            "decision",
            &self.slots.decision,
            || DecisionActor,
            move || {
                let ports = hale_decision::actor::Ports {
                    decided: through(&line, Self::take_decided),
                    changed: through(&line, Self::take_change),
                    history: through(&line, |line, asked: HistoryAsked| async move {
                        let (playbook, service) = asked;
                        line.levels(|levels| levels.history(&playbook, service.as_ref()))
                    }),
                    policy: through(&line, |line, asked: PolicyAsked| async move {
                        let service = asked.service.as_ref();
                        let mut policy = line.levels(|l| l.of(&asked.playbook, service).1);
                        let checks = service.and_then(|service| line.safety.checks(service));
                        policy.checks_pass = checks.is_some_and(|c| c.failing_at.is_none());
                        policy
                    }),
                    maintenance: through(&line, Self::covering_window),
                    diagnose: through(&line, Self::diagnose),
                    consumers: through(&line, Self::consumers),
                    load: through(&line, |line, ()| async move {
                        let rows = line.load(Part::Incidents).await.unwrap_or_default();
                        rows.into_iter()
                            .filter_map(|(k, v)| Some((String::from_utf8(k).ok()?, v)))
                            .collect()
                    }),
                    save: through(
                        &line,
                        |line, kept: Vec<hale_decision::actor::Kept>| async move {
                            let rows = kept.into_iter().map(|(k, v)| (k.into_bytes(), v)).collect();
                            if let Err(e) = line.save(Part::Incidents, rows).await {
                                tracing::error!("failed to save incidents: {e}");
                            }
                        },
                    ),
                };
                hale_decision::actor::Arguments {
                    settings: hale_decision::incident::Settings::default(),
                    software: line.parts.config.software(),
                    playbooks: line.parts.library.now().playbooks(),
                    endpoint: endpoint.clone(),
                    ports,
                }
            },
        )
    }

    async fn take_change(self: Arc<Self>, change: Change) {
        match change {
            Change::Opened(incident) => {
                tracing::info!(incident = %incident.id, severity = incident.severity.as_str(), "{}", incident.title);
                self.parts.feed.tell(timeline::detected(&incident));
            }
            Change::Updated(_) => {}
            Change::Resolved(incident) => {
                tracing::info!(incident = %incident.id, "incident resolved");
                self.parts.feed.tell(timeline::resolved(&incident));
                self.not_normal(&incident, incident.opened_at, incident.updated_at);
                let mut seen = self.unrun.resolved(&incident.id);
                seen.extend(self.resolving.resolved(&incident.id, crate::support::now()));
                self.tell_seen(seen);
                self.slots
                    .executor
                    .tell(executor::Message::IncidentResolved(incident.id));
            }
        }
    }

    /// Excludes the period of an incident from the baselines of its anomalous series.
    fn not_normal(&self, incident: &Incident, from: Timestamp, until: Timestamp) {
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
                .tell(hale_baseline::actor::Message::Exclude {
                    filter,
                    from,
                    until,
                    reply: None,
                });
        }
    }

    async fn take_decided(self: Arc<Self>, decided: Decided) {
        if hale_decision::actor::is_held(&decided.decision) {
            return self.report_held(&decided);
        }
        let Decided {
            incident,
            mut decision,
        } = decided;
        let replaced = self.replaced.lock().await;
        self.hold_to_level(&incident, &mut decision, &replaced);
        for happening in timeline::decided(&incident, &decision) {
            self.parts.feed.tell(happening);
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
        self.note_unrun(&incident, &decision);
        self.open_note(&incident, &decision);
        let decided =
            |reply| executor::Message::Decided(Box::new(incident), Box::new(decision), reply);
        if self.slots.executor.ask(HAND_ON, decided).await.is_none() {
            tracing::error!("the executor did not accept a decision");
        }
    }

    async fn diagnose(self: Arc<Self>, asked: DiagnosisAsked) -> Option<Diagnosis> {
        let DiagnosisAsked {
            incident,
            playbooks,
            enough,
        } = asked;
        let incident = Box::new(incident);
        let ask = |reply| executor::Message::Diagnose(incident, playbooks, enough, reply);
        self.slots.executor.ask(PROBES, ask).await
    }

    async fn consumers(self: Arc<Self>, asked: ConsumersAsked) -> Vec<hale_model::Consumer> {
        let Some(query) = ConsumersQuery::for_series(&asked.series, asked.service.as_ref()) else {
            return Vec::new();
        };
        let ask = |reply| hale_telemetry::Message::TopConsumers(query, reply);
        let mut consumers = self.slots.telemetry.ask(ASK, ask).await.unwrap_or_default();
        for consumer in &mut consumers {
            hale_model::redact::in_place(&mut consumer.name);
            hale_model::redact::in_place(&mut consumer.text);
        }
        consumers
    }

    fn executor(self: &Arc<Self>) -> Child {
        let line = Arc::clone(self);
        Child::new(
            "executor",
            &self.slots.executor,
            || Executor,
            move || {
                let mut config = line.parts.config.executor.clone();
                config.protected.push(line.parts.data_dir.clone());
                config.step_helper = crate::pipeline::step_helper::command_line();
                executor::Arguments {
                    config,
                    host: line.parts.host.clone(),
                    environment: line.parts.config.node.environment.clone(),
                    playbooks: line.parts.library.now().playbooks(),
                    keypair: line.parts.key.clone(),
                    ports: line.executor_ports(),
                }
            },
        )
    }

    fn executor_ports(self: &Arc<Self>) -> executor::Ports {
        executor::Ports {
            guards: self.guard_ports(),
            ledger: through(self, Self::propose_for_run),
            journal: through(self, |line, write: JournalWrite| async move {
                let put = write
                    .put
                    .into_iter()
                    .map(|(k, v)| (k.into_bytes(), Some(v)));
                let remove = write.remove.into_iter().map(|k| (k.into_bytes(), None));
                line.save(Part::Journal, put.chain(remove).collect()).await
            }),
            load_journal: through(self, |line, ()| async move {
                let rows = line.load(Part::Journal).await?;
                Ok(rows
                    .into_iter()
                    .filter_map(|(k, v)| Some((String::from_utf8(k).ok()?, v)))
                    .collect())
            }),
            finished: through(self, Self::take_finished),
            progress: through(self, Self::take_progress),
            leases: through(self, |line, ()| async move {
                let leases = line
                    .parts
                    .consensus
                    .read(|l| l.leases().cloned().collect())
                    .await;
                leases.map_err(|e| e.to_string())
            }),
            frozen: through(self, |line, ()| async move {
                let frozen = line.parts.consensus.read(|l| l.frozen().is_some()).await;
                frozen.map_err(|e| e.to_string())
            }),
            approvals: through(self, |line, ()| async move {
                let approvals = line
                    .parts
                    .consensus
                    .read(|l| l.approvals().cloned().collect())
                    .await;
                approvals.map_err(|e| e.to_string())
            }),
            incident: through(self, |line, id| async move {
                let ask = |reply| hale_decision::actor::Message::Incident(id, reply);
                line.slots.decision.ask(ASK, ask).await.flatten()
            }),
            readings: through(self, Self::readings),
            secrets: through(self, |line, name: String| async move {
                line.secrets.resolve(&name)
            }),
            tags: through(self, |line, ()| async move {
                let tags = line
                    .slots
                    .telemetry
                    .ask(ASK, hale_telemetry::Message::Tags)
                    .await;
                tags.unwrap_or_else(|| line.parts.config.telemetry.tags.clone())
            }),
        }
    }

    async fn readings(self: Arc<Self>, pattern: String) -> Vec<Reading> {
        let all = hale_baseline::SeriesFilter::default();
        let ask = |reply| hale_baseline::actor::Message::Baselines(all, reply);
        let views = self.slots.baseline.ask(ASK, ask).await.unwrap_or_default();
        let fits = |v: &&SeriesView| hale_executor::actions::series_matches(&pattern, &v.series);
        views
            .iter()
            .filter(fits)
            .filter_map(cache::reading_of)
            .collect()
    }

    async fn take_progress(self: Arc<Self>, progress: Progress) {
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
            self.unrun.begun(&incident, service.as_ref());
        }
        if let (Some(map), Some(execution)) = (detail.as_object_mut(), execution) {
            map.insert("execution".into(), serde_json::json!(execution));
        }
        let subject = Subject {
            incident: Some(incident),
            host,
            service,
        };
        self.parts.feed.tell(subject.says(at, stage, text, detail));
    }

    async fn take_finished(self: Arc<Self>, finished: Finished) -> Result<(), String> {
        let seen = self.seen_in(&finished.report).await;
        let id = finished.report.incident.id.clone();
        match finished.report.outcome.status {
            _ if finished.report.continues_as_approval() => {}
            OutcomeStatus::Success => {
                let succeeded = hale_decision::actor::Message::Succeeded(id);
                self.slots.decision.tell(succeeded);
            }
            OutcomeStatus::Aborted => {
                let declined = hale_decision::actor::Message::Declined(id);
                self.slots.decision.tell(declined);
            }
            OutcomeStatus::Failed | OutcomeStatus::RolledBack => {
                let in_vain = hale_decision::actor::Message::RanInVain(id);
                self.slots.decision.tell(in_vain);
            }
            // All steps ran, verification failed, and there was nothing to roll back.
            OutcomeStatus::Escalated
                if !finished.report.verification_log.is_empty()
                    && finished.report.rollback_log.is_empty() =>
            {
                let in_vain = hale_decision::actor::Message::RanInVain(id);
                self.slots.decision.tell(in_vain);
            }
            OutcomeStatus::Escalated if finished.report.execution_log.is_empty() => {
                let gave_up = hale_decision::actor::Message::GaveUp(id);
                self.slots.decision.tell(gave_up);
            }
            _ => {}
        }
        let report = self.as_the_cluster_reads_it(finished.report);
        let record = |reply| hale_audit::actor::Message::Record(Box::new(report), reply);
        match self.slots.audit.ask(HAND_ON, record).await {
            Some(Ok(())) => {
                self.tell_seen(seen);
                Ok(())
            }
            Some(Err(e)) => Err(e.to_string()),
            None => Err("the audit actor did not respond".into()),
        }
    }

    async fn propose(self: Arc<Self>, command: Command) -> Result<Answer, LedgerError> {
        self.parts.consensus.propose(command).await
    }

    fn audit(self: &Arc<Self>) -> Child {
        let line = Arc::clone(self);
        Child::new(
            "audit",
            &self.slots.audit,
            || Audit,
            move || hale_audit::actor::Arguments {
                key: line.parts.key.clone(),
                ledger: through(&line, Self::propose),
                outbox: through(&line, Self::outbox),
                recorded: through(&line, Self::take_recorded),
                retry: hale_audit::actor::Retry::default(),
            },
        )
    }

    async fn outbox(self: Arc<Self>, asked: Outbox) -> OutboxAnswer {
        let done = match asked {
            Outbox::Load => return self.load(Part::Outbox).await,
            Outbox::Put { key, value } => self.save(Part::Outbox, vec![(key, Some(value))]).await,
            Outbox::Remove { key } => self.save(Part::Outbox, vec![(key, None)]).await,
        };
        done.map(|()| Vec::new())
    }

    async fn take_recorded(self: Arc<Self>, recorded: Recorded) {
        let Recorded { record, entry } = recorded;
        if let Some(entry) = &entry {
            self.parts.memory.ended(&record, EntryRef::clone(entry));
            self.parts
                .feed
                .tell(timeline::recorded(&record, entry, &self.parts.host));
        }
        tracing::info!(
            incident = %record.incident_id,
            outcome = record.outcome.status.as_str(),
            "{}", record.outcome.reason
        );
        self.notifier.recorded(&record, entry.as_ref());
    }

    async fn load(&self, part: Part) -> Result<Vec<(Vec<u8>, Vec<u8>)>, String> {
        let store = self.parts.store.clone();
        blocking(move || store.scan(part)).await
    }

    async fn save(&self, part: Part, rows: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> Result<(), String> {
        let store = self.parts.store.clone();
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
