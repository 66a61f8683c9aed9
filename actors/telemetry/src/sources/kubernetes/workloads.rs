//! Turns the states of pods, Deployments and CronJobs into signals that fire and resolve. Events
//! cannot replace them: a stuck rollout has none, and no event reports that a fault has ended.

#[cfg(test)]
mod tests;

use super::labels::{self, Labels};
use super::objects::{ContainerStatus, Object};
use crate::sensors::reader::{is_name, text};
use hale_model::signal::{Signal, SignalState};
use hale_model::{Level, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The limit for each kind, so that tenants cannot crowd the nodes' conditions out of the ledger.
pub(super) const MAX_FAULTS: usize = 200;
/// A container often fails once or twice while its dependencies start.
const MIN_RESTARTS: i64 = 3;
/// A container without a readiness probe is ready between its crashes.
const POD_RECOVERY_PERIOD: Duration = Duration::from_secs(120);

/// A single replica is unavailable for a while whenever it moves to another node.
const UNAVAILABLE_DELAY: Duration = Duration::from_secs(60);

/// A kind of object whose state shows a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Pod,
    Deployment,
    CronJob,
}

impl Kind {
    pub(super) const ALL: [Self; 3] = [Self::Pod, Self::Deployment, Self::CronJob];

    fn name(self) -> &'static str {
        match self {
            Self::Pod => "Pod",
            Self::Deployment => "Deployment",
            Self::CronJob => "CronJob",
        }
    }

    fn health(self, object: &Object, now: Timestamp) -> Health {
        match self {
            _ if object.metadata.deletion_timestamp.is_some() => Health::GoodFrom(now),
            Self::Pod => of_pod(object, now),
            Self::Deployment => of_deployment(object, now),
            Self::CronJob => of_cron_job(object, now),
        }
    }
}

enum Health {
    Faulty(Fault),
    /// A fault begins at this time, unless the state changes before.
    FaultyFrom(Timestamp, Fault),
    /// The state neither starts nor ends a fault.
    Unsettled,
    /// A fault ends at this time, unless the state changes before.
    GoodFrom(Timestamp),
}

struct Fault {
    name: &'static str,
    /// What is wrong, as a predicate of the object.
    what: String,
    labels: Labels,
}

#[derive(Debug, Default)]
struct Firing {
    /// The namespace and the workload. Unknown for a signal of an earlier reader.
    workload: Option<(String, String)>,
    message: String,
    ends_at: Option<Timestamp>,
    /// The signal, and when it is due, if it has not been sent yet.
    held: Option<(Timestamp, Signal)>,
}

/// The firing signals of one kind.
#[derive(Debug)]
pub(super) struct Workloads {
    kind: Kind,
    firing: BTreeMap<String, Firing>,
}

impl Workloads {
    /// Starts from the keys of the signals that an earlier reader left firing.
    pub(super) fn new(kind: Kind, keys: &BTreeSet<String>) -> Self {
        let prefix = format!("{} ", kind.name());
        let own = keys.iter().filter(|key| key.starts_with(&prefix));
        let firing = own.map(|key| (key.clone(), Firing::default())).collect();
        Self { kind, firing }
    }

    /// Returns the key of an object's signal, such as `Pod shop/web-1`.
    pub(super) fn key(&self, object: &Object) -> String {
        let (kind, metadata) = (self.kind.name(), &object.metadata);
        format!("{kind} {}/{}", metadata.namespace, metadata.name)
    }

    pub(super) fn is_firing(&self, key: &str) -> bool {
        self.firing.contains_key(key)
    }

