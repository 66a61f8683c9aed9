//! Plans the next Raft membership change from the current group and the state of each node. The
//! planner is pure; the leader applies one change and then calls it again.
//!
//! A node is live only if gossip and Raft both say so, and failed only if both say so. While they
//! disagree, the node causes no change.

use hale_model::NodeId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Minimum uptime before a node is moved only to improve the zone balance.
const MIN_REBALANCE_UPTIME: Duration = Duration::from_secs(60);

/// The state of a registered node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The node's ID.
    pub node: NodeId,
    /// The failure domain, as configured by the operator.
    pub zone: String,
    /// How long gossip has reported it alive; `None` if it does not.
    pub alive_for: Option<Duration>,
    /// Time since its last Raft acknowledgement, or since this node became leader if that is more
    /// recent. `None` if it is not in the group.
    pub silent_for: Option<Duration>,
    /// Whether its log ends close to the leader's.
    pub caught_up: bool,
    /// Whether it has free disk space and a compatible version.
    pub fit: bool,
}

/// The current Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The voters; during joint consensus, the old configuration.
    pub voters: BTreeSet<NodeId>,
    /// The non-voting members.
    pub learners: BTreeSet<NodeId>,
    /// The leader, which runs the planner.
    pub leader: NodeId,
    /// Whether the group is in joint consensus (Raft §6).
    pub is_joint: bool,
    /// The new configuration, during joint consensus.
    pub joint_target: BTreeSet<NodeId>,
}

/// The desired shape of the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// 3 or 5.
    pub max_voters: usize,
    /// Spare learners to keep once all voter positions are filled.
    pub learners: usize,
    /// Minimum uptime before a node joins the group.
    pub stable_for: Duration,
    /// A member has failed once gossip reports it down and Raft has had no contact for this long.
    pub failed_after: Duration,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            max_voters: 5,
            learners: 2,
            stable_for: Duration::from_secs(5),
            failed_after: Duration::from_secs(10),
        }
    }
}

impl Policy {
    /// Returns the desired number of voters for `enrolled` registered nodes.
    pub fn target(&self, enrolled: usize) -> usize {
        match enrolled {
            0..=2 => 1,
            3..=4 => 3,
            _ if self.max_voters >= 5 => 5,
            _ => 3,
        }
    }
}

/// One membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Start replicating to a node outside the group.
    AddLearner(NodeId),
    /// Stop replicating to a learner.
    RemoveLearner(NodeId),
    /// Replace the voter set. Each node is currently a voter or a learner. An omitted voter may
    /// leave the group or become a learner; the next plan handles both.
    SetVoters(BTreeSet<NodeId>),
    /// Complete a joint consensus change that a previous leader started.
    FinishJoint(BTreeSet<NodeId>),
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = |nodes: &BTreeSet<NodeId>| {
            let names: Vec<_> = nodes.iter().map(NodeId::short).collect();
            names.join(", ")
        };
        match self {
            Self::AddLearner(node) => write!(f, "add learner {}", node.short()),
            Self::RemoveLearner(node) => write!(f, "remove learner {}", node.short()),
            Self::SetVoters(voters) => write!(f, "set voters to {}", names(voters)),
            Self::FinishJoint(voters) => {
                write!(
                    f,
                    "complete the interrupted change to voters {}",
                    names(voters)
                )
            }
        }
    }
}

/// Returns the next change, or `None` if none is needed or possible. `roster` lists every
/// registered node, including those that are down.
pub fn plan(group: &Group, roster: &[Candidate], policy: &Policy) -> Option<Change> {
    let nodes = roster.iter().map(|c| (c.node, c)).collect();
    let view = View {
        group,
        nodes,
        policy,
    };
    if group.is_joint {
        return view.finish_joint();
    }
    if !view.has_live_quorum(&group.voters) {
        return None;
    }
    view.shrink_to_target()
        .or_else(|| view.replace(|node| view.has_left(node) && node != group.leader))
        .or_else(|| view.replace(|node| view.has_failed(node)))
        .or_else(|| view.shrink_without_replacement())
        .or_else(|| view.grow())
        .or_else(|| view.add_zone())
        .or_else(|| view.remove_learner())
        .or_else(|| view.add_learner())
        .or_else(|| view.replace_removed_leader())
}

