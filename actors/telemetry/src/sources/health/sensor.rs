//! Runs the health checks concurrently.

use crate::config::{HealthConfig, Probe};
use crate::error::Error;
use crate::sensors::status::Status;
use crate::sensors::{Found, Hint, Sensor, event};
use hale_model::{
    EventKind, Harm, Level, Sample, SeriesKey, ServiceName, SourceState, SourceStatus, Timestamp,
};
use hale_monitor::{Input, Observation, Source, Standing};
use hale_services::Monitoring;
use hale_services::health::{Attempt, Failure, FailureKind, Unfit};
use std::any::Any;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinSet;

const NAME: &str = "health";
/// A smaller change in latency is noise from the host.
const LATENCY_GRAIN_S: f64 = 0.005;
/// High latency is anomalous only after this many seconds.
const LATENCY_PERSISTENCE_S: u32 = 15;

/// Returns the runtime of the checks. On the actors' threads, a check would measure Hale's own
/// diagnoses as the service's latency, and the resulting incidents would cause more diagnoses.
fn runtime() -> Handle {
    static OWN: LazyLock<Option<Runtime>> = LazyLock::new(|| {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("hale-health");
        let failed =
            |error: &_| tracing::warn!(%error, "failed to start the thread of the health checks");
        builder.enable_all().build().inspect_err(failed).ok()
    });
    OWN.as_ref()
        .map_or_else(Handle::current, |own| own.handle().clone())
}

/// All checks of the host.
#[derive(Debug)]
pub struct Health {
    checks: Vec<Check>,
    monitoring: Monitoring,
}

#[derive(Debug, Clone)]
struct Check {
    label: String,
    service: ServiceName,
    probe: Probe,
    /// It is failing while the check cannot work as configured.
    status: Status,
    timeout: Duration,
    /// The time between probes.
    interval: Duration,
    /// The minimum time between probes.
    pause: Duration,
    due: Instant,
    /// When an extra cycle may repeat a check that passes.
    quick_due: Instant,
    failure_threshold: u32,
    /// What the monitor has made of its last result.
    standing: Standing,
}

impl Health {
    /// Creates a sensor that is read every `interval`.
    ///
    /// # Errors
    /// Fails if a check is invalid.
    pub fn new(configs: &[HealthConfig], interval: Duration) -> Result<Self, Error> {
        let check = |(i, config): (usize, &HealthConfig)| {
            let probe = config.probe(i)?;
            Ok(Check {
                label: config.label(&probe),
                service: config.service.clone(),
                status: Status::new(
                    NAME,
                    &format!("{} {}", config.label(&probe), probe.target()),
                ),
                probe,
                timeout: config.timeout.0,
                interval: config.interval.map_or(interval, |own| own.0.max(interval)),
                // The margin keeps jitter from delaying the check by a whole cycle.
                pause: config
                    .interval
                    .map_or(Duration::ZERO, |own| own.0.mul_f64(0.9)),
                due: Instant::now(),
                quick_due: Instant::now(),
                failure_threshold: config.failures.max(1),
                standing: Standing::Clear,
            })
        };
        let checks = configs
            .iter()
            .enumerate()
            .map(check)
            .collect::<Result<_, Error>>()?;
        Ok(Self {
            checks,
            monitoring: Monitoring::default(),
        })
    }

    /// Makes it report to a node's monitors, in place of its own.
    #[must_use]
    pub fn reporting_to(self, monitoring: Monitoring) -> Self {
        Self { monitoring, ..self }
    }

    async fn run(&mut self, at: Timestamp, is_due: impl Fn(&Check, Instant) -> bool) -> Found {
        let mut running = JoinSet::new();
        let now = Instant::now();
        for (i, check) in self.checks.iter_mut().enumerate() {
            if !is_due(check, now) {
                continue;
            }
            check.due = now + check.pause;
            check.quick_due = now + check.interval.mul_f64(0.9);
            let (check, monitoring) = (check.clone(), self.monitoring.clone());
            running.spawn_on(async move { (i, check.run(&monitoring).await) }, &runtime());
        }
        let mut found = Found::default();
        while let Some(done) = running.join_next().await {
            if let Ok((i, (result, elapsed))) = done
                && let Some(check) = self.checks.get_mut(i)
            {
                check.observe(at, &self.monitoring, result.as_ref().err());
                check.report(at, result, elapsed, &mut found);
            }
        }
        found
            .status
            .extend(self.checks.iter().map(|check| check.status.get()));
        found
            .status
            .retain(|status| status.state == SourceState::Failing);
        if found.status.is_empty() {
            found.status.push(SourceStatus::working(NAME, ""));
        }
        found.is_unconfirmed = self.checks.iter().any(Check::is_unconfirmed);
        found.samples.sort_by(|a, b| a.series.cmp(&b.series));
        found
    }
}

