//! The responses about which services work, and what Hale covers of each.

use hale_model::deploy::Deploy;
use hale_model::{HostName, IncidentId, PlaybookName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of deploys in a list.
const MAX_DEPLOYS: usize = 10;

/// The services in the caller's scope.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ServiceList {
    /// Each service on each of its hosts, failing ones first.
    pub services: Vec<ServiceInstance>,
    /// The latest 10 deploys under `hale deploy`, newest first.
    pub deploys: Vec<Deploy>,
}

/// A service on one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceInstance {
    /// The service.
    pub service: ServiceName,
    /// The host.
    pub host: HostName,
    /// Whether it works.
    pub verdict: ServiceVerdict,
    /// The reason for the verdict, redacted.
    pub reason: String,
    /// The incident about its failure.
    pub incident: Option<IncidentId>,
    /// The names of the URLs, programs and heartbeats with which the team checks it on this host.
    #[serde(default)]
    pub checks: Vec<String>,
    /// What Hale sees and would do. Null unless the request names the service.
    pub coverage: Option<ServiceCoverage>,
}

impl ServiceInstance {
    /// The reason for the verdict on the services of a host that gives no answer.
    pub const SILENT_HOST: &str = "its host does not respond";

    /// Returns whether it fails, or its host may be dead.
    pub fn is_down(&self) -> bool {
        self.verdict == ServiceVerdict::Fails || self.reason == Self::SILENT_HOST
    }
}

/// A beat of a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Ping {
    /// The heartbeat.
    pub name: String,
    /// When the node received it.
    pub at: hale_model::Timestamp,
}

/// Whether a service works. The variants are ordered by urgency.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ServiceVerdict {
    /// It does not serve its clients.
    Fails,
    /// Something is amiss, which is no failure by itself.
    Doubtful,
    /// Its host has not reported on it, or has no evidence.
    Unknown,
    /// It does not run, and nothing shows that it should.
    Stopped,
    /// Nothing shows a fault, but no client has been seen lately.
    Works,
    /// It has served clients lately.
    Serves,
}

/// What Hale covers of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceCoverage {
    /// What the verdict rests on.
    pub evidence: Vec<String>,
    /// What Hale cannot see, with the setting that would close the gap.
    pub blind_spots: Vec<String>,
    /// Whether Hale may restart it while it runs. Absent on a host with a release before 0.14.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consent: Option<RestartConsent>,
    /// What the settings allow for the common faults.
    pub remedies: Vec<PlannedRemedy>,
    /// The same for your own playbooks, and for those of the service's product.
    pub further_remedies: Vec<PlannedRemedy>,
}

/// The team's consent to restarts of a running service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RestartConsent {
    /// Whether it is given.
    pub state: ConsentState,
    /// The setting, label or check that gives or refuses it, or else what would give it.
    pub source: String,
}

/// Whether Hale may restart a running service without approval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConsentState {
    /// It may.
    Given,
    /// It may once the team's check fails.
    WhenCheckFails,
    /// It may only if the service answers no one and is no data store.
    Absent,
    /// It may not.
    Refused,
}

impl std::fmt::Display for RestartConsent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let source = &self.source;
        match self.state {
            ConsentState::Given => write!(f, "given, because {source}"),
            ConsentState::WhenCheckFails => write!(f, "given whenever {source} fails"),
            ConsentState::Absent => write!(f, "not given; {source}"),
            ConsentState::Refused => write!(f, "refused, because {source}"),
        }
    }
}

/// What Hale would do about a fault. In an incident, a guard may still object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedRemedy {
    /// The action and its fault, as a sentence.
    pub summary: String,
    /// The playbook.
    pub playbook: PlaybookName,
    /// Who decides.
    pub handling: Handling,
    /// Why it would not run alone, or which of its steps would not.
    pub reason: Option<String>,
}

/// How far Hale would go by itself.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Handling {
    /// It would run the playbook unattended.
    Alone,
    /// It would request approval.
    Asks,
    /// It would leave the fault to a person.
    Leaves,
}

impl Handling {
    /// What limits every forecast.
    pub const CAVEAT: &str = "Hale measures again in each incident. It also asks if a person may be at work, or if data could be lost.";

    /// Returns the heading for such remedies.
    pub const fn heading(self) -> &'static str {
        match self {
            Self::Alone => "Does alone",
            Self::Asks => "Asks first",
            Self::Leaves => "Leaves to you",
        }
    }
}

impl ServiceVerdict {
    /// Returns the word for a reader.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Fails => "failing",
            Self::Doubtful => "doubtful",
            Self::Unknown => "unknown",
            Self::Stopped => "not running",
            Self::Works => "working",
            Self::Serves => "serving",
        }
    }
}

/// Instances that are shown as one.
#[derive(Debug)]
pub struct ServiceGroup<'a> {
    /// The one with the most urgent verdict.
    pub worst: &'a ServiceInstance,
    /// The hosts with that verdict.
    pub hosts: Vec<&'a HostName>,
    /// The number of instances with any verdict.
    pub total: usize,
}

impl ServiceList {
    /// Returns the route's path with these filters.
    pub fn path(host: Option<&HostName>, service: Option<&ServiceName>) -> String {
        super::risks::filtered("/v1/services", host, service)
    }

    /// Keeps what is about the selected services.
    pub fn retain(&mut self, is_selected: impl Fn(&HostName, &ServiceName) -> bool) {
        self.services
            .retain(|one| is_selected(&one.host, &one.service));
        self.deploys
            .retain(|one| is_selected(&one.host, &one.service));
    }

    /// Adds another host's list.
    pub fn append(&mut self, mut other: Self) {
        self.services.append(&mut other.services);
        self.deploys.append(&mut other.deploys);
    }

    /// Applies the documented order and limit. Traffic does not reorder the working services.
    pub fn sort(&mut self) {
        let rank = |one: &ServiceInstance| one.verdict.min(ServiceVerdict::Works);
        self.services
            .sort_by(|a, b| (rank(a), &a.service, &a.host).cmp(&(rank(b), &b.service, &b.host)));
        self.deploys
            .sort_by_key(|deploy| std::cmp::Reverse(deploy.started_at));
        self.deploys.truncate(MAX_DEPLOYS);
    }

    /// Returns one group for each service of a sorted list.
    pub fn by_service(&self) -> Vec<ServiceGroup<'_>> {
        self.grouped(|one| &one.service)
    }

    /// Returns one group for each set of hosts about which there is the same to say.
    pub fn by_content(&self) -> Vec<ServiceGroup<'_>> {
        self.grouped(|one| {
            (
                one.verdict,
                &one.reason,
                serde_json::to_string(&one.coverage).ok(),
            )
        })
    }

    fn grouped<'a, K: Ord>(
        &'a self,
        key: impl Fn(&'a ServiceInstance) -> K,
    ) -> Vec<ServiceGroup<'a>> {
        let (mut groups, mut positions) = (vec![], BTreeMap::new());
        for one in &self.services {
            let position = *positions.entry(key(one)).or_insert_with(|| {
                groups.push(ServiceGroup {
                    worst: one,
                    hosts: vec![],
                    total: 0,
                });
                groups.len() - 1
            });

            // A host that serves clients also works.
            let group = &mut groups[position];
            group.total += 1;
            if one.verdict < group.worst.verdict {
                group.worst = one;
            }
            if one.verdict == group.worst.verdict || group.worst.verdict == ServiceVerdict::Works {
                group.hosts.push(&one.host);
            }
        }
        groups
    }
}
