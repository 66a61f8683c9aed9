//! Measures whether a service that times out, or a server behind it, is overloaded.

use super::{Cause, upstream};
use crate::facts::health::Health;
use crate::facts::{Facts, Read};
use futures_util::future::FutureExt;
use hale_host::traffic::{self, FACT_TIMEOUT, HANG_TIMEOUT, Traffic};
use hale_host::{ReadError, Target};
use hale_services::health::configured::Check;
use hale_services::health::{FailureKind, Probe};
use std::time::Duration;

/// Sampling begins while a check is still pending, so that it adds no time if there are no clients.
const SAMPLING_DELAY: Duration = Duration::from_millis(300);

/// Returns whether a check failed as it would under overload, directly or through a proxy.
fn is_slow(health: &Health) -> bool {
    health.failure == Some(FailureKind::Timeout) || matches!(health.status, Some(502 | 504))
}

/// Returns whether a proxy fails in another way that a queue behind it could explain, as when its
/// clients give up.
fn may_wait(health: &Health) -> bool {
    !health.is_up && health.is_reachable && matches!(health.status, None | Some(499 | 503))
}

/// Returns the checked port, unless another of the node's checks may get the responses on it.
fn checked_port(target: &Target) -> Option<u16> {
    let checks = Check::all(target);
    let probes = checks.iter().filter_map(Check::probe);
    let mut requests = probes.filter(|p| {
        matches!(
            p,
            Probe::Http(_) | Probe::Passive(hale_services::health::Server { learns: true, .. })
        )
    });
    let (_, port) = requests.next()?.endpoint()?;
    requests.next().is_none().then_some(port)
}

/// Returns the traffic of processes that still complete requests, although the target's check is too
/// slow. While clients wait, this takes up to [`HANG_TIMEOUT`].
pub async fn overload(facts: &Facts, pids: &[i32]) -> Read<Traffic> {
    // Either half can rule it out and end the other.
    let slow = async {
        match facts.health().await {
            Ok(health)
                if !health.is_some_and(|h| {
                    h.failure == Some(FailureKind::Timeout) || h.status == Some(504)
                }) =>
            {
                Err(())
            }
            other => Ok(other.map(|_| ())),
        }
    };
    let served = async {
        tokio::time::sleep(SAMPLING_DELAY).await;
        match traffic::observe(pids, checked_port(facts.target()), HANG_TIMEOUT).await {
            Ok(traffic) if !traffic.is_served() => Err(()),
            other => Ok(other),
        }
    };
    match tokio::try_join!(slow, served) {
        Ok((slow, served)) => {
            let traffic = slow.and(served)?;
            let service = facts.service().await?;
            Ok(
                (!service.is_some_and(|service| super::slow::fails(facts, service)))
                    .then_some(traffic),
            )
        }
        Err(()) => Ok(None),
    }
}

/// What the connections of a slow service show. The guard reports those that cannot be read.
#[derive(Debug, Clone, Default)]
pub(super) struct Load {
    pub(super) traffic: Traffic,
    /// A server behind a proxy that is overloaded or, if the cause is not confirmed, has stalled.
    pub(super) upstream: Option<Cause>,
}

pub(super) async fn read(facts: &Facts) -> Load {
    let slow = async {
        let health = facts.health().await.ok().flatten().ok_or(())?;
        let service = facts.service().await.ok().flatten();
        let is_affected = match service.is_some_and(|service| service.is_proxy) {
            true => is_slow(health) || may_wait(health),
            false => is_slow(health) && health.status.is_none(),
        };
        is_affected.then_some(()).ok_or(())
    };
    let measured = async {
        tokio::time::sleep(SAMPLING_DELAY).await;
        Ok::<_, ()>(measure(facts).await.unwrap_or_default())
    };
    tokio::try_join!(slow, measured).unwrap_or_default().1
}

async fn measure(facts: &Facts) -> Result<Load, ReadError> {
    let mut load = Load::default();
    let Some(service) = facts.service().await?.filter(|s| !s.is_suspended) else {
        return Ok(load);
    };
    // A proxy that has answered is not overloaded itself, and sampling is expensive.
    let health = facts.health().now_or_never().and_then(|read| read.ok()?);
    let pids: &[i32] = match health {
        Some(health) if health.status.is_some() || !is_slow(health) => &[],
        _ => service.pids.as_slice(),
    };
    let own = traffic::observe(pids, checked_port(facts.target()), FACT_TIMEOUT);
    let behind = async {
        match service.is_proxy {
            true => upstream::examine(facts, &service.pids, health.is_none_or(is_slow)).await,
            false => Ok(None),
        }
    };
    (load.traffic, load.upstream) = tokio::try_join!(own, behind)?;
    Ok(load)
}