struct View<'a> {
    group: &'a Group,
    nodes: BTreeMap<NodeId, &'a Candidate>,
    policy: &'a Policy,
}

/// Node state.
impl View<'_> {
    fn is_alive_for(&self, node: NodeId, least: Duration) -> bool {
        let known = self.nodes.get(&node).and_then(|c| c.alive_for);
        known.is_some_and(|alive| alive >= least)
    }

    fn is_silent(&self, node: NodeId) -> Option<bool> {
        let silent = self.nodes.get(&node)?.silent_for?;
        Some(silent >= self.policy.failed_after)
    }

    fn is_fit(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|c| c.fit)
    }

    /// Returns whether the node was removed from the roster; every member then rejects it.
    fn has_left(&self, node: NodeId) -> bool {
        !self.nodes.contains_key(&node)
    }

    /// Returns whether the node can be expected to acknowledge the change.
    fn is_live(&self, node: NodeId) -> bool {
        let is_responsive = self.is_silent(node) == Some(false);
        node == self.group.leader || is_responsive && self.is_alive_for(node, Duration::ZERO)
    }

    /// Returns whether both gossip and Raft consider the node down.
    fn has_failed(&self, node: NodeId) -> bool {
        let is_dead = !self.is_alive_for(node, Duration::ZERO);
        node != self.group.leader && is_dead && self.is_silent(node) == Some(true)
    }

    fn is_member(&self, node: NodeId) -> bool {
        self.group.voters.contains(&node) || self.group.learners.contains(&node)
    }

    /// Returns whether a learner can be promoted now.
    fn is_ready(&self, node: NodeId) -> bool {
        let is_caught_up = self.nodes.get(&node).is_some_and(|c| c.caught_up);
        let is_stable = self.is_alive_for(node, self.policy.stable_for);
        is_caught_up && is_stable && self.is_fit(node) && self.is_live(node)
    }

    fn ready(&self) -> impl Iterator<Item = NodeId> {
        let learners = self.group.learners.difference(&self.group.voters);
        learners.copied().filter(|l| self.is_ready(*l))
    }

    /// Counts the nodes of `set` in the node's zone, including the node itself. A removed node has
    /// no zone.
    fn zone_count(&self, set: &BTreeSet<NodeId>, node: NodeId) -> usize {
        let zone = |n: &NodeId| self.nodes.get(n).map(|c| &c.zone);
        let mine = zone(&node);
        let same = |n: &&NodeId| mine.is_some() && zone(n) == mine;
        set.iter().filter(same).count()
    }

    /// Scores the zone spread. Larger is better: more zones, then fewer voters in the largest zone.
    fn spread(&self, set: &BTreeSet<NodeId>) -> (usize, Reverse<usize>) {
        let mut zones = BTreeMap::<&str, usize>::new();
        for node in set.iter().filter_map(|n| self.nodes.get(n)) {
            *zones.entry(&node.zone).or_default() += 1;
        }
        let fullest = zones.values().max().copied().unwrap_or(0);
        (zones.len(), Reverse(fullest))
    }
}

