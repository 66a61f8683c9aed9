//! Plans the next Raft membership change from the current group and the state of each node. The
//! planner is pure; the leader applies one change and then calls it again.
//!
//! A node is live only if gossip and Raft both say so, and failed only if both say so. While they
//! disagree, the node causes no change.
//!
//! A voter that announces a stop keeps its seat while the others form a quorum, because it is
//! probably restarting. Otherwise the seats go to the nodes that stay, however few they are.

use hale_model::NodeId;
use hale_model::ledger::{Participation, VoterPreference};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Minimum uptime before a node is moved only to improve the zone balance.
const MIN_REBALANCE_UPTIME: Duration = Duration::from_secs(60);
/// A stopping voter that has acknowledged within this time is still waiting for its replacement.
const MAX_WAITING_SILENCE: Duration = Duration::from_secs(2);

/// The order in which nodes get seats. It outweighs the spread across zones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// The node gets no seat.
    Never,
    /// An ephemeral host whose join token granted no vote.
    EphemeralReserve,
    /// An ephemeral host without a preference.
    Last,
    /// A lasting host whose join token granted no vote.
    Reserve,
    /// Any other node that may vote.
    #[default]
    Normal,
    /// The node is preferred.
    First,
}

impl From<Participation> for Priority {
    fn from(participation: Participation) -> Self {
        match participation.voter {
            Some(VoterPreference::Never) => Self::Never,
            None if participation.is_ephemeral() => Self::Last,
            None | Some(VoterPreference::Allow) => Self::Normal,
            Some(VoterPreference::Prefer) => Self::First,
        }
    }
}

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
    /// Its claim to a seat.
    pub priority: Priority,
    /// Whether it has announced a stop, and has not reported a start since.
    pub is_stopping: bool,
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
    /// The active cosigners of the audit log. They are the previous voters until a majority of them
    /// has cosigned the change, for which they need the log.
    pub cosigners: BTreeSet<NodeId>,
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
    /// Returns the desired number of voters for `enrolled` registered nodes that may vote.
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
    /// leave the group or become a learner; the next plan handles both. The leader is omitted only
    /// if it was removed, is stopping, or has a lower priority than its replacement.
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
    let eligible = roster.iter().filter(|c| c.priority != Priority::Never);
    let view = View {
        group,
        nodes,
        target: policy.target(eligible.count()),
        policy,
    };
    if group.is_joint {
        return view.finish_joint();
    }
    if !view.has_live_quorum(&group.voters) {
        return None;
    }
    view.recall_cosigner()
        .or_else(|| view.rescue_quorum())
        .or_else(|| view.shrink_to_target())
        .or_else(|| view.replace(|out, _| view.has_left(out) && out != group.leader))
        .or_else(|| view.replace(|out, _| view.has_failed(out)))
        .or_else(|| view.shrink_without_replacement())
        .or_else(|| view.grow())
        .or_else(|| view.raise_priority())
        .or_else(|| view.add_zone())
        .or_else(|| view.remove_learner())
        .or_else(|| view.add_learner())
        .or_else(|| view.replace_removed_leader())
}

