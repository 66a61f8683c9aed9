//! The collection loop. Each cycle reads all sensors concurrently and delivers the results that
//! arrive in time. A late result is delivered separately, and its sensor is not read until then.
//!
//! Between 2 regular cycles, extra cycles read the sources of events: every 2 s if one must be
//! polled, when one wakes the loop, and every second for an unconfirmed failure or an incident.

mod gathering;

use super::{Arguments, Reconfigure, Shared, followed};
use crate::config::{QUICK_INTERVAL, TelemetryConfig};
use crate::discovery::own_names;
use crate::error::Error;
use crate::limits::Gate;
use crate::receivers::udp::Overflow;
use crate::sensors::{Found, Hint, Sensor, Waker, blocking, lock, now};
use crate::sources::journal::sensor::recent::Journal;
use crate::sources::syslog::Router;
use crate::sources::{self, Context, Info, Schedule, Spec};
use crate::system_log::{Duplicates, Services};
use gathering::Gathered;
use hale_model::{
    Batch, Event, EventKind, Sample, SeriesKey, SourceState, SourceStatus, Timestamp,
};
use hale_services::Monitoring;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until, timeout_at};

/// How long a cycle waits for its sensors.
const SENSOR_TIMEOUT: Duration = Duration::from_millis(750);
/// The shortest time from one cycle to an extra one.
const FAST_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Collector {
    shared: Arc<Shared>,
    hand_on: super::Port<Batch, ()>,
    monitoring: Monitoring,
    log_positions: Option<PathBuf>,
    interval: Duration,
    slots: Vec<Slot>,
    running: JoinSet<Found>,
    gate: Gate,
    journal: Journal,
    duplicates: Duplicates,
    cycle: u64,
    /// Jobs that have started since the last batch.
    jobs: BTreeSet<String>,
}

/// The maximum number of jobs in one batch.
const MAX_JOBS: usize = 64;

/// A sensor and its latest result.
struct Slot {
    spec: Spec,
    info: Info,
    is_listener: bool,
    overflow: Option<Arc<std::sync::Mutex<Overflow>>>,
    sensor: Arc<Mutex<Box<dyn Sensor>>>,
    /// The read in progress.
    reading: Option<AbortHandle>,
    /// When the last read began.
    began_at: Timestamp,
    /// The last read belongs to an extra cycle.
    is_extra: bool,
    is_unconfirmed: bool,
    /// The last read found a database unavailable or full.
    is_failing: bool,
    waker: Option<Waker>,
    /// The second instance, while an incident follows one of the sensor's series.
    spare: Option<Arc<Mutex<followed::Spare>>>,
    read_in: u64,
    status: Vec<SourceStatus>,
    samples: Vec<Sample>,
    extra: Vec<(&'static str, Value)>,
}

impl Slot {
    fn runs(&self, info: Info, spec: &Spec) -> bool {
        self.info.name == info.name && self.spec == *spec
    }

    fn hint(&self, is_following: bool) -> Hint {
        let has_fired = self.waker.as_ref().map(Waker::take);
        match has_fired {
            // An incident ends when its events stop, so every cycle must repeat them.
            _ if self.is_unconfirmed || is_following && self.is_quick() => Hint::Changed,
            Some(true) => Hint::Changed,
            Some(false) => Hint::Unchanged,
            None => Hint::Unknown,
        }
    }

    /// Returns whether an extra cycle reads the sensor.
    fn is_due(&self, hint: Hint) -> bool {
        self.needs_polls() || hint == Hint::Changed
    }

    /// Returns whether the sensor can have events for which nothing wakes the loop.
    fn needs_polls(&self) -> bool {
        self.info.schedule == Schedule::Polled
    }

    fn is_database(&self) -> bool {
        let metrics = ["database.up", "mysql.connections_total", "redis.up"];
        self.samples
            .iter()
            .any(|s| metrics.contains(&s.series.metric.as_str()))
    }

