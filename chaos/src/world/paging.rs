//! Outages that no run fixes, on nodes with the real scheduler, paging policy and notification engine.

mod detector;
mod notifier;

use super::clients::Request;
use super::network::Message;
use super::{Due, Scenario, World};
use crate::event::{Happened, What};
use detector::Detector;
use hale_model::ledger::{Answer, Command};
use hale_notify::Topology;
use notifier::{Call, Notifier, Surroundings};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::ops::Range;
use std::time::Instant;

/// The interval at which the engine's tasks run.
const TICK_MS: u64 = 100;
/// The intervals at which a node polls its policy and runs its checks.
const POLL_MS: u64 = 500;
const CYCLE_MS: u64 = 2_000;
/// The time after which gossip reports a host that it cannot reach as down.
const GOSSIP_MS: u64 = 8_000;
const MAX_OUTAGE_MS: u64 = 180_000;

type Failure = Box<dyn Error>;

pub(super) struct Paging {
    /// The start of every monotonic clock. Only differences from it matter.
    origin: Instant,
    nodes: Vec<Node>,
}

#[derive(Default)]
struct Node {
    outages: Vec<(String, Range<u64>)>,
    disk: Disk,
    process: Option<Process>,
    /// The failing services that it has measured since it was last interrupted.
    measured: BTreeSet<String>,
    /// The offset of its wall clock at the previous tick.
    wall_ms: i64,
    /// When it last reached each host.
    contacts: BTreeMap<usize, u64>,
}

#[derive(Default)]
struct Disk {
    incidents: BTreeMap<String, Vec<u8>>,
    pager: detector::Pager,
    queue: Option<Vec<u8>>,
}

struct Process {
    boot: u32,
    detector: Detector,
    notifier: Notifier,
}

impl World {
    /// Runs the simulation of outages and their pages, and returns its events.
    pub fn run_paging(seed: u64, scenario: &Scenario) -> Vec<Happened> {
        let without_runs = Scenario {
            incidents: 0,
            operations: 0,
            ..scenario.clone()
        };
        let mut world = Self::new(seed, &without_runs);
        // A node that restarts without a quorum still knows its cluster's rules.
        for host in &mut world.hosts {
            host.replica.take_snapshot();
        }
        let mut nodes = Vec::from_iter(world.hosts.iter().map(|_| Node::default()));
        for _ in 0..scenario.incidents {
            // Some services fail more than once, and most on several hosts.
            let service = format!("service-{}", world.rng.within(0, scenario.incidents));
            let start = world.rng.within(5_000, scenario.duration_ms);
            let (first, spread) = (world.any_host(), 1 << world.rng.within(8, 17));
            for (host, node) in nodes.iter_mut().enumerate() {
                let from = start + world.rng.within(0, spread);
                let until = from + world.rng.within(20_000, MAX_OUTAGE_MS);
                if host == first || world.rng.chance(300) {
                    node.outages.push((service.clone(), from..until));
                }
            }
        }
        world.paging = Some(Paging {
            origin: Instant::now(),
            nodes,
        });
        world.at(0, Due::PagingTick);
        world.run_to_end()
    }

    pub(super) fn tick_paging(&mut self) {
        let Some(mut paging) = self.paging.take() else {
            return;
        };
        for (host, node) in paging.nodes.iter_mut().enumerate() {
            if let Err(error) = self.tick_node(host, node, paging.origin) {
                return self.emit(What::Failed {
                    error: error.to_string(),
                });
            }
        }
        self.paging = Some(paging);
        if self.now_ms < self.end_ms + 2 * MAX_OUTAGE_MS {
            self.after(TICK_MS, Due::PagingTick);
        }
    }

