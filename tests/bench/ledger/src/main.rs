//! Compares the durable writes per second of 3 Hale nodes and 3 etcd nodes. The script `run` starts
//! this program as a ledger node, or as a client of either system.

#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark prints its results and aborts on errors"
)]

mod etcd;
mod hale;
mod load;

use std::path::Path;
use std::time::Duration;

const USAGE: &str = "ledger-bench hale-node NUMBER PORT DIR
    and then, line by line on its input: load CLIENTS SECONDS FILE
ledger-bench etcd-client ADDR CLIENTS SECONDS FILE
ledger-bench summary FILE...";

fn seconds(text: &str) -> Duration {
    Duration::from_secs_f64(text.parse().unwrap())
}

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    // As in the product: 2 worker threads, plus those of the transport and of Raft.
    let threads = |n| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(n).enable_all().build().unwrap()
    };
    let (runtime, net) = (threads(2), threads(hale_consensus::threads()));
    match args[..] {
        ["hale-node", number, port, dir] => runtime.block_on(hale::node(
            number.parse().unwrap(),
            port.parse().unwrap(),
            Path::new(dir),
            net.handle(),
        )),
        ["etcd-client", addr, clients, time, file] => runtime.block_on(etcd::client(
            addr,
            clients.parse().unwrap(),
            seconds(time),
            Path::new(file),
        )),
        ["summary", ref files @ ..] => load::summary(files),
        _ => {
            println!("{USAGE}");
            std::process::exit(2);
        }
    }
}
