//! `hale status`: summarizes the state of the node and of its cluster.

use super::out::{Out, Style, ago, count, many, span};
use super::{CliError, Client, Exit, cluster_summary, maintenance, ok_unless, silence};
use clap::Args;
use hale_api::{ClusterSummary, Code, Dropped, LedgerStatus, Seat, Status};
use hale_model::notify::Silence;
use hale_model::{NodeId, NodeMode, SourceState, SourceStatus};
use serde::Serialize;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale status
  hale status --json | jq .ledger.role
  hale status --json | jq -r '.cluster.silent[]'    hosts that did not respond
  hale status --json | jq '.sources[] | select(.state == \"failing\")'

In JSON and messages, the ledger is the cluster state that Raft replicates: members, leases,
approvals and budgets. It is distinct from the audit log.

Exits with 1 if this node is not ready, has a problem or has an open incident. A deviation without
harm does not change the exit code. Nor does the state of the other hosts and of the telemetry
sources, a silence, or the warning about local tokens that are not confined.")]
pub(crate) struct StatusArgs {
    /// Read only this node's local state, without contacting other nodes
    #[arg(long)]
    stale: bool,
}

const NO_QUORUM: &str = "no Raft quorum responded, so leases and audit records cannot be written";

/// The JSON output.
#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    node: &'a Status,
    cluster: Option<&'a ClusterSummary>,
    silences: &'a [Silence],
}

pub(super) async fn run(args: StatusArgs, client: &Client, out: &Out) -> Exit {
    let mut cluster = match args.stale {
        true => None,
        false => cluster_summary::fetch(client).await?,
    };
    let is_local = args.stale || cluster.as_ref().is_some_and(|c| !c.quorum);
    let (mut s, is_confirmed) = fetch(client, is_local).await?;
    if !args.stale && !is_confirmed {
        cluster.iter_mut().for_each(|c| c.quorum = false);
        // The node itself notices only after several seconds without a leader.
        if s.ready {
            s.problems.push(NO_QUORUM.into());
        }
    }
    let silences = silence::active(client).await?;
    let has_incidents = s.incidents_open > s.deviations_open;
    let wrong = !s.ready || !s.problems.is_empty() || has_incidents;
    out.value(&Report {
        node: &s,
        cluster: cluster.as_ref(),
        silences: &silences,
    })?;
    let is_degraded = match &cluster {
        Some(c) => c.responding < c.hosts || !c.unhealthy.is_empty(),
        None => s.ledger.members_alive < s.ledger.members_known,
    };
    let has_incidents_elsewhere = cluster
        .as_ref()
        .is_some_and(|c| c.incidents_open > c.deviations_open);
    let has_failing_source = s.sources.iter().any(|s| s.state == SourceState::Failing);
    let (style, word) = match () {
        () if !s.ready || !s.problems.is_empty() => (Style::Bad, "unhealthy"),
        () if s.freeze.frozen => (Style::Warn, "frozen"),
        () if s.maintenance.iter().any(|w| w.service.is_none()) => (Style::Warn, "in maintenance"),
        () if has_incidents => (Style::Warn, "incidents open"),
        () if is_degraded => (Style::Warn, "cluster degraded"),
        () if has_incidents_elsewhere => (Style::Warn, "incidents open on other hosts"),
        () if has_failing_source => (Style::Warn, "sources failing"),
        () if !silences.is_empty() => (Style::Warn, "healthy, with active silences"),
        () => (Style::Good, "healthy"),
    };
    out.line(format!(
        "{} ({})  {}",
        out.paint(Style::Bold, s.host.as_str()),
        out.paint(Style::Plain, &s.environment),
        out.paint(style, word)
    ))?;
    for problem in &s.problems {
        out.wrapped(
            &out.paint(Style::Bad, "  ! "),
            &out.paint(Style::Plain, problem),
        )?;
    }
    if let Some(cluster) = cluster.filter(|c| c.hosts > 1) {
        cluster_summary::print(&cluster, &s, out)?;
    }
    facts(&s, out)?;
    silence::summarize(&silences, out)?;
    if let Some(warning) = &s.access_warning {
        out.fact("warning", &out.paint(Style::Warn, &warning.message))?;
        out.fact("", &out.paint(Style::Dim, &warning.fix))?;
    }
    Ok(ok_unless(wrong))
}

