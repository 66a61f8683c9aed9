//! Feeds the data points of export requests into a series store.

use super::messages::{MetricsRequest, ResourceMetrics};
use super::points::{self, Reading};
use super::replicas::{Lifetime, Replicas};
use super::resource::{Provenance, Sender, hash};
use super::response::Rejected;
use crate::limits::Drops;
use crate::metrics::{Descriptor, Kind, Limits, Point, Refusal, Store, Stream, Value};
use hale_model::{Sample, Timestamp, redact};

/// The longest metric name that an error message quotes, in bytes.
const MAX_QUOTED_BYTES: usize = 100;

/// The metrics of all senders.
#[derive(Debug)]
pub struct Metrics {
    store: Store,
    replicas: Replicas,
    drops: Drops,
}

/// The sender and the metric of a point.
struct Source<'a> {
    sender: &'a Sender,
    replica: usize,
    /// The instance whose series the sender continues.
    predecessor: Option<u64>,
    metric: &'a str,
    /// A hash of the replica, the instrumentation scope and the metric.
    id: u64,
}

impl Metrics {
    /// Returns an empty set of series.
    pub fn new(limits: Limits) -> Self {
        Self {
            store: Store::new(limits),
            replicas: Replicas::default(),
            drops: Drops::default(),
        }
    }

    /// Sets the sender of the requests that follow.
    pub fn sent_by(&mut self, sender: hale_model::sender::Sender) -> &mut Self {
        self.store.sent_by(sender);
        self
    }

    /// Records a request that arrives at `now`.
    pub fn record(
        &mut self,
        request: &MetricsRequest,
        from: Provenance<'_>,
        now: Timestamp,
    ) -> Rejected {
        let mut rejected = Rejected::default();
        for resource in &request.resource_metrics {
            let all = resource.scope_metrics.iter().flat_map(|s| &s.metrics);
            for metric in all.filter(|metric| points::count(metric).is_none()) {
                self.drops.add("unsupported_type", 1);
                rejected
                    .add(&|| format!("metric {:?}: the type is unknown", quotable(&metric.name)));
            }
            let Some(life) = lifetime(resource, now) else {
                continue;
            };
            let sender = Sender::new(resource.resource.as_ref(), from);
            let replica = self.replicas.number(&sender, life, now.as_millis());
            let predecessor = self.replicas.predecessor(&sender, replica);
            for scope in &resource.scope_metrics {
                let scope_id = hash(&scope.scope.as_ref().map(|scope| &scope.name));
                for metric in &scope.metrics {
                    let source = Source {
                        sender: &sender,
                        replica,
                        predecessor,
                        metric: &metric.name,
                        id: hash(&(replica, scope_id, &metric.name)),
                    };
                    points::visit(metric, &mut |reading| {
                        self.take(&source, reading, now, &mut rejected);
                    });
                }
            }
        }
        rejected
    }

    fn take(
        &mut self,
        from: &Source<'_>,
        reading: &Reading<'_>,
        now: Timestamp,
        to: &mut Rejected,
    ) {
        let mut reject = |cause: &dyn std::fmt::Display| {
            // A summary's point is counted once, not again for each quantile.
            if !matches!(reading.kind, Kind::Quantile(_)) {
                to.add(&|| format!("metric {:?}: {cause}", quotable(from.metric)));
            }
        };
        let point = match reading.point(now) {
            Ok(point) => point,
            Err(cause) => {
                self.drops.add("malformed", 1);
                return reject(&cause);
            }
        };
        let stream = self.stream(from, reading, point.at);
        if let Err(refusal) = stream.and_then(|stream| self.store.record(stream, &point)) {
            reject(&refusal);
        }
    }

    fn stream(
        &mut self,
        from: &Source<'_>,
        reading: &Reading<'_>,
        at: Timestamp,
    ) -> Result<Stream, Refusal> {
        let id_of = |instance| [instance, from.id, reading.stream()].map(u64::to_le_bytes);
        let id = id_of(from.sender.instance);
        if let Some(stream) = self.store.find(id.as_flattened()) {
            return Ok(stream);
        }
        // The store would otherwise add the predecessor's last rate for another interval.
        let previous = from.predecessor.map(id_of);
        if let Some(stream) = previous.and_then(|id| self.store.find(id.as_flattened())) {
            let end = Point {
                at,
                start: None,
                value: Value::Stale,
            };
            self.store.record(stream, &end)?;
        }
        let labels = from.sender.labels(reading.attributes, from.replica);
        let labels: Vec<_> = labels.iter().map(|(k, v)| (&**k, &**v)).collect();
        let descriptor = Descriptor {
            metric: from.metric,
            labels: &labels,
            service: from.sender.local_service(),
            kind: reading.kind,
        };
        self.store.insert(id.as_flattened(), &descriptor)
    }

    /// Ends a collection cycle, and returns the series that have new points and the drops.
    pub fn flush(&mut self, now: Timestamp) -> (Vec<Sample>, Drops) {
        self.replicas.expire(now.as_millis());
        let (samples, mut drops) = self.store.flush(now);
        drops.merge(&std::mem::take(&mut self.drops));
        (samples, drops)
    }
}

/// Returns the time that the points of a resource cover, if it has any.
fn lifetime(resource: &ResourceMetrics, now: Timestamp) -> Option<Lifetime> {
    let mut all: Option<Lifetime> = None;
    for metric in resource.scope_metrics.iter().flat_map(|s| &s.metrics) {
        points::visit(metric, &mut |reading| {
            let life = reading.lifetime(now);
            all = Some(all.map_or(life, |all| all.union(life)));
        });
    }
    all
}

fn quotable(name: &str) -> String {
    let mut name = redact::text(name).into_owned();
    hale_model::template::truncate(&mut name, MAX_QUOTED_BYTES);
    name
}
