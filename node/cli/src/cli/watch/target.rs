//! Finds the service that a new check belongs to.

use super::WatchArgs;
use crate::cli::CliError;
use hale_config::Config;
use hale_host::address::is_this_host;
use hale_host::manager::Managed;
use hale_model::ServiceName;
use hale_services::health::Probe;

/// The name of a check, and its service.
pub(super) struct Target {
    pub(super) name: ServiceName,
    pub(super) service: Option<ServiceName>,
}

pub(super) async fn find(args: &WatchArgs, config: &Config) -> Result<Target, CliError> {
    let known = config.local_services();
    let service = match args.service.as_ref().or(args.name.as_ref()) {
        Some(named) if known.contains(named) => Some(named.clone()),
        _ if args.service.is_some() => None,
        _ => Box::pin(behind_address(args, config)).await,
    };

    // A job that cron starts is no service. Any other unknown name is probably mistyped.
    let is_job = args.every.is_some() && args.service.is_none();
    let name = args.name.clone().or(service.clone());
    if let Some(name) = name.filter(|_| service.is_some() || is_job) {
        return Ok(Target { name, service });
    }
    let what = match args.service.as_ref().or(args.name.as_ref()) {
        Some(name) => format!("this host has no service {name}"),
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

/// Returns the one service that listens at the first URL of a check.
async fn behind_address(args: &WatchArgs, config: &Config) -> Option<ServiceName> {
    let mut urls = args.url.iter().chain(&args.program);
    let (host, port) = urls.find_map(|url| Probe::of_url(url)?.endpoint())?;
    is_this_host(&host).await.then_some(())?;

    let mut owners = vec![];
    for (service, settings) in &config.executor.services {
        let mut target = hale_host::Target::default();
        target.settings.extend(settings.clone());
        let listeners = match Managed::of(&target) {
            Some(managed) => Box::pin(managed.listeners()).await.unwrap_or_default(),
            None => continue,
        };
        let is_reached = |address: &std::net::SocketAddr| {
            let is_other = host
                .parse()
                .is_ok_and(|ip: std::net::IpAddr| ip != address.ip());
            address.port() == port && (address.ip().is_unspecified() || !is_other)
        };
        if listeners.tcp.keys().any(is_reached) {
            owners.push(service.clone());
        }
    }
    owners.pop().filter(|_| owners.is_empty())
}
