//! `hale facts`: prints what playbooks would read on the node's host now.

use super::client::part;
use super::out::{Out, Style};
use super::why::Page;
use super::{Client, Exit};
use clap::Args;
use hale_api::FactsView;
use hale_api::explain::fact_lines;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale facts                                      facts about the host
  hale facts --service shop                       also its unit, health check and cause of failure
  hale facts --service shop --json > facts.json   record them for `hale playbook test`

The node reads the facts on its own host, with the service's configured connections, and changes
nothing. Each line starts with the expression that a playbook would use. Facts that do not apply
are left out.")]
pub(crate) struct FactsArgs {
    /// Service to examine [default: only the host]
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
}

pub(super) async fn run(args: FactsArgs, client: &Client, out: &Out) -> Exit {
    let query = args.service.map(|name| format!("?service={}", part(&name)));
    let path = format!("/v1/facts{}", query.unwrap_or_default());
    let view: FactsView = client.get(&path).await?;
    out.value(&view)?;
    let mut page = Page::new(out);
    for (name, value) in &view.facts {
        for line in fact_lines(&format!("facts.{name}"), value) {
            page.item("", Style::Plain, &line);
        }
        page.blank();
    }
    for (name, why) in &view.errors {
        let line = format!("facts.{name} could not be read: {why}");
        page.item("", Style::Warn, &line);
    }
    page.print()?;
    if view.service.is_empty() {
        out.hint("Add --service NAME for the facts about a service.")?;
    }
    Ok(ExitCode::SUCCESS)
}
