//! `hale why ALERT`: one cause, with the timeline of all its hosts.

use super::{Format, Page};
use crate::cli::client::part;
use crate::cli::out::{Out, Style};
use crate::cli::{CliError, Client};
use hale_api::explain::Postmortem;
use hale_api::{AlertView, Why};
use hale_model::Analysis;
use hale_model::human::utc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// The number of incidents whose hosts are asked for their steps, the cause's first.
const MAX_EXPLAINED: usize = 64;
const MAX_CONCURRENT_REQUESTS: usize = 8;
/// The time for all of those requests.
const FETCH_TIMEOUT: Duration = Duration::from_secs(20);
/// The number of incidents that are listed without `--verbose`.
const MAX_LISTED: usize = 10;

pub(super) async fn run(
    id: &str,
    format: Format,
    client: &Client,
    out: &Out,
) -> Result<(), CliError> {
    let (alert, account) = fetch(id, client).await?;
    let mut value = serde_json::json!(account);
    value["alert"] = serde_json::json!(alert);
    out.value(&value)?;
    match format {
        Format::Markdown => out.line(account.markdown()),
        Format::Text => render(&alert, account, out).print(),
    }
}

/// Returns an alert and its account.
pub(in crate::cli) async fn fetch(
    id: &str,
    client: &Client,
) -> Result<(AlertView, Postmortem), CliError> {
    let alert: AlertView = client.get(&format!("/v1/alerts/{}", part(id))).await?;
    let account = Postmortem::of_alert(&alert, &explanations(&alert, client).await);
    Ok((alert, account))
}

/// Returns the explanations that arrive in time. The account says how many are missing.
async fn explanations(alert: &AlertView, client: &Client) -> Vec<Why> {
    let ids = alert.members.iter().filter_map(|m| m.incident.clone());
    let (deadline, mut whys) = (Instant::now() + FETCH_TIMEOUT, vec![]);
    let mut requests: JoinSet<Option<Why>> = JoinSet::new();
    for id in ids.take(MAX_EXPLAINED) {
        if requests.len() == MAX_CONCURRENT_REQUESTS {
            whys.extend(requests.join_next().await.and_then(Result::ok).flatten());
        }
        let client = client.clone();
        requests.spawn(async move {
            timeout_at(deadline, super::fetch(id.as_str(), &client))
                .await
                .ok()?
                .ok()
        });
    }
    whys.extend(requests.join_all().await.into_iter().flatten());
    whys
}

fn render<'a>(alert: &AlertView, account: Postmortem, out: &'a Out) -> Page<'a> {
    let (mut page, caveat) = (Page::new(out), account.caveat());
    page.briefing(&account.briefing);
    page.blank();
    let (urgency, severity) = (alert.urgency.as_str(), alert.severity.as_str());
    let state = account.ended_at.map_or("Still open", |_| "Resolved");
    page.verbatim(
        "",
        Style::Dim,
        &format!("Urgency {urgency}, severity {severity}. {state}."),
    );
    let analysis = Analysis {
        changes: account.changes,
        ..Analysis::default()
    };
    page.diffs(&analysis, &account.briefing);
    page.heading("Timeline (UTC)");
    for moment in &account.timeline {
        let at = format!("  {} ", utc(moment.at).trim_end_matches("UTC"));
        page.verbatim(
            &out.paint(Style::Dim, &at),
            Style::Plain,
            &format!("{}: {}", moment.place(), moment.text),
        );
    }
    if let Some(caveat) = caveat {
        page.verbatim("  ", Style::Dim, &caveat);
    }
    page.heading("Incidents");
    let members = alert.members.iter();
    let lines = members.filter_map(|m| Some(format!("{}  {}", m.incident.as_ref()?, m.title)));
    page.list(&Vec::from_iter(lines), MAX_LISTED);
    page
}
