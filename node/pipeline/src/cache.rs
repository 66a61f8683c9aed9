//! A bounded cache of the latest samples and of incident outcomes. The audit log is the source of
//! truth for outcomes, which are reloaded from it at start-up.

use hale_audit::log::Segments;
use hale_baseline::SeriesView;
use hale_model::ledger::{EntryKind, EntryRef};
use hale_model::record::Record;
use hale_model::series_table::{Keyed, SeriesTable};
use hale_model::sync::lock;
use hale_model::{Batch, IncidentId, Outcome, Reading, Sample, SeriesKey, Timestamp};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// Returns the latest reading of a series.
pub fn reading_of(view: &SeriesView) -> Option<Reading> {
    let m = view.latest?;
    Some(Reading {
        series: view.series.clone(),
        service: view.service.clone(),
        at: m.at,
        value: m.value,
        baseline: m.baseline,
        sigma: m.sigma,
        tail_probability: m.tail_probability,
        trend_per_hour: m.trend_per_hour,
        seconds_to_limit: m.seconds_to_limit,
        bounds: view.bounds,
        harm: view.harm,
    })
}

const MAX_OUTCOMES: usize = 1024;
/// A series without a sample for this long is dropped.
const SERIES_TTL: Duration = Duration::from_secs(2 * 3600);
/// The same for external and StatsD series, whose names clients choose and may change often.
const EXTERNAL_SERIES_TTL: Duration = Duration::from_secs(15 * 60);
const STATSD_PREFIX: &str = "custom.";
/// Number of audit entries scanned for outcomes at start-up.
const STARTUP_SCAN_ENTRIES: u64 = 4096;

/// An incident's outcome and its audit entry.
#[derive(Debug, Clone)]
pub struct CachedOutcome {
    /// How the incident ended.
    pub outcome: Outcome,
    /// The entry of its record.
    pub entry: EntryRef,
}

/// The totals of the collection cycles.
#[derive(Debug, Default, Clone, Copy)]
pub struct Collection {
    /// The time of the latest cycle.
    pub at: Option<Timestamp>,
    /// The number of samples that were collected.
    pub taken: u64,
    /// The number that limits have dropped.
    pub dropped: u64,
}

/// A series' latest sample, and the time of its cycle.
#[derive(Debug)]
struct Latest {
    at: Timestamp,
    sample: Sample,
}

impl Keyed for Latest {
    fn key(&self) -> &SeriesKey {
        &self.sample.series
    }
}

impl Latest {
    /// Takes a sample of the same series without copying its key.
    fn update(&mut self, at: Timestamp, sample: &Sample) {
        self.at = at;
        self.sample = Sample {
            series: std::mem::replace(&mut self.sample.series, SeriesKey::new(String::new())),
            service: sample.service.clone(),
            ..*sample
        };
    }
}

/// The latest sample of each series.
#[derive(Debug, Default)]
struct LatestSamples {
    collection: Collection,
    samples: SeriesTable<Latest>,
    /// Kept apart, so that external series cannot displace built-in ones.
    external: SeriesTable<Latest>,
}

/// The latest samples and recent outcomes.
#[derive(Debug, Default)]
pub struct Cache {
    outcomes: Mutex<BTreeMap<IncidentId, CachedOutcome>>,
    latest: Mutex<LatestSamples>,
}

impl Cache {
    /// Loads the most recent outcomes from the audit log.
    pub fn from_audit_log(chain: &Segments) -> Self {
        let cache = Self::default();
        let len = chain.len();
        for entry in chain.read(len.saturating_sub(STARTUP_SCAN_ENTRIES).max(chain.pruned())..len) {
            match entry {
                Ok(entry) if entry.kind == EntryKind::Record => {
                    if let Ok(record) = serde_json::from_slice::<Record>(&entry.body) {
                        cache.store_outcome(&record, EntryRef::from(&entry));
                    }
                }
                Ok(_) => {}
                Err(e) => {
                    tracing::warn!("failed to read recent outcomes from the audit log: {e}")
                }
            }
        }
        cache
    }

    pub(crate) fn store_outcome(&self, record: &Record, entry: EntryRef) {
        let mut outcomes = lock(&self.outcomes);
        outcomes.insert(
            record.incident_id.clone(),
            CachedOutcome {
                outcome: record.outcome.clone(),
                entry,
            },
        );
        while outcomes.len() > MAX_OUTCOMES {
            outcomes.pop_first();
        }
    }

