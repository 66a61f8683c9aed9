//! What is to be done later. Every timer comes, however late; those that are late together come
//! in foca's own order.

use crate::identity::{Contact, Id};
use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::time::Duration;

/// What a timer is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Alarm {
    Foca(foca::Timer<Id>),
    /// Ask the seeds again, while there is nobody else.
    Seeds,
    /// Exchange everything with somebody.
    Exchange,
    /// Tell a profile that has changed.
    Profile,
    /// Say hello to a member that is said to be down.
    Greet(Contact),
    /// Say hello to some, while nobody has answered since this node's last life began.
    Rejoin,
}

#[derive(Debug, PartialEq, Eq)]
struct Due {
    at: Duration,
    /// Those of one moment keep the order in which they were set.
    number: u64,
    alarm: Alarm,
}

impl Ord for Due {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

impl PartialOrd for Due {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Timers {
    heap: BinaryHeap<Reverse<Due>>,
    number: u64,
    /// foca's gossip timer, which is kept apart because it does nothing while there is no news. A
    /// new one makes the previous one obsolete.
    gossip: Option<(Duration, Alarm)>,
}

impl Timers {
    pub(crate) fn set(&mut self, at: Duration, alarm: Alarm) {
        if matches!(alarm, Alarm::Foca(foca::Timer::PeriodicGossip(_))) {
            self.gossip = Some((at, alarm));
            return;
        }
        self.number += 1;
        self.heap.push(Reverse(Due {
            at,
            number: self.number,
            alarm,
        }));
    }

    /// Delays each timer by what `delay` returns for it.
    pub(crate) fn postpone(&mut self, delay: impl Fn(&Alarm) -> Duration) {
        let postponed = self.heap.drain().map(|Reverse(due)| {
            let at = due.at + delay(&due.alarm);
            Reverse(Due { at, ..due })
        });
        self.heap = postponed.collect();
    }

    /// Returns when to wake up. Without news, the gossip timer waits for another wake-up.
    pub(crate) fn next(&self, has_news: bool) -> Option<Duration> {
        let gossip = self.gossip.iter().filter(|_| has_news).map(|(at, _)| *at);
        gossip
            .chain(self.heap.peek().map(|Reverse(due)| due.at))
            .min()
    }

    /// All that is due at `now`.
    pub(crate) fn due(&mut self, now: Duration) -> Vec<Alarm> {
        let mut due = vec![];
        while self.next(false).is_some_and(|at| at <= now) {
            due.extend(self.heap.pop().map(|Reverse(d)| d.alarm));
        }
        due.extend(
            self.gossip
                .take_if(|(at, _)| *at <= now)
                .map(|(_, alarm)| alarm),
        );
        due.sort_by(|a, b| match (a, b) {
            (Alarm::Foca(a), Alarm::Foca(b)) => a.cmp(b),
            _ => Ordering::Equal,
        });
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gossip_timer_wakes_a_node_only_if_there_is_news() {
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
