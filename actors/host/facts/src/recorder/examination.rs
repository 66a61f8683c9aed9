//! Reads a service whose checks do not fail, and updates its snapshot if it has settled.

use super::probation::{Probation, Trial};
use super::rejection::was_rejected;
use super::{Outcome, Recorder};
use crate::facts::snapshots::{container_of, own_snapshot, read_running};
use crate::facts::{Facts, container, health};
use hale_host::container::Health;
use hale_host::time::now;
use hale_host::{ReadError, blocking, proc};
use hale_model::Timestamp;
use hale_model::change::{Change, Part};
use hale_snapshots::adopt::Loads;
use hale_snapshots::capture::Capture;
use hale_snapshots::known_good::running::{CLOCK_TOLERANCE, Running, identity, start_of};
use hale_snapshots::known_good::snapshot::awaiting_trees;
use hale_snapshots::known_good::{Snapshot, compare, packages, versions};
use std::sync::Arc;
use std::time::Duration;

/// How long a service must work with code that needs no restart.
const LIVE_TRIAL_PERIOD: Duration = Duration::from_secs(30);

/// One reading of a service.
pub(super) struct Reading {
    /// The latest snapshot, or an empty one.
    pub(super) old: Arc<Snapshot>,
    pub(super) running: Arc<Running>,
    pub(super) capture: Capture,
    loads: Loads,
}

impl Recorder {
    pub(super) async fn examine(&mut self, facts: &Facts) -> Result<Outcome, ReadError> {
        let is_checked = self.report.passed_at.is_some();
        if !is_checked && facts.target().settings.contains_key("health_checks") {
            return Ok(Outcome::Idle);
        }
        // An open port does not show that the state is good.
        if health::has_unfit(facts) {
            return Ok(Outcome::Idle);
        }
        let running = Arc::new(read_running(facts, self.unit.take()).await?);
        self.unit.clone_from(&running.unit);
        self.processes.extend(running.main().cloned());
        match running.property("ActiveState") {
            "active" => {}
            "" if is_checked || running.main().is_some() => {}
            "" | "inactive" | "failed" => return Ok(Outcome::Idle),
            _ => return Ok(Outcome::Unsettled),
        }
        match container::in_place_of_unit(facts).await {
            Some(container) if container.health == Health::Starting => {
                return Ok(Outcome::Unsettled);
            }
            Some(container) if !container.is_up() => return Ok(Outcome::Idle),
            _ => {}
        }
        let has_exited =
            running.main().is_none() && !matches!(running.property("MainPID"), "" | "0");
        if has_exited || running.main().is_some_and(|main| !main.is_active()) {
            return Ok(Outcome::Unsettled);
        }
        let mut reading = self.take_reading(facts, running).await?;
        let early = self.has_started_early(facts, &reading.old, &reading.running, &reading.capture);
        if Box::pin(early).await? || !self.has_settled(facts, &mut reading) {
            return Ok(Outcome::Unsettled);
        }
        let response_ms = match facts.health().await? {
            Some(health) if !health.is_up || health.problem.is_some() => {
                return Ok(Outcome::Unsettled);
            }
            health => health.map(|health| health.latency_ms),
        };
        let Reading {
            old,
            capture,
            loads,
            ..
        } = &mut reading;
        capture.scan.state.reloaded_at = loads.reload.unwrap_or(old.reloaded_at);
        let started_at = loads.start.unwrap_or(old.started_at);
        let is_edited = capture
            .scan
            .state
            .origins
            .values()
            .any(|o| o.changed_at > started_at);
        if let Some(at) = loads.reload
            && (is_edited || !capture.differences.is_empty())
            && Box::pin(was_rejected(facts, at)).await?
        {
            loads.reload = None;
        }
        if Box::pin(self.is_disputed(facts, old, capture, loads)).await {
            return Ok(Outcome::Unsettled);
        }
        Box::pin(self.commit(facts, reading, response_ms)).await
    }

