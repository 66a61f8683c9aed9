//! The handle through which a node's sensors, facts and steps reach the monitors of its services.

use crate::feed::{Feed, Hub};
use crate::health::answers::{Prober, Store};
use crate::health::{Attempt, Failure, Probe};
use crate::pings::Pings;
use futures_util::future::join_all;
use hale_host::Target;
use hale_model::sync::lock;
use hale_model::{ServiceName, Timestamp};
use hale_monitor::traffic::Periods;
use hale_monitor::{Input, Monitor, Observation, Report, Standing};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// The usual answers to probes, in the data directory.
const ANSWERS_FILE: &str = "answers.json";
/// If this file exists there, the observations are appended to it.
const RECORDING_FILE: &str = "observations.jsonl";
/// Limit on the text of one log that a poll reads. Beyond it, the lines are a sample.
pub(crate) const MAX_POLL_BYTES: usize = 256 << 10;

/// The services of one node. The default stores nothing, and probes only on request.
#[derive(Debug, Clone, Default)]
pub struct Monitoring {
    hub: Arc<Hub>,
    answers: Arc<Store>,
    services: Arc<Mutex<BTreeMap<String, Arc<Service>>>>,
    /// The pings of its heartbeats.
    pub pings: Pings,
    /// When a fresh result of the failing check programs was last wanted.
    recheck: Arc<Mutex<Option<Timestamp>>>,
}

/// One of them.
#[derive(Debug, Default)]
pub struct Service {
    pub(crate) feed: Feed,
    pub(crate) prober: Prober,
    /// Its lines in shared logs and its container's output since the last poll, if it is polled.
    pub(crate) lines: Mutex<Option<String>>,
    /// The logs that it had open when it last ran.
    pub(crate) logs: Mutex<Vec<PathBuf>>,
    coverage: Mutex<Option<Coverage>>,
}

/// The lines that services have written to logs that a sensor reads for all of them.
#[derive(Debug, Default)]
pub struct Lines(BTreeMap<ServiceName, String>);

/// What Hale sees of a service, and what it would miss.
#[derive(Debug, Clone, Default)]
pub struct Coverage {
    /// What Hale reads, each as the object of "sees".
    pub seen: Vec<String>,
    /// What it lacks, each as a predicate of "Hale".
    pub gaps: Vec<String>,
}

/// Handles are equal if they lead to the same monitors.
impl PartialEq for Monitoring {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.hub, &other.hub)
    }
}

impl Monitoring {
    /// Continues from what a node has stored in its data directory, and sends regular probes.
    pub fn open(directory: &Path) -> Self {
        Self {
            hub: Arc::new(Hub::recording_to(&directory.join(RECORDING_FILE))),
            answers: Arc::new(Store::open(directory.join(ANSWERS_FILE))),
            pings: Pings::open(directory),
            ..Self::default()
        }
    }

    /// Returns a service by its name. Nothing is known of one that no sensor observes.
    pub fn service(&self, name: &str) -> Arc<Service> {
        let create = || {
            let feed = self.feed(name);
            Arc::new(Service {
                prober: Prober::new(feed.clone(), Arc::clone(&self.answers)),
                feed,
                ..Service::default()
            })
        };
        Arc::clone(
            lock(&self.services)
                .entry(name.into())
                .or_insert_with(create),
        )
    }

    /// Reports on a service as its sources last saw it. This sends no probe and starts no program.
    pub fn report(&self, name: &str) -> Report {
        self.feed(name).report()
    }

    /// Reports on a service whose runtime and health checks have just given these results.
    pub fn examine(&self, name: &str, fresh: Vec<Observation>) -> Report {
        self.feed(name).examine(fresh)
    }

    /// Probes a service now, and reports on it.
    pub async fn probe(&self, name: &str) -> Report {
        let service = lock(&self.services).get(name).cloned();
        if let Some(service) = service {
            Box::pin(service.prober.ask_now()).await;
        }
        self.examine(name, vec![])
    }

    /// Completes a check that has passed. One with `learn` also asks for its site's front page.
    ///
    /// # Errors
    /// If that fails.
    pub async fn check_site(&self, probe: &Probe, attempt: Attempt) -> Result<(), Failure> {
        match probe {
            Probe::Passive(server) if server.learns => {
                let service = self.service(&server.service);
                Box::pin(service.prober.check_site(server, attempt)).await
            }
            _ => Ok(()),
        }
    }

    /// Passes on what a source has seen of a service.
    pub fn take(&self, name: &str, input: Input) -> Standing {
        self.feed(name).take(input)
    }

