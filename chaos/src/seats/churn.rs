//! Nodes that state voter preferences, stop cleanly, are terminated, expire and are replaced.

use super::event::What;
use super::faults::Kind;
use super::joining::Invitation;
use super::world::{Node, STEP_MS, World};
use hale_audit::removal;
use hale_model::Timestamp;
use hale_model::ledger::{Answer, Command, Participation, VoterPreference};

/// The longest time for which a stopping node waits for its replacement.
const STOP_TIMEOUT_MS: u64 = 20_000;
/// How long it waits without a leader, on a LAN and on a wide-area network: 8 election timeouts.
const LEADER_TIMEOUT_MS: [u64; 2] = [3_200, 8_000];
/// How long a member must be down before it loses its name.
const DEAD_DELAY_MS: u64 = 15_000;
/// The time over which the stops of a scale-in are spread.
const SCALE_IN_MS: u64 = 4_000;

/// A node's settings, and its progress towards its end.
#[derive(Debug, Default)]
pub(super) struct Lifecycle {
    participation: Participation,
    pub(super) stop: Option<Stop>,
    pub(super) is_terminated: bool,
    /// The leader that misses the node, and since when.
    absence: Option<(usize, u64)>,
}

/// A clean stop in progress.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stop {
    since_ms: u64,
    leader_seen_ms: u64,
    pub(super) is_announced: bool,
}

impl World {
    /// Draws the nodes' settings, adds successors, and returns the stops and terminations.
    pub(super) fn plan_churn(&mut self) -> Vec<(u64, Kind)> {
        let (mut all, end_ms) = (vec![], self.scenario.duration_ms);
        for n in 0..self.nodes.len() {
            let voter = match self.rng.within(0, 10) {
                0..=1 => Some(VoterPreference::Prefer),
                2..=3 => Some(VoterPreference::Never),
                4 => Some(VoterPreference::Allow),
                _ => None,
            };
            let expire_after_ms = Some(self.rng.within(10_000, 90_000));
            self.nodes[n].lifecycle.participation = Participation {
                voter,
                expire_after_ms: expire_after_ms.filter(|_| self.rng.chance(400)),
            };
            if n > 0 && self.rng.chance(300) {
                self.nodes[n].invitation = Invitation::lasting();
            }
            let at_ms = self
                .step_within(self.nodes[n].arrives_ms + STEP_MS, end_ms)
                .min(end_ms);
            let back_ms = self.step_within(at_ms + STOP_TIMEOUT_MS, at_ms + 60_000);
            let ends = match self.rng.within(0, 8) {
                0..=1 => {
                    all.extend([(at_ms, Kind::Stops { n }), (back_ms, Kind::Back { n })]);
                    continue;
                }
                2 => Some(Kind::Stops { n }),
                3..=4 => Some(Kind::Dies { n }),
                // A second host claims the name of one that still runs.
                5 => None,
                _ => continue,
            };
            if let Some(kind) = ends {
                all.extend([(at_ms, Kind::Terminated { n }), (at_ms, kind)]);
            }
            if self.rng.chance(750) {
                let arrives_ms = self.step_within(at_ms, at_ms + 40_000);
                self.add_successor(n, arrives_ms);
            }
        }
        all
    }

    fn step_within(&mut self, from_ms: u64, until_ms: u64) -> u64 {
        STEP_MS * self.rng.within(from_ms / STEP_MS, until_ms / STEP_MS)
    }

    fn add_successor(&mut self, n: usize, arrives_ms: u64) {
        let invitation = match self.rng.chance(800) {
            true => Invitation::lasting(),
            false => Invitation::draw(1, &mut self.rng),
        };
        let old = &self.nodes[n];
        let mut new = Node::new(self.nodes.len(), old.host.clone(), old.zone, invitation);
        new.arrives_ms = arrives_ms;
        new.lifecycle.participation = old.lifecycle.participation;
        self.nodes.push(new);
    }

    /// Returns clean stops, for good, of a majority of the voters or of all. A node that may vote
    /// remains.
    pub(super) fn plan_scale_in(&mut self) -> Vec<(u64, Kind)> {
        let mut voters = Vec::from_iter(self.raft.all_voters());
        let all = voters.len() as u64;
        let count = self.rng.within(all / 2 + 1, all + 1) as usize;
        while voters.len() > count {
            voters.swap_remove(self.rng.within(0, voters.len() as u64) as usize);
        }
        let stays = |n: usize| !voters.contains(&n) && self.can_take_seat(n);
        if !(0..self.nodes.len()).any(stays) {
            return vec![];
        }
        let from_ms = self.now_ms + STEP_MS;
        let stop = |n| {
            (
                self.step_within(from_ms, from_ms + SCALE_IN_MS),
                Kind::Stops { n },
            )
        };
        voters.into_iter().map(stop).collect()
    }

