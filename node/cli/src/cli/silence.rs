//! `hale silence`: creates, lists and ends silences.

use super::client::part;
use super::out::{Out, Style, Table, plain, until};
use super::{CliError, Client, Exit, operator};
use clap::{Args, Subcommand};
use hale_api::SilenceRequest;
use hale_model::notify::{MAX_SILENCE, Silence};
use hale_model::{ConfigDuration, HostName, ServiceName};
use std::process::ExitCode;
use std::time::Duration;

const PATH: &str = "/v1/silences";
/// Maximum number of silences in `hale status`, unless `--verbose` is set.
const MAX_SUMMARIZED: usize = 5;

#[derive(Debug, Subcommand)]
pub(crate) enum SilenceCommand {
    /// Withhold matching notifications for a limited time
    Add(AddArgs),
    /// List the active silences
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale silence ls
  hale silence ls --json | jq -r '.[].id'"
    )]
    Ls,
    /// End a silence before it expires
    #[command(after_help = "\
Examples:
  hale silence rm sil_5b1e9d20")]
    Rm {
        /// Silence ID, from `hale silence ls`
        #[arg(value_name = "ID")]
        id: String,
        /// Name to record beside the authenticated one [default: your user name]
        #[arg(long, value_name = "NAME")]
        by: Option<String>,
    },
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale silence add --service shop --for 2h --reason 'load test'
  hale silence add --tag rack=7 --for 30m --reason 'switch replacement'
  hale silence add --for 10m --reason drill            every notification of the cluster

Hale keeps remediating; `hale maintenance` pauses that too. A fault that still needs a person when
the silence ends is notified then. The silence is recorded in the audit log.")]
pub(crate) struct AddArgs {
    /// Match only this host
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Match only this service
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// Match only hosts with this tag; repeat it to require several
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = tag)]
    tags: Vec<(String, String)>,
    /// Length of the silence, such as 30m, 2h or 7d; at most 30d
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    duration: Duration,
    /// Reason, recorded in the audit log
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

fn tag(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn duration(text: &str) -> Result<Duration, String> {
    let span: ConfigDuration = text.parse().map_err(|e| format!("{e}"))?;
    match (Duration::from_secs(1)..=MAX_SILENCE).contains(&span.0) {
        true => Ok(span.0),
        false => Err("a silence lasts from 1s to 30d".into()),
    }
}

pub(super) async fn run(command: SilenceCommand, client: &Client, out: &Out) -> Exit {
    match command {
        SilenceCommand::Add(args) => add(args, client, out).await?,
        SilenceCommand::Ls => list(client, out).await?,
        SilenceCommand::Rm { id, by } => remove(&id, by, client, out).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn add(args: AddArgs, client: &Client, out: &Out) -> Result<(), CliError> {
    let request = SilenceRequest {
        host: args.host,
        service: args.service,
        tags: args.tags.into_iter().collect(),
        duration_seconds: args.duration.as_secs(),
        by: operator(args.by),
        reason: args.reason,
    };
    let silence: Silence = client.post(PATH, &request).await?;
    out.value(&silence)?;
    let rest = format!(
        "{} until {} ({})",
        silence.scope(),
        silence.until,
        silence.id
    );
    out.done(Style::Warn, "Silenced", &rest)
}

async fn remove(id: &str, by: Option<String>, client: &Client, out: &Out) -> Result<(), CliError> {
    let silence: Silence = client.delete(&format!("{PATH}/{}", part(id)), by).await?;
    out.value(&silence)?;
    let rest = format!("{}, which covered {}", silence.id, silence.scope());
    out.done(Style::Good, "Ended", &rest)
}

async fn list(client: &Client, out: &Out) -> Result<(), CliError> {
    let silences: Vec<Silence> = client.list(PATH, "silences").await?;
    out.value(&silences)?;
    if silences.is_empty() {
        return out.line("No silence is active.");
    }
    let mut table =
        Table::new(["SILENCE", "MATCHES", "EXPIRES", "BY", "REASON"]).with_flexible_end();
    for silence in silences {
        table.row([
            plain(&silence.id),
            plain(silence.scope()),
            plain(until(silence.until)),
            plain(&silence.by),
            plain(&silence.reason),
        ]);
    }
    table.print(out)
}

/// Returns the active silences in the node's own copy of the ledger, which needs no quorum.
pub(super) async fn active(client: &Client) -> Result<Vec<Silence>, CliError> {
    match client
        .list(&format!("{PATH}?consistency=stale"), "silences")
        .await
    {
        // The node is too old to have silences.
        Err(CliError::Api { status: 404, .. }) => Ok(vec![]),
        response => response,
    }
}

/// Prints the silences as lines of `hale status`.
pub(super) fn summarize(silences: &[Silence], out: &Out) -> Result<(), CliError> {
    let shown = out.limit(MAX_SUMMARIZED);
    for silence in silences.iter().take(shown) {
        let Silence { id, by, reason, .. } = silence;
        let (scope, end) = (silence.scope(), until(silence.until));
        let text = format!("{scope} by {by}, ends {end}: {reason} ({id})");
        out.fact("silenced", &out.paint(Style::Warn, &text))?;
    }
    if silences.len() > shown {
        let text = format!("{} more; see `hale silence ls`", silences.len() - shown);
        out.fact("silenced", &out.paint(Style::Warn, &text))?;
    }
    Ok(())
}
