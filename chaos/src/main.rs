//! `hale-chaos`: checks Hale's invariants in simulations and on real clusters under faults.

mod commands;

use clap::{Parser, Subcommand};
use commands::{real, scale, sim};
use std::io::Write;
use std::process::ExitCode;

/// Check Hale's invariants in seeded simulations and on real processes
#[derive(Parser)]
#[command(name = "hale-chaos", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run seeded simulations; exit with 1 if an invariant is violated
    #[command(after_help = "Examples:
  hale-chaos sim --seed 1 --runs 1000
  hale-chaos sim --seed 42 --runs 1 --log events.jsonl   log the events of one simulation
  hale-chaos sim --seed 42 --runs 1 --without 3,7        omit faults 3 and 7
  hale-chaos sim --world seats --runs 1000               simulate joins and voter changes")]
    Sim(sim::Sim),
    /// Run a local cluster under load with host, disk, clock and network faults; exit with 1 if an
    /// invariant is violated
    #[command(after_help = real_help())]
    Real(real::Real),
    /// Measure gossip and leader load as a cluster grows, and find the first bottleneck
    #[command(
        after_help = "Gossip is simulated with Hale's own state machines. Ledger commands, snapshots, QUIC and the disk \
are measured on this machine and extrapolated to each size. Exits with 0 on success and 2 if a \
measurement fails.

Examples:
  hale-chaos scale                                       500, 5,000 and 50,000 nodes; takes minutes
  hale-chaos scale --nodes 500 --incidents-per-hour 2    a small, busy cluster
  hale-chaos scale --dir /var/lib/hale --json            measure a node's data disk; print JSON"
    )]
    Scale(scale::Scale),
}

fn real_help() -> String {
    format!(
        "As root, each host gets a network namespace and an ext4 file system where the machine allows it. \
Otherwise hosts use loopback ports and cannot be partitioned. A fault whose tool is missing (nft, \
strace, xfs_io, libfaketime) is reported and skipped.\n\n\
{}
Examples:
  hale-chaos real --minutes 10 --report report
  hale-chaos real --seed 7 --hosts 3 --loopback --hale ./hale
  hale-chaos real --scenario disks --dry-run             print the schedule only
  hale-chaos real --from ./hale-1.4 --hale ./hale-1.5 --scenario operations
                                                         a rolling upgrade under load",
        real::scenarios()
    )
}

fn main() -> ExitCode {
    let held = match Cli::parse().command {
        Command::Sim(args) => sim::run(&args)
            .map(|failed| failed == 0)
            .map_err(Into::into),
        Command::Real(args) => real::run(&args),
        Command::Scale(args) => scale::run(&args),
    };
    match held {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(e) => {
            let _ = writeln!(std::io::stderr(), "hale-chaos: {e}");
            ExitCode::from(2)
        }
    }
}
