//! The phases of an incident, and the outcomes of plans that move it between them.

use super::Scheduler;
use super::attention::Attention;
use super::changes::Unsettled;
use super::evaluation::MAX_DISCARDED;
use super::post_check::PostCheck;
use super::record::{Occasion, Record, extent, playbook};
use crate::confidence;
use hale_model::decision::Withheld;
use hale_model::{Decision, Incident, IncidentId, PlaybookName, Route};
use serde::{Deserialize, Serialize};
use std::time::Instant;

/// What Hale is doing about an open incident. Persisted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// No decision stands.
    #[default]
    Watching,
    /// A dependency must recover first.
    Waiting,
    Asked,
    Running,
    /// A run has succeeded or was not needed, and the fault has not shown since.
    Verifying,
    /// The fault has shown after a success, and the operator does not know that yet.
    Relapsed,
    Escalated,
}

impl Phase {
    /// Returns the phase that a decision calls for.
    pub(super) fn of(decision: &Decision) -> Self {
        match decision.route {
            _ if decision.awaits_dependency() => Self::Waiting,
            Route::Execute => Self::Running,
            Route::Ask => Self::Asked,
            Route::Escalate => Self::Escalated,
        }
    }
}

/// How the executor has finished with a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The playbook ran and succeeded.
    Succeeded,
    /// The run changed nothing, because the service seemed to have recovered.
    Skipped,
    /// The playbook ran without effect.
    Ineffective,
    /// The playbook's checks failed, so it changed nothing.
    Declined,
    /// No approval was requested, because the plan could not have run.
    Withheld(Withheld),
    /// The incident was escalated before any step, by a check or guard of this playbook if there is one.
    GaveUp(Option<PlaybookName>),
    /// A guard stopped the run, and an approval request follows.
    NeedsApproval,
    /// An operator denied the request.
    Denied,
    /// The request expired, or the run stopped after a step.
    Abandoned,
    /// The plan was proposed through the API and never ran.
    Unrelated,
}

impl Record {
    /// Changes the phase. Only a reported decision ends a wait or a relapse.
    pub(super) fn enter(&mut self, phase: Phase) {
        if !matches!(self.phase, Phase::Waiting | Phase::Relapsed) {
            self.phase = phase;
        }
    }

    /// Records an outcome, and returns the phase that follows.
    fn after(&mut self, outcome: Outcome, incident: &Incident) -> Phase {
        let next = match outcome {
            Outcome::Unrelated => return self.phase,
            Outcome::Succeeded | Outcome::Skipped => return Phase::Verifying,
            Outcome::NeedsApproval => return Phase::Asked,
            Outcome::Abandoned => return Phase::Escalated,
            Outcome::Denied => {
                self.attempts.is_denied = true;
                self.answer();
                return Phase::Escalated;
            }
            Outcome::Ineffective => {
                self.attempts.ineffective.extend(self.plan.clone());
                Phase::Escalated
            }
            Outcome::Declined => {
                self.attempts.declined.extend(self.plan.clone());
                self.declined_extent = Some(extent(incident));
                Phase::Watching
            }
            Outcome::GaveUp(playbook) => {
                let gave_up = &mut self.attempts.gave_up;
                gave_up.retain(|known| Some(known) != playbook.as_ref());
                gave_up.extend(playbook);
                Phase::Escalated
            }
            Outcome::Withheld(plan) => self.withhold(plan),
        };
        self.ran_at = None;
        next
    }

    /// Takes back the decisions for a plan that no person has seen.
    fn withhold(&mut self, plan: Withheld) -> Phase {
        let is_withheld =
            |d: &&mut Decision| d.route > Route::Escalate && playbook(d) == Some(&plan.playbook);
        for decision in self.decisions.iter_mut().rev().take_while(is_withheld) {
            confidence::withhold(decision, &plan.reason);
        }
        (self.plan, self.occasion) = (None, Some(Occasion::Withheld));
        self.reported.remove(&plan.playbook);
        self.attempts
            .withheld
            .retain(|known| known.playbook != plan.playbook);
        self.attempts.withheld.push(plan);
        if self.was_notified {
            self.attention = Some(Attention::Notified);
        }
        match self.attention {
            Some(Attention::Notified) => Phase::Escalated,
            _ => Phase::Watching,
        }
    }
}

impl Scheduler {
    pub(super) fn on_outcome(&mut self, now: Instant, id: &IncidentId, outcome: &Outcome) {
        let state = self.state(id);
        // An evaluation that overlapped a run saw the host in between.
        if !matches!(outcome, Outcome::Withheld(_))
            && state.runs_until.take().is_some()
            && let Some(evaluation) = &mut state.evaluation
        {
            evaluation.is_stale = true;
            state.discarded = 0;
        }
        let Some(incident) = self.open_incident(id).cloned() else {
            return;
        };
        self.update(id, |record| {
            let next = record.after(outcome.clone(), &incident);
            record.enter(next);
        });
        match outcome {
            Outcome::Succeeded => {
                self.set_unsettled(id, Unsettled::default());
                self.state(id).post_check = Some(PostCheck::new(now, false));
            }
            Outcome::Skipped => self.state(id).post_check = Some(PostCheck::new(now, true)),
            Outcome::Ineffective => self.evaluate(now, id),
            Outcome::GaveUp(_) => self.decide_later(now, id),
            Outcome::Declined => {
                self.retry_later(now, id);
                self.evaluate(now, id);
            }
            Outcome::Withheld(plan) => {
                let state = self.state(id);
                // Only an evaluation that still has the plan may be discarded, because a message is overdue.
                state.discarded = MAX_DISCARDED - u32::from(state.evaluation.is_some());
                if let Some(recheck) = &mut state.recheck {
                    recheck.forget(&plan.playbook);
                }
                self.retry_later(now, id);
                self.evaluate(now, id);
            }
            Outcome::NeedsApproval | Outcome::Denied | Outcome::Abandoned | Outcome::Unrelated => {}
        }
    }
}
