//! The tools that find, preview and propose playbooks. None of them uses the route that starts a run.

use super::tools::{Data, Limit, invalid, pick};
use crate::cli::client::part;
use crate::cli::{CliError, Client, incidents, operator};
use hale_api::{PlaybookRow, ProposeRequest, RunView};
use hale_model::{HostName, IncidentId, PlaybookName, ServiceName};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;

const MAX_QUERY_BYTES: usize = 1000;
const ROW_FIELDS: &str = "name summary description services impact proof experimental";

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchArgs {
    /// Keywords such as `postgres connections`, or a playbook's name.
    query: String,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn search(client: Client, args: SearchArgs) -> Data {
    if args.query.len() > MAX_QUERY_BYTES {
        return Err(invalid(format!("`query` exceeds {MAX_QUERY_BYTES} bytes")));
    }
    let (limit, query) = (args.limit.get()?, args.query.trim().to_lowercase());
    let mut rows: Vec<PlaybookRow> = client.list("/v1/playbooks", "playbooks").await?;
    if rows.iter().any(|row| row.name.as_str() == query) {
        let view: Value = client
            .get(&format!("/v1/playbooks/{}", part(&query)))
            .await?;
        let mut found = pick(&view, ROW_FIELDS);
        found["parameters"] = view["definition"]["parameters"].clone();
        return Ok(json!({"matches": 1, "playbooks": [found]}));
    }
    rows.retain(|row| query.is_empty() || relevance(row, &query) > 0);
    rows.sort_by_cached_key(|row| (Reverse(relevance(row, &query)), row.experimental));
    let best = rows
        .iter()
        .take(limit)
        .map(|row| pick(&json!(row), ROW_FIELDS));
    Ok(json!({"matches": rows.len(), "playbooks": Vec::from_iter(best)}))
}

/// Counts the query's words in a playbook's name, and again in all of its text.
fn relevance(row: &PlaybookRow, query: &str) -> usize {
    let (name, summary) = (
        row.name.as_str(),
        row.summary.as_deref().unwrap_or_default(),
    );
    let text = [name, summary, &row.description, &row.services.join(" ")].join(" ");
    let words = query
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty());
    let count = |text: &str| words.clone().filter(|word| text.contains(word)).count();
    count(name) + count(&text.to_lowercase())
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct RunArgs {
    /// The playbook's name.
    playbook: PlaybookName,
    /// The open incident that the run should fix. It determines the host and the service.
    incident: Option<IncidentId>,
    /// The host, if there is no incident. Default: that of the node.
    host: Option<HostName>,
    /// The service, if there is no incident.
    service: Option<ServiceName>,
    /// The parameters that differ from the playbook's defaults.
    #[serde(default)]
    params: BTreeMap<String, Value>,
    /// Why the run should help, in at most 2,000 bytes. The approver of a proposal reads it.
    #[serde(default)]
    reason: String,
}

pub(super) async fn preview(client: Client, args: RunArgs) -> Data {
    Ok(outline(&submit(&client, args, true).await?))
}

pub(super) async fn propose(client: Client, args: RunArgs) -> Data {
    let view = submit(&client, args, false).await?;
    let mut data = outline(&view);
    data["state"] = "waiting for approval; the playbook has not run".into();
    data["approval"] = json!(view.approval);
    data["incident"] = json!(view.plan.incident);
    data["next"] = view.next.into();
    Ok(data)
}

async fn submit(client: &Client, args: RunArgs, dry_run: bool) -> Result<RunView, CliError> {
    let host = match (args.host, &args.incident) {
        (None, Some(id)) => Some(incidents::fetch(id.as_str(), client).await?.incident.host),
        (host, _) => host,
    };
    let request = ProposeRequest {
        host,
        service: args.service,
        incident: args.incident,
        params: args.params,
        dry_run,
        reason: Vec::from_iter(args.reason.split_whitespace()).join(" "),
        by: operator(None),
    };
    let path = format!("/v1/playbooks/{}/propose", part(args.playbook.as_str()));
    client.post(&path, &request).await
}

fn outline(view: &RunView) -> Value {
    let mut data = pick(&json!(view.plan), "playbook host service params");
    data["steps"] = json!(view.steps);
    data["warnings"] = json!(view.warnings);
    data
}