    fn is_quick(&self) -> bool {
        self.info.schedule != Schedule::Regular
    }

    /// Keeps the values of a read for the snapshot. An extra read has only some of them.
    fn remember(&mut self, samples: &[Sample], extra: Vec<(&'static str, Value)>) {
        if self.is_extra {
            let read: BTreeSet<_> = samples.iter().map(|sample| &sample.series).collect();
            self.samples.retain(|old| !read.contains(&old.series));
        } else {
            self.samples.clear();
        }
        self.samples.extend_from_slice(samples);
        if self.is_quick() || !self.is_extra {
            self.extra = extra;
        }
    }
}

/// The kind of a collection cycle.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cycle {
    /// Reads every source.
    Full,
    /// Reads the sources of events, and delivers a batch only for events or a followed incident.
    Quick,
    /// Reads the sources of events, and always delivers a batch.
    Requested,
}

/// Adds the datagrams that the kernel discarded. The address of a failing listener may be another
/// program's.
async fn with_overflow(
    mut found: Found,
    overflow: Option<Arc<std::sync::Mutex<Overflow>>>,
) -> Found {
    let is_listening = found.status.iter().any(|s| s.state == SourceState::Working);
    if let Some(overflow) = overflow.filter(|_| is_listening) {
        let count = blocking(&overflow, Overflow::take).await;
        found.drops.add("receive_buffer", count.unwrap_or(0));
    }
    found
}

impl Collector {
    pub(super) async fn new(arguments: Arguments, shared: Arc<Shared>) -> Result<Self, Error> {
        let config = &arguments.config;
        let mut collector = Self {
            shared,
            hand_on: arguments.hand_on,
            monitoring: arguments.monitoring,
            log_positions: arguments.log_positions,
            interval: config.interval.0,
            slots: Vec::new(),
            running: JoinSet::new(),
            gate: Gate::new(config.limits.series),
            journal: Journal::new(config),
            duplicates: Duplicates::default(),
            cycle: 0,
            jobs: BTreeSet::new(),
        };
        collector.configure(config).await?;
        Ok(collector)
    }

    /// Keeps the sensors whose settings are unchanged and replaces the others.
    async fn configure(&mut self, config: &TelemetryConfig) -> Result<(), Error> {
        let hosts = own_names::all(&self.shared.host, &config.aliases).await;
        let mut specs = Vec::new();
        for source in sources::ALL {
            let enabled = source.specs(config, &hosts).into_iter();
            specs.extend(enabled.map(|spec| (*source, spec)));
        }
        let is_wanted = |slot: &Slot| specs.iter().any(|(s, spec)| slot.runs(s.info(), spec));
        let (mut kept, mut retired): (Vec<_>, Vec<_>) = self.slots.drain(..).partition(is_wanted);
        for read in retired.iter().filter_map(|slot| slot.reading.as_ref()) {
            read.abort();
        }
        // A listener must release its address before its replacement binds it.
        retired.retain(|slot| !slot.is_listener);
        tokio::task::yield_now().await;
        let services = Services::new(config);
        let context = Context {
            evidence: Arc::clone(&self.shared.evidence),
            wake: Arc::clone(&self.shared.wake),
            router: Router { hosts, services },
            monitoring: self.monitoring.clone(),
            log_positions: self.log_positions.clone(),
        };
        for (source, spec) in specs {
            let info = source.info();
            if let Some(i) = kept.iter().position(|slot| slot.runs(info, &spec)) {
                let slot = kept.remove(i);
                if info.reads_logs {
                    slot.sensor.lock().await.set_router(&context.router);
                }
                self.slots.push(slot);
                continue;
            }
            let mut sensor = (spec.start)(context.clone()).await?;
            for previous in &retired {
                let mut previous = previous.sensor.lock().await;
                sensor.inherit(&mut **previous);
            }
            let waker = info.waker.filter(|_| config.interval.0 > QUICK_INTERVAL);
            let failed = |error: &std::io::Error| tracing::debug!(%error, "cannot watch a source");
            let listeners = source.listeners(config);
            self.slots.push(Slot {
                waker: waker.and_then(|new| new(&context.wake).inspect_err(failed).ok()),
                spare: None,
                is_extra: false,
                is_unconfirmed: false,
                is_failing: false,
                spec,
                info,
                is_listener: !listeners.is_empty(),
                overflow: Overflow::new(&listeners).map(|o| Arc::new(o.into())),
                sensor: Arc::new(Mutex::new(sensor)),
                reading: None,
                began_at: now(),
                read_in: 0,
                status: Vec::new(),
                samples: Vec::new(),
                extra: Vec::new(),
            });
        }
        self.interval = config.interval.0;
        self.gate.set_limit(config.limits.series);
        self.journal = Journal::new(config);
        Ok(())
    }

