//! The stored signals, series, leases and aliases, and their rows.

use hale_model::signal::{RelayedSample, Signal, SignalState, Upstream};
use hale_model::{Digest, HostName, NodeId, SeriesKey, SourceStatus, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// An alert that is not repeated for this long has ended. Alertmanager sends no resolution for a
/// silenced alert, and repeats a firing one every 4 h by default.
const ALERT_TTL: Duration = Duration::from_secs(25 * 3600);
/// A condition ends once no node has read its upstream for this long.
const UNREAD_TTL: Duration = Duration::from_secs(3600);

/// A signal and its destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routed {
    /// The latest state.
    pub signal: Signal,
    /// The member's host that it names, if any.
    pub host: Option<HostName>,
    /// When it last changed, or for an alert when it was last repeated.
    pub seen_at: Timestamp,
    /// The log index of its last change.
    pub revision: u64,
}

/// The lease to read an upstream, and what its holders have reported.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reader {
    /// The node that may store updates.
    pub holder: Option<NodeId>,
    /// Rises with every grant and renewal.
    pub generation: u64,
    /// The time of the last grant, renewal or update.
    pub active_at: Option<Timestamp>,
    /// Where the next holder resumes.
    pub cursor: Option<String>,
    /// The health of the upstream, as the holder sees it.
    pub status: Vec<SourceStatus>,
    /// The number of items that were dropped.
    pub dropped: u64,
}

/// The stored state of one upstream.
#[derive(Debug, Clone, Default)]
pub struct Feed {
    /// The lease.
    pub reader: Reader,
    /// The signals by key.
    pub signals: BTreeMap<String, Routed>,
    /// The latest value of each series, and the host that it names.
    pub samples: BTreeMap<SeriesKey, (Option<HostName>, RelayedSample)>,
}

impl Feed {
    /// Returns whether a condition holds, and its upstream has confirmed that recently enough.
    pub fn is_firing(&self, upstream: Upstream, routed: &Routed, now: Timestamp) -> bool {
        let is_current = match upstream {
            Upstream::Alertmanager => now.since(routed.seen_at) < ALERT_TTL,
            _ => (self.reader.active_at).is_some_and(|at| now.since(at) < UNREAD_TTL),
        };
        routed.signal.state == SignalState::Firing && is_current
    }
}

/// Returns the ID under which an undelivered signal is an incident.
pub fn signal_id(upstream: Upstream, key: &str) -> Digest {
    Digest::of_parts(&[upstream.as_str().as_bytes(), key.as_bytes()])
}

#[derive(Debug, Clone, Default)]
pub(in crate::ledger) struct Signals {
    pub(super) feeds: BTreeMap<Upstream, Feed>,
    pub(super) aliases: BTreeMap<NodeId, Vec<String>>,
}

/// The name of a row. Variants are append-only.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SignalRow {
    /// A node's aliases.
    Aliases(NodeId),
    /// An upstream's lease.
    Reader(Upstream),
    /// A signal, by its key.
    Signal(Upstream, String),
    /// The latest value of a series.
    Sample(Upstream, SeriesKey),
}

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::ledger) enum SignalContent {
    Aliases(NodeId, Vec<String>),
    Reader(Upstream, Reader),
    Signal(Upstream, Routed),
    Sample(Upstream, Option<HostName>, RelayedSample),
}

impl Signals {
    pub(super) fn feed_mut(&mut self, upstream: Upstream) -> &mut Feed {
        self.feeds.entry(upstream).or_default()
    }

    pub(in crate::ledger) fn rows(&self) -> impl Iterator<Item = SignalRow> {
        let mut rows: Vec<_> = self
            .aliases
            .keys()
            .map(|n| SignalRow::Aliases(*n))
            .collect();
        for (&upstream, feed) in &self.feeds {
            rows.push(SignalRow::Reader(upstream));
            let (signals, samples) = (feed.signals.keys(), feed.samples.keys());
            rows.extend(signals.map(|key| SignalRow::Signal(upstream, key.clone())));
            rows.extend(samples.map(|key| SignalRow::Sample(upstream, key.clone())));
        }
        rows.into_iter()
    }

    pub(in crate::ledger) fn content(&self, row: &SignalRow) -> Option<SignalContent> {
        Some(match row {
            SignalRow::Aliases(n) => SignalContent::Aliases(*n, self.aliases.get(n)?.clone()),
            SignalRow::Reader(u) => SignalContent::Reader(*u, self.feeds.get(u)?.reader.clone()),
            SignalRow::Signal(u, key) => {
                SignalContent::Signal(*u, self.feeds.get(u)?.signals.get(key)?.clone())
            }
            SignalRow::Sample(u, key) => {
                let (host, sample) = self.feeds.get(u)?.samples.get(key)?.clone();
                SignalContent::Sample(*u, host, sample)
            }
        })
    }

    pub(in crate::ledger) fn unload(&mut self, row: SignalRow) {
        match row {
            SignalRow::Aliases(node) => _ = self.aliases.remove(&node),
            SignalRow::Reader(upstream) => _ = self.feeds.remove(&upstream),
            SignalRow::Signal(upstream, key) => {
                _ = self
                    .feeds
                    .get_mut(&upstream)
                    .and_then(|feed| feed.signals.remove(&key));
            }
            SignalRow::Sample(upstream, key) => {
                _ = self
                    .feeds
                    .get_mut(&upstream)
                    .and_then(|feed| feed.samples.remove(&key));
            }
        }
    }

    pub(in crate::ledger) fn load(&mut self, content: SignalContent) {
        match content {
            SignalContent::Aliases(node, names) => {
                self.aliases.insert(node, names);
            }
            SignalContent::Reader(upstream, reader) => self.feed_mut(upstream).reader = reader,
            SignalContent::Signal(upstream, routed) => {
                let key = routed.signal.key.clone();
                self.feed_mut(upstream).signals.insert(key, routed);
            }
            SignalContent::Sample(upstream, host, sample) => {
                let key = sample.series.clone();
                self.feed_mut(upstream).samples.insert(key, (host, sample));
            }
        }
    }
}
