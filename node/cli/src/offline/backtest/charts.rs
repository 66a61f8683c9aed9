//! Records what the charts of the HTML report show, and keeps the most relevant of them.

use super::Recorded;
use super::cycles::median_interval_ms;
use super::report::{Host, IncidentSummary};
use super::trace::{Column, Extremes, Trace};
use hale_baseline::{HostBaselines, Phase};
use hale_model::notify::Notice;
use hale_model::quantity::{Quantity, Unit};
use hale_model::{IncidentId, Observed, Sample, SeriesKey, SeriesKind, Severity, Timestamp};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

pub(super) const MAX_MESSAGES: usize = 200;
pub(super) const MAX_SERIES: usize = 200;
/// The number of series that are drawn beside one message.
pub(super) const MAX_CLOSE_UPS: usize = 4;
/// Twice the listed messages, because the outbox drops and merges some notices.
const MAX_MOMENTS: usize = 2 * MAX_MESSAGES;
/// The columns that all series of a host share while it is replayed. Each takes 64 bytes.
const MAX_HOST_COLUMNS: usize = 1_000_000;
const HISTORY_COLUMNS: u32 = 400;
const CLOSE_UP_COLUMNS: u32 = 120;
/// A close-up starts at least this long, and this many readings, before its message.
const MIN_LEAD: Duration = Duration::from_secs(2 * 3600);
const MIN_LEAD_STEPS: u32 = 72;
/// A series has a gap if it has no reading for more than this many of its usual intervals.
const MAX_GAP_STEPS: u32 = 5;

/// One series during a period.
#[derive(Debug, Clone)]
pub(super) struct Chart {
    /// Identifies the series among those of all hosts.
    pub(super) id: usize,
    pub(super) host: String,
    pub(super) series: SeriesKey,
    pub(super) unit: Unit,
    pub(super) from: Timestamp,
    pub(super) until: Timestamp,
    /// The end of the warm-up period.
    pub(super) counted_from: Timestamp,
    pub(super) max_gap: Duration,
    pub(super) columns: Vec<Column>,
}

/// The series that a notice is about, around its time.
#[derive(Debug, Clone)]
pub(super) struct Moment {
    pub(super) host: String,
    pub(super) at: Timestamp,
    pub(super) incident: Option<IncidentId>,
    pub(super) close_ups: Vec<Chart>,
    /// The number of further series that were involved.
    pub(super) omitted: usize,
    /// Lower ranks are kept: counted before warm-up, and pages before notices.
    rank: (bool, bool, Timestamp),
}

/// The charts of the hosts that have been replayed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Charts {
    pub(super) moments: Vec<Moment>,
    /// Whole series, by their messages, their anomalous columns after warm-up, and their ID.
    pub(super) histories: BTreeMap<(Reverse<(usize, usize)>, usize), Chart>,
    next_id: usize,
}

struct Series {
    sample: Sample,
    /// Its name in messages, between spaces, so that only whole words match.
    padded_name: String,
    /// The usual time between its readings.
    step: Duration,
    has_negative_values: bool,
    trace: Trace,
    messages: usize,
}

/// Follows the series of one host through its replay.
pub(super) struct Recorder {
    series: Vec<Series>,
    positions: HashMap<SeriesKey, usize>,
}

impl Recorder {
    pub(super) fn new(recorded: &[Recorded]) -> Self {
        let limit = (MAX_HOST_COLUMNS / recorded.len().max(1)).max(1);
        let series = Vec::from_iter(recorded.iter().map(|one| {
            let ends = one.rows.first().zip(one.rows.last());
            let mut trace = match ends.filter(|_| one.rows.len() > limit) {
                Some((first, last)) => Trace::new(last.0.since(first.0), limit as u32),
                None => Trace::default(),
            };
            trace.columns.reserve_exact(one.rows.len().min(limit + 1));
            let step = median_interval_ms(one).unwrap_or_default();
            Series {
                sample: one.sample.clone(),
                padded_name: format!(" {} ", Quantity::of(&one.sample.series).name),
                // Readings are at least one cycle apart.
                step: Duration::from_millis(step.unsigned_abs().max(1000)),
                has_negative_values: one.rows.iter().any(|(_, value)| *value < 0.0),
                trace,
                messages: 0,
            }
        }));
        let keys = recorded.iter().map(|one| one.sample.series.clone());
        let positions = keys.zip(0..).collect();
        Self { series, positions }
    }

    /// Records the readings of a cycle that the baselines have just evaluated.
    pub(super) fn observe(&mut self, observed: &Observed, baselines: &HostBaselines) {
        let anomalies = observed.anomalies.iter();
        let anomalous: HashSet<_> = anomalies
            .filter(|a| a.severity >= Severity::Warning)
            .map(|a| &a.reading.series)
            .collect();
        for (key, value) in observed.values.iter().filter(|(_, v)| v.is_finite()) {
            let (Some(&n), Some(measured)) = (self.positions.get(key), baselines.latest(key))
            else {
                continue;
            };
            let series = &mut self.series[n];
            let is_known = measured.phase != Phase::Starting
                && measured.low.is_finite()
                && measured.high.is_finite();
            let normal = is_known.then(|| Extremes {
                low: series.possible(measured.low),
                high: series.possible(measured.high),
            });
            series.trace.push(Column {
                from: observed.at,
                until: observed.at,
                values: Extremes {
                    low: *value,
                    high: *value,
                },
                normal,
                is_anomalous: anomalous.contains(key),
            });
        }
    }

