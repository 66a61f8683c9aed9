//! `hale members`, `hale remove` and `hale leave`: list and remove cluster members.

use super::client::part;
use super::out::{Out, Style, Table, count, maybe, plain};
use super::{CliError, Client, Exit, ok_unless, operator};
use clap::Args;
use hale_api::{Code, MemberName, MemberState, MemberView, Problem, RemoveRequest, Seat};
use hale_support::text::clean;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale members
  hale members --all                                    include removed members
  hale members --json | jq -r '.[] | select(.state == \"down\") | .host'

Columns:
  STATE    liveness according to gossip, or stopped after a planned stop
  SEAT     Raft role: leader, voter, learner, or - for none
  ENTRIES  length of the member's copy of the audit log
  VOTER    the member's [cluster] voter setting, and whether it is ephemeral

The member list is replicated through Raft. Without a leader, this node's local copy is shown.
Root on any member sees all members, and a user sees those in their scope.

Exits with 1 if a member is down or stopped, unless it is ephemeral.")]
pub(crate) struct MembersArgs {
    /// Include removed members
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale remove db-03 --reason decommissioned
  hale remove 1a2b3c4d                  by node ID, at least 8 digits
  hale remove db-03 --yes               without a prompt, for scripts

The node's key is revoked in the whole cluster, immediately and permanently. To add the host again,
join with an empty data directory and a new token. Its entries stay in the audit log.")]
pub(crate) struct RemoveArgs {
    /// Host name, or at least 8 digits of the node ID
    #[arg(value_name = "NODE|HOST")]
    member: MemberName,
    /// Reason, recorded in the audit log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Skip the confirmation prompt
    #[arg(long, short)]
    yes: bool,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale leave
  hale leave --reason 'the host is retired'

The node hands over its Raft role, is removed from the cluster and stops. If the quorum depends on
its vote, it waits up to 20 s for a replacement. To remove a node that is already down, use
`hale remove`.")]
pub(crate) struct LeaveArgs {
    /// Reason, recorded in the audit log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn run(args: MembersArgs, client: &Client, out: &Out) -> Exit {
    let (mut members, confirmed) = members(client).await?;
    members.retain(|m| args.all || !m.removed);
    out.value(&members)?;
    table(&members).print(out)?;
    if !confirmed {
        let text =
            "No leader: this list may be stale. `hale voters` shows which voters are unreachable.";
        out.line(out.paint(Style::Warn, text))?;
    }
    let down = |m: &MemberView| !m.removed && !m.ephemeral && m.state == MemberState::Down;
    Ok(ok_unless(members.iter().any(down)))
}

/// Returns the members and whether a quorum confirmed them. Without a leader, returns the node's
/// local copy.
async fn members(client: &Client) -> Result<(Vec<MemberView>, bool), CliError> {
    let unavailable = Code::Unavailable.status().as_u16();
    match client.list("/v1/members", "members").await {
        Err(CliError::Api { status, .. }) if status == unavailable => {
            let path = "/v1/members?consistency=stale";
            Ok((client.list(path, "members").await?, false))
        }
        members => Ok((members?, true)),
    }
}

pub(super) fn table(members: &[MemberView]) -> Table {
    let mut table = Table::new([
        "HOST", "NODE", "STATE", "SEAT", "ZONE", "VERSION", ">ENTRIES", "ADDRESS", "VOTER",
    ]);
    for m in members {
        let state = match m.state {
            _ if m.removed => ("removed".into(), Style::Dim),
            MemberState::Alive => ("alive".into(), Style::Good),
            _ if m.stopped => ("stopped".into(), Style::Dim),
            MemberState::Suspect => ("suspect".into(), Style::Warn),
            MemberState::Down => ("down".into(), Style::Bad),
            MemberState::Unknown => ("unknown".into(), Style::Dim),
        };
        let host = match m.is_self {
            true => format!("{} (this)", m.host),
            false => m.host.to_string(),
        };
        table.row([
            plain(host),
            plain(m.node.short()),
            state,
            maybe((m.seat != Seat::None).then_some(m.seat)),
            maybe(m.zone.as_ref()),
            maybe(m.version.as_ref()),
            maybe(m.chain_entries.map(count)),
            maybe(m.addr.as_ref()),
            plain(match (m.voter, m.ephemeral) {
                (None, false) => "allow".to_owned(),
                (None, true) => "last, ephemeral".to_owned(),
                (Some(voter), false) => voter.to_string(),
                (Some(voter), true) => format!("{voter}, ephemeral"),
            }),
        ]);
    }
    table
}

pub(super) async fn remove(args: RemoveArgs, client: &Client, out: &Out) -> Exit {
    let (members, _) = members(client).await?;
    let found = args.member.among(&members).map_err(api_error)?;
    let shown = format!("{} ({})", found.host, found.node.short());
    if !args.yes && !confirm(&format!("Remove {shown} from the cluster?"))? {
        out.line("Cancelled; nothing was changed.")?;
        return Ok(ExitCode::FAILURE);
    }
    let request = RemoveRequest {
        by: operator(args.by),
        reason: args.reason,
    };
    // Use the full node ID, so that exactly the node that was shown is removed.
    let path = format!("/v1/members/{}/remove", part(&found.node.to_string()));
    let removed: MemberView = client.post(&path, &request).await?;
    out.value(&removed)?;
    let object = format!("{shown} from the cluster and revoked its key");
    out.done(Style::Warn, "Removed", &object)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn leave(args: LeaveArgs, client: &Client, out: &Out) -> Exit {
    let request = RemoveRequest {
        by: operator(args.by),
        reason: args.reason,
    };
    let left: MemberView = client.post("/v1/leave", &request).await?;
    out.value(&left)?;
    let shown = format!("{} ({})", left.host, left.node.short());
    out.done(Style::Warn, "Left", &format!("the cluster: {shown}"))?;
    Ok(ExitCode::SUCCESS)
}

/// Converts a problem found by the client into the error that the node would return.
fn api_error(problem: Problem) -> CliError {
    CliError::Api {
        status: problem.code.status().as_u16(),
        error: problem.into(),
    }
}

/// Asks for confirmation on the terminal.
pub(super) fn confirm(question: &str) -> Result<bool, CliError> {
    let failed = |source| CliError::file("read", "standard input", source);
    if !io::stdin().is_terminal() {
        return Err(CliError::usage(
            "cannot ask for confirmation: standard input is not a terminal",
            "add --yes to proceed without a prompt",
        ));
    }
    let mut to = io::stderr().lock();
    to.write_all(format!("{} [y/N] ", clean(question)).as_bytes())
        .and_then(|()| to.flush())
        .map_err(failed)?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(failed)?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}
