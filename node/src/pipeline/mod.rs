//! The straight line: the one file that knows in which order the actors stand, and gives each the
//! ports it asks through.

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

/// How long one actor waits for the next to take a round.
const HAND_ON: Duration = Duration::from_secs(30);
/// How long a question beside the line may take.
pub(crate) const ASK: Duration = Duration::from_secs(5);
/// How long the probes of a decision may take; each has an end of its own.
const PROBES: Duration = Duration::from_secs(17);
/// How long an actor may take to end.
const STOP: Duration = Duration::from_secs(20);
/// How long after a lease was granted the service's series are not learned from.
const OWN_ACTION: Duration = Duration::from_secs(120);
/// How long a question waits at most before a human is told of it.
const ASK_LATER: Duration = Duration::from_secs(5);
/// Series kept for `/metrics`.
const METRICS_SERIES: usize = 10_000;

/// What the line is made of.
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

/// Whose verified outcomes are asked for.
type HistoryAsked = (PlaybookName, Option<ServiceName>);

/// Where each actor is found.
#[derive(Clone)]
pub(crate) struct Slots {
    pub(crate) telemetry: Slot<hale_telemetry::Message>,
    pub(crate) baseline: Slot<hale_baseline::actor::Message>,
    pub(crate) decision: Slot<hale_decision::actor::Message>,
    pub(crate) executor: Slot<executor::Message>,
    pub(crate) audit: Slot<hale_audit::actor::Message>,
}

/// Why the line does not start.
#[derive(Debug, thiserror::Error)]
#[error("an actor does not start: {0}")]
pub(crate) struct PipelineError(String);

/// The running line.
pub(crate) struct Pipeline {
    slots: Slots,
    supervisor: ActorRef<crate::pipeline::supervisor::Due>,
    /// What goes on beside the actors.
    beside: JoinSet<()>,
    notifier: Notifier,
}

/// What every port of the line may use.
struct Line {
    parts: Parts,
    slots: Slots,
    secrets: Secrets,
    notifier: Notifier,
    unrun: Unrun,
    resolving: resolving::Resolving,
    safety: safety::Safety,
    untold: promotion::Untold,
    /// When playbooks got the text that they have, if since the start. Held to replace the library and to
    /// hand on a decision, so that none runs another text than was decided on.
    replaced: tokio::sync::Mutex<reload::Replaced>,
}

impl Pipeline {
    /// Starts the actors, the last in the line first, so that each finds the next.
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
        // What was frozen before the node started is frozen still.
        line.catch_up();
        beside.spawn(line.follow_playbooks());
        Ok(Self {
            slots,
            supervisor,
            beside,
            notifier,
        })
    }

    /// Where each actor is found.
    pub(crate) fn slots(&self) -> Slots {
        self.slots.clone()
    }

    /// Ends the actors in the order data flows; what was done is recorded before the last ends.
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
            tracing::warn!("the supervisor did not end in time");
        }
    }
}

/// A port of the line: `f` gets the line and the question.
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
    // telemetry → baseline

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
            tracing::warn!("a round was not taken by the baselines");
        }
    }

    // baseline → decision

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
            tracing::warn!("a round was not taken by the decision");
        }
    }

    // decision → executor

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
                                tracing::error!("incidents are not kept: {e}");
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
                tracing::info!(incident = %incident.id, "its signals are normal again");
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

    /// What happened while something was wrong is not learned as normal.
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
            tracing::error!("a decision was not taken by the executor");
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

    // executor → audit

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
            // Its steps were all done, and it has nothing to take back.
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
            None => Err("the audit actor did not answer".into()),
        }
    }

    async fn propose(self: Arc<Self>, command: Command) -> Result<Answer, LedgerError> {
        self.parts.consensus.propose(command).await
    }

    // audit → chain → whoever is told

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

    // the host's own store, off the async threads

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
        Err(_) => Err("the store's task broke off".into()),
    }
}
