//! Begins a deploy, once its services work and their snapshots are current.

use super::entry::{Before, Entry, Findings};
use super::readiness::{Readiness, in_progress};
use crate::Context;
use hale_api::{BeginDeployRequest, Problem, Reply};
use hale_facts::release::{self, topology::Topology};
use hale_model::access::Actor;
use hale_model::deploy::{DEPLOY_SCHEMA, Deploy, DeployState};
use hale_model::{Digest, ServiceName, redact};
use hale_support::now;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const DEFAULT_WATCH_SECONDS: u64 = 60;
const DEFAULT_START_SECONDS: u64 = 300;
/// Without polls, only this limit ends the hold on the pages of a pipeline that has died.
const DEFAULT_UNPOLLED_SECONDS: u64 = 900;
const DEFAULT_POLLED_SECONDS: u64 = 3600;
/// The API ends a request after 30 s, and must not do so while the deploy is being recorded.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(24);

impl Context {
    pub(super) async fn begin_deploy(
        &self,
        actor: Actor,
        request: BeginDeployRequest,
    ) -> Reply<Deploy> {
        let prepared = Box::pin(self.prepare_deploy(actor, &request));
        let prepared = tokio::time::timeout(PREPARATION_TIMEOUT, prepared).await;
        let busy = |_| Problem::unavailable("the host is too busy to examine the service", "retry");
        let (entry, unbarred) = prepared.map_err(busy)??;
        self.add_deploy(entry, &unbarred).await
    }

    /// Returns a new deploy, and the services whose bars it lifts.
    async fn prepare_deploy(
        &self,
        actor: Actor,
        request: &BeginDeployRequest,
    ) -> Reply<(Entry, Vec<ServiceName>)> {
        let services = request.services();
        let ready = self.await_readiness(&services).await?;
        let states = || services.iter().zip(&ready);
        if !request.force {
            states().try_for_each(|(service, ready)| ready.require(service))?;
        }

        // Its author learns of the obstacles before the first step.
        let before = Box::pin(self.read_before(&services, &ready)).await;
        let check = Box::pin(self.forecast(request, &ready, &before.topology)).await;
        if let Some(why) = check.obstacles.first().filter(|_| request.require_undo) {
            let why = format!("Hale could not undo this deploy, because {why}");
            return Err(Problem::refused(
                why,
                "deploy without --require-undo, or with --undo",
            ));
        }
        let obstacles = check.obstacles.iter().filter(|_| !request.no_undo);
        let obstacles =
            obstacles.map(|why| format!("Hale will not undo this deploy, because {why}"));

        let mut data = BTreeMap::new();
        for service in services.iter().chain(&before.twins) {
            let listed = Box::pin(release::list_data(&self.known_good.facts(service))).await;
            data.extend(listed.map(|all| (service.clone(), Arc::new(all))));
        }

        let mut entry = self.new_entry(actor, request, before);
        entry.data = data;
        entry.deploy.warnings = obstacles.chain(check.warnings.clone()).collect();
        let lifted = states()
            .filter(|(name, ready)| self.deploys.bar(name).is_some_and(|bar| ready.lifts(&bar)));
        Ok((entry, lifted.map(|(name, _)| name.clone()).collect()))
    }

