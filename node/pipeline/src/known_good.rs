//! Runs a recorder of snapshots for each service, and lists the services' changes.

use super::peers::Comparisons;
use super::secrets::Secrets;
use super::{Context, Dependencies};
use hale_config::SharedConfig;
use hale_executor::journal::Finished;
use hale_facts::facts::{Facts, Resources};
use hale_facts::recorder::Recorder;
use hale_host::{Clients, ReadError, Target};
use hale_model::change::{Change, ServiceChanges, Skipped};
use hale_model::execution::{Conclusion, ExecutionReport};
use hale_model::port::port;
use hale_model::{Event, EventKind, NodeMode, ServiceName, StepStatus, Timestamp, redact};
use hale_monitor::Input;
use hale_services::Monitoring;
use hale_services::served::CHECK_SUFFIX;
use hale_snapshots::known_good::{PackageKeeper, Store};
use hale_support::{IDLE_INTERVAL, next_tick, now};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{AbortHandle, JoinSet};

/// The store's directory within the data directory.
const DIRECTORY: &str = "known-good";
/// The interval of a recorder that waits for its service to settle.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit for comparing one service on request. Another node waits only 3 s for the list.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(2);

/// The one restore that has no `restore` step, because a snapshot does not list a whole data directory.
const OWNER_RESTORE: &str = "data_owner_restore";

/// The snapshots of this host's services.
#[derive(Clone)]
pub struct KnownGood {
    pub(super) store: Store,
    /// The monitors, which say when a state is good.
    pub(super) monitoring: Monitoring,
    /// The comparisons with healthy hosts.
    pub peers: Arc<Comparisons>,
    pub(super) schemas: Arc<super::schemas::Readings>,
    /// The risks that the next collection cycle reports as events.
    pub(super) findings: Arc<std::sync::Mutex<Vec<Event>>>,
    config: SharedConfig,
}

impl KnownGood {
    pub(super) fn open(deps: &Dependencies) -> Self {
        let store = Store::open(deps.data_dir.join(DIRECTORY));
        hale_services::health::restore_passed(store.passed_checks());
        Self {
            store,
            monitoring: Monitoring::open(&deps.data_dir),
            peers: Arc::default(),
            schemas: Arc::default(),
            findings: Arc::default(),
            config: deps.config.clone(),
        }
    }

    /// Returns new facts with clients of their own, so that no database connection stays open.
    pub fn facts(&self, service: &ServiceName) -> Facts {
        let (config, mut target) = (self.config.current(), Target::default());
        let own = config.executor.services.get(service);
        target.settings.extend(own.cloned().unwrap_or_default());
        target
            .settings
            .insert("name".into(), service.as_str().into());
        let settings = config.executor.clients();
        let secrets = port(move |name: String| {
            let secret = Secrets::new(&config).resolve(&name);
            async move { secret.map_err(ReadError::Unreadable) }
        });
        let resources = Resources {
            clients: Clients::new(settings, secrets),
            known_good: self.store.clone(),
            monitoring: self.monitoring.clone(),
        };
        Facts::new(target, Arc::new(resources))
    }

    /// Returns the changes since a time, and older ones that are not good yet. An unknown service
    /// yields an empty list.
    pub async fn list(
        &self,
        service: Option<&ServiceName>,
        since: Timestamp,
    ) -> Vec<ServiceChanges> {
        let (config, mut tasks) = (self.config.current(), JoinSet::new());
        for name in config.executor.services.keys() {
            if service.is_none_or(|wanted| wanted == name) {
                tasks.spawn(self.clone().changes(name.clone(), since));
            }
        }
        let mut all = tasks.join_all().await;
        all.sort_by(|a, b| a.service.cmp(&b.service));
        all
    }

