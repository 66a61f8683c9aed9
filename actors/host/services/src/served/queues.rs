//! Samples a worker and its broker in the background, for [`Backlog`].
//!
//! The broker says who consumes. A service is linked to it only once one of its own connections has
//! been seen to take jobs.

mod rabbitmq;
mod redis;

pub use redis::RedisServer;

use super::backlog::{Activity, Backlog};
use hale_host::manager::Managed;
use hale_host::proc::usage::Counters;
use hale_host::{ReadError, Target, reading};
use hale_model::products::roles::RABBITMQ_PORTS;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(10);
/// A client of a broker that takes no jobs is examined ever more rarely.
const MAX_SEARCH_INTERVAL: Duration = Duration::from_secs(600);
/// Heartbeats and timers take less than this share of a core, and fewer bytes of storage a second.
const MAX_IDLE_CPU: f64 = 0.02;
const MAX_IDLE_DISK_RATE: f64 = 4096.0;

#[derive(Debug, Default)]
pub(super) struct Queues {
    pub(super) backlog: Backlog,
    /// It is away while a sample is taken.
    sampler: Option<Box<Sampler>>,
    pending: Option<JoinHandle<(Box<Sampler>, Activity)>>,
    due: Option<Instant>,
    search_interval: Duration,
    pub(super) is_linked: bool,
}

#[derive(Debug, Default)]
struct Sampler {
    worker: Worker,
    redis: redis::Link,
    rabbitmq: rabbitmq::Link,
}

/// The processes of a service.
#[derive(Debug, Default)]
struct Worker {
    target: Target,
    pids: Vec<i32>,
    has_stalled: bool,
    /// The processes and their counters when they were last read.
    reading: Option<Reading>,
}

#[derive(Debug)]
struct Reading {
    at: Instant,
    pids: Vec<i32>,
    counters: Counters,
    /// The processes used storage in the period before it.
    used_storage: bool,
}

impl Worker {
    /// Updates its processes, and returns whether they have worked on a job since the last call.
    /// After a stall that does not count, because a new process also computes while it starts.
    async fn is_in_job(&mut self) -> Result<bool, ReadError> {
        if let Some(managed) = Managed::with_manager(&self.target) {
            self.pids = Box::pin(managed.pids()).await?;
        }
        if self.pids.is_empty() {
            return Err(ReadError::Absent("it has no process".into()));
        }
        self.pids.sort_unstable();
        let pids = self.pids.clone();
        let counters = reading::scan("its processes", move || Counters::of(&pids)).await?;

        Ok(self.record(Instant::now(), counters) && !self.has_stalled)
    }

    /// Stores the counters, and returns whether they show work since the last ones.
    fn record(&mut self, at: Instant, counters: Counters) -> bool {
        let reading = Reading {
            at,
            pids: self.pids.clone(),
            counters,
            used_storage: false,
        };
        let earlier = self.reading.take();
        let reading = self.reading.insert(reading);
        let Some(earlier) = earlier else {
            return false;
        };
        let seconds = (at - earlier.at).as_secs_f64();
        let rate = |of: fn(&Counters) -> u64| {
            of(&counters).saturating_sub(of(&earlier.counters)) as f64 / seconds
        };

        // On a host that is short of memory, even a sleeping process reads its evicted code again.
        // Such page faults come in a burst, while a job on a mapped file goes on.
        reading.used_storage = rate(|c| c.disk_bytes) > MAX_IDLE_DISK_RATE;
        let is_requested = rate(|c| c.io_bytes) > MAX_IDLE_DISK_RATE;
        earlier.pids != self.pids
            || rate(|c| c.cpu_ms) > 1000.0 * MAX_IDLE_CPU
            || reading.used_storage && (is_requested || earlier.used_storage)
    }
}

impl Sampler {
    fn is_linked(&self) -> bool {
        self.redis.server().is_some() || self.rabbitmq.is_linked()
    }

