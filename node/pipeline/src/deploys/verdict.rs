//! Decides whether a deploy whose steps have ended works, and what it has changed.

use super::entry::Entry;
use super::watch::{Failure, LOOK_INTERVAL};
use crate::Context;
use hale_facts::facts::snapshots;
use hale_facts::release::{self, loading};
use hale_model::ServiceName;
use hale_model::change::{Change, PACKAGE, Part, State};
use hale_model::deploy::{Deploy, DeployState};
use hale_snapshots::authors::Steps;
use hale_support::now;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const MAX_CHANGES: usize = 20;
/// After steps that have succeeded, a process that is still at work may belong to something else.
const MAX_DOUBTFUL_OUTAGE: Duration = Duration::from_secs(30);
const REJECTED: &str = "the configuration test fails";

impl Context {
    /// Judges a deploy whose steps have ended, and moves it to the next stage.
    pub(super) async fn judge_deploy(&self, entry: &Entry) -> Option<()> {
        let Deploy { id, service, .. } = &entry.deploy;
        let exit = entry.deploy.command_exit.unwrap_or_default();
        let mut warnings = vec![];
        match Box::pin(self.await_steps(entry, exit)).await {
            Some(process) if exit > 0 => {
                let why = format!(
                    "its steps ended with exit code {exit}, but {process} is still at work"
                );
                self.expire_deploy(id, why);
                return Some(());
            }
            process => warnings.extend(process.map(|one| format!("{one} may still be deploying"))),
        }

        // A server that has refused a reload keeps working, until its next start.
        let (entry, changes) = Box::pin(self.note_changes(id)).await?;
        let rejection = Box::pin(self.rejection(&changes)).await;
        let watch = Duration::from_secs(entry.deploy.watch_seconds);
        let retry = Box::pin(self.idle_retry(&entry)).await;
        let (failure, is_broken) = match (rejection, retry) {
            (Some(failure), _) => (Some(failure), false),
            _ if exit > 0 => {
                let why = format!("the deploy's steps ended with exit code {exit}");
                (Some(Failure::new(service, why)), false)
            }
            (_, Some(why)) => (Some(Failure::new(service, why)), false),
            _ => (Box::pin(self.watch_release(id, watch)).await, true),
        };

        // The result holds for the end of the watch.
        let (entry, changes) = Box::pin(self.note_changes(id)).await?;
        let failure = match failure {
            None => Box::pin(self.unloaded(&entry, &changes, &mut warnings)).await,
            some => some,
        };
        if let Some(failure) = failure {
            return Box::pin(self.fail_deploy(&entry, failure, is_broken)).await;
        }

        warnings.extend(entry.before.lack_of_traffic(&self.known_good.monitoring));
        let stopped = entry.findings.stopped.iter();
        warnings
            .extend(stopped.map(|name| format!("{name} runs from the same files, and is stopped")));
        if entry.deploy.changes.is_empty() {
            warnings.push("Hale saw no change in the service's files, package or image".into());
        }
        self.await_sensors(&entry).await;
        Box::pin(self.retire_colors(&entry)).await;
        for service in entry.watched() {
            self.known_good.store.set_proven(&service, now());
        }
        self.move_deploy(id, DeployState::Works, |deploy| {
            deploy.warnings.extend(warnings)
        });
        Some(())
    }