    /// Returns the series that a notice names, then others that were anomalous at its time, and then
    /// the rest of its incident's `own` series.
    fn involved(&self, notice: &Notice, own: &HashSet<usize>) -> Vec<usize> {
        let (at, title) = (notice.at, format!(" {} ", notice.title));
        let rank = |(n, series): (usize, &Series)| {
            let recent = series.trace.within(at.minus(series.step * 2), at);
            let is_anomalous = recent.iter().any(|c| c.is_anomalous);
            let is_named = title.contains(&series.padded_name);
            let reasons = [is_named, is_anomalous, own.contains(&n)];
            reasons.contains(&true).then_some((Reverse(reasons), n))
        };
        let mut ranked = Vec::from_iter(self.series.iter().enumerate().filter_map(rank));
        ranked.sort_unstable();
        ranked.into_iter().map(|(_, n)| n).collect()
    }
}

impl Series {
    /// Limits an end of the normal range to the values that the series can have.
    fn possible(&self, value: f64) -> f64 {
        match self.sample.bounds {
            Some(bounds) if self.sample.kind != SeriesKind::Counter => {
                value.max(bounds.min).min(bounds.max)
            }
            _ if self.has_negative_values => value,
            _ => value.max(0.0),
        }
    }

    fn unit(&self) -> Unit {
        match (self.sample.kind, Quantity::of(&self.sample.series).unit) {
            (SeriesKind::Counter, Unit::Bytes | Unit::ByteRate) => Unit::ByteRate,
            (SeriesKind::Counter, _) => Unit::Rate,
            (_, unit) => unit,
        }
    }

    fn chart(&self, id: usize, host: &Host, period: [Timestamp; 2], columns: u32) -> Chart {
        let (from, until) = (period[0].max(host.from), period[1]);
        let cut = self.trace.cut(from, until, columns);
        Chart {
            id,
            host: host.host.clone(),
            series: self.sample.series.clone(),
            unit: self.unit(),
            from,
            until,
            counted_from: host.counted_from,
            max_gap: self.step * MAX_GAP_STEPS,
            columns: cut.columns,
        }
    }
}

impl Charts {
    /// Adds the charts of a replayed host, and drops those that exceed the limits.
    pub(super) fn add(
        &mut self,
        mut recorder: Recorder,
        host: &Host,
        incidents: &[IncidentSummary],
        notices: &[Notice],
    ) {
        self.add_moments(&mut recorder, host, incidents, notices);
        for (series, id) in recorder.series.iter().zip(self.next_id..) {
            let chart = series.chart(id, host, [host.from, host.until], HISTORY_COLUMNS);
            let counted = |c: &&Column| c.is_anomalous && c.until >= host.counted_from;
            let interest = (
                series.messages,
                chart.columns.iter().filter(counted).count(),
            );
            self.histories.insert((Reverse(interest), id), chart);
            if self.histories.len() > MAX_SERIES {
                self.histories.pop_last();
            }
        }
        self.next_id += recorder.series.len();
    }

    fn add_moments(
        &mut self,
        recorder: &mut Recorder,
        host: &Host,
        incidents: &[IncidentSummary],
        notices: &[Notice],
    ) {
        let rank = |n: &Notice| (n.at < host.counted_from, !n.is_page(), n.at);
        let mut notices = Vec::from_iter(notices.iter().filter(|n| n.kind.opens()));
        notices.sort_by_key(|notice| rank(notice));
        let names = recorder.positions.iter();
        let positions: HashMap<_, _> = names.map(|(key, n)| (key.to_string(), *n)).collect();
        for notice in notices.into_iter().take(MAX_MOMENTS) {
            let at = notice.at;
            let incident = (incidents.iter()).find(|i| Some(&i.id) == notice.incident.as_ref());
            let own = incident.iter().flat_map(|incident| &incident.series);
            let own = own.filter_map(|name| positions.get(name).copied());
            let mut involved = recorder.involved(notice, &own.collect());
            let omitted = involved.len().saturating_sub(MAX_CLOSE_UPS);
            involved.truncate(MAX_CLOSE_UPS);
            let age = incident.map(|i| at.since(i.opened_at)).unwrap_or_default();
            let steps = involved.iter().map(|n| &recorder.series[*n]);
            let step = steps.map(|s| s.step.max(s.trace.width)).max();
            let lead = (step.unwrap_or_default() * MIN_LEAD_STEPS)
                .max(MIN_LEAD)
                .max(age * 2);
            let period = [at.minus(lead), at.plus(lead / 2).min(host.until).max(at)];
            let close_ups = involved.into_iter().map(|n| {
                let series = &mut recorder.series[n];
                series.messages += 1;
                series.chart(self.next_id + n, host, period, CLOSE_UP_COLUMNS)
            });
            let moment = Moment {
                host: notice.host.to_string(),
                at,
                incident: notice.incident.clone(),
                close_ups: close_ups.collect(),
                omitted,
                rank: rank(notice),
            };
            self.moments.push(moment);
        }
        self.moments.sort_by_key(|moment| moment.rank);
        self.moments.truncate(MAX_MOMENTS);
    }
}