    /// Measures what the watch and the undo compare with.
    pub(super) async fn read_before(
        &self,
        services: &[ServiceName],
        ready: &[Readiness],
    ) -> Before {
        let Some(first) = services.first().map(|name| self.known_good.facts(name)) else {
            return Before::default();
        };
        let (dependents, topology) = tokio::join!(
            self.working_dependents(services),
            Box::pin(Topology::read(&first))
        );

        // A proxy's log shows what its clients get from a service that has no access log.
        let local = dependents.iter().filter(|one| one.host == self.deps.host);
        let local = local.map(|one| &one.service).chain(services);
        let usual = |name: &ServiceName| {
            self.known_good
                .monitoring
                .traffic(name.as_str(), |own| own.usual())
        };
        let traffic = local.map(|name| (name.clone(), usual(name))).collect();

        let mut failing = self.deps.config.current().local_services();
        failing.retain(|name| {
            self.known_good
                .monitoring
                .report(name.as_str())
                .fault()
                .is_some()
        });
        let listeners = hale_host::proc::net::listeners().unwrap_or_default();
        let mut states = services.iter().zip(ready);
        let mut before = Before {
            latency: ready
                .iter()
                .map(|one| one.latency)
                .max()
                .unwrap_or_default(),
            obstacle: states.find_map(|(service, ready)| ready.obstacle(service)),
            failing: failing.into_iter().collect(),
            ports: listeners
                .iter()
                .map(|one| one.local_address.port())
                .collect(),
            commit: release::commit(&first).await,
            traffic,
            dependents,
            topology,
            ..Before::default()
        };

        for service in self.deps.config.current().local_services() {
            if !before.topology.has(&service) && Box::pin(self.is_stopped(&service)).await {
                before.idle.push(service);
            }
        }
        Box::pin(self.keep_containers(services, &mut before)).await;
        before
    }

    /// Stores and records a new deploy.
    pub(super) async fn add_deploy(&self, entry: Entry, unbarred: &[ServiceName]) -> Reply<Deploy> {
        if let Some(open) = self.deploys.add(entry.clone(), unbarred) {
            return Err(in_progress(&open));
        }
        let begun = match self.deploys.save().await {
            Ok(()) => self.record_deploy(&entry).await,
            Err(error) => Err(Problem::internal(format!(
                "cannot store the deploy: {error}"
            ))),
        };

        // The ledger may have its window nevertheless, which only a result ends.
        if let Err(problem) = &begun {
            let why = format!("it could not begin: {}", problem.message);
            self.expire_deploy(&entry.deploy.id, why);
        }
        begun.map(|()| entry.deploy)
    }

    pub(super) fn new_entry(
        &self,
        actor: Actor,
        request: &BeginDeployRequest,
        before: Before,
    ) -> Entry {
        Entry {
            deploy: self.new_deploy(&actor, request),
            actor,
            before,
            findings: Findings::default(),
            is_polled: request.is_polled,
            is_recorded: false,
            has_undo_command: request.has_undo_command,
            has_start_timeout: request.start_timeout_seconds.is_some(),
            previous: BTreeMap::new(),
            data: BTreeMap::new(),
            heard_at: Instant::now(),
        }
    }

    fn new_deploy(&self, actor: &Actor, request: &BeginDeployRequest) -> Deploy {
        let (at, host, service) = (now(), self.deps.host.clone(), request.service.clone());
        let timeout = request.timeout_seconds.unwrap_or(match request.is_polled {
            true => DEFAULT_POLLED_SECONDS,
            false => DEFAULT_UNPOLLED_SECONDS,
        });
        let commit = request.commit.as_deref().filter(|text| !text.is_empty());
        Deploy {
            schema: DEPLOY_SCHEMA.into(),
            id: format!(
                "dep_{}",
                Digest::of(format!("{host} {service} {at}").as_bytes()).short()
            ),
            host,
            service,
            other_services: request.other_services.clone(),
            is_return: request.is_return,
            by: actor.name.clone(),
            claimed_name: actor.claimed_name.clone(),
            commit: commit.map(|text| redact::text(text).into_owned()),

            is_irreversible: request.no_undo,
            state: DeployState::Running,
            at,
            started_at: at,
            expires_at: at.plus(Duration::from_secs(timeout)),
            start_timeout_seconds: request
                .start_timeout_seconds
                .unwrap_or(DEFAULT_START_SECONDS),
            watch_seconds: request.watch_seconds.unwrap_or(DEFAULT_WATCH_SECONDS),

            command_exit: None,
            failed_at: None,
            recovered_at: None,
            error: None,
            obstacle: None,
            changes: vec![],
            left: vec![],
            recreated: vec![],
            awaits_undo_command: false,
            undo_exit: None,
            requests: 0,
            warnings: vec![],
            progress: None,
            incident: None,
        }
    }
}