    /// Waits until no process of the steps is at work, as after a dropped SSH connection. Returns one
    /// that still is when the service has failed for too long, or the deploy expires.
    async fn await_steps(&self, entry: &Entry, exit: u8) -> Option<String> {
        let Deploy { id, service, .. } = &entry.deploy;
        let patience = Duration::from_secs(entry.deploy.start_timeout_seconds);
        let (began, mut worked_at) = (Instant::now(), Instant::now());
        loop {
            let process = Box::pin(self.remainder(entry, exit)).await?;
            let progress = format!("waiting for {process}, which is still at work");
            self.deploys
                .change(id, |entry| entry.deploy.progress = Some(progress));

            if !self.has_outage(service) {
                worked_at = Instant::now();
            }
            let is_over = match exit {
                0 => began.elapsed() >= patience || worked_at.elapsed() >= MAX_DOUBTFUL_OUTAGE,
                _ => worked_at.elapsed() >= patience,
            };
            if is_over || now() >= entry.deploy.expires_at {
                return Some(process);
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    async fn remainder(&self, entry: &Entry, exit: u8) -> Option<String> {
        let mut steps = Steps {
            id: entry.deploy.id.clone(),
            began_at: entry.deploy.started_at,
            paths: vec![],
            pids: vec![],
            exit,
        };
        for service in entry.restorable() {
            let facts = self.known_good.facts(&service);
            steps
                .paths
                .extend(Box::pin(release::directories(&facts)).await);
            let own = facts.service().await.ok().flatten();
            steps.pids.extend(own.iter().flat_map(|own| &own.pids));
        }

        let (store, service) = (&self.known_good.store, &entry.deploy.service);
        let mut known = store.others(service);
        known.extend(store.latest(service).ok().flatten());
        let found = hale_host::blocking(move || steps.remainder(&known)).await;
        found.ok()?.ok()?
    }

    /// Measures what the deploy has changed, and which other services run from the same files.
    pub(super) async fn note_changes(&self, id: &str) -> Option<(Entry, Vec<Change>)> {
        let entry = Box::pin(self.follow_handovers(id)).await?;
        let mut changes = vec![];
        for service in entry.restorable() {
            changes.extend(Box::pin(release::open_changes(&self.known_good.facts(&service))).await);
        }
        let companions = self.companions(&entry, &changes);

        let (mut loaded, mut stopped) = (vec![], vec![]);
        for service in &companions {
            if Box::pin(self.is_stopped(service)).await {
                stopped.push(service.clone());
            }
        }
        for service in entry.restorable().into_iter().chain(companions.clone()) {
            if Box::pin(self.has_loaded(&entry, &service)).await {
                loaded.push(service);
            }
        }

        let mut summaries =
            Vec::from_iter(entry.findings.handovers.iter().map(ToString::to_string));
        for Change { summary, .. } in &changes {
            if !summaries.contains(summary) && summaries.len() < MAX_CHANGES {
                summaries.push(summary.clone());
            }
        }

        let serving = entry
            .watched()
            .into_iter()
            .next()
            .filter(|_| !entry.deploy.is_return);
        let mut commit = None;
        if let Some(service) = serving {
            commit = release::commit(&self.known_good.facts(&service)).await;
        }

        let has_arrived = changes.iter().any(|one| {
            one.at >= entry.began_at() && (release::is_of_code(one) || one.state != State::Pending)
        });
        let entry = self.deploys.change(id, |entry| {
            entry.findings.has_arrived = has_arrived || !entry.findings.handovers.is_empty();
            (entry.findings.companions, entry.findings.loaded) = (companions, loaded);
            (entry.findings.stopped, entry.deploy.changes) = (stopped, summaries);
            entry.deploy.commit = entry.deploy.commit.take().or(commit);
            entry.clone()
        })?;
        self.deps.windows.widen(id, entry.held());
        Some((entry, changes))
    }

    fn companions(&self, entry: &Entry, changes: &[Change]) -> Vec<ServiceName> {
        let own = entry.restorable();
        let shares = |name: &ServiceName| {
            let known = self.known_good.store.latest(name).ok().flatten();
            let mut code = changes.iter().filter(|change| change.part == Part::Release);
            code.any(|change| {
                known
                    .iter()
                    .any(|known| known.holds(change.subject.as_ref()))
            })
        };

        // One that has worked with the release for a moment may have a snapshot of it by now.
        let mut all = self.deps.config.current().local_services();
        all.retain(|name| {
            entry.findings.companions.contains(name)
                || !own.contains(name) && entry.before.has_worked(name) && shares(name)
        });
        all.into_iter().collect()
    }

    /// Returns whether a service has started with code of the deploy, and so keeps that until it restarts.
    async fn has_loaded(&self, entry: &Entry, service: &ServiceName) -> bool {
        let facts = self.known_good.facts(service);
        let known = facts.known_good().ok().flatten().unwrap_or_default();
        let changes = Box::pin(snapshots::differences(&facts))
            .await
            .unwrap_or_default();
        changes.iter().any(|change| {
            release::is_of_code(change)
                && change.state != State::Pending
                && change.at >= entry.began_at()
                && !known.is_live(change.subject.as_ref())
        })
    }

    async fn rejection(&self, changes: &[Change]) -> Option<Failure> {
        let edits = changes
            .iter()
            .filter(|change| change.part == Part::Configuration);
        for service in std::collections::BTreeSet::from_iter(edits.map(|change| &change.service)) {
            if let Some(output) = release::rejection(&self.known_good.facts(service)).await {
                return Some(Failure::new(service, format!("{REJECTED}: {output}")));
            }
        }
        None
    }

    /// Recognizes a retry that has installed nothing, so that the release before the undone one still runs.
    async fn idle_retry(&self, Entry { deploy, before, .. }: &Entry) -> Option<String> {
        let mut earlier = self.deploys.finished(&deploy.service).into_iter();
        let last = earlier.find(|one| !one.deploy.changes.is_empty())?.deploy;
        let facts = self.known_good.facts(&deploy.service);
        let commit = release::commit(&facts).await;

        // The author may name the version that runs, or pull a commit that reverts the rejected one.
        let is_other =
            commit != before.commit || deploy.commit != commit && deploy.commit != last.commit;
        if last.state != DeployState::Undone || !deploy.changes.is_empty() || is_other {
            return None;
        }

        // A restart is a deploy of its own, unless a pin has kept a package from being installed before it.
        let is_pinned = last.changes.iter().any(|one| one.starts_with(PACKAGE));
        let look = self.look(&facts, &deploy.service).await.ok()?;
        (is_pinned || look.loaded_at < Some(deploy.started_at)).then(|| {
            let pin = match is_pinned {
                true => format!("; {}", hale_model::change::pin_note()),
                false => String::new(),
            };
            format!(
                "it has installed nothing, and the release that {} went back to still runs{pin}",
                last.id
            )
        })
    }

    /// Fails a named service that certainly runs the earlier release, and warns of every other doubt.
    async fn unloaded(
        &self,
        entry: &Entry,
        changes: &[Change],
        warnings: &mut Vec<String>,
    ) -> Option<Failure> {
        let named = entry.named();
        for service in entry.watched() {
            let facts = self.known_good.facts(&service);
            let mut pending = changes
                .iter()
                .filter(|one| one.service == service && one.state == State::Pending);
            match (Box::pin(loading::unloaded(&facts)).await, pending.next()) {
                (Some(why), _) if named.contains(&service) => {
                    return Some(Failure::new(&service, format!("it has not loaded the new release: {why}")));
                }
                (Some(why), _) => warnings.push(format!("{service} runs from the same files, and has not loaded the new release: {why}")),
                (None, Some(change)) => warnings.push(format!(
                    "{service} has not restarted or reloaded since {} changed, so the watch may not have tested that",
                    change.subject
                )),
                (None, None) => {}
            }
        }
        None
    }

    /// Describes a failure, with the line of the service's log that tells most.
    pub(super) async fn describe(
        &self,
        entry: &Entry,
        failure: &Failure,
        since: hale_model::Timestamp,
    ) -> String {
        let (facts, mut why) = (self.known_good.facts(&failure.service), failure.why.clone());
        if failure.service != entry.deploy.service {
            why = format!("{}: {why}", failure.service);
        }
        if !failure.why.starts_with(REJECTED)
            && let Some(line) = release::error(&facts, since, failure.has_ended).await
        {
            why = format!("{why}; its log has: {line}");
        }
        release::masked(&facts, &why).await
    }

    async fn fail_deploy(&self, entry: &Entry, failure: Failure, is_broken: bool) -> Option<()> {
        let Entry { deploy, .. } = entry;
        let error = Box::pin(self.describe(entry, &failure, deploy.started_at)).await;

        // The author's own command needs no snapshot, and no permission of Hale.
        let mut services = deploy.services();
        let hindrance = (entry.before.obstacle.clone())
            .or_else(|| services.find_map(|name| self.levels(|levels| levels.forbids_undo(name))));
        let obstacle = (deploy
            .is_irreversible
            .then(|| "its author marked it as irreversible".to_owned()))
        .or(hindrance.filter(|_| !entry.has_undo_command));

        self.deploys.change(&deploy.id, |entry| {
            (entry.findings.is_broken, entry.findings.consent) = (is_broken, failure.consent);
            entry.findings.has_arrived |= failure.why.starts_with(REJECTED);
        })?;
        let next = match obstacle {
            Some(_) => DeployState::NotUndone,
            None => DeployState::Undoing,
        };
        self.move_deploy(&deploy.id, next, |own| {
            (own.failed_at, own.error, own.obstacle) = (Some(deploy.at), Some(error), obstacle);
        });
        Some(())
    }
}
