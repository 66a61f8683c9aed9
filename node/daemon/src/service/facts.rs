//! Reads a host's facts.

use super::NodeState;
use super::cluster::standalone_error;
use crate::cluster::remote::Request;
use hale_api::{Code, FactsView, Problem};
use hale_executor::actor::Message;
use hale_model::{NodeId, ServiceName};
use std::time::Duration;

/// Longer than the executor takes to give up on a fact.
const TIMEOUT: Duration = Duration::from_secs(18);

pub(crate) async fn read(
    n: &NodeState,
    service: Option<ServiceName>,
) -> Result<FactsView, Problem> {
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
        None => Err(Problem::unavailable(
            "the executor did not respond in time",
            "retry, or check `hale status`",
        )),
    }
}

pub(crate) async fn read_remote(
    n: &NodeState,
    node: NodeId,
    service: Option<ServiceName>,
) -> Result<FactsView, Problem> {
    let cluster = n.cluster.as_ref().ok_or_else(standalone_error)?;
    let query = service.map(|name| format!("?service={name}"));
    let request = Request::get(format!("/v1/facts{}", query.unwrap_or_default()));
    cluster.call_node(node, &request, TIMEOUT).await?.read()
}
