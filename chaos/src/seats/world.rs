//! The nodes, failure detection and clock of the membership simulation.

use super::Scenario;
use super::churn::Lifecycle;
use super::event::{Happened, What};
use super::faults::Kind;
use super::group::Raft;
use super::joining::{Invitation, Joining};
use crate::rng::Rng;
use hale_consensus::Ledger;
use hale_consensus::voters::planner::Policy;
use hale_model::{HostName, Keypair, NodeId};
use std::time::Duration;

/// The simulation's time step, which is also the interval of the leader's planner.
pub(super) const STEP_MS: u64 = 500;
/// The time that the cluster has to settle after the faults.
const SETTLE_MS: u64 = 400_000;
const MAX_NODES: u64 = 12;

/// A node.
pub(super) struct Node {
    pub(super) key: Keypair,
    pub(super) id: NodeId,
    pub(super) host: HostName,
    pub(super) zone: usize,
    /// The time of its first start.
    pub(super) arrives_ms: u64,
    /// The offset of its wall clock.
    pub(super) skew_ms: i64,
    pub(super) invitation: Invitation,
    pub(super) joining: Joining,
    pub(super) lifecycle: Lifecycle,
    /// Whether it has joined and has a replica of the ledger.
    pub(super) is_member: bool,
    pub(super) is_up: bool,
    /// The end of its network partition.
    pub(super) cut_until_ms: u64,
    /// The end of its replication lag.
    pub(super) lags_until_ms: u64,
    /// The time until which its disk is full.
    pub(super) unfit_until_ms: u64,
    /// The time until which gossip wrongly reports it as down.
    pub(super) false_down_until_ms: u64,
    /// The time from which gossip reports it as alive.
    pub(super) seen_from_ms: Option<u64>,
    /// The time at which gossip detects its failure.
    pub(super) seen_until_ms: u64,
    /// Whether the event log last recorded it as up.
    is_logged_up: bool,
}

impl Node {
    /// Creates node `n`, which has not started.
    pub(super) fn new(n: usize, host: HostName, zone: usize, invitation: Invitation) -> Self {
        let mut bytes = [5; 32];
        bytes[0] = n as u8;
        let key = Keypair::from_seed(&bytes);
        Self {
            id: key.node_id(),
            key,
            host,
            zone,
            arrives_ms: 0,
            skew_ms: 0,
            invitation,
            joining: Joining::default(),
            lifecycle: Lifecycle::default(),
            is_member: false,
            is_up: false,
            cut_until_ms: 0,
            lags_until_ms: 0,
            unfit_until_ms: 0,
            false_down_until_ms: 0,
            seen_from_ms: None,
            seen_until_ms: 0,
            is_logged_up: false,
        }
    }
}

/// The state of a membership simulation.
pub struct World {
    pub(super) now_ms: u64,
    pub(super) rng: Rng,
    pub(super) nodes: Vec<Node>,
    pub(super) ledger: Ledger,
    pub(super) index: u64,
    pub(super) raft: Raft,
    pub(super) policy: Policy,
    pub(super) scenario: Scenario,
    log: Vec<Happened>,
}

impl World {
    /// Runs the simulation of a seed and returns its events.
    pub fn run(seed: u64, scenario: &Scenario) -> Vec<Happened> {
        let mut world = Self::new(seed, scenario);
        let mut faults = world.plan_faults(scenario);
        if scenario.churn {
            faults.extend(world.plan_churn());
        }
        world.bootstrap();
        world.run_for(scenario.duration_ms, &faults);
        world.end_faults();
        // Nodes still restart after the last fault.
        world.settle(&faults);
        if scenario.churn {
            let stops = world.plan_scale_in();
            world.settle(&stops);
        }
        world.log
    }

    fn settle(&mut self, faults: &[(u64, Kind)]) {
        self.emit(What::Quiet);
        self.run_for(SETTLE_MS, faults);
        self.emit(What::Over);
    }

    fn run_for(&mut self, duration_ms: u64, faults: &[(u64, Kind)]) {
        for _ in 0..duration_ms / STEP_MS {
            self.now_ms += STEP_MS;
            let now_ms = self.now_ms;
            for (_, kind) in faults.iter().filter(|(at_ms, _)| *at_ms == now_ms) {
                self.inject(*kind);
            }
            self.step_nodes();
            self.step_joins();
            self.step_churn();
            self.step_raft();
        }
    }

