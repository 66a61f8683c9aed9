//! Decides which CloudWatch metrics to request, and which of their points are new. Times are
//! seconds since the epoch, and a point has the time at which its period starts.

use super::MetricConfig;
use hale_model::signal::RelayedSample;
use hale_model::{Digest, Timestamp};
use serde_json::{Value, json};

/// A request reaches back this long, and at least [`MIN_LOOKBACK_PERIODS`], to find late points.
const LOOKBACK_SECONDS: i64 = 15 * 60;
const MIN_LOOKBACK_PERIODS: i64 = 3;
/// A total is too low while its data still arrives, so it is read this long after its period.
const TOTAL_DELAY_SECONDS: i64 = 120;
/// The missing point of a long period is requested again at this interval.
const MAX_POLL_INTERVAL_SECONDS: i64 = 3600;
/// The cursor has one digit of this base for each metric. It exceeds every lookback in periods.
const CURSOR_RADIX: u32 = 36;

#[derive(Debug, Clone, Default)]
struct State {
    /// The time of the latest point that was reported.
    latest: Option<i64>,
    polled: Option<i64>,
    has_data: bool,
    /// Why CloudWatch did not return the metric.
    failure: Option<String>,
}

/// The progress of each configured metric.
#[derive(Debug)]
pub(super) struct Points<'a> {
    metrics: &'a [MetricConfig],
    states: Vec<State>,
}

impl<'a> Points<'a> {
    /// Resumes from a cursor, unless that was written for other metrics.
    pub(super) fn new(metrics: &'a [MetricConfig], cursor: Option<&str>) -> Self {
        let states = vec![State::default(); metrics.len()];
        let mut points = Self { metrics, states };
        let rest = cursor.and_then(|cursor| cursor.strip_prefix(&points.fingerprint()));
        if let Some((base, ages)) = rest.and_then(|rest| rest.trim_start().split_once(' '))
            && let Ok(base) = base.parse::<u32>()
        {
            for ((state, metric), age) in points.states.iter_mut().zip(metrics).zip(ages.chars()) {
                let age = age.to_digit(CURSOR_RADIX).map(i64::from);
                state.latest = age.map(|age| i64::from(base) - age * metric.period_seconds());
                state.has_data = age.is_some();
            }
        }
        points
    }

    /// Encodes the age of each metric's latest point in periods, so that 500 metrics fit.
    pub(super) fn cursor(&self, now: i64) -> String {
        let ages = self.states.iter().zip(self.metrics).map(|(state, metric)| {
            let age = now.checked_sub(state.latest?)? / metric.period_seconds();
            char::from_digit(u32::try_from(age).ok()?, CURSOR_RADIX)
        });
        let ages: String = ages.map(|age| age.unwrap_or('-')).collect();
        format!("{} {now} {ages}", self.fingerprint())
    }

    fn fingerprint(&self) -> String {
        let describe = |m: &MetricConfig| format!("{} {}\n", m.series(), m.period_seconds());
        let all: String = self.metrics.iter().map(describe).collect();
        Digest::of(all.as_bytes()).to_string()
    }

    /// Returns the metrics of the next request, which have one period. Each requested metric is
    /// billed, so one is due only once per period, and only if it can have a new point.
    pub(super) fn due(&self, now: i64) -> Vec<usize> {
        let is_due = |&i: &usize| {
            let (state, metric) = (&self.states[i], &self.metrics[i]);
            let period = metric.period_seconds();
            let interval = period.min(MAX_POLL_INTERVAL_SECONDS);
            let settled = now - delay(metric);
            let newest = settled - settled % period - period;
            state
                .polled
                .is_none_or(|at| (at - delay(metric)) / interval != settled / interval)
                && state.latest.is_none_or(|latest| latest < newest)
        };
        let mut due: Vec<usize> = (0..self.metrics.len()).filter(is_due).collect();
        let period = due.first().map(|&i| self.metrics[i].period);
        due.retain(|&i| Some(self.metrics[i].period) == period);
        due
    }

