//! Derives the leader's load per second from the measured costs.

use super::Asked;
use super::costs::{LedgerCosts, StateCosts};
use super::disk::Disk;
use super::gossip::{Gossip, Sent};
use super::quic::Quic;
use hale_consensus::Timeouts;
use hale_consensus::voters::planner::Policy;
use serde::Serialize;
use std::time::Duration;

/// The long-poll timeout of a node outside the Raft group, as in `hale-consensus`.
const LONG_POLL_S: f64 = 5.0;
/// The approximate size of a heartbeat.
const HEARTBEAT_BYTES: f64 = 150.0;

/// The inputs that come from Hale's defaults or from the command line.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Assumed {
    /// Incidents per host and hour. Each causes a run.
    pub incidents_per_hour: f64,
    /// How long a run holds its lease.
    pub run_seconds: f64,
    /// The renewal interval, which is a third of the TTL.
    pub renew_seconds: f64,
    /// The number of voters and learners.
    pub group: usize,
    /// The rate of heartbeats to each other member of the Raft group.
    pub heartbeats_per_second: f64,
}

impl Assumed {
    pub(super) fn new(params: &Asked, lease: Duration) -> Self {
        let (policy, timeouts) = (Policy::default(), Timeouts::default());
        Self {
            incidents_per_hour: params.incidents_per_hour,
            run_seconds: params.run_seconds,
            renew_seconds: lease.as_secs_f64() / 3.0,
            group: policy.max_voters + policy.learners,
            heartbeats_per_second: 1.0 / timeouts.heartbeat.as_secs_f64(),
        }
    }
}

/// The leader's load. Rates are per second.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Leader {
    /// The cluster size.
    pub nodes: usize,
    /// Whether gossip and snapshots were measured at this size, as opposed to extrapolated.
    pub measured: bool,
    /// Runs started.
    pub runs: f64,
    /// Concurrent runs.
    pub open: f64,
    /// Commands: acquire, renew, close.
    pub commands: f64,
    /// The renewals among those commands.
    pub renewals: f64,
    /// Audit entries, each with a signature to verify.
    pub entries: f64,
    /// Heartbeats to the rest of the Raft group.
    pub heartbeats: f64,
    /// Requests served: forwarded commands, and polls from nodes outside the Raft group.
    pub requests: f64,
    /// The number of nodes outside the Raft group that replicate from the leader.
    pub followers: f64,
    /// Connections in constant use.
    pub connections: f64,
    /// Handshakes, which occur because gossip has more peers than the connection pool holds.
    pub handshakes: f64,
    /// Bytes sent for Raft, followers and gossip.
    pub bytes_out: f64,
    /// The part of `bytes_out` for followers.
    pub follow_bytes: f64,
    /// The part of `bytes_out` for gossip datagrams and exchanges.
    pub gossip_bytes: f64,
    /// Gossip packets sent and received.
    pub gossip_packets: f64,
    /// The size of a snapshot.
    pub state_bytes: f64,
    /// The size of the roster.
    pub roster_bytes: f64,
    /// The size of one direction of a gossip exchange.
    pub exchange_bytes: f64,
    /// CPU usage as a fraction of one core.
    pub core: f64,
    /// The part of `core` for applying commands.
    pub core_ledger: f64,
    /// The part of `core` for gossip and its handshakes.
    pub core_gossip: f64,
    /// The part of `core` for requests and replication.
    pub core_port: f64,
    /// The fraction of the disk's sync capacity, in the worst case of one sync per command.
    pub disk: f64,
}

/// The inputs of the load model.
pub(super) struct Measured<'a> {
    pub(super) assumed: &'a Assumed,
    pub(super) gossip: &'a [Gossip],
    pub(super) ledger: &'a LedgerCosts,
    pub(super) states: &'a [StateCosts],
    pub(super) disk: &'a Disk,
    pub(super) quic: &'a Quic,
}

/// Extrapolates logarithmically from the 2 largest measured sizes.
fn by_logarithm(points: &[(usize, f64)], nodes: usize) -> f64 {
    extrapolate(points, nodes, |n| (n.max(1) as f64).log10())
}

/// Extrapolates linearly from the 2 largest measured sizes.
fn by_size(points: &[(usize, f64)], nodes: usize) -> f64 {
    extrapolate(points, nodes, |n| n as f64)
}

fn extrapolate(points: &[(usize, f64)], nodes: usize, axis: impl Fn(usize) -> f64) -> f64 {
    if let Some((_, found)) = points.iter().find(|(n, _)| *n == nodes) {
        return *found;
    }
    match points {
        [.., (a, at_a), (b, at_b)] => {
            let slope = (at_b - at_a) / (axis(*b) - axis(*a));
            (at_b + slope * (axis(nodes) - axis(*b))).max(0.0)
        }
        [(_, only)] => *only,
        [] => 0.0,
    }
}