    fn new(seed: u64, scenario: &Scenario) -> Self {
        let mut rng = Rng::new(seed);
        let policy = Policy {
            max_voters: if rng.chance(700) { 5 } else { 3 },
            ..Policy::default()
        };
        let zones = rng.within(1, 5);
        let count = rng.within(3, MAX_NODES + 1);
        let mut nodes = vec![];
        for n in 0..count {
            let Ok(host) = HostName::new(format!("host-{n}")) else {
                continue;
            };
            // Most nodes start early, and the rest at any time during the faults.
            let latest = if rng.chance(600) {
                30_000
            } else {
                scenario.duration_ms
            };
            let zone = rng.within(0, zones) as usize;
            let arrives_ms = match n {
                0 => 0,
                _ => STEP_MS * rng.within(1, latest / STEP_MS),
            };
            let skew_ms = if n > 0 && rng.chance(60) { 90_000 } else { 0 };
            nodes.push(Node {
                arrives_ms,
                skew_ms,
                ..Node::new(n as usize, host, zone, Invitation::draw(n, &mut rng))
            });
        }
        Self {
            now_ms: 0,
            rng,
            nodes,
            ledger: Ledger::default(),
            index: 0,
            raft: Raft::default(),
            policy,
            scenario: scenario.clone(),
            log: vec![],
        }
    }

    pub(super) fn emit(&mut self, what: What) {
        let at_ms = self.now_ms;
        self.log.push(Happened { at_ms, what });
    }

    pub(super) fn index_of(&self, id: &NodeId) -> Option<usize> {
        self.nodes.iter().position(|n| n.id == *id)
    }

    /// Returns whether a node is running and not partitioned.
    pub(super) fn is_reachable(&self, n: usize) -> bool {
        self.nodes[n].is_up && self.nodes[n].cut_until_ms <= self.now_ms
    }

    /// Returns whether a node acknowledges the leader's messages. Removed nodes are rejected.
    pub(super) fn is_responsive(&self, n: usize) -> bool {
        let leads = self.raft.leader == Some(n);
        self.is_reachable(n) && (leads || self.ledger.is_enrolled(&self.nodes[n].id))
    }

    /// Returns how long gossip has reported a node as alive.
    pub(super) fn alive_for(&self, n: usize) -> Option<Duration> {
        let node = &self.nodes[n];
        let since = node.seen_from_ms.filter(|from| *from <= self.now_ms)?;
        let is_seen = self.now_ms < node.seen_until_ms && node.false_down_until_ms <= self.now_ms;
        is_seen.then(|| Duration::from_millis(self.now_ms - since))
    }

    /// Starts a node, unless its host does not exist yet or was terminated.
    pub(super) fn start(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        node.is_up = node.arrives_ms <= self.now_ms && !node.lifecycle.is_terminated;
    }

    /// Starts the nodes that are due, and updates gossip's view.
    fn step_nodes(&mut self) {
        for n in 0..self.nodes.len() {
            if self.nodes[n].arrives_ms == self.now_ms {
                self.arrive(n);
            }
            let is_reachable = self.is_reachable(n);
            if is_reachable != self.nodes[n].is_logged_up {
                self.nodes[n].is_logged_up = is_reachable;
                self.emit(match is_reachable {
                    true => What::Up { node: n },
                    false => What::Down { node: n },
                });
                // Gossip detects a recovery faster than a failure.
                let (up_delay, down_delay) =
                    (self.rng.within(500, 2_500), self.rng.within(4_000, 9_000));
                let node = &mut self.nodes[n];
                match is_reachable {
                    true => {
                        node.seen_from_ms = Some(self.now_ms + up_delay);
                        node.seen_until_ms = u64::MAX;
                    }
                    false => node.seen_until_ms = self.now_ms + down_delay,
                }
            }
            let false_down_until = self.nodes[n].false_down_until_ms;
            if false_down_until > 0 && false_down_until <= self.now_ms {
                self.nodes[n].false_down_until_ms = 0;
                self.nodes[n].seen_from_ms = Some(self.now_ms);
            }
        }
    }

    fn arrive(&mut self, n: usize) {
        let node = &self.nodes[n];
        let invited = node.invitation.genuine && node.skew_ms == 0;
        let (host, zone) = (node.host.to_string(), node.zone);
        self.emit(What::Comes {
            node: n,
            host,
            zone,
            invited,
        });
        self.start(n);
    }

    fn bootstrap(&mut self) {
        self.arrive(0);
        self.enrol_founder();
        self.raft.bootstrap(0);
        let (voters, learners) = (self.policy.max_voters, self.policy.learners);
        self.emit(What::Policy { voters, learners });
        self.create_tokens();
        self.emit(What::Leads { node: 0, term: 1 });
        self.emit_group();
    }
}
