//! Checks the membership simulation's events for invariant violations. It shares no code with the
//! system under test.

use super::event::{Happened, Nodes, What};
use hale_model::ledger::VoterPreference;
use std::collections::{BTreeMap, BTreeSet};

/// The time that gossip and Raft may take to agree that a node has failed.
const DETECTION_MS: u64 = 20_000;
/// The uptime before a node is eligible for rebalancing, plus the time that rebalancing takes.
const SETTLED_MS: u64 = 60_000;
/// The minimum time without changes at the end of a simulation.
const MIN_STABLE_MS: u64 = 120_000;
/// The maximum number of changes after the faults have ended.
const MAX_CHANGES: usize = 24;
/// The time within which an absent ephemeral host must have expired.
const EXPIRY_MS: u64 = 180_000;

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// A change started before the previous one had ended.
    #[error("at {at_ms} ms `{change}` started during another change")]
    TwoAtOnce {
        /// The time in milliseconds.
        at_ms: u64,
        /// The second change.
        change: String,
    },
    /// A proposed or committed voter set has no live majority.
    #[error("at {at_ms} ms only {up} of the voters {voters:?} were live")]
    NoQuorum {
        /// The time in milliseconds.
        at_ms: u64,
        /// The voters.
        voters: Nodes,
        /// The number of live voters.
        up: usize,
    },
    /// The group exceeds the policy's size or has an even number of voters.
    #[error("at {at_ms} ms the group has {voters} voters and {learners} learners")]
    Seats {
        /// The time in milliseconds.
        at_ms: u64,
        /// The number of voters.
        voters: usize,
        /// The number of learners.
        learners: usize,
    },
    /// A member of the Raft group is not on the roster.
    #[error("at {at_ms} ms node {node} joined the Raft group but is not on the roster")]
    NotEnrolled {
        /// The time in milliseconds.
        at_ms: u64,
        /// The node.
        node: usize,
    },
    /// The final voter set has the wrong size or a dead member, although enough nodes are live.
    #[error("the final voters are {voters:?}; {wanted} are expected, and {dead:?} are down")]
    NotConverged {
        /// The voters.
        voters: Nodes,
        /// The expected number of voters.
        wanted: usize,
        /// The voters that are down or removed.
        dead: Nodes,
    },
    /// The final voters span fewer zones than they could.
    #[error("the final voters span {zones} zones of {possible} possible")]
    NotSpread {
        /// The number of zones with a voter.
        zones: usize,
        /// The achievable number of zones.
        possible: usize,
    },
    /// The group keeps changing after the faults have ended.
    #[error("{changes} changes after the last fault, the last {rest_ms} ms before the end")]
    Restless {
        /// The number of changes.
        changes: usize,
        /// The time from the last change to the end.
        rest_ms: u64,
    },
    /// A removed node rejoined.
    #[error("at {at_ms} ms removed node {node} rejoined")]
    CameBack {
        /// The time in milliseconds.
        at_ms: u64,
        /// The node.
        node: usize,
    },
    /// A token was used more often than its limit allows.
    #[error("at {at_ms} ms token {token} was used {used} times; the limit is {uses}")]
    TokenOverused {
        /// The time in milliseconds.
        at_ms: u64,
        /// The token's ID.
        token: String,
        /// The number of uses.
        used: u32,
        /// The token's use limit.
        uses: u32,
    },
    /// A node was admitted without valid credentials.
    #[error("at {at_ms} ms node {node} joined without a token")]
    Uninvited {
        /// The time in milliseconds.
        at_ms: u64,
        /// The node.
        node: usize,
    },
    /// Two members have one host name.
    #[error("at {at_ms} ms node {node} joined under the name of member {other}")]
    NameShared {
        /// The time in milliseconds.
        at_ms: u64,
        /// The new node.
        node: usize,
        /// The member that has the name.
        other: usize,
    },
    /// A node was chosen as a voter after it had declared `never`.
    #[error("at {at_ms} ms node {node} was chosen, although it must never vote")]
    Barred {
        /// The time in milliseconds.
        at_ms: u64,
        /// The node.
        node: usize,
    },
    /// The final voters do not follow the preferences.
    #[error("node {voter} is a final voter, although node {other} has a better claim")]
    Outranked {
        /// The voter.
        voter: usize,
        /// A live node that does not vote.
        other: usize,
    },
    /// A clean stop left no quorum, although there was no fault and another node could vote.
    #[error("at {at_ms} ms the clean stop of node {node} cost the voters {voters:?} their quorum")]
    StopLostQuorum {
        /// The time in milliseconds.
        at_ms: u64,
        /// The node.
        node: usize,
        /// The voters.
        voters: Nodes,
    },
    /// A host expired although it is permanent or reachable.
    #[error("at {at_ms} ms node {node} expired, although it is not an absent ephemeral host")]
    ExpiredWrongly {
        /// The time in milliseconds.
        at_ms: u64,
        /// The node.
        node: usize,
    },
    /// An ephemeral host stayed on the roster long after it had gone.
    #[error("ephemeral node {node} is gone, but never expired")]
    NeverExpired {
        /// The node.
        node: usize,
    },
    /// A term had two leaders.
    #[error("at {at_ms} ms node {node} leads in term {term}, which had a leader")]
    TwoLeaders {
        /// The time in milliseconds.
        at_ms: u64,
        /// The second leader.
        node: usize,
        /// The term.
        term: u64,
    },
}

