//! Health checks of the host's services: HTTP, TCP, Unix sockets, processes.

use crate::config::{HealthConfig, Probe};
use crate::error::Error;
use crate::sensors::{Found, Hint, Sensor, event};
use hale_host::health::{Attempt, Failure};
use hale_model::{EventKind, Harm, Level, Sample, SeriesKey, ServiceName, Timestamp};
use std::any::Any;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinSet;

/// Less of a difference, in seconds, is the machine and not the service.
const LATENCY_GRAIN_S: f64 = 0.005;
/// For so many seconds a service has to be slow before that matters.
const SLOW_LASTS_S: u32 = 15;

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
}

#[derive(Debug, Clone)]
struct Check {
    label: String,
    service: ServiceName,
    probe: Probe,
    expect_status: Option<u16>,
    timeout: Duration,
    /// How often it asks.
    interval: Duration,
    /// How long it lets rounds go by.
    pause: Duration,
    due: Instant,
    /// When an extra cycle may repeat a check that passes.
    quick_due: Instant,
    failures_to_tell: u32,
    failures: u32,
}

impl Health {
    /// The configured checks, which are read at this interval.
    ///
    /// # Errors
    /// If a check makes no sense.
    pub fn new(configs: &[HealthConfig], interval: Duration) -> Result<Self, Error> {
        let check = |(i, config): (usize, &HealthConfig)| {
            let probe = config.probe(i)?;
            Ok(Check {
                label: config.label(&probe),
                service: config.service.clone(),
                probe,
                expect_status: config.expect_status,
                timeout: config.timeout.0,
                interval: config.interval.map_or(interval, |own| own.0.max(interval)),
                // A little early rather than a round late.
                pause: config
                    .interval
                    .map_or(Duration::ZERO, |own| own.0.mul_f64(0.9)),
                due: Instant::now(),
                quick_due: Instant::now(),
                failures_to_tell: config.failures.max(1),
                failures: 0,
            })
        };
        let checks = configs
            .iter()
            .enumerate()
            .map(check)
            .collect::<Result<_, Error>>()?;
        Ok(Self { checks })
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
            let check = check.clone();
            running.spawn_on(async move { (i, check.run().await) }, &runtime());
        }
        let mut found = Found::default();
        while let Some(done) = running.join_next().await {
            if let Ok((i, (result, took))) = done
                && let Some(check) = self.checks.get_mut(i)
            {
                check.tell(at, result, took, &mut found);
            }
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
        let is_due = |check: &Check, now| match check.failures {
            0 => now >= check.due.max(check.quick_due),
            _ => now >= check.due || check.is_unconfirmed(),
        };
        self.run(at, is_due).await
    }

    /// Continues the failure count of each check that still has the same target.
    fn inherit(&mut self, previous: &mut dyn Any) {
        let Some(previous) = previous.downcast_ref::<Self>() else {
            return;
        };
        for check in &mut self.checks {
            let is_same = |old: &&Check| old.service == check.service && old.probe == check.probe;
            if let Some(old) = previous.checks.iter().find(is_same) {
                check.failures = old.failures;
            }
        }
    }
}

impl Check {
    fn is_unconfirmed(&self) -> bool {
        (1..self.failures_to_tell).contains(&self.failures)
    }

    async fn run(&self) -> (Result<(), Failure>, Duration) {
        let began = Instant::now();
        let attempt = Attempt {
            expect_status: self.expect_status,
            timeout: self.timeout,
            reads_body: false,
        };
        (self.probe.run(attempt).await, began.elapsed())
    }

    /// In how many rounds a check that took so long has failed: those that it kept from asking
    /// again count.
    fn rounds_in(&self, took: Duration) -> u32 {
        let rounds = took.as_millis() / self.interval.as_millis().max(1);
        u32::try_from(rounds).unwrap_or(u32::MAX).max(1)
    }

    fn tell(
        &mut self,
        at: Timestamp,
        result: Result<(), Failure>,
        took: Duration,
        found: &mut Found,
    ) {
        let series = |name: &str| SeriesKey::new(name).with("check", self.label.as_str());
        let up = f64::from(u8::from(result.is_ok()));
        let up = Sample::gauge(series("health.up"), up)
            .up_to(1.0)
            .harm(Harm::Low);
        let latency = Sample::gauge(series("health.latency_seconds"), took.as_secs_f64())
            .harm(Harm::High)
            .grained(LATENCY_GRAIN_S);
        // Who answers, only later than usual, may be busy for a moment.
        let timed_out = took >= self.timeout;
        let latency = match result {
            Ok(()) => latency.lasting(SLOW_LASTS_S),
            // It can't be worse.
            Err(_) if timed_out => latency.up_to(took.as_secs_f64()),
            Err(_) => latency,
        };
        found
            .samples
            .extend([up.of(&self.service), latency.of(&self.service)]);
        match result {
            Ok(()) => self.failures = 0,
            Err(why) => {
                self.failures = self.failures.saturating_add(self.rounds_in(took));
                if self.failures >= self.failures_to_tell {
                    let (label, service) = (self.label.as_str(), &self.service);
                    let message =
                        format!("health check {label} of {service} fails: {}", why.message);
                    let kind = EventKind::HealthCheckFailed;
                    let event = event(at, kind, Some(service), Level::Error, &message, label);
                    let event = event.with("check", label).with("service", service.as_str());
                    let event = event
                        .with("cause", why.kind.name())
                        .with("status", why.status);
                    found.events.push(event.with("response", why.response));
                }
            }
        }
    }
}
