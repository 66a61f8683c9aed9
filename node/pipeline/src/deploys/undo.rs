//! Undoes a failed deploy: with its author's own command, or with a run for each service. A run is
//! in the author's name, and has the usual lease, journal and record.

use super::course::{AUTHOR_TIMEOUT, LOST, POLL_INTERVAL};
use super::entry::Entry;
use super::forecast::OWN_WAY;
use crate::Context;
use hale_executor::actor::{Manual, Message, Start};
use hale_host::container::Kept;
use hale_model::change::State;
use hale_model::deploy::{Deploy, DeployState, UNDO_PLAYBOOK, UNDO_TIMEOUT};
use hale_model::human::span;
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
    pub(super) async fn undo_deploy(&self, id: &str) -> Result<(), String> {
        let mut entry = self.deploys.get(id).ok_or(LOST)?;
        if entry.findings.undo_at.is_none() {
            if entry.deploy.is_return {
                Box::pin(self.note_changes(id)).await;
            }
            let begin = |entry: &mut Entry| {
                entry.findings.undo_at = Some(now());
                entry.clone()
            };
            entry = self.deploys.change(id, begin).ok_or(LOST)?;
        }
        self.deploys.save_or_warn().await;

        match entry.has_undo_command {
            true => Box::pin(self.await_undo_command(&entry)).await?,
            false => Box::pin(self.restore_services(&entry)).await?,
        }
        Box::pin(self.verify_undo(id)).await
    }

    /// Has the author's command line run its own command, unless there is nothing to take back. Such a
    /// command goes back by one release, even if the deploy has not brought one.
    async fn await_undo_command(&self, entry: &Entry) -> Result<(), String> {
        let Deploy { id, undo_exit, .. } = &entry.deploy;
        let is_needless = !entry.findings.has_arrived
            && !entry.findings.is_broken
            && Box::pin(self.watch_release(id, Duration::ZERO))
                .await
                .is_none();
        if is_needless {
            return Ok(());
        }

        let began = Instant::now();
        self.deploys.change(id, |entry| {
            entry.deploy.awaits_undo_command = undo_exit.is_none()
        });
        loop {
            let entry = self.deploys.get(id).ok_or(LOST)?;
            return match entry.deploy.undo_exit {
                Some(0) => Ok(()),
                Some(code) => Err(format!("the undo command ended with exit code {code}")),
                None if entry.heard_at.elapsed() > AUTHOR_TIMEOUT => {
                    Err("the command line is gone, and only that can run the undo command".into())
                }
                None if began.elapsed() > UNDO_TIMEOUT => Err(format!(
                    "the undo command has not ended within {}",
                    span(UNDO_TIMEOUT)
                )),
                None => {
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
            };
        }
    }

    /// Restores each service that needs it, unless a measurement objects for any.
    async fn restore_services(&self, entry: &Entry) -> Result<(), String> {
        if let Some(handover) = entry.findings.handovers.first() {
            return Err(format!(
                "{handover}, and Hale does not switch back; {OWN_WAY}"
            ));
        }
        self.leave_to_enclosing(entry)?;

        // This shows which other services have loaded the same files.
        self.known_good.list(None, entry.began_at()).await;
        let unrestorable =
            |error| format!("Hale cannot create what the deploy has deleted: {error}");
        let created = Box::pin(self.recreate(entry)).await.map_err(unrestorable)?;
        for service in entry.restorable() {
            if let Err(objection) = Box::pin(self.needs_run(entry, &service)).await {
                Box::pin(Kept::discard(&created)).await;
                self.deploys
                    .change(&entry.deploy.id, |entry| entry.deploy.recreated.clear());
                return Err(objection);
            }
        }
        Box::pin(self.start_neighbors(entry, &created))
            .await
            .map_err(unrestorable)?;

        // The first run restores the files that services share, and restarts them all.
        for service in entry.restorable() {
            let entry = self.deploys.get(&entry.deploy.id).ok_or(LOST)?;
            if !self.is_restored(&entry, &service).await
                && Box::pin(self.needs_run(&entry, &service)).await?
            {
                Box::pin(self.run_undo(&entry, &service)).await?;
            }
        }
        Ok(())
    }

    /// A deploy within another one of the same files fails that one too, whose undo restarts both.
    fn leave_to_enclosing(&self, Entry { deploy, .. }: &Entry) -> Result<(), String> {
        let store = &self.known_good.store;
        let changes = store.changes(&deploy.service, now()).changes;
        let encloses = |outer: &Entry| {
            let known = store.latest(&outer.deploy.service).ok()??;
            let mut open = changes
                .iter()
                .filter(|one| one.state != State::Good && one.rejected_at.is_none());
            let is_outer =
                outer.deploy.state == DeployState::Running && outer.deploy.by == deploy.by;
            (is_outer && open.any(|one| known.holds(one.subject.as_ref())))
                .then(|| outer.deploy.id.clone())
        };

        let Some(outer) = self.deploys.select(encloses).pop() else {
            return Ok(());
        };
        self.deploys
            .change(&deploy.id, |entry| entry.findings.is_enclosed = true);
        Err(format!(
            "that is left to the deploy {outer} of the same files, which is in progress"
        ))
    }

    /// Returns whether a service's run has succeeded before the node restarted.
    async fn is_restored(
        &self,
        Entry {
            deploy, findings, ..
        }: &Entry,
        service: &ServiceName,
    ) -> bool {
        match (findings.undone.last(), &deploy.incident) {
            (Some(last), Some(incident)) if last == service => {
                let outcome = self.await_outcome(service, incident, RESUME_TIMEOUT).await;
                outcome.is_some_and(|outcome| outcome.status == OutcomeStatus::Success)
            }
            _ => findings.undone.contains(service),
        }
    }

    /// Returns whether there is anything to do for a service, or else what objects.
    async fn needs_run(&self, entry: &Entry, service: &ServiceName) -> Result<bool, String> {
        let mut facts = self.known_good.facts(service);
        for _ in 1..ATTEMPTS {
            if facts.restore().await.is_ok() {
                break;
            }
            facts = self.known_good.facts(service);
        }
        let unreadable = |error| format!("Hale cannot measure the undo: {error}");
        let restore = facts.restore().await.map_err(unreadable)?;
        let restore = restore.ok_or_else(|| format!("{service} has no snapshot"))?;

        // An interrupted undo may have restored the files, and not restarted the service yet.
        let own = facts.service().await.map_err(unreadable)?;
        let is_needed = !restore.actions.is_empty()
            || entry.findings.undone.last() == Some(service)
            || own.is_none_or(|own| !own.is_running);

        // Steps may have converted the data before they changed any file. That is no matter for a
        // service that only shares their image, or once the first service has gone back.
        let is_judged =
            is_needed || entry.findings.undone.is_empty() && entry.named().contains(service);
        match restore.objection.clone().filter(|_| is_judged) {
            Some(objection) => Err(objection),
            None => Ok(is_needed),
        }
    }

    async fn run_undo(&self, entry: &Entry, service: &ServiceName) -> Result<(), String> {
        let incident = self.start_undo(entry, service).await?;
        let outcome = self.await_outcome(service, &incident, LEASE_TIMEOUT).await;
        let outcome =
            outcome.ok_or("the undo got no lease in time, as when the cluster has no quorum")?;
        match outcome.status {
            OutcomeStatus::Success => Ok(()),
            _ => Err(format!("the undo did not succeed: {}", outcome.reason)),
        }
    }

    async fn start_undo(
        &self,
        Entry { deploy, actor, .. }: &Entry,
        service: &ServiceName,
    ) -> Result<IncidentId, String> {
        const SILENT: &str = "the executor did not respond";
        let manual = Box::new(Manual {
            playbook: PlaybookName::new(UNDO_PLAYBOOK).map_err(|e| e.to_string())?,
            incident: None,
            service: Some(service.clone()),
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
            entry.deploy.incident = Some(incident.clone());
            entry.findings.undone.push(service.clone());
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
            } else if self.leased(service).is_some()
                && self.deps.consensus.metrics().leader.is_some()
            {
                leased_at = Instant::now();
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }
}
