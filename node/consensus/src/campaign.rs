//! A pure state machine that decides when to start an election. A node campaigns only after the
//! leader's lease has expired and a majority has granted a pre-vote (Ongaro's thesis, §9.6), so a
//! node that returns from a partition does not disrupt the leader.
//!
//! It replaces openraft's election timer (`enable_elect(false)`). The lease is at least openraft's
//! `election_timeout_max`, during which followers grant no vote.

use hale_model::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// openraft refuses a vote up to and including the lease's last moment.
const LEASE_MARGIN: Duration = Duration::from_millis(1);
/// The time after which a leadership transfer is abandoned.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(3);
/// Each attempt raises the term, so a transfer falls back to normal elections after this many.
const MAX_HANDOVER_ATTEMPTS: u32 = 5;

/// Election timing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// The time after leader contact in which no election starts.
    pub lease: Duration,
    /// The maximum random delay after the lease, which avoids split votes.
    pub spread: Duration,
    /// The timeout of a pre-vote round.
    pub retry: Duration,
}

impl Default for Settings {
    /// Tolerates 5 missed heartbeats at an interval of 60 ms.
    fn default() -> Self {
        Self {
            lease: Duration::from_millis(300),
            spread: Duration::from_millis(150),
            retry: Duration::from_millis(80),
        }
    }
}

/// An input to the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Time passed.
    Tick,
    /// An append or heartbeat from a current leader was accepted.
    LeaderContact,
    /// This node became the leader.
    Leading,
    /// This node is no longer the leader.
    Following,
    /// A peer responded to a pre-vote.
    PreVoted {
        /// The round of the request.
        round: u64,
        /// The responding voter.
        from: NodeId,
        /// Whether the peer has lost the leader too, and its log is not ahead of this node's.
        granted: bool,
    },
    /// The voter set changed.
    Group {
        /// The voters of each configuration. There are two during joint consensus.
        configs: Vec<BTreeSet<NodeId>>,
        /// This node, whether it votes or not.
        me: NodeId,
    },
    /// The leader is transferring leadership to this node and has stopped its heartbeats.
    TakeOver,
    /// Whether this node may campaign: its disk accepts writes and it is not about to stop.
    Able(bool),
    /// An election that this node started ended without success.
    Lost,
}

/// An action for the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Request pre-votes.
    RequestPreVotes {
        /// The round, which each response must repeat.
        round: u64,
        /// All other voters.
        of: Vec<NodeId>,
    },
    /// Start an election with openraft's `trigger().elect()`.
    Elect,
}

#[derive(Debug)]
enum Phase {
    /// Starts a pre-vote at `due` unless a leader makes contact.
    Waiting {
        due: Duration,
    },
    /// Collects pre-votes.
    PreVoting {
        until: Duration,
        granted: BTreeSet<NodeId>,
    },
    /// Awaits the election's result, and starts over at `until`.
    Candidate {
        until: Duration,
    },
    /// Was chosen as the successor, and starts an election at `due`.
    TakingOver {
        due: Duration,
        until: Duration,
        attempts: u32,
    },
    Leading,
}

/// The election timer. Times are relative to the process's start, which counts as leader contact.
#[derive(Debug)]
pub struct Campaign {
    settings: Settings,
    rng: SplitMix,
    configs: Vec<BTreeSet<NodeId>>,
    /// The union of the configurations.
    voters: BTreeSet<NodeId>,
    me: Option<NodeId>,
    eligible: bool,
    last_contact: Duration,
    round: u64,
    phase: Phase,
}

impl Campaign {
    /// Creates a timer with no known voters. `seed` must differ between nodes and between starts.
    pub fn new(settings: Settings, seed: u64) -> Self {
        let mut this = Self {
            settings,
            rng: SplitMix(seed),
            configs: vec![],
            voters: BTreeSet::new(),
            me: None,
            eligible: true,
            last_contact: Duration::ZERO,
            round: 0,
            phase: Phase::Waiting {
                due: Duration::ZERO,
            },
        };
        this.await_leader();
        this
    }

