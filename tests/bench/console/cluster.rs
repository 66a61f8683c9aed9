//! Builds the cluster: the real nodes, the simulated hosts and the audit log.

use crate::history::History;
use crate::host::{Host, Invitation};
use crate::{audit_log, gossip, outage};
use hale_harness::{Fleet, Member, SETTLE_TIMEOUT, wait_until};
use hale_model::ledger::Answer;
use hale_transport::Peer;
use serde_json::Value;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::runtime::Runtime;

pub(crate) const REAL_HOSTS: usize = 3;
/// Continues the `[cluster]` section. Only real nodes can vote. They load the whole playbook
/// library, and `observe` keeps them from running any of it on this machine.
const CONFIG: &str = "voters = 3\n\n[decision]\nmode = \"observe\"\n";
/// Gives one real host an incident. Simulated hosts have no baselines to draw charts from.
const FAILING_CHECK: &str =
    "[[telemetry.health]]\nservice = \"shop\"\nunix = \"/nonexistent/shop.sock\"\n";
/// A node rejects more than 8 concurrent joins.
const MAX_JOINS: usize = 2;
/// Hosts are announced to gossip in batches, before the leader reports them as down.
const JOINS_PER_BATCH: usize = 20;
/// More writers make Raft appends that a busy machine cannot replicate within their 100 ms timeout.
const MAX_WRITERS: usize = 2;
/// The leader and the hosts' liveness are checked after this many turns.
const TURNS_PER_BATCH: usize = 500;

pub(crate) struct Cluster {
    pub(crate) fleet: Fleet,
    pub(crate) hosts: Vec<Arc<Host>>,
    pub(crate) history: History,
    /// Runs the simulated hosts.
    pub(crate) runtime: Runtime,
    nodes: Vec<Peer>,
}

impl Cluster {
    pub(crate) fn start(hosts: usize, entries: usize, has_outage: bool) -> Self {
        let (fleet, simulated) = (real_nodes(), hosts - REAL_HOSTS);
        let peer = |member: &Member| Peer {
            node: status(member)["node"].as_str().unwrap().parse().unwrap(),
            addr: member.udp,
        };
        let mut cluster = Self {
            nodes: fleet.members.iter().map(peer).collect(),
            fleet,
            hosts: Vec::new(),
            history: History::new(simulated, entries, has_outage),
            runtime: Runtime::new().unwrap(),
        };
        cluster.join(simulated);
        cluster.write_history();
        if has_outage {
            cluster.report_outage();
        }
        wait_until("every host is alive", SETTLE_TIMEOUT, || {
            cluster.revive() == 0
        });
        cluster
    }

    /// Returns the node whose console is measured.
    pub(crate) fn measured(&self) -> &Member {
        &self.fleet.members[0]
    }

    /// Returns the number of API requests that the simulated hosts have received.
    pub(crate) fn requests(&self) -> u64 {
        let counts = self.hosts.iter().map(|host| &host.requests);
        counts.map(|count| count.load(Ordering::Relaxed)).sum()
    }

    /// Returns the simulated hosts that a real node does not report as alive.
    pub(crate) fn missing_at(&self, node: &Member) -> Vec<&Host> {
        let view = node.get("/v1/members?consistency=stale");
        let members = view["members"].as_array().unwrap().iter();
        let alive = members.filter(|member| member["state"] == "alive");
        let alive: BTreeSet<&str> = alive.filter_map(|m| m["host"].as_str()).collect();
        let hosts = self.hosts.iter().map(Arc::as_ref);
        hosts.filter(|h| !alive.contains(h.name.as_str())).collect()
    }

    /// Announces the hosts that are new, or that missed a probe on a busy machine. Returns their
    /// number.
    pub(crate) fn revive(&self) -> usize {
        let mut missing = Vec::from_iter(self.fleet.running().flat_map(|n| self.missing_at(n)));
        missing.sort_by_key(|host| &host.name);
        missing.dedup_by_key(|host| &host.name);
        let missing = Vec::from_iter(missing.iter().map(|host| &host.gossip));
        let announced = gossip::announce(&missing, self.hosts[0].cluster, &self.nodes);
        self.runtime.block_on(announced);
        missing.len()
    }