/// Returns the node's status, and whether a quorum confirmed it.
async fn fetch(client: &Client, is_local: bool) -> Result<(Status, bool), CliError> {
    let unavailable = Code::Unavailable.status().as_u16();
    if !is_local {
        match client.get("/v1/status").await {
            Err(CliError::Api { status, .. }) if status == unavailable => {}
            response => return Ok((response?, true)),
        }
    }
    Ok((client.local_status().await?, false))
}

fn facts(s: &Status, out: &Out) -> Result<(), CliError> {
    let hint = |n: u64, text: &str| {
        if n > 0 {
            out.paint(Style::Dim, text)
        } else {
            String::new()
        }
    };
    let up = span(Duration::from_secs(s.uptime_seconds));
    out.fact(
        "node",
        &format!("{}, hale {}, up {up}", s.node.short(), s.version),
    )?;
    let meaning = s.mode_note.as_deref().unwrap_or(match s.mode {
        NodeMode::Observe => "records what it would do",
        NodeMode::Ask => "requests approval for every run",
        NodeMode::Safe => "runs routine playbooks, requests approval for changes",
        NodeMode::Auto => "runs every proven playbook",
    });
    out.fact(
        "mode",
        &format!("{}  {}", s.mode, out.paint(Style::Dim, meaning)),
    )?;
    let read = s.last_round_at.map_or_else(
        || "no collection yet".into(),
        |at| format!("last collection {}", ago(at)),
    );
    let every = span(Duration::from_millis(s.interval_ms));
    out.fact("sensors", &format!("every {every}, {read}"))?;
    sources(&s.sources, out)?;
    for (i, dropped) in s.drops.iter().enumerate() {
        let label = if i == 0 { "dropped" } else { "" };
        out.fact(label, &out.paint(Style::Plain, &describe_drop(dropped)))?;
    }
    let dropped = match s.dropped {
        0 => String::new(),
        n => format!(", {} dropped", count(n)),
    };
    out.fact(
        "baselines",
        &format!(
            "{}, {} samples{dropped}",
            many(s.series, "series", "series"),
            count(s.samples)
        ),
    )?;
    let deviations = match s.deviations_open {
        0 => String::new(),
        n => format!(", and {} without harm", many(n, "deviation", "deviations")),
    };
    out.fact(
        "incidents",
        &format!(
            "{} open{deviations}  {}",
            count(s.incidents_open.saturating_sub(s.deviations_open)),
            hint(s.incidents_open, "hale incidents")
        ),
    )?;
    let n = s.approvals_waiting;
    out.fact(
        "approvals",
        &format!("{} pending  {}", count(n), hint(n, "hale approve")),
    )?;
    let n = s.executions_running;
    out.fact(
        "running",
        &format!(
            "{}  {}",
            many(n, "playbook", "playbooks"),
            hint(n, "hale leases")
        ),
    )?;
    let mut playbooks = format!("{} loaded", count(s.playbooks));
    if s.published.version > 0 {
        playbooks += &format!(", published version {}", s.published.version);
    }
    if !s.published.overridden.is_empty() {
        let names = super::publish::join(&s.published.overridden);
        playbooks += &format!(", overridden by local files: {names}");
    }
    out.fact("playbooks", &playbooks)?;
    if let (Some(file), Some(at)) = (&s.config.file, s.config.loaded_at) {
        let text = format!("{file}, loaded {}", ago(at));
        out.fact("config", &out.paint(Style::Plain, &text))?;
    }
    if !s.config.needs_restart.is_empty() {
        let text = format!("needed to apply {}", s.config.needs_restart.join(", "));
        out.fact("restart", &out.paint(Style::Warn, &text))?;
    }
    let l = &s.ledger;
    if l.members_known > 0 {
        out.fact("members", &members(l, s.node, out))?;
    }
    let leader = match &l.leader {
        Some(leader) if *leader == s.node => "this node is the leader".into(),
        Some(leader) => format!("leader {}", leader.short()),
        None => out.paint(Style::Bad, "no leader"),
    };
    let head = if out.verbose {
        l.tip.to_string()
    } else {
        l.tip.short()
    };
    let voters = many(l.voters.len() as u64, "voter", "voters");
    out.fact("raft", &format!("{leader}, term {}, {voters}", l.term))?;
    out.fact(
        "audit log",
        &format!(
            "{}, {} cosigned, head {head}",
            many(l.entries, "entry", "entries"),
            count(s.audit.cosigned_entries)
        ),
    )?;
    for archive in &s.audit.archives {
        out.fact("archive", &super::audit::archive_progress(archive))?;
    }
    for window in &s.maintenance {
        let summary = maintenance::summary(window);
        out.fact("paused", &out.paint(Style::Warn, &summary))?;
    }
    if s.freeze.frozen {
        let by = s.freeze.by.as_deref().unwrap_or("an operator");
        let why = s
            .freeze
            .reason
            .as_deref()
            .filter(|r| !r.is_empty())
            .map_or_else(String::new, |r| format!(": {r}"));
        let text = out.paint(Style::Warn, &format!("frozen by {by}{why}"));
        out.fact(
            "execution",
            &format!("{text}  {}", out.paint(Style::Dim, "hale thaw")),
        )?;
    }
    Ok(())
}

