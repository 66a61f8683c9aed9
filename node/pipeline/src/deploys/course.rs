//! Takes each deploy from its steps through the watch to its recorded result.

use super::book::{Before, Entry};
use super::judge::{Finding, Judge};
use crate::Context;
use hale_api::{Problem, Reply};
use hale_facts::facts::snapshots;
use hale_facts::release;
use hale_model::change::{Change, Part, State};
use hale_model::deploy::{Deploy, DeployState};
use hale_model::human::{many, span};
use hale_model::ledger::{Answer, Command, EntryKind, Signed};
use hale_model::{ServiceName, canonical};
use hale_monitor::traffic::{MIN_REQUESTS, Tally};
use hale_services::Monitoring;
use hale_support::now;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);
const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// A command line that has not polled for this long is gone.
const AUTHOR_TIMEOUT: Duration = Duration::from_secs(45);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// How long the sensors get to see a recovery, so that the end of the window sends no page.
const SENSOR_TIMEOUT: Duration = Duration::from_secs(45);
const MAX_CHANGES: usize = 20;

/// The requests before and during a watch, by the service that serves them and the one that logs them.
type Tallies = BTreeMap<(ServiceName, String), [Tally; 2]>;

impl Before {
    pub(super) fn set_on_trial(&self, monitoring: &Monitoring, is_on_trial: bool) {
        for name in self.traffic.keys() {
            monitoring.traffic(name.as_str(), |own| own.set_on_trial(is_on_trial));
        }
    }

