//! The clients whose requests occupy a service that is slow to respond.

use super::clients::{self, Sockets};
use super::share::Shortage;
use super::{Found, Holder, Survey};
use crate::facts::Facts;
use hale_host::ReadError;
use hale_host::owners::Owners;
use hale_host::sockets::Connection;
use hale_services::health::FailureKind;
use std::collections::BTreeSet;

/// A health check that takes this long has waited for a worker.
const SLOW_RESPONSE_MS: u64 = 1000;
/// Any client has a few requests open when a service is slow.
const MIN_REQUESTS: u64 = 4;

pub(super) async fn holders(survey: &Survey<'_>) -> Found {
    let facts = survey.facts;
    if !is_saturated(facts).await? {
        return Ok(vec![]);
    }
    let (all, owners) = survey.sockets().await?;
    let pids = clients::server_pids(facts, owners).await?;
    let name = facts.target().text("name").unwrap_or("the service");
    Ok(occupants(name, &pids, all, owners))
}

async fn is_saturated(facts: &Facts) -> Result<bool, ReadError> {
    let service = facts.service().await?;
    if !service.is_some_and(|s| s.is_running && !s.is_suspended && !s.is_backend) {
        return Ok(false);
    }
    let turns_away = facts.health().await?.is_some_and(|health| {
        health.latency_ms >= SLOW_RESPONSE_MS
            || matches!(
                health.failure,
                Some(FailureKind::Timeout | FailureKind::Reset)
            )
            || matches!(health.status, Some(429 | 502..=504))
    });
    Ok(turns_away
        || facts
            .port()
            .await?
            .is_some_and(|port| port.backlog >= MIN_REQUESTS))
}

pub(super) fn occupants(
    service: &str,
    pids: &BTreeSet<i32>,
    all: &[Connection],
    owners: &Owners,
) -> Vec<Holder> {
    let sockets = Sockets::new(all);
    let callers = sockets.callers(sockets.inbound(pids), has_open_request, owners);
    let shortage = Shortage {
        resource: "workers",
        total: callers.parties.len() as u64,
        label: match callers.proxy {
            Some(proxy) => format!("open requests at {proxy}, in front of {service}"),
            None => format!("open requests at {service}"),
        },
    };
    let mut largest = shortage.largest(callers.parties, owners);
    largest.retain(|holder| holder.amount >= MIN_REQUESTS);
    largest
}

/// Returns whether the server has yet to respond or to finish, unlike on an idle connection.
fn has_open_request(end: &Connection) -> bool {
    end.bytes_sent == 0 || end.received_ago < end.sent_ago || end.unacked > 0
}