    fn tick_node(&mut self, host: usize, node: &mut Node, origin: Instant) -> Result<(), Failure> {
        node.process
            .take_if(|process| !self.is_alive(host, process.boot));
        let at = &self.hosts[host];
        let (boot, is_writable) = (at.boot, !at.disk_full);
        let has_jumped = std::mem::replace(&mut node.wall_ms, at.wall_ms) != at.wall_ms;
        if has_jumped || at.stopped || node.process.is_none() {
            self.note_failing(host, &mut node.measured, BTreeSet::new());
        }
        if !self.is_running(host) {
            return Ok(());
        }
        let around = self.surroundings(host, &mut node.contacts, origin);
        let mut process = match node.process.take() {
            Some(process) => process,
            None => Process {
                boot,
                detector: Detector::start(self.hosts[host].name.clone(), &around, &node.disk),
                notifier: Notifier::start(around.clone(), node.disk.queue.as_deref())?,
            },
        };
        // The hosts' timers are not in step.
        let phase_ms = self.now_ms + host as u64 * TICK_MS;
        if phase_ms.is_multiple_of(CYCLE_MS) {
            let lasting = node
                .outages
                .iter()
                .filter(|(_, during)| during.contains(&self.now_ms));
            let failing = BTreeSet::from_iter(lasting.map(|(service, _)| service.clone()));
            let checks = node
                .outages
                .iter()
                .map(|(service, _)| (service.as_str(), !failing.contains(service)));
            process.detector.observe(&around, &checks.collect());
            self.note_failing(host, &mut node.measured, failing);
        }
        let mut notices = vec![];
        if phase_ms.is_multiple_of(POLL_MS) {
            notices = process.detector.poll(&around, &mut self.rng);
            if is_writable {
                process.detector.save(&mut node.disk);
            }
        }
        for call in process
            .notifier
            .run(around, &mut self.hosts[host].replica.ledger, notices)
        {
            self.perform_call(host, call, &mut node.disk);
        }
        node.process = Some(process);
        Ok(())
    }

    fn note_failing(
        &mut self,
        host: usize,
        measured: &mut BTreeSet<String>,
        services: BTreeSet<String>,
    ) {
        if *measured != services {
            measured.clone_from(&services);
            self.emit(What::Failing { host, services });
        }
    }

    fn surroundings(
        &self,
        host: usize,
        contacts: &mut BTreeMap<usize, u64>,
        origin: Instant,
    ) -> Surroundings {
        contacts.extend(
            self.reachable_from(host)
                .into_iter()
                .map(|other| (other, self.now_ms)),
        );
        contacts.retain(|_, at| self.now_ms < *at + GOSSIP_MS);
        let (at, id) = (&self.hosts[host], |other: usize| {
            self.hosts[other].key.node_id()
        });
        let has_majority = contacts.len() >= self.majority();
        Surroundings {
            instant: origin + self.clock(host),
            wall: self.wall(host),
            applied: at.replica.applied,
            topology: Topology {
                me: id(host),
                leader: at
                    .replica
                    .leader
                    .filter(|leader| has_majority && contacts.contains_key(leader))
                    .map(id),
                raft_members: (0..self.hosts.len()).map(id).collect(),
                alive: contacts
                    .keys()
                    .copied()
                    .filter(|other| *other != host)
                    .map(id)
                    .collect(),
            },
        }
    }

    fn perform_call(&mut self, host: usize, call: Call, disk: &mut Disk) {
        match call {
            Call::Propose(id, change) => {
                let node = self.hosts[host].key.node_id();
                self.submit(
                    host,
                    Command::Outbox {
                        node,
                        change: *change,
                    },
                    Request::Engine(id),
                );
            }
            Call::Refresh(id) => {
                if let Some(leader) = self.hosts[host].replica.leader {
                    let ask = self.track(host, None, Request::Engine(id));
                    self.send(host, leader, Message::ReadIndex { ask });
                }
            }
            Call::Save(_) if self.hosts[host].disk_full => {}
            Call::Save(queue) => disk.queue = Some(queue),
            Call::Deliver(message) => {
                let (alert, notice) = (message.alert, message.notice);
                let service = notice
                    .service
                    .as_ref()
                    .map(ToString::to_string)
                    .unwrap_or_default();
                if notice.is_page() {
                    self.emit(What::Paged {
                        host,
                        service,
                        alert,
                    });
                } else if notice.closes() {
                    self.emit(What::PageResolved {
                        host,
                        service,
                        alert,
                    });
                }
            }
        }
    }

    /// Passes a response to a host's engine, which sees it once the host has applied `index`.
    pub(super) fn answer_engine(&self, host: usize, id: u64, index: usize, answer: Option<Answer>) {
        if let Some(process) = self
            .paging
            .as_ref()
            .and_then(|paging| paging.nodes[host].process.as_ref())
        {
            process.notifier.answer(id, index, answer);
        }
    }
}
