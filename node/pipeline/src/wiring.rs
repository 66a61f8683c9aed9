//! Describes each actor for the supervisor and connects its ports to the ledger, the local store
//! and the other actors.

use super::secrets::Secrets;
use super::supervisor::Child;
use super::{CALL_TIMEOUT, Context, cache, context_port};
use hale_audit::actor::{Audit, Outbox, OutboxAnswer};
use hale_baseline::SeriesView;
use hale_baseline::actor::BaselineActor;
use hale_consensus::Ledger;
use hale_decision::actor::{ConsumersAsked, DecisionActor, DiagnosisAsked, Endpoint, PolicyAsked};
use hale_executor::actor::{self as executor, Executor};
use hale_executor::journal::JournalWrite;
use hale_host::proc::system::MAX_STRETCH;
use hale_model::diagnosis::Diagnosis;
use hale_model::error::with_causes;
use hale_model::ledger::{Answer, Command, LedgerError};
use hale_model::{Digest, Incident, IncidentId, PlaybookName, ProbeResults, Reading, ServiceName};
use hale_storage::store::Part;
use hale_telemetry::{ConsumersQuery, Telemetry};
use std::sync::Arc;
use std::time::Duration;

/// Timeout for all diagnostic probes of a decision. Each probe also has its own timeout, which a
/// busy host stretches.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(17).saturating_mul(MAX_STRETCH);

/// The playbook and service whose history is requested.
type HistoryRequest = (PlaybookName, Option<ServiceName>);

impl Context {
    pub(super) fn telemetry(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        let arguments = move || hale_telemetry::Arguments {
            config: context.deps.config.current().telemetry.clone(),
            hand_on: context_port(&context, Self::on_batch),
            monitoring: context.known_good.monitoring.clone(),
            log_positions: Some(context.deps.log_positions.clone()),
        };
        Child::new("telemetry", &self.slots.telemetry, || Telemetry, arguments)
    }

    pub(super) fn baseline(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        let arguments = move || hale_baseline::actor::Arguments {
            config: context.deps.config.current().baseline.clone(),
            next: context_port(&context, Self::on_observed),
            load: context_port(&context, |context, ()| async move {
                context.load(Part::Baselines).await
            }),
            save: context_port(&context, |context, rows| async move {
                context.save(Part::Baselines, rows).await
            }),
        };
        Child::new(
            "baseline",
            &self.slots.baseline,
            || BaselineActor,
            arguments,
        )
    }

    pub(super) fn decision(self: &Arc<Self>, endpoint: Option<Endpoint>) -> Child {
        let context = Arc::clone(self);
        let arguments = move || {
            let ports = hale_decision::actor::Ports {
                decided: context_port(&context, Self::on_decided),
                changed: context_port(&context, Self::on_incident_change),
                escalate: context_port(&context, Self::on_unattended),
                history: context_port(&context, |context, request: HistoryRequest| async move {
                    let (playbook, service) = request;
                    context.levels(|levels| levels.history(&playbook, service.as_ref()))
                }),
                policy: context_port(&context, |context, request: PolicyAsked| async move {
                    let service = request.service.as_ref();
                    let mut policy = context.levels(|l| l.of(&request.playbook, service).1);
                    let checks = service.and_then(|service| context.report(service).checks);
                    policy.checks_pass = checks.is_some_and(|c| c.failing_at.is_none());
                    let (senders, config) = (&context.senders, context.deps.config.current());
                    policy.unverified =
                        senders.unverified(request.readings, service, &config).await;
                    policy
                }),
                maintenance: context_port(&context, Self::covering_window),
                diagnose: context_port(&context, Self::diagnose),
                assess: context_port(&context, Self::assess),
                recovered: context_port(&context, Self::on_recovered),
                measure: context_port(&context, Self::measure),
                signs: context_port(&context, Self::signs),
                consumers: context_port(&context, Self::consumers),
                record: crate::recorder::from_environment(),
                load: context_port(&context, |context, ()| async move {
                    context
                        .load_named(Part::Incidents)
                        .await
                        .unwrap_or_default()
                }),
                save: context_port(
                    &context,
                    |context, incidents: Vec<hale_decision::actor::Kept>| async move {
                        let rows = incidents
                            .into_iter()
                            .map(|(k, v)| (k.into_bytes(), v))
                            .collect();
                        let saved = context.save(Part::Incidents, rows).await;
                        saved
                            .inspect_err(|e| tracing::error!("failed to save incidents: {e}"))
                            .is_ok()
                    },
                ),
            };
            hale_decision::actor::Arguments {
                settings: hale_decision::incident::Settings::default(),
                software: context.deps.config.current().software(),
                playbooks: context.deps.library.snapshot().entries(),
                endpoint: endpoint.clone(),
                ports,
            }
        };
        Child::new(
            "decision",
            &self.slots.decision,
            || DecisionActor,
            arguments,
        )
    }

