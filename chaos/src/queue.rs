//! An event queue that is ordered by time, and then by insertion.

use std::collections::BTreeMap;

pub(crate) struct Queue<Time, Event> {
    events: BTreeMap<(Time, u64), Event>,
    pushed: u64,
}

impl<Time: Ord + Copy, Event> Queue<Time, Event> {
    pub(crate) fn new() -> Self {
        Self {
            events: BTreeMap::new(),
            pushed: 0,
        }
    }

    pub(crate) fn push(&mut self, at: Time, event: Event) {
        self.pushed += 1;
        self.events.insert((at, self.pushed), event);
    }

    /// Removes and returns the earliest event before `end`.
    pub(crate) fn pop_until(&mut self, end: Time) -> Option<(Time, Event)> {
        let first = self.events.first_entry().filter(|e| e.key().0 < end)?;
        Some((first.key().0, first.remove()))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Event> {
        self.events.values()
    }
}
