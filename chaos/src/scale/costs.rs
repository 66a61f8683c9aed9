//! Measures the CPU time and size of signed commands and snapshots on a real ledger.

use super::workload::{Run, Workload};
use super::{ScaleError, cpu};
use hale_consensus::Ledger;
use hale_consensus::ledger::RULES;
use hale_model::ledger::{Answer, Command};
use hale_model::{Fence, HostName, Keypair, wire};
use serde::Serialize;
use std::collections::VecDeque;
use std::time::Duration;

/// The number of measured runs. It is more than twice the size of the signature cache (1,024), so
/// every signature is verified as if it came from another node.
const RUNS: usize = 2_560;
/// The 2 levels of concurrency that are measured. A grant's cost grows with the open grants.
const FEW_OPEN: usize = 16;
const MANY_OPEN: usize = 512;

/// The cost of one command.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Cost {
    /// The CPU time to verify and apply it, in microseconds.
    pub apply_us: f64,
    /// Its bytes on the wire.
    pub bytes: f64,
}

/// The costs of the lease commands.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct LedgerCosts {
    /// Acquiring a lease with its intent, while few are open.
    pub acquire: Cost,
    /// Renewing a lease.
    pub renew: Cost,
    /// Closing a grant with its record.
    pub close: Cost,
    /// The time that each open grant adds to an acquisition, in microseconds.
    pub acquire_us_per_open: f64,
}

/// The costs of a snapshot at one cluster size.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct StateCosts {
    /// The number of nodes.
    pub nodes: usize,
    /// The snapshot's size, including the statistics and history of a busy ledger.
    pub bytes: f64,
    /// The CPU time to encode it.
    pub encode_ms: f64,
    /// The CPU time to decode it.
    pub decode_ms: f64,
    /// The size of one roster entry.
    pub bytes_per_node: f64,
}

fn key(n: usize) -> Keypair {
    let mut seed = [3; 32];
    seed[..8].copy_from_slice(&(n as u64).to_le_bytes());
    Keypair::from_seed(&seed)
}

/// A ledger and the keys of its nodes.
struct Fleet {
    ledger: Ledger,
    index: u64,
    nodes: Vec<(Keypair, HostName)>,
}

impl Fleet {
    fn new(nodes: usize, progress: impl Fn(f64)) -> Result<Self, ScaleError> {
        let host = |n| HostName::new(format!("host-{n:05}.example.org"));
        let invalid = |_| ScaleError::Input("a host's name");
        let mut fleet = Self {
            ledger: Ledger::default(),
            index: 0,
            nodes: vec![],
        };
        for n in 0..nodes {
            fleet.nodes.push((key(n), host(n).map_err(invalid)?));
        }
        fleet.apply(Command::Rules { version: RULES })?;
        for n in 0..nodes {
            let (key, host) = &fleet.nodes[n];
            let by = &fleet.nodes[0].0;
            let enrolment = Command::Enrol {
                node: key.node_id(),
                host: host.clone(),
                entry: hale_audit::enrolment::sign(key.node_id(), host, by),
            };
            fleet.apply(enrolment)?;
            progress(n as f64 / nodes as f64);
        }
        Ok(fleet)
    }

    /// Applies a command, and returns the CPU time that it took.
    fn apply(&mut self, command: Command) -> Result<Duration, ScaleError> {
        self.index += 1;
        let start = cpu::of_this_thread();
        let applied = self.ledger.apply(self.index, command);
        let elapsed = cpu::of_this_thread().saturating_sub(start);
        match applied.answer {
            Answer::Refused(refusal) => Err(ScaleError::Refused(refusal)),
            _ => Ok(elapsed),
        }
    }

    /// Returns the mean cost of acquire, renew and close with `open` concurrent runs.
    fn measure_runs(&mut self, workload: &Workload, open: usize) -> Result<[Cost; 3], ScaleError> {
        let commands = self.sign(workload, open)?;
        let mut costs = [Sum::default(), Sum::default(), Sum::default()];
        let all = commands.len();
        for (done, (kind, command)) in commands.into_iter().enumerate() {
            let bytes = wire::encode(&command)?.len();
            let elapsed = self.apply(command)?;
            // Exclude the ramp-up and ramp-down.
            if done > 3 * open && done < all - 3 * open {
                costs[kind].add(elapsed, bytes);
            }
        }
        Ok(costs.map(Sum::mean))
    }

