//! Decides when a node may claim the lease to read an upstream. Each node uses only its own clock.

use hale_consensus::ledger::signals::Reader;
use hale_model::NodeId;
use std::time::{Duration, Instant};

/// Another node takes over after it has seen no renewal for this long.
const TERM: Duration = Duration::from_secs(30);
/// The holder stops reading this long after it last asked for a renewal that was granted.
pub(super) const HOLDER_TERM: Duration = Duration::from_secs(25);
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_secs(8);

/// A node that waits for the lease.
#[derive(Debug, Default)]
pub(super) struct Candidate {
    /// The latest generation, and when this node first saw it.
    seen: Option<(u64, Instant)>,
}

impl Candidate {
    /// Returns whether to claim the lease now.
    pub(super) fn may_claim(&mut self, now: Instant, me: NodeId, reader: &Reader) -> bool {
        let unchanged = self.seen.filter(|(seen, _)| *seen == reader.generation);
        let (_, since) = *self
            .seen
            .insert(unchanged.unwrap_or((reader.generation, now)));
        reader.holder.is_none_or(|holder| holder == me) || now - since >= TERM
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Keypair;

    #[test]
    fn a_held_lease_is_claimed_only_after_a_full_term_without_renewal() {
        let [me, other] = [1, 2].map(|n| Keypair::from_seed(&[n; 32]).node_id());
        let (mut candidate, start) = (Candidate::default(), Instant::now());
        let mut may_claim = |seconds, holder, generation| {
            let reader = Reader {
                holder,
                generation,
                ..Reader::default()
            };
            candidate.may_claim(start + Duration::from_secs(seconds), me, &reader)
        };
        assert!(!may_claim(0, Some(other), 1));
        assert!(!may_claim(40, Some(other), 2));
        assert!(!may_claim(69, Some(other), 2));
        assert!(may_claim(70, Some(other), 2));
        assert!(may_claim(71, Some(me), 3) && may_claim(72, None, 4));
    }
}