    /// Collects until a new configuration cannot be applied.
    pub(super) async fn run(mut self, mut reloads: mpsc::Receiver<Reconfigure>) -> Error {
        loop {
            let (config, reply) = self.collect(&mut reloads).await;
            if let Err(error) = self.configure(&config).await {
                return error;
            }
            *lock(&self.shared.tags) = config.tags;
            let _ = reply.send(());
        }
    }

    /// Collects until a new configuration arrives, and returns it.
    async fn collect(&mut self, reloads: &mut mpsc::Receiver<Reconfigure>) -> Reconfigure {
        // The first cycle starts early, so that a new node shows data at once.
        let first = Instant::now() + self.interval.min(Duration::from_millis(500));
        let mut ticks = interval_at(first, self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut due = first;
        // The start of the last cycle, and whether a source has woken the loop since.
        let (mut last, mut is_woken) = (first, false);
        let has_extra_cycles = self.interval > QUICK_INTERVAL;
        loop {
            let is_urgent = is_woken
                || self.slots.iter().any(|slot| slot.is_unconfirmed)
                || lock(&self.shared.followed).series().is_some();
            let next_extra = last
                + if is_urgent {
                    FAST_INTERVAL
                } else {
                    QUICK_INTERVAL
                };
            let wants_extra =
                has_extra_cycles && (is_urgent || self.slots.iter().any(Slot::needs_polls));
            tokio::select! {
                tick = ticks.tick() => {
                    let behind = tick.saturating_duration_since(due).as_nanos();
                    let missed = behind / self.interval.as_nanos().max(1);
                    lock(&self.shared.stats).skipped_rounds += u64::try_from(missed).unwrap_or(0);
                    due = tick + self.interval;
                    (last, is_woken) = (Instant::now(), false);
                    self.run_cycle(Cycle::Full).await;
                }
                Some(reload) = reloads.recv() => return reload,
                () = self.shared.wake.notified(), if has_extra_cycles && !is_woken => is_woken = true,
                // Just before a regular cycle, an extra one would only keep its sensors busy.
                () = sleep_until(next_extra), if wants_extra && next_extra + SENSOR_TIMEOUT < due => {
                    (last, is_woken) = (Instant::now(), false);
                    self.run_cycle(Cycle::Quick).await;
                }
                () = self.shared.collect_now.notified() => self.run_cycle(Cycle::Requested).await,
                () = self.shared.check_databases.notified() => {
                    for slot in &mut self.slots {
                        slot.is_unconfirmed |= slot.is_database();
                    }
                    self.run_cycle(Cycle::Requested).await;
                }
                Some(done) = self.running.join_next_with_id(), if !self.running.is_empty() => {
                    let mut late = Gathered::default();
                    self.gather(done, &mut late);
                    if late.slots.is_empty() {
                        continue;
                    }
                    self.complete(&mut late.events, now()).await;
                    self.deliver(late, now()).await;
                }
            }
        }
    }

    async fn run_cycle(&mut self, cycle: Cycle) {
        let (at, quick) = (now(), cycle != Cycle::Full);
        if !quick {
            self.cycle += 1;
            self.gate.next_cycle();
            lock(&self.shared.stats).rounds += 1;
        }
        let followed = lock(&self.shared.followed).series().map(Arc::new);
        let mut awaited = self.start(quick, followed.as_ref(), at);
        let mut gathered = Gathered {
            is_regular: !quick,
            ..Gathered::default()
        };
        let deadline = Instant::now() + SENSOR_TIMEOUT.min(self.interval / 2);
        while !awaited.is_empty() {
            match timeout_at(deadline, self.running.join_next_with_id()).await {
                Ok(Some(done)) => {
                    if let Some(i) = self.gather(done, &mut gathered) {
                        awaited.remove(&i);
                    }
                }
                Ok(None) | Err(_) => break,
            }
        }
        self.complete(&mut gathered.events, at).await;
        let must_deliver = gathered.is_regular || !gathered.events.is_empty() || followed.is_some();
        if cycle == Cycle::Quick && !must_deliver {
            lock(&self.shared.stats).drops.merge(&gathered.drops);
        } else {
            self.deliver(gathered, at).await;
        }
    }

    /// Removes the errors that a probe has provoked, and adds the latest journal lines of failing
    /// services, so that each line is reported once.
    async fn complete(&mut self, events: &mut Vec<Event>, at: Timestamp) {
        events.retain(|event| {
            let service = event
                .service
                .as_ref()
                .filter(|_| event.kind == EventKind::Log);
            !service.is_some_and(|name| self.monitoring.has_provoked(name.as_str(), &event.message))
        });
        self.duplicates.remove_followed(events, at);
        let mut queried = self.journal.explain(events, &self.monitoring, at).await;
        self.duplicates.remove_queried(&mut queried);
        events.extend(queried);
    }

    /// Starts to read the sensors that are due and idle, and returns their indexes.
    fn start(
        &mut self,
        quick: bool,
        followed: Option<&Arc<BTreeSet<SeriesKey>>>,
        at: Timestamp,
    ) -> BTreeSet<usize> {
        let mut started = BTreeSet::new();
        let recheck_at = self.monitoring.recheck_wanted_at(None);
        for (i, slot) in self.slots.iter_mut().enumerate() {
            if slot.reading.is_some() && quick {
                continue;
            }
            if slot.reading.is_some() {
                *lock(&self.shared.stats)
                    .busy_sensors
                    .entry(slot.info.name)
                    .or_default() += 1;
                continue;
            }
            slot.is_unconfirmed |= slot.is_failing && recheck_at >= Some(slot.began_at);
            let hint = slot.hint(followed.is_some());
            let has = |series: &&Arc<BTreeSet<_>>| {
                slot.samples.iter().any(|s| series.contains(&s.series))
            };
            let followed = followed
                .filter(|_| slot.info.has_spare)
                .filter(has)
                .cloned();
            slot.spare = followed
                .as_ref()
                .map(|_| slot.spare.take().unwrap_or_default());
            let task = if !quick || slot.is_due(hint) {
                let (sensor, overflow) = (Arc::clone(&slot.sensor), slot.overflow.clone());
                self.running.spawn(async move {
                    let mut sensor = sensor.lock().await;
                    match quick {
                        true => sensor.read_quick(at, hint).await,
                        false => with_overflow(sensor.read(at).await, overflow).await,
                    }
                })
            } else if let Some((series, spare)) = followed.zip(slot.spare.clone()) {
                let spec = slot.spec.clone();
                self.running.spawn(async move {
                    followed::read(&spec, &mut *spare.lock().await, &series, at).await
                })
            } else {
                continue;
            };
            started.insert(i);
            (slot.reading, slot.is_extra, slot.began_at) = (Some(task), quick, at);
        }
        started
    }
}
