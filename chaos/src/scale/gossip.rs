//! Measures gossip at one cluster size: the propagation of joins and failures, false suspicions
//! under packet loss, and traffic.

use super::cpu;
use crate::gossip::{Cluster, Traffic};
use hale_membership::MembershipError;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The number of nodes that join and that fail.
const JOINS: usize = 5;
const DEATHS: usize = 5;
/// The pause between joins or failures.
const PAUSE: Duration = Duration::from_millis(1_500);
/// The warm-up, and the following period in which idle traffic is measured.
const WARM_UP: Duration = Duration::from_secs(5);
const IDLE_PERIOD: Duration = Duration::from_secs(5);
/// The time allowed for the last change to propagate.
const PROPAGATION_PERIOD: Duration = Duration::from_secs(20);
/// The period of packet loss. It is longer than the suspicion timeout.
const LOSS_PERIOD: Duration = Duration::from_secs(15);
const LOSS_PERCENT: u64 = 5;

/// The propagation times of several changes, in seconds.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Spread {
    /// The median time to reach 99% of the nodes.
    pub most_median_s: Option<f64>,
    /// The median time to reach all nodes.
    pub all_median_s: Option<f64>,
    /// The maximum time to reach all nodes.
    pub all_max_s: Option<f64>,
    /// The number of changes that had not reached all nodes at the end.
    pub unknown: usize,
}

/// The average traffic per node and second.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Sent {
    /// Datagrams.
    pub packets: f64,
    /// Their bytes, without the headers of QUIC, UDP and IP.
    pub bytes: f64,
    /// Full state exchanges in which the node takes part.
    pub exchanges: f64,
}

/// The measurements at one cluster size.
#[derive(Debug, Clone, Serialize)]
pub struct Gossip {
    /// The number of nodes.
    pub nodes: usize,
    /// The propagation of joins.
    pub joins: Spread,
    /// The propagation of failures.
    pub deaths: Spread,
    /// The traffic without packet loss or membership changes.
    pub quiet: Sent,
    /// The traffic at 5% packet loss.
    pub lossy: Sent,
    /// How often a probe made a live node a suspect during the packet loss.
    pub false_suspicions: u64,
    /// How often a node considered a live node down during the packet loss.
    pub false_downs: usize,
    /// The duration of the packet loss, in seconds.
    pub lossy_s: f64,
    /// The size of one direction of an exchange, which has every member and its profile.
    pub exchange_bytes: u64,
    /// The simulated time, in seconds.
    pub virtual_s: f64,
    /// The wall time, in seconds.
    pub took_s: f64,
    /// The total CPU time, in seconds.
    pub cpu_s: f64,
    /// The CPU time after the cluster was formed, in seconds.
    pub core_s: f64,
    /// A hash of the packet trace.
    pub trace: String,
}

