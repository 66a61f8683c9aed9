//! Moves this node's notices to the ledger, or to the local outbox while the ledger is unavailable.
//! Only this task changes the local alerts, which keeps the order of a host's notices.

use super::{Cluster, Engine, POLL_INTERVAL, lock};
use hale_model::ledger::Answer;
use hale_model::notify::{Notice, NoticeKind, OutboxChange};
use hale_model::planted::{self, Mistake};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often withheld notices are offered to the ledger. One that it does not take is withheld again.
const RESUBMIT_INTERVAL: Duration = Duration::from_secs(10);

impl<C: Cluster> Engine<C> {
    pub(super) async fn forward(self: Arc<Self>) {
        let mut changes = self.changed.subscribe();
        let mut resubmitted = self.cluster.instant();
        loop {
            let next = lock(&self.state).local.next().cloned();
            let is_changed = match next {
                Some(notice) => {
                    Box::pin(self.place(notice)).await;
                    true
                }
                None if self.sweep_local() => true,
                None => self.until_fallback(self.hand_back(&mut resubmitted)).await != Some(false),
            };
            if is_changed {
                self.wake();
                self.save().await;
            } else {
                self.wait(&mut changes, self.poll_interval()).await;
            }
        }
    }

    /// Puts the oldest new notice into an outbox.
    async fn place(&self, notice: Notice) {
        let needs_details = notice.detail.is_worse || notice.kind == NoticeKind::Digest;
        let is_understood = self.has_details() || (self.has_shared_outbox() && !needs_details);
        let is_page = notice.is_page();
        if !is_understood || lock(&self.state).local.outbox.continues(&notice) {
            self.keep_next();
        } else {
            match self.until_fallback(self.share(notice)).await.flatten() {
                Some(Answer::Refused(refusal)) => {
                    tracing::warn!(%refusal, "the ledger refused a notification; sending it from this node");
                    self.keep_next();
                }
                Some(_) => drop(lock(&self.state).local.pop()),
                None if planted::is(Mistake::UnconfirmedPageDropped) => {
                    drop(lock(&self.state).local.pop())
                }
                None => {
                    tracing::warn!(
                        "the ledger is unavailable; sending notifications from this node"
                    );
                    // The other notices would each wait for the same timeout.
                    while self.keep_next() {}
                }
            }
        }
        let mut state = lock(&self.state);
        let was_last = !state.local.has_new_page() && state.fallback_at.take().is_some();
        if is_page || was_last {
            self.paged.send_replace(());
        }
    }

    /// Proposes a notice. A page must also reach this node's copy, from which the node sends it if
    /// the quorum is lost a moment later.
    async fn share(&self, notice: Notice) -> Option<Answer> {
        let is_page = notice.is_page();
        let answer = self.cluster.propose(self.submission(notice)).await.ok()?;
        (!is_page || self.cluster.refresh().await).then_some(answer)
    }

    fn submission(&self, notice: Notice) -> OutboxChange {
        match self.has_details() {
            true => OutboxChange::SubmitDetailed(notice.into()),
            false => OutboxChange::Submit(notice.into()),
        }
    }

    /// Waits for the ledger, but only as long as the new pages can.
    async fn until_fallback<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut changes = self.changed.subscribe();
        let mut work = Box::pin(work);
        loop {
            let at = lock(&self.state).fallback_at;
            let left = at.map_or(POLL_INTERVAL, |at| {
                at.saturating_duration_since(self.cluster.instant())
            });
            if left.is_zero() {
                return None;
            }
            tokio::select! {
                biased;
                result = &mut work => return Some(result),
                () = self.wait(&mut changes, left) => {}
            }
        }
    }

    /// Moves the oldest new notice to the local outbox. Returns false if there was none.
    fn keep_next(&self) -> bool {
        let (own, is_shared) = (self.receivers(), self.has_shared_outbox());
        let local = &mut lock(&self.state).local;
        self.cluster
            .read(|ledger| local.skip_paged(ledger.outbox()));
        let Some(notice) = local.next() else {
            return false;
        };
        let (silences, mut known) =
            (self.cluster).read(|l| (l.silences(notice.at), l.outbox().excerpt(notice)));
        if let Some(alert) = &mut known {
            (alert.sent).retain(|sent| own.contains(&sent.receiver));
        }
        local.keep_next(&silences, is_shared, known);
        true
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
        let has_details = self.has_details();
        let (recovery, alert, is_withholding) = {
            let local = &lock(&self.state).local;
            let (recovery, alert) = (local.next_recovery(), local.next_to_adopt(has_details));
            let is_withholding = local.outbox.is_withholding();
            (recovery.cloned(), alert.cloned(), is_withholding)
        };
        if let Some(recovery) = recovery {
            let submit = self.submission(recovery);
            let is_answered = self.cluster.propose(submit).await.is_ok();
            if is_answered {
                lock(&self.state).local.pop_recovery();
            }
            return is_answered;
        }
        if let Some(alert) = alert {
            let id = alert.id.clone();
            let adopt = match has_details {
                true => OutboxChange::AdoptDetailed(alert.into()),
                false => OutboxChange::Adopt(alert.into()),
            };
            let answer = self.cluster.propose(adopt).await;
            return matches!(answer, Ok(Answer::Done { .. }))
                && lock(&self.state).local.outbox.remove_alert(&id).is_some();
        }
        // Any node may report the recovery of a withheld alert, so the ledger must hold it.
        if !is_withholding
            || self.cluster.instant().duration_since(*resubmitted) < RESUBMIT_INTERVAL
        {
            return false;
        }
        *resubmitted = self.cluster.instant();
        self.cluster.refresh().await
            && (lock(&self.state).local).resubmit_withheld(self.cluster.now())
    }
}