/// Describes what a source has dropped, and when it last did.
pub(super) fn describe_drop(dropped: &Dropped) -> String {
    let source = format!("{} {}", dropped.source, dropped.target);
    format!(
        "{}: {}: {} ({}, last {})",
        source.trim_end(),
        dropped.description,
        count(dropped.count),
        dropped.reason,
        ago(dropped.last_at)
    )
}

/// Prints one line for the sources that have nothing to report, and one for each other source.
fn sources(all: &[SourceStatus], out: &Out) -> Result<(), CliError> {
    let is_plain = |s: &&SourceStatus| {
        s.state == SourceState::Working && s.target.is_empty() && s.detail.is_empty()
    };
    let (plain, others): (Vec<_>, Vec<_>) = all.iter().partition(is_plain);
    let working = out.paint(Style::Good, "working");
    if !plain.is_empty() {
        let names: Vec<&str> = plain.iter().map(|s| s.name.as_str()).collect();
        let names = out.paint(Style::Plain, &names.join(", "));
        out.fact("sources", &format!("{working}  {names}"))?;
    }
    for source in others {
        let state = match source.state {
            SourceState::Working => working.clone(),
            SourceState::Failing => out.paint(Style::Bad, "failing"),
        };
        let mut text = format!("{} {}", source.name, source.target)
            .trim_end()
            .to_owned();
        if !source.detail.is_empty() {
            text = format!("{text}: {}", source.detail);
        }
        out.fact("", &format!("{state}  {}", out.paint(Style::Plain, &text)))?;
    }
    Ok(())
}

/// Describes the members' liveness and this node's Raft role and zone.
pub(super) fn members(l: &LedgerStatus, me: NodeId, out: &Out) -> String {
    let alive = format!(
        "{} of {} alive",
        count(l.members_alive),
        count(l.members_known)
    );
    let alive = match l.members_alive < l.members_known {
        true => out.paint(Style::Warn, &alive),
        false => alive,
    };
    let seat = match () {
        () if l.leader == Some(me) => Seat::Leader,
        () if l.voters.contains(&me) => Seat::Voter,
        () if l.learners.contains(&me) => Seat::Learner,
        () => Seat::None,
    };
    let zone = l.zone.as_ref().map_or_else(String::new, |zone| {
        format!(", zone {}", out.paint(Style::Plain, zone))
    });
    let hint = match l.members_known {
        1 => String::new(),
        _ => format!("  {}", out.paint(Style::Dim, "hale members")),
    };
    format!("{alive}, Raft role {seat}{zone}{hint}")
}
