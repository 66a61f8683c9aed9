//! `hale restore`: creates a node from a backup after all nodes were lost.

use super::out::{Out, Style, many};
use super::recover::confirmed;
use super::{CliError, Exit, Globals, backup};
use clap::Args;
use hale_cluster::address_book::Settings;
use hale_cluster::backup::restore::{self, NewNode, RestoreError};
use hale_consensus::recovery::Recovered;
use hale_model::HostName;
use hale_node::daemon;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  hale restore hale.backup --data-dir /var/lib/hale                  as a new node on this host
  hale restore hale.backup --data-dir new --host db-1 --bind 10.0.0.5:7118
  hale restore hale.backup --data-dir new --key-file saved/node.key  as a former member
  hale restore hale.backup --data-dir new --yes --json

Use this when all Raft voters and learners are lost. If one survives, run `hale recover` on it
instead: a backup lacks everything written after it was taken.

The backup is verified before anything is written. The restored node forms a one-node cluster with
the same ID, audit log, budgets, approvals and history. Join tokens and leases are revoked. All
other members are removed and must join again; with --key-file, only voters and learners are. Use
the key of a former voter or learner, because the remaining members follow no other node.

The audit log records the restore. `hale audit verify` lists it, and reports a new key as one that
no member signed for.

Exits with 1 if the backup fails verification or the data directory is not empty.")]
pub(crate) struct RestoreArgs {
    /// Backup file
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Host name of the new node [default: this machine's name]
    #[arg(long, value_name = "NAME", env = "HALE_HOST")]
    host: Option<HostName>,
    /// UDP address for cluster traffic [default: 0.0.0.0:7118]
    #[arg(long, value_name = "ADDR")]
    bind: Option<SocketAddr>,
    /// Address that other nodes use to reach this one, if it differs from --bind
    #[arg(long, value_name = "ADDR")]
    advertise: Option<SocketAddr>,
    /// Restore as the former member with this node.key instead of as a new node
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
}

pub(super) fn run(args: RestoreArgs, globals: &Globals, out: &Out) -> Exit {
    let dir = globals.data_dir();
    restore::is_free(&dir).map_err(failed)?;
    let found = restore::open(&args.file).map_err(failed)?;
    let node = match (&args.key_file, &args.host) {
        (Some(path), host) => NewNode::with_key_of(path, &found, host.as_ref()).map_err(failed)?,
        (None, Some(host)) => NewNode::on(host.clone()),
        (None, None) => NewNode::on(this_host()?),
    };
    let bind = args
        .bind
        .unwrap_or_else(|| hale_cluster::address_book::default_bind(&[]));
    let settings = Settings {
        bind: Some(bind),
        advertise: args.advertise,
        ..Settings::default()
    };
    let advertise = daemon::advertised(&settings, bind);
    let advertise = advertise.map_err(|e| CliError::offline(e, "choose another --bind address"))?;
    let host = node.host.clone();
    backup::print_summary(&found, &args.file, out)?;
    let who = match node.member() {
        Some(id) => format!("as node {} on host {host}", id.short()),
        None => format!("as a new node on host {host} that replaces all members"),
    };
    out.fact("restore", &format!("{who}, into {}", dir.display()))?;
    confirmed(
        &found.header.cluster,
        "restore this backup",
        args.yes,
        "hale restore FILE --yes",
    )?;
    let done = restore::restore(
        &args.file,
        &dir,
        node,
        (&settings, advertise),
        hale_support::now(),
    );
    done_with(&done.map_err(failed)?, &dir, out)
}

fn failed(error: RestoreError) -> CliError {
    let next = match &error {
        RestoreError::Backup { .. } => "use another copy of the backup, or an older one",
        RestoreError::NotEmpty(_) => "hale restore FILE --data-dir NEW",
        _ => "hale restore --help",
    };
    CliError::offline(error, next)
}

fn this_host() -> Result<HostName, CliError> {
    HostName::new(daemon::machine_name()).map_err(|e| {
        CliError::usage(
            format!("cannot use the machine's name as the host name: {e}"),
            "set a name with --host",
        )
    })
}

fn done_with(done: &Recovered, dir: &Path, out: &Out) -> Exit {
    out.value(done)?;
    let summary = &done.told;
    let start = super::packaged::start_command(dir, &format!(" --host {}", summary.host));
    out.line(format!(
        "\n{} cluster {} as node {} on host {}
  removed  {} of the previous cluster
  audit    the restore is recorded; `hale audit verify` shows it

Start the node:   {start}
Add other hosts:  hale token create, then hale join on each, with an empty data directory",
        out.paint(Style::Good, "Restored"),
        summary.cluster,
        summary.node.short(),
        summary.host,
        many(summary.lost.len() as u64, "node", "nodes"),
    ))?;
    Ok(ExitCode::SUCCESS)
}
