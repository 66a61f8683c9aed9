//! Judges the closed connections of one port, whatever its protocol. No I/O.
//!
//! A client is compared only with what its own address has had before. Scanners, spammers and monitors
//! have never had the larger exchanges, so nothing is missed while they are the only clients.

use super::habit::Habit;
use super::sessions::Sessions;
use super::signs::{Evidence, Sign};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// Sizes are counted in levels, 4 for each doubling, from 108 bytes to 16 MiB. Below that, a shorter
/// name in a request would already change the level.
const LEVELS_PER_DOUBLING: f32 = 4.0;
const OMITTED_LEVELS: f32 = 26.0;
const MAX_LEVEL: u8 = 70;
/// So many levels mean about 30 % less, and a quarter.
const LESS: usize = 2;
const FAR_LESS: usize = 8;
const MAX_CLIENTS: usize = 512;
/// A client that waits this long for a reply has timed out, or is polling.
pub(super) const MIN_WAIT: Duration = Duration::from_secs(1);
/// The waits among prompt replies that show long polls, or a protocol without replies.
const MIN_USUAL_WAITS: u16 = 3;

/// How a client's last message was treated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reply {
    Prompt,
    Late,
    /// The client waited, and left without one.
    Missing,
}

/// A connection on which a client has sent something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Exchange {
    /// 16 bits of a hash of its address.
    pub(super) client: u16,
    /// The bytes that the client sent, and those that it got.
    pub(super) bytes: [u64; 2],
    /// How many of its messages got a reply, as far as TCP segments show.
    pub(super) turns: u32,
    pub(super) reply: Reply,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Exchanges {
    /// The highest levels of each client that has had a reply.
    clients: BTreeMap<u16, [u8; 2]>,
    /// For each direction and level, the exchanges that reach it.
    levels: [Vec<Habit>; 2],
    pub(super) replies: Habit,
    /// The late and missing replies while others are prompt.
    waits: Habit,
    pub(super) sessions: Sessions,
}

fn level(bytes: u64) -> u8 {
    let level = LEVELS_PER_DOUBLING * (bytes as f32).log2() - OMITTED_LEVELS;
    (level as u8).min(MAX_LEVEL)
}

fn highest(one: [u8; 2], other: [u8; 2]) -> [u8; 2] {
    [one[0].max(other[0]), one[1].max(other[1])]
}

impl Exchanges {
    /// Records the connections of one poll.
    pub(super) fn record(&mut self, exchanges: &[Exchange], is_failing: bool) {
        let has = |reply| exchanges.iter().any(|exchange| exchange.reply == reply);
        let has_waited = has(Reply::Late) || has(Reply::Missing);
        let is_prompt = has(Reply::Prompt);
        self.waits.record(has_waited && is_prompt, is_prompt, false);

        // Where clients wait as a rule, one that leaves shows nothing.
        let expects_waits = self.waits.has_hits(MIN_USUAL_WAITS);
        let mut reached = [0; 2];
        let mut expected = [0; 2];
        let mut has_regulars = false;
        for exchange in exchanges {
            let is_answered = exchange.reply != Reply::Missing;
            if let Some(known) = self.clients.get(&exchange.client)
                && (is_answered || !expects_waits)
            {
                expected = highest(expected, *known);
                has_regulars = true;
            }
            if is_answered {
                let levels = exchange.bytes.map(level);
                reached = highest(reached, levels);
                self.remember(exchange.client, levels);
            }
        }

        let known = |exchange: &&Exchange| self.clients.contains_key(&exchange.client);
        let answered = exchanges.iter().filter(|one| one.reply != Reply::Missing);
        self.sessions.record(answered.filter(known), is_failing);

        let has_replied = is_prompt || has(Reply::Late);
        self.replies.record(has_replied, has_regulars, is_failing);
        for (direction, habits) in self.levels.iter_mut().enumerate() {
            let reached = usize::from(reached[direction]);
            let expected = usize::from(expected[direction]);
            habits.resize(habits.len().max(reached), Habit::default());
            for (below, habit) in habits.iter_mut().enumerate() {
                habit.record(below < reached, below < expected, is_failing);
            }
        }
    }

    fn remember(&mut self, client: u16, levels: [u8; 2]) {
        // Those with the smallest exchanges tell the least.
        if self.clients.len() >= MAX_CLIENTS && !self.clients.contains_key(&client) {
            let mut all = Vec::from_iter(std::mem::take(&mut self.clients));
            all.sort_by_key(|(_, [sent, got])| u16::from(*sent) + u16::from(*got));
            self.clients = all.into_iter().rev().take(MAX_CLIENTS / 2).collect();
            let sessions = &mut self.sessions.clients;
            sessions.retain(|client, _| self.clients.contains_key(client));
        }
        let known = self.clients.entry(client).or_default();
        *known = highest(*known, levels);
    }

    pub(super) fn excuse(&mut self) {
        self.replies.excuse();
        self.sessions.excuse();
        self.levels.iter_mut().flatten().for_each(Habit::excuse);
    }

    /// Returns whether the last poll had exchanges as large as the largest usual ones.
    pub(super) fn has_served(&self) -> bool {
        let all = self.levels.iter().flatten().chain([&self.replies]);
        let mut usual = all.filter(|habit| habit.is_usual());
        self.replies.is_usual() && usual.all(|habit| habit.absence == 0)
    }

    /// Returns how the port treats its regular clients differently. Sizes count once they have been
    /// smaller for `min_polls`.
    pub(super) fn sign(&self, port: u16, min_polls: u16) -> Option<Sign> {
        if self.replies.has_ceased() {
            let text = format!("its clients on port {port} give up without a reply");
            return Some(Sign::deviation(Evidence::Connections, text));
        }

        // A deploy changes sizes too, and a probe or an access log would only see the same change.
        let has_ceased = |habit: &&Habit| habit.has_ceased() && habit.absence >= min_polls;
        let [sent, got] = [0, 1].map(|n| self.levels[n].iter().filter(has_ceased).count());
        let how = match (sent, got) {
            (_, FAR_LESS..) => "get far less than usual",
            (LESS.., _) => "leave earlier than usual",
            (_, LESS..) => "get less than usual",
            _ => return None,
        };
        let text = format!("its clients on port {port} {how}");
        Some(Sign::hint(Evidence::Connections, text, Evidence::Lines))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_clients_and_sizes_fits_the_limits() {
        let mut port = Exchanges::default();
        let all = (0..=u16::MAX).map(|client| Exchange {
            client,
            bytes: [client.into(), u64::MAX >> (client % 64)],
            turns: 8,
            reply: Reply::Prompt,
        });
        port.record(&Vec::from_iter(all), false);
        assert!(port.clients.len() <= MAX_CLIENTS);
        assert!(port.sessions.clients.len() <= MAX_CLIENTS);
        assert_eq!(port.levels[1].len(), usize::from(MAX_LEVEL));
        assert_eq!([0, 107, 108].map(level), [0, 0, 1]);
    }
}
