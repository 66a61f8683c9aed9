//! The incidents that an alert holds: those of its cause, and those of the cause's dependents.

use super::Alert;
use crate::briefing::{Briefing, NextStep};
use crate::ledger::{Approval, ApprovalState};
use crate::{HostName, IncidentId, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

/// The number of hosts that a line of "Affects" names.
const MAX_LISTED_HOSTS: usize = 8;
/// The number of dependent services that "Affects" names.
const MAX_LISTED_SERVICES: usize = 5;

/// The cause of an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertRoot {
    /// Identifies the fault on any host.
    pub key: String,
    /// The failing host. Absent for a dependency outside the cluster.
    pub host: Option<HostName>,
    /// The failing service.
    pub service: Option<ServiceName>,
    /// Its incident.
    pub incident: Option<IncidentId>,
    /// What is broken, with the service and the host.
    pub title: String,
}

/// One incident in an alert.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The affected host.
    pub host: HostName,
    /// The affected service.
    pub service: Option<ServiceName>,
    /// The incident.
    pub incident: Option<IncidentId>,
    /// The key of its own fault.
    pub key: String,
    /// Its own headline.
    pub title: String,
    /// Whether it fails because of the alert's cause.
    pub is_dependent: bool,
    /// Whether it has only joined, without asking for a message.
    pub is_quiet: bool,
    /// When it joined.
    pub joined_at: Timestamp,
    /// When it recovered or moved to another alert.
    pub ended_at: Option<Timestamp>,
}

impl Member {
    /// Returns whether it keeps the alert open.
    pub fn is_open(&self) -> bool {
        self.ended_at.is_none()
    }

    /// Returns whether a request is about this incident and waits for an answer.
    pub fn awaits(&self, request: &Approval) -> bool {
        request.state == ApprovalState::Waiting
            && self.is_open()
            && request.host == self.host
            && self.incident.as_ref() == Some(&request.incident)
    }

    /// Returns the title without the service and the host.
    fn symptom(&self) -> &str {
        let rest = self.title.split_once(&format!("on {}", self.host));
        rest.map_or(self.title.as_str(), |(_, rest)| {
            rest.trim_start_matches([':', ' '])
        })
    }
}

impl Alert {
    /// Returns its incidents. An alert from older ledger rules has one for each host.
    pub fn members(&self) -> Cow<'_, [Member]> {
        if !self.detail.members.is_empty() {
            return Cow::Borrowed(&self.detail.members);
        }
        let members = self.hosts.iter().map(|(host, state)| Member {
            host: host.clone(),
            service: self.service.clone(),
            incident: state.incident.clone(),
            key: self.key.clone(),
            title: self.title.clone(),
            is_dependent: false,
            is_quiet: false,
            joined_at: self.opened_at,
            ended_at: (!state.is_open).then_some(self.updated_at),
        });
        Cow::Owned(members.collect())
    }

    /// Returns false while it only collects the dependents of a cause that has not been reported.
    pub fn is_announced(&self) -> bool {
        let members = &self.detail.members;
        members.is_empty() || members.iter().any(|member| !member.is_quiet)
    }

    /// Returns the command that answers all of its requests.
    pub fn approve_step(&self, requests: usize) -> NextStep {
        let effect = match requests {
            1 => "shows and approves the plan".to_owned(),
            count => format!("shows and approves {count} plans"),
        };
        NextStep::new(format!("hale approve {}", self.id), effect)
    }

    /// Returns whether its requests are best answered by its ID. The other hosts of a shared fault
    /// may ask a moment after the first, and send no message of their own.
    fn is_answered_together(&self, requests: usize) -> bool {
        let members = self.detail.members.iter();
        let failing = members.filter(|m| m.is_open() && !m.is_dependent);
        requests > 1 || requests == 1 && failing.count() > 1
    }

    /// Adds what one host cannot know to its briefing: the dependents, and one command for several
    /// waiting requests.
    pub fn complete(&self, mut briefing: Briefing, requests: usize) -> Briefing {
        let mut services = BTreeMap::<_, Vec<&Member>>::new();
        let is_listed = |m: &&Member| m.is_dependent && (m.is_open() || !self.is_open());
        for member in self.detail.members.iter().filter(is_listed) {
            let name = member
                .service
                .as_ref()
                .map_or("the system", ServiceName::as_str);
            services.entry(name).or_default().push(member);
        }
        let mut lines = vec![];
        for (service, members) in services.iter().take(MAX_LISTED_SERVICES) {
            let start = format!("{service} on ");
            let hosts = BTreeSet::from_iter(members.iter().map(|m| m.host.as_str()));
            // The reporting host may know of dependents that have not joined yet.
            let is_complete = |line: &String| {
                let words = BTreeSet::from_iter(line.split([' ', ',']));
                line.starts_with(&start) && hosts.iter().all(|host| words.contains(*host))
            };
            if self.detail.members.iter().all(Member::is_open)
                && briefing.affects.iter().any(is_complete)
            {
                continue;
            }
            briefing.affects.retain(|line| !line.starts_with(&start));
            let mut line = start + &listed(Vec::from_iter(hosts));
            if let Some(first) = members
                .iter()
                .find(|m| m.is_open() && !m.symptom().is_empty())
            {
                line += &format!(" ({})", first.symptom());
            }
            lines.push(line);
        }
        if services.len() > MAX_LISTED_SERVICES {
            lines.push(format!("and {} more", services.len() - MAX_LISTED_SERVICES));
        }
        lines.append(&mut briefing.affects);
        briefing.affects = lines;
        if self.is_answered_together(requests) {
            let deny = NextStep::new(format!("hale deny {}", self.id), "denies them");
            let may_stand = briefing.next.iter().any(NextStep::is_always);
            briefing.next = vec![self.approve_step(requests), deny];
            (briefing.next).extend(may_stand.then(|| NextStep::always(&self.id)));
        }
        briefing.bounded()
    }
}

/// Returns `a, b and c`, or `a, b and 9 more`.
fn listed(mut hosts: Vec<&str>) -> String {
    let last = match hosts.len() {
        0 | 1 => return hosts.concat(),
        count if count > MAX_LISTED_HOSTS => format!("{} more", count - MAX_LISTED_HOSTS),
        _ => hosts.pop().unwrap_or_default().to_owned(),
    };
    hosts.truncate(MAX_LISTED_HOSTS);
    format!("{} and {last}", hosts.join(", "))
}
