//! Handles ractor_cluster's session events.

use crate::gateway::Inner;
use crate::message::Request;
use crate::sessions::State;
use ractor::{ActorId, ActorRef, pg};
use ractor_cluster::NodeEventSubscription;
use ractor_cluster::node::NodeServerSessionInformation as Information;
use std::sync::Weak;

/// The process group scope in which gateways find each other's actors.
pub(crate) const SCOPE: &str = "hale";
pub(crate) const GROUP: &str = "gateway";

pub(crate) struct Events(pub(crate) Weak<Inner>);

impl Events {
    /// Returns the serial number from the label of the session's stream.
    fn serial(info: &Information) -> Option<u64> {
        info.peer_addr.parse().ok()
    }
}

impl NodeEventSubscription for Events {
    fn node_session_opened(&self, _: Information) {}

    fn node_session_authenticated(&self, _: Information) {}

    fn node_session_ready(&self, info: Information) {
        let (Some(inner), Some(serial)) = (self.0.upgrade(), Self::serial(&info)) else {
            return;
        };
        let Some(session) = inner.table().get(serial) else {
            return;
        };
        match remote_actor(info.node_id) {
            Some(actor) => {
                tracing::debug!(peer = %session.peer.short(), "RPC session ready");
                session.state.send_if_modified(|state| {
                    let is_new = matches!(state, State::Opening);
                    if is_new {
                        *state = State::Ready(actor);
                    }
                    is_new
                });
            }
            // The peer has no gateway actor, so the session is useless.
            None => inner.end(&session),
        }
    }

    fn node_session_disconnected(&self, info: Information) {
        if let (Some(inner), Some(serial)) = (self.0.upgrade(), Self::serial(&info)) {
            inner.ended(serial, None);
        }
    }
}

/// Returns the peer's actor. A remote actor's ID includes its session, so a peer cannot impersonate
/// another by naming its actors.
fn remote_actor(session: ractor_cluster::NodeId) -> Option<ActorRef<Request>> {
    let is_in_session =
        |id: ActorId| matches!(id, ActorId::Remote { node_id, .. } if node_id == session);
    pg::get_scoped_members(&SCOPE.to_owned(), &GROUP.to_owned())
        .into_iter()
        .find(|actor| is_in_session(actor.get_id()))
        .map(ActorRef::from)
}