    /// Signs all commands in advance. A fencing token is predictable, as the log index of its
    /// grant.
    fn sign(&self, workload: &Workload, open: usize) -> Result<Vec<(usize, Command)>, ScaleError> {
        let mut waiting: VecDeque<(Run<'_>, Fence)> = VecDeque::new();
        let mut commands = vec![];
        for n in 0..RUNS {
            let (key, host) = &self.nodes[n % self.nodes.len()];
            let run = workload.run(key, host, self.index as u32 + n as u32);
            let fence = Fence(self.index + commands.len() as u64 + 1);
            commands.push((0, workload.acquire(&run)?));
            commands.push((1, workload.renew(&run, fence)));
            waiting.push_back((run, fence));
            // Close the oldest run before its host is reused.
            if waiting.len() >= open.min(self.nodes.len())
                && let Some((run, fence)) = waiting.pop_front()
            {
                commands.push((2, workload.close(run, fence)));
            }
        }
        for (run, fence) in waiting {
            commands.push((2, workload.close(run, fence)));
        }
        Ok(commands)
    }

    fn state(&self, nodes: usize) -> Result<StateCosts, ScaleError> {
        let start = cpu::of_this_thread();
        let bytes = self.ledger.encode()?;
        let wrote = cpu::of_this_thread();
        let read = Ledger::decode(&bytes)?;
        let decoded = cpu::of_this_thread();
        let entry = read
            .roster()
            .next()
            .map(|entry| wire::encode(&entry))
            .transpose()?;
        let ms = |from: Duration, to: Duration| to.saturating_sub(from).as_secs_f64() * 1e3;
        Ok(StateCosts {
            nodes,
            bytes: bytes.len() as f64,
            encode_ms: ms(start, wrote),
            decode_ms: ms(wrote, decoded),
            bytes_per_node: entry.map_or(0, |o| o.len()) as f64,
        })
    }
}

#[derive(Default)]
struct Sum {
    count: u32,
    elapsed: Duration,
    bytes: usize,
}

impl Sum {
    fn add(&mut self, elapsed: Duration, bytes: usize) {
        self.count += 1;
        self.elapsed += elapsed;
        self.bytes += bytes;
    }

    fn mean(self) -> Cost {
        let count = f64::from(self.count.max(1));
        Cost {
            apply_us: self.elapsed.as_secs_f64() * 1e6 / count,
            bytes: self.bytes as f64 / count,
        }
    }
}

/// Measures a ledger at each roster size, which must be within the ledger's limit. `progress`
/// receives the completion from 0 to 1.
///
/// # Errors
/// Fails if the ledger rejects a valid command.
pub fn measure(
    sizes: &[usize],
    ttl_ms: u64,
    progress: impl Fn(f64),
) -> Result<(LedgerCosts, Vec<StateCosts>), ScaleError> {
    let workload = Workload::new(ttl_ms)?;
    let all: usize = sizes.iter().sum();
    let (mut done, mut states, mut last) = (0, vec![], None);
    for size in sizes {
        let mut fleet = Fleet::new(*size, |fraction| {
            progress((done as f64 + fraction * *size as f64) / all.max(1) as f64);
        })?;
        last = Some(fleet.measure_runs(&workload, FEW_OPEN)?);
        states.push(fleet.state(*size)?);
        done += size;
    }
    let fleet = Fleet::new(MANY_OPEN * 2, |_| {});
    let [many, ..] = fleet?.measure_runs(&workload, MANY_OPEN)?;
    let [acquire, renew, close] = last.ok_or(ScaleError::Input("no size to measure"))?;
    let slope = (many.apply_us - acquire.apply_us) / (MANY_OPEN - FEW_OPEN) as f64;
    let costs = LedgerCosts {
        acquire,
        renew,
        close,
        acquire_us_per_open: slope.max(0.0),
    };
    Ok((costs, states))
}
