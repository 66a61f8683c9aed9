//! `facts.dependencies`: the local services that the service relies on.

use super::unit::{self, Unit};
use super::{Facts, Read};
use hale_host::text::excerpt;
use hale_host::{Properties, ReadError, tool};
use hale_services::health::{Attempt, Probe};
use serde::Serialize;
use std::time::Duration;

const PROPERTIES: &str = "Id,ActiveState,Type,InactiveEnterTimestampMonotonic,TriggeredBy,\
    Restart,ExecMainCode,ExecMainStatus,ExecMainStartTimestampMonotonic,\
    ExecMainExitTimestampMonotonic,ActiveExitTimestampMonotonic";
/// The relations without which a unit cannot start.
const REQUIRED: [&str; 3] = ["Requires", "Requisite", "BindsTo"];
const MAX_UNITS: usize = 32;
/// A program that has run for longer before it exited may have been a server.
const MAX_JOB_MICROSECONDS: u64 = 60_000_000;
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(2);

/// What the service relies on: the services, sockets and mounts that its unit requires, wants or
/// starts after, and its `upstream_unit` and `upstream_url`. It always applies.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Dependencies {
    /// Whether none of them is down.
    pub all_up: bool,
    /// The names of those that are down.
    pub down: Vec<String>,
    /// All of them, except units that have not run since boot.
    pub items: Vec<Dependency>,
}

/// One dependency.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Dependency {
    /// The unit or URL.
    pub name: String,
    /// Whether it is active, or responds without an error.
    pub is_up: bool,
    /// Whether it has failed, and the service cannot work without it.
    pub blocks_start: bool,
}

pub(super) async fn read(facts: &Facts) -> Read<Dependencies> {
    let (units, upstream) = tokio::join!(units(facts), upstream(facts));
    let items: Vec<Dependency> = units?.into_iter().chain(upstream).collect();
    let down = items.iter().filter(|item| !item.is_up);
    let down: Vec<String> = down.map(|item| item.name.clone()).collect();
    Ok(Some(Dependencies {
        all_up: down.is_empty(),
        down,
        items,
    }))
}

async fn units(facts: &Facts) -> Result<Vec<Dependency>, ReadError> {
    let Some(own) = facts.unit().await? else {
        return Ok(vec![]);
    };
    let relations = REQUIRED.iter().chain(&["Wants", "After"]);
    let related = relations.flat_map(|relation| own.shown.list(relation));
    let mut names: Vec<&str> = related.filter(|name| is_relevant(name, own)).collect();
    names.extend(facts.target().text("upstream_unit"));
    names.sort_unstable();
    names.dedup();
    names.truncate(MAX_UNITS);

    let mut all = vec![];
    for other in tool::show(&names, PROPERTIES).await? {
        let Some(mut dependency) = of_unit(&other, own) else {
            continue;
        };
        // A service that has exited for lack of work returns with its next client.
        if other.get("ActiveState") == "inactive" {
            let sockets = unit::sockets_of(&other).await?;
            dependency.is_up = sockets.iter().any(|socket| socket.is_listening);
        }
        all.push(dependency);
    }
    Ok(all)
}

fn is_required(name: &str, own: &Unit) -> bool {
    let mut required = REQUIRED.iter().flat_map(|r| own.shown.list(r));
    required.any(|other| other == name)
}

/// Excludes targets, slices, the parts of systemd that every unit starts after, and the service's own
/// sockets.
fn is_relevant(name: &str, own: &Unit) -> bool {
    match name.rsplit('.').next() {
        _ if own.triggered_by.iter().any(|trigger| trigger == name) => false,
        Some("service") => !name.starts_with("systemd-"),
        Some("socket" | "mount") => name != "-.mount" && is_required(name, own),
        _ => false,
    }
}

