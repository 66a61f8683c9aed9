//! `hale playbook`: lists, shows, creates, lints, tests and runs playbooks.

mod lint;
mod new;
mod run;
mod show;
mod test;
mod unattended;
mod wait;

use super::args::Globals;
use super::out::{Out, Style, Table, plain};
use super::{CliError, Client, Exit, publish};
use clap::Subcommand;
use hale_api::PlaybookRow;
use hale_model::Route;
use serde_json::Value;
use std::io::{self, Read};
use std::path::Path;
use std::process::ExitCode;

/// The size limit of a file to lint.
const MAX_FILE_BYTES: u64 = 1 << 20;

#[derive(Debug, Subcommand)]
pub(crate) enum PlaybookCommand {
    /// List the node's playbooks
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale playbook ls
  hale playbook ls --unattended
  hale playbook ls --json | jq -r '.[] | select(.group == \"core\") | .name'

Columns:
  PROOF       proven: a test saw it resolve the real fault; linted: not proven; never tested:
              experimental, and ranked only if `experimental` in [playbooks] selects it
  AUTONOMY    highest automation level that the playbook allows and has earned
  IMPACT      how much the playbook can change
  UNATTENDED  whether it may run without approval on this host; `partly` means that some steps need
              approval, and `hale playbook show` names them. Safety guards always apply.
  OK, FAILED  number of runs that succeeded and failed

The line below a playbook has its summary and, for an alias, the playbook that it inherits from.
--verbose adds each playbook's version, source and description."
    )]
    Ls {
        /// List only what may run by itself on this host, with its settings, for each service
        #[arg(long)]
        unattended: bool,
    },
    /// Print a playbook's source and history
    #[command(after_help = "\
Examples:
  hale playbook show disk_log_cleanup
  hale playbook show disk_log_cleanup > ours.yaml     start your own from a copy

If the playbook is an alias or uses shared steps, a comment at the end lists the steps that run.
Its own scripts are in the section `scripts`. Built-in scripts follow as comments.")]
    Show {
        /// Playbook name
        name: String,
        /// Print a self-contained playbook, with inherited parts and shared steps written out
        #[arg(long)]
        expanded: bool,
    },
    /// Create a playbook and its tests, from a sample or from an incident and a script
    New(new::NewArgs),
    /// Evaluate a playbook against recorded facts; needs no node
    Test(test::TestArgs),
    /// Check playbook files or directories and suggest fixes; needs no node
    Lint(lint::LintArgs),
    /// Print the JSON Schema of playbooks, for editors; needs no node
    #[command(after_help = "\
Examples:
  hale playbook schema > playbook.schema.json")]
    Schema,
    /// Run a playbook manually, or preview it with --dry-run
    Run(run::RunArgs),
    /// Publish a directory of playbooks to every host
    Publish(publish::PublishArgs),
    /// List the versions of the published playbooks
    Versions(publish::VersionsArgs),
    /// Restore an earlier version of the published playbooks
    Revert(publish::RevertArgs),
}

fn parameter(text: &str) -> Result<(String, Value), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    if name.is_empty() {
        return Err("the name is missing; expected NAME=VALUE".into());
    }
    let value = serde_json::from_str(value).unwrap_or_else(|_| Value::String(value.to_owned()));
    Ok((name.to_owned(), value))
}

/// Runs a command. Those that need no node work where none can be found.
pub(super) async fn run(command: PlaybookCommand, globals: &Globals, out: &Out) -> Exit {
    let client = || Client::new(globals);
    match command {
        PlaybookCommand::New(args) => new::run(args, globals, out).await,
        PlaybookCommand::Test(args) => test::run(&args, out),
        PlaybookCommand::Lint(args) => lint::run(&args, out),
        PlaybookCommand::Schema => {
            Out::new(true, false).value(&hale_playbooks::schema())?;
            Ok(ExitCode::SUCCESS)
        }
        PlaybookCommand::Ls { unattended: true } => unattended::list(&client()?, out).await,
        PlaybookCommand::Ls { .. } => list(&client()?, out).await,
        PlaybookCommand::Show { name, expanded } => {
            show::run(&name, expanded, &client()?, out).await
        }
        PlaybookCommand::Run(args) => run::start(args, &client()?, out).await,
        PlaybookCommand::Publish(args) => publish::publish(args, &client()?, out).await,
        PlaybookCommand::Versions(args) => publish::versions(args, &client()?, out).await,
        PlaybookCommand::Revert(args) => publish::revert(args, &client()?, out).await,
    }
}

