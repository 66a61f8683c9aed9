//! Leaves a service alone while it is starting or recovering, and shows progress or has time left.

use super::subject::Subject;
use super::{Checks, Guards, Purpose, Reading, Verdict, runner};
use crate::actions::{lock, now};
use hale_facts::facts::cause::Kind;
use hale_facts::startup::progress::{Observation, Tracker};
use hale_facts::startup::{Startup, quiet};
use hale_host::proc::{self, Process};
use hale_host::{Properties, ReadError};
use hale_model::execution::Mode;
use hale_playbooks::Remedy;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The consecutive polls that a unit must pass after an automatic restart. In a crash loop, a
/// server may listen for a moment before its workers fail.
const PASSES_AFTER_RESTART: u32 = 5;
/// A start has stalled after this long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// An older process that shows no progress at all is observed for this long.
const MIN_OBSERVATION: Duration = Duration::from_secs(12);
/// How often the cause is measured during a quiet start.
const CAUSE_INTERVAL: Duration = Duration::from_secs(10);
/// After this long the run ends and an operator is notified.
const MAX_WAIT: Duration = Duration::from_secs(120);
/// How long a stall that was observed remains valid.
const STALL_TTL: Duration = Duration::from_secs(60);
/// Without health checks, a process that began this long before the incident may still be starting.
const STARTUP_MARGIN: Duration = Duration::from_secs(5);

/// A process that is identified for the whole boot: its start time and its ID.
type Leader = (Duration, i32);

/// The starts that were observed to stall, so that the next guard does not wait again.
#[derive(Debug, Default)]
pub(crate) struct Stalled(Mutex<BTreeMap<Leader, Instant>>);

impl Stalled {
    fn contains(&self, leader: Leader) -> bool {
        let mut known = lock(&self.0);
        known.retain(|_, at| at.elapsed() < STALL_TTL);
        known.contains_key(&leader)
    }
}

/// A running service at one moment.
pub(super) struct Status {
    pub(super) pids: Vec<i32>,
    /// Its oldest process.
    leader: Leader,
    pub(super) unit: Properties,
    checks: Option<Checks>,
    pub(super) startup: Startup,
}

impl Status {
    pub(super) fn is_failing(&self) -> bool {
        self.checks.is_some_and(|c| c.failing_at.is_some())
    }
}