#[async_trait::async_trait]
impl Sensor for Health {
    async fn read(&mut self, at: Timestamp) -> Found {
        self.run(at, |check, now| now >= check.due).await
    }

    /// Runs the checks between 2 regular cycles. A first failure is confirmed whatever the check's
    /// interval, and a check that passes is not repeated for every wake-up.
    async fn read_quick(&mut self, at: Timestamp, _hint: Hint) -> Found {
        let is_due = |check: &Check, now| match check.standing {
            Standing::Clear => now >= check.due.max(check.quick_due),
            _ => now >= check.due || check.is_unconfirmed(),
        };
        self.run(at, is_due).await
    }

    /// Continues the state of each check that still has the same target.
    fn inherit(&mut self, previous: &mut dyn Any) {
        let Some(previous) = previous.downcast_ref::<Self>() else {
            return;
        };
        self.monitoring = previous.monitoring.clone();
        for check in &mut self.checks {
            let is_same = |old: &&Check| old.service == check.service && old.probe == check.probe;
            if let Some(old) = previous.checks.iter().find(is_same) {
                check.standing = old.standing;
                if check.label == old.label {
                    check.status = old.status.clone();
                }
            }
        }
    }
}

impl Check {
    fn is_unconfirmed(&self) -> bool {
        self.standing == Standing::Suspected
    }

    async fn run(&self, monitoring: &Monitoring) -> (Result<Option<Unfit>, Failure>, Duration) {
        let started_at = Instant::now();
        let attempt = Attempt {
            timeout: self.timeout,
            reads_body: false,
        };
        let result = match self.probe.monitor(attempt).await {
            Ok(None) => Box::pin(monitoring.check_site(&self.probe, attempt))
                .await
                .map(|()| None),
            other => other,
        };
        (result, started_at.elapsed())
    }

    fn observe(&mut self, at: Timestamp, monitoring: &Monitoring, failure: Option<&Failure>) {
        let source = match self.probe {
            Probe::Http(_) => Source::Url,
            _ => Source::Check,
        };
        let observation = Observation {
            began_at: Some(at),
            threshold: Some(self.failure_threshold),
            ..Observation::new(source, &self.label, failure.cloned())
        };
        self.standing = monitoring.take(self.service.as_str(), Input::Observed(observation));
    }

    fn report(
        &mut self,
        at: Timestamp,
        result: Result<Option<Unfit>, Failure>,
        elapsed: Duration,
        found: &mut Found,
    ) {
        let series = |name: &str| SeriesKey::new(name).with("check", self.label.as_str());
        if let Probe::Passive(server) = &self.probe
            && let Some(new) = hale_services::health::take_move(server.address)
        {
            let (service, old) = (&self.service, server.address);
            let message = format!("{service} has moved from {old} to {new}, where it has clients");
            found.events.push(event(
                at,
                EventKind::Unknown,
                Some(service),
                Level::Error,
                &message,
                "discovery",
            ));
        }
        let up = f64::from(u8::from(result.is_ok()));
        let up = Sample::gauge(series("health.up"), up)
            .up_to(1.0)
            .harm(Harm::Low);
        match &result {
            Ok(Some(Unfit { problem, .. })) => {
                let cause = format!("{problem}. Meanwhile, Hale checks only the port");
                self.status.set(Some(cause));
                found.samples.push(up.of(&self.service));
                return;
            }
            // An outage does not show that the check has been corrected.
            Err(why) if matches!(why.kind, FailureKind::Refused | FailureKind::Timeout) => {}
            _ => self.status.set(None),
        }
        let latency = Sample::gauge(series("health.latency_seconds"), elapsed.as_secs_f64())
            .harm(Harm::High)
            .grained(LATENCY_GRAIN_S);
        // A service that responds slowly may only be busy for a moment.
        let timed_out = elapsed >= self.timeout;
        let latency = match result {
            Ok(_) => latency.lasting(LATENCY_PERSISTENCE_S),
            // The timeout is the upper bound of the latency.
            Err(_) if timed_out => latency.up_to(elapsed.as_secs_f64()),
            Err(_) => latency,
        };
        found
            .samples
            .extend([up.of(&self.service), latency.of(&self.service)]);

        if let Some(why) = result
            .err()
            .filter(|_| self.standing == Standing::Confirmed)
        {
            let (label, service) = (self.label.as_str(), &self.service);
            let message = format!("health check {label} of {service} fails: {}", why.message);
            let kind = EventKind::HealthCheckFailed;
            let event = event(at, kind, Some(service), Level::Error, &message, label);
            let event = event.with("check", label).with("service", service.as_str());
            let event = event
                .with("cause", why.kind.name())
                .with("target", self.probe.target())
                .with("status", why.status);
            found.events.push(event.with("response", why.response));
        }
    }
}
