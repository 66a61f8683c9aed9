//! Examines the risks of every host when they are requested, so that a deploy can rely on the answer.

use super::NodeState;
use super::backend::NodeBackend;
use hale_api::{Code, HostRisk, Problem, Reply, RiskList, Unexamined};
use hale_cluster::remote::{Request, Response};
use hale_facts::facts::risks;
use hale_model::risk::Risk;
use hale_model::{HostName, ServiceName, redact};
use hale_pipeline::KnownGood;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The time limit for one service. A product's test can take several seconds.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RISKS: usize = 1000;

pub(super) async fn list(
    backend: &NodeBackend,
    only: Option<HostName>,
    service: Option<ServiceName>,
) -> Reply<RiskList> {
    let (node, service) = (&backend.node, service.as_ref());
    if let Some(host) = &only {
        backend.remote(host)?;
    }
    let is_selected = |host: &HostName| {
        only.as_ref().is_none_or(|only| only == host) && backend.sees(host, service)
    };
    let read = |_: &HostName, response: Response| match response.read::<RiskList>() {
        Err(e) if e.code == Code::NotFound => Ok(None),
        list => list.map(Some),
    };
    let request = Request::get(RiskList::path(None, service));
    let others = node.query_hosts_within(
        TIMEOUT * 3 / 2,
        request,
        |host| backend.may_forward && is_selected(host),
        read,
    );
    let own = async {
        Some(
            is_selected(&node.host)
                .then(|| examine(node, service))?
                .await,
        )
    };
    let ((mut lists, silent), own) = tokio::join!(others, own);
    lists.extend(own.map(|list| (node.host.clone(), Some(list))));
    let missing = |host, reason: &str| Unexamined {
        host,
        service: None,
        reason: reason.into(),
    };
    let mut all = RiskList::default();
    all.unexamined.extend(
        silent
            .into_iter()
            .map(|host| missing(host, "it did not respond")),
    );
    for (sender, list) in lists {
        let Some(list) = list else {
            all.unexamined
                .push(missing(sender, "its release of Hale finds no risks"));
            continue;
        };
        let sees = |host: &HostName, service: Option<&ServiceName>| {
            *host == sender && backend.sees(host, service)
        };
        all.risks.extend(
            list.risks
                .into_iter()
                .filter(|r| sees(&r.host, r.risk.service.as_ref())),
        );
        all.unexamined.extend(
            list.unexamined
                .into_iter()
                .filter(|u| sees(&u.host, u.service.as_ref())),
        );
        all.services.extend(
            list.services
                .into_iter()
                .filter(|name| sees(&sender, Some(name))),
        );
    }
    if let Some(name) = service.filter(|_| backend.may_forward && all == RiskList::default()) {
        return Err(Problem::not_found("service", name, "hale map"));
    }
    all.risks.sort_by_cached_key(|r| {
        (
            r.is_silenced,
            !r.risk.is_imminent,
            r.risk.kind,
            r.id.clone(),
            r.host.clone(),
        )
    });
    all.truncated = all.risks.len() > MAX_RISKS;
    all.risks.truncate(MAX_RISKS);
    Ok(all)
}

async fn examine(node: &Arc<NodeState>, only: Option<&ServiceName>) -> RiskList {
    let (config, mut list, mut tasks) =
        (node.config.current(), RiskList::default(), JoinSet::new());
    list.services.extend(
        config
            .executor
            .services
            .keys()
            .filter(|name| only.is_none_or(|only| only == *name))
            .cloned(),
    );
    if only.is_some() && list.services.is_empty() {
        return list;
    }
    for service in list.services.iter().cloned().map(Some).chain([None]) {
        let (node, only) = (Arc::clone(node), only.cloned());
        tasks.spawn(async move {
            let read = async {
                match &service {
                    Some(name) => Box::pin(risks::of_service(&node.known_good.facts(name))).await,
                    None => disks(&node, only).await,
                }
            };
            let found = tokio::time::timeout(TIMEOUT, read)
                .await
                .map_err(|_| "that timed out".to_owned());
            (
                service,
                found
                    .and_then(|found| found.map_err(|e| redact::text(&e.to_string()).into_owned())),
            )
        });
    }
    for (service, found) in tasks.join_all().await {
        let listed = |risk: Risk| HostRisk {
            host: node.host.clone(),
            id: risk.id(),
            is_silenced: risk.is_among(&config.notify.silence_risks),
            risk,
        };
        match found {
            Ok(risks) => list.risks.extend(risks.into_iter().map(listed)),
            Err(reason) => list.unexamined.push(Unexamined {
                host: node.host.clone(),
                service,
                reason,
            }),
        }
    }
    list
}

/// Returns the risks of all disks, or of those that one service uses.
async fn disks(
    node: &NodeState,
    service: Option<ServiceName>,
) -> Result<Vec<Risk>, hale_host::ReadError> {
    let mut risks = KnownGood::disk_risks(&node.cache, &node.history, 0.0).await?;
    if let Some(known) = service.and_then(|name| node.known_good.facts(&name).known_good().ok()?) {
        let mounts = || {
            known
                .places
                .values()
                .filter_map(|place| place.mount.as_ref())
        };
        risks.retain(|risk| mounts().any(|mount| mount.point.as_os_str() == risk.subject.as_str()));
    }
    Ok(risks)
}
