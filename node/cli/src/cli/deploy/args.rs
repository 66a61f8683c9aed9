//! The arguments of `hale deploy`.

use crate::cli::operator;
use clap::{Args, Subcommand};
use hale_api::BeginDeployRequest;
use hale_model::deploy::MAX_PERIOD;
use hale_model::duration::ConfigDuration;
use hale_model::{HostName, ServiceName};
use std::ffi::OsString;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    after_help = "\
Examples:
  hale deploy --service shop -- ./deploy.sh v42
  hale deploy --service shop --service shop-jobs --require-undo -- ./deploy.sh v42
  hale deploy --service shop --no-undo --watch 5m -- ./migrate-and-deploy.sh
  hale deploy --service nginx --undo './switch.sh back' -- ./switch.sh v42
  hale deploy --service shop --host web-1 -- ssh web-1 ./deploy.sh v42
  hale deploy --service shop --check

The command runs here, with your rights and without a shell. It gets this process's input, output
and signals; with --json, its output goes to standard error. If it fails, so does the deploy.

Exit codes:
  0  the release works; with --check, Hale could undo it
  5  it failed, and the earlier version serves
  6  it failed, and could not be undone
  7  the deploy expired or is still at work, and was not undone
With 1 to 4, the command has not run, or the message says that the result is unknown. --check and
--require-undo exit with 4 if Hale could not undo the deploy."
)]
pub(crate) struct DeployArgs {
    #[command(subcommand)]
    pub(super) step: Option<Step>,
    #[command(flatten)]
    pub(super) begin: Option<BeginArgs>,
    /// Only say whether Hale could undo the deploy, and why not
    #[arg(long)]
    pub(super) check: bool,
    /// Shell command that goes back if the release fails; it runs here, in place of Hale's undo
    #[arg(long, value_name = "COMMAND", value_parser = command, conflicts_with = "no_undo")]
    pub(super) undo: Option<String>,
    /// The program and its arguments
    #[arg(value_name = "PROGRAM", required_unless_present = "check", last = true)]
    pub(super) command: Vec<OsString>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Step {
    /// Begin a deploy whose steps you run yourself
    #[command(after_help = "\
Examples:
  hale deploy begin --service shop
  hale deploy begin --service shop --host web-1 --timeout 30m --json | jq -r .id

Hale holds the service's repairs and pages until `hale deploy end`, or until the deploy expires.")]
    Begin(BeginArgs),
    /// End the steps of a deploy, and wait for its result
    #[command(after_help = "\
Examples:
  hale deploy end --service shop
  hale deploy end --service shop --host web-1 --failed

The exit codes are those of `hale deploy`.")]
    End(EndArgs),
    /// Return to the previous release
    #[command(after_help = "\
Examples:
  hale deploy undo --service shop
  hale deploy undo --service shop --service shop-jobs --host web-1

Hale measures and records the return as it does the undo of a failed deploy.

Exit codes:
  0  the previous release serves
  4  Hale has no earlier release, or may not return to it
  6  a measurement objects, or the return has failed")]
    Undo(UndoArgs),
}

#[derive(Debug, Default, Args)]
pub(super) struct BeginArgs {
    /// Service to deploy; repeat it for each one that is watched and undone with the first
    #[arg(long, value_name = "NAME", required = true)]
    service: Vec<ServiceName>,
    /// Host of the service [default: the node's host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// How long the release must work after its start [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    watch: Option<u64>,
    /// How long the release may take to respond [default: 5m; with your check, 3 usual starts if it is idle]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    start_timeout: Option<u64>,
    /// Time for the steps, after which the deploy expires [default: 1h, or 15m for `begin`]
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    timeout: Option<u64>,
    /// Never go back beyond this release unattended, as for a migration or a security fix
    #[arg(long)]
    no_undo: bool,
    /// Do not start unless Hale could undo the deploy
    #[arg(long, conflicts_with = "no_undo")]
    require_undo: bool,
    /// Deploy even if the service fails or has no snapshot; Hale then undoes nothing
    #[arg(long)]
    force: bool,
    /// Commit or version to record [default: that of the service's Git checkout]
    #[arg(long, value_name = "TEXT")]
    commit: Option<String>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct EndArgs {
    /// Service that was deployed; of several, any one is enough
    #[arg(long, value_name = "NAME", required = true)]
    pub(super) service: Vec<ServiceName>,
    /// Host of the service [default: the node's host]
    #[arg(long, value_name = "NAME")]
    pub(super) host: Option<HostName>,
    /// Deploy to end [default: your open deploy of the service]
    #[arg(long, value_name = "ID")]
    pub(super) id: Option<String>,
    /// Report that a step has failed, so that Hale undoes the others
    #[arg(long)]
    pub(super) failed: bool,
    /// Shell command that goes back if the release fails; it runs here, in place of Hale's undo
    #[arg(long, value_name = "COMMAND", value_parser = command)]
    pub(super) undo: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct UndoArgs {
    /// Service to return; repeat it for several
    #[arg(long, value_name = "NAME", required = true)]
    service: Vec<ServiceName>,
    /// Host of the service [default: the node's host]
    #[arg(long, value_name = "NAME")]
    host: Option<HostName>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

impl BeginArgs {
    /// Returns the request for a deploy with steps, unless no service is named.
    pub(super) fn request(self) -> Option<BeginDeployRequest> {
        let (first, others) = self.service.split_first()?;
        Some(BeginDeployRequest {
            host: self.host,
            service: first.clone(),
            other_services: others.to_vec(),
            by: operator(self.by),
            commit: self.commit,
            no_undo: self.no_undo,
            require_undo: self.require_undo,
            force: self.force,
            has_undo_command: false,
            is_return: false,
            is_polled: false,
            timeout_seconds: self.timeout,
            start_timeout_seconds: self.start_timeout,
            watch_seconds: self.watch,
        })
    }
}

impl UndoArgs {
    pub(super) fn request(self) -> Option<BeginDeployRequest> {
        let Self { service, host, by } = self;
        let request = BeginArgs {
            service,
            host,
            by,
            ..BeginArgs::default()
        }
        .request()?;
        Some(BeginDeployRequest {
            is_return: true,
            ..request
        })
    }
}

fn seconds(text: &str) -> Result<u64, String> {
    let ConfigDuration(period) = text.parse().map_err(|e| format!("{e}"))?;
    match (Duration::from_secs(1)..=MAX_PERIOD).contains(&period) {
        true => Ok(period.as_secs()),
        false => Err("must be from 1s to 6h".into()),
    }
}

/// An unset variable of a pipeline must not pass for a way back.
fn command(text: &str) -> Result<String, String> {
    match text.trim().is_empty() {
        true => Err("must not be empty".into()),
        false => Ok(text.into()),
    }
}
