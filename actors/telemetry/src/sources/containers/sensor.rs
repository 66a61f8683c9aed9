//! Polls the engines for the containers of the host's services.

use super::ContainerConfig;
use super::history::History;
use crate::sensors::{Found, Hint, Sensor, now};
use hale_host::container::{self, Container, Health, Reference, State};
use hale_host::{ReadError, proc};
use hale_model::{Harm, Sample, SeriesKey, ServiceName, SourceStatus, Timestamp};
use hale_monitor::Source;
use std::any::Any;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A container keeps its service under another name.
const SUBJECT: &str = "its container";
/// Bounds for the poll interval, whatever the collection interval.
const MIN_POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The poll interval while every container keeps its process and has no health check.
const STEADY_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How long a replaced container's series follow its successor, so that its incident can end.
const SUCCESSION_PERIOD: Duration = Duration::from_secs(600);
/// The pause before an early poll is this many times the duration of the last poll.
const PAUSE_FACTOR: u32 = 4;

/// The container sensor.
#[derive(Debug)]
pub(crate) struct Containers {
    watched: Vec<ContainerConfig>,
    poll_interval: Duration,
    histories: BTreeMap<ServiceName, History>,
    /// The name that each service's container had before it was replaced, and when that was.
    predecessors: BTreeMap<ServiceName, (String, Instant)>,
    /// The results of the last poll, in the order of `watched`.
    results: Vec<Result<Container, ReadError>>,
    polled_at: Instant,
    pause_until: Instant,
}

impl Containers {
    pub(crate) fn new(watched: Vec<ContainerConfig>, interval: Duration) -> Self {
        Self {
            watched,
            poll_interval: interval.clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL),
            histories: BTreeMap::new(),
            predecessors: BTreeMap::new(),
            results: vec![],
            polled_at: Instant::now(),
            pause_until: Instant::now(),
        }
    }

    /// Returns whether the main process of a container has exited since the last poll.
    fn has_lost_process(&self) -> bool {
        let mut running = self.results.iter().flatten().filter(|c| c.pid > 0);
        running.any(|c| !proc::of(c.pid).stat().is_ok_and(|p| p.is_running()))
    }

    /// Returns whether another poll would show nothing new.
    fn is_steady(&self) -> bool {
        let is_plain = |result: &Result<Container, ReadError>| {
            result.as_ref().is_ok_and(|c| {
                let is_stable = c.uptime_seconds >= Container::STABLE_PERIOD.as_secs();
                c.state == State::Running
                    && c.health == Health::None
                    && (is_stable || c.restarts == 0)
            })
        };
        !self.results.is_empty()
            && self.results.iter().all(is_plain)
            && self.polled_at.elapsed() < STEADY_POLL_INTERVAL
            && !self.has_lost_process()
    }

    async fn poll(&mut self) {
        let wanted: Vec<Reference> = self.watched.iter().map(|w| w.container.clone()).collect();
        self.polled_at = Instant::now();
        self.results = Box::pin(container::inspect_all(&wanted)).await;
        let pause = self.polled_at.elapsed() * PAUSE_FACTOR;
        self.pause_until = Instant::now() + pause.min(MAX_POLL_INTERVAL);
    }

    fn report(&mut self, at: Timestamp) -> Found {
        let mut found = Found::default();
        let polled_at = now().minus(self.polled_at.elapsed());
        for (watched, result) in self.watched.iter().zip(&self.results) {
            let (service, name) = (&watched.service, watched.container.name.as_str());
            found.status.push(match result {
                Ok(_) => SourceStatus::working("containers", name),
                // A container is missing while it is replaced, and Docker's own unit has a sensor.
                Err(ReadError::Absent(why)) => {
                    SourceStatus::working("containers", name).with_detail(why)
                }
                Err(error) => SourceStatus::failing("containers", name, &error.to_string()),
            });
            let Ok(container) = result else {
                let why = "its container did not run at the last reading".to_owned();
                found.observe(service, Source::Stopped, SUBJECT, Some(why));
                continue;
            };
            let history = self.histories.entry(service.clone()).or_default();
            let fault = history.update(container, watched.keep_running, polled_at);
            let fault = fault.filter(|_| !(watched.may_exit && container.has_finished()));
            found
                .events
                .extend(fault.map(|f| f.event(at, watched, container)));
            let is_up = container.is_up() && fault.is_none();
            let (source, why) = match fault {
                Some(_) => (Source::Runtime, Some("its container has failed")),
                None if is_up => (Source::Runtime, None),
                None => (
                    Source::Stopped,
                    Some("its container did not run at the last reading"),
                ),
            };
            found.observe(service, source, SUBJECT, why.map(str::to_owned));

            // The event decides what is a fault, so these have no baseline.
            for (metric, value) in [
                ("process.container_up", f64::from(u8::from(is_up))),
                ("process.container_restarts", container.restarts as f64),
            ] {
                let sample = Sample::gauge(SeriesKey::new(metric).with("container", name), value);
                found.samples.push(sample.harm(Harm::Neither).of(service));
            }

            let predecessor = self.predecessors.get(service);
            if let Some((name, _)) = predecessor.filter(|(_, at)| at.elapsed() < SUCCESSION_PERIOD)
            {
                let series = SeriesKey::new("process.container_up").with("container", name);
                let sample = Sample::gauge(series, f64::from(u8::from(is_up)));
                found.samples.push(sample.harm(Harm::Neither).of(service));
            }
        }
        found
    }
}

#[async_trait::async_trait]
impl Sensor for Containers {
    async fn read(&mut self, at: Timestamp) -> Found {
        if !self.is_steady() {
            self.poll().await;
        }
        self.report(at)
    }

    async fn read_quick(&mut self, at: Timestamp, hint: Hint) -> Found {
        let is_due = self.polled_at.elapsed() >= self.poll_interval;
        let is_wanted = hint == Hint::Changed || is_due || self.has_lost_process();
        match is_wanted && Instant::now() >= self.pause_until {
            true => self.read(at).await,
            false => Found::default(),
        }
    }

    /// Continues the history of each container.
    fn inherit(&mut self, previous: &mut dyn Any) {
        if let Some(previous) = previous.downcast_mut::<Self>() {
            let is_watched = |name: &ServiceName| self.watched.iter().any(|w| w.service == *name);
            previous.histories.retain(|service, _| is_watched(service));
            self.histories = std::mem::take(&mut previous.histories);

            previous
                .predecessors
                .retain(|service, _| is_watched(service));
            self.predecessors = std::mem::take(&mut previous.predecessors);
            for old in previous
                .watched
                .iter()
                .filter(|old| is_watched(&old.service))
            {
                if self
                    .watched
                    .iter()
                    .all(|new| new.container != old.container)
                {
                    let predecessor = (old.container.name.clone(), Instant::now());
                    self.predecessors.insert(old.service.clone(), predecessor);
                }
            }
        }
    }
}