    /// Returns the changes that the recorders have found so far, without reading the host.
    pub fn recorded(&self, service: Option<&ServiceName>, since: Timestamp) -> Vec<Change> {
        let config = self.config.current();
        let names = config.executor.services.keys();
        let selected = names.filter(|name| service.is_none_or(|wanted| wanted == *name));
        selected
            .flat_map(|name| self.store.changes(name, since).changes)
            .collect()
    }

    async fn changes(self, service: ServiceName, since: Timestamp) -> ServiceChanges {
        let facts = self.facts(&service);
        let compare = Box::pin(hale_facts::facts::snapshots::differences(&facts));
        let failure = match tokio::time::timeout(COMPARE_TIMEOUT, compare).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_) => Some("timed out".to_owned()),
        };
        let mut listed = self.store.changes(&service, since);
        self.store.mark_unused(&mut listed);
        listed.skipped.extend(failure.map(|why| Skipped {
            path: "all files".into(),
            reason: format!("the comparison failed: {}", redact::text(&why)),
        }));
        listed
    }

    /// Takes back the snapshots that no client has used, for each service that now fails its clients
    /// or an outside probe.
    pub(super) fn retract_unused(&self, events: &[Event]) {
        let fails_outside = |service: &ServiceName| {
            let report = self.monitoring.report(service.as_str());
            report.outside_fault().is_some()
        };
        let failures = events.iter().filter(|event| {
            let is_check = event.kind == EventKind::HealthCheckFailed;
            is_check && event.origin.ends_with(CHECK_SUFFIX)
                || (is_check || event.outage_alert().is_some())
                    && event.service.iter().any(fails_outside)
        });
        for service in failures.filter_map(|event| event.service.as_ref()) {
            if self.store.retract_unused(service, now()) {
                tracing::info!(%service, "its clients fail with a change that none had used");
            }
        }
    }

    /// Masks the output of a run's steps, which the run itself needed as it was.
    pub(super) async fn mask_output(&self, finished: &mut Finished) {
        let report = &mut finished.report;
        let Some(service) = &report.incident.service else {
            return;
        };
        let mask = self.store.mask(service).await;
        let logs = [
            &mut report.pre_check_log,
            &mut report.execution_log,
            &mut report.verification_log,
            &mut report.rollback_log,
        ];
        for line in logs.into_iter().flatten() {
            mask.apply_to_value(&mut line.result);
        }
        report.outcome.reason = mask.apply_to_statement(&report.outcome.reason);
    }

    /// Remembers a run that has taken a change back, so that the pages of the next hour name it.
    pub(super) async fn note_restore(&self, report: &ExecutionReport) -> Option<()> {
        let service = report.incident.service.clone()?;
        let playbook = report.plan.as_ref()?.playbook.clone();
        let mut steps = report.execution_log.iter();

        let done = if report.outcome.conclusion == Some(Conclusion::ChangeUndone) {
            let actions = steps.filter_map(|line| line.result["done"].as_array());
            Vec::from_iter(actions.flatten().filter_map(Value::as_str)).join("; ")
        } else if playbook.as_str() == OWNER_RESTORE
            && steps.any(|line| line.kind == "file" && line.status == StepStatus::Success)
        {
            "return the data directory to its earlier owner".into()
        } else {
            return None;
        };

        let (store, at) = (self.store.clone(), report.ended_at);
        let add = move || store.add_restore(&service, playbook.as_str(), &done, at);
        tokio::task::spawn_blocking(add).await.ok()
    }

    /// Masks what events quote of the secrets in their service's files.
    pub(super) async fn mask(&self, events: &mut [Event]) {
        let services: BTreeSet<_> = events.iter().filter_map(|e| e.service.clone()).collect();
        for service in services {
            let mask = self.store.mask(&service).await;
            for event in events.iter_mut() {
                if event.service.as_ref() == Some(&service) {
                    let masked = match event.kind {
                        EventKind::Log => mask.apply(&event.message),
                        _ => mask.apply_to_statement(&event.message),
                    };
                    if masked != event.message {
                        // The template may hold parts of the secret, between its placeholders.
                        event.template.clone_from(&masked);
                        event.message = masked;
                    }
                }
            }
        }
    }
}

