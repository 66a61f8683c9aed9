//! The [`Sensor`] interface, and the helpers that the sensors of all sources share.

mod events;
mod evidence;
pub(crate) mod program;
pub(crate) mod reader;
mod runtime;
pub(crate) mod source;
pub(crate) mod status;
pub mod top;
mod waker;

pub(crate) use events::{attributed, event};
pub use evidence::{Evidence, Holders};
pub(crate) use hale_host::credentials::password;
pub(crate) use hale_model::sync::lock;
pub use runtime::now;
pub(crate) use runtime::{Task, blocking};
pub use waker::Waker;

use crate::limits::Drops;
use crate::sources::syslog::Router;
use hale_model::{Event, EventKind, Sample, ServiceName, SourceStatus, Timestamp};
use hale_monitor::{Failure, FailureKind, Input, Observation, Source, Standing};
use hale_services::{Lines, Monitoring};
use serde_json::Value;
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// High CPU use is normal during work. It is anomalous only after this many seconds.
pub(crate) const CPU_PERSISTENCE_S: u32 = 30;

/// The result of reading one sensor.
#[derive(Debug, Default)]
pub struct Found {
    /// The values.
    pub samples: Vec<Sample>,
    /// The output of a [`crate::metrics::Store`], which has applied its own limits.
    pub external: Vec<Sample>,
    /// The events since the last read.
    pub events: Vec<Event>,
    /// What it has seen of services, for their monitors.
    pub observations: Vec<(ServiceName, Observation)>,
    /// The lines of services in logs that their watches cannot read.
    pub lines: Lines,
    /// The names of the jobs that have started since the last read.
    pub jobs: BTreeSet<String>,
    /// Snapshot values that are not series, by path.
    pub extra: Vec<(&'static str, Value)>,
    /// The dropped items.
    pub drops: Drops,
    /// The health of the source, with one entry per address or file.
    pub status: Vec<SourceStatus>,
    /// The source saw a failure that another read must confirm.
    pub is_unconfirmed: bool,
}

impl Found {
    /// Adds an observation of a service that is good, or bad for this reason.
    pub(crate) fn observe(
        &mut self,
        service: &ServiceName,
        source: Source,
        subject: &str,
        why: Option<String>,
    ) {
        let failure = why.map(|why| Failure::new(FailureKind::Other, why));
        let observation = Observation::new(source, subject, failure);
        self.observations.push((service.clone(), observation));
    }

    /// Gives the observations to the monitors, which decide what opens an incident: an event that calls a
    /// service down stays only if its monitor has confirmed the failure that the sensor has observed.
    pub(crate) fn submit(&mut self, monitoring: &Monitoring, began_at: Timestamp) {
        self.observe_databases();
        let mut is_confirmed = BTreeMap::new();
        for (service, mut observation) in std::mem::take(&mut self.observations) {
            observation.began_at = Some(began_at);
            let standing = monitoring.take(service.as_str(), Input::Observed(observation));
            self.is_unconfirmed |= standing == Standing::Suspected;
            if standing != Standing::Clear {
                *is_confirmed.entry(service).or_default() |= standing == Standing::Confirmed;
            }
        }

        self.events.retain(|event| {
            let judged = event.service.as_ref().and_then(|own| is_confirmed.get(own));
            !calls_service_down(event.kind) || judged != Some(&false)
        });
    }

    /// Adds the observations that the samples of database sensors amount to.
    fn observe_databases(&mut self) {
        let is_up =
            |sample: &&Sample| matches!(sample.series.metric.as_str(), "database.up" | "redis.up");
        for sample in Vec::from_iter(self.samples.iter().filter(is_up).cloned()) {
            let why = (sample.value <= 0.0).then(|| "its database sensor fails".into());
            if let Some(service) = &sample.service {
                self.observe(service, Source::Sensor, &sample.series.to_string(), why);
            }
        }
    }
}

fn calls_service_down(kind: EventKind) -> bool {
    use EventKind::{ContainerFailed, DatabaseUnavailable, UnitDown, UnitFailed, UnitSuspended};
    matches!(
        kind,
        UnitFailed | UnitDown | UnitSuspended | ContainerFailed | DatabaseUnavailable
    )
}

/// What is known of a source before an extra collection cycle reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hint {
    /// It has changed, or has a failure to confirm.
    Changed,
    /// It is watched, and has not changed.
    Unchanged,
    /// It cannot be watched.
    Unknown,
}

/// A running instance of a [source](crate::sources::Source).
#[async_trait::async_trait]
pub trait Sensor: Any + Send {
    /// Reads the source once. A read may outlast its cycle, but must limit its own waits.
    async fn read(&mut self, at: Timestamp) -> Found;

    /// Reads between 2 regular cycles. Such a cycle is discarded unless it has events, so the
    /// sensor must keep the samples that it cannot report again.
    async fn read_quick(&mut self, at: Timestamp, _hint: Hint) -> Found {
        self.read(at).await
    }

    /// Takes over the state of a sensor that a reload replaces, so that a fault stays visible.
    fn inherit(&mut self, _previous: &mut dyn Any) {}

    /// Saves a log's position after the last read was delivered, so that a restart repeats nothing.
    async fn commit(&mut self) {}

    /// Replaces the services to which the lines of a shared log are attributed.
    fn set_router(&mut self, _router: &Router) {}

    /// Returns the files that the sensor's waker must watch.
    fn paths(&self) -> Vec<PathBuf> {
        Vec::new()
    }
}
