//! Undoes a failed deploy with a run in its author's name, which has the usual lease, journal and record.

use super::book::Entry;
use super::course::POLL_INTERVAL;
use crate::Context;
use hale_executor::actor::{Manual, Message, Start};
use hale_facts::release;
use hale_model::change::{PACKAGE, pin_note};
use hale_model::deploy::{Deploy, UNDO_PLAYBOOK};
use hale_model::{IncidentId, Outcome, OutcomeStatus, PlaybookName, ServiceName};
use hale_support::now;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const CALL_TIMEOUT: Duration = Duration::from_secs(25);
/// The outage pages if the run has no lease after this time.
const LEASE_TIMEOUT: Duration = Duration::from_secs(90);
/// After a restart of the node, a run that had begun has its lease again within this time.
const RESUME_TIMEOUT: Duration = Duration::from_secs(15);
/// A busy host may need several attempts to measure, and a node that has just started to plan.
const ATTEMPTS: u32 = 5;

impl Context {
    /// Returns why the deploy could not be undone.
    pub(super) async fn undo_deploy(&self, entry: &Entry) -> Result<(), String> {
        let Deploy {
            id,
            service,
            incident,
            ..
        } = &entry.deploy;
        let interrupted = match incident {
            Some(incident) => self.await_outcome(service, incident, RESUME_TIMEOUT).await,
            None => None,
        };
        if interrupted.is_none_or(|outcome| outcome.status != OutcomeStatus::Success)
            && Box::pin(self.needs_run(entry)).await?
        {
            let incident = self.start_undo(entry).await?;
            let outcome = self.await_outcome(service, &incident, LEASE_TIMEOUT).await;
            let outcome = outcome
                .ok_or("the undo got no lease in time; see `hale status` and `hale leases`")?;
            if outcome.status != OutcomeStatus::Success {
                return Err(format!("the undo did not succeed: {}", outcome.reason));
            }
        }

        let recovered_at = now();
        let failing = self.await_sensors(&entry.before).await;
        self.deploys.change(id, |Entry { deploy, .. }| {
            deploy.recovered_at = Some(recovered_at);
            if deploy.incident.is_some() && deploy.changes.iter().any(|c| c.starts_with(PACKAGE)) {
                deploy.warnings.push(pin_note());
            }
            deploy.warnings.extend(
                failing.map(|name| {
                    format!("{name} still has an outage, which may have another cause")
                }),
            );
        });
        Ok(())
    }

    /// Returns whether there is anything to do, or else what objects.
    async fn needs_run(&self, Entry { deploy, .. }: &Entry) -> Result<bool, String> {
        // This shows which other services have loaded the same files.
        self.known_good.list(None, deploy.started_at).await;

        let mut facts = self.known_good.facts(&deploy.service);
        for _ in 1..ATTEMPTS {
            if facts.restore().await.is_ok() {
                break;
            }
            facts = self.known_good.facts(&deploy.service);
        }
        let unreadable = |error| format!("Hale cannot measure the undo: {error}");
        let restore = facts
            .restore()
            .await
            .map_err(unreadable)?
            .ok_or("the service has no snapshot")?;
        if let Some(objection) = &restore.objection {
            return Err(objection.clone());
        } else if !restore.actions.is_empty() {
            return Ok(true);
        }

        // Steps that failed before their first change, or an interrupted undo, leave the earlier files.
        let is_up = Box::pin(release::look(&facts))
            .await
            .map_err(unreadable)?
            .failure
            .is_none();
        let is_running = facts
            .service()
            .await
            .map_err(unreadable)?
            .is_some_and(|own| own.is_running);
        match deploy.command_exit {
            _ if deploy.incident.is_some() => Ok(true),
            Some(1..) if is_up => Ok(false),
            _ if !is_running => Ok(true),
            _ => Err("the deploy changed nothing that the service's snapshot holds".into()),
        }
    }

    async fn start_undo(&self, Entry { deploy, actor, .. }: &Entry) -> Result<IncidentId, String> {
        const SILENT: &str = "the executor did not respond";
        let manual = Box::new(Manual {
            playbook: PlaybookName::new(UNDO_PLAYBOOK).map_err(|e| e.to_string())?,
            incident: None,
            service: Some(deploy.service.clone()),
            params: [("deploy".to_owned(), deploy.id.as_str().into())].into(),
            actor: actor.clone(),
            proposal: None,
        });
        let executor = &self.slots.executor;
        let draft = executor
            .call(CALL_TIMEOUT, |reply| Message::DraftManual(manual, reply))
            .await
            .ok_or(SILENT)??;

        let incident = draft.plan().incident.clone();
        self.deploys.change(&deploy.id, |entry| {
            entry.deploy.incident = Some(incident.clone())
        });
        self.deploys.save_or_warn().await;
        let mut attempts = 1..ATTEMPTS;
        loop {
            let start = |reply| Message::RunManual(draft.clone(), Start::Now, reply);
            match executor.call(CALL_TIMEOUT, start).await.ok_or(SILENT)? {
                Err(_) if attempts.next().is_some() => sleep(4 * POLL_INTERVAL).await,
                result => return result.map(|_| incident),
            }
        }
    }

    /// Waits for the record of a run, unless the service has had no lease for a time.
    async fn await_outcome(
        &self,
        service: &ServiceName,
        incident: &IncidentId,
        timeout: Duration,
    ) -> Option<Outcome> {
        let mut leased_at = Instant::now();
        while leased_at.elapsed() < timeout {
            if let Some(recorded) = self.deps.cache.outcome(incident) {
                return Some(recorded.outcome);
            } else if self.has_run(service) && self.deps.consensus.metrics().leader.is_some() {
                leased_at = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }
}
