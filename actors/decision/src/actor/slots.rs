//! Limits concurrent evaluations. More would compete for the CPU until their probes time out.

use crate::incident::Priority;
use tokio::sync::{Semaphore, SemaphorePermit};

const SHARED_SLOTS: usize = 8;
/// Further slots for each priority that pages, so that it never queues behind a lower one.
const RESERVED_SLOTS: usize = 2;

pub(super) struct Slots {
    shared: Semaphore,
    alerts: Semaphore,
    harm: Semaphore,
}

impl Slots {
    pub(super) fn new() -> Self {
        Self {
            shared: Semaphore::new(SHARED_SLOTS),
            alerts: Semaphore::new(RESERVED_SLOTS),
            harm: Semaphore::new(RESERVED_SLOTS),
        }
    }

    pub(super) async fn acquire(&self, priority: Priority) -> Option<SemaphorePermit<'_>> {
        tokio::select! {
            biased;
            permit = self.shared.acquire() => permit.ok(),
            permit = self.alerts.acquire(), if priority == Priority::Alert => permit.ok(),
            permit = self.harm.acquire(), if priority == Priority::Harm => permit.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(start_paused = true)]
    async fn each_priority_finds_a_slot_when_the_lower_ones_have_taken_all_of_theirs() {
        let slots = Slots::new();
        let (mut held, wait) = (vec![], Duration::from_secs(1));
        for (priority, total) in [
            (Priority::Notice, 8),
            (Priority::Alert, 10),
            (Priority::Harm, 12),
        ] {
            while let Ok(permit) = tokio::time::timeout(wait, slots.acquire(priority)).await {
                held.push(permit);
            }
            assert_eq!(held.len(), total);
        }
    }
}
