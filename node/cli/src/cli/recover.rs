//! `hale recover`: recovers from a lost quorum, using the files of a stopped node.

use super::out::{Out, Style, Table, ago, count, many, plain};
use super::{CliError, Exit, Globals};
use clap::Args;
use hale_audit::log::Options;
use hale_cluster::address_book::AddressBook;
use hale_consensus::recovery::{self, Recovered, RecoveryError, Survey};
use hale_consensus::{SegmentChain, StoreError};
use hale_model::{HostName, Keypair, NodeId, Timestamp};
use hale_storage::data_dir::DataDir;
use serde_json::{Value, json};
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::UNIX_EPOCH;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale recover                             show where this node's Raft log ends; changes nothing
  hale recover --as-sole-voter             recover from this node
  hale recover --as-sole-voter --yes --json

Use this only when a majority of the voters is permanently lost. If they may return, wait: a cluster
that regains its quorum needs no recovery. Stop `hale node` on every voter and learner, then:
  1. Run `hale recover` on each survivor. Choose the one with the highest log end: compare the term
     first, then the index.
  2. On that node, run `hale recover --as-sole-voter`, then `hale node`.
  3. On every other surviving voter and learner, delete the data directory and join again with
     `hale token create` and `hale join`. Nodes without a Raft role reconnect automatically.

A recovery also lets this node's confined local token administer the cluster, so that you can
replace a lost admin token with `hale user rotate NAME`.

In the output, SEAT is the node's Raft role.

Exits with 1 if this node cannot be recovered.")]
pub(crate) struct RecoverArgs {
    /// Make this node the only voter and commit its entire Raft log
    #[arg(long)]
    as_sole_voter: bool,
    /// Skip the confirmation prompt
    #[arg(long, requires = "as_sole_voter")]
    yes: bool,
}

/// The locked data directory of a stopped node.
struct StoppedNode {
    data: DataDir,
    key: Keypair,
    cluster: u64,
    chain: SegmentChain,
    /// When the audit log was last written, read before anything was opened.
    changed: Option<Timestamp>,
}

pub(super) fn run(args: RecoverArgs, globals: &Globals, out: &Out) -> Exit {
    let dir = globals.data_dir();
    let held = StoppedNode::open(&dir)?;
    let me = held.key.node_id();
    let ledger = held.data.join("ledger");
    let survey = recovery::survey(&ledger, me, held.cluster, &held.chain).map_err(failed)?;
    if !args.as_sole_voter {
        out.value(&shown(&survey, &held))?;
        print_survey(&survey, &held, out)?;
        explain(&survey, &dir, out)?;
        return Ok(ExitCode::SUCCESS);
    }
    if survey.is_needless() {
        return Err(failed(RecoveryError::Alone));
    }
    print_survey(&survey, &held, out)?;
    confirmed(
        &format!("{:016x}", held.cluster),
        "make this node the only voter",
        args.yes,
        "hale recover --as-sole-voter --yes",
    )?;
    let now = hale_support::now();
    let done = recovery::recover(&ledger, &held.key, held.cluster, &held.chain, now);
    done_with(&done.map_err(failed)?, &survey, &dir, out)
}

fn failed(error: RecoveryError) -> CliError {
    let next = match &error {
        RecoveryError::Store(StoreError::InUse { .. }) => {
            "stop the node first; a cluster that has a quorum needs no recovery (`hale voters`)"
        }
        RecoveryError::Store(_) => "use another survivor, or `hale restore` with a backup",
        RecoveryError::Alone => super::packaged::restart_command(),
        _ => "run `hale recover` on another node",
    };
    CliError::offline(error, next)
}

