//! Probes each actor, the collection and the local store, so that a stall cannot go unnoticed.

use super::Context;
use hale_support::liveness::STALL_TIMEOUT;
use hale_support::{next_tick, now};
use std::sync::Arc;
use std::time::Duration;

const PROBE_INTERVAL: Duration = Duration::from_secs(12);
/// The collection counts as silent after this many intervals without a cycle.
const MAX_MISSED_CYCLES: u32 = 5;

impl Context {
    pub(super) async fn probe_forever(self: Arc<Self>) {
        let (slots, deps) = (&self.slots, &self.deps);
        tokio::join!(
            self.probe("telemetry actor", || slots
                .telemetry
                .call(STALL_TIMEOUT, hale_telemetry::Message::Tags)),
            self.probe("baseline actor", || {
                slots.baseline.call(STALL_TIMEOUT, |reply| {
                    hale_baseline::actor::Message::States(vec![], reply)
                })
            }),
            self.probe("decision actor", || slots
                .decision
                .call(STALL_TIMEOUT, hale_decision::actor::Message::Backlog)),
            self.probe("executor", || slots
                .executor
                .call(STALL_TIMEOUT, hale_executor::actor::Message::Running)),
            self.probe("audit actor", || slots
                .audit
                .call(STALL_TIMEOUT, hale_audit::actor::Message::Status)),
            self.probe("local store", || async {
                deps.store.settled().await;
                Some(())
            }),
            self.probe("collection", || async {
                let max_age = deps.config.current().telemetry.interval.0 * MAX_MISSED_CYCLES;
                deps.cache
                    .last_cycle_at()
                    .filter(|at| now().since(*at) <= max_age.max(STALL_TIMEOUT))
            }),
        );
    }

    async fn probe<T, F: Future<Output = Option<T>>>(
        &self,
        part: &'static str,
        request: impl Fn() -> F,
    ) {
        self.deps.liveness.responded(part);
        loop {
            next_tick(PROBE_INTERVAL).await;
            if request().await.is_some() {
                self.deps.liveness.responded(part);
            }
        }
    }
}
