//! Finds the services that use a deployed one, and tells which of them fail.

use crate::Context;
use hale_model::ServiceName;
use hale_model::map::{MappedService, ServiceHealth, ServiceRef};

/// Each is asked throughout the watch. Those of this host come first.
const MAX_DEPENDENTS: usize = 16;

impl Context {
    pub(super) async fn working_dependents(&self, services: &[ServiceName]) -> Vec<ServiceRef> {
        let is_own =
            |one: &ServiceRef| one.host == self.deps.host && services.contains(&one.service);
        let others = self.read_stale(|ledger| {
            ledger
                .roster()
                .map(|(_, host)| host.clone())
                .filter(|host| *host != self.deps.host)
                .collect()
        });
        let all = self.services_with(others).await;

        let uses_one = |one: &MappedService| {
            let mut used = one.dependencies.iter();
            used.any(|used| used.target.service().is_some_and(is_own))
        };
        let working =
            all.filter(|one| uses_one(one) && !is_own(&one.reference()) && !self.fails(one));
        working
            .map(|one| one.reference())
            .take(MAX_DEPENDENTS)
            .collect()
    }

    /// Returns one that fails, unless it is in maintenance or being deployed itself.
    pub(super) async fn failing_dependent(&self, dependents: &[ServiceRef]) -> Option<ServiceRef> {
        let others = dependents
            .iter()
            .map(|one| one.host.clone())
            .filter(|host| *host != self.deps.host)
            .collect();
        let all = self.services_with(others).await;

        let windows = self.read_stale(|ledger| self.deps.windows.active(ledger));
        let is_planned = |one: &ServiceRef| {
            windows
                .iter()
                .any(|window| window.covers(&one.host, Some(&one.service)))
        };
        let mut failing = all.filter(|one| self.fails(one)).map(|one| one.reference());
        failing.find(|one| dependents.contains(one) && !is_planned(one))
    }

    /// Returns the services of this host, followed by those of the others.
    async fn services_with(
        &self,
        others: std::collections::BTreeSet<hale_model::HostName>,
    ) -> impl Iterator<Item = MappedService> {
        let own = self.map.local().services;
        own.into_iter().chain(self.map.services_on(others).await)
    }

    fn fails(&self, one: &MappedService) -> bool {
        match one.host == self.deps.host {
            true => self.has_outage(&one.service),
            false => one.health == ServiceHealth::Failing,
        }
    }

    /// Returns whether a local service has a symptom that pages.
    pub(super) fn has_outage(&self, service: &ServiceName) -> bool {
        let mut all = self.paging.failing_services().into_iter();
        all.any(|(_, name, urgency)| name == *service && urgency == hale_model::Urgency::Page)
    }
}