struct View<'a> {
    group: &'a Group,
    nodes: BTreeMap<NodeId, &'a Candidate>,
    /// The desired number of voters.
    target: usize,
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
        self.nodes.get(&node).is_some_and(|c| c.fit) && self.priority(node) != Priority::Never
    }

    fn priority(&self, node: NodeId) -> Priority {
        let known = self.nodes.get(&node);
        known.map_or(Priority::Never, |c| c.priority)
    }

    fn is_stopping(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|c| c.is_stopping)
    }

    /// Returns whether the node is live and can be expected to remain so.
    fn stays(&self, node: NodeId) -> bool {
        self.is_live(node) && !self.is_stopping(node)
    }

    /// Returns whether a stopping node still runs. One that has just started may not have withdrawn
    /// its last announcement yet.
    fn is_waiting(&self, node: NodeId) -> bool {
        let silent = self.nodes.get(&node).and_then(|c| c.silent_for);
        self.is_stopping(node)
            && self.is_alive_for(node, self.policy.stable_for)
            && silent.is_some_and(|silent| silent < MAX_WAITING_SILENCE)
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
        is_caught_up && is_stable && self.is_fit(node) && self.stays(node)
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
    fn has_live_quorum(&self, voters: &BTreeSet<NodeId>) -> bool {
        let live = voters.iter().filter(|v| self.is_live(**v)).count();
        live > voters.len() / 2
    }

    fn has_lasting_quorum(&self, voters: &BTreeSet<NodeId>) -> bool {
        voters.iter().filter(|v| self.stays(**v)).count() > voters.len() / 2
    }

    /// Returns whether the quorum ends when the waiting voters exit.
    fn is_at_risk(&self) -> bool {
        let voters = &self.group.voters;
        !self.has_lasting_quorum(voters) && voters.iter().any(|v| self.is_waiting(*v))
    }

    /// Gives all seats to members that stay. It is one change, because the quorum may not last for
    /// a second one. The group grows again afterwards.
    fn rescue_quorum(&self) -> Option<Change> {
        if !self.is_at_risk() {
            return None;
        }
        let is_kept = |v: &NodeId| self.stays(*v) && self.priority(*v) != Priority::Never;
        let kept = self.group.voters.iter().copied().filter(is_kept);
        let free: Vec<NodeId> = kept.chain(self.ready()).collect();
        let odd = (free.len().checked_sub(1)? / 2 * 2 + 1).min(self.target);
        let mut voters = BTreeSet::new();
        while voters.len() < odd {
            let rank = |node: &NodeId| {
                let is_new = (
                    *node != self.group.leader,
                    !self.group.voters.contains(node),
                );
                (is_new, self.rank(&voters, *node))
            };
            let left = free.iter().copied().filter(|node| !voters.contains(node));
            let next = left.min_by_key(rank)?;
            voters.insert(next);
        }
        self.set_voters(voters)
    }

    /// Orders the nodes that could be added to `set`, best first.
    fn rank(&self, set: &BTreeSet<NodeId>, node: NodeId) -> (Reverse<Priority>, usize, NodeId) {
        let zone_count = self.zone_count(set, node);
        (Reverse(self.priority(node)), zone_count, node)
    }

    /// Builds every new voter set, rejecting an even size or a set without a lasting quorum.
    fn set_voters(&self, voters: BTreeSet<NodeId>) -> Option<Change> {
        let is_odd = voters.len() % 2 == 1;
        let is_safe = is_odd && self.has_lasting_quorum(&voters) && voters != self.group.voters;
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
        let is_over = self.group.voters.len() > self.target;
        is_over.then(|| self.shrink())?
    }

    /// Shrinks to the next lower odd size. Drops removed nodes first, then those that may not vote,
    /// failed ones, those not known to stay, and then by priority and from the largest zone. A leader
    /// that may vote stays.
    fn shrink(&self) -> Option<Change> {
        let mut voters = self.group.voters.clone();
        let odd = voters.len().checked_sub(1)?.saturating_sub(1) | 1;
        while voters.len() > odd {
            let rank = |node: &NodeId| {
                let node = *node;
                let leads = node == self.group.leader;
                let is_barred = (self.has_left(node), self.priority(node) == Priority::Never);
                let is_down = (self.has_failed(node), !self.stays(node));
                (is_barred, !leads, is_down, self.rank(&voters, node))
            };
            let is_removable =
                |v: &NodeId| *v != self.group.leader || self.priority(*v) == Priority::Never;
            let removed = voters
                .iter()
                .copied()
                .filter(is_removable)
                .max_by_key(rank)?;
            voters.remove(&removed);
        }
        self.set_voters(voters)
    }

    /// Swaps a voter for a ready learner. Among the pairs that `is_wanted` accepts, chooses by
    /// priority and then by spread, and spares the leader if it can.
    fn replace(&self, is_wanted: impl Fn(NodeId, NodeId) -> bool) -> Option<Change> {
        let voters = self.group.voters.iter().copied();
        let pairs = voters.flat_map(|out| self.ready().map(move |into| (out, into)));
        let wanted = pairs.filter(|(out, into)| is_wanted(*out, *into));
        let best = wanted.max_by_key(|&(out, into)| {
            let priorities = (self.priority(into), Reverse(self.priority(out)));
            let spread = self.spread(&self.swapped((out, into)));
            let spares_leader = out != self.group.leader;
            (priorities, spares_leader, spread, Reverse((out, into)))
        });
        self.set_voters(self.swapped(best?))
    }

    fn raise_priority(&self) -> Option<Change> {
        self.replace(|out, into| !self.has_left(out) && self.priority(into) > self.priority(out))
    }

    fn swapped(&self, (out, into): (NodeId, NodeId)) -> BTreeSet<NodeId> {
        let mut voters = self.group.voters.clone();
        voters.remove(&out);
        voters.insert(into);
        voters
    }

    /// Shrinks if a voter was removed or the count is even, and no replacement is expected. It also
    /// does if a scale-in took 2 of 5 voters, because the other 3 can then survive a failure.
    fn shrink_without_replacement(&self) -> Option<Change> {
        let voters = &self.group.voters;
        let has_left = |v: &NodeId| self.has_left(*v) && *v != self.group.leader;
        let is_scaled_in = |v: &&NodeId| {
            self.has_failed(**v)
                && (self.is_stopping(**v)
                    || matches!(
                        self.priority(**v),
                        Priority::Last | Priority::EphemeralReserve
                    ))
        };
        let needs_change = voters.len().is_multiple_of(2)
            || voters.iter().any(has_left)
            || voters.iter().filter(is_scaled_in).count() >= 2;
        (needs_change && !self.expects_replacement()).then(|| self.shrink())?
    }

    /// Returns whether a non-voter will be ready soon: alive, fit and, if a learner, reachable by
    /// Raft.
    fn expects_replacement(&self) -> bool {
        let is_coming = |node: &NodeId| {
            let is_reached = self.is_silent(*node) != Some(true);
            let is_up = self.is_alive_for(*node, Duration::ZERO) && !self.is_stopping(*node);
            !self.group.voters.contains(node) && is_up && is_reached && self.is_fit(*node)
        };
        self.nodes.keys().any(is_coming)
    }

    /// Grows to the next odd size once enough learners are ready.
    fn grow(&self) -> Option<Change> {
        let mut voters = self.group.voters.clone();
        if voters.len() >= self.target {
            return None;
        }
        let odd = (voters.len() + 1) | 1;
        while voters.len() < odd {
            let free = self.ready().filter(|r| !voters.contains(r));
            let next = free.min_by_key(|r| self.rank(&voters, *r))?;
            voters.insert(next);
        }
        self.set_voters(voters)
    }

    /// Promotes a learner from a zone without voters in place of a voter from a zone with several.
    fn add_zone(&self) -> Option<Change> {
        let voters = &self.group.voters;
        let is_settled = |node: &NodeId| self.is_alive_for(*node, MIN_REBALANCE_UPTIME);
        let is_new = |node: &NodeId| self.zone_count(voters, *node) == 0;
        let new = self.ready().filter(is_settled).filter(is_new);
        let into = new.min_by_key(|node| self.rank(voters, *node))?;
        let is_spare = |v: &NodeId| *v != self.group.leader && self.zone_count(voters, *v) > 1;
        let spare = voters.iter().copied().filter(is_settled).filter(is_spare);
        let spare = spare.filter(|v| self.priority(*v) <= self.priority(into));
        let out = spare.max_by_key(|v| self.rank(voters, *v))?;
        self.set_voters(self.swapped((out, into)))
    }

    /// Replaces a leader that was removed from the roster, once no other change is pending.
    fn replace_removed_leader(&self) -> Option<Change> {
        let leader = self.group.leader;
        if !self.has_left(leader) || !self.group.voters.contains(&leader) {
            return None;
        }
        self.replace(|out, _| out == leader)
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
        let missing = self.target.saturating_sub(voters.len());
        missing + open.max(self.policy.learners)
    }

    /// Returns the members that have not failed.
    fn healthy_members(&self) -> BTreeSet<NodeId> {
        let members = self.group.voters.union(&self.group.learners);
        members.copied().filter(|m| !self.has_failed(*m)).collect()
    }

    /// Returns the learners that are not in the group only to cosign.
    fn spares(&self) -> impl Iterator<Item = NodeId> {
        let learners = &self.group.learners;
        learners.difference(&self.group.cosigners).copied()
    }

    /// Returns whether a learner counts towards the desired number. One that restarts does, unless
    /// the quorum cannot wait for it.
    fn is_useful(&self, node: NodeId) -> bool {
        self.is_fit(node) && !(self.is_stopping(node) && self.is_at_risk())
    }

    /// Keeps replicating to a former voter that has yet to cosign its replacement.
    fn recall_cosigner(&self) -> Option<Change> {
        let is_missing =
            |node: &NodeId| !self.is_member(*node) && self.is_alive_for(*node, Duration::ZERO);
        let mut cosigners = self.group.cosigners.iter().copied();
        cosigners.find(is_missing).map(Change::AddLearner)
    }

    /// Removes learners that left, failed or may not vote, then surplus ones: useless first, then by
    /// priority, then those that share a zone with another member.
    fn remove_learner(&self) -> Option<Change> {
        let is_gone = |l: &NodeId| self.has_left(*l) || self.has_failed(*l);
        let gone = self.group.learners.iter().copied().find(is_gone);
        let is_barred = |l: &NodeId| self.priority(*l) == Priority::Never;
        if let Some(removed) = gone.or_else(|| self.spares().find(is_barred)) {
            return Some(Change::RemoveLearner(removed));
        }
        if self.spares().count() <= self.wanted_learners() {
            return None;
        }
        let healthy_members = self.healthy_members();
        let rank = |l: &NodeId| {
            let zone_count = self.zone_count(&healthy_members, *l);
            (
                !self.is_useful(*l),
                Reverse(self.priority(*l)),
                zone_count > 1,
                !self.is_live(*l),
                zone_count,
                *l,
            )
        };
        self.spares().max_by_key(rank).map(Change::RemoveLearner)
    }

    /// Adds learners up to the desired count. Beyond that count, adds one that outranks another
    /// learner, or one from an unrepresented zone if an equal learner is redundant.
    fn add_learner(&self) -> Option<Change> {
        let healthy_members = self.healthy_members();
        let useful = self.spares().filter(|l| self.is_useful(*l)).count();
        let has_capacity = useful < self.wanted_learners();
        let lowest = self.spares().map(|l| self.priority(l)).min();
        let is_redundant = |l: &NodeId| self.zone_count(&healthy_members, *l) > 1;
        let redundant = self.spares().filter(is_redundant);
        let lowest_redundant = redundant.map(|l| self.priority(l)).min();
        let may_join = |node: &NodeId| {
            let priority = self.priority(*node);
            let outranks = lowest.is_some_and(|lowest| priority > lowest);
            let improves_spread = lowest_redundant == Some(priority)
                && self.zone_count(&healthy_members, *node) == 0
                && self.is_alive_for(*node, MIN_REBALANCE_UPTIME);
            let is_stable = self.is_alive_for(*node, self.policy.stable_for);
            !self.is_member(*node)
                && self.is_fit(*node)
                && !self.is_stopping(*node)
                && is_stable
                && (has_capacity || outranks || improves_spread)
        };
        let eligible = self.nodes.keys().copied().filter(may_join);
        eligible
            .min_by_key(|node| self.rank(&healthy_members, *node))
            .map(Change::AddLearner)
    }
}

#[cfg(test)]
mod tests;
