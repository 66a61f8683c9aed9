//! Drives [`crate::expiry`]: feeds it leadership changes and ledger events, and proposes the
//! commands it returns.

use crate::context::{Context, Running};
use crate::expiry::{self, Effect, Event, Expiry};
use crate::ledger::LedgerEvent;
use hale_audit::abandoned;
use hale_model::ledger::{ApprovalState, Command, Disposition, EntryKind, LedgerError, Signed};
use hale_model::{ApprovalId, Fence, OutcomeStatus, canonical};
use openraft::ServerState;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::broadcast::{self, error::RecvError};

const IDLE_INTERVAL: Duration = Duration::from_secs(3600);

/// Runs until the node stops, across Raft restarts.
pub(crate) async fn run(ctx: Arc<Context>, mut ledger_events: broadcast::Receiver<LedgerEvent>) {
    let mut runs = ctx.watch_running();
    loop {
        let running = runs.borrow_and_update().clone();
        if let Some(running) = running {
            drive(&ctx, &running, &mut ledger_events).await;
        }
        if runs.changed().await.is_err() {
            return;
        }
    }
}

/// Runs until this Raft instance stops.
async fn drive(
    ctx: &Arc<Context>,
    running: &Running,
    ledger_events: &mut broadcast::Receiver<LedgerEvent>,
) {
    let mut server = running.raft.server_metrics();
    let started = Instant::now();
    let mut expiry = Expiry::default();
    // The term in which this node leads.
    let mut leads_in = None;
    loop {
        let term = {
            let m = server.borrow_and_update();
            (m.state == ServerState::Leader).then_some(m.vote.leader_id.term)
        };
        if term != leads_in {
            leads_in = term;
            let event = match term {
                Some(_) => Event::Leading(expiry::open(&ctx.ledger.read())),
                None => Event::Following,
            };
            expiry.on(started.elapsed(), event);
        }
        let wait = expiry
            .next_due()
            .map_or(IDLE_INTERVAL, |due| due.saturating_sub(started.elapsed()));
        let events = tokio::select! {
            changed = server.changed() => match changed {
                Ok(()) => vec![],
                Err(_) => return,
            },
            event = ledger_events.recv() => match event {
                Ok(event) => expiry::events_of(&event),
                // Events were dropped: rebuild the timers from the ledger.
                Err(RecvError::Lagged(_)) => {
                    leads_in = None;
                    vec![]
                }
                Err(RecvError::Closed) => return,
            },
            () = tokio::time::sleep(wait) => vec![Event::Tick],
        };
        let effects = events
            .into_iter()
            .flat_map(|e| expiry.on(started.elapsed(), e));
        let effects: Vec<_> = effects.collect();
        for effect in effects {
            let ctx = Arc::clone(ctx);
            tokio::spawn(async move { perform(&ctx, effect).await });
        }
    }
}

/// Proposes the effect's command. The state machine retries commands that fail.
async fn perform(ctx: &Context, effect: Effect) {
    let command = match &effect {
        Effect::Propose(command)
            if matches!(**command, Command::Rules { .. }) && !all_run_this_release(ctx) =>
        {
            None
        }
        Effect::Propose(command) => Some(command.as_ref().clone()),
        Effect::CloseApproval(id) => close_approval(ctx, id),
        Effect::CloseOrphan(fence) => close_orphan(ctx, *fence),
    };
    let Some(command) = command else {
        return;
    };
    match ctx.propose(command).await {
        Ok(answer) => tracing::debug!(?effect, ?answer, "expiry committed"),
        Err(LedgerError::Stopping) => {}
        Err(error) => tracing::warn!(?effect, %error, "failed to commit expiry; will retry"),
    }
}

/// Returns whether every live node runs this release; an older one cannot apply newer rules. Gossip
/// must know every voter and learner, because a leader that has just started knows no peers yet.
fn all_run_this_release(ctx: &Context) -> bool {
    let Some(alive) = ctx.client.transport.alive() else {
        return true;
    };
    let is_known =
        |node| node == ctx.config.key.node_id() || alive.iter().any(|a| a.peer.node == node);
    ctx.group().members().all(|member| is_known(member.node))
        && alive.iter().all(|a| a.release == env!("CARGO_PKG_VERSION"))
}

fn close_approval(ctx: &Context, id: &ApprovalId) -> Option<Command> {
    let incident = ctx.ledger.read().approval(id)?.incident.clone();
    let body = canonical::to_bytes(&serde_json::json!({
        "schema": "hale.approval.v1",
        "approval": id,
        "incident": incident,
        "state": ApprovalState::Expired,
        "at": crate::context::wall_clock(),
    }));
    let entry = Signed::new(EntryKind::Approval, body.ok()?, &ctx.config.key);
    Some(Command::CloseApproval {
        approval: id.clone(),
        state: ApprovalState::Expired,
        entry,
    })
}

/// Builds the command that closes a removed node's grant with an unknown outcome.
fn close_orphan(ctx: &Context, fence: Fence) -> Option<Command> {
    let lease = ctx.ledger.read().lease(fence).cloned()?;
    let reason = "its node was removed from the cluster; the run's progress is unknown";
    let at = crate::context::wall_clock();
    Some(Command::Close {
        fence,
        holder: lease.holder,
        disposition: Disposition::Abandoned,
        outcome: OutcomeStatus::Abandoned,
        entry: abandoned::sign(&lease, reason, at, &ctx.config.key),
    })
}