    async fn diagnose(self: Arc<Self>, request: DiagnosisAsked) -> Option<ProbeResults> {
        let (incident, playbooks) = (Box::new(request.incident), request.playbooks);
        let message =
            |reply| executor::Message::Diagnose(incident, playbooks, request.enough, reply);
        self.slots.executor.call(DIAGNOSIS_TIMEOUT, message).await
    }

    pub(super) async fn measure(self: Arc<Self>, incident: Incident) -> Diagnosis {
        let id = incident.id.clone();
        let message = |reply| executor::Message::Measure(Box::new(incident.clone()), reply);
        let began_at = hale_support::now();
        let mut response = self.slots.executor.call(DIAGNOSIS_TIMEOUT, message).await;
        if let Some((service, found)) = incident.service.as_ref().zip(response.as_ref()) {
            self.report_evidence(Vec::from_iter(
                self.relapses.measured(service, found, began_at),
            ));
            let fixed_at = self.relapses.failed_fix_at(service);
            // A relapse changes which changes are tied to the fault.
            if self.known_good.store.set_failed_fix(service, fixed_at)
                && found.changes.iter().flatten().next().is_some()
            {
                response = self.slots.executor.call(DIAGNOSIS_TIMEOUT, message).await;
            }
        }
        if let Some(measurement) = &mut response {
            let booted_at = hale_support::now().minus(hale_host::boot::age());
            self.deps.history.recount(&incident, booted_at, measurement);
            self.recall_fix(incident, measurement);
        }
        if let Some(measurement) = response.clone() {
            let measured = hale_decision::paging::Event::Measured(Box::new(measurement));
            self.paging.on(&id, measured);
        }
        let mut measurement = response.unwrap_or_default();
        self.add_root(&id, &mut measurement).await;
        if let Some(at) = measurement.dependency_recovered_at {
            self.note_treatment(&id, at);
        }
        measurement
    }