    /// Returns the signal for a change of the object, if any, or `None` if the object is refused.
    pub(super) fn apply(&mut self, object: &Object, now: Timestamp) -> Option<Vec<Signal>> {
        if !is_name(&object.metadata.namespace) || !is_name(&object.metadata.name) {
            return None;
        }
        let key = self.key(object);
        let ends_at = match self.kind.health(object, now) {
            Health::Faulty(fault) => return self.fire(key, object, fault, now),
            Health::FaultyFrom(..) if self.is_firing(&key) => None,
            Health::FaultyFrom(at, fault) => {
                let signal = self.fire(key.clone(), object, fault, now)?.pop();
                self.firing.get_mut(&key)?.held = signal.map(|signal| (at, signal));
                None
            }
            Health::Unsettled if self.firing.get(&key).is_some_and(|f| f.held.is_some()) => {
                Some(now)
            }
            Health::Unsettled => None,
            Health::GoodFrom(at) => Some(at),
        };
        let Some(firing) = self.firing.get_mut(&key) else {
            return Some(vec![]);
        };
        firing.ends_at = ends_at;
        Some(self.expire(now))
    }

    /// Resolves the signals of the objects that have been healthy for long enough, and fires
    /// those that are due.
    pub(super) fn expire(&mut self, now: Timestamp) -> Vec<Signal> {
        let has_ended = |_: &str, firing: &Firing| firing.ends_at.is_some_and(|at| at <= now);
        let mut signals = self.resolve(has_ended, "has recovered", now);
        let due = self
            .firing
            .values_mut()
            .filter_map(|f| f.held.take_if(|(at, _)| *at <= now));
        signals.extend(due.map(|(_, signal)| Signal { at: now, ..signal }));
        signals
    }

    /// Returns the time until the next signal is due.
    pub(super) fn next_due(&self, now: Timestamp) -> Option<Duration> {
        self.firing
            .values()
            .filter_map(|f| Some(f.held.as_ref()?.0.since(now)))
            .min()
    }

    /// Resolves the signals whose keys fail a test.
    pub(super) fn retain(&mut self, exists: impl Fn(&str) -> bool, now: Timestamp) -> Vec<Signal> {
        self.resolve(|key, _| !exists(key), "is gone or no longer watched", now)
    }

    fn fire(
        &mut self,
        key: String,
        object: &Object,
        fault: Fault,
        now: Timestamp,
    ) -> Option<Vec<Signal>> {
        let (kind, metadata) = (self.kind.name(), &object.metadata);
        let owner = labels::owner(object).filter(|_| self.kind == Kind::Pod);
        let owner = owner.unwrap_or_else(|| (kind.to_owned(), metadata.name.clone()));
        let workload = Some((metadata.namespace.clone(), labels::workload(&owner)));
        if !self.is_firing(&key) {
            // One pod stands for all replicas, which would each get the same remediation.
            if self.firing.values().any(|f| f.workload == workload) {
                return Some(vec![]);
            }
            if self.firing.len() >= MAX_FAULTS {
                return None;
            }
        }
        let mut all = labels::of_object(&metadata.namespace, kind, &metadata.name);
        all.extend(fault.labels);
        all.extend(labels::of_owner(&owner));
        let signal = signal(&key, SignalState::Firing, fault.name, &fault.what, now);
        let signal = labels::attach(signal, &all);
        let firing = Firing {
            workload,
            message: signal.message.clone(),
            ends_at: None,
            held: None,
        };
        let before = self.firing.insert(key, firing);
        let is_news = before.is_none_or(|before| before.message != signal.message);
        Some(Vec::from_iter(is_news.then_some(signal)))
    }

    fn resolve(
        &mut self,
        has_ended: impl Fn(&str, &Firing) -> bool,
        what: &str,
        now: Timestamp,
    ) -> Vec<Signal> {
        let mut signals = vec![];
        self.firing.retain(|key, firing| {
            let has_ended = has_ended(key, firing);
            if has_ended && firing.held.is_none() {
                let resolved = signal(key, SignalState::Resolved, "Resolved", what, now);
                signals.push(resolved.with_labels([]));
            }
            !has_ended
        });
        signals
    }
}

/// Returns a signal without hosts, which goes to the reader's host.
fn signal(key: &str, state: SignalState, name: &str, what: &str, at: Timestamp) -> Signal {
    Signal {
        key: key.to_owned(),
        at,
        state,
        hosts: vec![],
        service: None,
        level: Level::Error,
        name: name.to_owned(),
        message: text(&format!("Kubernetes {key} {what}")),
    }
}

