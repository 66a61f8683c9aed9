//! Waits until a service works and its snapshot is current, so that a deploy can begin.

use crate::Context;
use hale_api::{Code, Problem, Reply};
use hale_facts::facts::snapshots;
use hale_facts::release::{self, Look};
use hale_host::ReadError;
use hale_model::change::{Part, State};
use hale_model::deploy::Deploy;
use hale_model::{ServiceName, human};
use hale_support::now;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// How long one request waits for the service and its snapshot.
const READY_TIMEOUT: Duration = Duration::from_secs(10);
/// A service that fails for this long is refused, unless it is starting.
const FAILURE_PERIOD: Duration = Duration::from_secs(3);
/// A process may be starting up to this age. The command line retries for longer.
const START_PERIOD: Duration = Duration::from_secs(60);

/// The state of a service before a deploy.
#[derive(Default)]
pub(super) struct Readiness {
    pub(super) failure: Option<String>,
    /// Why a deploy has to wait: the service starts, or its snapshot is not that of the version that runs.
    pub(super) gap: Option<String>,
    /// The changes that it has not loaded.
    pub(super) pending: Vec<String>,
    pub(super) latency: Duration,
}

impl Readiness {
    /// Returns why there is no state to return to.
    pub(super) fn obstacle(&self, service: &ServiceName) -> Option<String> {
        let failure = self.failure.as_ref();
        let failure = failure.map(|why| format!("{service} did not work before the deploy: {why}"));
        failure.or(self.gap.clone())
    }

    /// Refuses a deploy that is not forced.
    pub(super) fn require(&self, service: &ServiceName) -> Reply<()> {
        const FORCE: &str = "--force deploys anyway, without an undo";
        match (&self.failure, &self.gap) {
            (None, None) => Ok(()),
            (Some(why), _) => {
                let why = format!("{service} does not work before the deploy: {why}");
                Err(Problem::refused(why, FORCE))
            }
            (None, Some(why)) => Err(Problem::unavailable(why, format!("retry; {FORCE}"))),
        }
    }
}

pub(super) fn in_progress(open: &Deploy) -> Problem {
    let Deploy {
        service, host, id, ..
    } = open;
    let (author, since) = (open.author(), human::utc(open.started_at));
    Problem::refused(
        format!("{author} has been deploying {service} on {host} since {since} ({id})"),
        format!(
            "wait for its result, or fail it with \
             `hale deploy end --service {service} --host {host} --id {id} --failed`"
        ),
    )
}

impl Context {
    /// Returns the state of each service, once all are ready or that is no longer worth waiting for.
    pub(super) async fn await_readiness(&self, services: &[ServiceName]) -> Reply<Vec<Readiness>> {
        let config = self.deps.config.current();
        if let Some(name) = services
            .iter()
            .find(|name| !config.executor.services.contains_key(*name))
        {
            let why = format!("host {} has no service `{name}`", self.deps.host);
            let next = "check the name against the console or an operator's `hale services`; --host selects another host";
            return Err(Problem::new(Code::NotFound, why, next));
        }

        let (began, mut all) = (Instant::now(), vec![]);
        for service in services {
            all.push(Box::pin(self.await_one(service, began)).await?);
        }
        Ok(all)
    }

    async fn await_one(&self, service: &ServiceName, began: Instant) -> Reply<Readiness> {
        loop {
            if let Some(open) = self.deploys.open_deploy(service) {
                return Err(in_progress(&open));
            }

            // On a busy host, the comparison of a large tree goes on, and serves the next request.
            let read = timeout(READY_TIMEOUT, Box::pin(self.readiness(service))).await;
            let read =
                read.unwrap_or_else(|_| Err(ReadError::TimedOut("that takes too long".into())));
            let ready = read.unwrap_or_else(|error| Readiness {
                gap: Some(format!("Hale cannot examine {service}: {error}")),
                ..Readiness::default()
            });

            let patience = match (&ready.failure, &ready.gap) {
                (None, None) => Duration::ZERO,
                (Some(_), _) => FAILURE_PERIOD,
                (None, Some(_)) => READY_TIMEOUT,
            };
            if began.elapsed() >= patience {
                return Ok(ready);
            }
            sleep(super::course::POLL_INTERVAL).await;
        }
    }

    /// The recorder takes the snapshot. This compares all files with it.
    async fn readiness(&self, service: &ServiceName) -> Result<Readiness, ReadError> {
        let facts = self.known_good.facts(service);
        let look = self.look(&facts, service).await?;
        let mut ready = Readiness {
            latency: look.latency.unwrap_or_default(),
            ..Readiness::default()
        };

        if let Some(why) = &look.failure {
            let why = release::masked(&facts, why).await;
            match may_be_starting(&look) {
                true => ready.gap = Some(format!("{service} is still starting: {why}")),
                false => ready.failure = Some(why),
            }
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

        let lack = (!is_current)
            .then(|| format!("Hale has no snapshot of the running version of {service} yet"));
        let run = self
            .leased(service)
            .map(|what| format!("Hale is running a playbook on {what}"));
        ready.gap = ready.gap.or(lack).or(run);
        Ok(ready)
    }

    /// Returns what a run of this host has leased, if that is a service or the whole host.
    pub(super) fn leased(&self, service: &ServiceName) -> Option<String> {
        let node = self.deps.key.node_id();
        self.read_stale(|ledger| {
            let mut own = ledger.leases().filter(|lease| lease.holder == node);
            own.find_map(|lease| match lease.scope.service() {
                Some(name) => (name == service).then(|| name.to_string()),
                None => Some("the whole host".into()),
            })
        })
    }
}

fn may_be_starting(look: &Look) -> bool {
    let is_young = look
        .started_at
        .is_some_and(|at| now().since(at) < START_PERIOD);
    is_young && !look.rules_out_start && look.restarts == 0
}
