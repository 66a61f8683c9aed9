//! The latest checkpoint, and the trust file that pins it.

use super::NodeState;
use hale_api::{CheckpointView, Consistency, Problem, Reply, TrustView};
use hale_audit::note::Note;
use hale_audit::trust::TrustFile;
use hale_audit::voters::VoterSet;
use hale_consensus::ledger::RULES_WITH_CHECKPOINTS;
use hale_consensus::{ChainStore, Ledger};
use std::time::{Duration, Instant};

/// How long a node waits for the entries that a fresh checkpoint covers.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
const CATCH_UP_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl NodeState {
    /// Returns the checkpoint for a file of this node's log, and the number of entries in that file.
    /// If the voters cannot cosign now, the checkpoint is the stored one and may cover fewer.
    pub(super) async fn covered_log(&self) -> (Option<Note>, u64) {
        let fresh = self.consensus.fresh_checkpoint().await;
        let started = Instant::now();
        while let Some(size) = fresh.as_ref().map(|note| note.tree.size)
            && started.elapsed() < CATCH_UP_TIMEOUT
        {
            if size <= self.chain.len() {
                return (fresh, size);
            }
            tokio::time::sleep(CATCH_UP_POLL_INTERVAL).await;
        }
        // The log is read first: a handover after that point also clears the stored checkpoint.
        let size = self.chain.len();
        let stored = self.consensus.read_stale(Ledger::checkpoint);
        (stored.filter(|note| note.tree.size <= size), size)
    }

    pub(super) fn no_checkpoint(&self) -> Problem {
        match self.consensus.read_stale(Ledger::rules) < RULES_WITH_CHECKPOINTS {
            true => Problem::refused(
                "the audit log has no cosigned checkpoint until every node runs this release",
                "`hale members` shows their versions",
            ),
            false => Problem::unavailable(
                "a majority of the voters has not cosigned a current checkpoint",
                "check `hale voters`, and `hale status` on the leader",
            ),
        }
    }

    pub(super) async fn latest(
        &self,
        consistency: Consistency,
    ) -> Reply<(CheckpointView, Note, VoterSet)> {
        let fresh = match consistency {
            Consistency::Linearizable => self.consensus.fresh_checkpoint().await,
            Consistency::Stale => None,
        };
        let (stored, active) = self
            .consensus
            .read_stale(|l| (l.checkpoint(), l.cosigners().active.clone()));
        let is_fresh = fresh.is_some();
        let (note, active) = fresh
            .or(stored)
            .zip(active)
            .ok_or_else(|| self.no_checkpoint())?;
        let endorsement = active
            .set
            .endorses(&note)
            .map_err(|_| self.no_checkpoint())?;
        let view = CheckpointView {
            origin: note.origin.clone(),
            size: note.tree.size,
            root: note.tree.root,
            at: endorsement.at,
            fresh: is_fresh,
            voters: active.set.voters.iter().map(|v| v.host.clone()).collect(),
            cosigners: endorsement.cosigners.into_iter().map(|v| v.host).collect(),
            note: note.to_string(),
        };
        // A handover between the two reads would pair the checkpoint with later voters.
        match active.entry < view.size {
            true => Ok((view, note, active.set)),
            false => Err(self.no_checkpoint()),
        }
    }

    pub(crate) async fn trust(&self) -> Reply<TrustView> {
        let (checkpoint, note, set) = self.latest(Consistency::Linearizable).await?;
        let keys = self.witnesses.keys().cloned();
        let (witnesses, missing): (Vec<_>, Vec<_>) =
            keys.partition(|key| matches!(key.signed(&note), Ok(Some(_))));
        let file = TrustFile {
            set,
            pin: note.tree,
            required_witnesses: witnesses.len(),
            witnesses,
        };
        Ok(TrustView {
            policy: file.to_string(),
            checkpoint,
            witnesses: file.witnesses.into_iter().map(|key| key.name).collect(),
            missing_witnesses: missing.into_iter().map(|key| key.name).collect(),
        })
    }
}
