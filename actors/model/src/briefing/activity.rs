//! What Hale did or does about an incident, and what a person can do next.

use super::reasons::relapse;
use super::{NextStep, Reasons};
use crate::decision::{Step, StepResult};
use crate::execution::{Conclusion, Mode};
use crate::human::span;
use crate::ledger::Approval;
use crate::record::Record;
use crate::review::Review;
use crate::{ApprovalId, Decision, ExecutionReport, Outcome, OutcomeStatus, PlaybookName, Route};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub(super) const ENDED_SINCE: &str = "; the fault has ended since";

/// What Hale did or does about an incident.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    /// It has not decided yet.
    #[default]
    Diagnosing,
    /// It runs a playbook, or is about to.
    Running(PlaybookName),
    /// It will run a playbook once that has helped on other hosts.
    AwaitingTurn(PlaybookName),
    /// It cannot act, because the cluster has no quorum.
    NoQuorum,
    /// It leaves the incident to a person, for this reason.
    Declined(String),
    /// The same, with what that means for the person.
    Escalated(Conclusion, String),
    /// It requests approval.
    Requesting(Request),
    /// It withdrew its request to run this playbook.
    Withdrawn(PlaybookName),
    /// A run or a request has ended.
    Ended(Ending),
    /// The fault has ended, and no run fixed it.
    Recovered,
    /// It closed the incident although the recovery is in doubt, for this reason.
    Closed(String),
}

/// An approval request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// Its ID, once it exists.
    pub id: Option<ApprovalId>,
    /// The playbook.
    pub playbook: PlaybookName,
    /// What an approval does.
    pub effect: String,
    /// Why approval is needed.
    pub reasons: Reasons,
    /// Whether it can be approved for good.
    #[serde(default)]
    pub may_stand: bool,
}

/// The end of a run or a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    /// The result.
    pub status: OutcomeStatus,
    /// The playbook, if one was planned.
    pub playbook: Option<String>,
    /// The person who approved the run.
    pub by: Option<String>,
    /// The reason for the result.
    pub reason: String,
    /// Whether the playbook has verifications, and they passed.
    pub is_verified: bool,
    /// The time since the incident opened.
    pub after: Duration,
    /// The state of the service after the run, if it was examined.
    #[serde(default)]
    pub verdict: Option<StepResult>,
    /// The playbooks that made progress earlier in the outage. They have no message of their own.
    #[serde(default)]
    pub earlier: Vec<PlaybookName>,
    /// What the result means for the person on call.
    #[serde(default)]
    pub conclusion: Option<Conclusion>,
    /// The standing approval under which the run was unattended.
    #[serde(default)]
    pub standing: Option<ApprovalId>,
}

impl Activity {
    /// Returns what follows from a decision.
    pub fn of_decision(decision: &Decision) -> Self {
        let reasons = Reasons::of(decision);
        match (decision.route, decision.proposed().cloned()) {
            (Route::Execute, Some(playbook)) => Self::Running(playbook),
            (Route::Ask, Some(playbook)) => Self::Requesting(Request {
                id: None,
                effect: format!("runs {playbook}"),
                playbook,
                reasons,
                may_stand: false,
            }),
            _ => Self::left_to_a_person(Conclusion::of(decision), reasons.text()),
        }
    }

    fn left_to_a_person(conclusion: Option<Conclusion>, reason: String) -> Self {
        match conclusion {
            Some(conclusion) => Self::Escalated(conclusion, reason),
            None => Self::Declined(reason),
        }
    }

    pub(super) fn conclusion(&self) -> Option<&Conclusion> {
        match self {
            Self::Escalated(conclusion, _) => Some(conclusion),
            Self::Ended(ending) => ending.conclusion.as_ref(),
            Self::Requesting(request) if request.reasons.is_overloaded => {
                Some(&Conclusion::Overloaded)
            }
            _ => None,
        }
    }

    /// Returns the activity of a pending request.
    pub fn of_approval(approval: &Approval) -> Self {
        Self::of_review(&approval.id, &approval.playbook, &Review::of(approval))
    }

    /// Returns the activity of a pending request, given its review.
    pub fn of_review(id: &ApprovalId, playbook: &PlaybookName, review: &Review) -> Self {
        let effect = effect(review).unwrap_or_else(|| format!("runs {playbook}"));
        let condition = match (review.reasons.has_hazard, &review.failing_check) {
            (true, _) => "only once you have ruled out that risk: ",
            (false, Some(_)) => "only once the plan's failing check passes: ",
            (false, None) => "",
        };
        Self::Requesting(Request {
            id: Some(id.clone()),
            playbook: playbook.clone(),
            effect: format!("{condition}{effect}"),
            reasons: review.reasons.clone(),
            may_stand: review.may_stand(),
        })
    }

