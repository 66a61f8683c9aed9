//! Collects the services of all hosts. The ledger names those of a host that gives no answer.

use super::NodeState;
use super::backend::NodeBackend;
use super::fan_out::HOST_TIMEOUT;
use hale_api::{Code, Problem, Reply, ServiceInstance, ServiceList, ServiceVerdict};
use hale_cluster::remote::{Request, Response};
use hale_model::{HostName, ServiceName, Timestamp};
use hale_pipeline::Services;
use std::collections::BTreeMap;

pub(super) const SILENT: &str = ServiceInstance::SILENT_HOST;
pub(super) const OUTDATED: &str = "its host runs a release of Hale that reports no verdicts";

pub(super) async fn list(
    backend: &NodeBackend,
    only: Option<HostName>,
    service: Option<ServiceName>,
) -> Reply<ServiceList> {
    let (node, service) = (&backend.node, service.as_ref());
    if let Some(host) = &only {
        backend.remote(host)?;
    }
    let is_asked = |host: &HostName| only.as_ref().is_none_or(|only| only == host);

    let others = node.query_hosts_within(
        HOST_TIMEOUT + service.map(|_| Services::TIMEOUT).unwrap_or_default(),
        Request::get(ServiceList::path(None, service)),
        |host| backend.may_forward && is_asked(host),
        |host: &HostName, response: Response| reported(host, response.read()),
    );
    let own = async {
        match is_asked(&node.host) {
            true => node.own_services(service).await,
            false => ServiceList::default(),
        }
    };
    let ((lists, silent), mut all) = tokio::join!(others, own);

    let mut missing = BTreeMap::from_iter(silent.into_iter().map(|host| (host, SILENT)));
    for (host, list) in lists {
        match list {
            Some(list) => all.append(list),
            None => _ = missing.insert(host, OUTDATED),
        }
    }
    all.services.extend(node.unknown_services(&missing));
    all.retain(|host, name| {
        service.is_none_or(|only| only == name) && backend.sees(host, Some(name))
    });
    all.sort();

    match service.filter(|_| backend.may_forward && all.services.is_empty()) {
        Some(name) => Err(Problem::not_found("service", name, "hale services")),
        None => Ok(all),
    }
}

/// Keeps what a host says about itself. Returns `None` if its release lacks the route.
pub(super) fn reported(
    sender: &HostName,
    response: Reply<ServiceList>,
) -> Reply<Option<ServiceList>> {
    let mut list = match response {
        Err(error) if error.code == Code::NotFound => return Ok(None),
        list => list?,
    };
    list.retain(|host, _| host == sender);
    list.sort();
    list.services.truncate(hale_model::ledger::MAX_SERVICES);
    Ok(Some(list))
}

impl NodeState {
    pub(super) async fn own_services(&self, only: Option<&ServiceName>) -> ServiceList {
        ServiceList {
            services: match only {
                Some(name) => Vec::from_iter(self.services.examine(name).await),
                None => self.services.list(),
            },
            deploys: self.deploys.list(only, Timestamp::default()),
        }
    }

    /// Returns the registered services of these hosts, each with its host's reason.
    pub(super) fn unknown_services(
        &self,
        hosts: &BTreeMap<HostName, &str>,
    ) -> Vec<ServiceInstance> {
        self.consensus.read_stale(|ledger| {
            let missing = ledger
                .roster()
                .filter_map(|(node, host)| Some((node, host, hosts.get(host)?)));
            let instances = missing.flat_map(|(node, host, reason)| {
                ledger
                    .services(node)
                    .iter()
                    .map(move |service| ServiceInstance {
                        service: service.clone(),
                        host: host.clone(),
                        verdict: ServiceVerdict::Unknown,
                        reason: (*reason).to_owned(),
                        incident: None,
                        checks: vec![],
                        coverage: None,
                    })
            });
            instances.collect()
        })
    }
}
