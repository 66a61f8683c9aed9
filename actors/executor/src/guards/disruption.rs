//! The guards on every start, restart, stop and kill: they protect work that is in progress.

use super::subject::Subject;
use super::{Answer, Guards, Reading, Verdict, approval, operator_activity, runner};
use hale_host::work::hazard::{self, Hazard};
use hale_host::work::packages;
use hale_host::{ReadError, reading};
use hale_model::Decision;
use hale_playbooks::effects::Effect;
use std::time::Duration;
use tokio::time::Instant;

/// How long a package manager or an operator's short command is waited for.
const MAX_WAIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The field in which a check reports what it could not read.
pub(crate) const UNREADABLE: &str = "guard_unknown";

impl Guards<'_> {
    /// Waits until the effect disrupts nothing, or refuses it.
    pub(super) async fn disruption(
        &self,
        effect: &Effect,
        subject: &Subject,
        is_first: bool,
    ) -> Result<(), Verdict> {
        let is_needless = subject.chosen.as_ref().is_some_and(Vec::is_empty);
        if is_needless || matches!(effect, Effect::Resume(_)) {
            return Ok(());
        }
        let (name, restarts) = (&subject.name, matches!(effect, Effect::Restart(_)));
        let other_work = self.other_work(subject, is_first).await;
        self.apply(name, "is being worked on", other_work)?;
        if !matches!(effect, Effect::Start(_)) {
            self.await_startup(subject).await?;
            self.await_responses(subject).await?;
            self.apply(name, "would lose data", hazard(subject, restarts).await)?;
        }

        // An approver may know better, but not about a restart that nothing suggests will help.
        if restarts && self.is_unattended() && (!self.asks_anyway() || self.is_last_resort()) {
            let lock = self.database_lock(subject).await;
            self.apply(name, "is waiting for a database lock", lock)?;
        }
        if !matches!(effect, Effect::Start(_)) {
            self.require_proven_check(subject).await?;
        }
        if self.is_unattended() && subject.chosen.is_none() {
            self.apply(name, "shares its network", shared_network(subject).await)?;
        }
        Ok(())
    }

    /// Requires approval of a step that restarts a running service which would not come back.
    pub(super) async fn require_possible_start(
        &self,
        step: usize,
        affected: &[(Effect, Subject)],
    ) -> Result<(), Verdict> {
        let step = self
            .playbook
            .steps
            .get(step)
            .filter(|_| self.is_unattended());
        let due = step.map(|step| step.effects(self.env)).unwrap_or_default();
        for (effect, subject) in affected {
            let facts = self.facts_about(subject);
            if matches!(effect, Effect::Restart(_))
                && due.contains(effect)
                && subject.has_crashed().await == Ok(false)
                && let Ok(risks) = Box::pin(hale_facts::facts::risks::of_start(&facts)).await
                && let Some(risk) = risks.iter().find(|risk| risk.blocks_start)
            {
                let why = format!("{} would not start again: {}", subject.name, risk.problem);
                return self.object(approval(
                    "start_would_fail",
                    why,
                    "a service that can start",
                    "correct what `hale risks` lists",
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the pass is for the offer of a restart as a last resort.
    fn is_last_resort(&self) -> bool {
        self.asks_anyway() && self.intent.decision.iter().any(Decision::is_last_resort)
    }

    /// Waits for a package manager. The examination before the first change reports a failed read.
    pub(super) async fn await_packages(&self) -> Result<(), Verdict> {
        let deadline = Instant::now() + MAX_WAIT;
        while let Ok(Some(line)) = reading::scan("the host's processes", packages::installer).await
        {
            if !self.may_wait() {
                break;
            }
            if Instant::now() >= deadline {
                return Err(Verdict::Refused(installing(&line)));
            }
            self.pause(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits for a package manager and for an operator's work on the subject.
    async fn other_work(&self, subject: &Subject, is_first: bool) -> Reading {
        let deadline = Instant::now() + MAX_WAIT;
        // After the first change, this run may have modified the package database itself.
        let installation = match is_first {
            true => packages::being_installed,
            false => packages::installer,
        };
        let unit = subject.unit.as_deref().unwrap_or_default();
        loop {
            let (why, is_final) = match reading::scan("the host's processes", installation).await? {
                Some(line) => (installing(&line), false),
                None => match operator_activity::on_unit(unit, &self.stop).await? {
                    Some(found) => (found.message, found.must_escalate),
                    None => return Ok(None),
                },
            };
            if is_final || self.is_last_resort() || Instant::now() >= deadline {
                return Ok(Some(Verdict::Refused(why)));
            }
            if !self.may_wait() {
                return Ok(None);
            }
            self.pause(POLL_INTERVAL).await;
        }
    }

    async fn database_lock(&self, subject: &Subject) -> Reading {
        let (name, databases) = (&subject.name, &self.tools.resources.clients.postgres);
        let lock = databases.blocking_lock(|| subject.affected_pids(), runner(&self.stop));
        let why = |lock| format!("{name} is waiting for {lock}, which a restart does not release");
        Ok(lock.await?.map(why).map(Verdict::Refused))
    }

    /// A check cannot request approval, so it leaves its unknown answer to the guards.
    pub(super) fn unreadable_in_checks(&self) -> Answer {
        let results = self.env.get("steps").and_then(|all| all.as_object());
        let mut results = results.into_iter().flatten();
        match results.find_map(|(_, result)| result[UNREADABLE].as_str()) {
            Some(why) => Answer::Unknown(ReadError::Unreadable(why.into())),
            None => Answer::Clear,
        }
    }
}

fn installing(command: &str) -> String {
    format!(
        "a package manager is running: {}",
        crate::plan::cut(command, 200)
    )
}

/// A container gets a new network at each start, and those that share it stay in the old one.
async fn shared_network(subject: &Subject) -> Reading {
    let Some(container) = subject.container().await? else {
        return Ok(None);
    };
    let guests = Vec::from_iter(
        container
            .guests()
            .await?
            .into_iter()
            .map(|guest| guest.name),
    );
    let why = format!(
        "{} shares its network with {}, which must be restarted too",
        container.name,
        guests.join(", ")
    );
    Ok((!guests.is_empty()).then(|| {
        approval(
            "shared_network",
            why,
            "a network of its own",
            "approve the plan",
        )
    }))
}

async fn hazard(subject: &Subject, restarts: bool) -> Reading {
    let pids = subject.affected_pids().await?;
    if let (Some(port), None, []) = (subject.port(), &subject.unit, &pids[..]) {
        hazard::require_visible_listener(port)?;
    }
    // Waiting for a lock rules out only a restart.
    let found = hazard::of(&pids).await?;
    let found = found.filter(|hazard| restarts || !matches!(hazard, Hazard::Locked(_)));
    Ok(found.map(|why| Verdict::Refused(format!("{} must keep running: {why}", subject.name))))
}