    /// Adds the logs from which a page about a service quotes to the recording, if there is one.
    pub fn record_logs(&self, name: &str, logs: &impl serde::Serialize) {
        self.feed(name).record(hale_host::time::now(), "logs", logs);
    }

    /// Asks a service's monitor for something that its report lacks.
    pub fn read<T>(&self, name: &str, read: impl FnOnce(&Monitor) -> T) -> T {
        self.feed(name).with(|monitor| read(monitor))
    }

    /// Asks for a fresh result of the failing check programs, which otherwise run ever more rarely.
    pub fn request_recheck(&self) {
        *lock(&self.recheck) = Some(hale_host::time::now());
    }

    /// Returns when such a result was last requested, or became outdated by a change of the service.
    pub fn recheck_wanted_at(&self, service: Option<&ServiceName>) -> Option<Timestamp> {
        let changed_at = service.and_then(|name| self.read(name.as_str(), Monitor::changed_at));
        changed_at.max(*lock(&self.recheck))
    }

    /// Takes an error that a service has just logged. Returns whether a probe is its cause.
    pub fn has_provoked(&self, name: &str, line: &str) -> bool {
        let service = lock(&self.services).get(name).cloned();
        service.is_some_and(|service| service.prober.has_provoked(line))
    }

    /// Returns the same for a line of any age, and learns nothing from it.
    pub fn provokes(&self, name: &str, line: &str) -> bool {
        let service = lock(&self.services).get(name).cloned();
        service.is_some_and(|service| service.prober.provokes(line))
    }

    /// Returns the logs that a service had open when it last ran.
    pub fn logs(&self, name: &str) -> Vec<PathBuf> {
        let service = lock(&self.services).get(name).cloned();
        service.map_or(vec![], |service| lock(&service.logs).clone())
    }

    /// Passes on lines to the services whose clients are watched.
    pub fn take_lines(&self, lines: Lines) {
        for (name, text) in lines.0 {
            let service = lock(&self.services).get(name.as_str()).cloned();
            if let Some(service) = service
                && let Some(waiting) = lock(&service.lines).as_mut()
                && waiting.len() < MAX_POLL_BYTES
            {
                waiting.push_str(&text);
            }
        }
    }

    /// Gives access to a service's requests before and during a deploy.
    pub fn traffic<T>(&self, name: &str, use_it: impl FnOnce(&mut Periods) -> T) -> T {
        self.feed(name).with(|monitor| use_it(&mut monitor.traffic))
    }

    /// Makes a service's monitor forget the shares of bad requests so far.
    pub fn forget_shares(&self, name: &str) {
        self.feed(name).take(Input::Undone);
    }

    /// Probes these services once, for a command that runs without a node.
    pub async fn explore(&self, targets: Vec<Target>) {
        let rounds = targets.into_iter().map(|target| {
            let service = self.service(target.text("name").unwrap_or_default());
            Box::pin(async move { service.prober.explore(target).await })
        });
        join_all(rounds).await;
    }

    /// Forgets all other services.
    pub fn retain(&self, is_kept: impl Fn(&str) -> bool) {
        lock(&self.services).retain(|name, _| is_kept(name));
        lock(&self.hub.monitors).retain(is_kept);
    }

    fn feed(&self, name: &str) -> Feed {
        Feed {
            hub: Arc::clone(&self.hub),
            name: name.into(),
        }
    }
}

impl Service {
    /// Returns the coverage that its sensor has last published.
    pub fn coverage(&self) -> Option<Coverage> {
        lock(&self.coverage).clone()
    }

    /// Makes this the result of [`Self::coverage`].
    pub fn publish(&self, coverage: Coverage) {
        *lock(&self.coverage) = Some(coverage);
    }
}

impl Lines {
    /// Adds a line of a service.
    pub fn push(&mut self, service: &ServiceName, line: &str) {
        let text = self.0.entry(service.clone()).or_default();
        if text.len() + line.len() < MAX_POLL_BYTES {
            text.extend([line.trim_end(), "\n"]);
        }
    }

    /// Moves the lines of another source here.
    pub fn append(&mut self, other: &mut Self) {
        for (service, text) in std::mem::take(&mut other.0) {
            self.0.entry(service).or_default().push_str(&text);
        }
    }
}

impl std::fmt::Display for Coverage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "sees {}", self.seen.join(", "))?;
        self.gaps.iter().try_for_each(|gap| write!(f, "; {gap}"))
    }
}
