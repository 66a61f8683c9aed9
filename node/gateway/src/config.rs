//! Resource limits and counters.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Resource limits and timeouts. They must be the same on all nodes of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum request size, in bytes.
    pub request_bytes: usize,
    /// The maximum response size, in bytes.
    pub response_bytes: usize,
    /// The maximum number of concurrent requests per peer, in each direction.
    pub per_peer: usize,
    /// The maximum number of concurrent requests in total, in each direction.
    pub total: usize,
    /// The maximum size of the responses queued for one peer, in bytes.
    pub waiting_bytes: usize,
    /// The maximum number of sessions. At the limit, the least recently used idle one is evicted.
    pub sessions: usize,
    /// The time without requests after which a session is closed.
    pub idle: Duration,
    /// The timeout for establishing a session.
    pub opening: Duration,
    /// The timeout for handling a request, unless the peer's own is shorter.
    pub handling: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            request_bytes: 256 << 10,
            response_bytes: 8 << 20,
            per_peer: 64,
            total: 256,
            waiting_bytes: 32 << 20,
            sessions: 64,
            idle: Duration::from_secs(60),
            opening: Duration::from_secs(5),
            handling: Duration::from_secs(30),
        }
    }
}

hale_transport::counters! {
    /// Outgoing requests that succeeded.
    answers_got,
    /// Outgoing requests that failed.
    asks_failed,
    /// Incoming requests that succeeded.
    answers_given,
    /// Incoming requests rejected at a concurrency limit.
    turned_away,
    /// Incoming requests whose handler timed out, failed or returned too much data.
    unanswered,
    /// Sessions that we opened.
    opened,
    /// Sessions that peers opened.
    accepted,
    /// Sessions that ended, for whatever reason.
    ended,
    /// Sessions evicted at the session limit.
    evicted,
    /// Sessions closed by the idle timeout.
    idle,
    /// Sessions rejected at the session limit.
    refused_full,
    /// Sessions closed because the peer's name did not match its authenticated ID.
    wrong_names,
    /// Sessions closed because the peer sent a forbidden frame or exceeded a limit.
    refused_frames,
    /// Requests without a valid session ticket.
    wrong_tickets,
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}
