//! Relays signals from Alertmanager, Kubernetes and AWS through the ledger: `reader` stores what this
//! node reads for the cluster, and `inbox` delivers what is meant for this host.

pub(super) mod alerts;
mod aliases;
mod inbox;
mod lease;
mod reader;
pub mod workloads;

pub(super) use inbox::{Inbox, event};

use super::Dependencies;
use hale_model::signal::Upstream;
use hale_telemetry::sources::{aws, kubernetes};
use std::net::IpAddr;
use tokio::task::JoinSet;

/// Starts the tasks. Each sleeps until its section is configured. `address` is the one at which
/// other members reach this host.
pub fn start(deps: &Dependencies, address: Option<IpAddr>, tasks: &mut JoinSet<()>) {
    tasks.spawn(aliases::register(deps.clone(), address));
    tasks.spawn(reader::run(
        deps.clone(),
        Upstream::Kubernetes,
        |config| config.kubernetes.clone(),
        |config, resume, commit| {
            Box::pin(async {
                kubernetes::run(config, resume, commit).await;
            })
        },
    ));
    tasks.spawn(reader::run(
        deps.clone(),
        Upstream::Aws,
        |config| config.aws.clone(),
        |config, resume, commit| {
            Box::pin(async {
                aws::run(config, resume, commit).await;
            })
        },
    ));
}
