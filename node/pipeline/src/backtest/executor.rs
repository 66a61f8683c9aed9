//! Stands in for the executor. No operator responds to an approval request, and a run is reported as in
//! `observe` mode, because the history shows what happened without it.

use super::VirtualNode;
use hale_decision::paging::{self, Report};
use hale_decision::schedule::{Decided, Event};
use hale_model::briefing::{Activity, Ending, Reasons};
use hale_model::notify::NoticeKind;
use hale_model::{
    ApprovalId, Digest, IncidentId, NodeMode, OutcomeStatus, PlaybookName, Route, Symptom,
    Timestamp, Urgency,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Default)]
pub(super) struct State {
    requests: BTreeMap<IncidentId, Request>,
    /// An incident is escalated once for a warning, and once for harm.
    escalated: BTreeSet<(IncidentId, bool)>,
    reports: u32,
}

struct Request {
    id: ApprovalId,
    playbook: PlaybookName,
    is_for_harm: bool,
    expires_at: Timestamp,
}

impl State {
    pub(super) fn next_expiry(&self) -> Option<Timestamp> {
        self.requests.values().map(|r| r.expires_at).min()
    }
}

impl VirtualNode<'_> {
    pub(super) fn on_decided(&mut self, Decided { incident, decision }: Decided) {
        let (id, route) = (&incident.id, decision.route);
        let is_observing = self.shared.config.decision.mode() == NodeMode::Observe;
        match decision.proposed().filter(|_| route > Route::Escalate) {
            None => {
                let is_harm = incident.urgency == Urgency::Page;
                if self.executor.escalated.insert((id.clone(), is_harm)) {
                    self.escalate(id, Reasons::of(&decision).text());
                }
            }
            Some(playbook) if route == Route::Execute || is_observing => {
                self.end_plan(id, OutcomeStatus::WouldHaveRun, playbook, String::new());
            }
            Some(playbook) => {
                let is_for_harm = incident.symptoms.iter().any(Symptom::is_measured_harm);
                self.request(id, playbook, is_for_harm, Activity::of_decision(&decision));
            }
        }
        if let Some(handled) = self.handled.get_mut(id)
            && handled.decision.as_ref().is_none_or(|d| d.route < route)
        {
            handled.decision.insert(decision).at = self.now;
        }
    }

    pub(super) fn on_unattended(&mut self, id: &IncidentId, why: String) {
        if !self.executor.requests.contains_key(id) {
            self.escalate(id, why);
        }
    }

    pub(super) fn on_harm_ended(&mut self, id: &IncidentId) {
        self.executor.escalated.remove(&(id.clone(), true));
        if (self.executor.requests.get(id)).is_some_and(|request| request.is_for_harm) {
            self.withdraw(id);
        }
    }

    /// Withdraws an incident's request, if it has one.
    pub(super) fn withdraw(&mut self, incident: &IncidentId) {
        if let Some(Request { id, playbook, .. }) = self.executor.requests.remove(incident) {
            let withdrawn = paging::Event::Withdrawn(id, Activity::Withdrawn(playbook));
            self.inform(incident, withdrawn);
        }
    }

    pub(super) fn expire_requests(&mut self) {
        let now = self.now;
        let expired = (self.executor.requests).extract_if(.., |_, r| r.expires_at <= now);
        for (id, request) in Vec::from_iter(expired) {
            let minutes = self.approval_ttl().as_secs_f64() / 60.0;
            let why = format!("the approval request expired after {minutes} min");
            self.end_plan(&id, OutcomeStatus::Expired, &request.playbook, why);
        }
    }

    fn approval_ttl(&self) -> Duration {
        self.shared.config.executor.approval_ttl
    }

    fn request(
        &mut self,
        incident: &IncidentId,
        playbook: &PlaybookName,
        is_for_harm: bool,
        activity: Activity,
    ) {
        if (self.executor.requests.get(incident)).is_some_and(|r| r.playbook == *playbook) {
            return;
        }
        self.withdraw(incident);
        let request = Request {
            id: ApprovalId::at(self.now, self.executor.reports),
            playbook: playbook.clone(),
            is_for_harm,
            expires_at: self.now.plus(self.approval_ttl()),
        };
        let kind = NoticeKind::Approval {
            id: request.id.clone(),
            plan_digest: Digest::of(playbook.as_str().as_bytes()),
        };
        self.executor.requests.insert(incident.clone(), request);
        self.report(incident, kind, activity);
    }

    fn escalate(&mut self, id: &IncidentId, why: String) {
        if let Some(handled) = self.handled.get_mut(id) {
            handled.is_escalated = true;
        }
        self.leave_to_person(id, OutcomeStatus::Escalated, None, why);
        self.events.push_back(Event::Ended(
            id.clone(),
            hale_decision::schedule::Outcome::GaveUp(None),
        ));
    }

    fn end_plan(
        &mut self,
        id: &IncidentId,
        status: OutcomeStatus,
        playbook: &PlaybookName,
        why: String,
    ) {
        self.events.push_back(Event::Ended(
            id.clone(),
            hale_decision::schedule::Outcome::Abandoned,
        ));
        self.leave_to_person(id, status, Some(playbook), why);
    }

    fn leave_to_person(
        &mut self,
        id: &IncidentId,
        status: OutcomeStatus,
        playbook: Option<&PlaybookName>,
        reason: String,
    ) {
        let ending = Ending {
            status,
            playbook: playbook.map(ToString::to_string),
            by: None,
            reason,
            is_verified: false,
            after: Duration::ZERO,
            verdict: None,
            earlier: vec![],
            conclusion: None,
            standing: None,
        };
        self.report(id, NoticeKind::Unresolved(status), Activity::Ended(ending));
        // A request keeps its incident open until it ends.
        if !self.executor.requests.contains_key(id) {
            self.events.push_back(Event::Notified(id.clone()));
        }
    }

    fn report(&mut self, id: &IncidentId, kind: NoticeKind, content: Activity) {
        self.executor.reports = self.executor.reports.wrapping_add(1);
        let report = Report {
            id: Digest::of(&self.executor.reports.to_be_bytes()),
            kind,
            has_acted: false,
            content,
        };
        self.inform(id, paging::Event::Reported(report));
    }
}
