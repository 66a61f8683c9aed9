//! A model of Raft elections, acknowledgements and membership changes, which take time and can be
//! lost. It calls the real planner and, like the driver in `hale-consensus`, starts one change at a
//! time.

use super::event::{Nodes, What};
use super::world::World;
use hale_consensus::voters::planner::{self, Candidate, Change, Group};
use hale_model::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The range of the election timeout.
const ELECTION_MS: (u64, u64) = (500, 2_500);
/// The range of the minimum duration of each phase of a change.
const PHASE_MS: (u64, u64) = (0, 2_500);
/// The range of the time that a new learner needs to catch up.
const CATCH_UP_MS: (u64, u64) = (500, 6_000);
/// The round trip of a wide-area network, and its loss per mille.
const WIDE_AREA: (u64, u64) = (300, 10);

/// A change that is not committed yet.
struct PendingChange {
    change: Change,
    /// The earliest time at which it commits, given a quorum.
    at_ms: u64,
}

/// The state of the Raft group.
#[derive(Default)]
pub(super) struct Raft {
    pub(super) leader: Option<usize>,
    term: u64,
    voters: Nodes,
    learners: Nodes,
    joint: Option<Nodes>,
    pending: Option<PendingChange>,
    leads_since_ms: u64,
    elects_at_ms: Option<u64>,
    /// The time of each node's latest acknowledgement to the current leader.
    acknowledged: BTreeMap<usize, u64>,
    /// The time at which each learner has caught up.
    caught_up_at: BTreeMap<usize, u64>,
}

impl Raft {
    pub(super) fn bootstrap(&mut self, founder: usize) {
        self.leader = Some(founder);
        self.term = 1;
        self.voters = Nodes::from([founder]);
    }

    /// Returns whether a majority of each voter set is responsive.
    fn has_majority(&self, world: &World) -> bool {
        let counts = |n: &&usize| world.is_responsive(**n);
        let sets = [Some(&self.voters), self.joint.as_ref()];
        let mut sets = sets.into_iter().flatten();
        sets.all(|set| set.iter().filter(counts).count() > set.len() / 2)
    }

    /// Returns the voters of the pending change. As in Raft, they count as soon as the change is in
    /// the leader's log.
    fn next_voters(&self, world: &World) -> Option<Nodes> {
        match &self.pending.as_ref()?.change {
            Change::SetVoters(ids) | Change::FinishJoint(ids) => Some(world.indices_of(ids)),
            _ => None,
        }
    }

    /// Returns whether both the current and the pending configuration have a quorum.
    pub(super) fn can_commit(&self, world: &World, without: Option<usize>) -> bool {
        self.has_quorum_among(world, |n| Some(n) != without)
    }

    /// Returns whether the nodes that `is_counted` accepts form those quorums by themselves.
    pub(super) fn has_quorum_among(
        &self,
        world: &World,
        is_counted: impl Fn(usize) -> bool,
    ) -> bool {
        let counts = |n: &&usize| world.is_responsive(**n) && is_counted(**n);
        let next = self.next_voters(world);
        let sets = [Some(&self.voters), self.joint.as_ref(), next.as_ref()];
        let mut sets = sets.into_iter().flatten();
        sets.all(|set| set.iter().filter(counts).count() > set.len() / 2)
    }

    /// Returns whether there is a leader with a quorum.
    pub(super) fn can_write(&self, world: &World) -> bool {
        let leads = self.leader.is_some_and(|l| world.is_reachable(l));
        leads && self.has_majority(world)
    }

    /// Returns whether a quorum remains without node `n`.
    pub(super) fn can_spare(&self, world: &World, n: usize) -> bool {
        !self.votes(world, n) || self.can_commit(world, Some(n))
    }

    /// Returns whether a node is a current or a pending voter.
    pub(super) fn votes(&self, world: &World, n: usize) -> bool {
        let next = self.next_voters(world);
        next.is_some_and(|next| next.contains(&n)) || self.all_voters().contains(&n)
    }

