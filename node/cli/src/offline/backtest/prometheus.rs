//! Reads a Prometheus server's range API (`/api/v1/query_range`) in chunks, because the server
//! returns at most 11,000 points per series.

mod client;

use super::{BacktestError, Recorded};
use crate::offline::recorded::{MAX_VALUES, from_epoch_seconds};
use client::Client;
use hale_model::hosts::Claim;
use hale_model::{Sample, SeriesKey, SeriesKind, Timestamp};
use hale_telemetry::config::Secret;
use hale_telemetry::sources::prometheus::{Families, Type, is_untyped_counter};
use indicatif::ProgressBar;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The range queries to run.
#[derive(Debug, Clone)]
pub(crate) struct Asked {
    /// The server's base URL, such as `http://prometheus:9090`.
    pub(crate) url: Secret,
    pub(crate) token: Option<Secret>,
    /// PromQL expressions or selectors.
    pub(crate) queries: Vec<String>,
    pub(crate) from: Timestamp,
    pub(crate) until: Timestamp,
    pub(crate) step: Duration,
}

/// Number of points per series in one request.
const POINTS_PER_REQUEST: i64 = 10_000;

/// The series read so far.
#[derive(Default)]
struct Collected {
    families: Families,
    series: BTreeMap<(String, SeriesKey), Recorded>,
    /// The metrics for which the server has no type.
    untyped: BTreeSet<String>,
}

#[derive(Debug, Deserialize)]
struct Metadata {
    #[serde(rename = "type")]
    family_type: String,
}

#[derive(Debug, Deserialize)]
struct Data {
    #[serde(rename = "resultType")]
    kind: String,
    #[serde(default)]
    result: Vec<Series>,
}

#[derive(Debug, Deserialize)]
struct Series {
    metric: BTreeMap<String, String>,
    #[serde(default)]
    values: Vec<Point>,
}

/// A time in seconds and its value, which is NaN if it is not a number.
#[derive(Debug, Deserialize)]
#[serde(from = "(f64, String)")]
struct Point(f64, f64);

impl From<(f64, String)> for Point {
    fn from((seconds, value): (f64, String)) -> Self {
        Self(seconds, value.parse().unwrap_or(f64::NAN))
    }
}

/// Returns the server's URL without credentials, and the series.
pub(super) async fn read(
    range: &Asked,
    bar: &ProgressBar,
    warnings: &mut Vec<String>,
) -> Result<(String, Vec<Recorded>), BacktestError> {
    let mut client = Client::new(&range.url, range.token.clone())?;
    if range.from > range.until {
        return Err(client.error("--from is later than --until; swap them"));
    }
    let mut all = Collected::default();
    let metadata = client
        .get::<BTreeMap<String, Vec<Metadata>>>("metadata", &[])
        .await;
    for (family, entries) in metadata.iter().flatten() {
        let mut types = entries.iter().map(|entry| Type::parse(&entry.family_type));
        all.families.declare(
            family,
            types.find(|t| *t != Type::Unknown).unwrap_or(Type::Unknown),
        );
    }
    let queried = query_all(&mut client, range, &mut all, bar).await;
    queried.map_err(|why| client.error(&why))?;
    let failure = metadata
        .err()
        .map(|why| format!("cannot read the metric types: {why}"));
    let (series, guesses) = all.finish();
    let server = client.name();
    warnings.extend(client.warnings.into_iter().chain(failure).chain(guesses));
    Ok((server, series))
}

impl Collected {
    /// Returns the series, and a warning for each of the first metrics whose type is a guess.
    fn finish(self) -> (Vec<Recorded>, Vec<String>) {
        let mut series = Vec::from_iter(self.series.into_values().map(Recorded::sorted));
        let mut warnings = BTreeSet::new();
        for Recorded { sample, rows, .. } in &mut series {
            let metric = &sample.series.metric;
            if !self.untyped.contains(metric) {
                continue;
            }
            let reading = if is_untyped_counter(metric, rows) {
                sample.kind = SeriesKind::Counter;
                "a counter, by its name and its values"
            } else {
                "a gauge; for a counter, query its rate()"
            };
            let metric = metric.escape_debug();
            warnings.insert(format!(
                "the server has no type for {metric}, so it is read as {reading}"
            ));
        }
        (series, warnings.into_iter().take(10).collect())
    }
}

