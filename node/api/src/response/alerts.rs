//! Alerts: one cause each, with the incidents that share it.

use hale_model::briefing::{Briefing, NextStep};
use hale_model::ledger::Approval;
use hale_model::notify::{Acknowledgment, Alert, AlertRoot, Member};
use hale_model::{ApprovalId, HostName, IncidentId, ServiceName, Severity, Timestamp, Urgency};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One cause, with its incidents on any number of hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertView {
    /// The alert's ID.
    pub id: String,
    /// What is broken.
    pub title: String,
    /// The highest severity reported.
    pub severity: Severity,
    /// The highest urgency reported.
    #[serde(default)]
    pub urgency: Urgency,
    /// The environment.
    pub environment: String,
    /// The service that is the cause.
    pub service: Option<ServiceName>,
    /// The time when it was opened or reopened.
    pub opened_at: Timestamp,
    /// The time of its latest report.
    #[serde(default)]
    pub updated_at: Timestamp,
    /// The time when its last incident recovered, or when it was resolved manually.
    pub resolved_at: Option<Timestamp>,
    /// The hosts that have not recovered. Empty once the alert is resolved.
    pub hosts: Vec<HostName>,
    /// The incidents of those hosts.
    pub incidents: Vec<IncidentId>,
    /// The acknowledgment, if there is one.
    pub acknowledged: Option<Acknowledgment>,
    /// What is broken, who is affected, why, and what to do.
    #[serde(default)]
    pub briefing: Briefing,
    /// The cause. Absent if it is outside the caller's scope.
    pub root: Option<AlertRoot>,
    /// Its incidents, including those that have ended. The briefing describes the first.
    #[serde(default)]
    pub members: Vec<AlertMember>,
}

/// One incident of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertMember {
    /// The affected host.
    pub host: HostName,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// The incident.
    pub incident: Option<IncidentId>,
    /// Its own headline.
    pub title: String,
    /// Whether it fails because of the alert's cause.
    pub is_dependent: bool,
    /// The time when it joined the alert.
    pub joined_at: Timestamp,
    /// The time when it recovered or moved to another alert.
    pub ended_at: Option<Timestamp>,
    /// Its approval requests that wait for an answer.
    pub requests: Vec<ApprovalId>,
}

impl AlertMember {
    fn new(member: &Member, approvals: &[&Approval]) -> Self {
        let waiting = approvals.iter().filter(|request| member.awaits(request));
        Self {
            host: member.host.clone(),
            service: member.service.clone(),
            incident: member.incident.clone(),
            title: member.title.clone(),
            is_dependent: member.is_dependent,
            joined_at: member.joined_at,
            ended_at: member.ended_at,
            requests: waiting.map(|request| request.id.clone()).collect(),
        }
    }
}

impl AlertView {
    /// Describes an alert, given the ledger's approval requests.
    pub fn new(alert: &Alert, approvals: &[&Approval]) -> Self {
        let mut members = Vec::from_iter(
            alert
                .members()
                .iter()
                .map(|m| AlertMember::new(m, approvals)),
        );
        members.sort_by_key(|m| (m.incident != alert.detail.lead, m.is_dependent));
        let cause = members.iter().find(|m| !m.is_dependent).map(|m| AlertRoot {
            key: alert.key.clone(),
            host: Some(m.host.clone()),
            service: m.service.clone().or_else(|| alert.service.clone()),
            incident: m.incident.clone(),
            title: alert.title.clone(),
        });
        let requests = Vec::from_iter(members.iter().flat_map(|m| &m.requests));
        let briefing = briefing(alert, &requests);
        let view = Self {
            id: alert.id.clone(),
            title: alert.title.clone(),
            severity: alert.severity,
            urgency: alert.urgency(),
            environment: alert.environment.clone(),
            service: alert.service.clone(),
            opened_at: alert.opened_at,
            updated_at: alert.updated_at,
            resolved_at: (!alert.is_open()).then_some(alert.updated_at),
            hosts: vec![],
            incidents: vec![],
            acknowledged: alert.acknowledged.clone(),
            briefing,
            root: cause.or_else(|| alert.detail.root.clone()),
            members,
        };
        view.with_open_members()
    }

