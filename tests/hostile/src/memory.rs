//! Limits the process's memory, so that a parser that trusts a length field fails its test.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::sync::Once;

/// The allowed growth of the address space. Threads and their heaps reserve some without using it.
const MAX_GROWTH_BYTES: u64 = 4 << 30;
/// The assumed page size.
const PAGE_BYTES: u64 = 4096;

/// Sets the limit, once. An allocation beyond it aborts the process.
pub(crate) fn bound() {
    static BOUND: Once = Once::new();
    BOUND.call_once(|| {
        let pages = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
        let pages = pages.split(' ').next().and_then(|n| n.parse::<u64>().ok());
        let now = pages.unwrap_or(0) * PAGE_BYTES;
        let limits = Rlimit {
            current: Some(now + MAX_GROWTH_BYTES),
            ..getrlimit(Resource::As)
        };
        // If this is not permitted, the fuzz targets still have their own limit.
        let _ = setrlimit(Resource::As, limits);
    });
}