    /// Returns the activity that a report ends with.
    pub fn of_report(report: &ExecutionReport) -> Self {
        if let Some(decision) = report
            .decision
            .as_ref()
            .filter(|_| report.continues_as_approval())
        {
            return Self::of_decision(decision);
        }
        let by = match &report.mode {
            Mode::Approved { by } => Some(by.as_str()),
            Mode::Autonomous | Mode::Manual { .. } => None,
        };
        let playbook = report.plan.as_ref().map(|plan| plan.playbook.as_str());
        let steps = report.decision.as_ref().map(Decision::earlier_steps);
        let standing = report
            .plan
            .as_ref()
            .and_then(|p| p.standing_approval.clone());
        Self::of_outcome(&report.outcome, playbook, by).after(steps.unwrap_or_default(), standing)
    }

    /// Returns the activity that a record ends with.
    pub fn of_record(record: &Record) -> Self {
        let decision = &record.decision;
        let playbook = decision.playbook_selected.as_deref();
        let by = decision
            .approved_by
            .as_deref()
            .filter(|_| decision.approval_required);
        let standing = decision.standing_approval.clone();
        Self::of_outcome(&record.outcome, playbook, by).after(&decision.earlier_steps, standing)
    }

    /// Returns the activity that ended with an outcome.
    pub fn of_outcome(outcome: &Outcome, playbook: Option<&str>, by: Option<&str>) -> Self {
        Self::Ended(Ending {
            status: outcome.status,
            playbook: playbook.map(str::to_owned),
            by: by.map(str::to_owned),
            reason: outcome.reason.clone(),
            is_verified: outcome.verification_passed,
            after: Duration::try_from_secs_f64(outcome.resolution_time_seconds).unwrap_or_default(),
            verdict: outcome.verdict,
            earlier: vec![],
            conclusion: outcome.conclusion.clone(),
            standing: None,
        })
    }

    fn after(mut self, steps: &[Step], standing: Option<ApprovalId>) -> Self {
        if let Self::Ended(ending) = &mut self {
            ending.standing = standing;
            let kept = steps.iter().filter(|s| s.result == StepResult::Progressed);
            ending.earlier = kept.map(|step| step.playbook.clone()).collect();
        }
        self
    }

    /// Returns what a step that made progress turns out to be if its service recovers without another.
    #[must_use]
    pub fn once_recovered(mut self) -> Self {
        if let Self::Ended(ending) = &mut self {
            ending.status = OutcomeStatus::Success;
            ending.verdict = Some(StepResult::Works);
        }
        self
    }

    /// Returns whether a run has succeeded.
    pub fn is_success(&self) -> bool {
        matches!(self, Self::Ended(ending) if ending.status == OutcomeStatus::Success)
    }

    /// Returns whether a run has taken back what someone had changed.
    pub fn has_undone_a_change(&self) -> bool {
        self.is_success() && self.conclusion() == Some(&Conclusion::ChangeUndone)
    }

    /// Returns the activity for a fault that is known to last, which a success has then not fixed.
    #[must_use]
    pub fn while_failing(self) -> Self {
        match &self {
            Self::Ended(run) if self.is_success() => {
                Self::Declined(relapse(run.playbook.as_deref().unwrap_or("a playbook")))
            }
            _ => self,
        }
    }

    /// Identifies how an unattended run has failed, on any host.
    pub fn failure(&self) -> Option<crate::Digest> {
        let Self::Ended(run) = self else { return None };
        let playbook = run
            .playbook
            .as_deref()
            .filter(|_| run.by.is_none() && !self.is_success())?;
        let parts = [playbook, run.status.as_str(), run.reason.as_str()];
        Some(crate::Digest::of_parts(&parts.map(str::as_bytes)))
    }

    /// Describes the activity in a sentence without its subject, "Hale".
    pub fn action(&self) -> String {
        match self {
            Self::Diagnosing => "is still looking for a fix".into(),
            Self::AwaitingTurn(playbook) => format!("is trying {playbook} on other hosts first"),
            Self::Running(playbook) => format!("is running {playbook}"),
            Self::NoQuorum => "cannot run a fix, because its cluster has no quorum".into(),
            Self::Escalated(Conclusion::NoFix, _) => "knows no fix that applies".into(),
            Self::Declined(reason) | Self::Escalated(_, reason) => {
                format!("has not fixed it: {reason}")
            }
            Self::Requesting(request) => request.action(),
            Self::Withdrawn(playbook) => format!("has withdrawn its request to run {playbook}"),
            Self::Ended(ending) => ending.action(),
            Self::Recovered => "saw it end without a fix of its own".into(),
            Self::Closed(doubt) => {
                format!("closed the incident, but cannot confirm a recovery: {doubt}")
            }
        }
    }

