//! `facts.stack`: the services of this host that a service needs, and which of them may be restarted.

use super::snapshots::{self, service_of};
use super::{Facts, Read, log, process, service, store};
use hale_host::container::Member;
use hale_host::{ReadError, boot, proc, time};
use hale_model::ServiceName;
use hale_model::change::{Part, State};
use hale_model::products::roles;
use hale_monitor::{Finding, Report, Source};
use hale_services::health::FailureKind;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

/// A `services` step takes these and the service itself.
const MAX_NEEDS: usize = 15;

/// What each service of the host needs.
type Graph = BTreeMap<ServiceName, BTreeSet<ServiceName>>;

/// The services of this host that the service needs, directly or not, according to the [map](map.md)
/// and to Compose. Each list has the deepest first. Absent unless the target is one of the node's services.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Stack {
    /// All of them, up to 15.
    pub needs: Vec<String>,
    /// Those that are missing since a reboot.
    pub missing: Vec<String>,
    /// Those that lose nothing by a restart, and that no working service or client uses.
    pub restartable: Vec<String>,
    /// Whether there are such services, and the service runs a proxy. That also shows for a container.
    pub forwards: bool,
    /// Whether all of them run and pass their checks.
    pub all_work: bool,
    /// Whether the service has gone on failing since a dependency, also on another host, returned.
    pub has_not_reconnected: bool,
    /// Whether the service itself runs, has worked, holds no data and has no untried change.
    pub loses_nothing: bool,
    /// Whether all of its clients fail, and not with a refusal or a redirect that someone may have set.
    pub fails_all_clients: bool,
    /// Whether [outside monitoring](sources/outside.md) reports a failure that may be the service's own.
    pub fails_outside_probe: bool,
    /// Whether it fails, so do all services that need it directly, and the team's check of one shows that.
    pub fails_a_users_check: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Stack> {
    let graph = Box::pin(graph(facts)).await;
    let Some(own) = service_of(facts).filter(|name| graph.contains_key(name)) else {
        return Ok(None);
    };
    let needs = deepest_first(&graph, &own);
    let age = facts.service().await?.and_then(|service| service.age);
    let opened_at = log::opened_at(facts.target());
    let lasted = opened_at.map(|at| time::timestamp(SystemTime::now()).since(at));
    let mut has_returned = facts.cause().await?.is_some_and(|cause| cause.has_given_up);
    let report = |name: &ServiceName| facts.resources.monitoring.report(name.as_str());

    // A check program says nothing about which clients fail.
    let mut findings = super::health::examine(facts, None).await?.findings;
    findings.retain(|one| one.is_confirmed && one.source != Source::Sensor);

    // A status below 500 is an answer that someone has configured. Without a status, a probe of a
    // proxy most likely shows the failure of an upstream.
    let is_proxy = facts.service().await?.is_some_and(|own| own.is_proxy);
    let mut outside = findings.iter().filter(|one| one.source.is_outside());
    let mut stack = Stack {
        fails_outside_probe: outside.any(|one| one.failure.status.map_or(!is_proxy, |s| s >= 500)),
        fails_a_users_check: (failing_users_in(&graph, &own, facts).iter())
            .any(|user| fails_teams_check(&report(user))),
        all_work: true,
        loses_nothing: Box::pin(loses_nothing(facts)).await?,
        fails_all_clients: findings.first().is_some_and(|one| one.is_total),
        ..Stack::default()
    };

    let upstream = facts.target().text("upstream_unit");
    let fails_own_check = fails_teams_check(&report(&own));

    // What a working service needs is in use, and so is everything below it.
    let mut in_use = BTreeSet::new();
    for name in graph
        .keys()
        .filter(|name| **name != own && !needs.contains(name))
    {
        let used = deepest_first(&graph, name);
        let is_failing = report(name).is_down() || report(name).fault_of_clients().is_some();
        let is_only_through_own =
            graph[name].iter().all(|one| !needs.contains(one)) && used.contains(&own);
        if !is_failing && !is_only_through_own {
            in_use.extend(used);
        }
    }

    for (name, other) in needs
        .iter()
        .filter_map(|name| Some((name, facts.of_service(name)?)))
    {
        let service = other.service().await?.cloned().unwrap_or_default();
        stack.needs.push(name.to_string());
        if boot::absence(other.target()).is_some() && !service.is_running {
            stack.missing.push(name.to_string());
        }
        stack.all_work &=
            service.is_running && other.health().await?.is_none_or(|health| health.is_up);
        has_returned |= service.age < age
            && service.age.is_some_and(|age| {
                age < lasted.unwrap_or_default() + super::log::MAX_DETECTION_DELAY
            });

        // The team's check of a proxy knows better than the statuses that its only upstream logs.
        let is_upstream = other
            .target()
            .text("unit")
            .is_some_and(|unit| Some(unit) == upstream);
        let serves = report(name).served_percent > Some(0) && !(is_upstream && fails_own_check);
        let is_free = !serves && !in_use.contains(name) && !roles::is_system_unit(name.as_str());
        if is_free && Box::pin(loses_nothing(&other)).await? {
            stack.restartable.push(name.to_string());
        }
    }

    let processes = proc::existing(&process::pids(facts).await?)?;
    stack.forwards =
        !stack.restartable.is_empty() && processes.iter().any(|own| service::forwards(&own.name));

    let failure = facts.health().await?.and_then(|health| health.failure);
    stack.has_not_reconnected =
        has_returned && (stack.fails_all_clients || failure == Some(FailureKind::SomeRequestsFail));
    Ok(Some(stack))
}