    pub(super) async fn take_reading(
        &mut self,
        facts: &Facts,
        running: Arc<Running>,
    ) -> Result<Reading, ReadError> {
        // A damaged snapshot is replaced like a missing one.
        let latest = own_snapshot(facts).ok().flatten();
        let old = latest.map(|(_, snapshot)| snapshot).unwrap_or_default();
        let (store, service, target) = (
            self.store.clone(),
            self.service.clone(),
            facts.target().clone(),
        );
        let shared = (Arc::clone(&running), Arc::clone(&old));
        let read = move || Capture::read(&store, &service, &target, &shared.0, &shared.1);
        let mut capture = blocking(read).await??;
        for (root, tree) in &old.trees {
            tree.watch(root, &mut capture.scan.watch);
        }
        self.files = Arc::new(std::mem::take(&mut capture.scan.watch));
        if !capture.differences.is_empty() {
            self.processes.extend(running.workers.first().cloned());
        }
        let loads = self.loads(&old, &running);
        Ok(Reading {
            old,
            running,
            capture,
            loads,
        })
    }

    fn loads(&self, old: &Snapshot, running: &Running) -> Loads {
        let is_first = old.taken_at == Timestamp::default();
        let start = match running.main() {
            Some(main) => (Some(identity(main)) != old.process).then(|| start_of(main)),
            // Without a visible process or a unit, only a recovery suggests a start.
            None => (running.started_at().or(self.report.recovered_at))
                .or(is_first.then_some(self.created_at))
                .filter(|at| at.since(old.started_at) > CLOCK_TOLERANCE),
        };
        let worker = running.workers.first().map(|worker| proc::of(worker.pid));
        let paths = worker.into_iter().flat_map(|w| [w.exe(), w.cwd()]);
        Loads {
            start,
            reload: running
                .reloaded_at()
                .filter(|at| at.since(old.reloaded_at) > CLOCK_TOLERANCE),
            served: Some(now().minus(LIVE_TRIAL_PERIOD))
                .filter(|at| Some(*at) > self.report.recovered_at),
            worker_paths: paths.flatten().collect(),
            is_unit_stale: running.property("NeedDaemonReload") == "yes",
            ..Loads::default()
        }
    }

    /// Returns whether the latest start or reload has worked for long enough.
    fn has_settled(&mut self, facts: &Facts, reading: &mut Reading) -> bool {
        let Reading {
            old,
            running,
            capture,
            loads,
        } = reading;
        let process = running.main().map(identity);
        if loads.start.is_some() {
            let Some(known) = self.probation.as_ref().filter(|p| p.process == process) else {
                let differing = capture
                    .differences
                    .iter()
                    .map(|(path, _)| path.clone())
                    .collect();
                self.probation = Some(Probation {
                    process,
                    seen_at: now(),
                    differing,
                });
                return false;
            };
            loads.inherited.clone_from(&known.differing);
        }
        // A master accepts connections even if its workers keep failing. Only a response shows
        // that young workers work.
        let responds = facts.target().text("health_url").is_some();
        let workers = running.workers.first().map(start_of).filter(|_| !responds);
        let without_reload = Loads {
            reload: None,
            ..loads.clone()
        };
        let covered = |by: &Loads| {
            capture
                .differences
                .iter()
                .filter(|d| by.cover(old, d))
                .count()
        };
        let reload = loads
            .reload
            .filter(|_| covered(loads) > covered(&without_reload));
        let Some(began_at) = loads.start.max(reload) else {
            return true;
        };
        let trial = Trial {
            began_at: began_at.max(workers.unwrap_or_default()),
            has_changes: covered(loads) > 0,
            // A socket starts a service again after a crash, and systemd does not count that.
            follows_crash: loads.start.is_some()
                && (!matches!(running.property("NRestarts"), "" | "0")
                    || running.property("TriggeredBy").contains(".socket")),
        };
        let is_deaf =
            self.report.passed_at.is_none() && !old.listens.is_empty() && running.server.is_none();
        !is_deaf && trial.is_passed(&self.report, now())
    }

