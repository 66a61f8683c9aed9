//! `hale why`: explains an incident. Three lines give the result, and the sections below them give
//! the details. No line is wider than 100 columns.

mod analysis;
mod sections;
#[cfg(test)]
mod tests;

use super::client::part;
use super::out::Out;
use super::{CliError, Client, Exit};
use clap::Args;
use hale_api::explain::evidence;
use hale_api::{ApprovalView, Why};
use std::process::ExitCode;

pub(super) use sections::Page;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale why inc_20260212_112600_a8f3b2c1
  hale why inc_20260212_112600_a8f3b2c1 --verbose

The first three lines state what happened, what Hale decided, and why. They are followed by the
cause, what changed, the evidence, the facts that probes read, the candidate playbooks, the gates
that failed and the steps that ran. A gate is a condition that must hold for a playbook to run
without approval.

--verbose adds the ranking features, probe output, gates that passed and steps that were skipped.")]
pub(crate) struct WhyArgs {
    /// Incident ID, from `hale incidents`
    #[arg(value_name = "INCIDENT")]
    id: String,
}

/// The facts that the incident's own resource adds to [`Why`].
#[derive(Debug, Default)]
pub(super) struct Context {
    evidence: Vec<String>,
    approval: Option<ApprovalView>,
}

impl Context {
    /// Returns the approval request that is waiting for an operator.
    fn pending_approval(&self) -> Option<&ApprovalView> {
        self.approval.as_ref().filter(|a| a.is_pending())
    }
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
        return super::incidents::print(&view, client, out).await;
    }
    let context = Context {
        evidence: evidence(&view.incident),
        approval: view.approval,
    };
    sections::render(why, &context, out).print()
}
