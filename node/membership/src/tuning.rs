//! Gossip timing, scaled by the cluster's size.

use crate::membership::MAX_PACKET_BYTES;
use crate::neighbors::MAX_NEIGHBORS;
use foca::{Config, PeriodicParams};
use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

/// Above this many members, an idle cluster exchanges its full state less often.
const MEMBERS_PER_EXCHANGE_PERIOD: f64 = 50.0;
/// Up to this many members, a node starts quickly enough to need no grace period.
const SMALL_CLUSTER: usize = 20;
/// The grace period after a start, in probe periods for each further member.
const GRACE_PER_MEMBER: f64 = 0.5;
const MAX_GRACE_PERIODS: f64 = 120.0;
/// Above this many members, a change of membership quickens gossip less. Nearly all of a join's cost
/// is packets, and in a large fleet some host is always joining.
const MEMBERS_AT_FULL_PACE: f64 = 100.0;
/// The shortest and the longest time in which updates gather for one packet, in milliseconds.
const GOSSIP_PERIOD_MS: (f64, f64) = (200.0, 500.0);

/// The timing parameters of gossip.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Tuning {
    /// The interval between probes.
    pub probe_period: Duration,
    /// The time from an acknowledged probe to the next one in an idle cluster.
    pub idle_probe_period: Duration,
    /// A cluster is idle after this long without a change of membership.
    pub idle_after: Duration,
    /// The timeout of a direct probe, after which indirect probes start.
    pub probe_rtt: Duration,
    /// The suspicion timeout in probe periods. It is multiplied by the decimal logarithm of the
    /// cluster's size, or by 1 if that is larger.
    pub suspicion: f64,
    /// How long a member that is down is remembered.
    pub forget_after: Duration,
    /// The interval between full state exchanges.
    pub exchange_period: Duration,
    /// The minimum interval between profile broadcasts.
    pub profile_period: Duration,
    /// The maximum number of tracked members.
    pub max_members: usize,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            probe_period: Duration::from_secs(1),
            idle_probe_period: Duration::from_secs(5),
            idle_after: Duration::from_secs(60),
            probe_rtt: Duration::from_millis(300),
            suspicion: 3.0,
            forget_after: Duration::from_secs(3600),
            exchange_period: Duration::from_secs(30),
            profile_period: Duration::from_secs(2),
            max_members: 10_000,
        }
    }
}

const fn at_least_one(n: usize) -> NonZeroUsize {
    match NonZeroUsize::new(n) {
        Some(n) => n,
        None => NonZeroUsize::MIN,
    }
}

fn magnitude(size: usize) -> f64 {
    (size.max(1) as f64).log10()
}

fn slowness(size: usize) -> f64 {
    (size as f64 / MEMBERS_AT_FULL_PACE).max(1.0)
}

impl Tuning {
    /// Returns the time from an acknowledged probe to the next one, unless the cluster is idle.
    pub(crate) fn busy_probe_period(&self, size: usize) -> Duration {
        self.probe_period
            .mul_f64(slowness(size))
            .min(self.idle_probe_period)
    }

    /// Returns how long a suspected member has to refute, in a cluster of `size` members.
    pub(crate) fn suspicion_timeout(&self, size: usize) -> Duration {
        self.probe_period
            .mul_f64(self.suspicion * magnitude(size).max(1.0))
    }

    /// Returns how long a member that has just come up is not suspected. It has to load the ledger
    /// and verify every other member, so it is at its slowest when it meets its neighbors.
    pub(crate) fn start_grace(&self, size: usize) -> Duration {
        let periods = size.saturating_sub(SMALL_CLUSTER) as f64 * GRACE_PER_MEMBER;
        self.probe_period.mul_f64(periods.min(MAX_GRACE_PERIODS))
    }

    /// Returns the interval between exchanges in an idle cluster. An exchange lists every member,
    /// so the interval grows with their number to keep the cost constant.
    pub(crate) fn idle_exchange_period(&self, size: usize) -> Duration {
        let factor = size as f64 / MEMBERS_PER_EXCHANGE_PERIOD;
        self.exchange_period.mul_f64(factor.max(1.0))
    }

    /// Returns foca's configuration for a cluster of `size` members.
    pub(crate) fn config(&self, size: usize) -> Config {
        let periodic = |ms, n| {
            Some(PeriodicParams {
                frequency: Duration::from_millis(ms),
                num_members: at_least_one(n),
            })
        };
        // An update needs O(log n) transmissions (SWIM section 4.1), but no more than 1 per neighbor.
        let transmissions = MAX_NEIGHBORS.min((4.0 * (magnitude(size) + 1.0)) as usize);
        let (shortest, longest) = GOSSIP_PERIOD_MS;
        Config {
            probe_period: self.probe_period,
            probe_rtt: self.probe_rtt,
            num_indirect_probes: at_least_one(3),
            max_transmissions: NonZeroU8::new(transmissions as u8).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: self.suspicion_timeout(size),
            remove_down_after: Some(self.forget_after),
            max_packet_size: at_least_one(MAX_PACKET_BYTES),
            notify_down_members: true,
            // The full state exchange finds unknown members, without contacting a new peer.
            periodic_announce: None,
            periodic_announce_to_down_members: periodic(30_000, 2),
            periodic_gossip: periodic(longest.min(shortest * slowness(size)) as u64, 3),
        }
    }
}
