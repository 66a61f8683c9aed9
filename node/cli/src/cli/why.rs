//! `hale why`: explains an incident. The briefing comes first, and the sections below it give
//! the details. No line is wider than 100 columns.

mod alert;
mod briefing;
mod policy;
mod sections;
#[cfg(test)]
mod tests;

use super::client::part;
use super::out::Out;
use super::{CliError, Client, Exit};
use clap::{Args, ValueEnum};
use hale_api::Why;
use hale_api::explain::{self, Postmortem};
use std::process::ExitCode;

pub(super) use alert::fetch as fetch_alert;
pub(super) use sections::{Page, evidence_lines};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale why inc_20260212_112600_a8f3b2c1
  hale why inc_20260212_112600_a8f3b2c1 --verbose
  hale why alr_5b1e9d20f3                      an alert, with one timeline over all its hosts
  hale why alr_5b1e9d20f3 --format markdown    to paste into a postmortem

The first lines say what is broken, why, what changed, what Hale did and what to do. The diffs,
further evidence and the timeline follow.

--verbose goes through the 7 steps of the decision policy. It also adds the series, the facts that
probes read, the candidate playbooks with their scores, the gates and all steps of a run. A gate is
a condition for running a playbook without approval.")]
pub(crate) struct WhyArgs {
    /// Incident ID from `hale incidents`, or alert ID from `hale alerts`
    #[arg(value_name = "ID")]
    id: String,
    /// Output format, unless --json is set
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    Text,
    Markdown,
}

pub(super) async fn run(args: WhyArgs, client: &Client, out: &Out) -> Exit {
    if args.id.starts_with("alr_") {
        alert::run(&args.id, args.format, client, out).await?;
        return Ok(ExitCode::SUCCESS);
    }
    let why = fetch(&args.id, client).await?;
    out.value(&why)?;
    match args.format {
        Format::Text => print(&why, client, out).await?,
        Format::Markdown => {
            let view = super::incidents::fetch(&args.id, client).await?;
            let briefing = explain::briefing(&view, &why.story);
            out.line(Postmortem::of_incident(&why, briefing).markdown())?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn fetch(id: &str, client: &Client) -> Result<Why, CliError> {
    client.get(&format!("/v1/incidents/{}/why", part(id))).await
}

/// Prints the explanation, unless the output is JSON.
pub(super) async fn print(why: &Why, client: &Client, out: &Out) -> Result<(), CliError> {
    if out.json {
        return Ok(());
    }
    let view = super::incidents::fetch(why.incident.id.as_str(), client).await?;
    if view.recorded.is_some() {
        return super::incidents::print(&view, out);
    }
    sections::render(why, &view, out).print()
}
