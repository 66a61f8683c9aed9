//! All series of a host: their baselines, what of them is anomalous, and what is to be saved.

mod eviction;
mod jobs;
mod peer_baselines;
mod surprised;

pub use peer_baselines::{Known, MAX_PEERS, MAX_REQUESTED_SERIES};

use crate::config::{BaselineConfig, Sensitivity, Tags, matches};
use crate::detect::{self, AlertState, judge};
use crate::engine::{Baseline, Measured, Phase};
use crate::error::BaselineError;
use crate::explain::Explanation;
use crate::history::{Episode, History, MAX_POINTS, Point};
use crate::moment::{LocalTime, Moment};
use hale_model::{
    Anomaly, Batch, Bounds, Harm, HostName, Observed, Sample, SeriesKey, SeriesKind, ServiceName,
    Severity, Timestamp,
};
use jobs::Jobs;
use peer_baselines::Trial;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::time::Duration;
use surprised::{LEAST_SURPRISED, Surprised};

/// The most anomalies handed on in one round, the gravest.
pub const MAX_ANOMALIES: usize = 1000;
/// An active series that has been silent for so many of its steps, and at least a minute, is gone.
const SILENT_STEPS: u32 = 10;
const SILENT_LEAST: Duration = Duration::from_secs(60);
/// So many rounds before a series is told for the first time are known to have been zero, where it
/// was zero while it was not told.
const MAX_ROUNDS: usize = 64;

/// An external series is in one of this many periodic saves.
const SAVE_TURNS: u8 = 12;

/// The row of the jobs: no name of a series.
const JOBS_ROW: &[u8] = b"{jobs}";

/// One row of the store: a series' name and its state; no state removes it.
pub type Row = (Vec<u8>, Option<Vec<u8>>);

/// Which series are meant. What is not given fits all.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SeriesFilter {
    /// A pattern for the metric: `system.disk_*`.
    pub series: Option<String>,
    /// A pattern for the service.
    pub service: Option<String>,
}

impl SeriesFilter {
    fn fits(&self, sample: &Sample) -> bool {
        let (series, service) = (self.series.as_deref(), self.service.as_deref());
        matches(series, service, &sample.series, sample.service.as_ref())
    }
}

/// What is known of one series, for people.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeriesView {
    /// Which.
    pub series: SeriesKey,
    /// The service it belongs to.
    pub service: Option<ServiceName>,
    /// How its values are read.
    pub kind: SeriesKind,
    /// Its natural range.
    pub bounds: Option<Bounds>,
    /// Which way trouble lies.
    pub harm: Harm,
    /// The last sample held against its baseline.
    pub latest: Option<Measured>,
    /// How sensitive it is judged; none if it is never judged.
    pub sensitivity: Option<Sensitivity>,
    /// How much is known.
    pub phase: Phase,
    /// Seconds between its samples, typically.
    pub step_seconds: f64,
    /// The severity of the anomaly it is in, and since when.
    pub anomaly: Option<(Severity, Timestamp)>,
}

/// All that is known of one series, for people.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct SeriesDetail {
    /// What the list of series tells of it.
    #[serde(flatten)]
    pub view: SeriesView,
    /// The last readings, the oldest first.
    pub points: Vec<Point>,
    /// When it was anomalous, as far as it is remembered; the oldest first.
    pub episodes: Vec<Episode>,
    /// Why the last reading is as normal or as strange as it is said to be; none before the first.
    pub explanation: Option<Explanation>,
    /// The hosts of the same role from which it began, if it did.
    pub begun_from: Vec<HostName>,
}

#[derive(Debug)]
struct Series {
    sample: Sample,
    baseline: Baseline,
    sensitivity: Option<Sensitivity>,
    state: AlertState,
    latest: Option<Measured>,
    history: History,
    trial: Option<Box<Trial>>,
    /// The sisters from which its baseline began.
    begun_from: Vec<HostName>,
    /// Whether sisters were asked for what they know.
    asked: bool,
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
    series: HashMap<SeriesKey, Box<Series>>,
    active: BTreeSet<SeriesKey>,
    /// Restored, and not yet seen since.
    restored: HashMap<SeriesKey, Box<Baseline>>,
    /// To be removed from the store.
    gone: BTreeSet<SeriesKey>,
    evicted: u64,
    /// The number of external series, which have a limit of their own.
    external: usize,
    /// When silent external series were last evicted.
    swept_at: Option<Timestamp>,
    save_turn: u8,
    surprised: Surprised,
    tags: Tags,
    jobs: Jobs,
    /// When the last round was taken.
    now: Option<Moment>,
    /// When the last rounds were taken, the oldest first.
    rounds: VecDeque<Moment>,
}

