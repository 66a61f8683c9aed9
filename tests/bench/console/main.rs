//! Measures the web console in a large cluster. `run` beside this file has the usage.
//!
//! Three hosts are real `hale` processes. The others are simulated in this process, each with its
//! own key and QUIC endpoint, so the measured node runs unmodified and treats them as members.

#![allow(clippy::print_stdout, reason = "the figures are the output")]
#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed benchmark")]

mod audit_log;
mod browser;
mod cluster;
mod documents;
mod gossip;
mod history;
mod host;
mod measure;
mod outage;
mod responses;
mod scenarios;
mod template;

use cluster::{Cluster, REAL_HOSTS};
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

const USAGE: &str = "usage: tests/bench/console/run [--hosts N] [--entries N] [--outage] [--hold]";
/// Interval at which a held cluster revives the hosts that gossip has given up on.
const REVIVE_INTERVAL: Duration = Duration::from_secs(10);

struct Options {
    hosts: usize,
    entries: usize,
    has_outage: bool,
    hold: bool,
}

impl Options {
    fn parse(mut args: impl Iterator<Item = String>) -> Option<Self> {
        let (mut hosts, mut entries, mut hold) = (500, 100_000, false);
        let mut has_outage = false;
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--hosts" => hosts = args.next()?.parse().ok().filter(|n| *n > REAL_HOSTS)?,
                "--entries" => entries = args.next()?.parse().ok().filter(|n| *n > 0)?,
                "--outage" => has_outage = true,
                "--hold" => hold = true,
                _ => return None,
            }
        }
        Some(Self {
            hosts,
            entries,
            has_outage,
            hold,
        })
    }
}

fn main() -> ExitCode {
    let Some(options) = Options::parse(std::env::args().skip(1)) else {
        eprintln!("{USAGE}\n--hosts must be more than {REAL_HOSTS}, and --entries more than 0");
        return ExitCode::from(2);
    };
    let cluster = Cluster::start(options.hosts, options.entries, options.has_outage);
    if options.hold {
        hold(&cluster);
        return ExitCode::SUCCESS;
    }
    let failures = measure::run(&cluster);
    for failure in &failures {
        println!("FAILED: {failure}");
    }
    ExitCode::from(u8::from(!failures.is_empty()))
}

/// Keeps the cluster running until SIGINT or SIGTERM.
fn hold(cluster: &Cluster) {
    let node = cluster.measured();
    println!("\nhttp://{}{}", node.http, browser::login_path(node));
    println!("Another link: hale ui --data-dir {}", node.data.display());
    println!("Stop with Ctrl-C or `kill {}`.", std::process::id());
    let stopped = cluster.runtime.spawn(async {
        let mut terminate = signal(SignalKind::terminate()).unwrap();
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        }
    });
    let mut stopped = std::pin::pin!(stopped);
    let mut wait = async || tokio::time::timeout(REVIVE_INTERVAL, &mut stopped).await;
    while cluster.runtime.block_on(wait()).is_err() {
        cluster.revive();
    }
}
