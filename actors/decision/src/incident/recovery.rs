//! Measures whether an incident has recovered.
//!
//! Signals also stop when a log goes quiet, a sensor stops reporting or the baseline learns the
//! fault. Each series is therefore compared with its baseline from the start of the incident.

use super::checked;
use hale_model::quantity::Quantity;
use hale_model::{Anomaly, EventSource, Incident, Level, Observed, Reading, SeriesKey, Severity};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A series is normal within this many spreads of its original expected value.
const NORMAL_SPREADS: f64 = 3.0;
/// It has also recovered once no more than this share of its worst deviation remains.
const RECOVERED_SHARE: f64 = 0.25;
/// The prefix of series that count log lines. They fall when the log goes quiet.
const LOG_SERIES: &str = "log.";
/// The prefix of the origin of an event about a cron job.
const CRON_ORIGIN: &str = "cron job of ";

/// The reason why an incident without signals cannot be called recovered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Doubt {
    /// Only log lines or single events showed the fault.
    OnlyLogged,
    /// This series has had no sample since it was anomalous.
    SeriesStopped(SeriesKey),
    /// This series is still far from its original baseline.
    StillDeviates(SeriesKey),
    /// This check failed and does not pass.
    CheckNotPassing(String),
    /// The node lost the incident's signals.
    StateLost,
    /// A run left changes that it should have rolled back.
    ChangesLeft,
    /// A cron job failed, and no later run has been seen to succeed.
    JobNotRerun,
    /// Someone has disabled or removed its service, so there is nothing left to recover.
    Retired,
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OnlyLogged => write!(
                f,
                "its events have stopped, and nothing else showed the fault"
            ),
            Self::SeriesStopped(series) => {
                write!(f, "{} is no longer reported", Quantity::of(series).name)
            }
            Self::StillDeviates(series) => {
                write!(
                    f,
                    "{} has not returned to its earlier level",
                    Quantity::of(series).name
                )
            }
            Self::CheckNotPassing(check) => write!(f, "the check {check} has not passed again"),
            Self::ChangesLeft => write!(f, "a run did not complete its rollback"),
            Self::JobNotRerun => write!(f, "the job has not run successfully since"),
            Self::Retired => write!(f, "its service was disabled or removed"),
            Self::StateLost => write!(f, "the node lost the incident's state in a restart"),
        }
    }
}

/// The state of an incident's series in one collection cycle.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Levels {
    /// A series was measured at the unhealthy end of its range: down or full.
    pub is_at_limit: bool,
    /// The share of its worst deviation that the first series has, if it was measured.
    pub lead_share: Option<f64>,
    /// The smallest such share among the latest values of all series.
    pub least_share: Option<f64>,
}

/// The series of one incident, in the order in which they joined it. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Recovery(Vec<Tracked>);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Tracked {
    /// The first anomalous reading, with the baseline of that time.
    first: Reading,
    /// The largest deviation from that baseline.
    worst: f64,
    /// The series was heading for its limit, and has stopped.
    #[serde(default)]
    has_leveled_off: bool,
    #[serde(skip)]
    latest: Option<f64>,
    /// `latest` is from the current cycle.
    #[serde(skip)]
    is_fresh: bool,
}

impl Tracked {
    fn new(first: &Reading) -> Self {
        let mut this = Self {
            first: first.clone(),
            worst: 0.0,
            has_leveled_off: false,
            latest: None,
            is_fresh: false,
        };
        this.worst = this.deviation(first.value).max(0.0);
        this
    }

    /// Returns the distance from the original expected value, positive on the side of the fault.
    fn deviation(&self, value: f64) -> f64 {
        (value - self.first.baseline.expected) * self.first.sigma.signum()
    }

    fn share(&self) -> Option<f64> {
        let deviation = self.deviation(self.latest?);
        (self.worst > 0.0).then(|| deviation / self.worst)
    }

    fn is_at_limit(&self, value: f64) -> bool {
        let first = self.first.clone();
        Reading { value, ..first }.is_at_limit()
    }

    fn doubt(&self) -> Option<Doubt> {
        let series = || self.first.series.clone();
        let Some(value) = self.latest else {
            return Some(Doubt::SeriesStopped(series()));
        };
        let normal = NORMAL_SPREADS * self.first.baseline.spread;
        let is_back = self.deviation(value) < normal.max(self.worst * RECOVERED_SHARE);
        (!is_back || self.is_at_limit(value)).then(|| Doubt::StillDeviates(series()))
    }
}

