//! `hale budget`: limits concurrent and hourly playbook runs.

use super::client::part;
use super::out::{Out, Style, Table, count, maybe, plain};
use super::{Client, Exit, operator};
use clap::{Args, Subcommand};
use hale_api::{BudgetView, MAX_BUDGET, SetBudgetRequest};
use hale_model::ServiceName;
use std::process::ExitCode;

#[derive(Debug, Subcommand)]
pub(crate) enum BudgetCommand {
    /// List budgets and their usage
    #[command(
        visible_alias = "list",
        after_help = "\
Examples:
  hale budget ls
  hale budget ls --json | jq '.[] | select(.used >= .allowed)'"
    )]
    Ls,
    /// Create or replace a budget
    Set(SetArgs),
    /// Delete a budget
    Rm(RmArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale budget set web --service nginx --at-most 2     2 concurrent runs for nginx in the cluster
  hale budget set web --service nginx --percent 20    concurrent runs on 20% of the hosts
  hale budget set calm --per-hour 10                  10 runs per hour, for any service

Usage is counted through Raft, so a network partition cannot spend a budget twice. A run that would
exceed a budget waits or is refused.")]
pub(crate) struct SetArgs {
    /// Budget name
    #[arg(value_name = "NAME")]
    name: String,
    /// Limit only runs for this service [default: all runs]
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    #[command(flatten)]
    limit: Limit,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Limit {
    /// Maximum number of concurrent runs
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_BUDGET))]
    at_most: Option<u64>,
    /// Maximum concurrent runs, as a percentage of the hosts
    #[arg(long, value_name = "P", value_parser = clap::value_parser!(u64).range(1..=100))]
    percent: Option<u64>,
    /// Maximum number of runs started per hour
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=MAX_BUDGET))]
    per_hour: Option<u64>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale budget rm web")]
pub(crate) struct RmArgs {
    /// Budget name
    #[arg(value_name = "NAME")]
    name: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn run(command: BudgetCommand, client: &Client, out: &Out) -> Exit {
    match command {
        BudgetCommand::Ls => list(client, out).await,
        BudgetCommand::Set(args) => set(args, client, out).await,
        BudgetCommand::Rm(args) => remove(args, client, out).await,
    }
}

async fn list(client: &Client, out: &Out) -> Exit {
    let budgets: Vec<BudgetView> = client.list("/v1/budgets", "budgets").await?;
    out.value(&budgets)?;
    if budgets.is_empty() {
        out.line("No budgets. Create one with `hale budget set NAME --at-most N`.")?;
        return Ok(ExitCode::SUCCESS);
    }
    table(&budgets).print(out)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn table(budgets: &[BudgetView]) -> Table {
    let mut table = Table::new(["BUDGET", "SERVICE", "LIMIT", ">USED", ">ALLOWED"]);
    for b in budgets {
        let used = Style::Warn.when(b.used >= b.allowed);
        table.row([
            plain(&b.name),
            maybe(b.service.as_ref()),
            plain(b.limit),
            (count(b.used), used),
            plain(count(b.allowed)),
        ]);
    }
    table
}

async fn set(args: SetArgs, client: &Client, out: &Out) -> Exit {
    let request = SetBudgetRequest {
        name: args.name,
        service: args.service,
        at_most: args.limit.at_most,
        percent: args.limit.percent,
        per_hour: args.limit.per_hour,
        by: operator(args.by),
    };
    let budget: BudgetView = client.post("/v1/budgets", &request).await?;
    out.value(&budget)?;
    let of = match &budget.service {
        Some(service) => format!(" for {service}"),
        None => String::new(),
    };
    out.line(format!(
        "Budget {} allows {}{of}; {} of {} used",
        out.paint(Style::Good, &budget.name),
        budget.limit,
        count(budget.used),
        count(budget.allowed)
    ))?;
    Ok(ExitCode::SUCCESS)
}

async fn remove(args: RmArgs, client: &Client, out: &Out) -> Exit {
    let path = format!("/v1/budgets/{}", part(&args.name));
    let budget: BudgetView = client.delete(&path, args.by).await?;
    out.value(&budget)?;
    out.done(Style::Warn, "Deleted", &format!("budget {}", budget.name))?;
    Ok(ExitCode::SUCCESS)
}