/// Voter changes.
impl View<'_> {
    fn target(&self) -> usize {
        self.policy.target(self.nodes.len())
    }

    fn has_live_quorum(&self, voters: &BTreeSet<NodeId>) -> bool {
        let live = voters.iter().filter(|v| self.is_live(**v)).count();
        live > voters.len() / 2
    }

    /// Builds every new voter set, rejecting an even size or a set without a live quorum.
    fn set_voters(&self, voters: BTreeSet<NodeId>) -> Option<Change> {
        let is_odd = voters.len() % 2 == 1;
        let is_safe = is_odd && self.has_live_quorum(&voters) && voters != self.group.voters;
        is_safe.then_some(Change::SetVoters(voters))
    }

    /// Completes a joint change. It blocks all other changes, and reverting it would also need the
    /// new configuration's quorum.
    fn finish_joint(&self) -> Option<Change> {
        let target = &self.group.joint_target;
        self.has_live_quorum(target)
            .then(|| Change::FinishJoint(target.clone()))
    }

    fn shrink_to_target(&self) -> Option<Change> {
        let is_over = self.group.voters.len() > self.target();
        is_over.then(|| self.shrink())?
    }

    /// Shrinks to the next lower odd size. Drops removed nodes first, then failed ones, then those
    /// not known to be live, then those in the largest zone. A registered leader stays.
    fn shrink(&self) -> Option<Change> {
        let mut voters = self.group.voters.clone();
        let odd = voters.len().checked_sub(1)?.saturating_sub(1) | 1;
        while voters.len() > odd {
            let rank = |node: &NodeId| {
                let node = *node;
                let leads = node == self.group.leader;
                let is_down = (self.has_failed(node), !self.is_live(node));
                let zone_count = self.zone_count(&voters, node);
                (self.has_left(node), !leads, is_down, zone_count, node)
            };
            let is_removable = |v: &NodeId| *v != self.group.leader || self.has_left(*v);
            let removed = voters
                .iter()
                .copied()
                .filter(is_removable)
                .max_by_key(rank)?;
            voters.remove(&removed);
        }
        self.set_voters(voters)
    }

    /// Swaps a voter matching `is_out` for a ready learner, choosing the pair with the best spread.
    fn replace(&self, is_out: impl Fn(NodeId) -> bool) -> Option<Change> {
        let voters = &self.group.voters;
        let out = voters.iter().copied().filter(|v| is_out(*v));
        let pairs = out.flat_map(|out| self.ready().map(move |r| (out, r)));
        let best = pairs.max_by_key(|pair| {
            let spread = self.spread(&self.swapped(*pair));
            (spread, Reverse(*pair))
        });
        self.set_voters(self.swapped(best?))
    }

    fn swapped(&self, (out, into): (NodeId, NodeId)) -> BTreeSet<NodeId> {
        let mut voters = self.group.voters.clone();
        voters.remove(&out);
        voters.insert(into);
        voters
    }

    /// Shrinks if a voter was removed or the count is even, and no replacement is expected.
    fn shrink_without_replacement(&self) -> Option<Change> {
        let voters = &self.group.voters;
        let has_left = |v: &NodeId| self.has_left(*v) && *v != self.group.leader;
        let needs_change = voters.len().is_multiple_of(2) || voters.iter().any(has_left);
        (needs_change && !self.expects_replacement()).then(|| self.shrink())?
    }

    /// Returns whether a non-voter will be ready soon: alive, fit and, if a learner, reachable by
    /// Raft.
    fn expects_replacement(&self) -> bool {
        let is_coming = |node: &NodeId| {
            let is_reached = self.is_silent(*node) != Some(true);
            let is_up = self.is_alive_for(*node, Duration::ZERO);
            !self.group.voters.contains(node) && is_up && is_reached && self.is_fit(*node)
        };
        self.nodes.keys().any(is_coming)
    }

    /// Grows to the next odd size once enough learners are ready, smallest zone first.
    fn grow(&self) -> Option<Change> {
        let mut voters = self.group.voters.clone();
        if voters.len() >= self.target() {
            return None;
        }
        let odd = (voters.len() + 1) | 1;
        while voters.len() < odd {
            let free = self.ready().filter(|r| !voters.contains(r));
            let next = free.min_by_key(|r| (self.zone_count(&voters, *r), *r))?;
            voters.insert(next);
        }
        self.set_voters(voters)
    }

    /// Promotes a learner from a zone without voters in place of a voter from a zone with several.
    fn add_zone(&self) -> Option<Change> {
        let voters = &self.group.voters;
        let is_settled = |node: &NodeId| self.is_alive_for(*node, MIN_REBALANCE_UPTIME);
        let is_new = |node: &NodeId| self.zone_count(voters, *node) == 0;
        let into = self.ready().filter(is_settled).find(is_new)?;
        let is_spare = |v: &NodeId| *v != self.group.leader && self.zone_count(voters, *v) > 1;
        let spare = voters.iter().copied().filter(is_settled).filter(is_spare);
        let out = spare.max_by_key(|v| (self.zone_count(voters, *v), *v))?;
        self.set_voters(self.swapped((out, into)))
    }

    /// Replaces a leader that was removed from the roster, once no other change is pending.
    fn replace_removed_leader(&self) -> Option<Change> {
        let leader = self.group.leader;
        if !self.has_left(leader) || !self.group.voters.contains(&leader) {
            return None;
        }
        self.replace(|node| node == leader)
            .or_else(|| (!self.expects_replacement()).then(|| self.shrink())?)
    }
}

