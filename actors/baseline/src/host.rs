//! Tracks the baselines and anomalies of all series on a host.

mod corroboration;
mod eviction;
mod jobs;
mod outages;
mod peer_baselines;
mod rows;
mod views;

pub use outages::Outage;
pub use peer_baselines::{Known, MAX_PEERS, MAX_REQUESTED_SERIES};
pub use rows::Row;
pub use views::{SeriesDetail, SeriesView};

use crate::config::{BaselineConfig, Sensitivity, Tags, matches};
use crate::detect::{self, Detector};
use crate::engine::{Baseline, Measured};
use crate::error::BaselineError;
use crate::history::{History, MAX_POINTS, Point};
use crate::moment::{LocalTime, Moment};
use corroboration::Corroboration;
use hale_model::series_table::{Keyed, SeriesTable};
use hale_model::{Anomaly, Batch, HostName, Observed, Sample, SeriesKey, Timestamp};
use jobs::Jobs;
use outages::Outages;
use peer_baselines::Trial;
use rows::{SAVE_TURNS, SERIES_PER_TURN};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;

/// The maximum number of anomalies per collection cycle. The most severe are kept.
pub const MAX_ANOMALIES: usize = 1000;
/// The number of past collection cycles that are backfilled with zeros for a new `from_zero`
/// series.
const MAX_BACKFILL_CYCLES: usize = 64;

/// Selects series. An absent pattern matches all of them.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SeriesFilter {
    /// A pattern for the metric: `system.disk_*`.
    pub series: Option<String>,
    /// A pattern for the service.
    pub service: Option<String>,
}

impl SeriesFilter {
    fn selects(&self, sample: &Sample) -> bool {
        let (series, service) = (self.series.as_deref(), self.service.as_deref());
        matches(series, service, &sample.series, sample.service.as_ref())
    }
}

#[derive(Debug)]
struct Series {
    sample: Sample,
    baseline: Baseline,
    sensitivity: Option<Sensitivity>,
    state: Detector,
    latest: Option<Measured>,
    history: History,
    trial: Option<Box<Trial>>,
    /// The peers that seeded the baseline.
    seeded_from: Vec<HostName>,
    /// Whether its baseline has been requested from peers.
    requested: bool,
    seen_at: Timestamp,
    unsaved: bool,
    /// The store may have a row for it.
    is_stored: bool,
    save_turn: u8,
}

/// All series of a host.
#[derive(Debug)]
pub struct HostBaselines {
    config: BaselineConfig,
    local: LocalTime,
    series: SeriesTable<Series>,
    active: BTreeSet<SeriesKey>,
    /// Restored baselines whose series has not been seen since start-up.
    restored: HashMap<SeriesKey, Box<Baseline>>,
    /// Series to delete from the store.
    deleted: BTreeSet<SeriesKey>,
    evicted: u64,
    /// The number of external series, which have a limit of their own.
    external: usize,
    /// When silent external series were last evicted.
    swept_at: Option<Timestamp>,
    save_turn: u8,
    corroboration: Corroboration,
    tags: Tags,
    jobs: Jobs,
    outages: Outages,
    /// The time of the latest collection cycle.
    now: Option<Moment>,
    /// The times of recent collection cycles, oldest first.
    cycles: VecDeque<Moment>,
}

impl HostBaselines {
    /// Creates an empty set of baselines.
    ///
    /// # Errors
    /// Fails if the configuration is invalid.
    pub fn new(config: BaselineConfig) -> Result<Self, BaselineError> {
        config.check()?;
        let local = LocalTime::named(&config.timezone)?;
        Ok(Self {
            config,
            local,
            series: SeriesTable::default(),
            active: BTreeSet::new(),
            restored: HashMap::new(),
            deleted: BTreeSet::new(),
            evicted: 0,
            external: 0,
            swept_at: None,
            save_turn: 0,
            corroboration: Corroboration::default(),
            tags: Tags::new(),
            jobs: Jobs::default(),
            outages: Outages::default(),
            now: None,
            cycles: VecDeque::new(),
        })
    }