    fn tallies(&self, monitoring: &Monitoring) -> Tallies {
        let mut all = Tallies::new();
        for (service, usual) in &self.traffic {
            for (logger, tally) in monitoring.traffic(service.as_str(), |own| own.on_trial()) {
                let usual = usual.get(&logger).cloned().unwrap_or_default();
                all.insert((service.clone(), logger), [usual, tally]);
            }
        }
        all
    }
}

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
                _ = Box::pin(self.advance(id)) => None,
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
        if matches!(
            entry.deploy.state,
            DeployState::Expired | DeployState::NotUndone
        ) {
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
            (entry.is_recorded, entry.before) = (true, Before::default())
        });
        self.deploys.save_or_warn().await;
        Some(())
    }

    /// Goes through the stages that remain.
    async fn advance(&self, id: &str) -> Option<()> {
        loop {
            let entry = self.deploys.get(id)?;
            let deploy = &entry.deploy;
            match deploy.state {
                DeployState::Running
                    if entry.is_polled && entry.heard_at.elapsed() > AUTHOR_TIMEOUT =>
                {
                    self.expire_deploy(
                        id,
                        "its command line was killed, or cannot reach the node".into(),
                    );
                }
                DeployState::Running if now() >= deploy.expires_at => {
                    self.expire_deploy(
                        id,
                        format!(
                            "it was not ended within {}",
                            span(deploy.expires_at.since(deploy.started_at))
                        ),
                    );
                }
                DeployState::Running => sleep(POLL_INTERVAL).await,

                DeployState::Watching => Box::pin(self.judge_deploy(&entry)).await,
                DeployState::Undoing => {
                    self.deploys.save_or_warn().await;
                    match Box::pin(self.undo_deploy(&entry)).await {
                        Ok(()) => self.move_deploy(id, DeployState::Undone, |_| {}),
                        Err(why) => {
                            let why =
                                release::masked(&self.known_good.facts(&deploy.service), &why)
                                    .await;
                            self.move_deploy(id, DeployState::NotUndone, |deploy| {
                                deploy.obstacle = Some(why)
                            });
                        }
                    }
                }
                _ => return Some(()),
            }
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

    fn move_deploy(&self, id: &str, state: DeployState, change: impl FnOnce(&mut Deploy)) {
        self.deploys.change(id, |Entry { deploy, .. }| {
            if deploy.state.is_open() {
                (deploy.state, deploy.at, deploy.progress) = (state, now(), None);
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

    async fn open_changes(&self, service: &ServiceName) -> Vec<Change> {
        let all = Box::pin(snapshots::differences(&self.known_good.facts(service))).await;
        all.into_iter()
            .flatten()
            .filter(|change| change.state != State::Good)
            .take(MAX_CHANGES)
            .collect()
    }

    /// Judges a deploy whose steps have ended, and moves it to the next stage.
    async fn judge_deploy(&self, entry: &Entry) {
        let Deploy { id, service, .. } = &entry.deploy;

        // A server that has refused a reload keeps working, until its next start.
        let is_edited = self
            .open_changes(service)
            .await
            .iter()
            .any(|change| change.part == Part::Configuration);
        let rejection = match is_edited {
            true => release::rejection(&self.known_good.facts(service)).await,
            false => None,
        };
        let is_explained = rejection.is_some();
        let failure = match (rejection, entry.deploy.command_exit) {
            (Some(output), _) => Some(format!("the configuration test fails: {output}")),
            (None, Some(code @ 1..)) => {
                Some(format!("the deploy's steps ended with exit code {code}"))
            }
            _ => self.watch_release(entry).await,
        };

        let (facts, changes) = (
            self.known_good.facts(service),
            self.open_changes(service).await,
        );
        let commit = release::commit(&facts).await;
        self.deploys.change(id, |Entry { deploy, .. }| {
            deploy.commit = deploy.commit.take().or(commit);
            deploy.changes = changes
                .iter()
                .map(|change| change.summary.clone())
                .collect();
        });
        let Some(mut why) = failure else {
            let warnings = reservations(entry, &self.known_good.monitoring, &changes);
            self.await_sensors(&entry.before).await;
            return self.move_deploy(id, DeployState::Works, |deploy| {
                deploy.warnings.extend(warnings)
            });
        };

        if !is_explained
            && let Some(error) = Box::pin(release::error(&facts, entry.deploy.started_at)).await
        {
            why = format!("{why}; its log has: {error}");
        }
        let error = release::masked(&facts, &why).await;

        let obstacle = entry
            .deploy
            .is_irreversible
            .then(|| "its author marked it as irreversible".to_owned());
        let obstacle = obstacle
            .or(entry.before.obstacle.clone())
            .or_else(|| self.levels(|levels| levels.forbids_undo(service)));
        let next = if obstacle.is_some() {
            DeployState::NotUndone
        } else {
            DeployState::Undoing
        };
        self.move_deploy(id, next, |deploy| {
            (deploy.failed_at, deploy.error, deploy.obstacle) =
                (Some(entry.deploy.at), Some(error), obstacle);
        });
    }

    /// Returns how the release fails, or nothing once it has worked for long enough.
    async fn watch_release(&self, Entry { deploy, before, .. }: &Entry) -> Option<String> {
        let [start_timeout, watch] =
            [deploy.start_timeout_seconds, deploy.watch_seconds].map(Duration::from_secs);
        let (mut judge, began) = (
            Judge::new(start_timeout, watch, before.latency),
            Instant::now(),
        );
        let mut first_half = Tallies::new();
        loop {
            // That Hale cannot see the service is no evidence against the release.
            let facts = self.known_good.facts(&deploy.service);
            let Ok(look) = Box::pin(release::look(&facts)).await else {
                sleep(LOOK_INTERVAL).await;
                continue;
            };
            let dependent = self.failing_dependent(&before.dependents).await;
            let finding = judge.take(began.elapsed(), look, dependent.map(|one| one.to_string()));

            let tallies = before.tallies(&self.known_good.monitoring);
            let requests = tallies
                .values()
                .map(|[_, new]| new.total as u32)
                .max()
                .unwrap_or_default();
            let worse = tallies.iter().find_map(|(key, [old, new])| {
                let second_half = first_half
                    .get(key)
                    .map_or(new.clone(), |[_, early]| new.since(early));
                let delays = second_half
                    .more_delays(old)
                    .filter(|_| finding == Finding::Works);
                Some(format!(
                    "in the log of {}, {}",
                    key.1,
                    new.more_failures(old).or(delays)?
                ))
            });
            self.deploys
                .change(&deploy.id, |entry| entry.deploy.requests = requests);

            let progress = match (finding, worse) {
                (Finding::Starting(why), _) => {
                    // Requests that fail during a restart say nothing about the release.
                    before.set_on_trial(&self.known_good.monitoring, true);
                    first_half.clear();
                    format!("starting: {}", release::masked(&facts, &why).await)
                }
                (Finding::Fails(why), _) | (_, Some(why)) => return Some(why),
                (Finding::Works, None) => return None,
                (Finding::Watching(age), None) => {
                    if age < watch / 2 {
                        first_half = tallies;
                    }
                    format!(
                        "up for {} of {} s, {}",
                        age.as_secs(),
                        watch.as_secs(),
                        many(requests.into(), "request", "requests")
                    )
                }
            };
            self.deploys
                .change(&deploy.id, |entry| entry.deploy.progress = Some(progress));
            sleep(LOOK_INTERVAL).await;
        }
    }

    /// Waits until the service and its local dependents have no outage. Returns one that still has.
    pub(super) async fn await_sensors<'a>(&self, before: &'a Before) -> Option<&'a ServiceName> {
        let began = Instant::now();
        loop {
            let failing = before.traffic.keys().find(|name| self.has_outage(name))?;
            if began.elapsed() >= SENSOR_TIMEOUT {
                return Some(failing);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Says what the watch of a working release could not show.
fn reservations(entry: &Entry, monitoring: &Monitoring, changes: &[Change]) -> Vec<String> {
    let mut all = vec![];
    let counts = entry
        .before
        .tallies(monitoring)
        .into_values()
        .map(|pair| pair.map(|tally| tally.total as u32));
    let [old, new] = counts
        .max_by_key(|[old, new]| *old.min(new))
        .unwrap_or_default();
    if f64::from(old.min(new)) < MIN_REQUESTS {
        let (count, when) = if new <= old {
            (new, "during the watch")
        } else {
            (old, "before the deploy")
        };
        all.push(format!("there was too little traffic to judge more than its checks: access logs show {count} of the {MIN_REQUESTS} requests that Hale needs {when}"));
    }
    if changes.is_empty() {
        all.push("Hale saw no change in the service's files, package or image".into());
    } else if let Some(change) = changes.iter().find(|change| change.state == State::Pending) {
        all.push(format!("the service has not restarted or reloaded since {} changed, so the watch may not have tested that", change.subject));
    }
    all
}