impl Context {
    /// Keeps one task per service, so that a hung mount delays only its own service.
    pub(super) async fn record_known_good(self: Arc<Self>) {
        let mut reloads = self.deps.config.subscribe();
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&self).keep_packages());
        let mut running: BTreeMap<ServiceName, (BTreeMap<String, Value>, AbortHandle)> =
            BTreeMap::new();
        loop {
            let config = self.deps.config.current();
            self.known_good
                .store
                .objects()
                .set_budget(config.executor.snapshot_budget_mib);
            let services = &config.executor.services;
            running.retain(|name, (settings, task)| {
                let is_current = services.get(name) == Some(&*settings);
                if !is_current {
                    task.abort();
                }
                is_current
            });
            while tasks.try_join_next().is_some() {}
            for (name, settings) in services {
                running.entry(name.clone()).or_insert_with(|| {
                    let recording = Arc::clone(&self).record_service(name.clone());
                    let watching = Arc::clone(&self).watch_risks(name.clone());
                    let task = async { tokio::join!(recording, watching).0 };
                    (settings.clone(), tasks.spawn(task))
                });
            }
            self.known_good.store.prune(services.keys(), now());
            if reloads.changed().await.is_err() {
                return;
            }
        }
    }

    /// Keeps a copy of each service's packages. A node that only observes downloads nothing.
    async fn keep_packages(self: Arc<Self>) {
        let mut keeper = PackageKeeper::default();
        loop {
            next_tick(IDLE_INTERVAL).await;
            let config = self.deps.config.current();
            if config.decision.mode() != NodeMode::Observe {
                let services = Vec::from_iter(config.executor.services.keys().cloned());
                Box::pin(keeper.step(&self.known_good.store, &services)).await;
            }
        }
    }

    /// Returns whether a local service that depends on this one fails, which a change here may have caused.
    fn has_failing_client(&self, service: &ServiceName) -> bool {
        let services = self.deps.config.current().local_services();
        let mut clients = services
            .iter()
            .filter(|client| self.local_dependencies(client).contains(service));
        clients.any(|client| {
            self.report(client)
                .findings
                .iter()
                .any(|one| one.source.is_check())
        })
    }

    /// Returns the services of this host that a service uses.
    pub(super) fn local_dependencies(&self, service: &ServiceName) -> BTreeSet<ServiceName> {
        let all = self.map.dependencies(service);
        let used = all.iter().filter_map(|one| one.target.service());
        let local = used.filter(|one| one.host == self.deps.host);
        local.map(|one| one.service.clone()).collect()
    }

    async fn record_service(self: Arc<Self>, service: ServiceName) {
        let (known_good, name) = (self.known_good.clone(), service.clone());
        let facts = move || known_good.facts(&name);
        let interval = self.deps.config.current().telemetry.interval.0;
        let mut recorder = Recorder::new(service.clone(), interval, facts);
        next_tick(BUSY_INTERVAL).await;
        let (store, mut untried) = (&self.known_good.store, vec![]);
        loop {
            store.set_failing_client(&service, self.has_failing_client(&service));
            let is_busy = recorder.step(self.report(&service)).await;

            // A change that is new, or newly loaded, explains a path that begins to fail.
            let changes = store.changes(&service, now()).changes.into_iter();
            let changes = changes.filter(|change| change.state != hale_model::change::State::Good);
            let before = std::mem::replace(
                &mut untried,
                Vec::from_iter(changes.map(|c| (c.at, c.state))),
            );
            if untried.iter().any(|change| !before.contains(change)) {
                self.known_good
                    .monitoring
                    .take(service.as_str(), Input::Changed);
            }
            next_tick(if is_busy {
                BUSY_INTERVAL
            } else {
                IDLE_INTERVAL
            })
            .await;
        }
    }
}
