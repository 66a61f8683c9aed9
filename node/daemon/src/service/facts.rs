//! Reads a host's facts.

use super::cluster::standalone_error;
use super::{NodeState, timed_out};
use hale_api::{Code, FactsView, Problem, Reply, ServiceLog, ServiceLogLine};
use hale_cluster::remote::Request;
use hale_executor::actor::Message;
use hale_model::{NodeId, ServiceName};
use std::time::Duration;

/// Longer than the executor takes to give up on a fact.
const TIMEOUT: Duration = Duration::from_secs(18);
const MAX_LOG_LINES: usize = 100;

pub(crate) async fn read(n: &NodeState, service: Option<ServiceName>) -> Reply<FactsView> {
    let message = |reply| Message::Inspect(service.clone(), reply);
    match n.slots.executor.call(TIMEOUT, message).await {
        Some(Ok(found)) => Ok(FactsView {
            host: n.host.clone(),
            service: found.service,
            facts: found.facts,
            errors: found.errors,
        }),
        Some(Err(known)) => {
            let name = service.as_ref().map_or("", ServiceName::as_str);
            let known: Vec<&str> = known.iter().map(ServiceName::as_str).collect();
            let next = match known.is_empty() {
                true => format!("add `[services.{name}]` to the configuration"),
                false => format!("use one of {}", known.join(", ")),
            };
            let why = format!("host {} has no service `{name}`", n.host);
            Err(Problem::new(Code::NotFound, why, next))
        }
        None => Err(timed_out("executor")),
    }
}

pub(super) async fn log(n: &NodeState, service: &ServiceName) -> Reply<ServiceLog> {
    if !n.config.current().executor.services.contains_key(service) {
        return Err(Problem::not_found("service", service, "hale map"));
    }
    let facts = n.known_good.facts(service);
    let read = tokio::time::timeout(
        TIMEOUT,
        hale_facts::facts::log::recent(&facts, MAX_LOG_LINES),
    );
    let lines = read.await.map_err(|_| timed_out("log"))?;
    let lines = lines.map_err(|e| {
        Problem::unavailable(
            format!("cannot read the log of {service}: {e}"),
            "run `hale doctor` on its host",
        )
    })?;
    Ok(ServiceLog {
        lines: lines
            .into_iter()
            .rev()
            .map(|(at, text)| ServiceLogLine { at, text })
            .collect(),
    })
}

pub(crate) async fn read_remote(
    n: &NodeState,
    node: NodeId,
    service: Option<ServiceName>,
) -> Reply<FactsView> {
    let cluster = n.cluster.as_ref().ok_or_else(standalone_error)?;
    let query = service.map(|name| format!("?service={name}"));
    let request = Request::get(format!("/v1/facts{}", query.unwrap_or_default()));
    cluster.call_node(node, &request, TIMEOUT).await?.read()
}
