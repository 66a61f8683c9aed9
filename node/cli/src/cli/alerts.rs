//! `hale alerts`: lists the alerts, or shows one with its incidents.

use super::client::part;
use super::out::{Out, Table, age, many, maybe, plain};
use super::why::Page;
use super::{CliError, Client, Exit};
use clap::Args;
use hale_api::AlertView;
use std::collections::BTreeSet;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale alerts                     the open alerts
  hale alerts --state all         also those of the last 7 days
  hale alerts alr_5b1e9d20f3      one alert: its cause, the next step and its incidents

It needs no notifier. Without a quorum, it shows what the responding hosts know.")]
pub(crate) struct AlertsArgs {
    /// Alert to show, or one of its incidents
    #[arg(value_name = "ID")]
    id: Option<String>,
    /// List alerts in this state
    #[arg(long, default_value = "open", value_parser = ["open", "resolved", "all"], conflicts_with = "id")]
    state: String,
}

pub(super) async fn run(args: AlertsArgs, client: &Client, out: &Out) -> Exit {
    match args.id {
        Some(id) => show(
            &client.get(&format!("/v1/alerts/{}", part(&id))).await?,
            out,
        )?,
        None => list(&args.state, client, out).await?,
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn list(state: &str, client: &Client, out: &Out) -> Result<(), CliError> {
    // Older nodes reject the parameter.
    let (path, none) = match state {
        "open" => ("/v1/alerts".to_owned(), "No alert is open."),
        _ => (format!("/v1/alerts?state={state}"), "No alert was found."),
    };
    let alerts: Vec<AlertView> = client.list(&path, "alerts").await?;
    out.value(&alerts)?;
    if alerts.is_empty() {
        return out.line(none);
    }
    let mut table = Table::new([
        "ALERT", "AGE", "STATE", "URGENCY", "SEVERITY", "HOSTS", "ACKED BY",
    ]);
    for alert in &alerts {
        let ended = alert.members.iter().filter(|_| alert.hosts.is_empty());
        let hosts = BTreeSet::from_iter(ended.map(|m| &m.host).chain(&alert.hosts));
        let hosts = match hosts.first().filter(|_| hosts.len() == 1) {
            Some(host) => host.to_string(),
            None => many(hosts.len() as u64, "host", "hosts"),
        };
        table.row([
            plain(&alert.id),
            plain(age(alert.opened_at)),
            plain(alert.resolved_at.map_or("open", |_| "resolved")),
            plain(alert.urgency.as_str()),
            plain(alert.severity.as_str()),
            plain(hosts),
            maybe(alert.acknowledged.as_ref().map(|ack| &ack.by)),
        ]);
        table.detail(&alert.title);
    }
    table.print(out)
}

fn show(alert: &AlertView, out: &Out) -> Result<(), CliError> {
    out.value(alert)?;
    let mut page = Page::new(out);
    page.briefing(&alert.briefing);
    page.heading(&format!("Incidents of {}", alert.id));
    page.print()?;
    let mut table = Table::new(["INCIDENT", "HOST", "SERVICE", "ROLE", "STATE", "REQUEST"]);
    for member in &alert.members {
        table.row([
            maybe(member.incident.as_ref()),
            plain(&member.host),
            maybe(member.service.as_ref()),
            plain(if member.is_dependent {
                "dependent"
            } else {
                "cause"
            }),
            plain(member.ended_at.map_or("open", |_| "ended")),
            maybe(member.requests.first()),
        ]);
    }
    table.print(out)
}
