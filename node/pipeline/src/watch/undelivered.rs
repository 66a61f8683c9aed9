//! Outside signals on which no node can act: their host is no member, or its node is not running.

use super::policy::{Member, Undelivered};
use super::wording::CANNOT_ACT;
use crate::relay;
use hale_consensus::Ledger;
use hale_consensus::ledger::signals::{Routed, signal_id};
use hale_model::signal::SignalState;
use hale_model::{Digest, Event, HostName, Level, Timestamp};
use std::time::Duration;

/// How long the incident about a single event stays open.
const EVENT_PERIOD: Duration = Duration::from_secs(900);

/// Returns the signals that would open an incident on their host.
pub(super) fn find(
    ledger: &Ledger,
    members: &[Member],
    windows: &[hale_model::ledger::Window],
    now: Timestamp,
) -> Vec<Undelivered> {
    let mut found = vec![];
    for (upstream, feed) in ledger.feeds() {
        let is_active = |routed: &&Routed| match routed.signal.state {
            SignalState::Occurred(_) => now.since(routed.seen_at) < EVENT_PERIOD,
            _ => feed.is_firing(upstream, routed, now),
        };
        let errors = (feed.signals.values()).filter(|r| r.signal.level >= Level::Error);
        for Routed { signal, host, .. } in errors.filter(is_active) {
            let is_running =
                |host: &HostName| members.iter().any(|m| m.host == *host && m.is_alive);
            let why = match (host, signal.hosts.first()) {
                (Some(host), _) if is_running(host) => continue,
                (Some(host), _) if windows.iter().any(|w| w.covers(host, None)) => continue,
                (Some(host), _) => {
                    format!("The node on {host} is not running. Next: `hale members`")
                }
                (None, Some(name)) => format!(
                    "No single member is named {name}. Next: install Hale there, or add the name \
                     to a member's `[node] aliases`"
                ),
                (None, None) => "It names no host".to_owned(),
            };
            let (message, source) = (signal.message.trim_end_matches('.'), upstream.as_str());
            found.push(Undelivered {
                id: signal_id(upstream, &signal.key),
                host: host
                    .clone()
                    .or_else(|| HostName::new(signal.hosts.first()?).ok()),
                is_for_member: host.is_some(),
                is_critical: signal.level >= Level::Critical,
                detail: format!("{message}{CANNOT_ACT}this report from {source}. {why}"),
            });
        }
    }
    found
}

/// Returns the signal with this ID as an event, unless the ledger has evicted it.
pub(super) fn event(ledger: &Ledger, id: &Digest, at: Timestamp) -> Option<Event> {
    ledger.feeds().find_map(|(upstream, feed)| {
        let mut signals = feed.signals.values().map(|routed| &routed.signal);
        let signal = signals.find(|signal| signal_id(upstream, &signal.key) == *id)?;
        Some(relay::event(upstream, signal, at))
    })
}