impl Recovery {
    /// Takes the values of a collection cycle, after its anomalies have joined the incident.
    pub(super) fn observe(&mut self, incident: &Incident, observed: &Observed) {
        for anomaly in incident.anomalies.iter().filter(|a| is_measurement(a)) {
            let reading = &anomaly.reading;
            match self.0.iter_mut().find(|t| t.first.series == reading.series) {
                Some(tracked) => {
                    let was_heading = tracked.first.seconds_to_limit.is_some();
                    tracked.has_leveled_off = was_heading && reading.seconds_to_limit.is_none();
                }
                None => self.0.push(Tracked::new(reading)),
            }
        }
        for tracked in &mut self.0 {
            let series = &tracked.first.series;
            let found = observed.values.iter().rfind(|(key, _)| key == series);
            let value = found.map(|(_, value)| *value).filter(|v| v.is_finite());
            tracked.is_fresh = value.is_some();
            if let Some(value) = value {
                tracked.latest = Some(value);
                tracked.worst = tracked.worst.max(tracked.deviation(value)).min(f64::MAX);
            } else if observed.cleared.contains(series) {
                tracked.latest = None;
            }
        }
    }

    /// Returns why an incident whose signals have stopped has not measurably recovered.
    pub(super) fn doubt(&self, incident: &Incident, snapshot: &serde_json::Value) -> Option<Doubt> {
        let mut results = incident.events.iter().zip(checked(incident, snapshot));
        let not_passing = results
            .find(|(event, passes)| event.source == EventSource::Health && *passes != Some(true))
            .map(|(event, _)| Doubt::CheckNotPassing(event.origin.clone()));
        // Sensors and the service manager are polled, and repeat an error for as long as it lasts.
        let is_polled = incident.events.iter().any(|event| {
            let is_logged = matches!(
                event.source,
                EventSource::Log | EventSource::Kernel | EventSource::Platform
            );
            !is_logged && event.level >= Level::Error
        });
        let only_logged = (self.0.is_empty() && !is_polled).then_some(Doubt::OnlyLogged);
        let of_series = || self.0.iter().find_map(Tracked::doubt);

        // The reports of a failed job also stop when the node restarts or the job is removed.
        let failed_jobs = &snapshot["metrics"]["cron"]["job_failed"];
        let awaits_run = incident.events.iter().any(|event| {
            event.source == EventSource::Sensor
                && event.origin.starts_with(CRON_ORIGIN)
                && failed_jobs[&event.origin].as_f64() != Some(0.0)
        });
        let not_rerun = awaits_run.then_some(Doubt::JobNotRerun);
        not_passing.or_else(of_series).or(not_rerun).or(only_logged)
    }

    /// Returns whether a series is down or full, or was and is no longer reported.
    pub(super) fn may_be_at_limit(&self) -> bool {
        self.0
            .iter()
            .any(|t| t.is_at_limit(t.latest.unwrap_or(t.first.value)))
    }

    /// Returns whether a series that has a limit is still far from its original baseline.
    pub(super) fn has_elevated_usage(&self) -> bool {
        self.0
            .iter()
            .any(|t| t.first.bounds.is_some() && t.doubt().is_some())
    }

    pub(super) fn levels(&self) -> Levels {
        let mut fresh = self.0.iter().filter(|t| t.is_fresh);
        let shares = self.0.iter().filter_map(|t| match t.has_leveled_off {
            true => Some(0.0),
            false => t.share(),
        });
        let lead = self.0.first().filter(|t| t.is_fresh);
        Levels {
            is_at_limit: fresh.any(|t| t.latest.is_some_and(|value| t.is_at_limit(value))),
            lead_share: lead.and_then(Tracked::share),
            least_share: shares.reduce(f64::min),
        }
    }
}

fn is_measurement(anomaly: &Anomaly) -> bool {
    let reading = &anomaly.reading;
    anomaly.severity >= Severity::Warning
        && !reading.series.metric.starts_with(LOG_SERIES)
        && (reading.value - reading.baseline.expected).is_finite()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::incident::tests::{at, cycle, line};
    use crate::incident::{Correlator, Settings};
    use hale_model::{Event, EventKind};
    use serde_json::json;

    #[test]
    fn each_cron_job_has_an_incident_that_only_its_successful_run_ends() {
        let names = ["cron job of root: export", "cron job of root: backup"];
        let failures = names.map(|name| Event {
            source: EventSource::Sensor,
            kind: EventKind::Unknown,
            origin: name.into(),
            ..line(None, Level::Error, "a cron job failed", 1)
        });
        let mut correlator = Correlator::new(Settings::default());
        correlator.on_guarded(at(0), &cycle(0, &[], &failures), |_, _| true);
        assert_eq!(correlator.open().count(), 2);

        let snapshot =
            json!({"metrics": {"cron": {"job_failed": {"cron job of root: export": 0}}}});
        for incident in correlator.open() {
            let has_run = incident.events[0].origin == names[0];
            let doubt = Recovery::default().doubt(incident, &snapshot);
            assert_eq!(doubt, (!has_run).then_some(Doubt::JobNotRerun));
        }
    }
}