impl StoppedNode {
    /// Opens an existing data directory. Never creates one.
    fn open(dir: &Path) -> Result<Self, CliError> {
        if !dir.join("node.key").exists() || !dir.join("cluster.id").exists() {
            return Err(CliError::NoNode(dir.to_owned()));
        }
        let stop = "stop the node first: `hale recover` works on the files of a stopped node";
        let data = DataDir::open(dir).map_err(|e| CliError::offline(e, stop))?;
        let unusable = |e| CliError::offline(e, "pass the node's own --data-dir");
        let key = data.key().map_err(unusable)?;
        let cluster = data.cluster().map_err(unusable)?;
        let cluster = cluster.ok_or_else(|| CliError::NoNode(dir.to_owned()))?;
        let path = data.join("chain");
        let changed = last_change(&path);
        let chain = SegmentChain::open(&path, Options::default())
            .map_err(|source| CliError::file("read", path, source))?;
        Ok(Self {
            data,
            key,
            cluster,
            chain,
            changed,
        })
    }

    /// Returns the last known addresses of the other nodes.
    fn seen(&self) -> Vec<(NodeId, String)> {
        let book = AddressBook::open(self.data.path());
        let all = book.all().into_iter();
        all.map(|(n, a)| (n, a.to_string())).collect()
    }
}

fn last_change(dir: &Path) -> Option<Timestamp> {
    let files = std::fs::read_dir(dir).ok()?.flatten();
    let times = files.filter_map(|f| {
        // Every reader touches the lock file.
        let is_lock = f.file_name() == "lock";
        f.metadata().ok()?.modified().ok().filter(|_| !is_lock)
    });
    let since = times.max()?.duration_since(UNIX_EPOCH).ok()?;
    i64::try_from(since.as_millis())
        .ok()
        .map(Timestamp::from_millis)
}

fn host_of(survey: &Survey, node: &NodeId) -> Option<HostName> {
    let mut roster = survey.roster.iter();
    roster.find(|(n, _)| n == node).map(|(_, h)| h.clone())
}

fn shown(survey: &Survey, held: &StoppedNode) -> Value {
    let peer = |p: &hale_consensus::Peer| json!({ "node": p.node, "host": host_of(survey, &p.node), "addr": p.addr });
    let peers = |all: &[hale_consensus::Peer]| all.iter().map(peer).collect::<Vec<_>>();
    let seen = held.seen().into_iter();
    json!({
        "node": survey.node,
        "host": host_of(survey, &survey.node),
        "cluster": format!("{:016x}", held.cluster),
        "voters": peers(&survey.voters),
        "learners": peers(&survey.learners),
        "roster": survey.roster.iter().map(|(n, h)| json!({ "node": n, "host": h })).collect::<Vec<_>>(),
        "last_log": survey.last,
        "applied": survey.applied,
        "committed": survey.committed,
        "unconfirmed": survey.unconfirmed,
        "highest_term": survey.highest_term,
        "chain": { "entries": survey.chain.entries, "tip": survey.chain.hash },
        "chain_after": { "entries": survey.leads_to.entries, "tip": survey.leads_to.hash },
        "chain_changed_at": held.changed,
        "last_seen": seen.map(|(n, a)| json!({ "node": n, "host": host_of(survey, &n), "addr": a })).collect::<Vec<_>>(),
    })
}

fn print_survey(survey: &Survey, held: &StoppedNode, out: &Out) -> Result<(), CliError> {
    let name = |node: &NodeId| host_of(survey, node).map_or("-".into(), |h| h.to_string());
    out.line(format!(
        "{}, node {} of cluster {:016x}",
        out.paint(Style::Bold, &name(&survey.node)),
        survey.node.short(),
        held.cluster
    ))?;
    let mut table = Table::new(["SEAT", "HOST", "NODE", "ADDRESS", ""]);
    let mut rows = |seat: &str, peers: &[hale_consensus::Peer]| {
        for p in peers {
            let own = if p.node == survey.node {
                "this node"
            } else {
                ""
            };
            table.row([
                plain(seat),
                plain(name(&p.node)),
                plain(p.node.short()),
                plain(&p.addr),
                plain(own),
            ]);
        }
    };
    rows("voter", &survey.voters);
    rows("learner", &survey.learners);
    table.print(out)?;
    let log_end = out.paint(Style::Bold, &survey.last.to_string());
    out.fact("log end", &log_end)?;
    out.fact(
        "committed",
        &format!(
            "up to index {}, as far as this node knows; {} after that",
            survey.committed,
            many(survey.unconfirmed, "entry", "entries")
        ),
    )?;
    let applied = survey.applied.map_or("nothing".into(), |p| p.to_string());
    out.fact("applied", &format!("up to {applied}"))?;
    let (now, then) = (survey.chain, survey.leads_to);
    out.fact(
        "audit log",
        &format!(
            "{}, head {}; {} after the whole Raft log is applied",
            many(now.entries, "entry", "entries"),
            now.hash.short(),
            count(then.entries)
        ),
    )?;
    if let Some(changed) = held.changed {
        let text = format!("audit log last written {} ({changed})", ago(changed));
        out.fact("changed", &text)?;
    }
    for (node, addr) in held.seen() {
        let text = format!("{} ({}) at {addr}", name(&node), node.short());
        out.fact("last seen", &text)?;
    }
    Ok(())
}

