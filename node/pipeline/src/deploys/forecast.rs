//! Says before a deploy's steps whether Hale could undo them.

use super::readiness::Readiness;
use crate::Context;
use hale_api::{BeginDeployRequest, Problem, Reply};
use hale_facts::release::topology::Topology;
use hale_facts::release::{forecast, images};
use hale_model::ServiceName;
use hale_model::deploy::DeployCheck;
use hale_snapshots::known_good::Bar;

const MAX_EARLIER_CHANGES: usize = 5;
pub(super) const OWN_WAY: &str = "name your own way back with --undo";

impl Readiness {
    /// Returns whether a new deploy lifts a bar. A snapshot without pending changes has the work of
    /// every earlier deploy. One with them still has what runs, which settles a mere doubt.
    pub(super) fn lifts(&self, bar: &Bar) -> bool {
        self.failure.is_none() && self.gap.is_none() && (self.pending.is_empty() || bar.is_doubt)
    }
}

impl Context {
    pub(super) async fn check_deploy(&self, request: BeginDeployRequest) -> Reply<DeployCheck> {
        let ready = self.await_readiness(&request.services()).await?;
        let mut waits = ready.iter().filter(|one| one.failure.is_none());
        if let Some(why) = waits
            .find_map(|one| one.gap.as_ref())
            .filter(|_| !request.force)
        {
            return Err(Problem::unavailable(why, "retry"));
        }

        let topology = Box::pin(Topology::read(&self.known_good.facts(&request.service))).await;
        Ok(Box::pin(self.forecast(&request, &ready, &topology)).await)
    }

    /// `ready` has the state of each of the request's services.
    pub(super) async fn forecast(
        &self,
        request: &BeginDeployRequest,
        ready: &[Readiness],
        topology: &Topology,
    ) -> DeployCheck {
        let services = request.services();
        let (mut obstacles, mut warnings) = (vec![], vec![]);
        for (service, ready) in services.iter().zip(ready) {
            let earlier = ready.pending.iter().take(MAX_EARLIER_CHANGES);
            warnings.extend(
                earlier.map(|one| format!("an earlier change is waiting to be loaded: {one}")),
            );
            if request.no_undo || request.has_undo_command {
                continue;
            }

            // One certain obstacle makes the others pointless.
            let bar = self.deploys.bar(service).filter(|bar| !ready.lifts(bar));
            let certain = (ready.obstacle(service))
                .or_else(|| self.levels(|levels| levels.forbids_undo(service)))
                .or(bar.map(|bar| bar.reason));
            if let Some(why) = certain {
                obstacles.push(why);
                continue;
            }

            let facts = self.known_good.facts(service);
            obstacles.extend(Box::pin(forecast::obstacles(&facts)).await);
            let gap = Box::pin(images::gap(&facts)).await;
            warnings.extend(gap.map(|why| format!("Hale will not undo this deploy if it deletes the image of {service}, because {why}")));

            // A deploy under the name of a proxy is rarely an upgrade of the proxy.
            let package = Box::pin(forecast::package_obstacle(&facts)).await;
            match topology
                .routes(&services)
                .any(|(proxy, _)| proxy == service)
            {
                true => warnings.extend(package.map(|why| {
                    format!(
                        "Hale will not undo this deploy if it upgrades {service}, because {why}"
                    )
                })),
                false => obstacles.extend(package),
            }
            match Box::pin(self.switch_obstacle(service, topology)).await {
                Some(why) => obstacles.push(format!("{why}; {OWN_WAY}")),
                None => warnings.extend(behind_proxy(service, &services, topology)),
            }
        }

        obstacles.extend(
            request
                .no_undo
                .then(|| "it is marked as irreversible".into()),
        );
        obstacles.dedup();
        DeployCheck {
            host: self.deps.host.clone(),
            can_undo: obstacles.is_empty(),
            services,
            obstacles,
            warnings,
        }
    }

    /// Recognizes a blue/green layout, by the service's last deploy or by a color that stands by.
    async fn switch_obstacle(&self, service: &ServiceName, topology: &Topology) -> Option<String> {
        let mut earlier = self.deploys.finished(service).into_iter();
        let last = earlier.find(|entry| !entry.deploy.changes.is_empty());
        if last.is_some_and(|entry| !entry.findings.colors.is_empty()) {
            return Some(format!(
                "the last deploy of {service} switched to another service, and Hale does not switch back"
            ));
        }

        let named = [service.clone()];
        for (proxy, behind) in Vec::from_iter(topology.routes(&named)) {
            let facts = self.known_good.facts(behind);
            if let Some(unit) = Box::pin(topology.standby(&facts)).await {
                return Some(format!(
                    "{unit} stands by for {behind}, and Hale does not switch {proxy} back"
                ));
            }
        }
        None
    }
}

/// Says what a deploy under the name of a proxy leaves out.
fn behind_proxy(proxy: &ServiceName, named: &[ServiceName], topology: &Topology) -> Option<String> {
    let mut routes = topology.routes(named);
    let (_, behind) = routes.find(|(front, behind)| *front == proxy && !named.contains(behind))?;
    Some(format!(
        "Hale will not undo a switch of {proxy} to another upstream, or changes that only {behind} has; \
         add --service {behind}, or {OWN_WAY}"
    ))
}
