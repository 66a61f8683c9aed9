//! Adds the signals and series that are meant for this host to its collection cycles.

use hale_consensus::Ledger;
use hale_consensus::ledger::signals::{Feed, signal_id};
use hale_model::signal::{Signal, SignalState, Upstream};
use hale_model::sync::lock;
use hale_model::{Batch, Event, EventKind, EventSource, NodeId, Sample, SeriesKey, Timestamp};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// An event that was stored longer ago is history, for instance to a node that has just started.
const MAX_EVENT_AGE: Duration = Duration::from_secs(120);
/// The same for a value, whose source can be many minutes late.
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(2 * 3600);

/// Remembers what was delivered, so that an event or a value is delivered once.
#[derive(Debug, Default)]
pub(crate) struct Inbox(Mutex<BTreeMap<Upstream, Delivered>>);

#[derive(Debug, Default)]
struct Delivered {
    /// The total count of each event.
    counts: BTreeMap<String, u32>,
    /// The time of each series' latest value.
    times: BTreeMap<SeriesKey, Timestamp>,
}

impl Inbox {
    pub(crate) fn deliver(&self, ledger: &Ledger, node: &NodeId, batch: &mut Batch) {
        let mut all = lock(&self.0);
        for (upstream, feed) in ledger.feeds() {
            let delivered = all.entry(upstream).or_default();
            delivered.events(upstream, feed, batch);
            delivered.samples(feed, feed.reader.holder == Some(*node), batch);
        }
    }
}

impl Delivered {
    fn events(&mut self, upstream: Upstream, feed: &Feed, batch: &mut Batch) {
        let before = std::mem::take(&mut self.counts);
        let own = feed.signals.values();
        for routed in own.filter(|routed| routed.host.as_ref() == Some(&batch.host)) {
            let signal = &routed.signal;
            let count = match signal.state {
                SignalState::Occurred(total) => {
                    self.counts.insert(signal.key.clone(), total);
                    match before.get(&signal.key) {
                        Some(delivered) => total.saturating_sub(*delivered),
                        None if batch.at.since(routed.seen_at) < MAX_EVENT_AGE => total,
                        None => 0,
                    }
                }
                _ => feed.is_firing(upstream, routed, batch.at).into(),
            };
            if count > 0 {
                batch.events.push(Event {
                    count: count.into(),
                    ..event(upstream, signal, batch.at)
                });
            }
        }
    }

    /// The reader keeps the series that name no member.
    fn samples(&mut self, feed: &Feed, is_reader: bool, batch: &mut Batch) {
        let before = std::mem::take(&mut self.times);
        for (series, (host, sample)) in &feed.samples {
            if !host.as_ref().map_or(is_reader, |host| *host == batch.host) {
                continue;
            }
            self.times.insert(series.clone(), sample.at);
            let is_new = match before.get(series) {
                Some(delivered) => *delivered < sample.at,
                None => batch.at.since(sample.at) < MAX_SAMPLE_AGE,
            };
            let value = f64::from_bits(sample.value_bits);
            if is_new && value.is_finite() {
                batch.samples.push(Sample {
                    // The service of another host must not be taken for this one's.
                    service: (sample.service.clone())
                        .filter(|_| host.is_some() || sample.hosts.is_empty()),
                    ..Sample::gauge(series.clone(), value).harm(sample.harm)
                });
            }
        }
    }
}

/// Converts a signal. Those of one name and no service share an origin, and thus an incident.
/// So do all that are about one Kubernetes workload.
pub(crate) fn event(upstream: Upstream, signal: &Signal, at: Timestamp) -> Event {
    let (text, labels) = match upstream {
        Upstream::Alertmanager | Upstream::Kubernetes => signal.text_and_labels(),
        Upstream::Aws => (signal.message.as_str(), None),
    };
    let is_firing = signal.state == SignalState::Firing;
    let mut event = Event {
        at,
        source: match (upstream, signal.state) {
            (Upstream::Alertmanager, _) => EventSource::Alert,
            (_, SignalState::Occurred(_)) => EventSource::Platform,
            _ => EventSource::Condition,
        },
        kind: match upstream {
            Upstream::Alertmanager => EventKind::Alert,
            Upstream::Kubernetes => EventKind::Kubernetes,
            Upstream::Aws => EventKind::Aws,
        },
        fields: Default::default(),
        service: signal.service.clone(),
        level: signal.level,
        template: signal.name.clone(),
        message: text.to_owned(),
        count: 1,
        origin: format!("{} {}", upstream.as_str(), signal.name),
    }
    .with("name", signal.name.as_str())
    .with(
        "id",
        is_firing.then(|| signal_id(upstream, &signal.key).short()),
    )
    .with("labels", labels)
    .with(
        "started_at_ms",
        (upstream == Upstream::Alertmanager).then(|| signal.at.as_millis()),
    );
    if let Some(workload) = event.workload() {
        event.origin = format!("kubernetes {workload}");
    }
    event
}
