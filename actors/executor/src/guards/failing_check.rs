//! Spares a running service whose failing check does not show that it is broken: the check has never
//! passed, it flaps, or it times out while the service completes other requests.

use super::subject::Subject;
use super::{Checks, Guards, Purpose, Reading, Verdict, approval};
use crate::actions::now;
use hale_facts::facts::{cause, health};
use hale_host::ReadError;
use hale_host::container::Health;
use hale_model::SymptomKind;
use hale_model::decision::OVERLOAD_GATE;
use hale_playbooks::language::Impact;
use std::time::Duration;
use tokio::time::timeout;

/// After this long, the guard is observing the clients of a service that is slow to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);

impl Guards<'_> {
    /// Holds an unattended restart, stop or kill until the subject is known not to be overloaded.
    pub(super) async fn await_responses(&self, subject: &Subject) -> Result<(), Verdict> {
        // An overload does not keep a change from being offered, so its request need not wait.
        if !self.is_unattended() || self.asks_anyway() && self.playbook.impact == Impact::Change {
            return Ok(());
        }

        // An approver must know the result, but an unattended run observes the clients itself.
        let mut observation = Box::pin(self.overload(subject));
        let reading = match timeout(RESPONSE_TIMEOUT, &mut observation).await {
            Ok(reading) => reading,
            Err(_) if self.round.purpose == Purpose::AllObjections || self.may_wait() => {
                let reading = observation.await;
                self.forget_facts();
                reading
            }
            Err(_) => Ok(None),
        };
        self.apply(&subject.name, "still completes requests", reading)
    }

    /// Holds an unattended restart until a failure that has soon followed a recovery has lasted.
    pub(super) async fn await_lasting_failure(&self) -> Result<(), Verdict> {
        let mut symptoms = self.intent.incident.symptoms.iter();
        let is_for_check = symptoms.any(|symptom| symptom.kind == SymptomKind::Check);
        let service = self.intent.plan.service.as_ref();
        let Some(service) = service.filter(|_| is_for_check && self.is_unattended()) else {
            return Ok(());
        };

        // The time is read once, so that another check that flaps cannot prolong the wait.
        let (began, read) = (now(), || (self.ports.checks)(service.clone()));
        let failing = read().await.filter(|checks| checks.failing_at.is_some());
        let until = failing.and_then(|checks| checks.may_flap_until);
        while until > Some(now()) && self.may_wait() {
            self.pause(RESPONSE_TIMEOUT).await;
            let has_passed = |own: Checks| own.failing_at.is_none() && own.passed_at >= Some(began);
            if read().await.is_some_and(has_passed) {
                return Err(Verdict::Recovered);
            }
        }
        Ok(())
    }

    /// Requires approval if the subject's check has never passed.
    pub(super) async fn require_proven_check(&self, subject: &Subject) -> Result<(), Verdict> {
        if !self.is_unattended() {
            return Ok(());
        }
        let reading = Box::pin(self.unproven_check(subject)).await;
        self.apply(&subject.name, "has ever passed its checks", reading)
    }

    /// Returns whether the incident's service is healthy after a restart that overtook this routine
    /// run, such as one for the incident of its proxy.
    pub(super) async fn was_restarted(&self, subject: &Subject) -> Result<bool, ReadError> {
        let is_routine = self.is_unattended() && self.playbook.impact == Impact::Routine;
        let is_own = subject.service.is_some() && subject.service == self.intent.plan.service;
        let Some(decision) = self
            .intent
            .decision
            .as_ref()
            .filter(|_| is_routine && is_own)
        else {
            return Ok(false);
        };
        let checks = match subject.service.clone() {
            Some(service) => (self.ports.checks)(service).await,
            None => None,
        };
        if checks.is_none_or(|checks| checks.failing_at.is_some()) {
            return Ok(false);
        }
        let facts = self.facts_about(subject);
        let unit = facts
            .unit()
            .await?
            .filter(|unit| unit.is_active && unit.restarts == 0);
        Ok(unit.is_some_and(|unit| unit.uptime_seconds < now().since(decision.at).as_secs()))
    }

    async fn overload(&self, subject: &Subject) -> Reading {
        // A server behind a proxy may have no check that shows the fault.
        let own = self.own();
        let checked = match self.failing_checks(subject).await {
            Some(_) => subject,
            None if self.failing_checks(&own).await.is_some() => &own,
            None => return Ok(None),
        };
        let Some(status) = self.status(subject).await? else {
            return Ok(None);
        };
        let facts = self.facts_about(subject);
        if status.unit.is_down() || facts.service().await?.is_some_and(|s| s.is_suspended) {
            return Ok(None);
        }
        let facts = self.facts_about(checked);
        let Some(traffic) = Box::pin(cause::overload(&facts, &status.pids)).await? else {
            return Ok(None);
        };
        let why = format!(
            "{} {traffic}; interrupting it would drop requests",
            subject.name
        );
        // A change, such as a higher limit, may be worth the interruption.
        Ok(Some(match self.playbook.impact {
            Impact::Routine => Verdict::Overloaded(why),
            Impact::Change => approval(
                OVERLOAD_GATE,
                why,
                "a service that hangs",
                "approve the plan",
            ),
        }))
    }

    async fn unproven_check(&self, subject: &Subject) -> Reading {
        let checks = self.failing_checks(subject).await;
        let unproven = match (checks, subject.container().await?) {
            (Some(checks), _) if checks.passed_at.is_none() => {
                let teams = self.terms(subject).await.checks.into_iter();
                let programs = teams.filter(|one| one.is_program && one.is_failing);
                let mut all = health::addresses(&subject.config);
                all.extend(programs.map(|one| health::sensor_id(&one.name)));
                all
            }
            (None, Some(c)) if c.health == Health::Unhealthy && !c.has_passed => [c.id].into(),
            _ => return Ok(None),
        };
        // A crash is its own evidence, even if it leaves processes behind.
        let status = self.status(subject).await?;
        if !status.is_some_and(|s| matches!(s.unit.get("ActiveState"), "" | "active" | "reloading"))
        {
            return Ok(None);
        }
        let snapshot = self.facts_about(subject).known_good()?;
        if snapshot.is_some_and(|known| unproven.is_subset(&known.passed_checks)) {
            return Ok(None);
        }
        let why = format!(
            "{} is running and its check has never passed, so the check may be wrong",
            subject.name
        );
        let flip = "correct the check, or approve the plan";
        Ok(Some(approval(
            "check_never_passed",
            why,
            "a check that has passed before",
            flip,
        )))
    }

    async fn failing_checks(&self, subject: &Subject) -> Option<Checks> {
        let checks = (self.ports.checks)(subject.service.clone()?).await;
        checks.filter(|checks| checks.failing_at.is_some())
    }
}
