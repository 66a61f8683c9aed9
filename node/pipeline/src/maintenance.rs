//! The effect of maintenance windows on this host's decisions.

use super::Context;
use super::timeline;
use hale_decision::actor::Decided;
use hale_facts::facts::upstreams;
use hale_host::Target;
use hale_model::ServiceName;
use hale_model::ledger::Window;
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

/// A proxy may avoid a backend for this long after it has recovered.
const PROXY_RECOVERY_DELAY: Duration = Duration::from_secs(60);

impl Context {
    /// Returns the window that covers a service on this host, or the host itself. Of several it
    /// returns the one that expires last. A backend's window covers the proxy that it makes fail.
    pub(super) async fn covering_window(
        self: Arc<Self>,
        service: Option<ServiceName>,
    ) -> Option<Window> {
        let host = &self.deps.host;
        let mut windows = self.read_stale(|ledger| self.deps.windows.active(ledger));
        windows.retain(|window| window.concerns(host));
        windows.sort_by_key(|window| std::cmp::Reverse(window.until));
        if let Some(own) = windows.iter().find(|w| w.covers(host, service.as_ref())) {
            return Some(own.clone());
        }
        for window in windows {
            if self
                .fails_through(service.as_ref()?, window.service.as_ref()?)
                .await
            {
                return Some(window);
            }
        }
        None
    }

    async fn fails_through(&self, proxy: &ServiceName, backend: &ServiceName) -> bool {
        let report = self.report(backend);
        let is_healthy = report.passed_at.is_some()
            && !report.is_amiss()
            && report
                .recovered_at
                .is_none_or(|at| now().since(at) > PROXY_RECOVERY_DELAY);
        let config = self.deps.config.current();
        let target = |name: &ServiceName| {
            Some(Target::of_service(
                name,
                config.executor.services.get(name)?,
            ))
        };
        let (Some(proxy), Some(backend)) = (target(proxy), target(backend)) else {
            return false;
        };
        !is_healthy && upstreams::is_intact_proxy_of(&proxy, &backend, &self.known_good.store).await
    }

    /// Reports a held decision to the log and the event feed, and to nothing else.
    pub(super) fn report_held(&self, Decided { incident, decision }: &Decided) {
        tracing::info!(incident = %incident.id, "{}", decision.rationale);
        for event in timeline::held(incident, decision) {
            self.publish(event);
        }
    }
}
