//! Moves this node's notices to the ledger, or to the local outbox while the ledger is unavailable.
//! Only this task changes the local alerts, which keeps the order of a host's notices.

use super::{Cluster, Engine, lock, wait};
use hale_model::ledger::Answer;
use hale_model::notify::{Notice, OutboxChange};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often withheld notices are offered to the ledger. One that it does not take is withheld again.
const RESUBMIT_INTERVAL: Duration = Duration::from_secs(10);

impl<C: Cluster> Engine<C> {
    pub(super) async fn forward(self: Arc<Self>) {
        let mut changes = self.changed.subscribe();
        let mut resubmitted = Instant::now();
        loop {
            let next = lock(&self.state).local.next().cloned();
            let is_changed = match next {
                Some(notice) => {
                    self.place(notice).await;
                    true
                }
                None => self.sweep_local() || self.hand_back(&mut resubmitted).await,
            };
            if is_changed {
                self.wake();
                self.save().await;
            } else {
                wait(&mut changes, self.poll_interval()).await;
            }
        }
    }

    /// Puts the oldest new notice into an outbox.
    async fn place(&self, notice: Notice) {
        let is_shared = self.has_shared_outbox();
        let silences = self.cluster.read(|ledger| ledger.silences(notice.at));
        let keep = || lock(&self.state).local.keep_next(&silences, is_shared);
        if !is_shared || lock(&self.state).local.outbox.continues(&notice) {
            keep();
            return;
        }
        let submit = OutboxChange::Submit(notice.into());
        match self.cluster.propose(submit).await {
            Ok(Answer::Refused(refusal)) => {
                tracing::warn!(%refusal, "the ledger refused a notification; sending it from this node");
                keep();
            }
            Ok(_) => drop(lock(&self.state).local.pop()),
            Err(error) => {
                tracing::warn!(%error, "the ledger is unavailable; sending notifications from this node");
                // The other notices would each wait for the same timeout.
                while keep() {}
            }
        }
    }

    /// Returns whether the local outbox has changed.
    fn sweep_local(&self) -> bool {
        let now = self.cluster.now();
        let silences = self.cluster.read(|ledger| ledger.silences(now));
        let outbox = &mut lock(&self.state).local.outbox;
        let is_due = outbox.needs_sweep(now, &silences);
        if is_due {
            outbox.sweep(now, &silences);
        }
        is_due
    }

    /// Gives the ledger one thing that it missed. Returns whether the local state has changed.
    async fn hand_back(&self, resubmitted: &mut Instant) -> bool {
        if !self.has_shared_outbox() {
            return false;
        }
        let (recovery, alert, is_withholding) = {
            let local = &lock(&self.state).local;
            let (recovery, alert) = (local.next_recovery(), local.next_to_adopt());
            let is_withholding = local.outbox.is_withholding();
            (recovery.cloned(), alert.cloned(), is_withholding)
        };
        if let Some(recovery) = recovery {
            let submit = OutboxChange::Submit(recovery.into());
            let is_answered = self.cluster.propose(submit).await.is_ok();
            if is_answered {
                lock(&self.state).local.pop_recovery();
            }
            return is_answered;
        }
        if let Some(alert) = alert {
            let id = alert.id.clone();
            let answer = self
                .cluster
                .propose(OutboxChange::Adopt(alert.into()))
                .await;
            return matches!(answer, Ok(Answer::Done { .. }))
                && lock(&self.state).local.outbox.remove_alert(&id).is_some();
        }
        // Any node may report the recovery of a withheld alert, so the ledger must hold it.
        if !is_withholding || resubmitted.elapsed() < RESUBMIT_INTERVAL {
            return false;
        }
        *resubmitted = Instant::now();
        self.cluster.refresh().await
            && (lock(&self.state).local).resubmit_withheld(self.cluster.now())
    }
}
