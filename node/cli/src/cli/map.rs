//! `hale map`: the services of the cluster and their dependencies.

use super::out::{Out, Style, many};
use super::{Client, Exit};
use clap::Args;
use hale_model::HostName;
use hale_model::map::{Group, ServiceHealth, ServiceMap};
use hale_support::text::one_line;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale map
  hale map --host web-1
  hale map --json | jq '.services[] | select(.health == \"failing\")'

Hale learns the map from connections, proxy configurations, traces and `depends_on`. Hosts on which
a service has the same health and dependencies share a line; --json lists each.")]
pub(crate) struct MapArgs {
    /// Show only this host's services and what they use
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
}

pub(super) async fn run(args: MapArgs, client: &Client, out: &Out) -> Exit {
    let mut map: ServiceMap = client.get("/v1/map").await?;
    if let Some(host) = &args.host {
        restrict(&mut map, host);
    }
    out.value(&map)?;
    if !map.silent.is_empty() {
        let hosts = many(map.silent.len() as u64, "host", "hosts");
        out.warn(&format!(
            "{hosts} did not respond, so dependencies may be missing; see `hale members`"
        ));
    }
    if map.services.is_empty() {
        out.line("No service is watched. `hale discover` shows what Hale finds on a host.")?;
    }
    let groups = map.fold();
    let mut services = Vec::from_iter(groups.iter().filter(|group| group.health.is_some()));
    services.sort_by_key(|group| (group.depth == 0 && group.uses.is_empty(), group.depth));
    for group in services {
        out.wrapped("", &describe(group, out))?;
        for (to, sources) in &group.uses {
            let sources = Vec::from_iter(sources.iter().map(|source| source.label())).join(", ");
            out.wrapped(
                "  -> ",
                &format!("{} (from {sources})", describe(&groups[*to], out)),
            )?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Keeps a host's services and those that they use.
pub(super) fn restrict(map: &mut ServiceMap, host: &HostName) {
    for service in map
        .services
        .iter_mut()
        .filter(|service| service.host != *host)
    {
        service.dependencies.clear();
    }
    let dependencies = map
        .services
        .iter()
        .flat_map(|service| &service.dependencies);
    let used = Vec::from_iter(dependencies.filter_map(|d| d.target.service().cloned()));
    map.services
        .retain(|service| service.host == *host || used.contains(&service.reference()));
}

fn describe(group: &Group, out: &Out) -> String {
    let label = one_line(&group.label());
    let (health, style) = match group.health {
        None | Some(ServiceHealth::Healthy) => return label,
        Some(health @ ServiceHealth::Failing) => (health, Style::Bad),
        Some(health) => (health, Style::Warn),
    };
    format!("{label}: {}", out.paint(style, health.label()))
}
