//! `hale notify` and `hale ack`: tests and lists notifiers, and acknowledges alerts.

use super::client::part;
use super::out::{Out, Style, Table, maybe, plain};
use super::{CliError, Client, Exit, ok_unless, operator};
use clap::{Args, Subcommand};
use hale_api::{AckRequest, AlertView, NotifierTest, NotifierView, NotifyTestRequest};
use hale_model::history::DailyDigest;
use hale_support::text::clean;
use serde::Deserialize;
use std::process::ExitCode;

#[derive(Debug, Subcommand)]
pub(crate) enum NotifyCommand {
    /// Send a test alert from this node, and resolve it
    #[command(after_help = "\
Examples:
  hale notify test                    every notifier of this node
  hale notify test pagerduty.oncall

The test ignores routes and silences and is not retried. It can page the person on call.
The exit code is 1 if a notifier fails.")]
    Test {
        /// Notifier to test, from `hale notify ls` [default: all]
        #[arg(value_name = "NOTIFIER")]
        notifier: Option<String>,
    },
    /// List the notifiers with their queues and errors
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale notify ls
  hale notify ls --json | jq '.[] | select(.queued > 0)'

QUEUED covers the cluster. The other columns count this node's attempts; the leader retries."
    )]
    Ls,
    /// Print the incidents of the last 24 hours that sent no notification
    #[command(after_help = "\
Examples:
  hale notify digest
  hale notify digest --json | jq -r '.groups[].latest'

This sends nothing. `[notify] digest` sets the time of the daily message.")]
    Digest,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale ack                                        list the open alerts
  hale ack alr_5b1e9d20f3 --reason 'on it'
  hale ack inc_20260212_112600_a8f3b2c1           the alert that includes this incident
  hale ack alr_5b1e9d20f3 --resolve               close an alert that cannot recover by itself

An acknowledgment stops reminders, is passed on to the notifiers and is recorded in the audit log.")]
pub(crate) struct AckArgs {
    /// Alert or incident to acknowledge [default: list the open alerts]
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// Resolve the alert on all of its hosts
    #[arg(long, requires = "id")]
    resolve: bool,
    /// Comment, recorded in the audit log
    #[arg(long, value_name = "TEXT", requires = "id")]
    reason: Option<String>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn run(command: NotifyCommand, client: &Client, out: &Out) -> Exit {
    match command {
        NotifyCommand::Test { notifier } => test(notifier, client, out).await,
        NotifyCommand::Digest => digest(client, out).await.map(|()| ExitCode::SUCCESS),
        NotifyCommand::Ls => list(client, out).await.map(|()| ExitCode::SUCCESS),
    }
}

async fn test(notifier: Option<String>, client: &Client, out: &Out) -> Exit {
    #[derive(Deserialize)]
    struct Response {
        results: Vec<NotifierTest>,
    }
    let (path, request) = ("/v1/notifiers/test", NotifyTestRequest { notifier });
    let Response { results } = client.post(path, &request).await?;
    out.value(&results)?;
    let mut table = Table::new(["NOTIFIER", "RESULT"]);
    for result in &results {
        let outcome = match &result.error {
            Some(error) => (format!("failed: {error}"), Style::Bad),
            None => ("delivered".into(), Style::Good),
        };
        table.row([plain(&result.name), outcome]);
    }
    table.print(out)?;
    Ok(ok_unless(results.iter().any(|result| !result.ok)))
}

async fn digest(client: &Client, out: &Out) -> Result<(), CliError> {
    let digest: DailyDigest = client.get("/v1/digest").await?;
    out.value(&digest)?;
    out.line(digest.title())?;
    digest
        .lines()
        .iter()
        .try_for_each(|line| out.wrapped("", &clean(line)))
}

async fn list(client: &Client, out: &Out) -> Result<(), CliError> {
    let notifiers: Vec<NotifierView> = client.list("/v1/notifiers", "notifiers").await?;
    out.value(&notifiers)?;
    if notifiers.is_empty() {
        return out.line("No notifier is configured on this node; see [notify] in the manual.");
    }
    let head = ["NOTIFIER", "QUEUED", "SENT", "FAILED", "ERROR"];
    // An error ends with the receiver's reason, so it is not shortened.
    let mut table = Table::new(head);
    let every_anomaly = notifiers.iter().any(|n| n.every_anomaly);
    for n in notifiers {
        let [queued, sent, failed] = [n.queued, n.sent, n.failed].map(plain);
        table.row([plain(n.name), queued, sent, failed, maybe(n.error)]);
    }
    table.print(out)?;
    if every_anomaly {
        out.line("")?;
        out.line("Every anomaly is sent, which is the default for data of an earlier release.")?;
        out.line("To page only for measured harm, set `every_anomaly = false` in [notify].")?;
    }
    Ok(())
}

pub(super) async fn ack(args: AckArgs, client: &Client, out: &Out) -> Exit {
    let Some(id) = args.id else {
        return super::alerts::list("open", client, out)
            .await
            .map(|()| ExitCode::SUCCESS);
    };
    let request = AckRequest {
        resolve: args.resolve,
        by: operator(args.by),
        reason: args.reason.unwrap_or_default(),
    };
    let path = format!("/v1/alerts/{}/ack", part(&id));
    let alert: AlertView = client.post(&path, &request).await?;
    out.value(&alert)?;
    let (verb, by) = match &alert.acknowledged {
        Some(ack) if !alert.hosts.is_empty() => ("Acknowledged", format!(" by {}", ack.by)),
        _ => ("Resolved", String::new()),
    };
    let rest = format!("{}{by}: {}", alert.id, alert.title);
    out.done(Style::Good, verb, &rest)?;
    Ok(ExitCode::SUCCESS)
}
