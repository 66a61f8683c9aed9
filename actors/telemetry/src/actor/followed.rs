//! The open incidents, whose series are sampled faster for a while.

use crate::sensors::{Found, Sensor};
use crate::sources::{Context, Spec};
use hale_model::{IncidentId, Sample, SeriesKey, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// How long sampling stays fast after an incident has opened or changed. One can be open for days.
const FAST_PERIOD: Duration = Duration::from_secs(120);

/// The second instance of a sensor, once it has been created.
pub(super) type Spare = Option<Box<dyn Sensor>>;

#[derive(Default)]
pub(crate) struct Followed(BTreeMap<IncidentId, (Instant, Vec<SeriesKey>)>);

impl Followed {
    /// Starts or renews the fast period of an incident, or ends it if there are no `series`.
    pub(super) fn set(&mut self, incident: IncidentId, series: Option<Vec<SeriesKey>>) {
        let now = Instant::now();
        self.0.remove(&incident);
        (self.0).extend(series.map(|series| (incident, (now + FAST_PERIOD, series))));
    }

    /// Starts the fast period of every open incident again.
    pub(super) fn resume(&mut self) {
        for (until, _) in self.0.values_mut() {
            *until = Instant::now() + FAST_PERIOD;
        }
    }

    /// Returns the series to sample faster, or `None` if no incident is in its fast period.
    pub(super) fn series(&self) -> Option<BTreeSet<SeriesKey>> {
        let now = Instant::now();
        let mut current = self.0.values().filter(|(until, _)| *until > now).peekable();
        current.peek()?;
        Some(current.flat_map(|(_, series)| series).cloned().collect())
    }
}

/// Returns whether a check, unit or server works, if the sample says so.
fn is_up(sample: &Sample) -> Option<bool> {
    match sample.series.metric.as_str() {
        "health.up" | "systemd.unit_active" | "database.up" | "redis.up" => {
            Some(sample.value > 0.0)
        }
        "process.container_up" => Some(sample.value > 0.0),
        "check.state" => Some(sample.value == 0.0),
        _ => None,
    }
}

/// Returns whether something works that did not, or had no state, in the `earlier` samples.
pub(super) fn shows_recovery(earlier: &[Sample], samples: &[Sample]) -> bool {
    let works = |sample: &&Sample| is_up(sample) == Some(true);
    let is_new = |sample: &Sample| match earlier.iter().find(|old| old.series == sample.series) {
        Some(old) => !works(&old),
        // A unit that is stopped or starting has no sample.
        None => sample.series.metric == "systemd.unit_active",
    };
    samples.iter().filter(works).any(is_new)
}

/// Reads a second instance of a sensor, and keeps only `series`. The regular instance measures rates
/// since its last read, so extra reads would shorten the period that baselines learn.
pub(super) async fn read(
    spec: &Spec,
    spare: &mut Spare,
    series: &BTreeSet<SeriesKey>,
    at: Timestamp,
) -> Found {
    let Some(spare) = spare else {
        // A rate needs 2 readings, so the first cycle only creates the instance.
        let starting = (spec.start)(Context::default());
        let started = tokio::task::spawn_blocking(|| Handle::current().block_on(starting));
        *spare = started.await.ok().and_then(Result::ok);
        return Found::default();
    };
    let mut samples = spare.read(at).await.samples;
    samples.retain(|sample| series.contains(&sample.series));
    Found {
        samples,
        ..Found::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn sampling_is_fast_until_the_incident_ends_or_stops_changing() {
        let id: IncidentId = "inc_20260101_000000_0123abcd".parse().unwrap();
        let (mut followed, series) = (Followed::default(), SeriesKey::new("system.load"));
        followed.set(id.clone(), Some(vec![series.clone()]));
        assert_eq!(followed.series(), Some([series].into()));
        tokio::time::advance(FAST_PERIOD).await;
        assert_eq!(followed.series(), None);
        followed.resume();
        assert!(followed.series().is_some());
        followed.set(id.clone(), Some(vec![]));
        assert_eq!(followed.series(), Some([].into()));
        followed.set(id, None);
        assert_eq!(followed.series(), None);
    }
}
