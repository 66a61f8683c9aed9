//! Whether a service that does not respond in time still completes its clients' requests.
//!
//! Slow requests finish in bursts, so the answer can take longer than a fact may. One task per
//! service therefore samples its connections, and all facts and guards share that task's result. It
//! starts with the first query and ends soon after the last.

mod deadlock;
mod tracker;

use crate::proc::closed::Subscription;
use crate::{ReadError, proc, sockets, tool};
use deadlock::Deadlock;
use hale_model::sync::lock;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracker::Tracker;

/// A service hangs if clients wait and it completes no request for this long.
pub const HANG_TIMEOUT: Duration = Duration::from_secs(25);
/// How long a fact waits for a response to a client.
pub const FACT_TIMEOUT: Duration = Duration::from_secs(6);
/// A service on which no client waits for this long has no clients.
const MIN_OBSERVATION: Duration = Duration::from_millis(1500);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(400);
/// Sampling that has evidence ends this long after the last query.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_WATCHES: usize = 32;

type Watch = watch::Receiver<Result<Traffic, ReadError>>;

/// The running tasks, by the start time and the ID of each service's oldest process.
static WATCHES: Mutex<BTreeMap<(Duration, i32), Watch>> = Mutex::new(BTreeMap::new());

/// What a service has done for clients other than this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Traffic {
    /// How long it has been observed with waiting clients, or else in all; at most [`HANG_TIMEOUT`].
    pub period: Duration,
    /// The most clients that recently waited at once.
    pub waiting: u64,
    /// The requests that it completed in that period.
    pub completed: u64,
    /// The recent responses for which no client had to wait, by port.
    pub(crate) prompt: BTreeMap<u16, u64>,
    /// None of its threads can make progress, so a longer observation would add nothing.
    is_deadlocked: bool,
}

impl Traffic {
    /// Returns whether it still completes requests.
    pub fn is_served(&self) -> bool {
        self.completed > 0
    }

    /// Counts the prompt responses on a port if they clearly outnumber the waiting clients. A
    /// deadlocked service may still serve its metrics now and then.
    fn with_prompt(mut self, port: Option<u16>) -> Self {
        let prompt = port.and_then(|port| self.prompt.get(&port)).copied();
        self.completed += prompt.filter(|n| *n >= 3 + 2 * self.waiting).unwrap_or(0);
        self
    }

    /// Returns false if the queries ended before anything was seen, as when the service has responded.
    fn has_evidence(&self) -> bool {
        self.waiting > 0 || !self.prompt.is_empty() || self.is_conclusive(MIN_OBSERVATION)
    }

    fn is_conclusive(&self, timeout: Duration) -> bool {
        let needed = match self.waiting {
            0 => MIN_OBSERVATION,
            _ => timeout,
        };
        self.is_served() || self.is_deadlocked || self.period >= needed
    }
}

/// The predicate of a sentence about the service.
impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count: u64| if count == 1 { "" } else { "s" };
        let (completed, waiting) = (self.completed, self.waiting);
        if completed > 0 && waiting > 0 {
            write!(f, "is overloaded and still ")?;
        }
        write!(
            f,
            "completed {completed} request{} in {} s, with {waiting} client{} waiting",
            plural(completed),
            self.period.as_secs().max(1),
            plural(waiting),
        )
    }
}

/// Returns once the processes complete a request, are deadlocked, have no clients, or have kept
/// clients waiting for `timeout`. Prompt responses count only on `port`.
pub async fn observe(
    pids: &[i32],
    port: Option<u16>,
    timeout: Duration,
) -> Result<Traffic, ReadError> {
    let processes = proc::existing(pids)?.into_iter();
    let Some(leader) = processes.map(|p| (p.start_time(), p.pid)).min() else {
        return Ok(Traffic::default());
    };
    let mut results = subscribe(leader, pids)?;
    loop {
        // Waiting for a new sample also shows the task that its result is still needed.
        if results.changed().await.is_err() {
            return Err(ReadError::Unreadable(
                "the sampling of its connections ended".into(),
            ));
        }
        let latest = results.borrow_and_update().clone();
        let traffic = latest?.with_prompt(port);
        if traffic.is_conclusive(timeout) {
            return Ok(traffic);
        }
    }
}

/// Returns whether the current sampling of a process has found it deadlocked.
pub fn is_deadlocked(pids: &[i32]) -> bool {
    lock(&WATCHES).iter().any(|((_, pid), results)| {
        pids == [*pid]
            && results.has_changed().is_ok()
            && results.borrow().as_ref().is_ok_and(|t| t.is_deadlocked)
    })
}

fn subscribe(leader: (Duration, i32), pids: &[i32]) -> Result<Watch, ReadError> {
    let mut watches = lock(&WATCHES);
    watches.retain(|_, results| results.has_changed().is_ok());
    if watches.len() >= MAX_WATCHES && !watches.contains_key(&leader) {
        let why = format!("the connections of {MAX_WATCHES} services are already being sampled");
        return Err(ReadError::Unreadable(why));
    }
    let results = watches.entry(leader).or_insert_with(|| {
        let (sender, results) = watch::channel(Ok(Traffic::default()));
        tokio::spawn(sample(leader, pids.iter().copied().collect(), sender));
        results
    });
    results.mark_unchanged();
    Ok(results.clone())
}

async fn sample(
    key @ (_, leader): (Duration, i32),
    pids: BTreeSet<i32>,
    sender: watch::Sender<Result<Traffic, ReadError>>,
) {
    // Without the events, a waiting client whose connection ends counts as served.
    let events = Subscription::open().ok();
    let (mut deadlock, is_one_process) = (Deadlock::default(), pids.len() == 1);
    let mut tracker = Tracker::new(pids, rustix::process::getpid().as_raw_nonzero().get());
    let (began, mut needed_at) = (Instant::now(), Instant::now());
    loop {
        let is_useful = sender.borrow().as_ref().is_ok_and(Traffic::has_evidence)
            && needed_at.elapsed() < IDLE_TIMEOUT
            && proc::of(leader).stat().is_ok();
        {
            // The lock keeps a query from joining a task that is about to end.
            let mut watches = lock(&WATCHES);
            // One receiver stays in `WATCHES`.
            if sender.receiver_count() > 1 {
                needed_at = Instant::now();
            } else if !is_useful {
                watches.remove(&key);
                return;
            }
        }
        let started = Instant::now();
        let all = Box::pin(sockets::with_half_closed(tool::runner())).await;
        let (closed, is_complete) = events.as_ref().map(Subscription::drain).unwrap_or_default();
        let at = began.elapsed();
        if !is_complete {
            tracker.record_lost_events(at);
        }
        if proc::of(leader).stat().is_err() {
            tracker.forget_clients();
        }
        // Threads that cannot be read may be working.
        let is_deadlocked =
            is_one_process && deadlock.record(proc::usage::locked_workers(leader).ok().flatten());
        let traffic = all.map(|all| Traffic {
            is_deadlocked,
            ..tracker.update(at, &all, &closed)
        });
        if sender.send(traffic).is_err() {
            return;
        }
        // A host with many sockets is sampled less often.
        sleep(SAMPLE_INTERVAL.max(started.elapsed())).await;
    }
}

#[cfg(test)]
mod tests;
