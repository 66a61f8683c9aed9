//! `hale voters`, `hale leader` and `hale transfer-leadership`: inspect and change the Raft group.

use super::out::{Out, Style, Table, count, maybe, plain, span};
use super::{Client, Exit, ok_unless, operator};
use clap::Args;
use hale_api::{LeaderView, Seat, TransferRequest, VoterView, VotersView};
use std::process::ExitCode;
use std::time::Duration;

/// A voter is highlighted when the leader has had no contact with it for this long.
const CONTACT_WARNING_AGE: Duration = hale_consensus::MAX_IDLE_SILENCE;
/// The output states its age when it is at least this old.
const STALE_AGE: Duration = Duration::from_secs(8);

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale voters
  hale voters --json | jq '.voters[] | select(.lag > 0)'

Columns:
  SEAT          Raft role: leader, voter or learner
  INDEX         last Raft log index replicated to the node
  LAG           number of entries that it is behind the leader
  LAST CONTACT  time since the leader last heard from it

Without a leader, this node's local view is shown.

Exits with 1 if there is no leader.")]
pub(crate) struct VotersArgs {}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale leader
  hale leader --json | jq -r .host

Exits with 1 if this node knows of no leader.")]
pub(crate) struct LeaderArgs {}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale transfer-leadership              to the most up-to-date voter
  hale transfer-leadership db-02
  hale transfer-leadership 1a2b3c4d     by node ID, at least 8 digits")]
pub(crate) struct TransferArgs {
    /// Host name or node ID of the new leader [default: the most up-to-date voter]
    #[arg(value_name = "NODE|HOST")]
    to: Option<String>,
    /// Name to record beside the authenticated one [default: your user name]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
}

pub(super) async fn run(_: VotersArgs, client: &Client, out: &Out) -> Exit {
    let v: VotersView = client.get("/v1/voters").await?;
    out.value(&v)?;
    let leads = match v.voters.iter().find(|p| Some(p.node) == v.leader) {
        Some(leader) => out.paint(Style::Good, &format!("Leader {}", name(leader))),
        None => out.paint(Style::Bad, "No leader"),
    };
    out.line(format!("{leads}, {}", numbers(&v)))?;
    table(&v.voters).print(out)?;
    let age = Duration::from_millis(v.age_ms);
    if age >= STALE_AGE {
        let text = format!(
            "This view may be stale: the last contact with the Raft group was {} ago.",
            span(age)
        );
        out.line(out.paint(Style::Warn, &text))?;
    }
    if let Some(plan) = &v.plan {
        out.done(Style::Dim, "Planned change:", plan)?;
    }
    Ok(ok_unless(v.leader.is_none()))
}

pub(super) fn numbers(v: &VotersView) -> String {
    let votes = v.voters.iter().filter(|p| p.seat != Seat::Learner).count();
    format!(
        "term {}, {} of {} entries committed, quorum {} of {votes}",
        v.term,
        count(v.commit),
        count(v.last_log),
        v.quorum
    )
}

pub(super) fn table(voters: &[VoterView]) -> Table {
    let mut table = Table::new([
        "HOST",
        "NODE",
        "SEAT",
        "ZONE",
        ">INDEX",
        ">LAG",
        ">LAST CONTACT",
        "ADDRESS",
    ]);
    for v in voters {
        let silent = v.silent_ms.map(Duration::from_millis);
        let lag = Style::Warn.when(v.lag.is_some_and(|lag| lag > 0));
        table.row([
            maybe(v.host.as_ref()),
            plain(v.node.short()),
            (v.seat.to_string(), Style::Good.when(v.seat == Seat::Leader)),
            maybe(v.zone.as_ref()),
            maybe(v.matched.map(count)),
            v.lag
                .map_or_else(|| maybe(None::<u64>), |n| (count(n), lag)),
            match silent {
                None => maybe(None::<u64>),
                Some(d) if d >= CONTACT_WARNING_AGE => (span(d), Style::Bad),
                Some(d) => plain(span(d)),
            },
            maybe(Some(&v.addr).filter(|a| !a.is_empty())),
        ]);
    }
    table
}

fn name(v: &VoterView) -> String {
    match &v.host {
        Some(host) => format!("{host} ({})", v.node.short()),
        None => v.node.short(),
    }
}

pub(super) async fn leader(_: LeaderArgs, client: &Client, out: &Out) -> Exit {
    let leader: LeaderView = client.get("/v1/leader").await?;
    show(&leader, out)
}

pub(super) async fn transfer(args: TransferArgs, client: &Client, out: &Out) -> Exit {
    let request = TransferRequest {
        to: args.to,
        by: operator(args.by),
    };
    let path = "/v1/leader/transfer";
    let leader: LeaderView = client.post(path, &request).await?;
    show(&leader, out)
}

fn show(l: &LeaderView, out: &Out) -> Exit {
    out.value(l)?;
    let Some(node) = l.leader else {
        out.line(format!(
            "{}, term {}  {}",
            out.paint(Style::Bad, "No leader"),
            l.term,
            out.paint(Style::Dim, "hale voters")
        ))?;
        return Ok(ExitCode::FAILURE);
    };
    let host = l.host.as_ref().map_or("-", |h| h.as_str());
    let here = if l.is_self { ", this node" } else { "" };
    let http = l
        .http
        .as_ref()
        .map_or_else(String::new, |a| format!(", API at {a}"));
    out.line(format!(
        "Leader {} ({}){here}, term {}{}",
        out.paint(Style::Bold, host),
        node.short(),
        l.term,
        out.paint(Style::Plain, &http)
    ))?;
    Ok(ExitCode::SUCCESS)
}
