//! Takes each deploy from its steps through the watch to its recorded result.

use super::entry::{Before, Entry};
use super::watch::LOOK_INTERVAL;
use crate::Context;
use hale_api::{Problem, Reply};
use hale_facts::release;
use hale_model::deploy::{Deploy, DeployState};
use hale_model::human::span;
use hale_model::ledger::{Answer, Command, EntryKind, Signed};
use hale_model::{ServiceName, canonical};
use hale_support::now;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A command line that has not polled for this long is gone.
pub(super) const AUTHOR_TIMEOUT: Duration = Duration::from_secs(45);
pub(super) const LOST: &str = "the node has lost the deploy";
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long the sensors get to see a recovery, so that the end of the window sends no page.
const SENSOR_TIMEOUT: Duration = Duration::from_secs(45);

impl Context {
    /// Keeps one task for each deploy whose result is not recorded yet.
    pub(crate) async fn drive_deploys(self: Arc<Self>) {
        let (mut tasks, mut driven) = (JoinSet::new(), BTreeSet::new());
        loop {
            for id in self
                .deploys
                .select(|entry| (!entry.is_recorded).then(|| entry.deploy.id.clone()))
            {
                if driven.insert(id.clone()) {
                    let context = Arc::clone(&self);
                    tasks.spawn(async move {
                        Box::pin(context.drive(&id)).await;
                        id
                    });
                }
            }
            tokio::select! {
                () = self.deploys.added.notified() => {}
                Some(Ok(id)) = tasks.join_next() => drop(driven.remove(&id)),
            }
        }
    }

    async fn drive(&self, id: &str) -> Option<()> {
        let first = self.deploys.get(id)?;
        if first.deploy.state.is_open() {
            first.before.set_on_trial(&self.known_good.monitoring, true);
            let abandoned = tokio::select! {
                _ = Box::pin(self.advance(&first)) => None,
                why = self.abandonment(&first.deploy) => Some(why),
            };
            abandoned
                .into_iter()
                .for_each(|why| self.expire_deploy(id, why));
            first
                .before
                .set_on_trial(&self.known_good.monitoring, false);
        }

        // Repairs and pages resume at once, even if the ledger cannot take the result.
        self.deps.windows.expire(id);
        self.deploys.save_or_warn().await;
        let entry = self.deploys.get(id)?;
        tracing::info!(deploy = id, "{}", entry.deploy.summary());
        let is_left = matches!(
            entry.deploy.state,
            DeployState::Expired | DeployState::NotUndone
        );
        if is_left && !entry.is_inconsequential() {
            self.notifier.deploy_left(&entry.deploy).await;
        }
        while let Err(problem) = self.record_deploy(&entry).await {
            tracing::warn!(
                deploy = id,
                error = problem.message,
                "failed to record the result of a deploy; retrying"
            );
            sleep(RETRY_DELAY).await;
        }
        self.deploys.change(id, |entry| {
            let twins = std::mem::take(&mut entry.before.twins);
            (entry.is_recorded, entry.before) = (
                true,
                Before {
                    twins,
                    ..Before::default()
                },
            )
        });
        self.deploys.save_or_warn().await;
        Box::pin(self.discard_images()).await;
        Some(())
    }

    /// Goes through the stages that remain.
    async fn advance(&self, first: &Entry) -> Option<()> {
        let id = &first.deploy.id;
        self.deps.windows.widen(id, first.held());

        // The steps do not wait for the copy of an image, but the undo does.
        let judged = async {
            Box::pin(self.await_end(id)).await?;
            let entry = self.deploys.get(id)?;
            match entry.deploy.state {
                DeployState::Watching => Box::pin(self.judge_deploy(&entry)).await,
                _ => Some(()),
            }
        };
        tokio::join!(Box::pin(self.copy_images(first)), Box::pin(judged)).1?;

        if self.deploys.get(id)?.deploy.state == DeployState::Undoing {
            match Box::pin(self.undo_deploy(id)).await {
                Ok(()) => self.move_deploy(id, DeployState::Undone, |_| {}),
                Err(why) => {
                    let why =
                        release::masked(&self.known_good.facts(&first.deploy.service), &why).await;
                    self.move_deploy(id, DeployState::NotUndone, |deploy| {
                        deploy.obstacle = Some(why)
                    });
                }
            }
        }
        Some(())
    }

