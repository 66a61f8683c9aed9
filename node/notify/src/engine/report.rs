//! Reports to the ledger what this node can send and has sent. The leader also sweeps the outbox.

use super::{Cluster, Engine, Finished, POLL_INTERVAL, State, lock};
use hale_model::notify::{Delivered, OutboxChange};
use std::sync::Arc;
use std::time::Instant;

impl<C: Cluster> Engine<C> {
    pub(super) async fn report(self: Arc<Self>) {
        let mut changes = self.changed.subscribe();
        let me = self.cluster.topology().me;
        let mut maintained: Option<Instant> = None;
        loop {
            self.report_finished().await;
            let own = self.receivers();
            let known = self.cluster.read(|ledger| ledger.receivers(&me).cloned());
            let is_registered = known.unwrap_or_default() == own;
            // This node's copy can lag behind its proposals, so these are repeated only slowly.
            if self.has_shared_outbox()
                && maintained
                    .is_none_or(|t| self.cluster.instant().duration_since(t) >= POLL_INTERVAL)
            {
                maintained = Some(self.cluster.instant());
                if !is_registered {
                    let register = OutboxChange::Receivers(own);
                    self.cluster.propose(register).await.ok();
                    // The ledger refuses reports about a receiver that is not registered.
                    let finished = &mut lock(&self.state).finished;
                    finished.values_mut().for_each(|f| f.is_reported = false);
                }
                self.sweep_shared().await;
            }
            let interval = match is_registered {
                true => self.poll_interval(),
                false => POLL_INTERVAL,
            };
            self.wait(&mut changes, interval).await;
        }
    }

    /// Forgets the finished messages that the ledger has removed, and finishes its duplicates.
    pub(super) fn update_finished(&self, state: &mut State) {
        let State {
            local, finished, ..
        } = state;
        self.cluster.read(|ledger| {
            finished.retain(|seq, _| ledger.outbox().message(*seq).is_some());
            if ledger.outbox().is_drained() {
                return;
            }
            for message in local.duplicates(ledger.outbox()) {
                let done = || Finished::new(message, Delivered::Accepted(None));
                finished.entry(message.seq).or_insert_with(done);
            }
        });
    }

    async fn report_finished(&self) {
        let unreported: Vec<_> = {
            let mut state = lock(&self.state);
            self.update_finished(&mut state);
            let unreported = state.finished.iter().filter(|(_, f)| !f.is_reported);
            unreported
                .map(|(seq, f)| (*seq, f.delivered.clone()))
                .collect()
        };
        for (seq, delivered) in unreported {
            let finish = OutboxChange::Finish(seq, delivered);
            if self.cluster.propose(finish).await.is_err() {
                return;
            }
            if let Some(finished) = lock(&self.state).finished.get_mut(&seq) {
                finished.is_reported = true;
            }
            self.wake();
        }
    }

    async fn sweep_shared(&self) {
        let now = self.cluster.now();
        let is_due = |l: &hale_consensus::Ledger| l.outbox().needs_sweep(now, &l.silences(now));
        if self.cluster.is_leader() && self.cluster.read(is_due) {
            self.cluster.propose(OutboxChange::Sweep(now)).await.ok();
        }
    }
}
