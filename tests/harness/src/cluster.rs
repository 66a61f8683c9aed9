//! A cluster of real `hale` processes, on loopback or each in a network namespace of its own.

use super::chain::Chain;
use super::member::{Member, Start};
use super::network::Network;
use super::playbook::{Playbook, check, command};
use super::scene::library_names;
use super::scratch::Scratch;
use super::wait::{wait_for, wait_until};
use serde_json::{Value, json};
use std::fmt::Write;
use std::time::Duration;

/// The timeout for a cluster to form, or to converge after a fault.
pub const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The duration of the step of a `hold_NAME` playbook, in tenths of a second.
const HOLD_TICKS: u32 = 20;

/// A cluster. Its nodes are killed on drop.
#[derive(Debug)]
pub struct Fleet {
    /// The nodes. The first one founds the cluster.
    pub members: Vec<Member>,
    /// The directory for all nodes' files.
    pub scratch: Scratch,
    /// The network, if each host has its own namespace.
    pub network: Option<Network>,
    sections: String,
    join: Option<String>,
}

impl Fleet {
    /// Creates a cluster of 1 node, without starting it.
    pub fn new(network: Option<Network>) -> Self {
        let scratch = Scratch::new();
        let sections = sections(&scratch);
        let mut this = Self {
            members: vec![],
            scratch,
            network,
            sections,
            join: None,
        };
        this.add(Start::Node);
        this
    }

    /// Starts `count` nodes on loopback and waits until the cluster has settled.
    ///
    /// # Panics
    /// If it does not settle.
    #[track_caller]
    pub fn of(count: usize) -> Self {
        Self::grown(None, count)
    }

    /// Like [`Self::of`], with each node in its own network namespace.
    #[track_caller]
    pub fn within(network: Network, count: usize) -> Self {
        Self::grown(Some(network), count)
    }

    #[track_caller]
    fn grown(network: Option<Network>, count: usize) -> Self {
        let mut this = Self::new(network);
        this.found();
        this.grow(count - 1);
        this.settle();
        this
    }

    /// Adds a node with the shared configuration, without starting it. Returns its index.
    pub fn add(&mut self, start: Start) -> usize {
        let n = self.members.len();
        let host = format!("host-{}", n + 1);
        let member = Member::new(self.scratch.dir(), &host, start, &self.sections);
        self.members.push(match &self.network {
            None => member,
            Some(network) => member.within(network.namespace(n), network.addr(n)),
        });
        n
    }

    /// Initializes the cluster, starts its first node and creates a join token for the others.
    #[track_caller]
    pub fn found(&mut self) {
        self.members[0].init().succeeded();
        self.members[0].run();
        self.join = Some(self.token(500));
    }

    /// Creates a join token.
    #[track_caller]
    pub fn token(&self, uses: u64) -> String {
        let request = json!({ "uses": uses, "by": "a tester" });
        let created = self.members[0].post("/v1/tokens", &request);
        created["token"].as_str().unwrap().to_owned()
    }

    /// Returns the command that joins a host through the first node.
    pub fn joining(&self) -> Start {
        Start::Join(vec![self.members[0].seed()], self.join.clone())
    }

    /// Joins `by` more nodes concurrently.
    #[track_caller]
    pub fn grow(&mut self, by: usize) {
        let new: Vec<usize> = (0..by).map(|_| self.add(self.joining())).collect();
        for n in &new {
            self.members[*n].spawn();
        }
        for n in new {
            self.members[n].ready();
        }
    }