    /// Digests the cheap readings on which an incident's latest measurement depended: those of the
    /// host, and what this node knows of the service's dependencies.
    async fn signs(self: Arc<Self>, id: IncidentId) -> Option<Digest> {
        let message = |reply| executor::Message::Signs(id.clone(), reply);
        let of_host = self.slots.executor.call(CALL_TIMEOUT, message).await??;

        let mut known = Diagnosis::default();
        self.add_known_root(&id, &mut known);
        let root = known.root.map(|root| (root.key, root.incident));
        let recovery = (known.dependency_recovered_at, known.is_dependency_silent);
        let text = format!("{of_host:?} {root:?} {recovery:?}");
        Some(Digest::of(text.as_bytes()))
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
            consumer.text = hale_model::redact::output(&consumer.text).into_owned();
        }
        consumers
    }

    pub(super) fn executor(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        let arguments = move || executor::Arguments {
            config: context.executor_config(),
            host: context.deps.host.clone(),
            environment: context.deps.config.current().node.environment.clone(),
            playbooks: context.deps.library.snapshot().playbooks(),
            keypair: context.deps.key.clone(),
            ports: context.executor_ports(),
        };
        Child::new("executor", &self.slots.executor, || Executor, arguments)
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
                context.load_named(Part::Journal).await
            }),
            finished: context_port(self, Self::on_finished),
            started: context_port(self, Self::on_started),
            changing: context_port(self, Self::on_changing),
            intervention: context_port(self, Self::intervention),
            progress: context_port(self, Self::on_progress),
            leases: context_port(self, |context, ()| async move {
                context.read_ledger(|l| l.leases().cloned().collect()).await
            }),
            frozen: context_port(self, |context, ()| async move {
                context.read_ledger(|l| l.frozen().is_some()).await
            }),
            approvals: context_port(self, |context, ()| async move {
                context
                    .read_ledger(|l| l.approvals().cloned().collect())
                    .await
            }),
            incident: context_port(
                self,
                |context, id| async move { context.incident(id).await },
            ),
            readings: context_port(self, Self::readings),
            secrets: context_port(self, |context, name: String| async move {
                Secrets::new(&context.deps.config.current()).resolve(&name)
            }),
            tags: context_port(self, |context, ()| async move {
                let tags = context
                    .slots
                    .telemetry
                    .call(CALL_TIMEOUT, hale_telemetry::Message::Tags)
                    .await;
                tags.unwrap_or_else(|| context.deps.config.current().telemetry.tags.clone())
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

    pub(super) fn audit(self: &Arc<Self>) -> Child {
        let context = Arc::clone(self);
        let arguments = move || hale_audit::actor::Arguments {
            key: context.deps.key.clone(),
            ledger: context_port(&context, Self::propose),
            outbox: context_port(&context, Self::outbox),
            recorded: context_port(&context, Self::on_recorded),
            retry: hale_audit::actor::Retry::default(),
        };
        Child::new("audit", &self.slots.audit, || Audit, arguments)
    }

    async fn propose(self: Arc<Self>, command: Command) -> Result<Answer, LedgerError> {
        self.deps.consensus.propose(command).await
    }

    async fn outbox(self: Arc<Self>, request: Outbox) -> OutboxAnswer {
        let done = match request {
            Outbox::Load => return self.load(Part::Outbox).await,
            Outbox::Put { key, value } => self.save(Part::Outbox, vec![(key, Some(value))]).await,
            Outbox::Remove { key } => self.save(Part::Outbox, vec![(key, None)]).await,
        };
        done.map(|()| Vec::new())
    }

    pub(super) async fn read_ledger<T>(&self, view: fn(&Ledger) -> T) -> Result<T, String> {
        let read = self.deps.consensus.read(view).await;
        read.map_err(|e| e.to_string())
    }

    pub(super) async fn incident(&self, id: IncidentId) -> Option<Incident> {
        let message = |reply| hale_decision::actor::Message::Incident(id, reply);
        self.slots.decision.call(CALL_TIMEOUT, message).await?
    }

    /// Loads the rows whose keys are text.
    async fn load_named(&self, part: Part) -> Result<Vec<(String, Vec<u8>)>, String> {
        let rows = self.load(part).await?.into_iter();
        let named = rows.filter_map(|(k, v)| Some((String::from_utf8(k).ok()?, v)));
        Ok(named.collect())
    }

    async fn load(&self, part: Part) -> Result<Vec<(Vec<u8>, Vec<u8>)>, String> {
        self.deps
            .store
            .load(part)
            .await
            .map_err(|e| with_causes(&e))
    }

    async fn save(&self, part: Part, rows: Vec<(Vec<u8>, Option<Vec<u8>>)>) -> Result<(), String> {
        self.deps
            .store
            .save(part, rows)
            .await
            .map_err(|e| with_causes(&e))
    }
}
