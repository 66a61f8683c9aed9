//! Leaving a cluster and removing a member. Every other node enforces a removal immediately.

use super::{Shared, acting};
use hale_api::Problem;
use hale_audit::removal;
use hale_consensus::Consensus;
use hale_membership::Event;
use hale_model::access::Caller;
use hale_model::ledger::{Answer, Command, EntryKind, LedgerError, Refusal};
use hale_model::{HostName, NodeId};
use hale_support::now;
use std::time::{Duration, Instant};

/// How long a leaving node waits for its removal to appear in its own copy of the ledger.
const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a leaving node waits for the Raft group to replace a failed voter, or this node.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay between removal attempts during that wait.
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
pub enum LeaveError {
    #[error(transparent)]
    Ledger(#[from] LedgerError),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Handover(#[from] hale_consensus::HandoverError),
    #[error(transparent)]
    Invalid(#[from] Problem),
}

impl From<LeaveError> for Problem {
    fn from(error: LeaveError) -> Self {
        match error {
            LeaveError::Ledger(e) => e.into(),
            LeaveError::Refused(e) => e.into(),
            LeaveError::Invalid(problem) => problem,
            LeaveError::Handover(e) => Self::refused(e.to_string(), "hale voters"),
        }
    }
}

/// Keeps this node from campaigning. Dropping the guard before the node has left, including by
/// cancellation, lets it campaign again.
struct NoCampaignGuard<'a> {
    consensus: &'a Consensus,
    has_left: bool,
}

impl Drop for NoCampaignGuard<'_> {
    fn drop(&mut self) {
        if !self.has_left {
            self.consensus.stand_again();
        }
    }
}

impl Shared {
    /// Removes a member from the cluster.
    pub async fn remove(
        &self,
        node: NodeId,
        host: &HostName,
        caller: &Caller,
        mut reason: String,
    ) -> Result<(), LeaveError> {
        hale_model::redact::in_place(&mut reason);
        let by = caller.name();
        let body = removal::body(node, host, &by, &reason, now());
        let entry = acting::sign(&self.consensus, &self.key, caller, EntryKind::Removal, body)?;
        let command = Command::Remove {
            node,
            by,
            reason,
            entry,
        };
        match acting::propose(&self.consensus, caller, command).await? {
            Answer::Refused(refusal) => Err(refusal.into()),
            _ => Ok(()),
        }
    }

    /// Transfers leadership, removes this node and announces its departure by gossip. The process
    /// must then stop.
    pub async fn leave(&self, caller: &Caller, reason: String) -> Result<(), LeaveError> {
        let me = self.key.node_id();
        let others = self
            .consensus
            .read_stale(|l| l.roster().any(|(n, _)| *n != me));
        if self.consensus.group().leader == Some(me) && others {
            let next = self.consensus.transfer_leadership(None).await?;
            tracing::info!(to = %next.short(), "transferred leadership");
        }
        self.consensus.stand_down();
        let mut guard = NoCampaignGuard {
            consensus: &self.consensus,
            has_left: false,
        };
        let started = Instant::now();
        let removed = loop {
            let removed = self.remove(me, &self.host, caller, reason.clone()).await;
            let lacks_quorum = matches!(
                removed,
                Err(LeaveError::Refused(Refusal::NoMajority { .. }))
            );
            if !lacks_quorum || started.elapsed() > QUORUM_TIMEOUT {
                break removed;
            }
            tracing::info!("waiting to leave until the Raft group has a quorum without this node");
            tokio::time::sleep(RETRY_DELAY).await;
        };
        // The other nodes disconnect this one once they apply the removal, so the response may be
        // lost.
        let is_removed = || !self.consensus.read_stale(|l| l.is_enrolled(&me));
        if let Err(error) = removed
            && !is_removed()
        {
            return Err(error);
        }
        guard.has_left = true;
        let started = Instant::now();
        while !is_removed() && started.elapsed() < APPLY_TIMEOUT {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.gossip.send(Event::Leave).await;
        self.left.send_replace(true);
        Ok(())
    }
}