fn of_pod(pod: &Object, now: Timestamp) -> Health {
    let status = &pod.status;
    if ["Succeeded", "Failed"].contains(&status.phase.as_str()) {
        return Health::GoodFrom(now);
    }
    let mut containers = (status.init_container_statuses.iter()).chain(&status.container_statuses);
    if let Some(mut fault) = containers.find_map(of_container) {
        fault.labels.push(("node", pod.spec.node_name.clone()));
        return Health::Faulty(fault);
    }
    match status.condition("Ready").filter(|c| c.status == "True") {
        Some(ready) => {
            let since = ready.last_transition_time.map_or(now, |at| at.min(now));
            Health::GoodFrom(since.plus(POD_RECOVERY_PERIOD))
        }
        None => Health::Unsettled,
    }
}

fn of_container(container: &ContainerStatus) -> Option<Fault> {
    let (waiting, last) = (&container.state.waiting, &container.last_state.terminated);
    let (name, what) = match waiting.reason.as_str() {
        "ImagePullBackOff" => (
            "ImagePullBackOff",
            format!("cannot pull its image {}", container.image),
        ),
        "CreateContainerConfigError" => (
            "CreateContainerConfigError",
            "cannot be created, for example because a Secret is missing".to_owned(),
        ),
        "CrashLoopBackOff" if container.restart_count < MIN_RESTARTS => return None,
        "CrashLoopBackOff" if last.reason == "OOMKilled" => {
            ("OOMKilled", "keeps running out of memory".to_owned())
        }
        "CrashLoopBackOff" => (
            "CrashLoopBackOff",
            format!("keeps exiting with status {}", last.exit_code),
        ),
        _ => return None,
    };
    Some(Fault {
        name,
        what: format!("has {name}: the container {} {what}", container.name),
        labels: vec![("container", container.name.clone())],
    })
}

fn of_deployment(deployment: &Object, now: Timestamp) -> Health {
    const STUCK: &str = "ProgressDeadlineExceeded";
    match deployment.status.condition("Progressing") {
        _ if deployment.spec.paused => Health::GoodFrom(now),
        Some(condition) if condition.reason == STUCK => Health::Faulty(Fault {
            name: STUCK,
            what: format!("has a stuck rollout ({STUCK}): {}", condition.message),
            labels: vec![],
        }),
        // A rollout in progress has its own deadline.
        Some(condition) if condition.reason != "NewReplicaSetAvailable" => Health::Unsettled,
        _ => availability(deployment, now),
    }
}

/// Covers every reason for which all pods are lost, such as a missing secret or a failing probe.
fn availability(deployment: &Object, now: Timestamp) -> Health {
    let status = &deployment.status;
    if status.available_replicas > 0
        || status
            .condition("Available")
            .is_none_or(|c| c.status != "False")
    {
        return Health::GoodFrom(now);
    }
    let fault = Fault {
        name: "DeploymentUnavailable",
        what: "has no available pod".into(),
        labels: vec![],
    };
    Health::FaultyFrom(now.plus(UNAVAILABLE_DELAY), fault)
}

/// A failed Job stays failed, whereas its CronJob also shows whether a later run succeeded.
fn of_cron_job(cron_job: &Object, now: Timestamp) -> Health {
    let status = &cron_job.status;
    let scheduled = status.last_schedule_time.filter(|_| !cron_job.spec.suspend);
    match scheduled.filter(|at| status.last_successful_time < Some(*at)) {
        None => Health::GoodFrom(now),
        Some(_) if !status.active.is_empty() => Health::Unsettled,
        Some(at) => {
            // The controller names a Job after the minute for which it was scheduled.
            let job = format!("{}-{}", cron_job.metadata.name, at.as_millis() / 60_000);
            Health::Faulty(Fault {
                name: "CronJobFailed",
                what: format!("failed: its latest Job, {job}, did not succeed"),
                labels: vec![("job_name", job)],
            })
        }
    }
}
