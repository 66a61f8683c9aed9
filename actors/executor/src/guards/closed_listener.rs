//! Gives a running service that has closed its port time to reopen it or to exit. Closing a listener
//! is the service's own act, and is how it reloads, drains its clients or hands over to a successor.

use super::subject::Subject;
use super::{Guards, Verdict, process};
use crate::actions::now;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Counted from the incident's start. It is the most that keeps a repair, with detection and
/// verification, within 10 s of its fault.
const GRACE_PERIOD: Duration = Duration::from_secs(4);
/// Also the timeout of a check, because a closed port refuses a connection at once.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Guards<'_> {
    /// Waits while the run's service has a process but refuses connections.
    pub(super) async fn await_listener(&self, service: &Subject) -> Result<(), Verdict> {
        let age = now().since(self.intent.incident.opened_at);
        let deadline = Instant::now() + GRACE_PERIOD.saturating_sub(age);
        let mut was_closed = false;
        while self.is_unattended() && Instant::now() < deadline {
            let health = self.health().await.unwrap_or_default();
            if health["is_up"] == true {
                return self.recovered(service, was_closed);
            }
            let is_closed = matches!(health["failure"].as_str(), Some("refused" | "no_socket"));
            if !is_closed
                || !self
                    .pids(service)
                    .await
                    .into_iter()
                    .any(process::is_running)
            {
                break;
            }
            if !std::mem::replace(&mut was_closed, true) {
                tracing::info!(subject = %service.name, "waiting for a running service to reopen its port");
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Reads `facts.health` again.
    async fn health(&self) -> Option<Value> {
        let facts = crate::facts::about(self.env, &self.tools.clients);
        let read = timeout(POLL_INTERVAL, facts.snapshot(&["health".to_owned()])).await;
        read.ok()?.values.remove("health")
    }
}
