//! Converts recorded export requests, in any order, to series for a backtest.

use super::json;
use super::messages::MetricsRequest;
use super::points::{self, Reading};
use super::replicas::{Lifetime, Replicas};
use super::resource::{Provenance, Sender, hash};
use crate::metrics::{Bucket, Descriptor, Kind, Limits, Point, Store, Value};
use hale_model::{Sample, SeriesKey, SeriesKind, Timestamp};
use std::collections::{BTreeMap, HashMap};

/// The history of one series.
#[derive(Debug)]
pub struct Series {
    /// The host that the resource names.
    pub host: String,
    /// The series' metadata. The value is unused.
    pub sample: Sample,
    /// The values, in order of time.
    pub rows: Vec<(Timestamp, f64)>,
}

/// The points of all requests so far.
#[derive(Debug, Default)]
pub struct History {
    instances: HashMap<u64, Instance>,
}

#[derive(Debug)]
struct Instance {
    sender: Sender,
    life: Lifetime,
    streams: HashMap<u64, Stream>,
}

#[derive(Debug)]
struct Stream {
    key: SeriesKey,
    kind: Kind,
    rows: Vec<Row>,
}

#[derive(Debug)]
struct Row {
    at: Timestamp,
    start: Option<Timestamp>,
    /// A number, or the count of a histogram.
    value: f64,
    /// The sum and the buckets of a histogram.
    histogram: Option<Box<(Option<f64>, Vec<Bucket>)>>,
}

impl History {
    /// Adds the metrics of an OTLP/JSON request. Points without a time or a value are skipped.
    ///
    /// # Errors
    /// Fails if the request is malformed.
    pub fn add(&mut self, request: &[u8]) -> Result<(), serde_json::Error> {
        for resource in json::parse::<MetricsRequest>(request)?.resource_metrics {
            let sender = Sender::new(resource.resource.as_ref(), Provenance::Recorded);
            for metric in resource.scope_metrics.iter().flat_map(|s| &s.metrics) {
                points::visit(metric, &mut |reading| {
                    self.take(&sender, &metric.name, reading);
                });
            }
        }
        Ok(())
    }

    fn take(&mut self, sender: &Sender, metric: &str, reading: &Reading<'_>) {
        let Some(row) = Row::new(reading) else { return };
        let life = reading.lifetime(row.at);
        let instance = self
            .instances
            .entry(sender.instance)
            .or_insert_with(|| Instance {
                sender: sender.clone(),
                life,
                streams: HashMap::new(),
            });
        instance.life = instance.life.union(life);
        let stream = instance.streams.entry(hash(&(metric, reading.stream())));
        let stream = stream.or_insert_with(|| Stream {
            key: SeriesKey {
                metric: metric.to_owned(),
                labels: sender.labels(reading.attributes, 1).into_iter().collect(),
            },
            kind: reading.kind,
            rows: Vec::new(),
        });
        stream.rows.push(row);
    }

    /// Returns the series. A restarted process continues the series of its predecessor.
    pub fn finish(self) -> Vec<Series> {
        let mut instances: Vec<_> = self.instances.into_values().collect();
        instances.sort_by_key(|instance| (instance.life.first, instance.sender.instance));
        let mut replicas = Replicas::default();
        let mut all = BTreeMap::new();
        for Instance {
            sender,
            life,
            streams,
        } in instances
        {
            let replica = replicas.number(&sender, life, 0);
            let host = sender.host.as_deref().or(sender.instance_name());
            let host = host.unwrap_or("host");
            for mut stream in streams.into_values() {
                if replica > 1 {
                    stream.key = stream.key.with("replica", replica.to_string());
                }
                stream.rows.sort_by_key(|row| row.at);
                stream.replay(&mut |at, sample| {
                    let series = all.entry((host.to_owned(), sample.series.clone()));
                    let series = series.or_insert_with(|| Series {
                        host: host.to_owned(),
                        sample: Sample {
                            service: sender.service().cloned(),
                            ..sample.clone()
                        },
                        rows: Vec::new(),
                    });
                    // This drops duplicates, and a successor's points during a handover.
                    if series.rows.last().is_none_or(|(last, _)| *last < at) {
                        series.rows.push((at, sample.value));
                    }
                });
            }
        }
        all.into_values().collect()
    }
}

impl Stream {
    /// Calls `take` with the samples that the rows yield.
    fn replay(&self, take: &mut dyn FnMut(Timestamp, &Sample)) {
        let kind = match self.kind {
            Kind::Gauge => SeriesKind::Gauge,
            Kind::Counter => SeriesKind::Counter,
            _ => return self.aggregate(take),
        };
        let mut sample = Sample::gauge(self.key.clone(), 0.0);
        sample.kind = kind;
        for row in &self.rows {
            sample.value = row.value;
            take(row.at, &sample);
        }
    }

    /// Derives rates and quantiles as a running node does.
    fn aggregate(&self, take: &mut dyn FnMut(Timestamp, &Sample)) {
        let labels: Vec<_> = self.key.labels.iter().map(|(k, v)| (&**k, &**v)).collect();
        let descriptor = Descriptor {
            metric: &self.key.metric,
            labels: &labels,
            service: None,
            kind: self.kind,
        };
        let mut store = Store::new(Limits::NONE);
        for row in &self.rows {
            let stream = store
                .find(&[])
                .map_or_else(|| store.insert(&[], &descriptor), Ok);
            if stream.and_then(|s| store.record(s, &row.point())).is_err() {
                continue;
            }
            for sample in store.flush(row.at).0 {
                if let Some(value) = sample.reading() {
                    take(
                        row.at,
                        &Sample::gauge(sample.series, value).harm(sample.harm),
                    );
                }
            }
        }
    }
}

impl Row {
    fn new(reading: &Reading<'_>) -> Option<Self> {
        let (value, histogram) = match reading.value.ok()? {
            Value::Number(value) => (value, None),
            Value::Histogram {
                count,
                sum,
                buckets,
            } => (count, Some((sum, buckets.to_vec()).into())),
            Value::Stale => return None,
        };
        Some(Self {
            at: reading.at?,
            start: reading.start,
            value,
            histogram,
        })
    }

    fn point(&self) -> Point<'_> {
        let value = match self.histogram.as_deref() {
            Some((sum, buckets)) => Value::Histogram {
                count: self.value,
                sum: *sum,
                buckets,
            },
            None => Value::Number(self.value),
        };
        Point {
            at: self.at,
            start: self.start,
            value,
        }
    }
}
