//! `hale why`: explains an incident. The briefing comes first, and the sections below it give
//! the details. No line is wider than 100 columns.

mod briefing;
mod sections;
#[cfg(test)]
mod tests;

use super::client::part;
use super::out::Out;
use super::{CliError, Client, Exit};
use clap::Args;
use hale_api::Why;
use std::process::ExitCode;

pub(super) use sections::{Page, evidence_lines};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale why inc_20260212_112600_a8f3b2c1
  hale why inc_20260212_112600_a8f3b2c1 --verbose

The first lines say what is broken, why, what changed, what Hale did and what to do. The diffs,
further evidence and the timeline follow.

--verbose adds the series, the facts that probes read, the candidate playbooks with their scores,
the gates and all steps. A gate is a condition for running a playbook without approval.")]
pub(crate) struct WhyArgs {
    /// Incident ID, from `hale incidents`
    #[arg(value_name = "INCIDENT")]
    id: String,
}

pub(super) async fn run(args: WhyArgs, client: &Client, out: &Out) -> Exit {
    let why = fetch(&args.id, client).await?;
    out.value(&why)?;
    print(&why, client, out).await?;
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
