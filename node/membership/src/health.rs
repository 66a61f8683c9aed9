//! Estimates how slow this node and its network are. A slow node cannot tell a late response from a
//! missing one, so it waits longer before it suspects others (Lifeguard: Dadgar, Phillips, Currey
//! 2018, "local health aware probe").
//!
//! A single slow peer gets more time itself, but does not delay the detection of other failures.

use crate::neighbors::MAX_NEIGHBORS;
use hale_model::NodeId;
use std::collections::VecDeque;
use std::time::Duration;

/// The largest factor by which timeouts are lengthened, as in Lifeguard.
const MAX_FACTOR: u32 = 8;
/// An estimate halves in this time without a further delay.
const HALF_LIFE: Duration = Duration::from_secs(10);
const MAX_PEERS: usize = 2 * MAX_NEIGHBORS;

/// The longest recent delay.
#[derive(Debug, Clone, Copy, Default)]
struct Peak {
    delay: Duration,
    at: Duration,
}

impl Peak {
    fn get(&self, now: Duration) -> Duration {
        let halvings = now.saturating_sub(self.at).div_duration_f64(HALF_LIFE);
        self.delay.mul_f64(0.5_f64.powf(halvings))
    }

    fn raise(&mut self, at: Duration, delay: Duration) {
        if delay > self.get(at) {
            *self = Self { delay, at };
        }
    }
}

/// The recent delays of this node and of the peers that it has probed.
#[derive(Debug)]
pub(crate) struct Health {
    /// The delay that adds 1 to the factor.
    unit: Duration,
    own: Peak,
    /// The most recently observed peer is last.
    peers: VecDeque<(NodeId, Peak)>,
}

impl Health {
    pub(crate) fn new(unit: Duration) -> Self {
        Self {
            unit: unit.max(Duration::from_nanos(1)),
            own: Peak::default(),
            peers: VecDeque::new(),
        }
    }

    fn capped(&self, delay: Duration) -> Duration {
        delay.min(self.unit * (MAX_FACTOR - 1))
    }

    /// Records how late a timer fired.
    pub(crate) fn observe_timer(&mut self, now: Duration, delay: Duration) {
        self.own.raise(now, self.capped(delay));
    }

    /// Records how long an acknowledgement took.
    pub(crate) fn observe_peer(&mut self, now: Duration, node: NodeId, delay: Duration) {
        let known = self.peers.iter().position(|(peer, _)| *peer == node);
        let known = known.and_then(|at| self.peers.remove(at));
        let mut peak = known.map(|(_, peak)| peak).unwrap_or_default();
        peak.raise(now, self.capped(delay));
        if self.peers.len() >= MAX_PEERS {
            self.peers.pop_front();
        }
        self.peers.push_back((node, peak));
    }

    /// Records a sign of a delay that cannot be measured, such as a peer's suspicion of this node.
    pub(crate) fn penalize(&mut self, now: Duration) {
        self.observe_timer(now, self.own.get(now) + self.unit);
    }

    /// Returns the factor for timeouts, from 1 to [`MAX_FACTOR`], optionally for one peer.
    pub(crate) fn factor(&self, now: Duration, of: Option<&NodeId>) -> f64 {
        let (mut highest, mut delay) = (Duration::ZERO, self.own.get(now));
        for (node, peak) in &self.peers {
            let seen = peak.get(now);
            let is_target = of == Some(node);
            // Of the other peers, the second slowest counts.
            delay = delay.max(if is_target { seen } else { seen.min(highest) });
            highest = highest.max(seen);
        }
        1.0 + delay.div_duration_f64(self.unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    /// Returns the factor in tenths.
    fn factor(health: &Health, at: u64, of: Option<&NodeId>) -> u32 {
        (health.factor(ms(at), of) * 10.0).round() as u32
    }

    #[test]
    fn the_factor_follows_the_longest_delay_up_to_a_limit_and_decays() {
        let mut health = Health::new(ms(300));
        assert_eq!(factor(&health, 0, None), 10);
        health.observe_timer(ms(0), ms(600));
        health.observe_timer(ms(0), ms(5));
        assert_eq!(factor(&health, 0, None), 30);
        assert_eq!(factor(&health, 10_000, None), 20);
        health.penalize(ms(10_000));
        assert_eq!(factor(&health, 10_000, None), 30);
        health.observe_timer(ms(10_000), ms(3_600_000));
        assert_eq!(factor(&health, 10_000, None), 80);
        assert_eq!(factor(&health, 100_000, None), 10);
    }

    #[test]
    fn one_slow_peer_affects_only_itself_and_two_affect_all() {
        let [a, b, c] = [1, 2, 3].map(|n| NodeId::from_bytes([n; 32]));
        let mut health = Health::new(ms(300));
        let factors = |health: &Health| [a, b, c].map(|node| factor(health, 0, Some(&node)));
        health.observe_peer(ms(0), a, ms(900));
        health.observe_peer(ms(0), b, ms(0));
        assert_eq!(factors(&health), [40, 10, 10]);
        health.observe_peer(ms(0), b, ms(300));
        assert_eq!(factors(&health), [40, 20, 20]);
    }
}