impl HostBaselines {
    /// Without any series yet.
    ///
    /// # Errors
    /// If the configuration makes no sense.
    pub fn new(config: BaselineConfig) -> Result<Self, BaselineError> {
        config.check()?;
        let local = LocalTime::named(&config.timezone)?;
        Ok(Self {
            config,
            local,
            series: HashMap::new(),
            active: BTreeSet::new(),
            restored: HashMap::new(),
            gone: BTreeSet::new(),
            evicted: 0,
            external: 0,
            swept_at: None,
            save_turn: 0,
            surprised: Surprised::default(),
            tags: Tags::new(),
            jobs: Jobs::default(),
            now: None,
            rounds: VecDeque::new(),
        })
    }

    /// How many series are kept.
    pub fn len(&self) -> usize {
        self.series.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.series.is_empty()
    }

    /// How many series gave way to others since the start.
    pub fn evicted(&self) -> u64 {
        self.evicted
    }

    /// Takes a round of samples in, and tells what of the host is anomalous.
    pub fn observe(&mut self, batch: Batch) -> Observed {
        let Batch {
            host,
            at,
            samples,
            events,
            snapshot,
            is_extra,
            ..
        } = batch;
        self.take_tags(&snapshot);
        let now = self.local.moment(at);
        self.now = Some(now);
        if !is_extra {
            if self.rounds.len() == MAX_ROUNDS {
                self.rounds.pop_front();
            }
            self.rounds.push_back(now);
        }
        self.jobs.started(jobs_started(&snapshot), now);
        self.surprised.forget(at);
        let mut cleared = BTreeSet::new();
        let mut values = Vec::with_capacity(samples.len());
        for sample in samples {
            self.observe_one(sample, now, is_extra, &mut cleared, &mut values);
        }
        self.evict_external(at);
        self.clear_the_silent(at, &mut cleared, &mut values);
        let cleared = cleared.into_iter().collect();
        Observed {
            at,
            host,
            anomalies: self.anomalies(),
            cleared,
            values,
            events,
            snapshot,
            is_extra,
        }
    }

