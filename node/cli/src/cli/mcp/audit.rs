//! The tool that searches the audit log.

use super::tools::{Data, Limit, path, since};
use crate::cli::Client;
use hale_api::explain::entry_summary;
use hale_api::{EntryPage, EntryView};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

/// The number of entries that one call searches for a text. It is the API's largest page.
const MAX_SEARCHED: usize = 1000;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SearchArgs {
    /// Text that an entry must contain, in any case. One call searches 1,000 entries.
    query: Option<String>,
    /// Only this type of entry, such as `record` for outcomes, `approval`, `freeze` or `user`.
    kind: Option<String>,
    /// Only this incident.
    incident: Option<String>,
    /// Only this host.
    host: Option<String>,
    /// An RFC 3339 time, a date, or a duration ago such as `2h`.
    since: Option<String>,
    /// Only entries below this index. Pass a reply's `next_before` to continue.
    before: Option<u64>,
    #[serde(default)]
    limit: Limit,
}

pub(super) async fn search(client: Client, args: SearchArgs) -> Data {
    let (limit, text) = (
        args.limit.get()?,
        args.query.unwrap_or_default().to_lowercase(),
    );
    let size = if text.is_empty() { limit } else { MAX_SEARCHED };
    let query = [
        ("kind", args.kind),
        ("incident", args.incident),
        ("host", args.host),
        ("since", since(args.since)?),
        ("before", args.before.map(|index| index.to_string())),
        ("limit", Some(size.to_string())),
    ];
    let page: EntryPage = client.get(&path("/v1/audit/entries", &query)).await?;
    let is_match = |e: &&EntryView| e.body.to_string().to_lowercase().contains(&text);
    let found = Vec::from_iter(page.entries.iter().rev().filter(is_match).take(limit));
    let last_searched = found.get(limit - 1).copied().or(page.entries.first());
    let rows = found.iter().map(|entry| {
        json!({
            "index": entry.index,
            "kind": entry.kind,
            "summary": entry_summary(&entry.body, |at| at.to_string()).join(", "),
            "decision": entry.body["decision"],
            "outcome": entry.body["outcome"],
        })
    });
    let next = last_searched
        .map(|entry| entry.index)
        .filter(|index| *index > 0);
    Ok(json!({"entries": Vec::from_iter(rows), "next_before": next}))
}