    fn can_take_seat(&self, n: usize) -> bool {
        let id = &self.nodes[n].id;
        self.alive_for(n).is_some()
            && self.ledger.is_enrolled(id)
            && !self.ledger.is_stopped(id)
            && self.ledger.participation(id).may_vote()
    }

    /// Begins a clean stop.
    pub(super) fn stop(&mut self, n: usize) {
        if self.nodes[n].is_up {
            self.nodes[n].lifecycle.stop = Some(Stop {
                since_ms: self.now_ms,
                leader_seen_ms: self.now_ms,
                is_announced: false,
            });
            self.emit(What::Stops { node: n });
        }
    }

    /// Returns whether a member has stopped or is dead, so that another may take its name.
    pub(super) fn is_name_free(&self, n: usize) -> bool {
        let node = &self.nodes[n];
        let is_dead = node.seen_until_ms.saturating_add(DEAD_DELAY_MS) <= self.now_ms;
        !self.is_reachable(n) && (is_dead || self.ledger.is_stopped(&node.id))
    }

    pub(super) fn step_churn(&mut self) {
        if !self.scenario.churn {
            return;
        }
        // Every node hears from a leader, even from one that exits in this step.
        let has_leader = self.raft.can_write(self);
        for n in 0..self.nodes.len() {
            let is_led = has_leader && self.nodes[n].is_member && self.is_responsive(n);
            if let Some(stop) = self.nodes[n].lifecycle.stop.as_mut().filter(|_| is_led) {
                stop.leader_seen_ms = self.now_ms;
            }
            let can_write = is_led && self.raft.can_write(self);
            match self.nodes[n].lifecycle.stop {
                Some(stop) => self.step_stop(n, stop, can_write),
                None if can_write => self.declare(n),
                None => {}
            }
            self.step_expiry(n);
        }
    }

    /// Records a running node's settings, and withdraws its last stop.
    fn declare(&mut self, n: usize) {
        let (node, participation) = (self.nodes[n].id, self.nodes[n].lifecycle.participation);
        if self.ledger.is_stopped(&node) {
            let is_stopped = false;
            self.write(Command::PlannedStop { node, is_stopped });
        }
        if self.ledger.participation(&node) == participation {
            return;
        }
        let command = Command::Participation {
            node,
            participation,
        };
        if let Answer::Done { .. } = self.write(command) {
            self.emit(What::Declared {
                node: n,
                voter: participation.voter,
                is_ephemeral: participation.is_ephemeral(),
            });
        }
    }

    /// Announces a stop, and exits once the quorum does not depend on stopping nodes.
    fn step_stop(&mut self, n: usize, mut stop: Stop, can_write: bool) {
        if can_write && !std::mem::replace(&mut stop.is_announced, true) {
            let (node, is_stopped) = (self.nodes[n].id, true);
            self.write(Command::PlannedStop { node, is_stopped });
        }
        let leader_timeout_ms = LEADER_TIMEOUT_MS[usize::from(self.scenario.wide_area)];
        let stays = |n: usize| !self.ledger.is_stopped(&self.nodes[n].id);
        let is_needed = self.raft.has(n)
            && !self.raft.has_quorum_among(self, stays)
            && (0..self.nodes.len()).any(|other| self.can_take_seat(other));
        let waits = self.nodes[n].is_up
            && (is_needed || !stop.is_announced)
            && self.now_ms < stop.since_ms + STOP_TIMEOUT_MS
            && self.now_ms <= stop.leader_seen_ms + leader_timeout_ms;
        self.nodes[n].is_up = waits;
        self.nodes[n].lifecycle.stop = waits.then_some(stop);
    }

    /// Proposes the expiry of a node that one leader has missed for long enough.
    fn step_expiry(&mut self, n: usize) {
        let (node, host) = (self.nodes[n].id, self.nodes[n].host.clone());
        let is_absent = self.alive_for(n).is_none() && !self.is_reachable(n);
        let watches = is_absent && self.ledger.is_enrolled(&node) && self.raft.can_write(self);
        let before = self.nodes[n].lifecycle.absence.take();
        let Some(leader) = self.raft.leader.filter(|_| watches) else {
            return;
        };
        let before = before.filter(|(by, _)| *by == leader);
        let since_ms = before.map_or(self.now_ms, |(_, since_ms)| since_ms);
        self.nodes[n].lifecycle.absence = Some((leader, since_ms));
        let limit_ms = self.ledger.participation(&node).expire_after_ms;
        if limit_ms.is_none_or(|ms| self.now_ms < since_ms + ms) || !self.raft.can_spare(self, n) {
            return;
        }
        let (at, by) = (Timestamp::from_millis(self.wall()), &self.nodes[leader].key);
        let entry = removal::sign(node, &host, "simulated", "it has expired", at, by);
        if let Answer::Done { entry: Some(_) } = self.write(Command::ExpireHost { node, entry }) {
            self.emit(What::Expired { node: n });
            self.nodes[n].is_member = false;
        }
    }
}
