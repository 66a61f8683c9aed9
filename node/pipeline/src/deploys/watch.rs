//! Watches the services of a deploy, after its steps and after its undo.

use super::entry::{Before, Entry};
use super::judge::{Finding, Judge, KEEPS_RESTARTING, Limits};
use crate::Context;
use hale_facts::facts::Facts;
use hale_facts::release::{self, Look, TeamsCheck};
use hale_host::ReadError;
use hale_model::ServiceName;
use hale_model::deploy::DeployState;
use hale_model::human::many;
use hale_monitor::traffic::{MIN_REQUESTS, Tally};
use hale_services::Monitoring;
use hale_snapshots::known_good::Consent;
use hale_support::now;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::sleep;

pub(super) const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// How many of a service's deploys show how long it takes to start.
const RECENT_STARTS: usize = 5;

/// The requests before and during a watch, by the service that serves them and the one that logs them.
type Tallies = BTreeMap<(ServiceName, String), [Tally; 2]>;

/// How a release fails.
pub(super) struct Failure {
    pub(super) service: ServiceName,
    pub(super) why: String,
    /// Whether its process has ended, so that its last line may say why.
    pub(super) has_ended: bool,
    pub(super) consent: Consent,
}

impl Failure {
    pub(super) fn new(service: &ServiceName, why: String) -> Self {
        Self {
            service: service.clone(),
            why,
            has_ended: false,
            consent: Consent::default(),
        }
    }

    fn of_look(service: &ServiceName, why: String, look: &Look) -> Self {
        let has_ended = why == KEEPS_RESTARTING || look.pid.is_none() && look.failure.is_some();
        let consent = Consent {
            is_requested: false,
            fails_check: look.fails_check,
            hangs: look.failure.is_some() && !look.rules_out_start && !has_ended,
        };
        Self {
            has_ended,
            consent,
            ..Self::new(service, why)
        }
    }
}

impl Before {
    pub(super) fn set_on_trial(&self, monitoring: &Monitoring, is_on_trial: bool) {
        for name in self.traffic.keys() {
            monitoring.traffic(name.as_str(), |own| own.set_on_trial(is_on_trial));
        }
    }