/// Returns the violations in a log, in the order in which they were found.
pub fn judge(log: &[Happened]) -> Vec<Violation> {
    let mut judge = Checker::default();
    for happened in log {
        judge.observe(happened.at_ms, &happened.what);
    }
    judge.violations
}

#[derive(Default)]
struct Checker {
    violations: Vec<Violation>,
    max_voters: usize,
    max_learners: usize,
    zones: BTreeMap<usize, usize>,
    hosts: BTreeMap<usize, String>,
    invited: Nodes,
    enrolled: Nodes,
    /// The time at which each node was removed or last expired.
    removed: BTreeMap<usize, u64>,
    banned: Nodes,
    preferences: BTreeMap<usize, VoterPreference>,
    ephemeral: Nodes,
    /// The nodes that began a clean stop after the cluster had settled.
    stopping: Nodes,
    has_settled: bool,
    leader: usize,
    up_since: BTreeMap<usize, u64>,
    down_since: BTreeMap<usize, u64>,
    tokens: BTreeMap<String, (u32, u32)>,
    voters: Nodes,
    learners: Nodes,
    terms: BTreeSet<u64>,
    /// The terms with a change in progress.
    changing: BTreeSet<u64>,
    quiet: bool,
    changes: usize,
    changed_ms: u64,
}

impl Checker {
    fn report(&mut self, violation: Violation) {
        self.violations.push(violation);
    }

    fn observe(&mut self, at_ms: u64, what: &What) {
        match what {
            What::Policy { voters, learners } => {
                (self.max_voters, self.max_learners) = (*voters, *learners);
            }
            What::Comes {
                node,
                host,
                zone,
                invited,
            } => {
                self.zones.insert(*node, *zone);
                self.hosts.insert(*node, host.clone());
                if *invited {
                    self.invited.insert(*node);
                }
            }
            What::Token { token, uses } => {
                self.tokens.insert(token.clone(), (0, *uses));
            }
            What::Enrolled { node, token } => self.enrolled(at_ms, *node, token.as_ref()),
            What::Removed { node } => {
                self.banned.insert(*node);
                self.forget(at_ms, *node);
            }
            &What::Expired { node } => self.expired(at_ms, node),
            What::Declared {
                node,
                voter,
                is_ephemeral,
            } => {
                self.preferences.extend(voter.map(|voter| (*node, voter)));
                self.ephemeral.extend(is_ephemeral.then_some(*node));
            }
            What::Stops { node } => self.stopping.extend(self.has_settled.then_some(*node)),
            What::Up { node } => {
                self.down_since.remove(node);
                self.up_since.entry(*node).or_insert(at_ms);
            }
            What::Down { node } => self.down(at_ms, *node),
            &What::Leads { node, term } => {
                self.leader = node;
                if !self.terms.insert(term) {
                    self.report(Violation::TwoLeaders { at_ms, node, term });
                }
            }
            What::Begins {
                term,
                change,
                voters,
                finishes,
            } => {
                self.change_started(at_ms, *term, change);
                if let Some(voters) = voters.as_ref().filter(|_| !finishes) {
                    self.check_may_vote(at_ms, voters);
                }
                // Both the current and the proposed voters need a quorum.
                let deciding = (!finishes).then(|| self.voters.clone());
                for voters in deciding.iter().chain(voters) {
                    self.check_apparent_quorum(at_ms, voters);
                }
            }
            What::Ends { term } => {
                self.changing.remove(term);
            }
            What::Group { voters, learners } => self.group(at_ms, voters, learners),
            What::Fault { .. } => {}
            What::Quiet => {
                self.quiet = true;
                (self.changes, self.changed_ms) = (0, at_ms);
            }
            What::Over => {
                self.check_final_state(at_ms);
                self.has_settled = true;
            }
        }
    }

