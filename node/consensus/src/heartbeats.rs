//! The leader's heartbeat timer. It replaces openraft's, which also wakes nodes that do not lead.

use crate::shell::{Running, Shell};
use openraft::ServerState;
use std::sync::atomic::Ordering;

/// Sends heartbeats whenever this node leads other members. Returns when this Raft instance stops.
pub(crate) async fn send(shell: &Shell, running: &Running) {
    let interval = shell.config.timeouts.heartbeat * 3 / 2;
    let mut server = running.raft.server_metrics();
    loop {
        let leads_others = {
            let m = server.borrow_and_update();
            let mut members = m.membership_config.membership().nodes();
            m.state == ServerState::Leader && members.any(|(id, _)| *id != m.id)
        };
        // A removed leader resigns on openraft's next tick.
        running.raft.runtime_config().tick(leads_others);
        if !leads_others {
            if server.changed().await.is_err() {
                return;
            }
            continue;
        }
        tokio::time::sleep(interval).await;
        let is_silent = shell.role.is_silent.load(Ordering::Relaxed);
        if server.has_changed().is_err()
            || !is_silent && running.raft.trigger().heartbeat().await.is_err()
        {
            return;
        }
    }
}
