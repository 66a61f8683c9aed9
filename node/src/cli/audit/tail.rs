//! `hale audit tail`: shows the latest entries and follows incident events.

use crate::cli::client::{Lines, part};
use crate::cli::out::{Out, Style, ago, many};
use crate::cli::{CliError, Client};
use crate::support::display::step_status;
use crate::support::text::clean;
use clap::Args;
use hale_api::EntryView;
use hale_model::ledger::Window;
use hale_model::notify::NotificationEntry;
use hale_model::{StepStatus, TimelineEvent};
use serde::Deserialize;
use serde_json::Value;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale audit tail
  hale audit tail -n 50 --incident inc_20260212_112600_a8f3b2c1
  hale audit tail -f --json | jq -r .text")]
pub(crate) struct TailArgs {
    /// Number of entries to show
    #[arg(short = 'n', long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    lines: u16,
    /// Keep running and print incident events as they occur
    #[arg(short, long)]
    follow: bool,
    /// Show only this incident
    #[arg(long, value_name = "ID")]
    incident: Option<String>,
}

#[derive(Deserialize)]
struct Page {
    entries: Vec<EntryView>,
}

pub(super) async fn run(args: &TailArgs, client: &Client, out: &Out) -> Result<ExitCode, CliError> {
    // Subscribe first, so that no event is lost between the listing and the stream.
    let follow = if args.follow {
        Some(client.stream("/v1/events?follow=true").await?)
    } else {
        None
    };
    let incident = args
        .incident
        .as_deref()
        .map(|i| format!("&incident={}", part(i)))
        .unwrap_or_default();
    let page: Page = client
        .get(&format!("/v1/audit/entries?limit={}{incident}", args.lines))
        .await?;
    for entry in &page.entries {
        out.item(entry)?;
        let hash = out.paint(Style::Dim, &entry.hash.short());
        let prefix = format!("{:>6}  {hash}  {:<11}  ", entry.index, entry.kind.as_str());
        let gist = out.readable(&gist(&entry.body));
        match out.verbose {
            true => out.line(format!("{prefix}{gist}"))?,
            false => out.wrapped(&prefix, &gist)?,
        }
    }
    let Some(mut stream) = follow else {
        return Ok(ExitCode::SUCCESS);
    };
    let mut lines = Lines::default();
    while let Some(piece) = stream.next().await? {
        for line in lines.feed(&piece) {
            let Ok(event) = serde_json::from_slice::<TimelineEvent>(&line) else {
                continue;
            };
            let of_other = |id: &str| event.incident.as_ref().is_none_or(|i| i.as_str() != id);
            if args.incident.as_deref().is_some_and(of_other) {
                continue;
            }
            out.item(&event)?;
            if !out.verbose && step_status(&event) == Some(StepStatus::Skipped) {
                continue;
            }
            let text = event.text.lines().next().unwrap_or_default();
            let incident = event.incident.as_ref().map_or("-", |i| i.as_str());
            let stage = out.paint(Style::Bold, &format!("{:<10}", event.stage.as_str()));
            let when = out.paint(Style::Dim, &format!("{}  {incident}", event.at));
            out.line(format!("{when}  {stage}"))?;
            out.wrapped("  ", &clean(&out.readable(text)))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Summarizes an entry's body in one line.
fn gist(body: &Value) -> String {
    let mut body = body.clone();
    let actor = body
        .as_object_mut()
        .and_then(|fields| fields.remove("actor"));
    let gist = describe(&body);
    match actor
        .as_ref()
        .and_then(|actor| actor["claimed_name"].as_str())
    {
        Some(claimed) => format!("{gist}  claimed name: {}", clean(claimed)),
        None => gist,
    }
}

fn describe(body: &Value) -> String {
    if let Ok(window) = Window::deserialize(body) {
        return clean(&window_gist(&window));
    }
    if let Ok(entry) = NotificationEntry::deserialize(body) {
        let (action, when) = (body["action"].as_str().unwrap_or_default(), ago(entry.at));
        let NotificationEntry {
            id,
            title,
            by,
            reason,
            ..
        } = entry;
        return clean(&format!(
            "{action} {id}  {title}  by {by}  {reason}  {when}"
        ));
    }
    let text = |pointer: &str| body.pointer(pointer).and_then(Value::as_str).map(clean);
    let when = text("/timestamp_end")
        .or_else(|| text("/closed/at"))
        .or_else(|| text("/at"))
        .and_then(|t| t.parse().ok())
        .map(ago);
    // These records name the top-ranked playbook even if it is a poor match.
    let status = text("/outcome/status");
    let is_chosen = !matches!(status.as_deref(), Some("escalated" | "self_resolved"));
    let parts = [
        status,
        text("/event").map(|event| event.replace('_', " ")),
        body["approve"]
            .as_bool()
            .map(|approve| if approve { "approved" } else { "denied" }.into()),
        ["/user/name", "/policy/name", "/name", "/request"]
            .into_iter()
            .find_map(text),
        text("/user/role").or_else(|| text("/role")),
        body["frozen"]
            .as_bool()
            .map(|frozen| if frozen { "frozen" } else { "thawed" }.into()),
        text("/decision/playbook_selected")
            .filter(|_| is_chosen)
            .or_else(|| text("/playbook")),
        text("/incident_id").or_else(|| text("/incident")),
        text("/incident_context/host").or_else(|| text("/host")),
        body["voters"].as_array().map(|voters| {
            let hosts: Vec<_> = voters.iter().filter_map(|v| v["host"].as_str()).collect();
            clean(&hosts.join(", "))
        }),
        body["playbooks"].as_array().map(|all| {
            format!(
                "version {}, {}",
                body["version"].as_u64().unwrap_or(0),
                many(all.len() as u64, "playbook", "playbooks")
            )
        }),
        text("/from")
            .zip(text("/to"))
            .map(|(from, to)| format!("{from} → {to}")),
        text("/service")
            .zip(text("/environment"))
            .map(|(on, within)| format!("on {on} in {within}")),
        text("/by")
            .or_else(|| text("/closed/by"))
            .map(|by| format!("by {by}")),
        text("/reason")
            .or_else(|| text("/closed/cause"))
            .or_else(|| text("/title")),
        when,
    ];
    parts
        .into_iter()
        .flatten()
        .filter(|p| !p.is_empty())
        .collect::<Vec<_>>()
        .join("  ")
}

fn window_gist(window: &Window) -> String {
    let (id, scope) = (&window.id, window.scope());
    match &window.ended {
        Some(end) => format!("ended {id}  {scope}  by {}  {}", end.by, ago(end.at)),
        None => format!(
            "started {id}  {scope}  until {}  by {}  {}  {}",
            window.until,
            window.by,
            window.reason,
            ago(window.started_at)
        ),
    }
}
