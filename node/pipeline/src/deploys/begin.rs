//! Begins a deploy, once the service works and its snapshot is current.

use super::book::{Before, Entry};
use crate::Context;
use hale_api::{BeginDeployRequest, Code, Problem, Reply};
use hale_facts::facts::snapshots;
use hale_facts::release;
use hale_host::ReadError;
use hale_model::access::Actor;
use hale_model::change::{Part, State};
use hale_model::deploy::{DEPLOY_SCHEMA, Deploy, DeployState};
use hale_model::{Digest, ServiceName, human, redact};
use hale_support::now;
use std::time::{Duration, Instant};

/// How long one request waits for the service and its snapshot.
const READY_TIMEOUT: Duration = Duration::from_secs(10);
/// A service that fails for this long is refused.
const FAILURE_PERIOD: Duration = Duration::from_secs(3);
const DEFAULT_WATCH_SECONDS: u64 = 60;
const DEFAULT_START_SECONDS: u64 = 300;
/// Without polls, only this limit ends the hold on the pages of a pipeline that has died.
const DEFAULT_UNPOLLED_SECONDS: u64 = 900;
const DEFAULT_POLLED_SECONDS: u64 = 3600;
const MAX_EARLIER_CHANGES: usize = 5;

/// The state of a service before a deploy.
#[derive(Default)]
struct Readiness {
    failure: Option<String>,
    /// Why its snapshot is not that of the version that runs.
    gap: Option<String>,
    /// The changes that it has not loaded.
    pending: Vec<String>,
    latency: Duration,
}

fn in_progress(open: &Deploy) -> Problem {
    let Deploy {
        service, host, id, ..
    } = open;
    Problem::refused(
        format!(
            "{} has been deploying {service} on {host} since {} ({id})",
            open.author(),
            human::utc(open.started_at)
        ),
        format!("wait for its result, or abandon it with `hale maintenance end {id}`"),
    )
}

impl Context {
    pub(super) async fn begin_deploy(
        &self,
        actor: Actor,
        request: BeginDeployRequest,
    ) -> Reply<Deploy> {
        let (service, host) = (&request.service, &self.deps.host);
        if !self
            .deps
            .config
            .current()
            .executor
            .services
            .contains_key(service)
        {
            let why = format!("host {host} has no service `{service}`");
            return Err(Problem::new(
                Code::NotFound,
                why,
                "`hale map` lists the services; --host selects another host",
            ));
        }
        let (ready, dependents) = tokio::join!(
            self.await_readiness(&request),
            self.working_dependents(service)
        );
        let ready = ready?;

        let local = dependents
            .iter()
            .filter(|one| one.host == *host)
            .map(|one| &one.service);
        let before = Before {
            latency: ready.latency,
            traffic: local
                .chain([service])
                .map(|name| {
                    (
                        name.clone(),
                        self.known_good
                            .monitoring
                            .traffic(name.as_str(), |own| own.usual()),
                    )
                })
                .collect(),
            obstacle: ready
                .failure
                .map(|why| format!("the service did not work before the deploy: {why}"))
                .or(ready.gap),
            dependents,
        };
        let is_current = before.obstacle.is_none() && ready.pending.is_empty();

        // Its author learns of these before the first step.
        let obstacle = before
            .obstacle
            .clone()
            .or_else(|| self.levels(|levels| levels.forbids_undo(service)));
        let obstacle = obstacle
            .filter(|_| !request.no_undo)
            .map(|why| format!("Hale will not undo this deploy, because {why}"));
        let earlier = ready
            .pending
            .iter()
            .take(MAX_EARLIER_CHANGES)
            .map(|change| format!("an earlier change is waiting to be loaded: {change}"));
        let deploy = Deploy {
            warnings: obstacle.into_iter().chain(earlier).collect(),
            ..self.new_deploy(&actor, &request)
        };

        let entry = Entry {
            deploy,
            actor,
            before,
            is_polled: request.is_polled,
            is_recorded: false,
            heard_at: Instant::now(),
        };
        if let Some(open) = self.deploys.add(entry.clone(), is_current) {
            return Err(in_progress(&open));
        }
        let begun = match self.deploys.save().await {
            Ok(()) => self.record_deploy(&entry).await,
            Err(error) => Err(Problem::internal(format!(
                "cannot store the deploy: {error}"
            ))),
        };
        if let Err(problem) = &begun {
            // The ledger may have its window nevertheless, which only a result ends.
            self.expire_deploy(
                &entry.deploy.id,
                format!("it could not begin: {}", problem.message),
            );
        }
        begun.map(|()| entry.deploy)
    }

