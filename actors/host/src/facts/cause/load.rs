//! Measures whether a service that times out, or a server behind it, is overloaded.

use super::{Cause, classify};
use crate::facts::health::{Check, Health};
use crate::facts::{Facts, Read, Target, blocking, tool, upstreams};
use crate::health::{FailureKind, Probe};
use crate::proc::sockets::Connection;
use crate::proxy_config::{self, Upstream};
use crate::traffic::{self, FACT_TIMEOUT, HANG_TIMEOUT, Traffic};
use crate::{ReadError, belonging, proc};
use futures_util::future::{FutureExt, join_all};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Sampling begins while a check is still pending, so that it adds no time if there are no clients.
const SAMPLING_DELAY: Duration = Duration::from_millis(300);
const MAX_UPSTREAMS: usize = 4;

/// Returns whether a check failed as it would under overload, directly or through a proxy.
fn is_slow(health: &Health) -> bool {
    health.failure == Some(FailureKind::Timeout) || matches!(health.status, Some(502 | 504))
}

/// Returns the checked port, unless another of the node's checks may get the responses on it.
fn checked_port(target: &Target) -> Option<u16> {
    let checks = Check::all(target);
    let probes = checks.iter().filter_map(Check::probe);
    let mut requests = probes.filter(|p| {
        matches!(
            p,
            Probe::Http(_) | Probe::Passive(crate::health::Server { learns: true, .. })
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
    /// An overloaded server behind a proxy.
    pub(super) upstream: Option<Cause>,
}

pub(super) async fn read(facts: &Facts) -> Load {
    let slow = async {
        let health = facts
            .health()
            .await
            .ok()
            .flatten()
            .filter(|h| is_slow(h))
            .ok_or(())?;
        let is_proxy = facts
            .service()
            .await
            .ok()
            .flatten()
            .is_some_and(|s| s.is_proxy);
        (is_proxy || health.status.is_none())
            .then_some(())
            .ok_or(())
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
    let health = facts.health().now_or_never();
    let pids: &[i32] = match health {
        Some(Ok(Some(health))) if health.status.is_some() => &[],
        _ => service.pids.as_slice(),
    };
    let own = traffic::observe(pids, checked_port(facts.target()), FACT_TIMEOUT);
    let behind = async {
        match service.is_proxy {
            true => overloaded_upstream(facts, &service.pids).await,
            false => Ok(None),
        }
    };
    (load.traffic, load.upstream) = tokio::try_join!(own, behind)?;
    Ok(load)
}

async fn overloaded_upstream(facts: &Facts, proxy: &[i32]) -> Read<Cause> {
    let (all, config) = (
        Box::pin(tool::sockets()).await?,
        upstreams::config_path(facts.target()),
    );
    let proxy: BTreeSet<i32> = proxy.iter().copied().collect();
    let servers = blocking(move || {
        let configured = config.map(|path| proxy_config::upstreams(&path));
        servers_behind(&proxy, &configured.unwrap_or_default(), &all)
    });
    let servers = servers.await??;
    let results = join_all(
        servers
            .values()
            .map(|pids| traffic::observe(pids, None, FACT_TIMEOUT)),
    )
    .await;
    Ok(servers.keys().zip(results).find_map(|(name, traffic)| {
        let traffic = traffic.ok().filter(Traffic::is_served)?;
        Some(classify::dependency_down(name).because(format!("{name} {traffic}")))
    }))
}

/// Returns the processes of the local servers for which a proxy may be waiting, by name.
fn servers_behind(
    proxy: &BTreeSet<i32>,
    configured: &BTreeSet<Upstream>,
    all: &[Connection],
) -> Result<BTreeMap<String, Vec<i32>>, ReadError> {
    let ends = all.iter().filter(|c| c.is_of(proxy));
    let ends: BTreeSet<&String> = ends.map(|c| &c.local).collect();
    let accepted = all
        .iter()
        .filter(|c| c.port().is_some() && ends.contains(&c.peer));
    let accepted: Vec<&Connection> = accepted.collect();
    let is_used = |listener: &&Connection| {
        configured.contains(&Upstream::Socket(listener.path.as_str().into()))
            || accepted.iter().any(|c| c.came_through(listener))
    };
    let listeners = all.iter().filter(|c| c.is_listening && !c.is_of(proxy));
    let mut servers = BTreeMap::new();
    for listener in listeners.filter(is_used).take(MAX_UPSTREAMS) {
        if let Some(unit) = listener.pids().find_map(belonging::unit_of) {
            let pids = proc::in_unit(&unit)?;
            servers.insert(unit, pids);
        } else if let Some((name, _)) = listener.processes.first() {
            servers.insert(name.clone(), listener.pids().collect());
        }
    }
    Ok(servers)
}