    /// Returns the outcome of a recent incident.
    pub fn outcome(&self, incident: &IncidentId) -> Option<CachedOutcome> {
        lock(&self.outcomes).get(incident).cloned()
    }

    /// Merges the samples of a collection cycle, which may cover only some series.
    pub(crate) fn store_samples(&self, batch: &Batch, max_series: usize) {
        let mut latest = lock(&self.latest);
        latest.collection.at = Some(batch.at);
        latest.collection.taken += batch.samples.len() as u64;
        latest.collection.dropped = batch.dropped;
        let mut updated = 0;
        for sample in &batch.samples {
            let samples = match sample.is_external {
                // Every place has its new sample, so further lookups would only miss.
                true if updated == max_series => continue,
                true => &mut latest.external,
                false => &mut latest.samples,
            };
            let has_room = samples.len() < max_series;
            match samples.get_mut(&sample.series) {
                Some(known) => {
                    updated += usize::from(sample.is_external && known.at != batch.at);
                    known.update(batch.at, sample);
                }
                None if has_room => samples.insert(Latest {
                    at: batch.at,
                    sample: sample.clone(),
                }),
                None => {}
            }
        }
        // Drop series that are no longer collected, such as those of an unmounted disk.
        latest.samples.retain(|Latest { at, sample }| {
            // Only a regular cycle reads StatsD, and its interval can be longer than the TTL.
            let ttl = match !batch.is_extra && sample.series.metric.starts_with(STATSD_PREFIX) {
                true => EXTERNAL_SERIES_TTL,
                false => SERIES_TTL,
            };
            batch.at.since(*at) <= ttl
        });
        latest
            .external
            .retain(|known| batch.at.since(known.at) <= EXTERNAL_SERIES_TTL);
    }

    /// Returns the latest sample of each series, ordered by key and with built-in series first.
    pub fn samples(&self) -> Vec<Sample> {
        let latest = lock(&self.latest);
        let all = latest.samples.values().chain(latest.external.values());
        let mut all: Vec<_> = all.map(|known| known.sample.clone()).collect();
        drop(latest);
        all.sort_unstable_by(|a, b| (a.is_external, &a.series).cmp(&(b.is_external, &b.series)));
        all
    }

    /// Returns the mount points whose space or inodes were last used to at least this percentage.
    pub(crate) fn mounts(&self, min_percent: f64) -> std::collections::BTreeSet<String> {
        let latest = lock(&self.latest);
        let full = latest
            .samples
            .values()
            .map(|known| &known.sample)
            .filter(|sample| {
                matches!(
                    sample.series.metric.as_str(),
                    "system.disk_usage_percent" | "system.disk_inodes_percent"
                ) && sample.value >= min_percent
            });
        full.filter_map(|sample| sample.series.labels.get("mount").map(ToString::to_string))
            .collect()
    }

    /// Returns the totals of the collection cycles.
    pub fn collection(&self) -> Collection {
        lock(&self.latest).collection
    }

    /// Returns the time of the latest collection cycle.
    pub fn last_cycle_at(&self) -> Option<Timestamp> {
        self.collection().at
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::HostName;

    #[test]
    fn a_statsd_series_that_has_ended_expires_before_a_built_in_one() {
        let cache = Cache::default();
        let store = |minute: i64, is_extra, metrics: &[&str]| {
            let gauge = |metric: &&str| Sample::gauge(SeriesKey::new(*metric), 1.0);
            let batch = Batch {
                host: HostName::new("web-1").unwrap(),
                at: Timestamp::from_secs(minute * 60),
                samples: metrics.iter().map(gauge).collect(),
                events: vec![],
                snapshot: serde_json::Value::Null,
                dropped: 0,
                is_extra,
            };
            cache.store_samples(&batch, 10);
            let samples = cache.samples().into_iter();
            samples.map(|s| s.series.metric).collect::<Vec<_>>()
        };
        let all = ["check.state", "custom.ended", "custom.live"];
        store(0, false, &all);
        assert_eq!(store(20, true, &[]), all);
        assert_eq!(
            store(30, false, &["custom.live"]),
            ["check.state", "custom.live"]
        );
        assert_eq!(store(121, false, &["custom.live"]), ["custom.live"]);
    }
}