impl Measured<'_> {
    fn of_gossip(&self, field: impl Fn(&Gossip) -> f64) -> Vec<(usize, f64)> {
        self.gossip.iter().map(|g| (g.nodes, field(g))).collect()
    }

    fn of_state(&self, field: impl Fn(&StateCosts) -> f64) -> Vec<(usize, f64)> {
        self.states.iter().map(|s| (s.nodes, field(s))).collect()
    }

    /// Returns the size of a snapshot.
    pub(super) fn state_bytes(&self, nodes: usize) -> f64 {
        by_size(&self.of_state(|s| s.bytes), nodes)
    }

    /// Returns the size of one direction of an exchange.
    pub(super) fn exchange_bytes(&self, nodes: usize) -> f64 {
        let each = self
            .gossip
            .last()
            .map_or(0.0, |g| g.exchange_bytes as f64 / g.nodes as f64);
        each * nodes as f64
    }

    /// Returns the gossip traffic under packet loss, which any real network has.
    fn sent(&self, nodes: usize) -> Sent {
        let of =
            |field: fn(&Sent) -> f64| by_logarithm(&self.of_gossip(|g| field(&g.lossy)), nodes);
        Sent {
            packets: of(|s| s.packets),
            bytes: of(|s| s.bytes),
            exchanges: of(|s| s.exchanges),
        }
    }

    /// Returns the leader's load at a cluster size.
    pub(super) fn leader(&self, nodes: usize) -> Leader {
        let a = self.assumed;
        let group = a.group.min(nodes) as f64;
        let others = group - 1.0;
        let runs = nodes as f64 * a.incidents_per_hour / 3600.0;
        let open = runs * a.run_seconds;
        let renewals = runs * (a.run_seconds / a.renew_seconds).floor();
        let commands = 2.0 * runs + renewals;
        let (ledger, quic) = (self.ledger, self.quic);
        let command_bytes =
            runs * (ledger.acquire.bytes + ledger.close.bytes) + renewals * ledger.renew.bytes;

        let followers = (nodes as f64 - group) / group;
        // A follower polls again after each update or timeout.
        let polls = followers * commands.max(1.0 / LONG_POLL_S);
        let requests = commands + polls;
        let heartbeats = others * a.heartbeats_per_second;

        let sent = self.sent(nodes);
        let gossip_packets = 2.0 * sent.packets;
        // A packet to a neighbor needs a handshake only if the pool has no room for its connection.
        let connections = followers + 2.0 * others;
        let spare = (quic.max_connections as f64 - connections).max(0.0);
        let missed = (1.0 - spare / hale_membership::MAX_NEIGHBORS as f64).clamp(0.0, 1.0);
        let handshakes = gossip_packets * missed;
        let exchange_bytes = self.exchange_bytes(nodes);
        let gossip_bytes = sent.bytes + sent.exchanges * exchange_bytes;
        let follow_bytes = followers * command_bytes;
        let bytes_out =
            others * command_bytes + heartbeats * HEARTBEAT_BYTES + follow_bytes + gossip_bytes;

        let us = 1e-6;
        let acquire_us = ledger.acquire.apply_us + open * ledger.acquire_us_per_open;
        let core_ledger =
            us * (runs * (acquire_us + ledger.close.apply_us) + renewals * ledger.renew.apply_us);
        let machine = by_size(&self.of_gossip(Gossip::core_per_node), nodes);
        let core_gossip =
            machine + us * (gossip_packets * quic.datagram_us + handshakes * quic.handshake_us);
        let core_port = us * quic.question_us * (requests + heartbeats + others * commands);
        Leader {
            nodes,
            measured: self.gossip.iter().any(|g| g.nodes == nodes),
            runs,
            open,
            commands,
            renewals,
            entries: 2.0 * runs,
            heartbeats,
            requests,
            followers,
            connections,
            handshakes,
            bytes_out,
            follow_bytes,
            gossip_bytes,
            gossip_packets,
            state_bytes: self.state_bytes(nodes),
            roster_bytes: nodes as f64 * self.states.last().map_or(0.0, |s| s.bytes_per_node),
            exchange_bytes,
            core: core_ledger + core_gossip + core_port,
            core_ledger,
            core_gossip,
            core_port,
            disk: commands / self.disk.syncs_per_second,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmeasured_sizes_are_extrapolated_from_the_two_largest() {
        let points = [(10, 1.0), (100, 2.0), (1_000, 3.0)];
        assert_eq!(by_logarithm(&points, 100), 2.0);
        assert!((by_logarithm(&points, 10_000) - 4.0).abs() < 1e-9);
        assert!((by_size(&points, 1_900) - 4.0).abs() < 1e-9);
        assert_eq!(by_size(&points[..1], 5), 1.0);
    }
}
