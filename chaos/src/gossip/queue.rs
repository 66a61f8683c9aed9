//! An event queue that is ordered by time, and then by insertion.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::time::Duration;

/// An input to a node.
pub(super) enum Input {
    Packet {
        from: usize,
        to: usize,
        bytes: Vec<u8>,
    },
    /// One direction of a full state exchange.
    Everything { to: usize, bytes: Vec<u8> },
    /// The node's timer.
    Wake(usize),
}

struct Due {
    at: Duration,
    number: u64,
    input: Input,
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

impl PartialEq for Due {
    fn eq(&self, other: &Self) -> bool {
        self.number == other.number
    }
}

impl Eq for Due {}

#[derive(Default)]
pub(super) struct Queue {
    heap: BinaryHeap<Reverse<Due>>,
    number: u64,
}

impl Queue {
    pub(super) fn push(&mut self, at: Duration, input: Input) {
        self.number += 1;
        let number = self.number;
        self.heap.push(Reverse(Due { at, number, input }));
    }

    /// Removes and returns the earliest event before `end`.
    pub(super) fn pop_until(&mut self, end: Duration) -> Option<(Duration, Input)> {
        let next = self.heap.peek().is_some_and(|Reverse(due)| due.at < end);
        let Reverse(due) = next.then(|| self.heap.pop())??;
        Some((due.at, due.input))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Input> {
        self.heap.iter().map(|Reverse(due)| &due.input)
    }
}
