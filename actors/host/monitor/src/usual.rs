//! Learns what a service has done while it worked: whom it served, how, and which errors it logged.

use crate::table::QUIET_PERIOD;
use hale_model::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Beyond this, the half that was seen longest ago is forgotten.
const MAX_HABITS: usize = 8192;
/// A size is usual, and a client a regular one, after this many successes.
const MIN_SUCCESSES: u16 = 3;
/// At this count, the counts are halved.
const MAX_SUCCESSES: u16 = 1000;
/// Failures are usual if they interrupt more than 1 in this many successes.
const USUAL_INTERRUPTIONS: u16 = 5;
/// An average moves by 1 in this many parts towards a new value.
const AVERAGE_PARTS: f32 = 8.0;

/// Where a service's replies are seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Channel {
    /// Its own access logs.
    Log,
    /// Those of the proxy that forwards to it.
    Proxy,
    /// The closed connections of a port.
    Port(u16),
}

/// What a habit is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Topic {
    /// A route, for any client.
    Route(Channel, u32),
    /// A route and one client.
    Client(Channel, u32, u32),
    /// The hash of an error's wording.
    Error(u32),
}

/// How something has gone while the service worked.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Habit {
    successes: u16,
    /// The successes that came right after a failure.
    interruptions: u16,
    pub(crate) has_failed: bool,
    /// The latest success, and its client.
    pub(crate) seen_at: Timestamp,
    pub(crate) client: u32,
    /// The averages of the bytes in each direction, and of the duration.
    pub(crate) bytes: [Option<f32>; 2],
    pub(crate) seconds: Option<f32>,
    /// The average of the seconds from one success to the next.
    pub(crate) interval: Option<f32>,
}

impl Habit {
    /// Counts a success.
    pub(crate) fn succeed(&mut self, now: Timestamp) {
        let interval = now.since(std::mem::replace(&mut self.seen_at, now));
        if interval < QUIET_PERIOD && self.successes > 0 {
            self.interval = towards(self.interval, Some(interval.as_secs_f32()), f32::MAX);
        }

        self.interruptions += u16::from(std::mem::take(&mut self.has_failed));
        self.successes += 1;
        if self.successes >= MAX_SUCCESSES {
            self.successes /= 2;
            self.interruptions /= 2;
        }
    }

    /// Moves the averages towards a reply. One download must not make all other replies look small.
    pub(crate) fn measure(&mut self, bytes: [Option<f32>; 2], seconds: Option<f32>) {
        for (usual, new) in self.bytes.iter_mut().zip(bytes) {
            *usual = towards(*usual, new, 2.0 * usual.unwrap_or_default() + 1.0);
        }
        self.seconds = towards(self.seconds, seconds, f32::MAX);
    }

    pub(crate) fn is_established(&self) -> bool {
        self.successes >= MIN_SUCCESSES
    }

    /// Returns whether it often fails while the service works, as a long poll or a lookup does.
    pub(crate) fn often_fails(&self) -> bool {
        self.interruptions >= MIN_SUCCESSES
            && self.interruptions > self.successes / USUAL_INTERRUPTIONS
    }
}

/// Moves an average towards a value, of which at most `limit` counts.
fn towards(usual: Option<f32>, new: Option<f32>, limit: f32) -> Option<f32> {
    match usual.zip(new) {
        Some((usual, new)) => Some(usual + (new.min(limit) - usual) / AVERAGE_PARTS),
        None => new.or(usual),
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Usual(BTreeMap<Topic, Habit>);

impl Usual {
    pub(crate) fn get(&self, topic: Topic) -> Option<&Habit> {
        self.0.get(&topic)
    }

    pub(crate) fn get_mut(&mut self, topic: Topic) -> Option<&mut Habit> {
        self.0.get_mut(&topic)
    }

    /// Returns a habit, which is new if there was none.
    pub(crate) fn entry(&mut self, topic: Topic) -> &mut Habit {
        if self.0.len() >= MAX_HABITS && !self.0.contains_key(&topic) {
            let mut all = Vec::from_iter(std::mem::take(&mut self.0));
            all.sort_by_key(|(_, habit)| std::cmp::Reverse((habit.seen_at, habit.successes)));
            self.0 = all.into_iter().take(MAX_HABITS / 2).collect();
        }
        self.0.entry(topic).or_default()
    }

    pub(crate) fn forget(&mut self, is_selected: impl Fn(Topic, &Habit) -> bool) {
        self.0.retain(|topic, habit| !is_selected(*topic, habit));
    }

    /// Returns what may be stored. Access logs are read again, so their paths stay in memory.
    pub(crate) fn lasting(&self) -> Vec<(Topic, Habit)> {
        let all = self.0.iter().filter(|(topic, habit)| match topic {
            Topic::Route(Channel::Port(_), _) | Topic::Error(_) => true,
            Topic::Client(Channel::Port(_), ..) => habit.is_established(),
            Topic::Route(..) | Topic::Client(..) => false,
        });
        all.map(|(topic, habit)| (*topic, *habit)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_clients_fits_the_limit_and_leaves_a_regular_one() {
        let mut usual = Usual::default();
        let topic = |client| Topic::Client(Channel::Log, 0, client);
        for client in 1..50_000 {
            let now = Timestamp::from_secs(i64::from(client / 100));
            usual.entry(topic(client)).succeed(now);
            usual.entry(topic(0)).succeed(now);
        }
        assert!(usual.0.len() <= MAX_HABITS);
        assert!(usual.get(topic(0)).unwrap().is_established());
    }

    #[test]
    fn one_download_hardly_moves_the_usual_size() {
        let mut habit = Habit::default();
        for bytes in [1000.0, 1e9] {
            habit.measure([None, Some(bytes)], None);
        }
        assert!(habit.bytes[1].unwrap() < 1200.0);
    }
}
