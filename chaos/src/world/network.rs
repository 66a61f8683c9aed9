//! The simulated network, which delays, drops, duplicates and reorders packets, and can be
//! partitioned.

use super::group::Slot;
use super::{Due, World};
use hale_model::ledger::{Answer, Command};

const MAX_DELAY_MS: u64 = 400;
const DUPLICATES_PER_MILLE: u64 = 20;
/// The least delay of a packet on a wide-area network.
const WIDE_AREA_DELAY_MS: u64 = 150;

/// Returns the packet loss without a fault, per mille.
pub(super) fn usual_loss(is_wide_area: bool) -> u64 {
    if is_wide_area { 10 } else { 30 }
}

/// A message between hosts.
#[derive(Debug, Clone)]
pub(super) enum Message {
    /// Replicates a suffix of the leader's log.
    Append(Append),
    /// A follower's term and its response to `Append` or `Install`.
    Appended(u64, Matched),
    /// A snapshot for a follower that is far behind.
    Install(Install),
    /// A command for the leader.
    Propose { ask: u64, command: Box<Command> },
    /// Requests the index that must be applied before a read.
    ReadIndex { ask: u64 },
    /// Asks a follower to confirm the sender's leadership in this term.
    Confirm { term: u64, round: u64 },
    /// Confirms the leadership.
    Confirmed { term: u64, round: u64 },
    /// The response to `ReadIndex`.
    ReadAt { ask: u64, index: usize },
    /// The result of a command, or `None` if the recipient could not accept it.
    Answered { ask: u64, answer: Option<Answer> },
}

/// A follower's durable length or, after a log mismatch, the length to retry from.
pub(super) type Matched = Result<usize, usize>;

#[derive(Debug, Clone)]
pub(super) struct Append {
    pub(super) term: u64,
    /// The index and term of the preceding entry.
    pub(super) before: (usize, u64),
    pub(super) slots: Vec<Slot>,
    pub(super) commit: usize,
}

#[derive(Debug, Clone)]
pub(super) struct Install {
    pub(super) term: u64,
    pub(super) log: Vec<Slot>,
    pub(super) state: Vec<u8>,
    pub(super) chain: Vec<hale_model::Digest>,
}

impl Message {
    /// Returns whether the message may arrive twice. A duplicate command models a client's retry.
    /// Other commands use a stream and arrive at most once.
    fn may_be_duplicated(&self) -> bool {
        match self {
            Self::Propose { command, .. } => command.is_retryable(),
            _ => true,
        }
    }
}

impl World {
    pub(super) fn can_send(&self, from: usize, to: usize) -> bool {
        from == to || !self.cuts.contains(&(from, to))
    }

    pub(super) fn send(&mut self, from: usize, to: usize, message: Message) {
        if from == to {
            self.after(0, Due::Message { from, to, message });
            return;
        }
        if !self.can_send(from, to) || self.rng.chance(self.loss) {
            return;
        }
        let distance_ms = u64::from(self.is_wide_area) * WIDE_AREA_DELAY_MS;
        if message.may_be_duplicated() && self.rng.chance(DUPLICATES_PER_MILLE) {
            let ms = distance_ms + self.rng.within(1, MAX_DELAY_MS);
            let message = message.clone();
            self.after(ms, Due::Message { from, to, message });
        }
        // Most packets are fast. A few are slow and get reordered.
        let slow = self.rng.chance(200);
        let ms = distance_ms + self.rng.within(1, if slow { MAX_DELAY_MS } else { 20 });
        self.after(ms, Due::Message { from, to, message });
    }

    pub(super) fn receive(&mut self, from: usize, to: usize, message: Message) {
        if !self.hosts[to].up || !self.can_send(from, to) {
            return;
        }
        match message {
            Message::Append(append) => self.append(from, to, append),
            Message::Appended(term, len) => self.appended(from, to, term, len),
            Message::Install(install) => self.install(from, to, install),
            Message::Propose { ask, command } => self.propose(from, to, ask, *command),
            Message::ReadIndex { ask } => self.read_index(from, to, ask),
            Message::Confirm { term, round } => self.confirm(from, to, term, round),
            Message::Confirmed { term, round } => self.confirmed(from, to, term, round),
            Message::ReadAt { ask, index } => self.read_at(to, ask, index),
            Message::Answered { ask, answer } => self.on_response(to, ask, answer),
        }
    }
}
