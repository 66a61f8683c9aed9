//! The evidence from the database servers that the node can query.

use super::{Cause, Kind};
use crate::facts::Facts;
use crate::facts::database::{Reachability, State};
use std::time::Duration;
use tokio::time::timeout;

/// The limits leave time for the rest of `facts.cause`. Other servers are queried after a health check.
const OWN_TIMEOUT: Duration = Duration::from_secs(4);
const OTHER_TIMEOUT: Duration = Duration::from_millis(1200);

/// Returns the state of a service that is a database server, if that is known in time.
pub(super) async fn own_state(facts: &Facts, product: &str) -> Option<State> {
    let (server, _) = timeout(OWN_TIMEOUT, server(facts, product)).await.ok()??;
    server.is_target.then_some(server.state)
}

/// Returns a fault of a database on which a failing application may depend. A server that refuses
/// connections explains errors, but not silence.
pub(super) async fn fault(facts: &Facts, is_silent: bool) -> Option<Cause> {
    let of = async |product: &'static str| {
        let problem = match timeout(OTHER_TIMEOUT, server(facts, product)).await {
            Err(_) => "does not respond",
            Ok(found) => match found.filter(|(server, _)| !server.is_target)? {
                (_, true) => "has sessions that wait for a lock",
                (server, false) => match server.state {
                    State::Refused if !is_silent => "refuses connections",
                    State::Full => "has no free connection",
                    State::Starting => "is starting or stopping",
                    State::Busy | State::Timeout => "does not respond",
                    _ => return None,
                },
            },
        };
        let mut cause = Cause::suspected(Kind::DependencyDown);
        cause.peer = Some(product.to_owned());
        Some(cause.because(format!("{product} {problem}")))
    };
    let (postgres, mysql, redis) = tokio::join!(of("postgresql"), of("mysql"), of("redis"));
    postgres.or(mysql).or(redis)
}

/// Returns a server, and whether its sessions wait for locks. For PostgreSQL, the step `may_restart`
/// separates the service's own locks, which a restart releases, from those of others.
async fn server<'a>(facts: &'a Facts, product: &str) -> Option<(&'a Reachability, bool)> {
    match product {
        "postgresql" => Some((&facts.postgres().await.ok()??.server, false)),
        "redis" => Some((&facts.redis().await.ok()??.server, false)),
        "mysql" => {
            let mysql = facts.mysql().await.ok()??;
            Some((&mysql.server, mysql.sessions.blocked_sessions > 0))
        }
        _ => None,
    }
}