    /// Keeps the requests that failed during the deploy from causing a page after it.
    pub(super) fn forget_shares(&self, monitoring: &Monitoring) {
        for name in self.traffic.keys() {
            monitoring.forget_shares(name.as_str());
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

    /// Says so if the watch has seen too few requests to compare them.
    pub(super) fn lack_of_traffic(&self, monitoring: &Monitoring) -> Option<String> {
        let counts = self.tallies(monitoring).into_values();
        let counts = counts.map(|pair| pair.map(|tally| tally.total as u32));
        let [old, new] = counts
            .max_by_key(|[old, new]| *old.min(new))
            .unwrap_or_default();
        let (count, when) = match new <= old {
            true => (new, "during the watch"),
            false => (old, "before the deploy"),
        };
        (f64::from(count) < MIN_REQUESTS).then(|| {
            format!("there was too little traffic to judge more than its checks: access logs show {count} of the {MIN_REQUESTS} requests that Hale needs {when}")
        })
    }
}

/// One watch.
struct Watch {
    period: Duration,
    began: Instant,
    since: hale_model::Timestamp,
    judges: BTreeMap<ServiceName, Judge>,
}

impl Context {
    fn teams_check(&self, service: &ServiceName) -> Option<TeamsCheck> {
        let config = self.deps.config.current();
        let mut checks = config.telemetry.checks.iter();
        let has_program =
            checks.any(|one| one.service.as_ref() == Some(service) && one.every.is_none());
        match config.url_checks(service) {
            [] => has_program.then_some(TeamsCheck::Program),
            _ => Some(TeamsCheck::Url),
        }
    }

    pub(super) async fn look(
        &self,
        facts: &Facts,
        service: &ServiceName,
    ) -> Result<Look, ReadError> {
        Box::pin(release::look(facts, self.teams_check(service))).await
    }

    /// Returns how a service fails, or nothing once all have worked for a period.
    pub(super) async fn watch_release(&self, id: &str, period: Duration) -> Option<Failure> {
        let monitoring = &self.known_good.monitoring;
        let mut watch = Watch {
            period,
            began: Instant::now(),
            since: now(),
            judges: BTreeMap::new(),
        };
        let mut first_half = Tallies::new();
        loop {
            let entry = Box::pin(self.follow_handovers(id)).await?;
            let (service, finding) = match Box::pin(self.judge_services(&entry, &mut watch)).await {
                Ok(found) => found,
                Err(failure) => return Some(failure),
            };

            let tallies = entry.before.tallies(monitoring);
            let totals = tallies.values().map(|[_, new]| new.total as u32);
            let requests = totals.max().unwrap_or_default();
            let worse = self.worse(
                &tallies,
                Some(&first_half).filter(|_| finding == Finding::Works),
            );
            let progress = match (finding, worse) {
                (Finding::Starting(why), _) => {
                    // Requests that fail during a restart say nothing about the release.
                    entry.before.set_on_trial(monitoring, true);
                    first_half.clear();
                    let facts = self.known_good.facts(&service);
                    Ok(format!("starting: {}", release::masked(&facts, &why).await))
                }
                (_, Some(why)) => Err(Some(Failure::new(&entry.deploy.service, why))),
                (Finding::Watching(age), None) => {
                    if age < period / 2 {
                        first_half = tallies;
                    }
                    let count = many(requests.into(), "request", "requests");
                    Ok(format!(
                        "up for {} of {} s, {count}",
                        age.as_secs(),
                        period.as_secs()
                    ))
                }
                _ => Err(None),
            };

            self.deploys.change(id, |Entry { deploy, .. }| {
                deploy.progress = progress.as_ref().ok().cloned();
                if deploy.state == DeployState::Watching {
                    deploy.requests = requests;
                }
            });
            match progress {
                Ok(_) => sleep(LOOK_INTERVAL).await,
                Err(result) => return result,
            }
        }
    }

    /// Looks at each service once, and returns the one that has come least far.
    async fn judge_services(
        &self,
        entry: &Entry,
        watch: &mut Watch,
    ) -> Result<(ServiceName, Finding), Failure> {
        let dependent = self.failing_dependent(&entry.before.dependents).await;
        let mut all = vec![];
        for service in entry.watched() {
            // That Hale cannot see a service is no evidence against the release.
            let facts = self.known_good.facts(&service);
            let mut look = match self.look(&facts, &service).await {
                Ok(look) => look,
                Err(error) => {
                    all.push((service, Finding::Starting(error.to_string())));
                    continue;
                }
            };

            let at = watch.began.elapsed();
            if look.is_stopped && self.may_have_successor(entry, &service, at) {
                all.push((
                    service,
                    Finding::Starting("it was stopped, and may have a successor".into()),
                ));
                continue;
            }

            // A release may retire a worker that its author has not named.
            let is_first_watch = entry.deploy.state == DeployState::Watching;
            if look.is_stopped
                && is_first_watch
                && !entry.named().contains(&service)
                && !entry.is_successor(&service)
            {
                continue;
            }

            if look.is_deaf && entry.before.listening.contains(&service) {
                look.failure.get_or_insert("it listens on no port".into());
            }

            self.note_look(entry, &service, &look, watch.since);
            let limits = || Judge::new(self.limits(entry, &service, watch.period, watch.since));
            let judge = watch.judges.entry(service.clone()).or_insert_with(limits);
            let dependent = dependent
                .as_ref()
                .filter(|_| all.is_empty())
                .map(ToString::to_string);
            match judge.take(at, &look, dependent) {
                Finding::Fails(why) => return Err(Failure::of_look(&service, why, &look)),
                finding => all.push((service, finding)),
            }
        }

        let progress = |(_, finding): &(ServiceName, Finding)| match finding {
            Finding::Watching(age) => Some(*age),
            Finding::Works => Some(Duration::MAX),
            _ => None,
        };
        let none = || (entry.deploy.service.clone(), Finding::Works);
        Ok(all.into_iter().min_by_key(progress).unwrap_or_else(none))
    }

    /// Measures the start of a new process, and asks for the next result of a check program that has
    /// not passed since a time.
    fn note_look(
        &self,
        entry: &Entry,
        service: &ServiceName,
        look: &Look,
        since: hale_model::Timestamp,
    ) {
        if look.fails_check
            || look.failure.is_none() && look.checked_at.is_some_and(|at| at < since)
        {
            self.known_good.monitoring.request_recheck();
        }

        let started_at = look.started_at.filter(|at| *at >= entry.deploy.started_at);
        if let Some(at) = started_at.filter(|_| look.failure.is_none()) {
            self.deploys.change(&entry.deploy.id, |entry| {
                entry
                    .findings
                    .starts
                    .entry(service.clone())
                    .or_insert(now().since(at));
            });
        }
    }

    fn limits(
        &self,
        entry: &Entry,
        service: &ServiceName,
        watch: Duration,
        since: hale_model::Timestamp,
    ) -> Limits {
        // A snapshot is taken only after the watch, so its own figure is often too high.
        let earlier = self.deploys.finished(service);
        let starts = earlier
            .iter()
            .filter_map(|one| one.findings.starts.get(service).copied());
        let habits = self
            .known_good
            .store
            .latest(service)
            .ok()
            .flatten()
            .map(|known| known.habits);
        let seen = habits.and_then(|habits| habits.longest_start_ms.or(habits.start_ms));
        let usual_start = starts
            .take(RECENT_STARTS)
            .max()
            .or(seen.map(Duration::from_millis));

        Limits {
            start_timeout: Duration::from_secs(entry.deploy.start_timeout_seconds),
            usual_latency: entry.before.latency,
            usual_start: usual_start.filter(|_| !entry.has_start_timeout),
            watch,
            since,
        }
    }

    /// Describes how clients fare worse than before. With the tallies of the `first_half`, delays count too.
    fn worse(&self, tallies: &Tallies, first_half: Option<&Tallies>) -> Option<String> {
        tallies.iter().find_map(|(key, [old, new])| {
            let (service, logger) = key;
            let delays = first_half.and_then(|half| {
                let early = half
                    .get(key)
                    .map(|[_, early]| early.clone())
                    .unwrap_or_default();
                new.since(&early).more_delays(old)
            });

            // A release may withdraw pages on purpose, and the team's check says whether it still works.
            let refusals = new
                .more_refusals(old)
                .filter(|_| self.teams_check(service).is_none());
            let why = new.more_failures(old).or(refusals).or(delays)?;
            Some(format!("in the log of {logger}, {why}"))
        })
    }
}