    /// Replaces the settings. Timers that are running keep their deadlines.
    pub fn adjust(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Handles an event and returns the effects that are due.
    pub fn on(&mut self, now: Duration, event: Event) -> Vec<Effect> {
        match event {
            Event::Tick => {}
            Event::LeaderContact => self.record_contact(now),
            Event::Leading => self.phase = Phase::Leading,
            Event::Following => self.follow(now),
            Event::PreVoted {
                round,
                from,
                granted,
            } => self.count_pre_vote(round, from, granted),
            Event::Group { configs, me } => self.set_voters(now, configs, me),
            Event::TakeOver => self.take_over(now),
            Event::Able(eligible) => {
                let is_new = eligible && !self.eligible;
                self.eligible = eligible;
                if is_new {
                    self.back_off(now);
                    self.skip_wait_if_alone(now);
                }
            }
            Event::Lost => {
                if matches!(self.phase, Phase::Candidate { .. }) {
                    self.back_off(now);
                }
            }
        }
        self.advance(now)
    }

    /// Returns when the next [`Event::Tick`] is due.
    pub fn next_due(&self) -> Option<Duration> {
        if !self.may_campaign() {
            return None;
        }
        match &self.phase {
            Phase::Waiting { due } => Some(*due),
            Phase::PreVoting { until, .. } | Phase::Candidate { until } => Some(*until),
            Phase::TakingOver { due, until, .. } => Some(*due.min(until)),
            Phase::Leading => None,
        }
    }

    /// Returns whether to grant a pre-vote to a node whose log is up to date. That requires that
    /// this node is not the leader and has had no leader contact within the lease.
    pub fn would_grant(&self, now: Duration) -> bool {
        !matches!(self.phase, Phase::Leading) && now > self.last_contact + self.settings.lease
    }

    fn may_campaign(&self) -> bool {
        self.eligible && self.me.is_some_and(|me| self.voters.contains(&me))
    }

    fn is_alone(&self) -> bool {
        self.me.is_some_and(|me| self.voters.iter().eq([&me]))
    }

    /// Returns whether these voters and this node are a majority of each configuration, as an
    /// election requires. With less, nodes that cannot win would keep raising the term above that
    /// of the node that can.
    fn is_quorum(&self, granted: &BTreeSet<NodeId>) -> bool {
        let agrees = |voter: &&NodeId| granted.contains(voter) || Some(**voter) == self.me;
        let mut configs = self.configs.iter();
        configs.all(|voters| voters.iter().filter(agrees).count() > voters.len() / 2)
    }

    fn record_contact(&mut self, now: Duration) {
        self.last_contact = now;
        match &mut self.phase {
            // A late message from the old leader restarts the lease.
            Phase::TakingOver { due, .. } => *due = now + self.settings.lease + LEASE_MARGIN,
            Phase::Leading => {}
            _ => self.await_leader(),
        }
    }

    /// Steps down and waits a full lease, as this node's followers do.
    fn follow(&mut self, now: Duration) {
        if matches!(self.phase, Phase::Leading) {
            self.last_contact = now;
            self.await_leader();
        }
    }

    fn count_pre_vote(&mut self, round: u64, from: NodeId, is_granted: bool) {
        let is_expected =
            round == self.round && self.voters.contains(&from) && Some(from) != self.me;
        if let Phase::PreVoting { granted, .. } = &mut self.phase
            && is_expected
            && is_granted
        {
            granted.insert(from);
        }
    }

    fn set_voters(&mut self, now: Duration, configs: Vec<BTreeSet<NodeId>>, me: NodeId) {
        if self.configs == configs && self.me == Some(me) {
            return;
        }
        let voters: BTreeSet<NodeId> = configs.iter().flatten().copied().collect();
        self.configs = configs;
        if let Phase::PreVoting { granted, .. } = &mut self.phase {
            granted.retain(|from| voters.contains(from));
        }
        self.voters = voters;
        self.me = Some(me);
        self.skip_wait_if_alone(now);
    }

    /// Skips the wait for a sole voter, because no other node can be the leader.
    fn skip_wait_if_alone(&mut self, now: Duration) {
        if self.is_alone()
            && let Phase::Waiting { due } = &mut self.phase
        {
            *due = now;
        }
    }

    fn take_over(&mut self, now: Duration) {
        if matches!(self.phase, Phase::Leading) || !self.may_campaign() {
            return;
        }
        self.phase = Phase::TakingOver {
            due: now.max(self.last_contact + self.settings.lease + LEASE_MARGIN),
            until: now + HANDOVER_TIMEOUT,
            attempts: MAX_HANDOVER_ATTEMPTS,
        };
    }

    /// Schedules a pre-vote for a random time after the leader's lease expires.
    fn await_leader(&mut self) {
        let due = self.last_contact
            + self.settings.lease
            + LEASE_MARGIN
            + self.random(self.settings.spread);
        self.phase = Phase::Waiting { due };
    }

    /// Schedules a pre-vote after a random delay that starts no earlier than the lease's end.
    fn back_off(&mut self, now: Duration) {
        if !matches!(self.phase, Phase::Leading) {
            let earliest = self.last_contact + self.settings.lease + LEASE_MARGIN;
            let due = earliest.max(now) + self.random(self.settings.spread);
            self.phase = Phase::Waiting { due };
        }
    }

    fn advance(&mut self, now: Duration) -> Vec<Effect> {
        if !self.may_campaign() {
            return vec![];
        }
        if let Phase::PreVoting { until, granted } = &self.phase {
            if self.is_quorum(granted) {
                return self.elect(now);
            }
            if *until <= now {
                // Retry sooner than the spread, because the other voters' timers are running too.
                let due = now + self.random(self.settings.retry / 2);
                self.phase = Phase::Waiting { due };
            }
        }
        match self.phase {
            Phase::Waiting { due } if due <= now => self.start_pre_vote(now),
            Phase::Candidate { until } if until <= now => self.start_pre_vote(now),
            Phase::TakingOver {
                due,
                until,
                attempts,
            } => self.attempt_takeover(now, due, until, attempts),
            _ => vec![],
        }
    }

    fn start_pre_vote(&mut self, now: Duration) -> Vec<Effect> {
        if self.is_alone() {
            return self.elect(now);
        }
        self.round += 1;
        self.phase = Phase::PreVoting {
            until: now + self.settings.retry.max(LEASE_MARGIN),
            granted: BTreeSet::new(),
        };
        let others = self.voters.iter().copied().filter(|v| Some(*v) != self.me);
        vec![Effect::RequestPreVotes {
            round: self.round,
            of: others.collect(),
        }]
    }

    fn elect(&mut self, now: Duration) -> Vec<Effect> {
        let until = now + self.settings.lease + LEASE_MARGIN + self.random(self.settings.spread);
        self.phase = Phase::Candidate { until };
        vec![Effect::Elect]
    }

    /// Starts elections without a pre-vote. Several may be needed, because the old leader's lease
    /// can end slightly later on other voters.
    fn attempt_takeover(
        &mut self,
        now: Duration,
        due: Duration,
        until: Duration,
        attempts: u32,
    ) -> Vec<Effect> {
        if until <= now {
            self.back_off(now);
            return vec![];
        }
        if now < due {
            return vec![];
        }
        if attempts <= 1 {
            return self.elect(now);
        }
        self.phase = Phase::TakingOver {
            due: now + (self.settings.spread / 4).max(LEASE_MARGIN),
            until,
            attempts: attempts - 1,
        };
        vec![Effect::Elect]
    }

    fn random(&mut self, below: Duration) -> Duration {
        let range = below.as_micros() as u64;
        let micros = self.rng.next().checked_rem(range).unwrap_or(0);
        Duration::from_micros(micros)
    }
}

/// SplitMix64 (Steele, Lea, Flood 2014), for timer jitter. It is not cryptographically secure.
#[derive(Debug)]
struct SplitMix(u64);

impl SplitMix {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ z >> 31
    }
}

#[cfg(test)]
mod tests;
