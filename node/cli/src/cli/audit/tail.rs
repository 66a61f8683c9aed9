//! `hale audit tail`: shows the latest entries and follows incident events.

use crate::cli::client::{Lines, part};
use crate::cli::out::{Out, Style, ago};
use crate::cli::{Client, Exit};
use clap::Args;
use hale_api::EntryView;
use hale_api::explain::entry_summary;
use hale_model::{StepStatus, TimelineEvent};
use hale_support::text::clean;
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

pub(super) async fn run(args: &TailArgs, client: &Client, out: &Out) -> Exit {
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
    let path = format!("/v1/audit/entries?limit={}{incident}", args.lines);
    let entries: Vec<EntryView> = client.list(&path, "entries").await?;
    for entry in &entries {
        out.item(entry)?;
        let hash = out.paint(Style::Dim, &entry.hash.short());
        let prefix = format!("{:>6}  {hash}  {:<11}  ", entry.index, entry.kind.as_str());
        let gist = out.readable(&clean(&entry_summary(&entry.body, ago).join("  ")));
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
            if !out.verbose && event.step_status() == Some(StepStatus::Skipped) {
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
