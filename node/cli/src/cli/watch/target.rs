//! Finds the service that a new check belongs to.

use super::WatchArgs;
use super::local::LocalNode;
use crate::cli::CliError;
use hale_host::address::is_this_host;
use hale_model::ServiceName;
use hale_model::map::HostMap;
use hale_pipeline::map::Probed;

/// The name of a check, and its service.
pub(super) struct Target {
    pub(super) name: ServiceName,
    pub(super) service: Option<ServiceName>,
}

pub(super) async fn find(args: &WatchArgs, node: &LocalNode) -> Result<Target, CliError> {
    let known = node.discover()?.local_services();
    let service = match args.service.as_ref().or(args.name.as_ref()) {
        Some(named) if known.contains(named) => Some(named.clone()),
        _ if args.service.is_some() => None,
        _ => Box::pin(behind_address(args, node)).await,
    };

    // A job that cron starts is no service. Any other unknown name is probably mistyped.
    let is_job = args.every.is_some() && args.service.is_none();
    let name = args.name.clone().or(service.clone());
    if let Some(name) = name.filter(|_| service.is_some() || is_job) {
        return Ok(Target { name, service });
    }
    let what = match args.service.as_ref().or(args.name.as_ref()) {
        Some(name) => format!("this host has no service {name}"),
        None if node.client().is_none() => "only a running node can find a URL's service".into(),
        None => "cannot tell which service of this host the check is about".to_owned(),
    };
    let names = Vec::from_iter(known.iter().map(ServiceName::as_str)).join(", ");
    Err(CliError::usage(
        what,
        match known.is_empty() {
            true => "start the service; `sudo hale discover` shows what Hale finds".to_owned(),
            false => format!("name one of these: {names}"),
        },
    ))
}

/// Returns the service that answers the first URL of a check, by the running node's map. For a site
/// that is its proxy, whose failing check leads to the application behind it.
async fn behind_address(args: &WatchArgs, node: &LocalNode) -> Option<ServiceName> {
    let urls = args.url.iter().chain(&args.program);
    let mut urls = urls.filter(|word| word.contains("://"));
    let probed = urls.find_map(|url| Probed::parse(url))?;

    let map: HostMap = node.client()?.get("/v1/map/local").await.ok()?;
    let is_named = is_this_host(probed.host().trim_matches(['[', ']'])).await;
    Some(probed.behind(&map, is_named)?.front.service)
}