/// Runs the simulation. `progress` receives the completion from 0 to 1.
///
/// # Errors
/// Fails if a node cannot be created.
pub fn study(nodes: usize, seed: u64, progress: impl Fn(f64)) -> Result<Gossip, MembershipError> {
    let (start, cpu_before) = (Instant::now(), cpu::of_this_thread());
    let mut cluster = Cluster::formed(nodes + JOINS, nodes, seed)?;
    let formed = cpu::of_this_thread();
    let from = cluster.now();
    let pauses = PAUSE * (JOINS + DEATHS) as u32;
    let total = WARM_UP + IDLE_PERIOD + pauses + PROPAGATION_PERIOD + LOSS_PERIOD;
    let advance = |cluster: &mut Cluster, duration: Duration| {
        let end = cluster.now() + duration;
        while cluster.now() < end {
            cluster.run((end - cluster.now()).min(Duration::from_secs(1)));
            progress((cluster.now() - from).as_secs_f64() / total.as_secs_f64());
        }
    };
    advance(&mut cluster, WARM_UP);
    let before = cluster.traffic();
    advance(&mut cluster, IDLE_PERIOD);
    let quiet = sent(before, cluster.traffic(), nodes, IDLE_PERIOD);

    let mut changed_at = BTreeMap::new();
    for n in nodes..nodes + JOINS {
        let mut seed_node = || cluster.random(nodes as u64) as usize;
        let seeds = [seed_node(), seed_node()];
        changed_at.insert(n, cluster.now());
        cluster.start(n, &seeds)?;
        advance(&mut cluster, PAUSE);
    }
    let mut dead = BTreeMap::new();
    while dead.len() < DEATHS {
        let n = cluster.random(nodes as u64) as usize;
        if dead.contains_key(&n) {
            continue;
        }
        dead.insert(n, cluster.now());
        cluster.kill(n);
        advance(&mut cluster, PAUSE);
    }
    advance(&mut cluster, PROPAGATION_PERIOD);
    let joins = spread(&cluster, nodes, &changed_at, true);
    let deaths = spread(&cluster, nodes, &dead, false);

    let suspicions = |c: &Cluster| -> u64 {
        let counts = c.running().filter_map(|n| c.node(n));
        counts.map(|node| node.counts().suspicions).sum()
    };
    let (before, suspected, heard) = (cluster.traffic(), suspicions(&cluster), cluster.heard.len());
    cluster.loss_percent = LOSS_PERCENT;
    advance(&mut cluster, LOSS_PERIOD);
    let is_running = |of: usize| cluster.node(of).is_some();
    let downs = cluster.heard[heard..].iter().filter(|h| !h.up);
    Ok(Gossip {
        nodes,
        joins,
        deaths,
        quiet,
        lossy: sent(before, cluster.traffic(), nodes, LOSS_PERIOD),
        false_suspicions: suspicions(&cluster) - suspected,
        false_downs: downs.filter(|h| is_running(h.of)).count(),
        lossy_s: LOSS_PERIOD.as_secs_f64(),
        exchange_bytes: exchange_bytes(seed)? * nodes as u64,
        virtual_s: total.as_secs_f64(),
        cpu_s: cpu::of_this_thread()
            .saturating_sub(cpu_before)
            .as_secs_f64(),
        took_s: start.elapsed().as_secs_f64(),
        core_s: cpu::of_this_thread().saturating_sub(formed).as_secs_f64(),
        trace: format!("{:016x}", cluster.trace()),
    })
}

/// Returns the size of one member in an exchange, measured on a single-node cluster.
///
/// # Errors
/// Fails if the node cannot be created.
pub fn exchange_bytes(seed: u64) -> Result<u64, MembershipError> {
    let mut alone = Cluster::new(1, seed, 0);
    alone.start(0, &[])?;
    match alone.node(0) {
        Some(node) => Ok(node.everything()?.len() as u64),
        None => Ok(0),
    }
}

fn sent(before: Traffic, after: Traffic, nodes: usize, duration: Duration) -> Sent {
    let rate = |before: u64, after: u64| {
        after.saturating_sub(before) as f64 / nodes as f64 / duration.as_secs_f64()
    };
    Sent {
        packets: rate(before.packets, after.packets),
        bytes: rate(before.bytes, after.bytes),
        exchanges: 2.0 * rate(before.exchanges, after.exchanges),
    }
}

/// Returns how long these changes took to reach the original nodes.
fn spread(
    cluster: &Cluster,
    nodes: usize,
    changed_at: &BTreeMap<usize, Duration>,
    up: bool,
) -> Spread {
    let mut known: BTreeMap<usize, BTreeMap<usize, Duration>> = BTreeMap::new();
    for heard in cluster.heard.iter().filter(|h| h.up == up) {
        if let Some(since) = changed_at.get(&heard.of)
            && heard.at >= *since
        {
            let by = known.entry(heard.of).or_default();
            by.entry(heard.by).or_insert(heard.at - *since);
        }
    }
    let (mut p99, mut all) = (Vec::<f64>::new(), vec![]);
    for of in changed_at.keys() {
        let others = cluster.running().filter(|n| n != of && *n < nodes);
        let mut times: Vec<Option<f64>> = others
            .map(|n| known.get(of)?.get(&n).map(Duration::as_secs_f64))
            .collect();
        times.sort_by(|a, b| match (a, b) {
            (Some(a), Some(b)) => a.total_cmp(b),
            // Nodes that the change has not reached sort last.
            _ => b.is_some().cmp(&a.is_some()),
        });
        let rank = (times.len() * 99).div_ceil(100).saturating_sub(1);
        p99.extend(times.get(rank).copied().flatten());
        all.push(times.last().copied().flatten());
    }
    let known: Vec<f64> = all.iter().copied().flatten().collect();
    Spread {
        most_median_s: median(p99),
        all_median_s: median(known.clone()),
        all_max_s: known.iter().copied().reduce(f64::max),
        unknown: all.len() - known.len(),
    }
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

impl Gossip {
    /// Returns the fraction of a core that one node's state machine uses, excluding networking.
    pub(super) fn core_per_node(&self) -> f64 {
        self.core_s / self.virtual_s / self.nodes as f64
    }
}
