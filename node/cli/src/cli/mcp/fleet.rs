//! The tools that describe hosts and services.

use super::tools::{Data, Limit, path, pick, since};
use crate::cli::Client;
use crate::cli::client::part;
use hale_api::SeriesView;
use hale_model::map::{ServiceHealth, ServiceMap};
use hale_model::{HostName, Reading, ServiceName};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct StatusArgs {}

pub(super) async fn status(client: Client, _: StatusArgs) -> Data {
    let node = json!(client.local_status().await?);
    let cluster: Value = client.get("/v1/cluster").await?;
    let hosts: Vec<Value> = client.list("/v1/hosts?consistency=stale", "hosts").await?;
    let pending: Vec<Value> = client
        .list("/v1/approvals?consistency=stale", "approvals")
        .await?;
    let request = |a| {
        pick(
            a,
            "id incident host service playbook requested_by expires_at",
        )
    };
    Ok(json!({
        "node": pick(&node, "host version environment mode ready problems freeze maintenance"),
        "cluster": cluster,
        "hosts": Vec::from_iter(hosts.iter().map(|host| pick(host, "host state"))),
        "pending_approvals": Vec::from_iter(pending.iter().map(request)),
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ChangesArgs {
    /// Only this host.
    host: Option<String>,
    /// Only this service.
    service: Option<String>,
    /// An RFC 3339 time, a date, or a duration ago such as `2h`.
    since: Option<String>,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn changes(client: Client, args: ChangesArgs) -> Data {
    let query = [
        ("host", args.host),
        ("service", args.service),
        ("since", since(args.since)?),
        ("limit", Some(args.limit.get()?.to_string())),
    ];
    let list = client.get(&path("/v1/changes", &query)).await?;
    Ok(pick(&list, "changes truncated silent unsupported"))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct MapArgs {
    /// Only this host's services and what they use.
    host: Option<HostName>,
}

pub(super) async fn map(client: Client, args: MapArgs) -> Data {
    let mut map: ServiceMap = client.get("/v1/map").await?;
    if let Some(host) = &args.host {
        crate::cli::map::restrict(&mut map, host);
    }
    // A reply that is too long loses the end of its lists.
    map.services
        .sort_by_key(|s| s.health != ServiceHealth::Failing);
    Ok(json!(map))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SeriesArgs {
    /// The host. Default: that of the node.
    host: Option<HostName>,
    /// A series' name, a part of it, or a glob with `*`. Default: all series.
    series: Option<String>,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn series(client: Client, args: SeriesArgs) -> Data {
    let limit = args.limit.get()?;
    let host = part(&client.host(args.host.map(String::from)).await?);
    let query = [
        ("series", args.series.clone()),
        ("limit", Some("10000".into())),
    ];
    let route = path(&format!("/v1/hosts/{host}/baselines"), &query);
    let mut readings: Vec<Reading> = client.list(&route, "baselines").await?;
    let exact = readings
        .iter()
        .find(|r| Some(r.series.to_string()) == args.series);
    if let Some(only) = exact.or(readings.first().filter(|_| readings.len() == 1)) {
        let name = part(&only.series.to_string());
        let mut view: SeriesView = client
            .get(&format!("/v1/hosts/{host}/series/{name}"))
            .await?;
        view.points.reverse();
        return Ok(json!(view));
    }
    readings.sort_by(|a, b| b.sigma.abs().total_cmp(&a.sigma.abs()));
    let row = |r: &Reading| {
        json!({
            "series": r.series.to_string(), "service": r.service, "value": r.value,
            "mean": r.baseline.mean, "sigma": r.sigma,
        })
    };
    let rows = Vec::from_iter(readings.iter().take(limit).map(row));
    Ok(json!({"matches": readings.len(), "series": rows}))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct FactsArgs {
    /// The host. Default: that of the node.
    host: Option<HostName>,
    /// The service. Default: only the host.
    service: Option<ServiceName>,
}

pub(super) async fn facts(client: Client, args: FactsArgs) -> Data {
    let host = part(&client.host(args.host.map(String::from)).await?);
    client
        .get(&path(
            &format!("/v1/hosts/{host}/facts"),
            &[("service", args.service.map(String::from))],
        ))
        .await
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LogsArgs {
    /// The host. Default: that of the node.
    host: Option<HostName>,
    /// The service.
    service: ServiceName,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn logs(client: Client, args: LogsArgs) -> Data {
    let (limit, host) = (
        args.limit.get()?,
        part(&client.host(args.host.map(String::from)).await?),
    );
    let mut log: hale_api::ServiceLog = client
        .get(&format!(
            "/v1/hosts/{host}/logs/{}",
            part(args.service.as_str())
        ))
        .await?;
    log.lines.truncate(limit);
    Ok(json!(log))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RisksArgs {
    /// Only this host.
    host: Option<HostName>,
    /// Only this service.
    service: Option<ServiceName>,
}

pub(super) async fn risks(client: Client, args: RisksArgs) -> Data {
    client
        .get(&hale_api::RiskList::path(
            args.host.as_ref(),
            args.service.as_ref(),
        ))
        .await
}
