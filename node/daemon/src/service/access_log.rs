//! Writes refused writes, exports and dry runs to the audit log.

use super::NodeState;
use hale_cluster::acting;
use hale_model::access::{ACCESS_SCHEMA, AccessEvent, Caller};
use hale_model::ledger::{Answer, Command, EntryKind};
use hale_model::sync::lock;
use hale_model::{Digest, redact};
use hale_support::now;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// The number of refusals that a node logs per minute. The next entry counts those beyond it.
const MAX_REFUSALS_PER_MINUTE: u32 = 300;
/// The same limit for dry runs.
const MAX_DRY_RUNS_PER_MINUTE: u32 = 300;
/// The number of entries that can wait for the ledger.
const MAX_PENDING: usize = 256;
/// How long a response waits for its entry. Exports must work without a quorum.
const RESPONSE_DELAY: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// The limits on these entries, which anyone with a token can cause.
pub(crate) struct Limits {
    pending: Arc<Semaphore>,
    window: Mutex<Window>,
}

/// What was logged in the current minute.
struct Window {
    since: Instant,
    refusals: u32,
    dry_runs: u32,
    /// The hashes of the exports with their callers. A script that polls is logged once a minute.
    exports: BTreeSet<Digest>,
    omitted: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            pending: Arc::new(Semaphore::new(MAX_PENDING)),
            window: Mutex::new(Window::new(Instant::now(), 0)),
        }
    }
}

impl Window {
    fn new(since: Instant, omitted: u64) -> Self {
        Self {
            since,
            refusals: 0,
            dry_runs: 0,
            exports: BTreeSet::new(),
            omitted,
        }
    }

    /// Returns the number of events omitted before this one, or `None` if it is omitted too.
    fn admit(
        &mut self,
        name: &str,
        event: &AccessEvent,
        has_room: bool,
        now: Instant,
    ) -> Option<u64> {
        if now.duration_since(self.since) >= Duration::from_secs(60) {
            *self = Self::new(now, self.omitted);
        }
        let is_admitted = has_room
            && match event {
                AccessEvent::Refused { .. } => {
                    self.refusals = self.refusals.saturating_add(1);
                    self.refusals <= MAX_REFUSALS_PER_MINUTE
                }
                AccessEvent::DryRun { .. } => {
                    self.dry_runs = self.dry_runs.saturating_add(1);
                    self.dry_runs <= MAX_DRY_RUNS_PER_MINUTE
                }
                AccessEvent::Exported { request } => self.exports.insert(Digest::of_parts(&[
                    name.as_bytes(),
                    b"\0",
                    request.as_bytes(),
                ])),
            };
        self.omitted += u64::from(!is_admitted);
        is_admitted.then(|| std::mem::take(&mut self.omitted))
    }
}

impl NodeState {
    /// Logs an event, and returns whether its entry is in the audit log already.
    pub(super) async fn log_access(self: Arc<Self>, caller: Caller, event: AccessEvent) -> bool {
        let permit = Arc::clone(&self.access_log.pending).try_acquire_owned();
        let admitted = {
            let mut window = lock(&self.access_log.window);
            window.admit(&caller.actor.name, &event, permit.is_ok(), Instant::now())
        };
        let Some(omitted) = admitted else {
            return false;
        };
        let mut body = json!(event);
        if let Some(request) = body.get_mut("request") {
            *request = redact::value(request.take());
        }
        tracing::info!(by = caller.name(), event = %body, "access");
        body["schema"] = ACCESS_SCHEMA.into();
        body["by"] = caller.name().into();
        body["at"] = json!(now());
        body["omitted_before"] = omitted.into();
        let node = Arc::downgrade(&self);
        let writing = tokio::spawn(async move {
            let _permit = permit;
            while let Some(node) = node.upgrade() {
                if let Some(is_logged) = node.try_log(&caller, body.clone()).await {
                    return is_logged;
                }
                drop(node);
                tokio::time::sleep(RETRY_DELAY).await;
            }
            false
        });
        matches!(
            tokio::time::timeout(RESPONSE_DELAY, writing).await,
            Ok(Ok(true))
        )
    }

    /// Proposes an entry, and returns whether it was accepted, or `None` without a response.
    async fn try_log(&self, caller: &Caller, body: Value) -> Option<bool> {
        let Ok(entry) = self.signed_as(caller, EntryKind::Access, body) else {
            return Some(false);
        };
        let response = acting::propose(&self.consensus, caller, Command::Access { entry }).await;
        if let Ok(Answer::Refused(refusal)) = &response {
            tracing::warn!(%refusal, "failed to write an access to the audit log");
        }
        response
            .ok()
            .map(|answer| !matches!(answer, Answer::Refused(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excess_refusals_and_repeated_exports_are_counted_in_the_next_entry() {
        let start = Instant::now();
        let mut window = Window::new(start, 0);
        let refusal = AccessEvent::Refused {
            request: "POST /v1/freeze".into(),
            reason: String::new(),
        };
        let export = AccessEvent::Exported {
            request: "GET /v1/backup".into(),
        };
        let logged = (0..MAX_REFUSALS_PER_MINUTE + 7)
            .filter_map(|_| window.admit("ada", &refusal, true, start));
        assert_eq!(logged.count(), MAX_REFUSALS_PER_MINUTE as usize);
        assert_eq!(window.admit("ada", &export, false, start), None);
        assert_eq!(window.admit("ada", &export, true, start), Some(8));
        assert_eq!(window.admit("ada", &export, true, start), None);
        assert_eq!(window.admit("bo", &export, true, start), Some(1));
        assert_eq!(
            window.admit("ada", &export, true, start + Duration::from_secs(60)),
            Some(0)
        );
    }
}
