//! `hale playbook run`: starts or previews a manual run.

use super::parameter;
use super::wait::Follower;
use crate::cli::client::part;
use crate::cli::out::Out;
use crate::cli::{CliError, Client, Exit, operator, plan};
use clap::Args;
use hale_api::{RunRequest, RunView};
use hale_model::{HostName, IncidentId, ServiceName};
use serde_json::Value;
use std::collections::BTreeMap;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale playbook run disk_log_cleanup --dry-run
  hale playbook run disk_log_cleanup --host web-02 --wait
  hale playbook run postgres_connection_pool_reset --service postgresql --param idle_seconds=600
  hale playbook run service_restart --incident inc_20260212_112600_a8f3b2c1

A parameter value is parsed as JSON if possible (600, true, [\"a\"]), and is otherwise a string.
Only an admin of the host may set a parameter that becomes a program, its options or a statement.
A dry run that sets parameters is recorded in the audit log.

Running a playbook manually counts as approving it. Its pre-checks, lease and audit record apply as
usual. It is refused while remediation is frozen.

With --wait, the exit code is the run's result. Interrupting the command does not stop the run.
  0  it succeeded, or its incident resolved before it acted
  1  it failed, was rolled back or abandoned, or a pre-check or guard stopped it
  3  the result is unknown, because the host reported nothing about the run for 60 s
  4  it was refused, or its approval request was denied, expired or was withdrawn")]
pub(crate) struct RunArgs {
    /// Playbook name
    name: String,
    /// Show the plan and evaluate read-only pre-checks without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Wait for any approval and for the run, show each step, and exit with the run's result
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,
    /// Host to run on [default: the node's own host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Service to run it for
    #[arg(long, value_name = "NAME")]
    service: Option<ServiceName>,
    /// Incident to run it for
    #[arg(long, value_name = "ID")]
    incident: Option<IncidentId>,
    /// Set a parameter; repeatable
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter)]
    params: Vec<(String, Value)>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn start(args: RunArgs, client: &Client, out: &Out) -> Exit {
    let mut params = BTreeMap::new();
    for (name, value) in args.params {
        if params.insert(name.clone(), value).is_some() {
            let what = format!("cannot run the playbook: parameter `{name}` is set twice");
            return Err(CliError::usage(what, "pass each --param once"));
        }
    }
    let request = RunRequest {
        host: args.host,
        service: args.service,
        incident: args.incident,
        params,
        dry_run: args.dry_run,
        by: operator(args.by),
    };
    let path = format!("/v1/playbooks/{}/run", part(&args.name));
    let follower = match args.wait {
        true => Some(Follower::before(&request, client, out).await?),
        false => None,
    };
    let run: RunView = client.post(&path, &request).await?;
    run.warnings.iter().for_each(|warning| out.warn(warning));
    let printed = plan::print(&run, |name| request.params.contains_key(name), out);
    if let Some(follower) = follower {
        return follower.follow(&run).await;
    }
    printed?;
    out.value(&run)?;
    if !run.dry_run {
        out.hint(&format!("Next: {}", run.next))?;
    }
    Ok(ExitCode::SUCCESS)
}