    /// Whoever changes a host's tags changes how its series are judged.
    fn take_tags(&mut self, snapshot: &serde_json::Value) {
        let told = snapshot.get("tags").and_then(|t| t.as_object());
        let told = told.into_iter().flatten();
        let tags: Tags = told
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
        let most_points = self.most_points();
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
        if now.at.since(series.seen_at) > series.patience() {
            series.state.after_silence();
        }
        let previous = std::mem::replace(&mut series.sample, sample);
        series.seen_at = now.at;
        let measured = match is_extra {
            true => series.baseline.clone().measure(&series.sample, now),
            false => series.baseline.measure(&series.sample, now),
        };
        let Some(mut measured) = measured else {
            return;
        };
        values.push((previous.series, measured.value));
        if !is_extra {
            series.advance_trial(now);
        }
        // Among thousands of external series some are always surprised, so they confirm nothing.
        let is_alone = measured.surprise < LEAST_SURPRISED
            || series.sample.is_external
            || series.sensitivity.is_none()
            || !self.surprised.note(&series.sample.series.metric, now.at);
        if is_alone {
            measured = measured.by_distance();
        }
        series.latest = Some(measured);
        series.history.push(Point::from(&measured), most_points);
        series.unsaved = true;
        let Some(sensitivity) = series.sensitivity else {
            // It may have been judged until now.
            if series.state.clear(now.at) {
                series.history.note(now.at, None);
                self.active.remove(&series.sample.series);
                cleared.insert(series.sample.series.clone());
            }
            return;
        };
        let sample = &series.sample;
        let Measured {
            sigma,
            seconds_to_limit,
            baseline,
            ..
        } = measured;
        let score = detect::score(sigma, sample.harm, seconds_to_limit, baseline.age_seconds);
        if score < 2.0 && series.state.is_idle() {
            return;
        }
        let was_active = series.state.active().is_some();
        let lasts = Duration::from_secs(sample.lasts_seconds.into());
        let reading = measured.reading(sample);
        let anomaly = judge(&reading, sensitivity, lasts, &mut series.state);
        let told = anomaly.as_ref().map(|a| (a.severity, a.since));
        series.history.note(now.at, told);
        match (was_active, anomaly.is_some()) {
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

    /// How many points of each series are kept.
    fn most_points(&self) -> usize {
        self.config
            .history_points
            .min(MAX_POINTS / self.series.len().max(1))
    }

    /// All that is known of one series.
    pub fn detail(&self, key: &SeriesKey) -> Option<SeriesDetail> {
        let series = self.series.get(key)?;
        Some(SeriesDetail {
            view: series.view(),
            points: series.history.points().copied().collect(),
            episodes: series.history.episodes().copied().collect(),
            explanation: series.latest.as_ref().map(|m| {
                let mut told = Explanation::of(m);
                told.begun_from(&series.begun_from);
                told.beside(self.now.map(|now| self.jobs.at(now)).unwrap_or_default());
                told
            }),
            begun_from: series.begun_from.clone(),
        })
    }

    fn admit(&mut self, sample: &Sample, at: Timestamp) {
        if sample.is_external {
            self.external += 1;
        } else if self.series.len() - self.external >= self.config.max_series {
            self.evict_built_in();
        }
        let is_stored =
            self.gone.remove(&sample.series) || self.restored.contains_key(&sample.series);
        let mut baseline = match self.restored.remove(&sample.series) {
            Some(restored) => *restored,
            None => self.begun(sample, at),
        };
        baseline.set_profile(self.config.profile_for(sample, &self.tags));
        let series = Series {
            sample: sample.clone(),
            baseline,
            sensitivity: self.config.sensitivity_for(sample, &self.tags),
            state: AlertState::default(),
            latest: None,
            history: History::default(),
            trial: None,
            begun_from: vec![],
            asked: false,
            seen_at: at,
            unsaved: false,
            is_stored,
            save_turn: (self.external % usize::from(SAVE_TURNS)) as u8,
        };
        self.series.insert(sample.series.clone(), Box::new(series));
    }

    /// A baseline of a series that was never seen: it has seen nothing, or that it was zero in the
    /// last rounds.
    fn begun(&self, sample: &Sample, at: Timestamp) -> Baseline {
        let mut baseline = Baseline::new(self.config.window());
        if sample.from_zero {
            let mut nothing = sample.clone();
            nothing.value = 0.0;
            for round in self.rounds.iter().filter(|round| round.at < at) {
                baseline.measure(&nothing, *round);
            }
        }
        baseline
    }

    fn clear_the_silent(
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
            let is_silent = at.since(s.seen_at) > s.patience();
            if is_silent {
                s.state.clear(at);
                s.history.note(at, None);
                // Such a series is 0 while it is absent, like the CPU usage of a program that ended.
                values.extend(s.sample.from_zero.then(|| (key.clone(), 0.0)));
                cleared.insert(key.clone());
            }
            !is_silent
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
            let far = b.reading.sigma.abs().total_cmp(&a.reading.sigma.abs());
            let graver = b.severity.cmp(&a.severity).then(far);
            a_is_external.cmp(b_is_external).then(graver)
        });
        anomalies.truncate(MAX_ANOMALIES);
        anomalies.into_iter().map(|(_, a)| a.clone()).collect()
    }

    /// Excludes a period from what is normal, for the series that fit: an incident, or what Hale
    /// did itself. They are judged all the same.
    ///
    /// Returns how many series fit.
    pub fn exclude(&mut self, filter: &SeriesFilter, from: Timestamp, until: Timestamp) -> usize {
        let mut count = 0;
        for series in self.series.values_mut().filter(|s| filter.fits(&s.sample)) {
            series.baseline.exclude(from, until);
            // It would have learned of the period what the baseline has not; sisters may be asked again.
            series.asked &= series.trial.take().is_none();
            series.unsaved = true;
            count += 1;
        }
        count
    }

    /// Forgets what was learned of the series that fit: they begin anew, from what hosts of the same
    /// role know where there are some. An anomaly that goes on ends as any other does.
    pub fn forget(&mut self, filter: &SeriesFilter) -> usize {
        let mut count = 0;
        for series in self.series.values_mut().filter(|s| filter.fits(&s.sample)) {
            series.baseline = Baseline::new(self.config.window());
            let profile = self.config.profile_for(&series.sample, &self.tags);
            series.baseline.set_profile(profile);
            series.trial = None;
            series.begun_from.clear();
            series.asked = false;
            series.unsaved = true;
            count += 1;
        }
        // Which service a series belongs to that was not seen since the start is not known.
        if let (Some(_), None) = (&filter.series, &filter.service) {
            let fits = |key: &SeriesKey| matches(filter.series.as_deref(), None, key, None);
            let restored = self.restored.extract_if(|key, _| fits(key));
            self.gone.extend(restored.map(|(key, _)| key));
        }
        count
    }

    /// The series that fit, in the order of their names.
    pub fn views(&self, filter: &SeriesFilter) -> Vec<SeriesView> {
        let mut views: Vec<SeriesView> = self
            .series
            .values()
            .filter(|s| filter.fits(&s.sample))
            .map(|s| s.view())
            .collect();
        views.sort_by(|a, b| a.series.cmp(&b.series));
        views
    }

