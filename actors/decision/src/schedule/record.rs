//! What is persisted about one incident, and which of its decisions are reported.

use super::attention::Attention;
use super::changes::Unsettled;
use super::phase::Phase;
use super::remeasure::{Considered, Difference};
use super::{Attempts, Decided};
use hale_model::{Decision, Incident, PlaybookName, Route, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Limit on decisions made and stored per incident. More evaluations do not improve the diagnosis
/// of an incident that keeps changing.
pub(super) const MAX_DECISIONS: usize = 8;

/// The persisted state of one incident. The serialized names are part of the data directory format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(super) incident: Incident,
    #[serde(default)]
    pub(super) phase: Phase,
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
    /// The highest route with which each playbook was reported. It is not reported with that again.
    #[serde(default)]
    pub(super) reported: BTreeMap<PlaybookName, Route>,
    /// When the plan started unattended, unless it is known to have failed.
    #[serde(default)]
    pub(super) ran_at: Option<Timestamp>,
    /// The incident's [`extent`] when a run's checks declined, until a run or an escalation follows.
    #[serde(default)]
    pub(super) declined_extent: Option<usize>,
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
    /// Objections have expired, or the measured cause differs.
    #[serde(alias = "difference")]
    Retry,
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
            phase: Phase::Watching,
            reported: BTreeMap::new(),
            ran_at: None,
            declined_extent: None,
            attempts: Attempts::default(),
            has_retried_decline: false,
            is_answered: false,
            held: None,
        }
    }

    /// Returns the attempts as an evaluation needs them.
    pub(super) fn attempts(&self) -> Attempts {
        Attempts {
            is_requested: self.phase == Phase::Asked,
            is_unreported: self.phase == Phase::Relapsed,
            ..self.attempts.clone()
        }
    }

    /// Returns whether the same playbook was reported with at least the same route.
    pub(super) fn has_reached(&self, decision: &Decision) -> bool {
        playbook(decision).is_none_or(|name| self.reported.get(name) >= Some(&decision.route))
    }

    /// Records an operator's response. An approved playbook has run, and a denied one must not.
    pub(super) fn answer(&mut self) {
        self.is_answered = true;
        self.reported
            .extend(self.plan.clone().map(|plan| (plan, Route::Execute)));
    }

    /// Records that the fault shows after a run. If that was skipped, its playbook may run now.
    pub(super) fn relapse(&mut self, was_skipped: bool) {
        self.ran_at = None;
        if was_skipped {
            self.reported
                .retain(|name, _| Some(name) != self.plan.as_ref());
            self.declined_extent = Some(0);
            self.enter(Phase::Watching);
        } else {
            self.attempts.ineffective.extend(self.plan.clone());
            self.phase = Phase::Relapsed;
        }
    }

    pub(super) fn end_request(&mut self) {
        if self.phase == Phase::Asked {
            self.phase = Phase::Watching;
        }
    }

    /// Forgets the objections of checks, and returns whether there were any. Each declined run leaves
    /// an audit record, so it is repeated only once, and not after another run has failed.
    pub(super) fn retry(&mut self) -> bool {
        if self.ran_at.is_some() {
            return false;
        }
        let mut has_expired = !std::mem::take(&mut self.attempts.withheld).is_empty();
        if self.declined_extent.is_some()
            && self.attempts.ineffective.is_empty()
            && !std::mem::replace(&mut self.has_retried_decline, true)
        {
            for name in std::mem::take(&mut self.attempts.declined) {
                self.reported.insert(name, Route::Ask);
            }
            has_expired = true;
        }
        if has_expired {
            self.occasion.get_or_insert(Occasion::Retry);
        }
        has_expired
    }

    /// Lets every playbook run again, because another incident's fault may have blocked it. Returns
    /// false if the incident is undecided, has a run or is an operator's.
    pub(super) fn forget_attempts(&mut self) -> bool {
        if self.ran_at.is_some() || self.decisions.is_empty() || self.attempts.is_denied {
            return false;
        }
        self.reported
            .values_mut()
            .for_each(|route| *route = Route::Ask.min(*route));
        self.attempts = Attempts::default();
        self.occasion.get_or_insert(Occasion::Retry);
        true
    }

    /// Prepares a decision on a cause that differs. Returns false if an operator denied a plan.
    pub(super) fn reconsider(&mut self, difference: Difference) -> bool {
        if self.attempts.is_denied {
            return false;
        }
        self.attempts.forget_objections();
        if difference == Difference::Unblocked {
            self.attempts.ineffective.clear();
        }
        self.reported.clear();
        self.end_request();
        (self.occasion, self.ran_at) = (Some(Occasion::Retry), None);
        true
    }

    /// Stores a decision that a maintenance window holds, and returns the one it replaces.
    pub(super) fn hold(&mut self, decision: &Decision) -> Option<Decision> {
        // A playbook may have declined only because the window had started.
        for name in std::mem::take(&mut self.attempts.declined) {
            self.reported.remove(&name);
        }
        self.attempts.withheld.clear();
        self.held.replace(decision.clone())
    }

    /// Returns whether a decision must be reported.
    fn is_new(&self, Decided { incident, decision }: &Decided) -> bool {
        let was_ineffective =
            playbook(decision).is_some_and(|p| self.attempts.ineffective.contains(p));
        // A playbook that declined may apply to an incident that has grown.
        let has_grown = self
            .declined_extent
            .is_some_and(|then| extent(incident) > then);
        let is_untried = !self.has_reached(decision) || has_grown;
        // The escalation of a warning does not cover an outage.
        let is_worse = self.was_harmless && incident.urgency == Urgency::Page;
        match (self.phase, Phase::of(decision)) {
            (Phase::Relapsed, _) => true,
            (phase, Phase::Waiting) => phase != Phase::Waiting,
            // Only a plan for the cause replaces a request.
            (Phase::Asked, next) if next == Phase::Escalated || decision.is_last_resort() => false,
            (Phase::Escalated, Phase::Escalated) => is_worse,
            // The report of a declined run has notified the operator.
            (Phase::Watching, Phase::Escalated) if self.declined_extent.is_some() => {
                is_untried || is_worse || self.occasion == Some(Occasion::Withheld)
            }
            (_, Phase::Escalated) => true,
            _ => is_untried && !was_ineffective,
        }
    }

    fn mark_reported(&mut self, Decided { incident, decision }: &Decided) {
        let route = decision.route;
        // A request that another one replaces may be made again.
        if self.phase == Phase::Asked && route == Route::Ask {
            self.reported
                .retain(|name, known| Some(name) != self.plan.as_ref() || *known != Route::Ask);
        }
        self.phase = Phase::of(decision);
        self.plan = playbook(decision)
            .filter(|_| route != Route::Escalate)
            .cloned();
        self.reported
            .extend(self.plan.clone().map(|plan| (plan, route)));
        self.ran_at = (route == Route::Execute).then_some(decision.at);
        self.was_harmless = incident.urgency < Urgency::Page;
        self.was_notified = self.attention == Some(Attention::Notified);
        // A new plan needs an outcome of its own.
        if self.was_notified && route != Route::Escalate
            || self.attention == Some(Attention::Verified)
        {
            self.attention = Some(Attention::starting(decision.at));
        }
        // A request does not take the retry from a declined playbook.
        self.declined_extent = self
            .declined_extent
            .filter(|_| route == Route::Ask)
            .map(|_| extent(incident));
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
        } else if self.occasion.is_some() {
            // A retry that changes nothing does not count against `MAX_DECISIONS`.
            self.decisions
                .pop_if(|d| playbook(d) == playbook(decision) && d.route == decision.route);
        }
        (self.occasion, self.held) = (None, None);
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