    /// Returns the number of tracked series.
    pub fn len(&self) -> usize {
        self.series.len()
    }

    /// Returns whether no series is tracked.
    pub fn is_empty(&self) -> bool {
        self.series.is_empty()
    }

    /// Returns the number of series evicted since start-up.
    pub fn evicted(&self) -> u64 {
        self.evicted
    }

    /// Evaluates a batch of samples, and returns the host's anomalies.
    pub fn observe(&mut self, batch: Batch) -> Observed {
        let (at, is_extra) = (batch.at, batch.is_extra);
        self.update_tags(&batch.snapshot);
        let now = self.local.moment(at);
        self.now = Some(now);
        if !is_extra {
            if self.cycles.len() == MAX_BACKFILL_CYCLES {
                self.cycles.pop_front();
            }
            self.cycles.push_back(now);
        }
        self.jobs.started(jobs_started(&batch.snapshot), now);
        let built_in = self.series.len() - self.external;
        self.corroboration.begin_cycle(at, built_in, self.external);
        let mut cleared = BTreeSet::new();
        let mut values = Vec::with_capacity(batch.samples.len());
        for sample in batch.samples {
            self.observe_one(sample, now, is_extra, &mut cleared, &mut values);
        }
        if !is_extra {
            self.outages.end_cycle(at);
        }
        self.evict_external(at);
        self.clear_stale(at, &mut cleared, &mut values);
        let cleared = cleared.into_iter().collect();
        Observed {
            at,
            host: batch.host,
            anomalies: self.anomalies(),
            cleared,
            values,
            events: batch.events,
            snapshot: batch.snapshot,
            is_extra,
        }
    }

    /// Updates the host's tags, which determine the overrides that apply.
    fn update_tags(&mut self, snapshot: &serde_json::Value) {
        let reported = snapshot.get("tags").and_then(|t| t.as_object());
        let reported = reported.into_iter().flatten();
        let tags: Tags = reported
            .filter_map(|(k, v)| Some((k.clone(), v.as_str()?.to_owned())))
            .collect();
        if tags == self.tags {
            return;
        }
        self.tags = tags;
        self.apply_overrides();
    }

    /// Replaces the configuration and keeps what was learned.
    ///
    /// # Errors
    /// Fails, and changes nothing, if the configuration is invalid.
    pub fn reconfigure(&mut self, config: BaselineConfig) -> Result<(), BaselineError> {
        config.check()?;
        self.local = LocalTime::named(&config.timezone)?;
        let active = self.series.values_mut().map(|series| &mut series.baseline);
        for baseline in active.chain(self.restored.values_mut().map(|b| &mut **b)) {
            baseline.set_window(config.window());
        }
        self.config = config;
        self.apply_overrides();
        Ok(())
    }

    fn apply_overrides(&mut self) {
        for series in self.series.values_mut() {
            series.sensitivity = self.config.sensitivity_for(&series.sample, &self.tags);
            let profile = self.config.profile_for(&series.sample, &self.tags);
            series.baseline.set_profile(profile);
        }
    }