    /// Returns whether a node is a voter or a learner.
    pub(super) fn has(&self, n: usize) -> bool {
        self.all_voters().contains(&n) || self.learners.contains(&n)
    }

    /// Returns the voters, including both sets of a joint configuration.
    pub(super) fn all_voters(&self) -> Nodes {
        let mut all = self.voters.clone();
        all.extend(self.joint.iter().flatten());
        all
    }
}

impl World {
    /// Draws the duration of a step that takes `round_trips` round trips.
    fn duration_ms(&mut self, (low, high): (u64, u64), round_trips: u64) -> u64 {
        let distance_ms = u64::from(self.scenario.wide_area) * WIDE_AREA.0;
        self.rng.within(low, high) + round_trips * distance_ms
    }

    pub(super) fn emit_group(&mut self) {
        let (voters, learners) = (self.raft.voters.clone(), self.raft.learners.clone());
        self.emit(What::Group { voters, learners });
    }

    pub(super) fn step_raft(&mut self) {
        self.elect();
        let Some(leader) = self.raft.leader.filter(|l| self.is_reachable(*l)) else {
            return;
        };
        for n in &self.raft.all_voters() | &self.raft.learners {
            let is_lost = self.scenario.wide_area && self.rng.chance(2 * WIDE_AREA.1);
            if self.is_responsive(n) && !is_lost {
                self.raft.acknowledged.insert(n, self.now_ms);
            }
        }
        if self.raft.pending.is_some() {
            return self.advance_change();
        }
        let Some(change) = self.plan(leader) else {
            return;
        };
        let delay = self.duration_ms(PHASE_MS, 1);
        let voters = match &change {
            Change::SetVoters(ids) | Change::FinishJoint(ids) => Some(self.indices_of(ids)),
            _ => None,
        };
        self.emit(What::Begins {
            term: self.raft.term,
            change: change.to_string(),
            voters,
            finishes: matches!(change, Change::FinishJoint(_)),
        });
        self.raft.pending = Some(PendingChange {
            change,
            at_ms: self.now_ms + delay,
        });
    }

    /// Elects a new leader if the current one has lost its quorum.
    fn elect(&mut self) {
        if self.raft.can_write(self) {
            self.raft.elects_at_ms = None;
            return;
        }
        let pause = self.duration_ms(ELECTION_MS, 6);
        let at_ms = *self.raft.elects_at_ms.get_or_insert(self.now_ms + pause);
        if at_ms > self.now_ms || !self.raft.has_majority(self) {
            return;
        }
        // In a joint configuration, the candidates are the members of the new voter set.
        let eligible = self.raft.joint.as_ref().unwrap_or(&self.raft.voters);
        let mut eligible = Vec::from_iter(eligible.iter().copied());
        eligible.retain(|n| self.is_responsive(*n));
        if let Some(&next) = eligible.get(self.rng.within(0, eligible.len() as u64) as usize) {
            self.take_over(next);
        }
    }

    fn take_over(&mut self, next: usize) {
        let term = self.raft.term;
        // The new leader either commits or discards its predecessor's pending change.
        if let Some(PendingChange { change, .. }) = self.raft.pending.take() {
            if self.rng.chance(500) {
                self.commit(&change);
            }
            self.emit(What::Ends { term });
        }
        let raft = &mut self.raft;
        raft.term += 1;
        raft.leader = Some(next);
        raft.leads_since_ms = self.now_ms;
        raft.elects_at_ms = None;
        raft.acknowledged.clear();
        let term = raft.term;
        self.emit(What::Leads { node: next, term });
    }

