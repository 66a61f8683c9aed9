//! Learns how large a service usually is.

use super::Recorder;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The interval doubles between these, so that a new node soon knows a size and an old one reads rarely.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
const MAX_INTERVAL: Duration = Duration::from_secs(3600);
/// About 2 weeks, so that a slow leak does not become usual.
const MAX_SAMPLES: usize = 336;

#[derive(Default)]
pub(super) struct Usage {
    sizes: VecDeque<u64>,
    sampled_at: Option<Instant>,
    interval: Duration,
}

impl Usage {
    /// Adds a sample, and returns the median.
    fn add(&mut self, bytes: u64) -> u64 {
        self.sizes.push_front(bytes);
        self.sizes.truncate(MAX_SAMPLES);

        let mut sorted = Vec::from(self.sizes.clone());
        sorted.sort_unstable();
        sorted[(sorted.len() - 1) / 2]
    }
}

impl Recorder {
    pub(super) async fn sample_usage(&mut self) {
        if !matches!(self.store.latest(&self.service), Ok(Some(_))) {
            return;
        }

        let usage = &mut self.usage;
        if usage
            .sampled_at
            .is_none_or(|at| at.elapsed() >= usage.interval)
        {
            usage.sampled_at = Some(Instant::now());
            usage.interval = (usage.interval * 2).clamp(MIN_INTERVAL, MAX_INTERVAL);

            let facts = (self.facts)();
            if let Ok(Some(memory)) = facts.memory().await {
                self.store
                    .set_usual_memory(&self.service, usage.add(memory.bytes));
            }
        }
    }
}
