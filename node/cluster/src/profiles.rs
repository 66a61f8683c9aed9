//! Asks another node for the profile of a healthy service, or for a database's schema. It is no route
//! of the API, because a user who chose the key could test guesses of secrets.

use super::Shared;
use hale_model::port::Port;
use hale_model::{NodeId, wire};
use hale_transport::Lane;
use std::time::Duration;

/// The frame kind of the request and of the response.
pub(super) const PROFILE: u8 = 0x3e;
const TIMEOUT: Duration = Duration::from_secs(4);
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// Turns a member's request into a response, unless this host has no profile for it.
pub(crate) type Responder = Port<(NodeId, Vec<u8>), Option<Vec<u8>>>;

impl Shared {
    pub(super) async fn profile_frame(&self, from: NodeId, request: &[u8]) -> Option<Vec<u8>> {
        let responding = self.profiles.get()?((from, request.to_vec()));
        let response = tokio::time::timeout(TIMEOUT, responding).await.ok()?;
        wire::frame(PROFILE, self.cluster, &response.unwrap_or_default()).ok()
    }

    /// Returns a node's response, or `None` if it gives none in time.
    pub async fn ask_profile(
        &self,
        node: NodeId,
        request: &[u8],
        timeout: Duration,
    ) -> Option<Vec<u8>> {
        let peer = self.network.find(node, "")?;
        let request = wire::frame(PROFILE, self.cluster, request).ok()?;
        let asking = self
            .network
            .endpoint
            .ask(peer, Lane::Bulk, &request, timeout);
        let response = Box::pin(asking).await.ok()?;
        let payload = response.get(wire::FRAME_HEADER_BYTES..)?;
        (payload.len() <= MAX_RESPONSE_BYTES).then(|| payload.to_vec())
    }
}
