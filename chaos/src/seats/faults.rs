//! The fault schedule, which is generated from the seed before the simulation starts.

use super::Scenario;
use super::event::What;
use super::world::{STEP_MS, World};

/// A kind of fault. Its `Debug` form appears in the event log.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    /// The node crashes.
    Dies { n: usize },
    /// The node is unreachable.
    CutOff { n: usize, for_ms: u64 },
    /// Gossip wrongly reports the node as down.
    Slandered { n: usize, for_ms: u64 },
    /// The node's log does not catch up.
    Lags { n: usize, for_ms: u64 },
    /// The node's disk is full.
    Unfit { n: usize, for_ms: u64 },
    /// An operator removes the node.
    Removed { n: usize },
    /// The node restarts.
    Back { n: usize },
    /// The node stops cleanly.
    Stops { n: usize },
    /// The node never starts again.
    Terminated { n: usize },
}

/// The number of crashes of a flapping node, and the length of each up and down period.
const FLAPS: u64 = 6;
const FLAP_MS: u64 = 7_000;

impl World {
    /// Returns each fault with its time.
    pub(super) fn plan_faults(&mut self, scenario: &Scenario) -> Vec<(u64, Kind)> {
        let mut all = vec![];
        for _ in 0..scenario.faults {
            let at_ms = STEP_MS * self.rng.within(1, scenario.duration_ms / STEP_MS + 1);
            let n = self.rng.within(0, self.nodes.len() as u64) as usize;
            let for_ms = STEP_MS * self.rng.within(2, 120);
            let mut add = |after_ms: u64, kind| all.push((at_ms + after_ms, kind));
            match self.rng.within(0, 10) {
                0..=2 => {
                    let back_ms = self.rng.chance(800).then_some(for_ms);
                    add(0, Kind::Dies { n });
                    if let Some(after_ms) = back_ms {
                        add(after_ms, Kind::Back { n });
                    }
                }
                // The node crashes and restarts repeatedly.
                3 => {
                    for flap in 0..FLAPS {
                        add(2 * flap * FLAP_MS, Kind::Dies { n });
                        add((2 * flap + 1) * FLAP_MS, Kind::Back { n });
                    }
                }
                // All nodes in its zone crash and restart.
                4 => {
                    let zone = self.nodes[n].zone;
                    for n in (0..self.nodes.len()).filter(|n| self.nodes[*n].zone == zone) {
                        add(0, Kind::Dies { n });
                        add(for_ms, Kind::Back { n });
                    }
                }
                5 => add(0, Kind::CutOff { n, for_ms }),
                6 => add(0, Kind::Slandered { n, for_ms }),
                7 => add(0, Kind::Lags { n, for_ms }),
                8 => add(0, Kind::Unfit { n, for_ms }),
                _ => add(0, Kind::Removed { n }),
            }
        }
        all
    }

    pub(super) fn inject(&mut self, kind: Kind) {
        let now_ms = self.now_ms;
        let (Kind::Dies { n }
        | Kind::CutOff { n, .. }
        | Kind::Slandered { n, .. }
        | Kind::Lags { n, .. }
        | Kind::Unfit { n, .. }
        | Kind::Removed { n }
        | Kind::Stops { n }
        | Kind::Terminated { n }
        | Kind::Back { n }) = kind;
        if self.nodes[n].arrives_ms > now_ms {
            return;
        }
        self.emit(What::Fault {
            fault: format!("{kind:?}"),
        });
        let node = &mut self.nodes[n];
        match kind {
            Kind::Dies { .. } => node.is_up = false,
            Kind::Back { .. } => self.start(n),
            Kind::Stops { .. } => self.stop(n),
            Kind::Terminated { .. } => node.lifecycle.is_terminated = true,
            Kind::CutOff { for_ms, .. } => node.cut_until_ms = now_ms + for_ms,
            Kind::Slandered { for_ms, .. } => node.false_down_until_ms = now_ms + for_ms,
            Kind::Lags { for_ms, .. } => node.lags_until_ms = now_ms + for_ms,
            Kind::Unfit { for_ms, .. } => node.unfit_until_ms = now_ms + for_ms,
            Kind::Removed { .. } => self.remove(n),
        }
    }

    /// Ends the faults. Some nodes stay down, but enough voters restart to form a quorum.
    pub(super) fn end_faults(&mut self) {
        for n in 0..self.nodes.len() {
            let node = &mut self.nodes[n];
            node.cut_until_ms = node.cut_until_ms.min(self.now_ms);
            node.false_down_until_ms = node.false_down_until_ms.min(self.now_ms);
            node.lags_until_ms = 0;
            node.unfit_until_ms = 0;
            node.lifecycle.stop = None;
            node.is_up &= !node.lifecycle.is_terminated;
            if self.rng.chance(500) {
                self.start(n);
            }
        }
        self.restore_quorum();
    }

    /// Starts nodes until there is a quorum. Terminated hosts are the last resort, and stand for the
    /// recovery that an operator would need.
    fn restore_quorum(&mut self) {
        let mut order = Vec::from_iter(0..self.nodes.len());
        order.sort_by_key(|n| self.nodes[*n].lifecycle.is_terminated);
        for n in order {
            let is_lost = !self.raft.can_commit(self, None);
            let is_needed = !self.nodes[n].lifecycle.is_terminated || self.raft.votes(self, n);
            if is_lost && is_needed && self.nodes[n].arrives_ms <= self.now_ms {
                self.nodes[n].lifecycle.is_terminated = false;
                self.start(n);
            }
        }
    }
}