async fn list(client: &Client, out: &Out) -> Exit {
    let playbooks: Vec<PlaybookRow> = client.list("/v1/playbooks", "playbooks").await?;
    out.value(&playbooks)?;
    let mut table = Table::new([
        "PLAYBOOK",
        "PROOF",
        "AUTONOMY",
        "IMPACT",
        "UNATTENDED",
        ">OK",
        ">FAILED",
    ]);
    for p in &playbooks {
        // The lower of the level that the playbook allows and the level that it has earned.
        let autonomy = match (p.max_route, p.idempotent, p.level.as_str()) {
            (Route::Escalate, ..) => "escalate",
            (Route::Ask, _, "auto") | (_, false, "auto") => "ask",
            (_, _, level) => level,
        };
        let failed = (
            p.history.failed.to_string(),
            Style::Warn.when(p.history.failed > 0),
        );
        table.row([
            plain(&p.name),
            plain(proof(p)),
            plain(autonomy),
            plain(&p.impact),
            plain(unattended(p)),
            plain(p.history.succeeded),
            failed,
        ]);
        let more =
            (out.verbose).then(|| format!("{} from {}: {}", p.version, p.source, p.description));
        let detail: Vec<String> = purpose(p).into_iter().chain(more).collect();
        if !detail.is_empty() {
            table.detail(&detail.join(" "));
        }
    }
    table.print(out)?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the summary, and the playbook that an alias inherits from.
fn purpose(row: &PlaybookRow) -> Option<String> {
    let alias = (row.alias_of.as_ref()).map(|base| format!("Alias of {base}."));
    let retired = (row.replaced_by.as_ref()).map(|core| format!("Retired in favor of {core}."));
    let sentences = retired.into_iter().chain(alias).chain(row.summary.clone());
    sentences.reduce(|alias, summary| format!("{alias} {summary}"))
}

fn proof(row: &PlaybookRow) -> &str {
    match row.experimental {
        true => "never tested",
        false => &row.proof,
    }
}

fn unattended(row: &PlaybookRow) -> &'static str {
    match (row.unattended, row.steps_needing_approval.is_empty()) {
        (false, _) => "no",
        (true, true) => "yes",
        (true, false) => "partly",
    }
}

fn read(path: &Path) -> Result<(String, String), CliError> {
    let failed = |source| CliError::file("read", path, source);
    let input: Box<dyn Read> = match path.to_str() {
        Some("-") => Box::new(io::stdin()),
        _ => Box::new(std::fs::File::open(path).map_err(failed)?),
    };
    let mut bytes = Vec::new();
    input
        .take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(failed(io::Error::other(format!(
            "the file is larger than {MAX_FILE_BYTES} bytes"
        ))));
    }
    let text = String::from_utf8(bytes).map_err(|e| failed(io::Error::other(e)))?;
    Ok((path.display().to_string(), text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_parameter_is_json_if_it_parses_and_otherwise_a_string() {
        assert_eq!(parameter("n=600"), Ok(("n".into(), json!(600))));
        assert_eq!(parameter("on=true"), Ok(("on".into(), json!(true))));
        assert_eq!(parameter("list=[\"a\"]"), Ok(("list".into(), json!(["a"]))));
        assert_eq!(
            parameter("path=/var/log=x"),
            Ok(("path".into(), json!("/var/log=x")))
        );
        assert!(parameter("path").is_err() && parameter("=x").is_err());
    }
}