fn explain(survey: &Survey, dir: &Path, out: &Out) -> Result<(), CliError> {
    let needed = survey.voters.len() / 2 + 1;
    let unconfirmed = match survey.unconfirmed {
        0 => "All entries in this node's Raft log are known to be committed.".into(),
        n => format!(
            "Recovery would commit {} at the end of this log that may not have been acknowledged.",
            many(n, "entry", "entries")
        ),
    };
    out.line(format!(
        "\nNothing was changed. A quorum is {needed} of {} voters. If that many may return, wait.
If they are permanently lost:
  1. Stop the node on every survivor and run `hale recover` there. Choose the one with the highest
     log end (term first, then index). This node's log ends at {}.
  2. On that node, run: hale recover --as-sole-voter --data-dir {}
  3. On every other surviving voter and learner, delete the data directory and join again: its log
     may differ, and its key is revoked. Nodes without a Raft role reconnect automatically.

Writes that only the lost voters stored are lost, and cannot be counted from here.
{unconfirmed}
Leases granted in lost writes expire on their holders' clocks. If hosts are partitioned rather than
down, wait for one lease duration before the recovered cluster runs playbooks.
The audit log records the recovery, and `hale audit verify` shows it.",
        survey.voters.len(),
        survey.last,
        dir.display()
    ))
}

/// Requires the operator to type the cluster ID. Without a terminal, requires `--yes`.
pub(super) fn confirmed(cluster: &str, to: &str, yes: bool, line: &str) -> Result<(), CliError> {
    if yes {
        return Ok(());
    }
    let usage =
        |what: String| CliError::usage(what, format!("to proceed without a prompt, run `{line}`"));
    if !io::stdin().is_terminal() {
        return Err(usage(format!(
            "cannot ask for confirmation to {to}: standard input is not a terminal"
        )));
    }
    // Write errors are ignored: an operator who cannot see the prompt will not confirm.
    let mut err = io::stderr().lock();
    let _ = write!(err, "\nTo {to}, type the cluster ID ({cluster}): ");
    let _ = err.flush();
    let mut typed = String::new();
    let read = io::stdin().lock().read_line(&mut typed);
    if read.is_ok() && typed.trim() == cluster {
        return Ok(());
    }
    Err(usage(
        "the cluster ID does not match; nothing was changed".into(),
    ))
}

fn done_with(done: &Recovered, survey: &Survey, dir: &Path, out: &Out) -> Exit {
    out.value(done)?;
    let lost = done.told.lost.iter().map(|node| {
        let host = host_of(survey, node).map_or("-".into(), |h| h.to_string());
        format!("{host} ({})", node.short())
    });
    let lost: Vec<_> = lost.collect();
    out.line(format!(
        "\nRecovered: this node is the only voter from {}
  committed  {} that had not been confirmed
  removed    {}

Start the node:   {}
Add other hosts:  hale token create, then hale join on each, with an empty data directory",
        done.at,
        many(done.told.unconfirmed, "log entry", "log entries"),
        lost.join(", "),
        super::packaged::start_command(dir, "")
    ))?;
    Ok(ExitCode::SUCCESS)
}