    /// Waits until the author has ended the steps, or the deploy expires.
    async fn await_end(&self, id: &str) -> Option<()> {
        let mut followed_at = Instant::now();
        loop {
            let Entry {
                deploy,
                is_polled,
                heard_at,
                ..
            } = self.deploys.get(id)?;
            if deploy.state != DeployState::Running {
                return Some(());
            } else if is_polled && heard_at.elapsed() > AUTHOR_TIMEOUT {
                self.expire_deploy(
                    id,
                    "its command line was killed, or cannot reach the node".into(),
                );
            } else if now() >= deploy.expires_at {
                let limit = span(deploy.expires_at.since(deploy.started_at));
                self.expire_deploy(id, format!("it was not ended within {limit}"));
            }

            // A script may go on for long after it has stopped the old color.
            if followed_at.elapsed() >= LOOK_INTERVAL {
                Box::pin(self.follow_handovers(id)).await;
                followed_at = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a deploy has lost its window, and says how.
    async fn abandonment(&self, deploy: &Deploy) -> String {
        let is_active = |ledger: &hale_consensus::Ledger| {
            self.deps
                .windows
                .active(ledger)
                .iter()
                .any(|window| window.id == deploy.id)
        };
        let mut was_seen = false;
        loop {
            if now() >= deploy.window().until {
                return "it had no result when its maintenance window expired".into();
            }
            // The window may still be on its way to the ledger.
            if self.read_stale(is_active) {
                was_seen = true;
            } else if (was_seen || now().since(deploy.started_at) > AUTHOR_TIMEOUT)
                && matches!(self.deps.consensus.read(is_active).await, Ok(false))
            {
                return "its maintenance window was ended".into();
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn move_deploy(
        &self,
        id: &str,
        state: DeployState,
        change: impl FnOnce(&mut Deploy),
    ) {
        self.deploys.change(id, |Entry { deploy, .. }| {
            if deploy.state.is_open() {
                (deploy.state, deploy.at, deploy.progress) = (state, now(), None);
                deploy.awaits_undo_command = false;
                change(deploy);
            }
        });
    }

    pub(super) fn expire_deploy(&self, id: &str, why: String) {
        match self.deploys.get(id).map(|entry| entry.deploy.state) {
            Some(DeployState::Undoing) => self.move_deploy(id, DeployState::NotUndone, |deploy| {
                deploy.obstacle = Some(why)
            }),
            _ => self.move_deploy(id, DeployState::Expired, |deploy| deploy.error = Some(why)),
        }
    }

    pub(super) async fn record_deploy(&self, entry: &Entry) -> Reply<()> {
        let mut body = json!(entry.deploy);
        body["actor"] = json!(entry.actor);
        let bytes = canonical::to_bytes(&body).map_err(|e| Problem::internal(e.to_string()))?;
        let entry = Signed::new(EntryKind::Deploy, bytes, &self.deps.key);
        match self
            .deps
            .consensus
            .propose(Command::Deploy { entry })
            .await?
        {
            Answer::Refused(refusal) => Err(refusal.into()),
            _ => Ok(()),
        }
    }

    /// Waits until the services and their local dependents have no outage. Returns one that still has.
    pub(super) async fn await_sensors(&self, entry: &Entry) -> Option<ServiceName> {
        let mut all = entry.watched();
        all.retain(|name| entry.deploy.has_undo() || !entry.findings.stopped.contains(name));
        all.extend(
            entry
                .before
                .traffic
                .keys()
                .filter(|name| !entry.held().contains(*name))
                .cloned(),
        );

        let began = Instant::now();
        loop {
            let failing = all.iter().find(|name| self.has_outage(name))?;
            if began.elapsed() >= SENSOR_TIMEOUT {
                return Some(failing.clone());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
