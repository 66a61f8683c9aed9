//! Follows a deploy that replaces one service with another, as blue/green does.

use super::entry::Entry;
use crate::Context;
use hale_facts::release::topology::Topology;
use hale_model::{ServiceName, Timestamp};
use hale_monitor::Monitor;
use std::time::Duration;

/// Discovery finds a container's successor within the first of these times, and any other within the second.
const CONTAINER_PERIOD: Duration = Duration::from_secs(8);
const DISCOVERY_PERIOD: Duration = Duration::from_secs(45);

impl Context {
    pub(super) async fn is_stopped(&self, service: &ServiceName) -> bool {
        let look = self.look(&self.known_good.facts(service), service).await;
        look.is_ok_and(|look| look.is_stopped)
    }

    /// Measures which services have been replaced, and returns the deploy with that knowledge.
    pub(super) async fn follow_handovers(&self, id: &str) -> Option<Entry> {
        let entry = self.deploys.get(id)?;
        let (named, before) = (entry.named(), &entry.before.topology);
        let routes = Vec::from_iter(before.routes(&named));

        // The whole host is read only after a sign of a switch.
        let mut is_switched = false;
        for (proxy, _) in &routes {
            is_switched |= before.is_switched(&self.known_good.facts(proxy)).await;
        }
        let mut stopped = vec![];
        for name in named.iter().chain(routes.iter().map(|(_, behind)| *behind)) {
            let is_doubtful = !self
                .known_good
                .monitoring
                .report(name.as_str())
                .findings
                .is_empty();
            if is_doubtful && Box::pin(self.is_stopped(name)).await {
                stopped.push(name.clone());
            }
        }

        let mut handovers = vec![];
        if is_switched || !stopped.is_empty() {
            let now = Box::pin(Topology::read(
                &self.known_good.facts(&entry.deploy.service),
            ))
            .await;
            handovers = before.handovers(&now, &named, &stopped);
        }
        let entry = self.deploys.change(id, |entry| {
            let colors = handovers
                .iter()
                .flat_map(|one| one.new.iter().chain([&one.old]));
            entry.findings.colors.extend(colors.cloned());
            entry.findings.handovers = handovers;
            entry.clone()
        })?;
        self.deps.windows.widen(id, entry.held());
        Some(entry)
    }

    /// Returns whether a stopped service may have a successor that discovery has not found yet.
    pub(super) fn may_have_successor(
        &self,
        entry: &Entry,
        service: &ServiceName,
        waited: Duration,
    ) -> bool {
        if entry.before.containers.contains_key(service) && waited < CONTAINER_PERIOD {
            return true;
        }

        // Its own port is still open, or a new one is.
        let known = self
            .known_good
            .store
            .latest(service)
            .ok()
            .flatten()
            .unwrap_or_default();
        let listeners = hale_host::proc::net::listeners().unwrap_or_default();
        let mut addresses = listeners.iter().map(|one| one.local_address);
        waited < DISCOVERY_PERIOD
            && addresses.any(|address| {
                !entry.before.ports.contains(&address.port())
                    || known.listens.contains(&address.to_string())
            })
    }

    /// Notes the colors that a deploy with a result has left stopped, while another one serves.
    pub(super) async fn retire_colors(&self, entry: &Entry) {
        let watched = entry.watched();
        for name in entry
            .findings
            .colors
            .iter()
            .filter(|name| !watched.contains(name))
        {
            if Box::pin(self.is_stopped(name)).await {
                self.deploys.add_replaced(name.clone());
            }
        }
    }

    /// Returns those services, for as long as Hale watches them and they have not started again.
    pub(crate) fn replaced_services(&self) -> Vec<ServiceName> {
        let (config, monitoring) = (self.deps.config.current(), &self.known_good.monitoring);
        self.deploys.replaced(|name, at: Timestamp| {
            config.executor.services.contains_key(name)
                && monitoring.read(name.as_str(), Monitor::started_at) < Some(at)
                && monitoring.report(name.as_str()).passed_at < Some(at)
        })
    }
}
