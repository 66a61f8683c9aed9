//! Estimates gossip and leader load as a cluster grows, and finds the first bottleneck. Component
//! costs are measured on the local machine and then extrapolated.

pub mod costs;
mod cpu;
pub mod disk;
pub mod gossip;
pub mod leader;
mod limits;
pub mod quic;
mod table;
mod workload;

pub use limits::Limit;
pub use table::markdown;

use gossip::Gossip;
use hale_executor::ExecutorConfig;
use leader::{Assumed, Leader};
use serde::Serialize;
use std::path::PathBuf;

/// The default sizes to simulate as a basis for extrapolation.
const BASE_SIZES: [usize; 2] = [500, 5_000];

/// A failed measurement.
#[derive(Debug, thiserror::Error)]
pub enum ScaleError {
    /// A generated input is invalid.
    #[error("invalid benchmark input: {0}")]
    Input(&'static str),
    /// A ledger refused a command.
    #[error("the ledger rejected a valid command")]
    Refused(#[source] hale_model::ledger::Refusal),
    /// The ledger's state cannot be encoded or decoded.
    #[error(transparent)]
    State(#[from] hale_consensus::StateError),
    /// A value cannot be encoded.
    #[error(transparent)]
    Wire(#[from] hale_model::wire::WireError),
    /// A simulated node cannot be created.
    #[error(transparent)]
    Gossip(#[from] hale_membership::MembershipError),
    /// The transport failed.
    #[error("QUIC on loopback could not be measured")]
    Quic(#[from] hale_transport::TransportError),
    /// An I/O operation failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

/// The parameters of a study.
#[derive(Debug, Clone)]
pub struct Asked {
    /// The cluster sizes, one per table row.
    pub nodes: Vec<usize>,
    /// The simulation's seed.
    pub seed: u64,
    /// Incidents per host and hour.
    pub incidents_per_hour: f64,
    /// How long a run holds its lease.
    pub run_seconds: f64,
    /// The largest size to simulate. Larger ones are extrapolated from 2 smaller ones.
    pub simulate_up_to: usize,
    /// The directory in which syncs are measured.
    pub dir: PathBuf,
}

/// The results of a study.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// The schema version.
    pub schema: &'static str,
    /// The simulation's seed.
    pub seed: u64,
    /// The number of available cores.
    pub cores: usize,
    /// The model's assumptions.
    pub assumed: Assumed,
    /// The simulated clusters.
    pub gossip: Vec<Gossip>,
    /// The costs of ledger commands.
    pub ledger: costs::LedgerCosts,
    /// The costs of snapshots.
    pub states: Vec<costs::StateCosts>,
    /// The disk's sync latency.
    pub disk: disk::Disk,
    /// The transport's costs.
    pub quic: quic::Quic,
    /// The leader's load at each size.
    pub leaders: Vec<Leader>,
    /// The limits, in the order in which they are reached at this incident rate.
    pub limits: Vec<Limit>,
}

/// Runs the study. `progress` receives the current stage and its completion from 0 to 1.
///
/// # Errors
/// Fails if a measurement fails.
pub fn study(params: &Asked, progress: impl Fn(&str, f64)) -> Result<Report, ScaleError> {
    progress("the disk", 0.0);
    let disk = disk::measure(&params.dir)?;
    progress("QUIC", 0.0);
    let quic = quic::measure()?;
    let lease = ExecutorConfig::default().lease_ttl;
    let simulated = simulated(params);
    let (ledger, states) = costs::measure(&simulated, lease.as_millis() as u64, |fraction| {
        progress("the ledger", fraction);
    })?;
    let mut clusters = vec![];
    for nodes in &simulated {
        let stage = format!("gossip of {nodes} nodes");
        clusters.push(gossip::study(*nodes, params.seed, |fraction| {
            progress(&stage, fraction)
        })?);
    }
    let assumed = Assumed::new(params, lease);
    let measured = leader::Measured {
        assumed: &assumed,
        gossip: &clusters,
        ledger: &ledger,
        states: &states,
        disk: &disk,
        quic: &quic,
    };
    let leaders = params.nodes.iter().map(|n| measured.leader(*n)).collect();
    let limits = limits::all(&measured);
    Ok(Report {
        schema: "hale.chaos.scale.v1",
        seed: params.seed,
        cores: std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
        leaders,
        limits,
        assumed,
        gossip: clusters,
        ledger,
        states,
        disk,
        quic,
    })
}

/// Returns the sizes to simulate: the requested ones up to the limit, plus base sizes if
/// extrapolation needs them.
fn simulated(params: &Asked) -> Vec<usize> {
    let limit = params.simulate_up_to;
    let mut sizes = params.nodes.clone();
    sizes.retain(|n| *n <= limit);
    if sizes.len() < 2 && sizes.len() < params.nodes.len() {
        sizes.extend(BASE_SIZES.map(|n| n.min(limit)));
    }
    sizes.sort_unstable();
    sizes.dedup();
    sizes
}
