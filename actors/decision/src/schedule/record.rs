//! What is persisted about one incident, and which of its decisions are reported.

use super::attention::Attention;
use super::changes::Unsettled;
use super::remeasure::Considered;
use super::{Attempts, Decided};
use hale_model::{Decision, Incident, PlaybookName, Route, Urgency};
use serde::{Deserialize, Serialize};

/// Limit on decisions made and stored per incident. More evaluations do not improve the diagnosis
/// of an incident that keeps changing.
pub(super) const MAX_DECISIONS: usize = 8;

/// The persisted state of one incident. The serialized names are part of the data directory format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(super) incident: Incident,
    /// Absent in the records of earlier versions.
    #[serde(default)]
    pub(super) attention: Option<Attention>,
    #[serde(default)]
    pub(super) unsettled: Unsettled,
    #[serde(default)]
    pub(super) considered: Considered,
    /// The playbook of the last reported decision, unless that escalated. Outcomes refer to it.
    #[serde(default)]
    pub(super) plan: Option<PlaybookName>,
    /// A person had been notified before that plan.
    #[serde(default)]
    pub(super) was_notified: bool,
    /// The last reported decision was made before the incident showed harm.
    #[serde(default)]
    pub(super) was_harmless: bool,
    /// Why the next decision is needed, if no signal caused it.
    #[serde(default)]
    pub(super) occasion: Option<Occasion>,
    pub(super) decisions: Vec<Decision>,
    /// The last chosen playbook failed its pre-checks and changed nothing.
    #[serde(default)]
    pub(super) is_declined: bool,
    /// The incident's [`extent`] at that time.
    #[serde(default, rename = "gravity_then")]
    pub(super) extent_at_decline: usize,
    /// The last chosen playbook escalated or was ineffective, so the operator has been notified.
    #[serde(default, rename = "was_given_up")]
    pub(super) is_escalated: bool,
    /// The next decision may repeat a playbook, because conditions on the host may have changed.
    #[serde(default, rename = "is_eased")]
    pub(super) may_retry: bool,
    #[serde(default, rename = "spent")]
    pub(super) attempts: Attempts,
    /// The single retry after a decline has been used.
    #[serde(default, rename = "has_settled")]
    pub(super) has_retried_decline: bool,
    /// An operator approved or denied a request.
    #[serde(default)]
    pub(super) is_answered: bool,
    /// The latest decision, if a maintenance window held it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) held: Option<Decision>,
}

/// A reason for a decision that [`MAX_DECISIONS`] does not limit. Each has a limit of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Occasion {
    /// The last decision's plan was withheld, so the next decision takes its place.
    Withheld,
    /// Plans that were withheld are tried again.
    Retry,
    /// The measured cause differs.
    Difference,
}

impl Record {
    pub(super) fn new(incident: &Incident) -> Self {
        Self {
            incident: incident.clone(),
            attention: Some(Attention::starting(incident.updated_at)),
            unsettled: Unsettled::default(),
            considered: Considered::default(),
            plan: None,
            was_notified: false,
            was_harmless: false,
            occasion: None,
            decisions: vec![],
            is_declined: false,
            extent_at_decline: 0,
            is_escalated: false,
            may_retry: false,
            attempts: Attempts::default(),
            has_retried_decline: false,
            is_answered: false,
            held: None,
        }
    }

    /// Returns the playbook that a run's outcome is about. Earlier versions did not record `plan`.
    pub(super) fn last_chosen(&self) -> Option<PlaybookName> {
        let last = self.decisions.last()?;
        let chosen = playbook(last).filter(|_| last.route != Route::Escalate);
        self.plan.as_ref().or(chosen).cloned()
    }

    /// Returns whether an earlier decision chose the same playbook with at least the same route.
    /// Ranking first in an escalation does not count as an attempt to run it.
    pub(super) fn has_reached(&self, decision: &Decision) -> bool {
        // An approved playbook has run, and a denied one must not.
        let route = match self.is_answered {
            true => decision.route.min(Route::Ask),
            false => decision.route,
        };
        let mut earlier = self.decisions.iter();
        earlier.any(|d| playbook(d) == playbook(decision) && d.route >= route)
    }

    /// Returns the last decision if it started a run that is not known to have failed.
    pub(super) fn run(&self) -> Option<&Decision> {
        let last = self.decisions.last().filter(|d| d.route == Route::Execute);
        let has_failed = self.is_declined || self.is_escalated || self.attempts.is_unreported;
        last.filter(|_| !has_failed && self.occasion.is_none())
    }