    /// Returns the input of `GetMetricData`. It covers whole periods, so that points keep their times.
    pub(super) fn request(&self, due: &[usize], now: i64) -> Value {
        let period = due
            .first()
            .map_or(60, |&i| self.metrics[i].period_seconds());
        let query = |&i: &usize| {
            let metric = &self.metrics[i];
            let dimensions = metric.dimensions.iter();
            let dimensions = dimensions.map(|(name, value)| json!({"Name": name, "Value": value}));
            let named = json!({
                "Namespace": metric.namespace,
                "MetricName": metric.name,
                "Dimensions": Value::from_iter(dimensions),
            });
            let stat = json!({"Metric": named, "Period": period, "Stat": metric.statistic});
            json!({"Id": format!("m{i}"), "MetricStat": stat})
        };
        let end = now - now % period;
        json!({
            "MetricDataQueries": Value::from_iter(due.iter().map(query)),
            "StartTime": end - period * (LOOKBACK_SECONDS / period).max(MIN_LOOKBACK_PERIODS),
            "EndTime": end,
            "ScanBy": "TimestampDescending",
        })
    }

    /// Returns the latest point of each metric that has a new one in the pages of a response.
    pub(super) fn accept(
        &mut self,
        due: &[usize],
        pages: &[Value],
        now: i64,
    ) -> Vec<RelayedSample> {
        let results = pages.iter().flat_map(|p| array(&p["MetricDataResults"]));
        let results: Vec<_> = results.map(|r| (r["Id"].as_str(), r)).collect();
        let mut samples = Vec::new();
        for &i in due {
            let (state, metric) = (&mut self.states[i], &self.metrics[i]);
            let id = format!("m{i}");
            let own = results.iter().filter(|(of, _)| *of == Some(&id));
            let own: Vec<&Value> = own.map(|(_, result)| *result).collect();
            state.polled = Some(now);
            state.failure = failure(own.last().copied());
            let points: Vec<_> = own.into_iter().flat_map(points).collect();
            state.has_data = !points.is_empty();
            let last_complete = now - delay(metric) - metric.period_seconds();
            let is_new = |at: i64| at <= last_complete && Some(at) > state.latest;
            let new = points.into_iter().filter(|(at, _)| is_new(*at));
            if let Some((at, value)) = new.max_by_key(|(at, _)| *at) {
                state.latest = Some(at);
                samples.push(RelayedSample {
                    hosts: metric.hosts(),
                    series: metric.series(),
                    at: Timestamp::from_secs(at),
                    value_bits: value.to_bits(),
                    harm: metric.harm,
                    service: metric.service.clone(),
                });
            }
        }
        samples
    }

    /// Returns a remark about metrics without data, or the first metric's failure.
    pub(super) fn health(&self) -> Result<String, String> {
        let all = || self.states.iter().zip(self.metrics);
        if let Some((cause, m)) = all().find_map(|(s, m)| Some((s.failure.as_ref()?, m))) {
            return Err(format!("cannot read {} {}: {cause}", m.namespace, m.name));
        }
        let empty: Vec<_> = all().filter(|(state, _)| !state.has_data).collect();
        Ok(empty.first().map_or_else(String::new, |(_, m)| {
            let (count, total) = (empty.len(), self.metrics.len());
            let (namespace, name) = (&m.namespace, &m.name);
            format!("no recent data for {count} of {total} metrics, such as {namespace} {name}")
        }))
    }
}

fn delay(metric: &MetricConfig) -> i64 {
    match metric.statistic.as_str() {
        "Sum" | "SampleCount" => TOTAL_DELAY_SECONDS,
        _ => 0,
    }
}

pub(super) fn array(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn points(result: &Value) -> impl Iterator<Item = (i64, f64)> {
    let pairs = array(&result["Timestamps"])
        .iter()
        .zip(array(&result["Values"]));
    pairs.filter_map(|(at, value)| Some((i64::from(at.as_f64()? as u32), value.as_f64()?)))
}

/// Returns the cause if a metric's last result is not complete.
fn failure(result: Option<&Value>) -> Option<String> {
    let Some(result) = result else {
        return Some("the response has no result for it".to_owned());
    };
    let status = result["StatusCode"].as_str().filter(|s| *s != "Complete")?;
    Some(match result["Messages"][0]["Value"].as_str() {
        Some(message) => format!("{status}: {message}"),
        None => status.to_owned(),
    })
}
