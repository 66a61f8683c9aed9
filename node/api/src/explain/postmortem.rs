//! The account of an alert or an incident: its briefing, and one timeline over all hosts.

mod markdown;
#[cfg(test)]
mod tests;

use super::{hide_expressions, timeline_row};
use crate::{AlertMember, AlertView, Why};
use hale_model::briefing::{Briefing, NextStep};
use hale_model::{Change, HostName, ServiceName, Stage, Timestamp};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::Duration;

/// Equal events of one service on several hosts are one moment if they are this close.
const FOLD_INTERVAL: Duration = Duration::from_secs(10);
const MAX_NAMED_HOSTS: usize = 8;

/// One line of a timeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Moment {
    /// The time, by the clock of the first host.
    pub at: Timestamp,
    /// The hosts. There are none for an event of the alert itself.
    pub hosts: BTreeSet<HostName>,
    /// The service.
    pub service: Option<ServiceName>,
    /// What happened.
    pub text: String,
}

impl Moment {
    fn new(
        at: Timestamp,
        host: Option<&HostName>,
        service: Option<&ServiceName>,
        text: String,
    ) -> Self {
        let (hosts, service) = (host.into_iter().cloned().collect(), service.cloned());
        Self {
            at,
            hosts,
            service,
            text,
        }
    }

    /// Names the service and the hosts.
    pub fn place(&self) -> String {
        place(self.service.as_ref(), &self.hosts)
    }
}

/// What happened, for a person who looks back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Postmortem {
    /// The ID of the alert or the incident.
    pub id: String,
    /// The summary.
    pub briefing: Briefing,
    /// When the first incident opened.
    pub began_at: Timestamp,
    /// When the last one ended.
    pub ended_at: Option<Timestamp>,
    /// The changes of the service that is the cause.
    pub changes: Vec<Change>,
    /// The events, oldest first.
    pub timeline: Vec<Moment>,
    /// The number of incidents whose steps are missing from the timeline.
    pub incomplete: usize,
}

impl Postmortem {
    /// Gives the account of one incident.
    pub fn of_incident(why: &Why, mut briefing: Briefing) -> Self {
        briefing
            .next
            .retain(|step| *step != NextStep::why(&why.incident.id));
        Self {
            id: why.incident.id.to_string(),
            briefing,
            began_at: why.incident.opened_at,
            ended_at: why.incident.resolved_at,
            changes: why.analysis.changes.clone(),
            timeline: folded(of_why(why)),
            incomplete: usize::from(why.story.is_empty()),
        }
    }

    /// Gives the account of an alert, with the explanations of any number of its incidents.
    pub fn of_alert(alert: &AlertView, whys: &[Why]) -> Self {
        let why_of = |m: &AlertMember| {
            whys.iter()
                .find(|w| m.incident.as_ref() == Some(&w.incident.id))
        };
        let (mut moments, mut incomplete) = (vec![], 0);
        for member in &alert.members {
            moments.extend(why_of(member).map_or_else(|| of_member(member), of_why));
            incomplete += usize::from(why_of(member).is_none_or(|why| why.story.is_empty()));
        }
        let own = |at, text| Moment::new(at, None, None, text);
        moments.push(own(
            alert.opened_at,
            format!("opened, with the urgency {}", alert.urgency.as_str()),
        ));
        moments.extend(
            alert
                .acknowledged
                .iter()
                .map(|ack| own(ack.at, format!("acknowledged by {}", ack.by))),
        );
        moments.extend(alert.resolved_at.map(|at| own(at, "resolved".into())));
        let lead = alert
            .members
            .first()
            .filter(|m| !m.is_dependent)
            .and_then(why_of);
        Self {
            id: alert.id.clone(),
            briefing: briefing(alert, lead),
            began_at: whys
                .iter()
                .map(|w| w.incident.opened_at)
                .fold(alert.opened_at, Ord::min),
            ended_at: alert.resolved_at,
            changes: lead
                .map(|why| why.analysis.changes.clone())
                .unwrap_or_default(),
            timeline: folded(moments),
            incomplete,
        }
    }

    /// Says what the timeline lacks, if anything.
    pub fn caveat(&self) -> Option<String> {
        let count = hale_model::human::many(self.incomplete as u64, "incident", "incidents");
        (self.incomplete > 0).then(|| {
            format!("For {count}, the timeline has no steps between the start and the end.")
        })
    }
}

