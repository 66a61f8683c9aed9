//! `hale standing`: lists and revokes standing approvals.

use super::client::part;
use super::out::{Out, Style, Table, plain};
use super::{CliError, Client, Exit};
use clap::{Args, Subcommand};
use hale_model::ApprovalId;
use hale_model::human::utc;
use hale_model::ledger::{Standing, StandingState};
use std::process::ExitCode;

const PATH: &str = "/v1/standing-approvals";

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale standing
  hale standing revoke apr_20260212_112604_77c0a1ee

`hale approve ID --always` gives a standing approval. It ends with its first failure or relapse, and
when its playbook changes.")]
pub(crate) struct StandingArgs {
    #[command(subcommand)]
    command: Option<StandingCommand>,
}

#[derive(Debug, Subcommand)]
enum StandingCommand {
    /// List the standing approvals, active ones first
    #[command(
        visible_alias = "list",
        after_help = "Examples:\n  hale standing ls --json"
    )]
    Ls,
    /// End a standing approval, so that its remedy needs approval again
    #[command(after_help = "Examples:\n  hale standing revoke apr_20260212_112604_77c0a1ee")]
    Revoke {
        /// ID from `hale standing`
        #[arg(value_name = "APPROVAL")]
        id: ApprovalId,
        /// Name to record beside the authenticated one [default: your user name]
        #[arg(long, value_name = "NAME")]
        by: Option<String>,
    },
}

pub(super) async fn run(args: StandingArgs, client: &Client, out: &Out) -> Exit {
    match args.command {
        None | Some(StandingCommand::Ls) => list(client, out).await?,
        Some(StandingCommand::Revoke { id, by }) => {
            let path = format!("{PATH}/{}", part(id.as_str()));
            let ended: Standing = client.delete(&path, by).await?;
            out.value(&ended)?;
            let why = ended.end.as_deref().unwrap_or_default();
            let what = format!("{} for {}: {why}", ended.remedy(), ended.service);
            out.done(Style::Good, "Ended", &what)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn list(client: &Client, out: &Out) -> Result<(), CliError> {
    let all: Vec<Standing> = client.list(PATH, "standing_approvals").await?;
    out.value(&all)?;
    if all.is_empty() {
        return out.line("No standing approvals. Give one with `hale approve ID --always`.");
    }

    let mut table = Table::new(["APPROVAL", "STATE", "SERVICE", "REMEDY", "BY", ">USES"]);
    for one in &all {
        let style = match one.state {
            StandingState::Active => Style::Good,
            StandingState::Pending => Style::Warn,
            StandingState::Ended => Style::Dim,
        };
        table.row([
            plain(&one.id),
            (one.state.as_str().to_owned(), style),
            plain(&one.service),
            plain(one.remedy()),
            plain(one.by()),
            plain(one.uses),
        ]);

        // Without `--verbose` the line is cut, so it begins with the latest news.
        let mut details = Vec::from_iter(one.end.iter().map(|why| format!("ended: {why}")));
        details.extend(one.last_result().map(|run| format!("last run: {run}")));
        details.push(format!("for {}", one.reach()));
        details.push(format!("given {}", utc(one.at)));
        table.detail(&details.join("; "));
    }
    table.print(out)
}
