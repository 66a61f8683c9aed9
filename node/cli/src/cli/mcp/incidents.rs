//! The tools that list and explain alerts and incidents.

use super::tools::{Data, Limit, invalid, path, pick, since};
use crate::cli::{Client, incidents, why};
use hale_api::explain::{self, Postmortem};
use hale_api::{IncidentRow, Incidents};
use hale_model::Route;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AlertsArgs {
    /// `open` (the default), `resolved` or `all`.
    state: Option<String>,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn alerts(client: Client, args: AlertsArgs) -> Data {
    let route = path("/v1/alerts", &[("state", args.state)]);
    let mut all: Vec<Value> = client.list(&route, "alerts").await?;
    all.sort_by(|a, b| b["opened_at"].as_str().cmp(&a["opened_at"].as_str()));
    let fields =
        "id title urgency service hosts incidents opened_at resolved_at acknowledged briefing";
    let rows = all.iter().take(args.limit.get()?).map(|a| pick(a, fields));
    Ok(json!({"matches": all.len(), "alerts": Vec::from_iter(rows)}))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ListArgs {
    /// `open` (the default), `resolved` or `all`.
    state: Option<String>,
    /// Only this host.
    host: Option<String>,
    /// Only this service.
    service: Option<String>,
    /// An RFC 3339 time, a date, or a duration ago such as `2h`.
    since: Option<String>,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn list(client: Client, args: ListArgs) -> Data {
    let query = [
        ("state", args.state),
        ("host", args.host),
        ("service", args.service),
        ("since", since(args.since)?),
        ("limit", Some(args.limit.get()?.to_string())),
    ];
    let list: Incidents = client.get(&path("/v1/incidents", &query)).await?;
    let rows = Vec::from_iter(list.incidents.into_iter().map(without_poor_match));
    Ok(json!({"incidents": rows, "silent": list.silent}))
}

/// An escalated incident names its top-ranked playbook, which an assistant would take for advice.
fn without_poor_match(mut row: IncidentRow) -> IncidentRow {
    if row.route == Some(Route::Escalate) {
        (row.playbook, row.confidence) = (None, None);
    }
    row
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct WhyArgs {
    /// The ID of an alert (`alr_…`) or an incident (`inc_…`).
    id: String,
}

pub(super) async fn why(client: Client, WhyArgs { id }: WhyArgs) -> Data {
    if id.starts_with("alr_") {
        let (alert, account) = why::fetch_alert(&id, &client).await?;
        let mut data = json!(account);
        data["incidents"] = json!(alert.members);
        return Ok(data);
    }
    if !id.starts_with("inc_") {
        return Err(invalid("`id` must start with `alr_` or `inc_`"));
    }
    let why = why::fetch(&id, &client).await?;
    let view = incidents::fetch(&id, &client).await?;
    let mut data = json!(Postmortem::of_incident(
        &why,
        explain::briefing(&view, &why.story)
    ));
    data["incident"] = json!(without_poor_match(why.incident));
    data["evidence"] = match &view.recorded {
        Some(recorded) => json!(recorded.evidence),
        None => pick(
            &json!(view.incident),
            "events anomalies top_consumers holders",
        ),
    };
    data["outcome"] = json!(why.outcome);
    Ok(data)
}