    fn plan(&self, leader: usize) -> Option<Change> {
        let id = |n: &usize| self.nodes[*n].id;
        let ids = |set: &Nodes| -> BTreeSet<NodeId> { set.iter().map(id).collect() };
        let raft = &self.raft;
        let group = Group {
            voters: ids(&raft.voters),
            learners: ids(&raft.learners),
            leader: id(&leader),
            is_joint: raft.joint.is_some(),
            cosigners: BTreeSet::new(),
            joint_target: raft.joint.as_ref().map(ids).unwrap_or_default(),
        };
        let roster = self.ledger.roster().filter_map(|(id, _)| self.index_of(id));
        let roster: Vec<Candidate> = roster.map(|n| self.candidate(n, leader)).collect();
        planner::plan(&group, &roster, &self.policy)
    }

    /// Returns the leader's view of a node.
    fn candidate(&self, n: usize, leader: usize) -> Candidate {
        let (node, raft) = (&self.nodes[n], &self.raft);
        let zone = format!("zone-{}", node.zone);
        let priority = self.ledger.participation(&node.id).into();
        if n == leader {
            return Candidate {
                node: node.id,
                zone,
                alive_for: Some(Duration::MAX),
                silent_for: Some(Duration::ZERO),
                caught_up: true,
                fit: true,
                priority,
                is_stopping: node.lifecycle.stop.is_some_and(|stop| stop.is_announced),
            };
        }
        let is_raft_member = raft.has(n);
        let leading_ms = self.now_ms - raft.leads_since_ms;
        let silent_ms = raft.acknowledged.get(&n).map(|at| self.now_ms - at);
        let silent_ms = silent_ms.unwrap_or(leading_ms).min(leading_ms);
        let is_close = raft
            .caught_up_at
            .get(&n)
            .is_none_or(|at| *at <= self.now_ms);
        Candidate {
            node: node.id,
            zone,
            alive_for: self.alive_for(n),
            silent_for: is_raft_member.then(|| Duration::from_millis(silent_ms)),
            caught_up: is_raft_member && is_close && node.lags_until_ms <= self.now_ms,
            fit: node.unfit_until_ms <= self.now_ms,
            priority,
            is_stopping: self.ledger.is_stopped(&node.id),
        }
    }

    fn indices_of(&self, ids: &BTreeSet<NodeId>) -> Nodes {
        ids.iter().filter_map(|id| self.index_of(id)).collect()
    }

    /// Commits the pending change once it is due and has a quorum.
    fn advance_change(&mut self) {
        let can_commit = self.raft.can_commit(self, None);
        let Some(PendingChange { change, at_ms }) = self.raft.pending.take() else {
            return;
        };
        if at_ms > self.now_ms || !can_commit {
            self.raft.pending = Some(PendingChange { change, at_ms });
            return;
        }
        let term = self.raft.term;
        if let Some(rest) = self.commit(&change) {
            let at_ms = self.now_ms + self.duration_ms(PHASE_MS, 1);
            let change = rest;
            self.raft.pending = Some(PendingChange { change, at_ms });
            return;
        }
        self.emit(What::Ends { term });
        // A leader that is no longer a voter steps down.
        let leader = self.raft.leader.filter(|l| self.raft.voters.contains(l));
        self.raft.leader = leader;
    }

    /// Applies a committed change. Returns the second phase of a voter change.
    fn commit(&mut self, change: &Change) -> Option<Change> {
        match change {
            Change::AddLearner(id) => {
                let n = self.index_of(id)?;
                let after = self.duration_ms(CATCH_UP_MS, 4);
                self.raft.learners.insert(n);
                self.raft.caught_up_at.insert(n, self.now_ms + after);
            }
            Change::RemoveLearner(id) => {
                let n = self.index_of(id)?;
                self.raft.learners.remove(&n);
            }
            Change::SetVoters(ids) if self.raft.joint.is_none() => {
                self.raft.joint = Some(self.indices_of(ids));
                return Some(Change::FinishJoint(ids.clone()));
            }
            Change::SetVoters(ids) | Change::FinishJoint(ids) => {
                let new = self.indices_of(ids);
                self.raft.learners.retain(|n| !new.contains(n));
                self.raft.voters = new;
                self.raft.joint = None;
            }
        }
        self.emit_group();
        None
    }
}