/// Learner changes.
impl View<'_> {
    /// Returns the desired learner count: one per missing voter, plus the spares. There are at
    /// least as many spares as voters to replace.
    fn wanted_learners(&self) -> usize {
        let voters = &self.group.voters;
        let is_open = |v: &&NodeId| self.has_left(**v) || self.has_failed(**v);
        let open = voters.iter().filter(is_open).count();
        let missing = self.target().saturating_sub(voters.len());
        missing + open.max(self.policy.learners)
    }

    /// Returns the members that have not failed.
    fn healthy_members(&self) -> BTreeSet<NodeId> {
        let members = self.group.voters.union(&self.group.learners);
        members.copied().filter(|m| !self.has_failed(*m)).collect()
    }

    /// Removes learners that left or failed, then surplus ones: unfit first, then those that share
    /// a zone with another member.
    fn remove_learner(&self) -> Option<Change> {
        let learners = || self.group.learners.iter().copied();
        let is_gone = |l: &NodeId| self.has_left(*l) || self.has_failed(*l);
        if let Some(removed) = learners().find(is_gone) {
            return Some(Change::RemoveLearner(removed));
        }
        if self.group.learners.len() <= self.wanted_learners() {
            return None;
        }
        let healthy_members = self.healthy_members();
        let rank = |l: &NodeId| {
            let zone_count = self.zone_count(&healthy_members, *l);
            (
                !self.is_fit(*l),
                zone_count > 1,
                !self.is_live(*l),
                zone_count,
                *l,
            )
        };
        learners().max_by_key(rank).map(Change::RemoveLearner)
    }

    /// Adds learners up to the desired count, smallest zone first. Beyond that count, adds one from
    /// an unrepresented zone if another learner is redundant.
    fn add_learner(&self) -> Option<Change> {
        let healthy_members = self.healthy_members();
        let learners = &self.group.learners;
        let useful = learners.iter().filter(|l| self.is_fit(**l)).count();
        let has_capacity = useful < self.wanted_learners();
        let can_spare = learners
            .iter()
            .any(|l| self.zone_count(&healthy_members, *l) > 1);
        let may_join = |node: &NodeId| {
            let opens_a_zone = self.zone_count(&healthy_members, *node) == 0;
            let improves_spread =
                opens_a_zone && can_spare && self.is_alive_for(*node, MIN_REBALANCE_UPTIME);
            let is_stable = self.is_alive_for(*node, self.policy.stable_for);
            !self.is_member(*node)
                && self.is_fit(*node)
                && is_stable
                && (has_capacity || improves_spread)
        };
        let eligible = self.nodes.keys().copied().filter(may_join);
        eligible
            .min_by_key(|node| (self.zone_count(&healthy_members, *node), *node))
            .map(Change::AddLearner)
    }
}

#[cfg(test)]
mod tests;
