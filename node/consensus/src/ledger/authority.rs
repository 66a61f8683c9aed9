//! Decides which commands an authenticated peer may forward to the leader.

use hale_model::NodeId;
use hale_model::ledger::{Command, Proof};
use hale_model::notify::OutboxChange;

/// Returns whether a peer may forward a command. Commands that depend on the leader's clock are
/// never allowed. An entry must be signed by the peer itself, even if it concerns another node.
pub fn may_forward(from: &NodeId, command: &Command) -> bool {
    match command {
        Command::As(delegated) => {
            return delegated.proof != Proof::Leader && may_forward(from, &delegated.command);
        }
        // Only the first node enrols directly. Later nodes are admitted with a token.
        Command::Enrol { .. }
        | Command::Expire { .. }
        | Command::ExpireToken { .. }
        | Command::ExpireWait { .. }
        | Command::ExpireLook { .. }
        | Command::ExpireHost { .. }
        | Command::Refill { .. }
        | Command::FleetIncident(_)
        | Command::Voters { .. }
        | Command::Handover { .. }
        | Command::Checkpoint { .. }
        // A recovered node is the only voter. Another member could use this to end the origin.
        | Command::Recovered { .. }
        | Command::Rules { .. } => return false,
        Command::Renew { holder, .. } => return holder == from,
        Command::Services { node, .. }
        | Command::Tags { node, .. }
        | Command::Editions { node, .. }
        | Command::Environment { node, .. }
        | Command::Seen { node, .. }
        | Command::PlannedStop { node, .. }
        | Command::Signals { node, .. }
        | Command::Trial { node, .. }
        | Command::Learn { node, .. }
        | Command::Participation { node, .. }
        | Command::Archived { node, .. }
        | Command::EndLook { node, .. } => return node == from,
        Command::Outbox { node, change } => {
            return node == from && !matches!(change, OutboxChange::Sweep(_));
        }
        Command::Look(request) => return request.node == *from,
        Command::Acquire(request) if request.holder != *from => return false,
        Command::AskApproval(request) if request.node != *from => return false,
        _ => {}
    }
    command.entry().is_some_and(|entry| entry.signer == *from)
}
