//! The timer queue. Every timer fires, however late.

use crate::identity::{Contact, Id};
use hale_model::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;

/// The action to take when a timer fires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Alarm {
    Foca(foca::Timer<Id>),
    /// Retry the seeds while no member is known.
    Seeds,
    /// Exchange the full state with a random member.
    Exchange,
    /// Broadcast a changed profile.
    Profile,
    /// Broadcast the unchanged profile once more.
    RepeatProfile,
    /// Contact a member that was declared down.
    Announce(Contact),
    /// Contact some members while none has responded to the current incarnation.
    Rejoin,
    /// Handle a packet again that named a node which was not on the roster.
    Replay {
        from: NodeId,
        packet: Vec<u8>,
    },
    /// Continue a suspicion that this node raised.
    Suspicion {
        member: foca::Member<Id>,
        /// The rest of the timeout, before this node's health lengthens it.
        left: Duration,
    },
}

#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// By deadline and number, which keeps equal deadlines in insertion order.
    queue: BTreeMap<(Duration, u64), Alarm>,
    number: u64,
    /// foca's gossip timer, which is kept apart because it does nothing while there are no updates.
    /// A new one makes the previous one obsolete.
    gossip: Option<(Duration, Alarm)>,
}

impl Timers {
    pub(crate) fn set(&mut self, at: Duration, alarm: Alarm) {
        if matches!(alarm, Alarm::Foca(foca::Timer::PeriodicGossip(_))) {
            self.gossip = Some((at, alarm));
            return;
        }
        self.number += 1;
        self.queue.insert((at, self.number), alarm);
    }

    pub(crate) fn cancel(&mut self, matches: impl Fn(&Alarm) -> bool) {
        self.queue.retain(|_, alarm| !matches(alarm));
    }

    pub(crate) fn pending(&self) -> impl Iterator<Item = &Alarm> {
        self.queue.values()
    }

    /// Returns when to wake up. Without updates, the gossip timer waits for another wake-up.
    pub(crate) fn next(&self, has_updates: bool) -> Option<Duration> {
        let gossip = self.gossip.iter().filter(|_| has_updates);
        let first = self.queue.keys().next().map(|(at, _)| *at);
        gossip.map(|(at, _)| *at).chain(first).min()
    }

    /// Removes and returns the timers that are due at `now`.
    pub(crate) fn due(&mut self, now: Duration) -> Vec<Alarm> {
        let mut due = vec![];
        while self.next(false).is_some_and(|at| at <= now) {
            due.extend(self.queue.pop_first().map(|(_, alarm)| alarm));
        }
        due.extend(
            self.gossip
                .take_if(|(at, _)| *at <= now)
                .map(|(_, alarm)| alarm),
        );
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gossip_timer_wakes_a_node_only_with_pending_updates() {
        let (mut timers, ms) = (Timers::default(), Duration::from_millis);
        let gossip = Alarm::Foca(foca::Timer::PeriodicGossip(0));
        timers.set(ms(200), gossip.clone());
        timers.set(ms(1000), Alarm::Exchange);
        assert_eq!(timers.next(true), Some(ms(200)));
        assert_eq!(timers.next(false), Some(ms(1000)));
        assert_eq!(timers.due(ms(199)), []);
        assert_eq!(timers.due(ms(1000)), [Alarm::Exchange, gossip]);
        assert_eq!(timers.next(true), None);
    }
}
