//! Receives the pings of this node's heartbeats.

use super::NodeState;
use hale_api::{Ping, Problem, Reply};
use hale_model::Digest;
use hale_support::now;
use hale_telemetry::config::CheckConfig;

fn find(node: &NodeState, name: &str) -> Option<CheckConfig> {
    let config = node.config.current();
    let mut checks = config.telemetry.checks.iter();
    checks
        .find(|check| check.name == name && check.takes_pings())
        .cloned()
}

pub(super) fn is_token(node: &NodeState, name: &str, token: &str) -> bool {
    find(node, name).is_some_and(|check| check.token_digest == Some(Digest::of(token.as_bytes())))
}

pub(super) async fn ping(node: &NodeState, name: String) -> Reply<Ping> {
    if find(node, &name).is_none() {
        return Err(Problem::not_found(
            "heartbeat that takes pings",
            name,
            "hale watch",
        ));
    }

    let (services, own) = (node.services.clone(), name.clone());
    let recorded = tokio::task::spawn_blocking(move || services.record_ping(&own)).await;
    match recorded.map_err(std::io::Error::other).flatten() {
        Ok(()) => Ok(Ping { name, at: now() }),
        Err(error) => Err(Problem::unavailable(
            format!("failed to store the ping: {error}"),
            "check the node's data directory with `hale doctor`",
        )),
    }
}