    /// Returns the running nodes.
    pub fn running(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|m| m.is_started())
    }

    /// Returns the index of a host's node.
    pub fn index_of(&self, host: &str) -> usize {
        self.members.iter().position(|m| m.host == host).unwrap()
    }

    /// Returns the voters and the learners, as `member` sees them.
    pub fn raft_roles(&self, member: &Member) -> Option<(Vec<String>, Vec<String>)> {
        let view = member.get_ok("/v1/voters")?;
        let of = |wanted: &[&str]| {
            let all = view["voters"].as_array().unwrap().iter();
            let matching = all.filter(|v| wanted.contains(&v["seat"].as_str().unwrap_or_default()));
            let mut hosts: Vec<String> = matching
                .map(|v| v["host"].as_str().unwrap_or("?").to_owned())
                .collect();
            hosts.sort();
            hosts
        };
        Some((of(&["leader", "voter"]), of(&["learner"])))
    }

    /// Waits until all running nodes follow the same leader and see each other as alive, and the
    /// Raft group has the expected numbers of voters and learners.
    #[track_caller]
    pub fn settle(&self) {
        let count = self.running().count();
        let (voters, learners) = match count {
            0..=2 => (1, count - 1),
            3..=4 => (3, count - 3),
            _ => (5, (count - 5).min(2)),
        };
        let mut seen = String::new();
        wait_until(
            &format!("{count} nodes have their Raft roles"),
            SETTLE_TIMEOUT,
            || {
                let leader = self.agreed_leader();
                let seats = leader.and_then(|l| self.raft_roles(&self.members[l]));
                seen = format!("{leader:?} {seats:?}");
                let filled = seats.is_some_and(|(v, l)| v.len() == voters && l.len() == learners);
                filled && self.running().all(|m| self.sees(m, count))
            },
        );
    }

    fn sees(&self, member: &Member, count: usize) -> bool {
        let Some(view) = member.get_ok("/v1/members?consistency=stale") else {
            return false;
        };
        let all = view["members"].as_array().unwrap();
        let alive = all.iter().filter(|m| m["state"] == "alive").count();
        alive == count
    }

    /// Returns the leader, if all running nodes agree on one.
    pub fn agreed_leader(&self) -> Option<usize> {
        let mut known = None;
        for member in self.running() {
            let view = member.get_ok("/v1/leader")?;
            let host = view["host"].as_str()?.to_owned();
            match &known {
                None => known = Some(host),
                Some(other) if *other == host => {}
                Some(_) => return None,
            }
        }
        let leader = self.index_of(&known?);
        self.members[leader].is_started().then_some(leader)
    }

    /// Waits until all running nodes agree on a leader, and returns it.
    #[track_caller]
    pub fn leader(&self) -> usize {
        wait_for("one leader is known to all", SETTLE_TIMEOUT, || {
            self.agreed_leader()
        })
    }

    /// Returns a running node other than the leader.
    #[track_caller]
    pub fn follower(&self) -> usize {
        let leader = self.leader();
        let other = |n: &usize| *n != leader && self.members[*n].is_started();
        (0..self.members.len()).find(other).unwrap()
    }

    /// Waits until the audit logs of these nodes are equal, and returns one.
    ///
    /// # Panics
    /// If they do not converge, or have conflicting entries.
    #[track_caller]
    pub fn equal_chains(&self, of: &[usize]) -> Chain {
        wait_for("the chains are equal", SETTLE_TIMEOUT, || {
            let chains: Vec<Chain> = of.iter().map(|n| self.members[*n].chain()).collect();
            for (chain, n) in chains.iter().zip(of) {
                let (one, other) = (&chains[0].entries, &chain.entries);
                let shared = one.len().min(other.len());
                for at in 0..shared {
                    assert_eq!(
                        one[at], other[at],
                        "entry {at} of {} and {}",
                        self.members[of[0]].host, self.members[*n].host
                    );
                }
            }
            let all = chains
                .iter()
                .all(|c| c.entries.len() == chains[0].entries.len());
            all.then(|| chains[0].clone())
        })
    }

    /// Waits until the audit logs of all running nodes are equal, and returns one.
    #[track_caller]
    pub fn converged_chain(&self) -> Chain {
        let all: Vec<usize> = (0..self.members.len()).collect();
        let running: Vec<usize> = all
            .into_iter()
            .filter(|n| self.members[*n].is_started())
            .collect();
        self.equal_chains(&running)
    }

    /// Starts the playbook `hold_NAME`, which writes ticks for 2 s under a cluster-wide lease.
    /// Returns the execution ID, if the node accepted the run.
    pub fn hold(&self, node: usize, name: &str) -> Option<String> {
        let path = format!("/v1/playbooks/hold_{name}/run");
        let run =
            self.members[node].post_ok(&path, &json!({ "service": name, "by": "a tester" }))?;
        Some(run["execution"].as_str()?.to_owned())
    }

    /// Returns the ticks of `hold_NAME`: the writer's PID and the time in nanoseconds.
    pub fn ticks(&self, name: &str) -> Vec<(String, u128)> {
        let lines = self.scratch.lines(&format!("ticks-{name}"));
        let parsed = lines.iter().filter_map(|l| {
            let (pid, at) = l.split_once(' ')?;
            Some((pid.to_owned(), at.parse().ok()?))
        });
        parsed.collect()
    }

    /// Checks that the runs of `hold_NAME` were mutually exclusive.
    ///
    /// # Panics
    /// If the ticks of 2 runs overlap.
    #[track_caller]
    pub fn assert_held_by_one(&self, name: &str) {
        let mut spans: Vec<(String, u128, u128)> = vec![];
        for (pid, at) in self.ticks(name) {
            match spans.iter_mut().find(|(w, ..)| *w == pid) {
                Some((_, _, last)) => *last = (*last).max(at),
                None => spans.push((pid, at, at)),
            }
        }
        spans.sort_by_key(|(_, first, _)| *first);
        for pair in spans.windows(2) {
            assert!(
                pair[0].2 < pair[1].1,
                "2 runs held {name} concurrently: {:?} and {:?}",
                pair[0],
                pair[1]
            );
        }
    }

    /// Returns the live lease on `custom:NAME` from a node's local state.
    pub fn lease(&self, node: usize, name: &str) -> Option<Value> {
        let view = self.members[node].get_ok("/v1/leases?consistency=stale")?;
        let scope = format!("custom:{name}");
        let mut leases = view["leases"].as_array()?.iter();
        let found = leases.find(|l| l["scope"] == scope.as_str() && l["live"] == true);
        found.cloned()
    }

    /// Waits until no lease is held or awaited.
    #[track_caller]
    pub fn wait_until_idle(&self) {
        wait_until("every lease is closed", SETTLE_TIMEOUT, || {
            let view = self.running().find_map(|m| m.get_ok("/v1/leases"));
            view.is_some_and(|v| v["leases"] == json!([]) && v["waiting"] == json!([]))
        });
    }
}

/// Writes the playbooks `hold_a` to `hold_d` and returns the shared configuration.
fn sections(scratch: &Scratch) -> String {
    std::fs::create_dir_all(scratch.path("playbooks")).unwrap();
    for name in ["a", "b", "c", "d"] {
        let ticks = scratch.text_path(&format!("ticks-{name}"));
        // The PID distinguishes the runs.
        let script = scratch.script(
            &format!("hold-{name}"),
            &format!(
                "i=0\nwhile [ $i -lt {HOLD_TICKS} ]; do echo \"$$ $(date +%s%N)\" >> '{ticks}'; \
                 i=$((i+1)); sleep 0.1; done"
            ),
        );
        Playbook::of(&format!("hold_{name}"), name)
            .scope(&format!("custom:{name}"))
            .step(command("tick", &[&script]))
            .verify(check("held", "true"))
            .write(scratch);
    }
    let (directory, disabled) = (scratch.path("playbooks"), library_names());
    let mut out = String::new();
    writeln!(
        out,
        "[telemetry]\ninterval = \"2s\"\n\n[executor]\nlease_ttl = \"3s\"\n\n\
         [playbooks]\ndirectory = {directory:?}\ndisabled = {disabled:?}"
    )
    .ok();
    out
}