    fn down(&mut self, at_ms: u64, node: usize) {
        self.up_since.remove(&node);
        self.down_since.entry(node).or_insert(at_ms);
        let up = self.voters.iter().filter(|n| self.up_since.contains_key(n));
        if self.stopping.contains(&node)
            && up.count() <= self.voters.len() / 2
            && !self.live_candidates().is_subset(&self.stopping)
        {
            let voters = self.voters.clone();
            self.report(Violation::StopLostQuorum {
                at_ms,
                node,
                voters,
            });
        }
    }

    fn expired(&mut self, at_ms: u64, node: usize) {
        if !self.ephemeral.contains(&node) || self.up_since.contains_key(&node) {
            self.report(Violation::ExpiredWrongly { at_ms, node });
        }
        self.forget(at_ms, node);
    }

    fn forget(&mut self, at_ms: u64, node: usize) {
        self.enrolled.remove(&node);
        self.preferences.remove(&node);
        self.ephemeral.remove(&node);
        self.removed.insert(node, at_ms);
    }

    /// Returns a node's claim to a seat, or `None` if it must not vote. A larger one is better.
    fn claim(&self, node: &usize) -> Option<u8> {
        match self.preferences.get(node) {
            Some(VoterPreference::Never) => None,
            None if self.ephemeral.contains(node) => Some(0),
            None | Some(VoterPreference::Allow) => Some(1),
            Some(VoterPreference::Prefer) => Some(2),
        }
    }

    /// Returns the members that may vote.
    fn candidates(&self) -> impl Iterator<Item = usize> {
        let members = self.enrolled.iter().copied();
        members.filter(|n| self.claim(n).is_some())
    }

    fn live_candidates(&self) -> Nodes {
        let is_up = |n: &usize| self.up_since.contains_key(n);
        self.candidates().filter(is_up).collect()
    }

    fn check_may_vote(&mut self, at_ms: u64, voters: &Nodes) {
        for node in voters - &self.voters {
            if self.claim(&node).is_none() {
                self.report(Violation::Barred { at_ms, node });
            }
        }
    }

    fn enrolled(&mut self, at_ms: u64, node: usize, token: Option<&String>) {
        let is_namesake = |n: &&usize| **n != node && self.hosts.get(n) == self.hosts.get(&node);
        if let Some(&other) = self.enrolled.iter().find(is_namesake) {
            self.report(Violation::NameShared { at_ms, node, other });
        }
        if self.banned.contains(&node) {
            self.report(Violation::CameBack { at_ms, node });
        }
        if !self.invited.contains(&node) {
            self.report(Violation::Uninvited { at_ms, node });
        }
        self.enrolled.insert(node);
        let Some(token) = token else { return };
        let (used, uses) = self.tokens.entry(token.clone()).or_default();
        *used += 1;
        if used > uses {
            let (token, used, uses) = (token.clone(), *used, *uses);
            self.report(Violation::TokenOverused {
                at_ms,
                token,
                used,
                uses,
            });
        }
    }

    fn change_started(&mut self, at_ms: u64, term: u64, change: &str) {
        if !self.changing.insert(term) {
            let change = change.to_owned();
            self.report(Violation::TwoAtOnce { at_ms, change });
        }
    }

    /// Checks that a majority of the voters could appear live. A recent failure is not yet
    /// detectable.
    fn check_apparent_quorum(&mut self, at_ms: u64, voters: &Nodes) {
        let counts = |n: &&usize| {
            let down = self.down_since.get(n);
            down.is_none_or(|since| at_ms - since < DETECTION_MS)
        };
        let up = voters.iter().filter(counts).count();
        self.check_quorum(at_ms, voters, up);
    }

    /// Checks that `up` is a majority of the voters.
    fn check_quorum(&mut self, at_ms: u64, voters: &Nodes, up: usize) {
        if up <= voters.len() / 2 {
            let voters = voters.clone();
            self.report(Violation::NoQuorum { at_ms, voters, up });
        }
    }

