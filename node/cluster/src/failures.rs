//! Asks another node what is failing on its host. It needs neither a quorum nor that node's actors.

use super::Shared;
use hale_model::{NodeId, wire};
use hale_transport::Lane;
use std::time::Duration;

/// The frame kind of the request and of the response.
pub(super) const FAILURES: u8 = 0x3c;
const TIMEOUT: Duration = Duration::from_secs(1);

/// Turns a request into a response without waiting.
pub(crate) type Responder = Box<dyn Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync>;

impl Shared {
    /// Returns the response to a request, once the pipeline has started.
    pub(super) fn failures_frame(&self, request: &[u8]) -> Option<Vec<u8>> {
        wire::frame(FAILURES, self.cluster, &self.failures.get()?(request)?).ok()
    }

    /// Returns a node's response, or `None` if it gives none in time.
    pub async fn ask_failures(&self, node: NodeId, request: &[u8]) -> Option<Vec<u8>> {
        let peer = self.network.find(node, "")?;
        let request = wire::frame(FAILURES, self.cluster, request).ok()?;
        let asking = self
            .network
            .endpoint
            .ask(peer, Lane::Main, &request, TIMEOUT);
        let response = asking.await.ok()?;
        Some(response.get(wire::FRAME_HEADER_BYTES..)?.to_vec())
    }
}