    async fn sample(&mut self, servers: &[RedisServer], uses_rabbitmq: bool) -> Option<Activity> {
        // Celery, for example, can take its jobs from RabbitMQ and keep their results in Redis.
        for server in servers.iter().filter(|_| !self.rabbitmq.is_linked()) {
            let activity = Box::pin(self.redis.sample(server, &mut self.worker)).await;
            if self.redis.server().is_some() {
                return activity.ok();
            }
        }
        uses_rabbitmq.then_some(())?;
        Box::pin(self.rabbitmq.sample(&mut self.worker)).await.ok()
    }
}

impl Queues {
    /// Takes the last sample's result, and starts the next when it is due.
    pub(super) async fn advance(
        &mut self,
        target: &Target,
        pids: &[i32],
        is_connected_to: impl Fn(u16) -> bool,
        servers: &[RedisServer],
    ) {
        if let Some(done) = self.pending.take_if(|pending| pending.is_finished())
            && let Ok((sampler, activity)) = done.await
        {
            self.is_linked = sampler.is_linked();
            self.sampler = Some(sampler);
            self.backlog.record(Instant::now(), activity);
        }
        if self.pending.is_some() || self.due.is_some_and(|due| Instant::now() < due) {
            return;
        }

        // A worker stays linked to a broker whose connection it has lost.
        let mut sampler = self.sampler.take().unwrap_or_default();
        let is_used = |server: &&RedisServer| match sampler.redis.server() {
            Some(linked) => linked == server.server.address(),
            None => server.port().is_some_and(&is_connected_to),
        };
        let servers = Vec::from_iter(servers.iter().filter(is_used).cloned());
        let uses_rabbitmq =
            sampler.rabbitmq.is_linked() || RABBITMQ_PORTS.iter().copied().any(is_connected_to);
        if servers.is_empty() && !uses_rabbitmq {
            self.sampler = Some(sampler);
            return;
        }

        self.search_interval = match self.is_linked {
            true => SAMPLE_INTERVAL,
            false => (2 * self.search_interval).clamp(SAMPLE_INTERVAL, MAX_SEARCH_INTERVAL),
        };
        self.due = Some(Instant::now() + self.search_interval);
        sampler.worker.target.clone_from(target);
        sampler.worker.pids = pids.to_vec();
        sampler.worker.has_stalled = self.backlog.failure().is_some();
        self.pending = Some(tokio::spawn(Box::pin(async move {
            let sample = Box::pin(sampler.sample(&servers, uses_rabbitmq));
            let activity = tokio::time::timeout(SAMPLE_INTERVAL, sample).await;
            let activity = activity.ok().flatten().unwrap_or(Activity::Unknown);
            (sampler, activity)
        })));
    }

    /// Records that the service has a new main process.
    pub(super) fn restart(&mut self) {
        self.backlog.restart();
        self.due = None;
        self.search_interval = Duration::ZERO;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether each period shows work, given its bytes of storage and its requested bytes.
    fn works<const N: usize>(periods: [(u64, u64); N]) -> [bool; N] {
        let (mut worker, mut at) = (Worker::default(), Instant::now());
        let mut counters = Counters::default();
        worker.record(at, counters);
        periods.map(|(stored, requested)| {
            at += SAMPLE_INTERVAL;
            counters.disk_bytes += stored;
            counters.io_bytes += requested;
            worker.record(at, counters)
        })
    }

    #[test]
    fn a_burst_of_page_faults_is_no_job() {
        let (faults, nothing) = ((2_500_000, 0), (0, 0));
        assert_eq!(works([faults, nothing, faults]), [false; 3]);
        assert_eq!(works([faults, faults, nothing]), [false, true, false]);
    }

    #[test]
    fn a_job_that_writes_counts_at_once_but_a_heartbeat_does_not() {
        assert_eq!(works([(90_000, 80_000), (0, 80_000)]), [true, false]);
    }
}