    fn group(&mut self, at_ms: u64, voters: &Nodes, learners: &Nodes) {
        if self.quiet {
            self.changes += 1;
            self.changed_ms = at_ms;
        }
        let is_new = *voters != self.voters;
        // A new voter set can only have been committed with a quorum.
        if is_new && !self.voters.is_empty() {
            let is_up = |n: &&usize| self.up_since.contains_key(n);
            let up = voters.iter().filter(is_up).count();
            self.check_quorum(at_ms, voters, up);
        }
        // Allow an extra learner for each missing voter, and one more during a learner's
        // replacement.
        let extra = self.max_voters.saturating_sub(voters.len()) + 1;
        let is_odd = voters.len() % 2 == 1;
        if !is_odd || voters.len() > self.max_voters || learners.len() > self.max_learners + extra {
            let (voters, learners) = (voters.len(), learners.len());
            self.report(Violation::Seats {
                at_ms,
                voters,
                learners,
            });
        }
        let before = &self.voters | &self.learners;
        self.check_enrolled(at_ms, &(&(voters | learners) - &before), DETECTION_MS);
        (self.voters, self.learners) = (voters.clone(), learners.clone());
    }

    /// Checks that the nodes are on the roster, or were removed within the grace period.
    fn check_enrolled(&mut self, at_ms: u64, nodes: &Nodes, grace_ms: u64) {
        for node in nodes - &self.enrolled {
            let removed = self.removed.get(&node);
            if removed.is_none_or(|since| at_ms - since > grace_ms) {
                self.report(Violation::NotEnrolled { at_ms, node });
            }
        }
    }

    /// Returns the expected number of voters for the members that may vote.
    fn wanted(&self) -> usize {
        match self.candidates().count() {
            0..=2 => 1,
            3..=4 => 3,
            _ => self.max_voters,
        }
    }

    fn check_final_state(&mut self, at_ms: u64) {
        let rest_ms = at_ms - self.changed_ms;
        let changes = self.changes;
        if rest_ms < MIN_STABLE_MS || changes > MAX_CHANGES {
            self.report(Violation::Restless { changes, rest_ms });
        }
        let learners = self.learners.clone();
        self.check_enrolled(at_ms, &learners, 0);
        self.check_expired(at_ms);
        let alive = self.live_candidates();
        let wanted = self.wanted();
        if alive.len() < wanted {
            return;
        }
        let voters = self.voters.clone();
        let dead: Nodes = &voters - &alive;
        if voters.len() != wanted || !dead.is_empty() {
            self.report(Violation::NotConverged {
                voters,
                wanted,
                dead,
            });
            return;
        }
        if self.learners.len() > self.max_learners {
            self.report(Violation::Seats {
                at_ms,
                voters: voters.len(),
                learners: self.learners.len(),
            });
        }
        self.check_choice(at_ms, &alive);
    }

    fn check_expired(&mut self, at_ms: u64) {
        for node in self.ephemeral.clone() {
            let down = self.down_since.get(&node);
            if down.is_some_and(|since| at_ms - since > EXPIRY_MS) {
                self.report(Violation::NeverExpired { node });
            }
        }
    }

    /// Checks that the voters have the best claims, and span as many zones as those claims allow.
    fn check_choice(&mut self, at_ms: u64, alive: &Nodes) {
        let Some(voter) = self.voters.iter().copied().min_by_key(|n| self.claim(n)) else {
            return;
        };
        let lowest = self.claim(&voter);
        let mut others = alive.difference(&self.voters);
        if let Some(&other) = others.find(|n| self.claim(n) > lowest) {
            return self.report(Violation::Outranked { voter, other });
        }
        let is_settled = |n: &usize| {
            let since = self.up_since.get(n);
            since.is_some_and(|since| at_ms - since > SETTLED_MS + MIN_STABLE_MS)
        };
        let zones = |nodes: &Nodes| {
            let zones = nodes.iter().filter_map(|n| self.zones.get(n));
            zones.collect::<BTreeSet<_>>().len()
        };
        // No better spread justifies replacing the leader, or a voter with a better claim.
        let is_fixed = |n: &usize| *n == self.leader || self.claim(n) > lowest;
        let fixed: Nodes = self.voters.iter().copied().filter(is_fixed).collect();
        let is_equal = |n: &usize| is_settled(n) && self.claim(n) == lowest;
        let equal: Nodes = alive.iter().copied().filter(is_equal).collect();
        let open_seats = self.voters.len() - fixed.len();
        let possible = zones(&(&fixed | &equal)).min(zones(&fixed) + open_seats);
        let zones = zones(&self.voters);
        if zones < possible {
            self.report(Violation::NotSpread { zones, possible });
        }
    }
}

#[cfg(test)]
mod tests;
