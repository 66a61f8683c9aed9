//! Jitter for timers.

use std::hash::{BuildHasher, Hasher, RandomState};

/// Returns a random number in `[0, 1)` to desynchronize nodes. A fresh `RandomState` is seeded by
/// the operating system.
pub(crate) fn jitter() -> f64 {
    let random = RandomState::new().build_hasher().finish();
    (random % 1024) as f64 / 1024.0
}