impl Guards<'_> {
    /// Returns when the subject is not starting, or its start has stalled or ended.
    pub(super) async fn await_startup(&self, subject: &Subject) -> Result<(), Verdict> {
        // This guard objects only after a wait, which an approved run has too.
        if self.round.purpose == Purpose::AllObjections {
            return Ok(());
        }
        let reading = Box::pin(self.startup(subject)).await;
        self.apply(&subject.name, "is starting or recovering", reading)
    }

    async fn startup(&self, subject: &Subject) -> Reading {
        let Some(status) = self.status(subject).await? else {
            return Ok(None);
        };
        let is_starting = status.startup.is_starting();
        if !(is_starting || status.is_failing())
            || self.tools.stalled.contains(status.leader)
            || is_paused(&status.pids)?
        {
            return Ok(None);
        }
        let first = self.observe(subject, &status).await;
        if !is_starting && !first.reports_recovery()
            || self.has_started_badly(subject, &status, &first)
        {
            return first.unread_work.map_or(Ok(None), Err);
        }
        if !self.may_wait()
            || self.undoes_a_hang() && !first.reports_recovery() && !first.awaits_response
        {
            return Ok(None);
        }

        tracing::info!(subject = %subject.name, "waiting for a start or recovery that is in progress");
        match self.follow(subject, status, Tracker::new(first)).await? {
            None => Ok(Box::pin(self.new_cause()).await),
            verdict => Ok(verdict),
        }
    }

    /// Returns whether the run undoes a release that has had all its time to start. A server that
    /// keeps replacing its hung workers would seem to make progress forever.
    fn undoes_a_hang(&self) -> bool {
        let (plan, store) = (&self.intent.plan, &self.tools.resources.known_good);
        let deploy = plan.service.as_ref().and_then(|name| store.deploy(name));
        let consent = deploy.and_then(|deploy| deploy.consent);
        plan.playbook.as_str() == hale_model::deploy::UNDO_PLAYBOOK
            && consent.is_some_and(|consent| consent.hangs)
    }

    /// Ends a restart that was decided during a deploy, before the deploy could be seen to fail.
    async fn new_cause(&self) -> Option<Verdict> {
        let mut known = self.intent.incident.changes.iter();
        if !self.is_unattended()
            || self.playbook.remedy != Remedy::GenericRestart
            || known.any(|change| change.evidence.is_some())
        {
            return None;
        }
        let facts = self.facts_of_target();
        // The decision was made without this fact, so it stands if the fact is unreadable.
        let changes = timeout(hale_host::reading::TIMEOUT, facts.changes())
            .await
            .ok()?
            .ok()??;
        let cause = changes.items.iter().find(|c| c.evidence.is_some())?;
        Some(Verdict::Outdated(format!(
            "a restart would not undo the change of {}",
            cause.subject
        )))
    }

    /// Observes a start until it ends, stalls or exceeds [`MAX_WAIT`].
    async fn follow(&self, subject: &Subject, first: Status, mut tracker: Tracker) -> Reading {
        let (began, age) = (Instant::now(), first.startup.age.unwrap_or_default());
        let mut stalls_at = began + STALL_TIMEOUT.saturating_sub(age).max(MIN_OBSERVATION);
        let (mut leader, mut sign, mut has_restarted) = (first.leader, "it is active", false);
        let mut passes = 0;
        while began.elapsed() < MAX_WAIT {
            self.pause(POLL_INTERVAL).await;
            let Some(now) = self.status(subject).await? else {
                return Ok(None);
            };
            let is_stable = !now.unit.is_in_transition();
            let shows_readiness = now.checks.is_some() || first.startup.is_in_transition;
            let is_ready = is_stable && shows_readiness && !now.is_failing();
            passes = if is_ready { passes + 1 } else { 0 };
            let has_socket = !hale_host::unit::sockets::names(&now.unit).is_empty();
            let may_loop = has_socket || now.unit.number("NRestarts") > Some(0);
            if is_ready && (!may_loop || passes >= PASSES_AFTER_RESTART) {
                return Ok(self.recovered(subject).filter(|_| first.is_failing()));
            }
            // A waiting client starts the unit again at once, so it is never seen to be down.
            let run = |unit: &Properties| unit.number("InactiveExitTimestampMonotonic");
            if has_socket && run(&now.unit) != run(&first.unit) {
                return Ok(None);
            }
            if now.leader != leader {
                // A second new leader is a crash loop. The first may be a step of the start.
                if has_restarted && is_stable {
                    return Ok(None);
                }
                (leader, has_restarted) = (now.leader, true);
            }
            let seen = self.observe(subject, &now).await;
            if self.has_started_badly(subject, &now, &seen) {
                return seen.unread_work.map_or(Ok(None), Err);
            }
            if let Some(progress) = tracker.progress(seen.clone()) {
                (sign, stalls_at) = (progress, Instant::now() + STALL_TIMEOUT);
            }
            if !is_ready && Instant::now() >= stalls_at {
                if let Some(left) = Box::pin(self.time_left(subject, &now)).await? {
                    sign = "its start may take longer";
                    stalls_at = Instant::now() + left.min(CAUSE_INTERVAL);
                    continue;
                }
                // The progress may be in what could not be read.
                if let Some(error) = seen.unread_work.or(seen.unread_connections) {
                    return Err(error);
                }
                lock(&self.tools.stalled.0).insert(leader, Instant::now());
                return Ok(None);
            }
        }
        let (name, seconds) = (&subject.name, MAX_WAIT.as_secs());
        Ok(Some(Verdict::Refused(format!(
            "{name} is still starting or recovering after {seconds} s ({sign}) and must not be interrupted"
        ))))
    }

    /// Returns the time for which an unattended run must still leave a quiet start alone. A start
    /// that fails for a measured cause has none.
    async fn time_left(&self, subject: &Subject, status: &Status) -> Reading<Duration> {
        let is_reloading = status.unit.get("ActiveState") == "reloading";
        if !self.is_unattended() || status.unit.is_down() || is_reloading {
            return Ok(None);
        }

        // A timer's job is activating for as long as it runs, and has no start timeout by default.
        // A playbook for jobs compares the run with the earlier ones, which a general restart does not.
        let is_scheduled = status.unit.get("TriggeredBy").contains(".timer");
        if status.unit.is_job() && is_scheduled && self.playbook.remedy == Remedy::Other {
            return Ok(None);
        }

        let facts = self.facts_about(subject);
        let habits = facts.known_good()?.map(|known| known.habits);
        let allowance = quiet::allowance(&status.unit, habits.unwrap_or_default());
        let Some(left) = allowance.checked_sub(status.startup.age.unwrap_or_default()) else {
            return Ok(None);
        };

        // These facts have no incident, so they do not show the failure of a check program.
        let kind = facts.cause().await?.map(|cause| cause.kind);
        let is_quiet =
            kind == Some(Kind::Starting) || kind == Some(Kind::None) && status.is_failing();
        Ok(is_quiet.then_some(left))
    }

    /// Returns whether the subject responds with errors long after its usual start time.
    fn has_started_badly(&self, subject: &Subject, status: &Status, seen: &Observation) -> bool {
        let snapshot = self.facts_about(subject).known_good().ok().flatten();
        seen.is_erroring() && snapshot.is_some_and(|known| status.startup.is_overdue(known.habits))
    }

    /// Returns the status of the subject's unit or service, if that has a process.
    pub(super) async fn status(&self, subject: &Subject) -> Reading<Status> {
        let pids = subject.pids().await?;
        let running = proc::existing(&pids)?
            .into_iter()
            .filter(Process::is_running);
        let Some(oldest) = running.min_by_key(|p| (p.started_ticks, p.pid)) else {
            return Ok(None);
        };
        let unit = self.unit(subject).await?;
        let checks = match subject.service.clone() {
            Some(service) => (self.ports.checks)(service).await,
            None => None,
        };
        // A job is activating for as long as it runs; a kill of one of its processes is no restart.
        let is_part_of_job = unit.is_job() && subject.chosen.is_some();
        let is_stopping = subject
            .container()
            .await?
            .is_some_and(|c| c.state == hale_host::container::State::Stopping);
        let startup = Startup {
            is_in_transition: is_stopping || unit.is_in_transition() && !is_part_of_job,
            age: Some(oldest.elapsed()),
            unhealthy_for: Some(self.unhealthy_for(subject, checks)),
        };
        let leader = (oldest.start_time(), oldest.pid);
        Ok(Some(Status {
            pids,
            leader,
            unit,
            checks,
            startup,
        }))
    }

    fn unhealthy_for(&self, subject: &Subject, checks: Option<Checks>) -> Duration {
        match checks.map(|c| (c.failing_at, c.passed_at)) {
            // A collection cycle is stamped when it starts, so its checks may have reached a
            // slightly newer process.
            Some((Some(_), Some(passed_at))) => now().since(passed_at) + POLL_INTERVAL,
            // The snapshot outlives a restart of the node.
            Some((Some(_), None)) => match self.facts_about(subject).known_good() {
                Ok(Some(snapshot)) => now().since(snapshot.taken_at),
                _ => Duration::MAX,
            },
            None if self.is_unattended() && subject.chosen.is_none() => {
                now().since(self.intent.incident.opened_at) + STARTUP_MARGIN
            }
            _ => Duration::ZERO,
        }
    }

    async fn observe(&self, subject: &Subject, status: &Status) -> Observation {
        let (pids, runner) = (status.pids.clone(), runner(&self.stop));
        let unhealthy_for = status.startup.unhealthy_for.unwrap_or(Duration::MAX);
        let observation = Observation::of(
            &subject.config,
            &self.tools.resources.clients,
            &status.unit,
            pids,
            unhealthy_for,
            runner,
        );
        let mut seen = Box::pin(observation).await;
        if let Some(service) = &subject.service {
            let report = self.tools.resources.monitoring.report(service.as_str());
            seen.discount_requests(&report, now().minus(status.startup.age.unwrap_or_default()));
        }
        if seen.awaits_response && status.unit.is_job() {
            seen.awaits_response = !Box::pin(self.hangs_in_a_call(subject)).await;
        }
        seen
    }

    /// Returns whether a job is overdue, and waits only for a server that is not a database. If that
    /// cannot be read, its request still counts as progress.
    async fn hangs_in_a_call(&self, subject: &Subject) -> bool {
        let facts = self.facts_about(subject);
        matches!(facts.job().await, Ok(Some(job)) if job.is_overdue())
            && matches!(facts.worker().await, Ok(Some(worker)) if worker.request.is_some())
    }

    /// A run for a service that has become healthy is no longer needed, unless an operator started it.
    fn recovered(&self, subject: &Subject) -> Option<Verdict> {
        let is_own = subject.service.is_some() && subject.service == self.intent.plan.service;
        let is_proposed = matches!(self.intent.mode, Mode::Autonomous | Mode::Approved { .. });
        (is_own && is_proposed).then_some(Verdict::Recovered)
    }
}

fn is_paused(pids: &[i32]) -> Result<bool, ReadError> {
    let test = |pid| Ok(proc::of(pid).stat()?.is_suspended() || proc::of(pid).is_frozen()?);
    Ok(proc::each(pids, test)?.contains(&true))
}
