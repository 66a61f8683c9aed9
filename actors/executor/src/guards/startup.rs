//! Leaves a service alone while it is starting or recovering and shows progress.

use super::progress::{Observation, Tracker};
use super::subject::Subject;
use super::{Checks, Guards, Verdict, process, units};
use crate::actions::{lock, now};
use hale_model::execution::Mode;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A start has stalled after this long without progress.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// An older process that shows no progress at all is observed for this long.
const MIN_OBSERVATION: Duration = Duration::from_secs(12);
/// After this long the run ends and an operator is notified.
const MAX_WAIT: Duration = Duration::from_secs(120);
/// An older process is not starting, unless it reports that it is.
const MAX_STARTUP_AGE: Duration = Duration::from_secs(3600);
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

/// Returns the oldest of the processes.
fn leader_of(pids: &[i32]) -> Option<Leader> {
    let living = pids.iter().filter(|pid| process::is_running(**pid));
    living
        .filter_map(|pid| Some((process::start_time(*pid)?, *pid)))
        .min()
}

impl Guards<'_> {
    /// Returns when the subject is not starting, or its start has stalled or ended.
    pub(super) async fn await_startup(&self, subject: &Subject) -> Result<(), Verdict> {
        let pids = self.pids(subject).await;
        let is_paused = pids
            .iter()
            .any(|pid| process::is_suspended(*pid) || process::is_frozen(*pid));
        let Some(mut leader) = leader_of(&pids).filter(|_| !is_paused) else {
            return Ok(());
        };
        let checks = self.checks(subject).await;
        let unit = self.unit(subject).await;
        // A job is activating for as long as it runs; a kill of one of its processes is no restart.
        let is_in_transition =
            unit.is_in_transition() && !(unit.is_job() && subject.chosen.is_some());
        let is_failing = checks.is_some_and(|c| c.failing_at.is_some());
        let age = process::age(leader.1).unwrap_or(MAX_STARTUP_AGE);
        let is_new = age < MAX_STARTUP_AGE && self.is_new(subject, checks, age);
        if !(is_in_transition || is_new || is_failing) || self.tools.stalled.contains(leader) {
            return Ok(());
        }
        let first = Observation::of(self, subject, &unit, pids).await;
        if !is_in_transition && !is_new && !first.reports_recovery() {
            return Ok(());
        }
        let began = Instant::now();
        let mut stalls_at = began + STALL_TIMEOUT.saturating_sub(age).max(MIN_OBSERVATION);
        let (mut tracker, mut sign, mut has_restarted) = (Tracker::new(first), None, false);
        tracing::info!(subject = %subject.name, "waiting for a start or recovery that is in progress");
        while began.elapsed() < MAX_WAIT {
            sleep(POLL_INTERVAL).await;
            let (pids, unit) = (self.pids(subject).await, self.unit(subject).await);
            let checks = self.checks(subject).await;
            let is_ready = checks.map_or(is_in_transition, |c| c.failing_at.is_none());
            match leader_of(&pids) {
                None => return Ok(()),
                Some(_) if is_ready && !unit.is_in_transition() => {
                    return self.recovered(subject, is_failing);
                }
                // A second new leader is a crash loop. The first may be a step of the start.
                Some(new) if new != leader && has_restarted && !unit.is_in_transition() => {
                    return Ok(());
                }
                Some(new) if new != leader => (leader, has_restarted) = (new, true),
                Some(_) => {}
            }
            if let Some(seen) = tracker.progress(Observation::of(self, subject, &unit, pids).await)
            {
                (sign, stalls_at) = (Some(seen), Instant::now() + STALL_TIMEOUT);
            }
            if Instant::now() >= stalls_at {
                lock(&self.tools.stalled.0).insert(leader, Instant::now());
                return Ok(());
            }
        }
        let (name, sign) = (&subject.name, sign.unwrap_or("it is active"));
        Err(Verdict::Refused(format!(
            "{name} is still starting or recovering after {} s ({sign}) and must not be interrupted",
            MAX_WAIT.as_secs()
        )))
    }

    /// Returns whether a process of this age has not been seen healthy yet.
    fn is_new(&self, subject: &Subject, checks: Option<Checks>, age: Duration) -> bool {
        match checks {
            Some(Checks {
                failing_at: None, ..
            }) => false,
            // A collection cycle is stamped when it starts, so its checks may have reached a
            // slightly newer process.
            Some(Checks { passed_at, .. }) => {
                passed_at.is_none_or(|at| age < now().since(at) + POLL_INTERVAL)
            }
            None => {
                let open_for = now().since(self.intent.incident.opened_at);
                self.is_unattended() && subject.chosen.is_none() && age < open_for + STARTUP_MARGIN
            }
        }
    }

    /// A run for a service that has become healthy is no longer needed, unless an operator started it.
    pub(super) fn recovered(&self, subject: &Subject, was_failing: bool) -> Result<(), Verdict> {
        let is_own = subject.service.is_some() && subject.service == self.intent.plan.service;
        match self.intent.mode {
            Mode::Autonomous | Mode::Approved { .. } if is_own && was_failing => {
                Err(Verdict::Recovered)
            }
            _ => Ok(()),
        }
    }

    async fn checks(&self, subject: &Subject) -> Option<Checks> {
        (self.ports.checks)(subject.service.clone()?).await
    }

    async fn unit(&self, subject: &Subject) -> units::Unit {
        match &subject.unit {
            Some(name) => units::show_one(name, &self.stop).await.unwrap_or_default(),
            None => units::Unit::default(),
        }
    }
}