fn of_unit(other: &Properties, own: &Unit) -> Option<Dependency> {
    let state = other.get("ActiveState");
    let is_up = matches!(state, "active" | "reloading");
    let blocks_start = state == "failed" && is_required(other.id(), own);
    let has_run = other.number("InactiveEnterTimestampMonotonic") > Some(0);
    let is_job = !is_required(other.id(), own) && has_done_its_work(other);
    let is_daemon = other.get("Type") != "oneshot" && !is_job;
    (blocks_start || is_daemon && (is_up || has_run)).then(|| Dependency {
        name: other.id().to_owned(),
        is_up,
        blocks_start,
    })
}

/// Returns whether a unit has exited without an error soon after its start, and without being asked
/// to. A script that prepares something at boot does so, whatever its `Type`.
fn has_done_its_work(unit: &Properties) -> bool {
    const EXITED: &str = "1";
    let at = |event: &str| {
        unit.number(&format!("{event}TimestampMonotonic"))
            .unwrap_or(0)
    };
    let exited_at = at("ExecMainExit");

    // A stop that was requested begins before the process exits.
    unit.get("ActiveState") == "inactive"
        && matches!(unit.get("Type"), "simple" | "exec")
        && unit.get("Restart") == "no"
        && unit.get("ExecMainCode") == EXITED
        && unit.get("ExecMainStatus") == "0"
        && exited_at <= at("ActiveExit")
        && exited_at.saturating_sub(at("ExecMainStart")) < MAX_JOB_MICROSECONDS
}

async fn upstream(facts: &Facts) -> Option<Dependency> {
    let url = facts.target().text("upstream_url")?;
    let attempt = Attempt {
        timeout: UPSTREAM_TIMEOUT,
        reads_body: false,
    };
    let is_up = match facts.resources.clients.http_check(facts.target(), url) {
        Some(check) => Probe::Http(Box::new(check.clone()))
            .monitor(attempt)
            .await
            .is_ok(),
        None => Probe::of_url(url)?.run(attempt).await.is_ok(),
    };
    Some(Dependency {
        name: excerpt(url),
        is_up,
        blocks_start: !is_up,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_has_finished_is_no_dependency_but_a_stopped_server_is() {
        for (exited_s, deactivated_s, counts) in [(9, 9, false), (9, 8, true), (900, 900, true)] {
            let shown = format!(
                "Id=a.service\nActiveState=inactive\nType=exec\nRestart=no\nExecMainCode=1\n\
                 ExecMainStatus=0\nInactiveEnterTimestampMonotonic={exited_s}000000\n\
                 ExecMainExitTimestampMonotonic={exited_s}000000\n\
                 ActiveExitTimestampMonotonic={deactivated_s}000000\n"
            );
            let found = of_unit(&Properties::parse(&shown), &Unit::default());
            assert_eq!(found.is_some(), counts, "{exited_s} {deactivated_s}");
        }
    }

    #[test]
    fn a_daemon_that_has_run_counts_and_a_job_only_if_it_blocks_the_start() {
        let own = Unit {
            shown: Properties::parse("Requires=migrate.service -.mount system.slice\n"),
            ..Unit::default()
        };
        let of = |name: &str, state: &str, kind: &str, ended: u8| {
            let shown = format!(
                "Id={name}.service\nActiveState={state}\nType={kind}\n\
                 InactiveEnterTimestampMonotonic={ended}\n"
            );
            of_unit(&Properties::parse(&shown), &own).map(|d| (d.is_up, d.blocks_start))
        };
        assert_eq!(of("redis", "active", "notify", 0), Some((true, false)));
        assert_eq!(of("redis", "failed", "notify", 7), Some((false, false)));
        assert_eq!(of("redis", "inactive", "notify", 0), None);
        assert_eq!(of("migrate", "inactive", "oneshot", 7), None);
        assert_eq!(of("migrate", "failed", "oneshot", 7), Some((false, true)));
        for name in ["-.mount", "system.slice", "systemd-journald.socket"] {
            assert!(!is_relevant(name, &own), "{name}");
        }
    }
}