    fn join(&mut self, count: usize) {
        let started = Instant::now();
        let invitation = Arc::new(Invitation {
            seed: self.measured().udp,
            token: self.fleet.token(count as u64).parse().unwrap(),
            status: status(self.measured()),
            history: self.history,
        });
        for batch in batches(count, JOINS_PER_BATCH) {
            let joins = batch.map(|number| Host::start(number, Arc::clone(&invitation)));
            let joined = self.runtime.block_on(run_all(joins, MAX_JOINS));
            self.hosts.extend(joined);
            self.revive();
        }
        let took = started.elapsed();
        println!("{count} simulated hosts joined {REAL_HOSTS} real nodes in {took:.0?}.");
    }

    fn report_outage(&self) {
        let mut root = None;
        for (number, host) in self.hosts.iter().enumerate() {
            let Some(incident) = self.history.open_on(number) else {
                continue;
            };
            let notice = outage::notice(host, &incident, root.as_ref());
            root.get_or_insert_with(|| notice.clone());
            let commands = [outage::submit(host, notice)];
            let answers = self
                .runtime
                .block_on(audit_log::propose(host, &self.nodes, &commands));
            assert!(!matches!(answers[..], [Answer::Refused(_)]), "{answers:?}");
            if number.is_multiple_of(JOINS_PER_BATCH) {
                self.revive();
            }
        }
    }

    fn write_history(&self) {
        let (started, history, mut bytes) = (Instant::now(), self.history, 0);
        for batch in batches(history.turns, TURNS_PER_BATCH) {
            let mut voters = self.nodes.clone();
            voters.swap(0, self.fleet.leader());
            let writes = batch.map(|turn| {
                let host = Arc::clone(&self.hosts[history.host_of(turn)]);
                let voters = voters.clone();
                async move { audit_log::write(&host, &voters, &history.turn(turn)).await }
            });
            let written = self.runtime.block_on(run_all(writes, MAX_WRITERS));
            bytes += written.iter().sum::<usize>();
            self.revive();
        }
        // A linearizable read, so the measured node has applied every entry.
        let entries = &self.measured().get("/v1/status")["ledger"]["entries"];
        let (took, megabytes) = (started.elapsed(), bytes as f64 / 1e6);
        println!("The audit log has {entries} entries ({megabytes:.0} MB), written in {took:.0?}.");
    }
}

fn status(node: &Member) -> Value {
    node.get("/v1/status?consistency=stale")
}

fn real_nodes() -> Fleet {
    let mut fleet = Fleet::new(None);
    fleet.members[0].sections = CONFIG.into();
    fleet.found();
    for _ in 1..REAL_HOSTS {
        let added = fleet.add(fleet.joining());
        let check = if added == 1 { FAILING_CHECK } else { "" };
        fleet.members[added].sections = format!("{CONFIG}{check}");
        fleet.members[added].run();
    }
    fleet.settle();
    fleet
}

fn batches(count: usize, size: usize) -> impl Iterator<Item = Range<usize>> {
    let starts = (0..count).step_by(size);
    starts.map(move |start| start..count.min(start + size))
}

/// Runs at most `limit` tasks at a time, and returns their results in the tasks' order.
async fn run_all<T: Send + 'static>(
    tasks: impl Iterator<Item = impl Future<Output = T> + Send + 'static>,
    limit: usize,
) -> Vec<T> {
    let (mut running, mut results) = (VecDeque::new(), Vec::new());
    for task in tasks {
        running.push_back(tokio::spawn(task));
        if running.len() == limit {
            results.push(running.pop_front().unwrap().await.unwrap());
        }
    }
    for task in running {
        results.push(task.await.unwrap());
    }
    results
}