    pub(super) fn action_after_recovery(&self, is_own_fault: bool) -> String {
        use OutcomeStatus::{Abandoned, Failed, RolledBack, Success, WouldHaveRun};
        match self {
            Self::Ended(ending) => match ending.status {
                Success if is_own_fault => format!(
                    "was changing the host when this outage began; it ended after {}",
                    ending.run()
                ),
                Success => format!("fixed it with {}", ending.run()),
                Abandoned | Failed | RolledBack | WouldHaveRun => {
                    format!("{}{ENDED_SINCE}", ending.action())
                }
                _ if ending.verdict.is_some() => {
                    format!("ran {}{ENDED_SINCE}", ending.run())
                }
                _ => Self::Recovered.action(),
            },
            Self::Running(playbook) => format!("was running {playbook} when it ended"),
            _ => Self::Recovered.action(),
        }
    }

    pub(super) fn withdrawal(&self) -> Option<&str> {
        match self {
            Self::Requesting(request) => request.reasons.withdrawal.as_deref(),
            _ => None,
        }
    }

    /// Returns the commands that this activity calls for, if any.
    pub(super) fn next(&self) -> Vec<NextStep> {
        match self {
            Self::NoQuorum => vec![NextStep::new("hale members", "shows which voters are down")],
            Self::Requesting(Request {
                id: Some(id),
                effect,
                may_stand,
                ..
            }) => {
                let mut steps = vec![
                    NextStep::new(format!("hale approve {id}"), effect),
                    NextStep::new(format!("hale deny {id}"), "changes nothing"),
                ];
                steps.extend(may_stand.then(|| NextStep::always(id.as_str())));
                steps
            }
            _ => vec![],
        }
    }
}

impl Request {
    fn action(&self) -> String {
        // The briefing gives the act itself as the cause.
        let acts = self.reasons.withdrawal.iter();
        let undoes = acts.map(|_| "that would undo a deliberate act");
        let clauses = undoes.chain(self.reasons.clauses.iter().map(String::as_str));
        let asks = format!("needs approval to run {}", self.playbook);
        match Vec::from_iter(clauses).join("; ") {
            reasons if reasons.is_empty() => asks,
            reasons => format!("{asks}, because {reasons}"),
        }
    }
}

impl Ending {
    /// Names the playbook, the person on whose word it ran, and the steps that led to it.
    pub(super) fn run(&self) -> String {
        let name = self.playbook.as_deref().unwrap_or("a playbook");
        let approver = self.by.iter().map(|by| format!("approved by {by}"));
        let earlier = self.earlier.iter().map(|step| format!("after {step}"));
        let standing = (self.standing.iter()).map(|id| format!("standing approval {id}"));
        match Vec::from_iter(approver.chain(standing).chain(earlier)).join(", ") {
            remarks if remarks.is_empty() => name.to_owned(),
            remarks => format!("{name} ({remarks})"),
        }
    }

    fn action(&self) -> String {
        use OutcomeStatus as Status;
        let (run, reason) = (self.run(), self.reason.trim_end_matches('.'));
        match self.status {
            Status::Success if self.is_verified || self.verdict == Some(StepResult::Works) => {
                format!(
                    "ran {run}, and verified the result after {}",
                    span(self.after)
                )
            }
            Status::Success => format!("ran {run}, which does not verify its result"),
            Status::RolledBack | Status::Failed => format!("ran {run} without success: {reason}"),
            Status::Abandoned => format!("was interrupted while it ran {run}: {reason}"),
            Status::Aborted => format!("stopped {run} before any change: {reason}"),
            Status::Denied | Status::Expired => format!("did not run {run}: {reason}"),
            Status::WouldHaveRun => format!("would have run {run}, but is in `observe` mode"),
            Status::SelfResolved => "changed nothing, because the checks passed again".into(),
            Status::Escalated if self.verdict.is_some() => format!("ran {run}, but {reason}"),
            Status::Escalated if self.playbook.is_some() => {
                format!("could not fix it with {run}: {reason}")
            }
            Status::Escalated => {
                Activity::left_to_a_person(self.conclusion.clone(), reason.to_owned()).action()
            }
        }
    }
}

/// Says what a plan does: its only step if that controls a unit, or else the playbook's summary.
fn effect(review: &Review) -> Option<String> {
    if let [step] = review.steps.as_slice()
        && step.effect.is_some()
    {
        return step.effect.clone();
    }

    let (verb, rest) = review
        .summary
        .as_deref()?
        .trim_end_matches('.')
        .split_once(' ')?;
    let is_imperative = !verb.ends_with('s') || verb.ends_with("ss");
    let auxiliary = if is_imperative { "will " } else { "" };
    let targets = match review.targets.as_slice() {
        [only] if only.starts_with('/') || only.starts_with("unit ") => format!(": {only}"),
        _ => String::new(),
    };
    Some(format!(
        "{auxiliary}{} {rest}{targets}",
        verb.to_lowercase()
    ))
}
