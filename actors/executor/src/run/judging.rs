//! Ends a run for a service according to the state of its service, because a playbook verifies only
//! what its author thought of.
//!
//! The examination has the position after the last verification. A service that works ends the run
//! at once: the pager, which needs no lease, waits for the fix to hold.

mod rules;

use super::{Cursor, Effect, Failure, Run, ServiceState, State};
use crate::journal::Phase;
use hale_model::cause::Kind;
use hale_model::decision::StepResult;
use hale_model::{OutcomeStatus, Stage, StepStatus, SymptomKind};
use hale_playbooks::effects::Effect as StepEffect;
use hale_playbooks::facts;
use hale_playbooks::language::{Action, Step};
use hale_playbooks::steps::Subject;
use rules::{Attempt, Ruling};
use serde_json::json;
use std::time::Duration;

/// How long one examination may take. Its readings have shorter limits.
pub(super) const EXAMINATION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a service has to recover. The failures of its clients show for a while after a fix.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it has while it is measured to be starting.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// The limits of the time between two examinations, which grows with the wait.
const MIN_EXAMINATION_INTERVAL: Duration = Duration::from_millis(250);
const MAX_EXAMINATION_INTERVAL: Duration = Duration::from_secs(4);

impl Run {
    /// Continues after the last verification.
    pub(super) fn judge(&mut self, mut cursor: Cursor) {
        // A run for a lesser fault may break a service that worked. An operator may mean to.
        let intent = &self.setup.intent;
        let may_have_harmed =
            intent.incident.service.is_some() && intent.decision.is_some() && self.has_touched();
        if !self.has_symptom(is_outage) && !may_have_harmed {
            return self.succeed(None, None);
        }

        // Without a record of this phase, a restarted node would take the last step for interrupted.
        if cursor.attempts == 0 && !self.has_verified() {
            cursor.at = self.setup.playbook.verification.len();
            return self.journal_start(cursor);
        }
        self.examine(cursor, None);
    }

    /// Returns whether a verification may have failed only because the service has a second fault.
    pub(super) fn may_hide_progress(&self, verification: &Step) -> bool {
        let read = facts::names(verification.facts_in_action());
        let is_about_service = read.iter().any(|name| name == "health" || name == "unit")
            || matches!(verification.action, Action::HttpCheck(_));
        is_about_service
            && self.has_symptom(is_outage)
            && self.has_touched()
            && !self.attempt().has_restored
            && !self.is_frozen
    }

    /// Asks for the state of the service. `failed` says why the verification at the cursor failed.
    pub(super) fn examine(&mut self, cursor: Cursor, failed: Option<String>) {
        self.ticket += 1;
        let ticket = self.ticket;
        self.state = State::Examining {
            ticket,
            cursor,
            since: self.now,
            failed,
        };
        self.effects.push(Effect::Examine { ticket });
    }

    pub(super) fn examined(&mut self, answered: u64, service: ServiceState) {
        let State::Examining {
            ticket,
            cursor,
            since,
            failed,
        } = self.state.clone()
        else {
            return;
        };
        if ticket != answered {
            return;
        }

        // The playbook's `max_duration` does not allow for this wait, and must not start a rollback.
        self.began += self.now.saturating_sub(since);
        let waited = self.now.saturating_sub(cursor.since);

        // Without an outage before the run, only a failure says anything about it.
        let is_broken = matches!(&service, ServiceState::Fails(failure) if failure.is_own_fault());
        if !self.has_symptom(is_outage) && !is_broken {
            return self.succeed(None, None);
        }

        match (service, failed) {
            (ServiceState::Fails(failure), Some(_))
                if self.attempt().ruling(&failure) == Ruling::Progress =>
            {
                self.follow_ruling(Ruling::Progress, &failure);
            }
            (_, Some(why)) => self.follow_fail_action(cursor, why),
            (ServiceState::Works, None) => self.succeed(Some(StepResult::Works), None),
            (ServiceState::Unknown(why), None) if self.has_verified() => {
                self.succeed(Some(StepResult::Unknown), Some(&why));
            }
            (ServiceState::Unknown(why) | ServiceState::Unserved(why), None) => {
                match waited >= RECOVERY_TIMEOUT {
                    true => self.succeed(Some(StepResult::Unknown), Some(&why)),
                    false => self.examine_later(cursor, waited),
                }
            }
            (ServiceState::Fails(failure), None) => self.on_failure(cursor, waited, &failure),
        }
    }

