//! The effect of maintenance windows on this host's decisions.

use super::Context;
use super::timeline;
use crate::support::now;
use hale_decision::actor::Decided;
use hale_model::ServiceName;
use hale_model::ledger::Window;
use std::sync::Arc;

impl Context {
    /// Returns the window that covers a service on this host, or the host itself. Of several it
    /// returns the one that expires last.
    pub(super) async fn covering_window(
        self: Arc<Self>,
        service: Option<ServiceName>,
    ) -> Option<Window> {
        self.read_stale(|ledger| {
            let active = ledger.windows(now());
            let covering = active.filter(|w| w.covers(&self.deps.host, service.as_ref()));
            covering.max_by_key(|window| window.until).cloned()
        })
    }

    /// Reports a held decision to the log and the event feed, and to nothing else.
    pub(super) fn report_held(&self, Decided { incident, decision }: &Decided) {
        tracing::info!(incident = %incident.id, "{}", decision.rationale);
        for event in timeline::held(incident, decision) {
            self.publish(event);
        }
    }
}
