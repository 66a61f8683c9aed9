//! Spares a running service that has closed its port. That is the service's own act, and is how it
//! reloads, reindexes, drains its clients or hands over to a successor. Nothing on the host shows
//! how long that may take, so only the service's setting or an operator allows an interruption.

use super::subject::Subject;
use super::{Guards, Reading, Verdict, approval, stem};
use crate::actions::now;
use hale_facts::facts::listener;
use hale_host::Target;
use hale_model::duration;
use std::time::Duration;
use tokio::time::Instant;

/// The setting for the time after which a service with a closed port counts as hung.
pub const REOPEN_TIMEOUT: &str = "reopen_timeout";
/// The limit of that setting.
pub const MAX_REOPEN_TIMEOUT: Duration = Duration::from_secs(300);
/// Without the setting, approval is requested after this delay, so that a reload notifies no
/// operator.
const REQUEST_DELAY: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Guards<'_> {
    /// Holds an unattended run while the subject is running but does not listen.
    pub(super) async fn await_listener(&self, subject: &Subject) -> Result<(), Verdict> {
        if !self.is_unattended() {
            return Ok(());
        }
        let reading = Box::pin(self.closed_listener(subject)).await;
        self.apply(&subject.name, "has closed its port", reading)
    }

    async fn closed_listener(&self, subject: &Subject) -> Reading {
        let (name, config) = (&subject.name, self.checked_by(subject));
        let limit = subject
            .config
            .text(REOPEN_TIMEOUT)
            .and_then(duration::parse);
        let began = match &subject.service {
            Some(service) => self.fault_began(service).await,
            None => self.intent.incident.opened_at,
        };
        let wait = limit.unwrap_or(REQUEST_DELAY);
        let deadline = Instant::now() + wait.saturating_sub(now().since(began));
        let mut closed_at = None;
        while let Some(status) = self.status(subject).await? {
            // Leftovers of a crash are no running service, and a start has its own guard.
            let is_up = matches!(status.unit.get("ActiveState"), "" | "active" | "reloading");
            if !is_up || status.startup.is_starting() {
                break;
            }
            match (listener::closed(&config, &status.pids).await?, closed_at) {
                (Some(_), _) if Instant::now() >= deadline && limit.is_some() => break,
                (Some(address), _) if Instant::now() >= deadline => {
                    let why = format!(
                        "{name} is running but does not listen on {address}; it may be doing \
                         work that a restart would interrupt"
                    );
                    let needed = "a service that has crashed or hangs";
                    let flip = "approve the plan, or set `reopen_timeout` for the service";
                    return Ok(Some(approval("closed_port", why, needed, flip)));
                }
                (Some(_), _) if !self.may_wait() => break,
                (Some(address), _) => {
                    if closed_at.replace(Instant::now()).is_none() {
                        tracing::info!(subject = %name, "waiting for the service to reopen {address}");
                    }
                }
                (None, Some(_)) if !status.is_failing() => return Ok(Some(Verdict::Recovered)),
                // The port is open again, and the checks need time to pass.
                (None, Some(at)) if Instant::now() < at + REQUEST_DELAY => {}
                (None, _) => break,
            }
            self.pause(POLL_INTERVAL).await;
        }
        Ok(None)
    }

    /// Returns the settings with the subject's checks. A playbook's target may have them for a unit
    /// that is not a configured service, such as a proxy's upstream.
    fn checked_by(&self, subject: &Subject) -> Target {
        let mut config = subject.config.clone();
        let target = crate::facts::target(self.env);
        if target.text("unit").map(stem) == subject.unit.as_deref().map(stem)
            && let Some(url) = target.text("health_url")
        {
            config.settings.entry("health_url").or_insert(url.into());
        }
        config
    }
}
