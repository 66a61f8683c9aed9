//! The fuzz target for the API server's responses.

use super::nodes::{MAX_HOST_NAMES, Nodes};
use super::objects::{Change, Page};
use super::workloads::{Kind, Workloads};
use super::{events, labels};
use crate::sensors::reader::MAX_MESSAGE_BYTES;
use hale_hostile::Parser;
use hale_model::Timestamp;
use hale_model::signal::{Signal, SignalState};
use std::collections::BTreeSet;

pub(crate) const PARSER: Parser = Parser {
    name: "kubernetes",
    seeds: || {
        let lines = include_str!("fixtures/events.jsonl").lines();
        let others = [
            include_str!("fixtures/nodes.json"),
            include_str!("fixtures/expired.jsonl"),
        ];
        lines.chain(others).map(Vec::from).collect()
    },
    feed,
};

/// Signals stay within their limits, and each that fires resolves with its object.
fn feed(bytes: &[u8]) {
    let now = Timestamp::from_secs(1_800_000_000);
    let page = serde_json::from_slice::<Page>(bytes).map(|page| page.items);
    let mut objects = page.unwrap_or_default();
    if let Some(Change::Applied(object)) = Change::parse(&String::from_utf8_lossy(bytes)) {
        objects.push(Some(object));
    }
    let (mut nodes, mut signals) = (Nodes::default(), Vec::new());
    for object in objects.iter().flatten() {
        signals.extend(nodes.apply(object, now).unwrap_or_default());
        if let Some(node) = events::node(object, &nodes) {
            let labels = events::labels_of(object, node, labels::owner(object));
            signals.extend(events::signal(object, nodes.hosts(node), &labels, now));
        }
    }
    signals.extend(nodes.retain(&BTreeSet::new(), now));
    let has_hosts = |signal: &Signal| (1..=MAX_HOST_NAMES).contains(&signal.hosts.len());
    assert!(signals.iter().all(has_hosts));
    for kind in Kind::ALL {
        let mut workloads = Workloads::new(kind, &BTreeSet::new());
        for object in objects.iter().flatten() {
            signals.extend(workloads.apply(object, now).unwrap_or_default());
        }
        signals.extend(workloads.retain(|_| false, now));
    }
    let mut firing = BTreeSet::new();
    for signal in &signals {
        assert!(signal.message.len() <= MAX_MESSAGE_BYTES);
        assert!(!signal.message.contains(char::is_control));
        match signal.state {
            SignalState::Firing => drop(firing.insert(&signal.key)),
            SignalState::Resolved => assert!(firing.remove(&signal.key)),
            SignalState::Occurred(count) => assert!(count > 0),
        }
    }
    assert!(firing.is_empty(), "{firing:?}");
}