    async fn commit(
        &mut self,
        facts: &Facts,
        reading: Reading,
        response_ms: Option<u64>,
    ) -> Result<Outcome, ReadError> {
        let Reading {
            old,
            running,
            mut capture,
            loads,
        } = reading;
        let has_fixed_high_port = super::early_start::has_fixed_high_port(&running, &capture);
        let [mut good, mut pending] = capture.settle(&old, &running, &loads);
        if let Some(at) = loads.start.max(loads.reload) {
            let moved = compare::listeners(&self.service, &old, &running);
            good.extend(moved.map(|change| Change { at, ..change }));
        }
        if let Some(started_at) = loads.start {
            let container = container_of(facts, &running).await;
            capture
                .add_versions(&self.service, &old, container, &mut good)
                .await;
            let habits = &mut capture.scan.state.habits;
            habits.start_ms = Some(self.start_ms(&old, started_at));
            if self.report.recovered_at > Some(started_at) {
                habits.longest_start_ms = habits.longest_start_ms.max(habits.start_ms);
            }
        }
        let mut next = capture.scan.state;
        next.has_fixed_high_port = has_fixed_high_port;
        next.server = running.server.as_ref().map(|server| server.name.clone());
        next.lasting_addresses = running.addresses.clone();
        if loads.start.is_none() && old.server.is_some() {
            next.lasting_addresses.retain(|address| {
                old.lasting_addresses.contains(address)
                    || running.listens.contains(&address.to_string())
            });
        }
        next.passed_checks = health::ids(facts, &old.passed_checks);
        let container = facts.container().await.ok().flatten();
        if let Some(now) = container.filter(|now| next.image.as_ref() == Some(&now.image))
            && let Some(known) = &mut next.container
        {
            known.complete(&now.definition);
        }
        next.passed_checks
            .extend(container.filter(|c| c.has_passed).map(|c| c.id.clone()));
        next.habits.response_ms = match (old.habits.response_ms, response_ms) {
            // One slow response must not redefine what is usual.
            (Some(usual), Some(new)) => {
                Some(usual.midpoint(new.min(usual.saturating_mul(2).max(4))))
            }
            (usual, new) => new.or(usual),
        };
        if loads.start.is_some() || self.replication.is_unknown() {
            good.extend(self.replication.read(facts, &self.service, &mut next).await);
        }
        if old.taken_at == Timestamp::default() {
            // A large tree must not delay the first snapshot.
            self.store.adopt(
                &self.service,
                awaiting_trees(&next, &capture.trees),
                capture.scan.contents.clone(),
                vec![],
            );
        }
        Box::pin(self.add_trees(&old, &mut next, capture.trees, &pending, capture.read_at)).await?;
        let changes = (&mut good, &pending[..]);
        Box::pin(packages::add_owners(
            &mut next,
            &old,
            changes,
            &self.service,
        ))
        .await;
        let volumes = container.map(|own| own.volumes.clone()).unwrap_or_default();
        let is_deploying = pending.iter().any(|change| change.part <= Part::Definition);
        let next = blocking(move || next.with_data_files(volumes, is_deploying)).await?;
        if next.taken_at != old.taken_at {
            tracing::info!(service = %self.service, changes = good.len(), "recorded a known good state");
        }
        let awaits_reload = running.property("CanReload") == "yes"
            && running.workers.is_empty()
            && (!next.unloaded.is_empty() || pending.iter().any(|c| c.part == Part::Configuration))
            || pending
                .iter()
                .any(|change| next.is_live(change.subject.as_ref()));
        self.store.keep_edits(&self.service, capture.edits);
        self.store
            .await_clients(&self.service, &good, next.loaded_at, now());

        // No snapshot holds these, so they are only listed.
        if loads.start.is_some() && old.process.is_some() {
            good.extend(Box::pin(versions::libraries(&self.service, &old, &running)).await);
        }
        self.store
            .adopt(&self.service, next, capture.scan.contents, good);
        if let Some(latest) = self.store.latest(&self.service)? {
            if !pending.is_empty() || latest.owners.iter().any(|all| !all.is_empty()) {
                let container = container_of(facts, &running);
                let more = versions::changes(&self.service, &latest, container, &pending).await;
                pending.extend(more);
            }
            self.store.note(&self.service, &latest, pending);
        }
        self.probation = None;
        Ok(if awaits_reload {
            Outcome::AwaitsReload
        } else {
            Outcome::Idle
        })
    }

    /// Returns how long the start took, or an upper bound if this node did not see it.
    fn start_ms(&self, old: &Snapshot, started_at: Timestamp) -> u64 {
        let seen_at = self.probation.as_ref().map_or_else(now, |p| p.seen_at);
        let recovered_at = self.report.recovered_at.filter(|at| *at > started_at);
        let took = recovered_at
            .unwrap_or(seen_at)
            .since(started_at)
            .as_millis() as u64;
        let earlier = old.habits.start_ms.filter(|_| started_at < self.created_at);
        earlier.map_or(took, |earlier| earlier.min(took))
    }
}