    fn observe_one(
        &mut self,
        sample: Sample,
        now: Moment,
        is_extra: bool,
        cleared: &mut BTreeSet<SeriesKey>,
        values: &mut Vec<(SeriesKey, f64)>,
    ) {
        let max_points = self.max_points();
        let Some(series) = self.series.get_mut(&sample.series) else {
            if sample.series.is_within_limits() {
                self.admit(&sample, now.at);
                self.observe_one(sample, now, false, cleared, values);
            }
            return;
        };
        if series.sample.is_external != sample.is_external {
            return;
        }
        let has_new_type = sample.is_external && series.sample.kind != sample.kind;
        if has_new_type {
            series.baseline = Baseline::new(self.config.window());
        }
        if has_new_type || series.sample.service != sample.service {
            series.sensitivity = self.config.sensitivity_for(&sample, &self.tags);
            series
                .baseline
                .set_profile(self.config.profile_for(&sample, &self.tags));
        }
        if now.at.since(series.seen_at) > series.stale_timeout() {
            series.state.after_silence();
        }
        let mut previous = std::mem::replace(&mut series.sample, sample);
        // Keep the first copy of the key, so that a cycle frees what it allocated.
        std::mem::swap(&mut previous.series, &mut series.sample.series);
        series.seen_at = now.at;
        if !is_extra {
            for since in self.outages.affecting(&series.sample) {
                series.baseline.exclude_outage(since, now.at);
            }
        }
        let measured = match is_extra {
            true => series.baseline.clone().measure(&series.sample, now),
            false => series.baseline.measure(&series.sample, now),
        };
        let Some(measured) = measured else {
            return;
        };
        values.push((previous.series, measured.value));
        if !is_extra {
            series.advance_trial(now);
        }
        let is_corroborated =
            series.sensitivity.is_some() && self.corroboration.record(&series.sample, &measured);
        let measured = measured.counted(series.baseline.profile(), is_corroborated);
        series.latest = Some(measured);
        series.history.push(Point::from(&measured), max_points);
        series.unsaved = true;
        let Some(sensitivity) = series.sensitivity else {
            // The series may have had an anomaly before it became ignored.
            if series.state.clear(now.at) {
                series.history.record(now.at, None);
                self.active.remove(&series.sample.series);
                cleared.insert(series.sample.series.clone());
            }
            return;
        };
        let sample = &series.sample;
        let was_active = series.state.active().is_some();
        let state = &mut series.state;
        state.observe(&measured, sample, sensitivity, is_extra);
        series.history.record(now.at, state.active());
        match (was_active, state.active().is_some()) {
            (false, true) => {
                self.active.insert(sample.series.clone());
                cleared.remove(&sample.series);
            }
            (true, false) => {
                self.active.remove(&sample.series);
                cleared.insert(sample.series.clone());
            }
            _ => {}
        }
    }

    /// Returns the number of points to keep per series.
    fn max_points(&self) -> usize {
        self.config
            .history_points
            .min(MAX_POINTS / self.series.len().max(1))
    }

    fn admit(&mut self, sample: &Sample, at: Timestamp) {
        if sample.is_external {
            self.external += 1;
        } else if self.series.len() - self.external >= self.config.max_series {
            self.evict_built_in();
        }
        let is_stored =
            self.deleted.remove(&sample.series) || self.restored.contains_key(&sample.series);
        let mut baseline = match self.restored.remove(&sample.series) {
            Some(restored) => *restored,
            None => self.initial_baseline(sample, at),
        };
        baseline.set_profile(self.config.profile_for(sample, &self.tags));
        let admitted = self.evicted + self.series.len() as u64;
        let series = Series {
            sample: sample.clone(),
            baseline,
            sensitivity: self.config.sensitivity_for(sample, &self.tags),
            state: Detector::default(),
            latest: None,
            history: History::default(),
            trial: None,
            seeded_from: vec![],
            requested: false,
            seen_at: at,
            unsaved: false,
            is_stored,
            save_turn: (admitted / SERIES_PER_TURN % u64::from(SAVE_TURNS)) as u8,
        };
        self.series.insert(series);
    }

    /// Creates the baseline of a new series. A `from_zero` series is backfilled with zeros.
    fn initial_baseline(&self, sample: &Sample, at: Timestamp) -> Baseline {
        let mut baseline = Baseline::new(self.config.window());
        if sample.from_zero {
            let mut zero = sample.clone();
            zero.value = 0.0;
            for cycle in self.cycles.iter().filter(|cycle| cycle.at < at) {
                baseline.measure(&zero, *cycle);
            }
        }
        baseline
    }

