//! Measures what a Raft request costs, and stretches the timeouts by it.
//!
//! A request takes one round trip and one sync of a log. The configured timeouts suit a LAN with
//! fast disks, where that is negligible, so failover is slower only where it has to be.

use crate::config::Timeouts;
use crate::context::Context;
use hale_model::NodeId;
use std::time::Duration;

/// The longest round trip, and the longest sync, to which the timeouts adapt.
pub const MAX_LATENCY: Duration = Duration::from_secs(1);

/// What slows this node's Raft requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Latency {
    /// The most distant voter that this node is connected to, and the round trip to it.
    pub round_trip: Option<(NodeId, Duration)>,
    /// The usual duration of the recent syncs of this node's Raft log.
    pub sync: Duration,
}

impl Timeouts {
    /// Returns the timeouts for requests with this latency.
    pub(crate) fn stretched(self, latency: Latency) -> Self {
        let round_trip = latency.round_trip.map_or(Duration::ZERO, |(_, time)| time);
        let request = round_trip.min(MAX_LATENCY) + latency.sync.min(MAX_LATENCY);
        // A lost packet or a new connection doubles the time of a request.
        let slow_request = request * 2;
        Self {
            request: self.request + slow_request,
            election_max: self.election_max + slow_request,
            spread: self.spread + slow_request,
            // A forwarded write may wait for the append before its own.
            forward: self.forward + slow_request * 2,
            ..self
        }
    }
}

impl Context {
    pub(crate) fn latency(&self) -> Latency {
        let transport = &self.client.transport;
        let voters = self.other_voters();
        let round_trips = voters.filter_map(|p| Some((p.node, transport.round_trip(&p.node)?)));
        Latency {
            round_trip: round_trips.max_by_key(|(_, time)| *time),
            sync: (self.running()).map_or(Duration::ZERO, |r| r.log.syncs().usual_duration()),
        }
    }

    /// Returns the timeouts for the current latency.
    pub(crate) fn timeouts(&self) -> Timeouts {
        self.config.timeouts.stretched(self.latency())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Keypair;

    fn lease(round_trip_ms: u64, sync_ms: u64) -> u128 {
        let node = Keypair::from_seed(&[1; 32]).node_id();
        let latency = Latency {
            round_trip: Some((node, Duration::from_millis(round_trip_ms))),
            sync: Duration::from_millis(sync_ms),
        };
        let timeouts = Timeouts::default().stretched(latency);
        timeouts.election_max.as_millis()
    }

    #[test]
    fn the_lease_follows_the_network_and_the_disk_up_to_a_limit() {
        assert_eq!(lease(1, 1), 404);
        assert_eq!(lease(300, 0), 1000);
        assert_eq!(lease(0, 300), 1000);
        assert_eq!(lease(60_000, 0), lease(1000, 0));
    }
}