async fn graph(facts: &Facts) -> Graph {
    let mut graph = Graph::new();
    let mut members: Vec<(&ServiceName, Member)> = vec![];
    for name in facts.resources.clients.settings.services.keys() {
        let needs = graph.entry(name.clone()).or_default();
        if let Some(servers) = facts.resources.known_good.servers() {
            needs.extend((servers.local)(name.clone()).await);
        }
        if let Some(other) = facts.of_service(name)
            && let Ok(Some(container)) = other.container().await
        {
            members.extend(container.compose.clone().map(|member| (name, member)));
        }
    }

    for (name, member) in &members {
        let declared = members.iter().filter(|(_, other)| member.needs(other));
        let needs = graph.entry((*name).clone()).or_default();
        needs.extend(declared.map(|(other, _)| (*other).clone()));
    }
    graph
}

fn fails_teams_check(report: &Report) -> bool {
    (report.findings.iter()).any(|one| one.is_confirmed && one.source.is_teams())
}

/// Returns the services of this host that need the target directly, if it serves no one and all of them
/// fail. A check that has never passed may be wrong, so it does not count.
pub async fn failing_users(facts: &Facts) -> Vec<ServiceName> {
    let graph = Box::pin(graph(facts)).await;
    service_of(facts).map_or(vec![], |own| failing_users_in(&graph, &own, facts))
}

fn failing_users_in(graph: &Graph, own: &ServiceName, facts: &Facts) -> Vec<ServiceName> {
    let report = |name: &ServiceName| facts.resources.monitoring.report(name.as_str());
    let serves = report(own).fault().is_none() || report(own).served_percent > Some(0);
    if serves || roles::is_system_unit(own.as_str()) {
        return vec![];
    }

    // After a reboot, only the snapshot knows that a program has passed.
    let fails = |name: &ServiceName| {
        let (report, user) = (report(name), facts.of_service(name));
        let known = user
            .as_ref()
            .and_then(|user| user.known_good().ok().flatten());
        let has_passed = |one: &Finding| {
            let id = super::health::sensor_id(&one.subject);
            report.checks.is_some_and(|own| own.passed_at.is_some())
                || known
                    .as_ref()
                    .is_some_and(|known| known.passed_checks.contains(&id))
        };
        let mut checks = report.findings.iter().filter(|one| one.source.is_teams());
        report.fault().is_some() && checks.all(has_passed)
    };
    let users = graph.iter().filter(|(_, needs)| needs.contains(own));
    let users = Vec::from_iter(users.map(|(name, _)| name.clone()));
    if users.iter().all(fails) {
        users
    } else {
        vec![]
    }
}

/// Returns the services of this host that the target needs, the nearest first.
pub async fn dependencies(facts: &Facts) -> Vec<Facts> {
    let graph = Box::pin(graph(facts)).await;
    let needs = service_of(facts).map_or(vec![], |own| deepest_first(&graph, &own));
    let nearest_first = needs.iter().rev();
    nearest_first
        .filter_map(|name| facts.of_service(name))
        .collect()
}

/// Returns the services of this host that neither need the target nor are needed by it.
pub async fn independent(facts: &Facts) -> BTreeSet<ServiceName> {
    let graph = Box::pin(graph(facts)).await;
    let Some(own) = service_of(facts).filter(|name| graph.contains_key(name)) else {
        return BTreeSet::new();
    };

    // The map does not show who needs the system's own services, such as a container engine.
    let may_need = |user: &ServiceName, other: &ServiceName| {
        let needs = deepest_first(&graph, user);
        roles::is_system_unit(other.as_str()) || needs.contains(other) || needs.len() >= MAX_NEEDS
    };
    let is_independent =
        |other: &&ServiceName| **other != own && !may_need(&own, other) && !may_need(other, &own);
    graph.keys().filter(is_independent).cloned().collect()
}

/// Returns what a service needs, each after its own needs.
fn deepest_first(graph: &Graph, top: &ServiceName) -> Vec<ServiceName> {
    fn visit<'a>(
        graph: &'a Graph,
        name: &'a ServiceName,
        seen: &mut BTreeSet<&'a ServiceName>,
        order: &mut Vec<ServiceName>,
    ) {
        for need in graph.get(name).into_iter().flatten() {
            if seen.len() <= MAX_NEEDS && seen.insert(need) {
                visit(graph, need, seen, order);
                order.push(need.clone());
            }
        }
    }

    let mut order = vec![];
    visit(graph, top, &mut [top].into(), &mut order);
    order
}

async fn loses_nothing(facts: &Facts) -> Result<bool, ReadError> {
    let Some(service) = facts
        .service()
        .await?
        .filter(|own| own.is_running && !own.is_suspended)
    else {
        return Ok(false);
    };
    let can_restart = match (facts.unit().await?, facts.container().await?) {
        (Some(unit), _) => {
            unit.is_active && !unit.is_job && !unit.is_transient && !unit.is_crash_looping
        }
        (None, Some(own)) => own.owner.is_none() && !own.is_job && !own.is_crash_looping,
        (None, None) => service.can_restart,
    };
    if !can_restart || store::product(facts)?.is_some() || facts.known_good()?.is_none() {
        return Ok(false);
    }

    // A restart would put an unfinished edit in force, and does not undo one that has failed.
    let changes = Box::pin(snapshots::differences(facts)).await?;
    let mut untried = changes.iter().filter(|change| change.state != State::Good);
    Ok(untried.all(|change| change.part == Part::Network))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_need_follows_its_own_and_a_cycle_ends() {
        let name = |text: &str| text.parse::<ServiceName>().unwrap();
        let edges = [("web", "api auth"), ("api", "auth web"), ("auth", "keys")];
        let graph =
            Graph::from(edges.map(|(from, to)| (name(from), to.split(' ').map(name).collect())));
        assert_eq!(
            deepest_first(&graph, &name("web")),
            ["keys", "auth", "api"].map(name)
        );
    }
}
