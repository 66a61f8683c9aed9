//! `hale freeze` and `hale thaw`: pause and resume remediation in the whole cluster.

use super::out::{Out, Style};
use super::{Client, Exit, operator};
use clap::Args;
use hale_api::{FreezeRequest, FreezeState};
use reqwest::Method;
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale freeze --reason 'rolling out release 4.2'
  hale thaw

Detection and diagnosis continue, but no playbook starts on any host. Running playbooks finish. The
audit log records the freeze and the thaw.")]
pub(crate) struct FreezeArgs {
    /// Reason, recorded in the audit log and shown in every refusal
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale thaw
  hale thaw --reason 'release 4.2 is out'")]
pub(crate) struct ThawArgs {
    /// Reason, recorded in the audit log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn freeze(args: FreezeArgs, client: &Client, out: &Out) -> Exit {
    let request = FreezeRequest {
        by: operator(args.by),
        reason: args.reason,
    };
    let state: FreezeState = client.post("/v1/freeze", &request).await?;
    out.value(&state)?;
    out.line(format!(
        "Remediation is {}: no playbook starts until `hale thaw`",
        out.paint(Style::Warn, "frozen")
    ))?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn thaw(args: ThawArgs, client: &Client, out: &Out) -> Exit {
    let request = FreezeRequest {
        by: operator(args.by),
        reason: args.reason,
    };
    let state: FreezeState = client.send(Method::DELETE, "/v1/freeze", &request).await?;
    out.value(&state)?;
    out.line(format!(
        "Remediation is {}: playbooks can start again",
        out.paint(Style::Good, "thawed")
    ))?;
    Ok(ExitCode::SUCCESS)
}