/// Returns an alert's briefing, whose headline names one host, with all hosts that have that fault.
pub fn alert_briefing(alert: &AlertView) -> Briefing {
    let is_listed =
        |m: &&AlertMember| !m.is_dependent && (m.ended_at.is_none() || alert.resolved_at.is_some());
    let hosts = BTreeSet::from_iter(
        alert
            .members
            .iter()
            .filter(is_listed)
            .map(|m| m.host.clone()),
    );
    let mut briefing = alert.briefing.clone();
    if hosts.len() > 1 {
        briefing
            .affects
            .insert(0, place(alert.service.as_ref(), &hosts));
    }
    briefing
}

fn place(service: Option<&ServiceName>, hosts: &BTreeSet<HostName>) -> String {
    let named = Vec::from_iter(hosts.iter().take(MAX_NAMED_HOSTS).map(HostName::as_str));
    let hosts = match hosts.len() - named.len() {
        _ if named.is_empty() => "alert".to_owned(),
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    };
    match service {
        Some(service) => format!("{service} on {hosts}"),
        None => hosts,
    }
}

/// Returns an alert's briefing. Its closing message omits the cause, which the incident still has.
fn briefing(alert: &AlertView, lead: Option<&Why>) -> Briefing {
    let mut briefing = alert_briefing(alert);
    if let Some(own) = lead.and_then(|why| why.briefing.as_ref())
        && (briefing.cause.is_empty() || alert.resolved_at.is_some() && !own.cause.is_empty())
    {
        briefing.cause.clone_from(&own.cause);
        briefing.changes.clone_from(&own.changes);
        briefing.peers.clone_from(&own.peers);
    }
    let itself = format!("hale why {}", alert.id);
    briefing.next.retain(|step| step.command != itself);
    briefing
}

fn of_member(member: &AlertMember) -> Vec<Moment> {
    let moment = |at, text| Moment::new(at, Some(&member.host), member.service.as_ref(), text);
    let title = member
        .title
        .replacen(&format!(" on {}", member.host), "", 1);
    let mut moments = vec![moment(member.joined_at, format!("reported: {title}"))];
    moments.extend(
        member
            .ended_at
            .map(|at| moment(at, "no longer affected by this cause".into())),
    );
    moments
}

fn of_why(why: &Why) -> Vec<Moment> {
    let row = &why.incident;
    let moment = |at, text| Moment::new(at, Some(&row.host), row.service.as_ref(), text);
    let changes = why.analysis.changes.iter();
    let mut moments = Vec::from_iter(
        changes.map(|c| moment(c.at, format!("{} ({})", c.summary, c.relevance().label()))),
    );
    // A node keeps its events only in memory. The incident and its outcome last longer.
    let lacks = |stage| why.story.iter().all(|event| event.stage != stage);
    if lacks(Stage::Detected) {
        moments.push(moment(row.opened_at, format!("detected: {}", row.title)));
    }
    for event in &why.story {
        if let Some((label, mut text)) = timeline_row(event) {
            if event.step_status().is_some() {
                text = hide_expressions(&text);
            }
            moments.push(moment(event.at, format!("{label}: {text}")));
        }
    }
    if let (Some(outcome), Some(entry)) = (&why.outcome, &why.entry)
        && lacks(Stage::Recorded)
    {
        let after =
            Duration::try_from_secs_f64(outcome.resolution_time_seconds).unwrap_or_default();
        let playbook = row
            .playbook
            .as_ref()
            .filter(|_| super::is_run(outcome.status));
        let playbook = playbook
            .map(|name| format!(" ({name})"))
            .unwrap_or_default();
        let text = format!(
            "recorded: audit entry {}: {}{playbook}",
            entry.index,
            outcome.status.as_str()
        );
        moments.push(moment(row.opened_at.plus(after), text));
    }
    let end = row.resolved_at.filter(|_| lacks(Stage::Resolved));
    moments.extend(end.map(|at| moment(at, "the incident ended".into())));
    moments
}

fn folded(mut moments: Vec<Moment>) -> Vec<Moment> {
    moments.sort_by_key(|moment| moment.at);
    let mut timeline: Vec<Moment> = vec![];
    for moment in moments {
        let mut recent = timeline
            .iter_mut()
            .rev()
            .take_while(|m| moment.at.since(m.at) <= FOLD_INTERVAL);
        match recent.find(|m| {
            m.text == moment.text
                && m.service == moment.service
                && m.hosts.is_disjoint(&moment.hosts)
        }) {
            Some(same) => same.hosts.extend(moment.hosts),
            None => timeline.push(moment),
        }
    }
    timeline
}