    fn on_failure(&mut self, cursor: Cursor, waited: Duration, failure: &Failure) {
        if !self.has_touched() {
            return self.follow_ruling(Ruling::Undo, failure);
        }

        // A service that runs may recover by itself, but one that is down needs the next step.
        let ruling = self.attempt().ruling(failure);
        let timeout = match failure.kind {
            _ if ruling == Ruling::Progress && failure.is_down => Duration::ZERO,
            Some(Kind::Starting) => START_TIMEOUT,
            _ => RECOVERY_TIMEOUT,
        };
        match waited < timeout {
            true => self.examine_later(cursor, waited),
            false => self.follow_ruling(ruling, failure),
        }
    }

    fn examine_later(&mut self, mut cursor: Cursor, waited: Duration) {
        let pause = (waited / 2).clamp(MIN_EXAMINATION_INTERVAL, MAX_EXAMINATION_INTERVAL);
        self.began += pause;
        cursor.attempts += 1;
        self.state = State::Pausing {
            cursor,
            until: self.now + pause,
        };
    }

    fn succeed(&mut self, verdict: Option<StepResult>, doubt: Option<&str>) {
        self.verdict = verdict;
        let reason = match (doubt, verdict) {
            (Some(doubt), _) => format!("the run ended, but the service is not confirmed: {doubt}"),
            (None, Some(_)) if !self.has_verified() => "the service works again".to_owned(),
            (None, _) => "every verification passed".to_owned(),
        };
        self.conclude(OutcomeStatus::Success, reason);
    }

    fn follow_ruling(&mut self, ruling: Ruling, failure: &Failure) {
        let (verdict, finding) = match ruling {
            Ruling::Progress => (StepResult::Progressed, "fails for another cause"),
            Ruling::Keep | Ruling::Undo => (StepResult::Ineffective, "still fails"),
        };
        let why = format!("the service {finding} ({})", failure.text);
        self.verdict = Some(verdict);
        self.publish(Stage::Verified, why.clone(), json!({ "verdict": verdict }));

        // Unlike `failed`, this status does not count against the playbook.
        match ruling {
            Ruling::Progress | Ruling::Keep => {
                let reason = format!("{why}; the changes were kept");
                self.conclude(OutcomeStatus::Escalated, reason);
            }
            Ruling::Undo => self.roll_back(why),
        }
    }

    fn attempt(&self) -> Attempt {
        let intent = &self.setup.intent;
        let grounds = intent.decision.as_ref().and_then(|d| d.grounds.as_ref());
        let ran = || (self.ran.iter()).filter_map(|at| self.setup.playbook.steps.get(*at));
        let mut effects = ran().flat_map(|step| step.effects(&self.setup.env));

        use SymptomKind::{Alert, Limit, Report};
        let treats_other_symptom =
            self.has_verified() && self.has_symptom(|kind| matches!(kind, Limit | Alert | Report));
        Attempt {
            cause: intent.incident.cause_kind.unwrap_or_default(),
            was_confirmed: grounds.is_some_and(|grounds| !grounds.is_hint),
            has_rollback: !self.planned_rollback().is_empty(),
            has_restored: ran().any(|step| matches!(step.action.subject(), Subject::Snapshot(_))),
            has_started: effects
                .any(|e| matches!(e, StepEffect::Start(_) | StepEffect::Restart(_))),
            has_other_purpose: intent.decision.is_none() || treats_other_symptom,
        }
    }

    /// Returns whether the run is for a service that had such a symptom when the run was planned.
    fn has_symptom(&self, is_wanted: impl Fn(SymptomKind) -> bool) -> bool {
        let incident = &self.setup.intent.incident;
        let mut lasting = incident.symptoms.iter().filter(|s| s.ended_at.is_none());
        incident.service.is_some() && lasting.any(|symptom| is_wanted(symptom.kind))
    }

    /// Returns whether a verification of the playbook has passed.
    fn has_verified(&self) -> bool {
        let mut verifications = self.ended.iter().filter(|e| e.phase == Phase::Verification);
        verifications.any(|ended| ended.line.status == StepStatus::Success)
    }
}

fn is_outage(kind: SymptomKind) -> bool {
    use SymptomKind::{Check, Down, Requests};
    matches!(kind, Down | Check | Requests)
}
