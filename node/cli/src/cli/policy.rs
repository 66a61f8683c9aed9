//! `hale policy`: manages approval policies and the scope of local tokens.

use super::client::part;
use super::out::{Out, Style, Table, many, plain};
use super::scope::{ClaimedName, ScopeArgs};
use super::{CliError, Client, Exit};
use clap::{Args, Subcommand};
use hale_api::AccessWarning;
use hale_api::identity::{LocalTokenRequest, Policies, SetPolicyRequest};
use hale_model::access::{LocalTokenScope, MAX_APPROVERS, Policy};
use std::process::ExitCode;

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// List approval policies and show the scope of local tokens
    #[command(visible_alias = "list", after_help = "Examples:\n  hale policy ls")]
    Ls,
    /// Create or replace an approval policy
    Set(SetArgs),
    /// Remove an approval policy
    #[command(visible_alias = "remove")]
    Rm(RemoveArgs),
    /// Confine each node's local token to its own host, or lift that
    LocalToken(LocalTokenArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale policy set production --approvers 2 --environment production
  hale policy set four-eyes --exclude-requester

Where a policy applies, a manual run needs approval too, and local tokens cannot approve. A policy
does not change what Hale runs unattended; the mode and rules decide that.")]
pub(crate) struct SetArgs {
    /// Name of the policy
    name: String,
    /// Number of different people who must approve
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_APPROVERS)))]
    approvers: u8,
    /// Bar the person who requested a run from approving it
    #[arg(long)]
    exclude_requester: bool,
    #[command(flatten)]
    by: ClaimedName,
    #[command(flatten)]
    scope: ScopeArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  hale policy rm production")]
pub(crate) struct RemoveArgs {
    /// Name from `hale policy ls`
    name: String,
    #[command(flatten)]
    by: ClaimedName,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale policy local-token own-host

First add an admin without a scope or an expiry time; only an admin can undo this.")]
pub(crate) struct LocalTokenArgs {
    /// What a node's local token may administer
    #[arg(value_parser = ["cluster", "own-host"])]
    scope: String,
    #[command(flatten)]
    by: ClaimedName,
}

pub(super) async fn run(command: PolicyCommand, client: &Client, out: &Out) -> Exit {
    match command {
        PolicyCommand::Ls => list(&client.get("/v1/policies").await?, out)?,
        PolicyCommand::Set(args) => {
            let request = SetPolicyRequest {
                name: args.name,
                scope: args.scope.try_into()?,
                approvers: args.approvers,
                exclude_requester: args.exclude_requester,
                by: args.by.get(),
            };
            let policy: Policy = client.post("/v1/policies", &request).await?;
            out.value(&policy)?;
            let text = format!(
                "Set policy {}: {} for {}",
                policy.name,
                demands(&policy),
                policy.scope
            );
            out.wrapped("", &out.paint(Style::Plain, &text))?;
            warn_of_local_tokens(client, out).await;
        }
        PolicyCommand::Rm(args) => {
            let path = format!("/v1/policies/{}", part(&args.name));
            let policy: Policy = client.delete(&path, args.by.by).await?;
            out.value(&policy)?;
            out.line(format!(
                "Removed policy {}",
                out.paint(Style::Plain, &policy.name)
            ))?;
        }
        PolicyCommand::LocalToken(args) => {
            let scope = match args.scope.as_str() {
                "own-host" => LocalTokenScope::OwnHost,
                _ => LocalTokenScope::Cluster,
            };
            let request = LocalTokenRequest {
                scope,
                by: args.by.get(),
            };
            let policies: Policies = client.post("/v1/local-token-scope", &request).await?;
            out.value(&policies)?;
            out.line(local_tokens(policies.local_token_scope))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Warns if a local token can remove the policy. The policy is set, so a failed read is ignored.
async fn warn_of_local_tokens(client: &Client, out: &Out) {
    let status = client.local_status().await;
    if let Some(AccessWarning { message, fix }) = status.ok().and_then(|s| s.access_warning) {
        out.warn(&format!("{message} and can remove this policy; {fix}"));
    }
}

fn demands(policy: &Policy) -> String {
    let other = if policy.exclude_requester {
        " other than the requester"
    } else {
        ""
    };
    many(policy.approvers.into(), "approver", "approvers") + other
}

fn local_tokens(scope: LocalTokenScope) -> &'static str {
    match scope {
        LocalTokenScope::Cluster => "Each node's local token administers the whole cluster.",
        LocalTokenScope::OwnHost => "Each node's local token administers only its own host.",
    }
}

fn list(all: &Policies, out: &Out) -> Result<(), CliError> {
    out.value(all)?;
    let mut table = Table::new(["POLICY", "REQUIRES", "SCOPE"]).with_flexible_end();
    for policy in &all.policies {
        table.row([
            plain(&policy.name),
            plain(demands(policy)),
            plain(&policy.scope),
        ]);
    }
    match all.policies.is_empty() {
        true => {
            out.line("No approval policies. One approver decides, and manual runs need none.")?
        }
        false => table.print(out)?,
    }
    out.line(local_tokens(all.local_token_scope))
}