    fn clear_stale(
        &mut self,
        at: Timestamp,
        cleared: &mut BTreeSet<SeriesKey>,
        values: &mut Vec<(SeriesKey, f64)>,
    ) {
        let series = &mut self.series;
        self.active.retain(|key| {
            let Some(s) = series.get_mut(key) else {
                cleared.insert(key.clone());
                return false;
            };
            let is_stale = at.since(s.seen_at) > s.stale_timeout();
            if is_stale {
                s.state.clear(at);
                s.history.record(at, None);
                // Such a series is 0 while it is absent, like the CPU usage of a program that ended.
                values.extend(s.sample.from_zero.then(|| (key.clone(), 0.0)));
                cleared.insert(key.clone());
            }
            !is_stale
        });
    }

    fn anomalies(&self) -> Vec<Anomaly> {
        let active = self.active.iter().filter_map(|key| {
            let series = self.series.get(key)?;
            Some((series.sample.is_external, series.state.active()?))
        });
        let mut anomalies: Vec<(bool, &Anomaly)> = active.collect();
        // Built-in series come first, so that external ones cannot displace them.
        anomalies.sort_by(|(a_is_external, a), (b_is_external, b)| {
            let by_sigma = b.reading.sigma.abs().total_cmp(&a.reading.sigma.abs());
            let by_severity = b.severity.cmp(&a.severity).then(by_sigma);
            a_is_external.cmp(b_is_external).then(by_severity)
        });
        anomalies.truncate(MAX_ANOMALIES);
        anomalies.into_iter().map(|(_, a)| a.clone()).collect()
    }

    /// Excludes a period, such as an incident or a remediation, from learning. Samples in it are
    /// still scored. Returns the number of matching series.
    pub fn exclude(&mut self, filter: &SeriesFilter, from: Timestamp, until: Timestamp) -> usize {
        let mut count = 0;
        for series in self
            .series
            .values_mut()
            .filter(|s| filter.selects(&s.sample))
        {
            series.baseline.exclude(from, until);
            // A trial would learn the excluded period, so cancel it and allow a new request to
            // peers.
            series.requested &= series.trial.take().is_none();
            series.unsaved = true;
            count += 1;
        }
        count
    }

    /// Takes the latest state of an incident's outage. No series that it affects learns its period.
    pub fn update_outage(&mut self, outage: Outage) {
        self.outages.update(outage);
    }

    /// Resets the baselines of the matching series, which peers may then seed again. An active
    /// anomaly clears in the usual way. Returns the number of matching series.
    pub fn forget(&mut self, filter: &SeriesFilter) -> usize {
        let mut count = 0;
        for series in self
            .series
            .values_mut()
            .filter(|s| filter.selects(&s.sample))
        {
            series.baseline = Baseline::new(self.config.window());
            let profile = self.config.profile_for(&series.sample, &self.tags);
            series.baseline.set_profile(profile);
            series.trial = None;
            series.seeded_from.clear();
            series.requested = false;
            series.unsaved = true;
            count += 1;
        }
        // A restored series has no known service until it is seen again.
        if let (Some(_), None) = (&filter.series, &filter.service) {
            let selects = |key: &SeriesKey| matches(filter.series.as_deref(), None, key, None);
            let restored = self.restored.extract_if(|key, _| selects(key));
            self.deleted.extend(restored.map(|(key, _)| key));
        }
        count
    }
}

impl Keyed for Series {
    fn key(&self) -> &SeriesKey {
        &self.sample.series
    }
}

impl Series {
    /// Returns the time without samples after which the series' state is stale.
    fn stale_timeout(&self) -> Duration {
        detect::stale_timeout(self.baseline.step())
    }
}

/// Returns the jobs whose start was logged during this collection cycle.
fn jobs_started(snapshot: &serde_json::Value) -> impl Iterator<Item = &str> {
    let jobs = snapshot.pointer("/metrics/log/jobs_started");
    let jobs = jobs.and_then(|jobs| jobs.as_array());
    jobs.into_iter().flatten().filter_map(|job| job.as_str())
}