    /// Returns the approval requests that wait for an answer.
    pub fn requests(&self) -> impl Iterator<Item = &ApprovalId> {
        self.members.iter().flat_map(|member| &member.requests)
    }

    /// Returns the part that is within a caller's scope, if there is any.
    pub fn restricted(
        mut self,
        sees: impl Fn(&HostName, Option<&ServiceName>) -> bool,
    ) -> Option<Self> {
        let is_seen = |member: &AlertMember| sees(&member.host, member.service.as_ref());
        let (count, is_lead_seen) = (self.members.len(), is_seen(self.members.first()?));
        self.members.retain(is_seen);
        let first = self.members.first()?;
        (self.root).take_if(|root| {
            root.host
                .iter()
                .any(|host| !sees(host, root.service.as_ref()))
        });
        if !is_lead_seen || self.root.is_none() {
            (self.title, self.service) = (first.title.clone(), first.service.clone());
            self.briefing = Briefing {
                headline: first.title.clone(),
                next: first.incident.iter().map(NextStep::why).collect(),
                is_over: self.briefing.is_over,
                ..Briefing::default()
            };
        } else if self.members.len() < count {
            self.briefing.affects.clear();
        }
        Some(self.with_open_members())
    }

    /// Returns whether another node's view is of the same alert.
    pub fn is_same(&self, other: &Self) -> bool {
        let are_open = self.resolved_at.or(other.resolved_at).is_none();
        let roots = self.root.as_ref().zip(other.root.as_ref());
        self.id == other.id || (are_open && roots.is_some_and(|(a, b)| a.key == b.key))
    }

    /// Combines the views of two nodes that have no quorum. `host` sent `other`, and knows its own
    /// incidents best.
    #[must_use]
    pub fn merged(mut self, mut other: Self, host: &HostName) -> Self {
        let is_same =
            |a: &AlertMember, b: &AlertMember| a.host == b.host && a.incident == b.incident;
        for member in self.members.iter_mut().filter(|m| m.host == *host) {
            if let Some(own) = other.members.iter().find(|own| is_same(own, member)) {
                member.clone_from(own);
            }
        }
        let has_cause = |view: &Self| view.members.iter().any(|m| !m.is_dependent);
        if has_cause(&other) && !has_cause(&self) {
            std::mem::swap(&mut self, &mut other);
        }
        for member in other.members {
            if !self.members.iter().any(|known| is_same(known, &member)) {
                if member.is_dependent && !self.briefing.mentions(member.host.as_str()) {
                    self.briefing.affects.push(member.title.clone());
                }
                self.members.push(member);
            }
        }
        self.briefing = self.briefing.bounded();
        self.urgency = self.urgency.max(other.urgency);
        self.updated_at = self.updated_at.max(other.updated_at);
        let is_over = self.members.iter().all(|m| m.ended_at.is_some());
        self.resolved_at = is_over.then_some(self.updated_at);
        self.with_open_members()
    }

    fn with_open_members(mut self) -> Self {
        let open = self.members.iter().filter(|m| m.ended_at.is_none());
        self.hosts = Vec::from_iter(BTreeSet::from_iter(open.clone().map(|m| m.host.clone())));
        self.incidents = open.filter_map(|m| m.incident.clone()).collect();
        self
    }
}

/// Returns an alert's briefing, with next steps that still work.
fn briefing(alert: &Alert, requests: &[&ApprovalId]) -> Briefing {
    let mut briefing = alert.detail.briefing.clone().unwrap_or_else(|| Briefing {
        headline: alert.title.clone(),
        ..Briefing::default()
    });
    let answers = |step: &NextStep| {
        ["hale approve ", "hale deny "]
            .iter()
            .any(|c| step.command.starts_with(c))
    };
    let is_waiting = |step: &NextStep| requests.iter().any(|id| step.command.contains(id.as_str()));
    briefing
        .next
        .retain(|step| alert.is_open() && (!answers(step) || is_waiting(step)));
    if !requests.is_empty() && !briefing.next.iter().any(answers) {
        briefing.next.insert(0, alert.approve_step(requests.len()));
    }
    if briefing.next.is_empty() {
        let why = format!("hale why {}", alert.id);
        briefing
            .next
            .push(NextStep::new(why, "shows the timeline of all hosts"));
    }
    briefing.is_over &= !alert.is_open();
    alert.complete(briefing, requests.len())
}
