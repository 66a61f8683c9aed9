//! Helpers that start nodes and build commands.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "the example uses only some of these helpers"
)]

pub mod cluster;

use hale_audit::log::Options;
use hale_consensus::{ChainStore, Config, Consensus, ConsensusError, NoPeers, SegmentChain};
use hale_model::ledger::{
    Acquire, Answer, Command, Disposition, EntryKind, EntryRef, Scope, Signed,
};
use hale_model::{
    Digest, ExecutionId, Fence, HostName, Keypair, OutcomeStatus, PlaybookName, canonical,
};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Opens the audit log in `dir`, waiting for a dropped node to release it.
pub fn chain(dir: &Path) -> SegmentChain {
    let options = Options {
        segment_bytes: 64 << 10,
        preallocate_bytes: 16 << 10,
        ..Options::default()
    };
    let started = Instant::now();
    loop {
        match SegmentChain::open(&dir.join("chain"), options) {
            Ok(chain) => return chain,
            Err(e) => assert!(started.elapsed() < Duration::from_secs(60), "{e}"),
        }
        std::thread::yield_now();
    }
}

pub fn key(n: u8) -> Keypair {
    Keypair::from_seed(&[n + 1; 32])
}

pub fn config(dir: &Path, n: u8) -> Config {
    let host = HostName::new(format!("host-{n}")).unwrap();
    let mut config = Config::new(dir.join("ledger"), key(n), 7, host);
    config.reserve_bytes = 0;
    config.timeouts.write = Duration::from_secs(60);
    config
}

/// Starts a single node in `dir`, and founds its cluster if it is new.
pub async fn node(dir: &Path) -> Consensus {
    let node = start_alone(dir, config(dir, 0)).await.unwrap();
    if !node.is_founded() {
        node.found().await.unwrap();
    }
    node
}

pub fn signed(kind: EntryKind, by: u8, what: &str) -> Signed {
    let body = canonical::to_bytes(&serde_json::json!({ "what": what })).unwrap();
    Signed::new(kind, body, &key(by))
}

pub fn acquire(by: u8, scope: &str, run: &str) -> Acquire {
    Acquire {
        scope: Scope::Custom(scope.into()),
        holder: key(by).node_id(),
        ttl_ms: 1_000,
        execution: ExecutionId::new(run).unwrap(),
        plan_digest: Digest::of(b"plan"),
        playbook: PlaybookName::new("restart").unwrap(),
        service: None,
        approval: None,
        entry: signed(EntryKind::Intent, by, run),
    }
}

pub fn close(by: u8, fence: Fence, what: &str) -> Command {
    Command::Close {
        fence,
        holder: key(by).node_id(),
        disposition: Disposition::Done,
        outcome: OutcomeStatus::Success,
        entry: signed(EntryKind::Record, by, what),
    }
}

pub fn append(by: u8, what: &str) -> Command {
    Command::Append {
        entry: signed(EntryKind::Record, by, what),
    }
}

pub async fn written(node: &Consensus, command: Command) -> EntryRef {
    match node.propose(command).await.unwrap() {
        Answer::Done { entry: Some(entry) } => entry,
        other => panic!("not written: {other:?}"),
    }
}

/// Verifies each link and signature, and returns the bodies.
pub fn verified(chain: &dyn ChainStore) -> Vec<String> {
    let (mut bodies, mut tip) = (vec![], Digest::ZERO);
    for (n, entry) in chain.read(0..chain.len()).unwrap().into_iter().enumerate() {
        entry.follows(n as u64, tip).unwrap();
        tip = entry.hash();
        bodies.push(String::from_utf8(entry.body).unwrap());
    }
    bodies
}

/// Waits up to 60 s for a condition.
pub async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(
            started.elapsed() < Duration::from_secs(60),
            "timed out waiting for: {what}"
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Appends a record that node `n` signs and proposes.
pub async fn append_on(cluster: &cluster::Cluster, n: usize, what: &str) -> EntryRef {
    written(&cluster.node(n), append(n as u8, what)).await
}

/// Starts a node without peers, with its audit log in `dir`.
pub async fn start_alone(dir: &Path, config: Config) -> Result<Consensus, ConsensusError> {
    Consensus::start(config, Arc::new(chain(dir)), Arc::new(NoPeers)).await
}

pub async fn request_lease(node: &Consensus, by: u8, run: &str) -> Answer {
    let command = Command::Acquire(acquire(by, "s", run));
    node.propose(command).await.unwrap()
}

pub async fn until_rules_are_current(node: &Consensus) {
    let is_current = || node.read_stale(|l| l.rules() == hale_consensus::ledger::RULES);
    until("the rules", is_current).await;
}
