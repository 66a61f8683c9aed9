//! When each part of the node last responded. A stall shows as the absence of news, so any thread
//! can see it, whatever has blocked the others.

use hale_model::sync::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A part that has not responded for this long has stalled.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The latest responses of a node's parts. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Liveness(Arc<Mutex<BTreeMap<&'static str, Instant>>>);

impl Liveness {
    /// Records a response. From its first one, a part is expected to keep responding.
    pub fn responded(&self, part: &'static str) {
        lock(&self.0).insert(part, Instant::now());
    }

    /// Returns the part that stalled first, if any has.
    pub fn stalled(&self) -> Option<&'static str> {
        let parts = lock(&self.0);
        let (part, at) = parts.iter().min_by_key(|(_, at)| **at)?;
        (at.elapsed() >= STALL_TIMEOUT).then_some(*part)
    }

    /// Describes a stall for an operator.
    pub fn problem(&self) -> Option<String> {
        let (part, seconds) = (self.stalled()?, STALL_TIMEOUT.as_secs());
        Some(format!(
            "the node has stalled: its {part} has not responded for over {seconds} s"
        ))
    }
}
