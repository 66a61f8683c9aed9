//! Compares this node's clock with those of other nodes.

use super::Shared;
use hale_model::{NodeId, wire};
use hale_support::now;
use hale_transport::Lane;
use std::time::Duration;

/// The frame kind of a request for a node's time, and of the response.
pub(super) const CLOCK: u8 = 0x38;
/// Timeout for the request. Half of it bounds the error of a measurement.
const TIMEOUT: Duration = Duration::from_secs(1);

impl Shared {
    /// Returns the response to a request for this node's time.
    pub(super) fn clock_frame(&self) -> Option<Vec<u8>> {
        wire::frame(CLOCK, self.cluster, &now().as_millis().to_be_bytes()).ok()
    }

    /// Returns by how many milliseconds this node's clock is ahead of each voter's.
    ///
    /// A node outside the Raft group first asks a member to which it is connected anyway, and stops
    /// if that offset `is_small`. Otherwise the whole fleet would dial every voter.
    pub async fn clock_offsets(
        &self,
        is_small: impl Fn(&[Option<i64>]) -> bool,
    ) -> Vec<Option<i64>> {
        let (me, group) = (self.key.node_id(), self.consensus.group());
        let mut members = group.members().map(|peer| peer.node);
        let connected = members.find(|node| self.network.endpoint.linked_at(*node).is_some());
        if let Some(node) = connected.filter(|_| group.members().all(|peer| peer.node != me)) {
            let offsets = vec![self.clock_offset(node).await];
            if is_small(&offsets) {
                return offsets;
            }
        }
        let mut offsets = vec![];
        for voter in &group.voters {
            offsets.push(self.clock_offset(voter.node).await);
        }
        offsets
    }

    pub(crate) async fn clock_offset(&self, node: NodeId) -> Option<i64> {
        if node == self.key.node_id() {
            return Some(0);
        }
        let peer = self.network.find(node, "")?;
        let request = wire::frame(CLOCK, self.cluster, &[]).ok()?;
        let (endpoint, sent_at) = (&self.network.endpoint, now().as_millis());
        let response = endpoint
            .ask(peer, Lane::Main, &request, TIMEOUT)
            .await
            .ok()?;
        let theirs = response.get(wire::FRAME_HEADER_BYTES..)?.try_into().ok()?;
        let ours = sent_at.midpoint(now().as_millis());
        Some(ours.saturating_sub(i64::from_be_bytes(theirs)))
    }
}
