//! The deploys of this host's services. `docs/deploys.md` describes their course.
//!
//! The author's command line only begins a deploy and ends its steps. The node watches and undoes
//! it, and continues after a restart, so that neither process has to survive.

mod begin;
mod book;
mod containers;
mod course;
mod dependents;
mod entry;
mod forecast;
mod handover;
mod judge;
mod leftovers;
mod previous;
mod readiness;
mod undo;
mod verdict;
mod verification;
mod watch;

use crate::Context;
pub(crate) use book::Book;
use hale_api::{BeginDeployRequest, Code, FollowDeployRequest, Problem, Reply};
use hale_model::access::Actor;
use hale_model::deploy::{Deploy, DeployCheck, DeployState};
use hale_model::{ServiceName, Timestamp};
use hale_support::now;
use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How long a result waits for its audit entry.
const RECORD_TIMEOUT: Duration = Duration::from_secs(3);

/// The API's access to the deploys.
pub struct Deploys(pub(crate) Weak<Context>);

impl Deploys {
    fn context(&self) -> Reply<Arc<Context>> {
        self.0
            .upgrade()
            .ok_or_else(|| Problem::unavailable("the node is stopping", "retry"))
    }

    /// Begins a deploy.
    ///
    /// # Errors
    /// If the service is unknown, fails, lacks a snapshot or is being deployed, or without a quorum.
    pub async fn begin(&self, actor: Actor, request: BeginDeployRequest) -> Reply<Deploy> {
        let context = self.context()?;
        match request.is_return {
            true => Box::pin(context.begin_return(actor, request)).await,
            false => Box::pin(context.begin_deploy(actor, request)).await,
        }
    }

    /// Returns whether such a deploy could be undone.
    ///
    /// # Errors
    /// If a service is unknown, is starting or is being deployed.
    pub async fn check(&self, request: BeginDeployRequest) -> Reply<DeployCheck> {
        Box::pin(self.context()?.check_deploy(request)).await
    }

    /// Returns the services of the open deploys.
    pub fn services(&self) -> BTreeSet<String> {
        let open = |entry: &entry::Entry| entry.deploy.state.is_open().then(|| entry.restorable());
        let all = self
            .0
            .upgrade()
            .map(|context| context.deploys.select(open).concat());
        all.iter().flatten().map(ToString::to_string).collect()
    }

    /// Returns the services that a deploy has replaced and stopped.
    pub fn replaced(&self) -> BTreeSet<String> {
        let all = self.0.upgrade().map(|context| context.replaced_services());
        all.iter().flatten().map(ToString::to_string).collect()
    }

    /// Notes that a deploy's author is alive or done, and returns the deploy.
    ///
    /// # Errors
    /// If there is no such deploy.
    pub async fn follow(&self, actor: &Actor, request: FollowDeployRequest) -> Reply<Deploy> {
        let (context, service) = (self.context()?, &request.service);
        let mut all = self.list(Some(service), Timestamp::default()).into_iter();
        let found = match &request.id {
            Some(id) => all.find(|deploy| deploy.id == *id),
            // An earlier result must not pass for that of steps whose beginning was refused.
            None => all
                .next()
                .filter(|last| last.state.is_open() || last.state == DeployState::Expired),
        };
        let unknown = || {
            let which = request
                .id
                .as_ref()
                .map_or("open deploy".into(), |id| format!("deploy {id}"));
            let why = format!("{service} on {} has no {which}", context.deps.host);
            Problem::new(
                Code::NotFound,
                why,
                "check --host, or start with `hale deploy begin`",
            )
        };
        let deploy = found.ok_or_else(unknown)?;
        if request.id.is_none() && deploy.by != actor.name {
            let why = format!("the deploy of {service} belongs to {}", deploy.author());
            return Err(Problem::refused(
                why,
                format!("pass `--id {}` to end it anyway", deploy.id),
            ));
        }

        let followed = context.deploys.change(&deploy.id, |entry| {
            entry.heard_at = Instant::now();
            if request.exit.is_some() && entry.deploy.state == DeployState::Running {
                entry.deploy.command_exit = request.exit;
                entry.has_undo_command |= request.has_undo_command;
                (entry.deploy.state, entry.deploy.at) = (DeployState::Watching, now());
            }
            if request.undo_exit.is_some() && std::mem::take(&mut entry.deploy.awaits_undo_command)
            {
                entry.deploy.undo_exit = request.undo_exit;
            }
            entry.deploy.clone()
        });
        if request.exit.or(request.undo_exit).is_some() {
            context.deploys.save_or_warn().await;
        }

        // A pipeline's next step may read the audit log.
        let began = Instant::now();
        let is_unrecorded =
            |entry: entry::Entry| !entry.deploy.state.is_open() && !entry.is_recorded;
        while began.elapsed() < RECORD_TIMEOUT
            && context.deploys.get(&deploy.id).is_some_and(is_unrecorded)
        {
            tokio::time::sleep(RECORD_TIMEOUT / 30).await;
        }
        followed.ok_or_else(unknown)
    }

    /// Returns the open deploys and those since a time, newest first.
    pub fn list(&self, service: Option<&ServiceName>, since: Timestamp) -> Vec<Deploy> {
        let is_selected = |deploy: &Deploy| {
            service.is_none_or(|name| deploy.services().any(|own| own == name))
                && (deploy.at >= since || deploy.state.is_open())
        };
        let select = |context: Arc<Context>| {
            context
                .deploys
                .select(|entry| is_selected(&entry.deploy).then(|| entry.deploy.clone()))
        };
        self.0.upgrade().map(select).unwrap_or_default()
    }
}
