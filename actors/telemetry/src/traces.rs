//! Aggregates spans into series per operation, a dependency graph and evidence for incidents.
//!
//! Every span is counted in its [`operation`]. The latest spans of each service are also kept, so
//! that [`graph`] can join parents and children that arrive separately, and [`blame`] can follow a
//! failed request to its cause.

mod blame;
mod graph;
mod operation;
mod service;
mod span;
#[cfg(test)]
mod tests;

pub(crate) use span::{Attributes, Span};

use crate::limits::Drops;
use crate::sensors::Found;
use hale_model::sender::Sender;
use hale_model::{Harm, Sample, SeriesKey, ServiceName, Timestamp, TraceEvidence};
use service::Service;
use std::collections::BTreeMap;

/// The path of the dependency graph in the snapshot.
const GRAPH: &str = "trace.graph";
/// The path of each local service's [`TraceEvidence`] in the snapshot.
pub(crate) const EVIDENCE: &str = "trace.evidence";

const MAX_SERVICES: usize = 256;
/// The number of recent spans that all services share equally.
const MAX_KEPT_SPANS: usize = 65_536;
const MAX_KEPT_SPANS_PER_SERVICE: usize = 8_192;

/// The state of all traced services.
#[derive(Debug)]
pub struct Traces {
    services: Vec<Service>,
    /// The index of the previous span's service. Spans arrive grouped by service.
    previous: usize,
    sender: Sender,
    flushed_at: Option<Timestamp>,
    budget: Budget,
}

/// The limit on series, and the count of everything that a limit has dropped.
#[derive(Debug)]
struct Budget {
    max_series: usize,
    series: usize,
    drops: Drops,
}

impl Budget {
    fn has_room(&self, series: usize) -> bool {
        self.series + series <= self.max_series
    }
}

/// A collection cycle that ends.
#[derive(Debug, Clone, Copy)]
struct Cycle {
    at: Timestamp,
    /// Its length. The first cycle has none.
    seconds: Option<f64>,
}

impl Cycle {
    /// Returns the sample of a counter that has risen by `increase`. Counters are never judged.
    fn counter(self, series: SeriesKey, total: f64, increase: f64) -> Sample {
        Sample {
            rate: self.seconds.map(|seconds| increase / seconds),
            ..Sample::counter(series, total).harm(Harm::Neither)
        }
    }
}

impl Traces {
    /// Creates an aggregator that reports at most `max_series` series.
    pub fn new(max_series: usize) -> Self {
        Self {
            services: vec![],
            previous: 0,
            sender: Sender::Trusted,
            flushed_at: None,
            budget: Budget {
                max_series,
                series: 0,
                drops: Drops::default(),
            },
        }
    }

    /// Sets the sender of the spans that follow.
    pub fn sent_by(&mut self, sender: Sender) -> &mut Self {
        self.sender = sender;
        self
    }

    /// Counts a span. Returns false if its IDs are invalid or there is no room for its service.
    pub fn record(&mut self, span: &Span<'_>, received_at: Timestamp) -> bool {
        let Some(ids) = span.ids() else {
            self.budget.drops.add("span_invalid", 1);
            return false;
        };
        let Some(index) = self.service_of(span) else {
            self.budget.drops.add("span_services", 1);
            return false;
        };
        self.previous = index;
        let capacity = self.spans_per_service();
        let service = &mut self.services[index];
        service.contributions.record(self.sender, received_at);
        service.record(span, ids, received_at, &mut self.budget);
        service.trim(capacity, received_at, &mut self.budget);
        true
    }

    /// Ends a collection cycle, and appends its samples, events, graph and drops to `found`.
    pub fn flush(&mut self, at: Timestamp, found: &mut Found) {
        graph::join(&mut self.services, &mut self.budget);
        let capacity = self.spans_per_service();
        let previous = self
            .flushed_at
            .replace(at)
            .filter(|previous| *previous < at);
        let cycle = Cycle {
            at,
            seconds: previous.map(|previous| at.since(previous).as_secs_f64()),
        };
        for service in &mut self.services {
            service.trim(capacity, at, &mut self.budget);
            service.flush(cycle, &mut self.budget, found);
        }
        self.services.retain(|service| !service.is_idle());
        self.budget.series = self.services.iter().map(Service::series).sum();
        if !self.services.is_empty() {
            let edges = self.services.iter().flat_map(graph::describe);
            found.extra.push((GRAPH, edges.collect()));
        }
        found.drops.merge(&std::mem::take(&mut self.budget.drops));
    }

    /// Returns the current evidence for each service of this host that has recent spans. It is
    /// empty for a service whose requests are normal.
    pub fn evidence(&mut self) -> BTreeMap<ServiceName, TraceEvidence> {
        graph::join(&mut self.services, &mut self.budget);
        blame::all(&self.services)
    }

    fn spans_per_service(&self) -> usize {
        (MAX_KEPT_SPANS / self.services.len().max(1)).min(MAX_KEPT_SPANS_PER_SERVICE)
    }

    fn service_of(&mut self, span: &Span<'_>) -> Option<usize> {
        let (name, host) = (span.service_name(), span.host.map(span::shortened));
        let is_match =
            |service: &Service| *service.name == *name && service.host.as_deref() == host;
        if self.services.get(self.previous).is_some_and(is_match) {
            return Some(self.previous);
        }
        if let Some(index) = self.services.iter().position(is_match) {
            return Some(index);
        }
        let service = Service::new(&name, host);
        if self.services.len() >= MAX_SERVICES || !self.budget.has_room(service.series()) {
            return None;
        }
        self.budget.series += service.series();
        self.services.push(service);
        Some(self.services.len() - 1)
    }
}