async fn query_all(
    client: &mut Client,
    range: &Asked,
    all: &mut Collected,
    bar: &ProgressBar,
) -> Result<(), String> {
    let step_ms = (range.step.as_millis() as i64).max(1000);
    let (first, last) = (range.from.as_millis(), range.until.as_millis());
    let chunks = (last.saturating_sub(first) / step_ms / POINTS_PER_REQUEST + 1).max(1);
    bar.set_length(chunks.unsigned_abs() * range.queries.len() as u64);
    let mut values = 0;
    for query in &range.queries {
        let mut from = first;
        while from <= last {
            let until = last.min(from.saturating_add(step_ms * (POINTS_PER_REQUEST - 1)));
            let seconds = |ms: i64| format!("{}.{:03}", ms / 1000, ms % 1000);
            let form = [
                ("query", query.clone()),
                ("start", seconds(from)),
                ("end", seconds(until)),
                ("step", seconds(step_ms)),
            ];
            let data: Data = client.get("query_range", &form).await?;
            if data.kind != "matrix" {
                return Err(format!("expected a matrix result, got {:?}", data.kind));
            }
            for series in data.result {
                values += series.values.len();
                add_series(series, query, all);
            }
            if values > MAX_VALUES {
                return Err(
                    "the result exceeds 50 million values; query fewer series, a shorter \
                            range or a larger --step"
                        .into(),
                );
            }
            bar.inc(1);
            from = until.saturating_add(step_ms);
        }
    }
    Ok(())
}

/// Parses arbitrary bytes as a response.
#[cfg(any(test, fuzzing))]
pub(super) fn fuzzed(body: &[u8]) -> Vec<Recorded> {
    let mut all = Collected::default();
    let response = serde_json::from_slice::<client::Response<Data>>(body).ok();
    for series in response
        .and_then(|r| r.data)
        .into_iter()
        .flat_map(|data| data.result)
    {
        add_series(series, "up", &mut all);
    }
    all.finish().0
}

fn add_series(series: Series, query: &str, all: &mut Collected) {
    let mut labels = series.metric;
    // The result of a function or an operator has no name, and is a gauge.
    let name = labels.remove("__name__");
    let is_cumulative = name.as_ref().map(|name| all.families.is_cumulative(name));
    let metric = name.unwrap_or_else(|| query.to_owned());
    if is_cumulative == Some(None) {
        all.untyped.insert(metric.clone());
    }
    // The port belongs to the exporter. The `instance` label still distinguishes exporters on one
    // host.
    let instance = labels.get("instance").map(|i| Claim::new(i).to_string());
    let host = instance.filter(|host| !host.is_empty());
    let host = host.unwrap_or_else(|| "prometheus".to_owned());
    let service = labels.get("job").and_then(|j| j.parse().ok());
    let kind = if is_cumulative == Some(Some(true)) {
        SeriesKind::Counter
    } else {
        SeriesKind::Gauge
    };
    let key = SeriesKey {
        metric,
        labels: labels.into(),
    };
    let recorded = all
        .series
        .entry((host.clone(), key.clone()))
        .or_insert_with(|| Recorded {
            host,
            sample: Sample {
                kind,
                service,
                ..Sample::gauge(key, 0.0)
            },
            zone: None,
            rows: vec![],
        });
    let rows = series
        .values
        .into_iter()
        .filter_map(|Point(seconds, value)| {
            let at = from_epoch_seconds(seconds)?;
            value.is_finite().then_some((at, value))
        });
    recorded.rows.extend(rows);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_without_a_type_is_a_counter_if_its_name_and_its_values_say_so() {
        let kind = |name: &str, value: fn(u32) -> u32| {
            let points = (0..100).map(|n| Point(f64::from(n * 30), f64::from(value(n))));
            let series = Series {
                metric: BTreeMap::from([("__name__".to_owned(), name.to_owned())]),
                values: points.collect(),
            };
            let mut all = Collected::default();
            add_series(series, name, &mut all);
            all.finish().0[0].sample.kind
        };
        assert_eq!(kind("jobs_total", |n| n % 70), SeriesKind::Counter);
        assert_eq!(kind("errors_total", |_| 0), SeriesKind::Counter);
        assert_eq!(kind("seats_total", |n| 50 + n % 3), SeriesKind::Gauge);
        assert_eq!(kind("height", |n| n), SeriesKind::Gauge);
    }

    #[test]
    fn a_response_is_split_into_series_by_host() {
        let body = r#"{"status":"success","data":{"resultType":"matrix","result":[
            {"metric":{"__name__":"node_load1","instance":"db-01:9100","job":"node"},
             "values":[[1770000000,"0.5"],[1770000030.5,"NaN"],[1770000060,"0.7"]]},
            {"metric":{},"values":[[1770000000,"3"]]}]}}"#;
        let response: client::Response<Data> = serde_json::from_str(body).unwrap();
        let mut all = Collected::default();
        for series in response.data.unwrap().result {
            add_series(series, "sum(rate(x[5m]))", &mut all);
        }
        let summary: Vec<_> = all
            .series
            .values()
            .map(|r| (r.host.as_str(), r.sample.series.to_string(), r.rows.len()))
            .collect();
        assert_eq!(
            summary,
            [
                (
                    "db-01",
                    "node_load1{instance=\"db-01:9100\",job=\"node\"}".to_owned(),
                    2
                ),
                ("prometheus", "sum(rate(x[5m]))".to_owned(), 1),
            ]
        );
    }
}