    fn is_repeat(&self, decision: &Decision) -> bool {
        let last = self.decisions.last();
        last.is_some_and(|d| playbook(d) == playbook(decision) && d.route == decision.route)
    }

    /// Returns whether a decision must be reported.
    fn is_new(&self, decided: &Decided) -> bool {
        let (decision, attempts) = (&decided.decision, &self.attempts);
        // A wait is reported once, and withdraws a request. Its end is reported also without a plan.
        let was_waiting = self
            .decisions
            .last()
            .is_some_and(Decision::awaits_dependency);
        if decision.awaits_dependency() || was_waiting && decision.route == Route::Escalate {
            return was_waiting != decision.awaits_dependency();
        }
        let was_ineffective = playbook(decision).is_some_and(|p| attempts.ineffective.contains(p));
        let (route, is_untried) = (
            decision.route,
            !self.has_reached(decision) && !was_ineffective,
        );
        let mut is_new = !self.is_repeat(decision);
        // The operator has been notified. Two playbooks that both escalate must not alternate.
        if self.is_escalated {
            is_new &= route != Route::Escalate && is_untried;
        }
        // After a decline, report only another playbook or an incident that has grown. In the
        // second case the same playbook may apply after all.
        if self.is_declined {
            let has_grown = extent(&decided.incident) > self.extent_at_decline;
            is_new = playbook(decision).is_some() && (is_new && is_untried || has_grown);
        }
        is_new |= match (self.occasion, route) {
            (Some(Occasion::Withheld), Route::Escalate) => {
                self.attention != Some(Attention::Notified)
            }
            (Some(Occasion::Difference), Route::Ask | Route::Execute) => !was_ineffective,
            _ => false,
        };
        // The escalation of a warning does not cover an outage.
        is_new |= route == Route::Escalate
            && self.was_harmless
            && decided.incident.urgency == Urgency::Page;
        // Only a plan for the cause replaces a request.
        if attempts.is_requested && (route == Route::Escalate || decision.is_last_resort()) {
            is_new = false;
        }
        is_new
            || attempts.is_unreported
            // A playbook that was blocked by a full disk or a stopped database may work now.
            || self.may_retry && route == Route::Execute
            // The playbook may have declined only because the window had started.
            || self.held.is_some() && self.is_declined && route != Route::Escalate
    }

    fn mark_reported(&mut self, decided: &Decided) {
        let (decision, route) = (&decided.decision, decided.decision.route);
        self.plan = playbook(decision)
            .filter(|_| route != Route::Escalate)
            .cloned();
        self.was_harmless = decided.incident.urgency < Urgency::Page;
        self.attempts.is_requested = route == Route::Ask;
        self.was_notified = self.attention == Some(Attention::Notified);
        // A new plan needs an outcome of its own.
        if self.was_notified && route != Route::Escalate
            || self.attention == Some(Attention::Verified)
        {
            self.attention = Some(Attention::starting(decision.at));
        }
        // A request neither takes the retry from a declined playbook nor gives one to a failed one.
        self.is_declined &= route == Route::Ask;
        self.is_escalated &= route != Route::Execute;
        if self.is_declined {
            self.extent_at_decline = extent(&decided.incident);
        }
        // Once an ineffective run has been reported, the same playbook is not tried again.
        self.is_escalated |= self.attempts.is_unreported && route != Route::Execute;
    }

    /// Appends a decision, and returns whether it must be reported.
    pub(super) fn push(&mut self, decided: &Decided) -> bool {
        let decision = &decided.decision;
        if self.occasion == Some(Occasion::Withheld) {
            self.decisions.pop_if(|last| last.route == Route::Escalate);
        }
        let is_new = self.is_new(decided);
        if is_new {
            self.mark_reported(decided);
        }
        let is_retry = self.may_retry || self.occasion.is_some();
        (self.may_retry, self.attempts.is_unreported) = (false, false);
        (self.occasion, self.held) = (None, None);
        if is_retry && !is_new && self.is_repeat(decision) {
            // A retry that changes nothing does not count against `MAX_DECISIONS`.
            self.decisions.pop();
        }
        if self.decisions.len() == MAX_DECISIONS {
            self.decisions.remove(1);
        }
        self.decisions.push(decision.clone());
        is_new
    }
}

pub(super) fn playbook(decision: &Decision) -> Option<&PlaybookName> {
    decision.chosen().map(|chosen| &chosen.playbook)
}

/// Counts an incident's anomalous series. A series at the end of its range counts twice.
pub(super) fn extent(incident: &Incident) -> usize {
    let anomalies = incident.anomalies.iter();
    let at_limit = anomalies.filter(|a| a.reading.is_at_limit()).count();
    incident.anomalies.len() + at_limit
}