    /// What has changed since the last call, for the store.
    pub fn unsaved(&mut self) -> Vec<Row> {
        self.unsaved_rows(None)
    }

    /// Returns the rows of a periodic save. External series can be far more than built-in ones, so
    /// they take turns.
    pub fn due(&mut self) -> Vec<Row> {
        self.save_turn = (self.save_turn + 1) % SAVE_TURNS;
        self.unsaved_rows(Some(self.save_turn))
    }

    fn unsaved_rows(&mut self, turn: Option<u8>) -> Vec<Row> {
        let is_due = |s: &Series| !s.sample.is_external || turn.is_none_or(|t| t == s.save_turn);
        let gone = std::mem::take(&mut self.gone);
        let mut rows: Vec<Row> = gone.into_iter().map(|key| (name(&key), None)).collect();
        for (key, series) in self
            .series
            .iter_mut()
            .filter(|(_, s)| s.unsaved && is_due(s))
        {
            match series.baseline.to_bytes() {
                Ok(bytes) => rows.push((name(key), Some(bytes))),
                Err(error) => tracing::warn!(series = %key, %error, "failed to encode a baseline"),
            }
            (series.unsaved, series.is_stored) = (false, true);
        }
        let jobs = self.jobs.unsaved();
        rows.extend(jobs.map(|bytes| (JOBS_ROW.to_vec(), Some(bytes))));
        rows
    }

    /// Rows that could not be saved are to be saved again.
    pub fn not_saved(&mut self, rows: &[Row]) {
        if rows.iter().any(|(key, _)| key == JOBS_ROW) {
            self.jobs.not_saved();
        }
        for key in rows.iter().filter_map(|(key, _)| series_of(key)) {
            match self.series.get_mut(&key) {
                Some(series) => series.unsaved = true,
                None => drop(self.gone.insert(key)),
            }
        }
        // The store may fail for long. Rows that stay behind are removed at the next start.
        while self.gone.len() > self.config.max_series + self.external {
            self.gone.pop_first();
        }
    }

    /// Takes back what was saved; each series goes on when it is seen again. Returns how many
    /// could not be read and will be learned anew.
    pub fn restore(&mut self, rows: Vec<(Vec<u8>, Vec<u8>)>) -> usize {
        let mut unreadable = 0;
        for (key, bytes) in rows {
            if key == JOBS_ROW {
                self.jobs = Jobs::read(&bytes).unwrap_or_default();
                continue;
            }
            match (series_of(&key), Baseline::from_bytes(&bytes)) {
                (Some(key), Ok(mut baseline)) => {
                    baseline.set_window(self.config.window());
                    self.restored.insert(key, Box::new(baseline));
                }
                (key, result) => {
                    unreadable += 1;
                    if let Err(error) = result {
                        tracing::warn!(%error, "skipped an unreadable saved baseline");
                    }
                    self.gone.extend(key);
                }
            }
        }
        if self.restored.len() > self.config.max_series {
            let mut by_age: Vec<_> = self.restored.drain().collect();
            by_age.sort_by_key(|(key, baseline)| {
                std::cmp::Reverse((SeriesKey::is_built_in(&key.metric), baseline.last_at()))
            });
            let rest = by_age.split_off(self.config.max_series);
            self.gone.extend(rest.into_iter().map(|(key, _)| key));
            self.restored = by_age.into_iter().collect();
        }
        unreadable
    }
}

impl Series {
    /// Silent for longer, it says nothing of what is now.
    fn patience(&self) -> Duration {
        (self.baseline.step() * SILENT_STEPS).max(SILENT_LEAST)
    }

    fn view(&self) -> SeriesView {
        let Sample {
            series,
            service,
            kind,
            bounds,
            harm,
            ..
        } = self.sample.clone();
        SeriesView {
            series,
            service,
            kind,
            bounds,
            harm,
            latest: self.latest,
            sensitivity: self.sensitivity,
            phase: self.latest.map_or(Phase::Starting, |m| m.phase),
            step_seconds: self.baseline.step().as_secs_f64(),
            anomaly: self.state.active().map(|a| (a.severity, a.since)),
        }
    }
}

/// The jobs that telemetry was told of in this round.
fn jobs_started(snapshot: &serde_json::Value) -> impl Iterator<Item = &str> {
    let told = snapshot.pointer("/metrics/log/jobs_started");
    let told = told.and_then(|jobs| jobs.as_array());
    told.into_iter().flatten().filter_map(|job| job.as_str())
}

fn name(key: &SeriesKey) -> Vec<u8> {
    key.to_string().into_bytes()
}

fn series_of(name: &[u8]) -> Option<SeriesKey> {
    std::str::from_utf8(name).ok().and_then(SeriesKey::parse)
}
