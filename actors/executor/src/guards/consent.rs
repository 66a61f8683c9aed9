//! Requires the team's consent before an unattended run ends a running process, starts a service that
//! nothing starts at boot, or treats a failure that only outside monitoring shows.

use super::subject::Subject;
use super::{Guards, Reading, Steps, Verdict, approval};
use crate::consent::{self, Consent, Terms};
use crate::journal::Phase;
use crate::run::Point;
use hale_facts::facts::health::Health;
use hale_facts::facts::{Facts, stack};
use hale_host::{Optional, ReadError};
use hale_model::SymptomKind;
use hale_model::cause::Kind;
use hale_model::decision::CONSENT_GATE;
use hale_playbooks::effects::Effect;
use hale_playbooks::language::Step;
use hale_playbooks::steps::Subject as StepSubject;
use hale_services::health::FailureKind;

impl Guards<'_> {
    /// Requires approval of steps that would end a running process without consent.
    pub(super) async fn require_consent(
        &self,
        point: Point,
        steps: &Steps<'_>,
        affected: &[(Effect, Subject)],
    ) -> Result<(), Verdict> {
        // A run that has begun with consent must be able to finish, even if its check passes midway.
        let ends = |effect: &Effect| matches!(effect, Effect::Restart(_) | Effect::Stop(_));
        let is_due = match point {
            Point::FirstChange(_) => true,
            Point::Step(Phase::Steps, _) => steps.certain.iter().any(|s| self.follows_a_result(s)),
            _ => false,
        };
        if !is_due || steps.done.iter().any(ends) {
            return Ok(());
        }

        // A stack ends with the failing service, whose consent would cover the rest of it.
        for (_, subject) in affected.iter().rev().filter(|(effect, _)| ends(effect)) {
            let reading = Box::pin(self.unconsented_end(subject)).await;
            self.apply(&subject.name, "may be restarted", reading)?;
        }

        let own = self.own();
        if matches!(point, Point::FirstChange(_)) && own.service.is_some() {
            let reading = Box::pin(self.unconsented_outside_report(&own)).await;
            self.apply(&own.name, "may be repaired", reading)?;
        }
        Ok(())
    }

    /// Objects to any change for a failure that Hale cannot see itself. The fault may lie anywhere
    /// between the prober and the service.
    async fn unconsented_outside_report(&self, own: &Subject) -> Reading {
        // A scraped probe has the symptom of a check.
        let symptoms = self.intent.incident.symptoms.iter();
        let mut symptoms = symptoms.filter(|s| s.ended_at.is_none());
        let has_other_harm = symptoms.any(|s| s.is_measured_harm() && s.kind != SymptomKind::Check);
        let facts = self.facts_about(own);
        if has_other_harm
            || facts.report().outside_fault().is_none()
            || !facts.health().await?.is_some_and(Health::is_outside)
        {
            return Ok(None);
        }

        let state = format!("only outside monitoring shows that {} fails", own.name);
        Ok(objection(own, self.consent(own).await?, &state, "repair"))
    }

    /// Returns whether a step depends on another, so that it was not certain at the first change.
    fn follows_a_result(&self, step: &Step) -> bool {
        let is_step = |name: &String| self.playbook.steps.iter().any(|s| s.name == *name);
        let is_result = |path: &Vec<String>| match path.as_slice() {
            [group, name, ..] => (group == "steps" || group == "checks") && is_step(name),
            _ => false,
        };
        let mut conditions = step.when.iter();
        conditions.any(|when| when.paths().iter().any(is_result))
    }

    async fn unconsented_end(&self, subject: &Subject) -> Reading {
        let facts = self.facts_with_unit(subject);
        if !is_running(subject, &facts).await? {
            return Ok(None);
        }

        let consent = self.consent(subject).await?;
        let is_open = matches!(consent, Consent::Absent | Consent::WhenFailing(_));
        if is_open && Box::pin(self.needs_none(subject, &facts)).await? {
            return Ok(None);
        }
        let state = format!("{} is still running", subject.name);
        Ok(objection(subject, consent, &state, "restart"))
    }

    /// Returns whether a running subject may be restarted without a consent of its own.
    async fn needs_none(&self, subject: &Subject, facts: &Facts) -> Result<bool, ReadError> {
        // A restore replaces a process that has never worked, and its author has just started it.
        let restores = |step: &Step| matches!(step.action.subject(), StepSubject::Snapshot(_));
        let own = self.own();
        let is_own = subject.service.is_some() && subject.service == own.service;
        if is_own
            && self.playbook.steps.iter().any(restores)
            && let Some((worked, _)) = facts.known_good()?.and_then(|known| known.process)
            && !subject.pids().await?.contains(&worked)
        {
            return Ok(true);
        }
        if facts.store().await?.is_some() {
            return Ok(false);
        }

        // Only the incident shows that the check program of its own service has timed out.
        let of_incident = self.facts_of_target();
        let is_target = of_incident.target().text("unit") == subject.unit.as_deref();
        if answers_no_one(if is_own && is_target {
            &of_incident
        } else {
            facts
        })
        .await?
        {
            return Ok(true);
        }

        // The consent for a failing service extends to what it needs, whichever has the incident.
        let users = match is_own {
            true => Box::pin(stack::failing_users(facts)).await,
            false => Vec::from_iter(own.service),
        };
        for user in users.iter().map(|name| self.of_service(name)) {
            if matches!(self.consent(&user).await?, Consent::Given(_)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Objects to the start of a service that is missing since a reboot, unless its manager should
    /// have started it.
    pub(super) async fn unconsented_start(&self, subject: &Subject) -> Reading {
        let facts = self.facts_about(subject);
        let container = facts.container().await.optional()?.flatten();
        if self.asks_anyway() || container.is_some_and(|own| own.restarts_always()) {
            return Ok(None);
        }

        // A data store that does not run has nothing to lose. But it may have had replicas that Hale has not seen,
        // of which one is now the primary.
        let may_have_replicas = container.is_none_or(|own| !own.is_private())
            && facts.store().await?.is_some()
            && facts.known_good()?.is_none_or(|known| known.role.is_none());

        // The consent for a failing service extends to what it needs.
        let mut consent = self.consent(subject).await?;
        if !may_have_replicas
            && !matches!(consent, Consent::Refused(_))
            && let given @ Consent::Given(_) = self.consent(&self.own()).await?
        {
            consent = given;
        }
        let state = format!("nothing starts {} at boot", subject.name);
        Ok(objection(subject, consent, &state, "start"))
    }

    async fn consent(&self, subject: &Subject) -> Result<Consent, ReadError> {
        let facts = self.facts_with_unit(subject);
        let container = facts.container().await.optional()?.flatten();
        let is_store = facts.store().await?.is_some();
        Ok(consent::of(&self.terms(subject).await, container, is_store))
    }

    pub(super) async fn terms(&self, subject: &Subject) -> Terms {
        let plan = &self.intent.plan;
        let mut terms = (self.ports.terms)((plan.playbook.clone(), subject.service.clone())).await;

        // Only the approver of a learned fix has seen which other services it acts on in every run.
        let is_covered = subject.service == plan.service || self.is_learned();
        if plan.standing_approval.is_some() && is_covered {
            terms.allowance = Some("a standing approval allows it");
        }
        terms
    }
}

/// Returns whether the subject has processes that are more than the remains of a crash.
async fn is_running(subject: &Subject, facts: &Facts) -> Result<bool, ReadError> {
    let container = facts.container().await.optional()?.flatten();
    let has_crashed = (facts.unit().await?)
        .is_some_and(|own| own.is_down() || own.is_crash_looping)
        || container.is_some_and(|own| own.is_crash_looping);
    if has_crashed || subject.has_crashed().await? {
        return Ok(false);
    }

    // Without root, the process behind an open port may be out of sight.
    let is_listening = facts.service().await?.is_some_and(|own| own.is_running);
    Ok(!subject.affected_pids().await?.is_empty() || subject.chosen.is_none() && is_listening)
}

/// Returns whether a server leaves every client without a response.
async fn answers_no_one(facts: &Facts) -> Result<bool, ReadError> {
    use FailureKind::{Deadlock, NoSocket, NotHttp, Refused, Reset, Timeout};
    Ok(
        match facts.health().await?.and_then(|health| health.failure) {
            Some(Timeout | Refused | NoSocket) => true,
            // A server that turns a probe away has answered it, and a worker has no one to answer.
            Some(Reset | NotHttp | Deadlock) => false,
            _ => {
                (facts.cause().await?).is_some_and(|c| matches!(c.kind, Kind::Hung | Kind::Crashed))
            }
        },
    )
}

fn objection(subject: &Subject, consent: Consent, state: &str, action: &str) -> Option<Verdict> {
    let advice = consent::advice(subject.service.as_ref());
    let why = match consent {
        Consent::Given(_) => return None,
        Consent::Refused(source) => format!("{state}, and {source}"),
        Consent::WhenFailing(check) => format!("{state}, and {check} does not fail; {advice}"),
        Consent::Absent => format!("{state}, and no one has consented to its {action}; {advice}"),
    };
    let flip = "`restart = \"auto\"`, or a failing check that the team has written";
    Some(approval(CONSENT_GATE, why, "the team's consent", flip))
}
