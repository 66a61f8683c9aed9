//! What the node remembers of one deploy, beyond its record.

use hale_facts::release::topology::{Handover, Topology};
use hale_host::container::Kept;
use hale_model::access::Actor;
use hale_model::deploy::{Deploy, DeployState};
use hale_model::map::ServiceRef;
use hale_model::{ServiceName, Timestamp};
use hale_monitor::traffic::Traffic;
use hale_snapshots::known_good::data::DataListing;
use hale_snapshots::known_good::{Announced, Consent};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The kernel dates files by a clock that lags by up to a tick.
const FILE_CLOCK_LAG: Duration = Duration::from_millis(10);

/// How the services did before a deploy. The result drops all of it but `twins`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Before {
    /// How long their checks took.
    pub(super) latency: Duration,
    /// Their requests, and those of their dependents on this host.
    pub(super) traffic: BTreeMap<ServiceName, Traffic>,
    /// The dependents that worked.
    pub(super) dependents: Vec<ServiceRef>,
    /// Why there is no state to return to.
    pub(super) obstacle: Option<String>,
    /// The host's services that ran, and those of them that failed.
    pub(super) topology: Topology,
    pub(super) failing: BTreeSet<ServiceName>,
    /// Those that had been stopped on request. No undo starts them.
    pub(super) idle: Vec<ServiceName>,
    /// The ports on which the host listened.
    pub(super) ports: BTreeSet<u16>,
    /// The commit of the first service's checkout.
    pub(super) commit: Option<String>,
    /// Their containers.
    pub(super) containers: BTreeMap<ServiceName, Kept>,
    /// The services whose containers listened, and so have not started until they do again.
    pub(super) listening: Vec<ServiceName>,
    /// The other services whose containers had one of their images.
    pub(super) twins: Vec<ServiceName>,
}

impl Before {
    pub(super) fn has_worked(&self, service: &ServiceName) -> bool {
        self.topology.has(service) && !self.failing.contains(service)
    }
}

/// What has been measured since the steps ended.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Findings {
    /// The other services that worked before, and run from files that the deploy has changed.
    pub(super) companions: Vec<ServiceName>,
    /// Those of them that the steps have stopped.
    pub(super) stopped: Vec<ServiceName>,
    /// The services that others have replaced now, and every service that has been part of that.
    pub(super) handovers: Vec<Handover>,
    pub(super) colors: BTreeSet<ServiceName>,
    /// The services whose processes have loaded the new code.
    pub(super) loaded: Vec<ServiceName>,
    /// How long each service took from its start until it responded.
    pub(super) starts: BTreeMap<ServiceName, Duration>,
    /// Whether the steps have brought other code, or settings that a service has loaded or rejects.
    pub(super) has_arrived: bool,
    /// Whether the release itself has failed, and not only its command.
    pub(super) is_broken: bool,
    pub(super) consent: Consent,
    /// Whether it runs within another deploy of the same files.
    pub(super) is_enclosed: bool,
    /// When the undo began.
    pub(super) undo_at: Option<Timestamp>,
    /// The services whose undo has begun, in that order.
    pub(super) undone: Vec<ServiceName>,
}

/// The earlier release to which a service returns on request.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Previous {
    /// The time of its snapshot.
    pub(super) taken_at: Timestamp,
    /// When it began to be replaced, or else the same time.
    pub(super) replaced_at: Timestamp,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) deploy: Deploy,
    pub(super) actor: Actor,
    pub(super) before: Before,
    #[serde(default)]
    pub(super) findings: Findings,
    /// Whether it expires when its author stops polling.
    pub(super) is_polled: bool,
    /// Whether the audit log has its result.
    pub(super) is_recorded: bool,
    /// Whether its author has a command that undoes it.
    #[serde(default)]
    pub(super) has_undo_command: bool,
    /// Whether its author has said how long the release may take to start.
    #[serde(default)]
    pub(super) has_start_timeout: bool,
    /// Where each service goes, if it is a requested return.
    #[serde(default)]
    pub(super) previous: BTreeMap<ServiceName, Previous>,
    /// The data files that each service had at the beginning. Only its latest deploy keeps them.
    #[serde(skip)]
    pub(super) data: BTreeMap<ServiceName, Arc<DataListing>>,
    #[serde(skip, default = "Instant::now")]
    pub(super) heard_at: Instant,
}

impl Entry {
    /// Returns the time from which changes are the deploy's own.
    pub(super) fn began_at(&self) -> Timestamp {
        let replaced = self.previous.values().map(|one| one.replaced_at);
        replaced
            .min()
            .unwrap_or(self.deploy.started_at.minus(FILE_CLOCK_LAG))
    }

    /// Returns the services that its author has named.
    pub(super) fn named(&self) -> Vec<ServiceName> {
        self.deploy.services().cloned().collect()
    }

    /// Returns the services whose snapshots it holds, and whose changes an undo takes back.
    pub(super) fn restorable(&self) -> Vec<ServiceName> {
        [self.named(), self.before.twins.clone()].concat()
    }

    /// Returns the services that must work. The service is what serves the address, so a successor
    /// and its proxy stand for the one that they have replaced.
    pub(super) fn watched(&self) -> Vec<ServiceName> {
        let Findings {
            companions,
            handovers,
            ..
        } = &self.findings;
        let successors = handovers.iter().flat_map(|one| [&one.new, &one.proxy]);
        let others = companions.iter().chain(successors.flatten()).cloned();

        let mut all = vec![];
        for name in self.restorable().into_iter().chain(others) {
            if !all.contains(&name) && handovers.iter().all(|one| one.old != name) {
                all.push(name);
            }
        }
        all
    }

    /// Returns whether a service stands for a named one that has been replaced.
    pub(super) fn is_successor(&self, service: &ServiceName) -> bool {
        let mut all = self
            .findings
            .handovers
            .iter()
            .flat_map(|one| [&one.new, &one.proxy]);
        all.any(|name| name.as_ref() == Some(service))
    }

    /// Returns the services whose repairs and pages wait. While the steps run, which may take hours,
    /// those are only the named ones and the ones that have been replaced.
    pub(super) fn held(&self) -> BTreeSet<ServiceName> {
        let replaced = self.findings.handovers.iter().map(|one| one.old.clone());
        let mut all = BTreeSet::from_iter(self.named().into_iter().chain(replaced));
        if self.deploy.state != DeployState::Running {
            all.extend(self.watched());
            all.extend(self.findings.colors.iter().cloned());
        }
        all
    }

    /// Returns whether its failure leaves nothing to decide: a return was refused before any change, or
    /// another deploy undoes the same files.
    pub(super) fn is_inconsequential(&self) -> bool {
        self.deploy.is_return && !self.deploy.has_undo() || self.findings.is_enclosed
    }

    /// Returns what the store of snapshots must know about one of its services.
    pub(super) fn announcement(&self, service: &ServiceName) -> Announced {
        let previous = self.previous.get(service);
        Announced {
            id: self.deploy.id.clone(),
            began_at: previous.map_or(self.began_at(), |one| one.replaced_at),
            consent: (self.deploy.state == DeployState::Undoing).then_some(self.findings.consent),
            stopped: self.findings.stopped.clone(),
            idle: self.before.idle.clone(),
            data: self.data.get(service).cloned(),
            base: previous.map(|one| one.taken_at),
        }
    }
}