    fn new_deploy(&self, actor: &Actor, request: &BeginDeployRequest) -> Deploy {
        let (at, host, service) = (now(), self.deps.host.clone(), request.service.clone());
        let timeout = request.timeout_seconds.unwrap_or(match request.is_polled {
            true => DEFAULT_POLLED_SECONDS,
            false => DEFAULT_UNPOLLED_SECONDS,
        });
        Deploy {
            schema: DEPLOY_SCHEMA.into(),
            id: format!(
                "dep_{}",
                Digest::of(format!("{host} {service} {at}").as_bytes()).short()
            ),
            host,
            service,
            by: actor.name.clone(),
            claimed_name: actor.claimed_name.clone(),
            commit: request
                .commit
                .as_deref()
                .filter(|text| !text.is_empty())
                .map(|text| redact::text(text).into_owned()),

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
            requests: 0,
            warnings: vec![],
            progress: None,
            incident: None,
        }
    }

    async fn await_readiness(&self, request: &BeginDeployRequest) -> Reply<Readiness> {
        const NEXT: &str = "--force deploys anyway, without an undo";
        let (service, began) = (&request.service, Instant::now());
        loop {
            if let Some(open) = self.deploys.open_deploy(service) {
                return Err(in_progress(&open));
            }
            let ready = Box::pin(self.readiness(service))
                .await
                .unwrap_or_else(|error| Readiness {
                    gap: Some(format!("Hale cannot examine {service}: {error}")),
                    ..Readiness::default()
                });

            let refusal = match (&ready.failure, &ready.gap) {
                (None, None) => return Ok(ready),
                (Some(why), _) if began.elapsed() >= FAILURE_PERIOD => Problem::refused(
                    format!("{service} does not work before the deploy: {why}"),
                    NEXT,
                ),
                (None, Some(why)) if began.elapsed() >= READY_TIMEOUT => {
                    Problem::unavailable(why, format!("retry; {NEXT}"))
                }
                _ => {
                    tokio::time::sleep(super::course::POLL_INTERVAL).await;
                    continue;
                }
            };
            return if request.force {
                Ok(ready)
            } else {
                Err(refusal)
            };
        }
    }

    /// The recorder takes the snapshot. This compares all files with it.
    async fn readiness(&self, service: &ServiceName) -> Result<Readiness, ReadError> {
        let facts = self.known_good.facts(service);
        let look = Box::pin(release::look(&facts)).await?;
        let mut ready = Readiness {
            latency: look.latency,
            ..Readiness::default()
        };
        if let Some(why) = look.failure {
            ready.failure = Some(release::masked(&facts, &why).await);
        }

        let mut is_current = facts
            .known_good()?
            .is_some_and(|known| !known.awaits_trees());
        for change in Box::pin(snapshots::differences(&facts)).await? {
            match change.state {
                _ if change.part > Part::Configuration => {}
                State::Unverified => is_current = false,
                State::Pending => ready.pending.push(change.summary),
                State::Good => {}
            }
        }
        if !is_current {
            ready.gap = Some(format!(
                "Hale has no snapshot of the running version of {service} yet"
            ));
        } else if self.has_run(service) {
            ready.gap = Some(format!("Hale is running a playbook on {service}"));
        }
        Ok(ready)
    }

    /// Returns whether a run of this host has leased a service, or the whole host.
    pub(super) fn has_run(&self, service: &ServiceName) -> bool {
        let node = self.deps.key.node_id();
        self.read_stale(|ledger| {
            ledger.leases().any(|lease| {
                lease.holder == node && lease.scope.service().is_none_or(|own| own == service)
            })
        })
    }
}
