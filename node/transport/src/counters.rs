//! Counters of accepted and rejected traffic, for metrics.

use std::sync::atomic::{AtomicU64, Ordering};

/// Defines `Counters` with these atomic fields, and their snapshot `Counts`. The caller imports
/// `AtomicU64` and `Ordering`.
#[macro_export]
macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// Counts since the start.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
        pub struct Counts {
            $($(#[$doc])* pub $name: u64,)*
        }

        #[derive(Debug, Default)]
        pub(crate) struct Counters {
            $(pub(crate) $name: AtomicU64,)*
        }

        impl Counters {
            pub(crate) fn counts(&self) -> Counts {
                Counts { $($name: self.$name.load(Ordering::Relaxed),)* }
            }
        }
    };
}

counters! {
    /// Connections that a peer opened.
    accepted,
    /// Connections that we opened.
    dialed,
    /// Dials that failed.
    dial_failures,
    /// Handshakes rejected because the key is not on the roster.
    refused_keys,
    /// Handshakes that failed for another reason: wrong cluster, wrong protocol or a timeout.
    refused_handshakes,
    /// Connection attempts rejected at the global or per-address handshake limit.
    refused_full,
    /// Connection attempts that required address validation because of load.
    retried,
    /// Connections evicted from the pool.
    evicted,
    /// Frames received.
    frames_in,
    /// Frames sent.
    frames_out,
    /// Frames of another cluster.
    frames_foreign,
    /// Frames of another version.
    frames_version,
    /// Frames over the limit.
    frames_oversized,
    /// Malformed or truncated frames.
    frames_malformed,
    /// Datagrams received.
    datagrams_in,
    /// Datagrams sent.
    datagrams_out,
    /// Datagrams dropped because the queue was full, they were empty, or sending failed.
    datagrams_dropped,
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}
