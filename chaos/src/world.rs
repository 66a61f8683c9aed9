//! A deterministic simulation of hosts with the real run and ledger state machines, and with faulty
//! networks, disks and clocks. Elections and replication are modelled ([`group`]).

mod churn;
mod clients;
mod faults;
mod group;
mod network;
mod paging;
mod playbooks;
mod registers;
mod rollout;
mod runs;

pub use faults::{Fault, FaultKind};

use crate::event::{Happened, What};
use crate::queue::Queue;
use crate::rng::Rng;
use clients::Request;
use group::Replica;
use hale_executor::grants::Grants;
use hale_executor::journal::{Finished, JournalRecord};
use hale_executor::run::{Event, Run};
use hale_model::{ExecutionId, HostName, Keypair, Timestamp};
use hale_playbooks::language::Playbook;
use network::Message;
use playbooks::playbook;
use registers::{Planned, Read};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The initial wall clock. Its value is arbitrary.
const EPOCH: Timestamp = Timestamp::from_secs(1_770_000_000);
const TTL_MS: u64 = 10_000;
const REQUEST_TIMEOUT_MS: u64 = 5_000;
/// The TTL of the shared lease that a host holds before it acts.
const SHARED_TTL_MS: u64 = 3_000;
/// The time that the cluster has to settle after the faults.
const SETTLE_MS: u64 = 600_000;

/// The parameters of a simulation.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// The number of hosts. All are voters.
    pub hosts: usize,
    /// The virtual time during which faults and incidents start.
    pub duration_ms: u64,
    /// The number of incidents.
    pub incidents: u64,
    /// The number of faults.
    pub faults: u64,
    /// The number of reads and writes of ledger keys.
    pub operations: u64,
    /// Whether the hosts have a round trip of at least 300 ms, and lose 1 % of their packets, throughout.
    pub wide_area: bool,
    /// Whether hosts are also terminated and replaced, once for every 4 other faults.
    pub churn: bool,
    /// The indices of the faults to omit, for minimizing a schedule.
    pub without: BTreeSet<usize>,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            hosts: 5,
            duration_ms: 600_000,
            incidents: 20,
            faults: 24,
            operations: 36,
            wide_area: false,
            churn: false,
            without: BTreeSet::new(),
        }
    }
}

/// A scheduled event.
#[derive(Debug)]
enum Due {
    Incident(usize),
    /// A host measures the fault that all hosts share.
    Observe {
        host: usize,
        polls: u64,
    },
    /// A task of a host in one boot. It is dropped if the host has crashed since.
    Task {
        host: usize,
        boot: u32,
        task: Task,
    },
    /// A message reaches a host.
    Message {
        from: usize,
        to: usize,
        message: Message,
    },
    /// A leader sends a heartbeat.
    Heartbeat {
        host: usize,
        term: u64,
    },
    /// A client writes or reads a key at a host.
    Operation(Planned),
    /// An election is held if there is no working leader.
    Elect,
    /// The hosts run their checks and their notification engines.
    PagingTick,
    FaultStart(usize),
    FaultEnd(usize),
    /// A new node asks for the name of a terminated host.
    Join(usize),
}

#[derive(Debug)]
enum Task {
    /// An event for a run.
    ForRun(ExecutionId, Box<Event>),
    /// A log sync completes. It is ignored if the log has been truncated since.
    Synced { cuts: u32, upto: usize },
    /// A leader's next expiry timer fires.
    Expiry,
    /// The host submits the reports in its outbox, and retries until they are acknowledged.
    SubmitReports,
    /// The restarted host recovers its interrupted runs.
    Recover,
    /// The host's probes have finished.
    ProbesDone(ExecutionId),
}

struct Host {
    name: HostName,
    key: Keypair,
    /// The key of the next node on this host, once the current one is terminated.
    successor: Option<Keypair>,
    up: bool,
    boot: u32,
    booted_ms: u64,
    /// Whether the host is suspended, as by SIGSTOP. Its clock keeps running.
    stopped: bool,
    /// The events that are deferred until it resumes.
    deferred: VecDeque<Due>,
    disk_full: bool,
    disk_slow: bool,
    /// The drift of its monotonic clock.
    drift_ppm: i64,
    /// The offset of its wall clock.
    wall_ms: i64,
    /// The journal on its disk.
    journal: BTreeMap<String, Vec<(u64, JournalRecord)>>,
    runs: BTreeMap<ExecutionId, Run>,
    /// The next timer of each run.
    wakes: BTreeMap<ExecutionId, u64>,
    grants: Grants,
    /// Reports the ledger has not acknowledged; on disk.
    outbox: BTreeMap<ExecutionId, Finished>,
    replica: Replica,
    /// Its pending requests to the leader, by ID.
    requests: BTreeMap<u64, Request>,
    /// The reads that wait for the log to be applied up to their index.
    reads: Vec<Read>,
}

/// The state of a simulation.
pub struct World {
    rng: Rng,
    now_ms: u64,
    queue: Queue<u64, Due>,
    hosts: Vec<Host>,
    /// The blocked links, as pairs of sender and receiver.
    cuts: BTreeSet<(usize, usize)>,
    /// The packet loss rate, per mille.
    loss: u64,
    is_wide_area: bool,
    /// The highest term so far.
    term: u64,
    /// The number of log entries whose events have been emitted.
    emitted: usize,
    /// Whether the ledger is frozen, according to the emitted events.
    is_frozen: bool,
    last_request: u64,
    faults: Vec<Fault>,
    /// The indices of the active faults.
    active: BTreeSet<usize>,
    log: Vec<Happened>,
    end_ms: u64,
    playbooks: [Playbook; 2],
    paging: Option<paging::Paging>,
    shared_fault: Option<rollout::SharedFault>,
}

impl World {
    /// Runs the simulation of a seed and returns its events.
    pub fn run(seed: u64, scenario: &Scenario) -> Vec<Happened> {
        Self::new(seed, scenario).run_to_end()
    }

    fn run_to_end(mut self) -> Vec<Happened> {
        while let Some((at, due)) = self.queue.pop_until(self.end_ms + SETTLE_MS + 1) {
            self.now_ms = at;
            self.dispatch(due);
        }
        self.end();
        self.log
    }

    /// Returns the fault schedule of a seed, including omitted faults.
    pub fn faults(seed: u64, scenario: &Scenario) -> Vec<Fault> {
        Self::new(seed, scenario).faults
    }

    fn new(seed: u64, scenario: &Scenario) -> Self {
        let mut rng = Rng::new(seed);
        let hosts = (0..scenario.hosts.max(1)).filter_map(|n| {
            let mut secret = [0; 32];
            secret[..8].copy_from_slice(&(n as u64 + 1).to_be_bytes());
            Some(Host {
                name: HostName::new(format!("host-{n}")).ok()?,
                key: Keypair::from_seed(&secret),
                successor: None,
                up: true,
                boot: 0,
                booted_ms: 0,
                stopped: false,
                deferred: VecDeque::new(),
                disk_full: false,
                disk_slow: false,
                drift_ppm: rng.within(0, 2000) as i64 - 1000,
                wall_ms: 0,
                journal: BTreeMap::new(),
                runs: BTreeMap::new(),
                wakes: BTreeMap::new(),
                grants: Grants::default(),
                outbox: BTreeMap::new(),
                replica: Replica::default(),
                requests: BTreeMap::new(),
                reads: vec![],
            })
        });
        let hosts: Vec<Host> = hosts.collect();
        let mut world = Self {
            now_ms: 0,
            queue: Queue::new(),
            hosts,
            cuts: BTreeSet::new(),
            loss: network::usual_loss(scenario.wide_area),
            is_wide_area: scenario.wide_area,
            term: 0,
            emitted: 0,
            is_frozen: false,
            last_request: 0,
            faults: vec![],
            active: BTreeSet::new(),
            log: Vec::new(),
            end_ms: scenario.duration_ms,
            playbooks: [playbook(true), playbook(false)],
            paging: None,
            shared_fault: None,
            rng,
        };
        world.plan_faults(scenario);
        world.bootstrap(scenario);
        for _ in 0..scenario.incidents {
            let at = world.rng.within(1_000, scenario.duration_ms);
            let host = world.any_host();
            world.at(at, Due::Incident(host));
        }
        world.plan_operations(scenario);
        world.at(1, Due::Elect);
        world
    }

    fn any_host(&mut self) -> usize {
        self.rng.within(0, self.hosts.len() as u64) as usize
    }

    fn at(&mut self, at_ms: u64, due: Due) {
        self.queue.push(at_ms.max(self.now_ms), due);
    }

    fn after(&mut self, ms: u64, due: Due) {
        self.at(self.now_ms + ms, due);
    }

    fn schedule(&mut self, ms: u64, host: usize, task: Task) {
        let boot = self.hosts[host].boot;
        self.after(ms, Due::Task { host, boot, task });
    }

    fn emit(&mut self, what: What) {
        self.log.push(Happened {
            at_ms: self.now_ms,
            what,
        });
    }

    /// Returns a host's wall clock.
    fn wall(&self, host: usize) -> Timestamp {
        let ms = self.now_ms as i64 + self.hosts[host].wall_ms;
        Timestamp::from_millis(EPOCH.as_millis() + ms)
    }

    /// Returns a host's monotonic time since boot.
    fn clock(&self, host: usize) -> Duration {
        let host = &self.hosts[host];
        let ms = (self.now_ms - host.booted_ms) as i64;
        Duration::from_millis((ms + ms * host.drift_ppm / 1_000_000).max(0) as u64)
    }

    /// Returns the milliseconds until a host's clock reaches `when`, allowing for drift.
    fn until(&self, host: usize, when: Duration) -> u64 {
        let remaining = when.saturating_sub(self.clock(host)).as_millis() as u64;
        remaining + remaining / 500 + 2
    }

    fn dispatch(&mut self, due: Due) {
        let target = match &due {
            // The kernel completes a suspended process's pending I/O.
            Due::Task {
                task: Task::Synced { .. },
                ..
            } => None,
            Due::Incident(host) | Due::Task { host, .. } | Due::Heartbeat { host, .. } => {
                Some(*host)
            }
            Due::Observe { host, .. } => Some(*host),
            Due::Operation(planned) => Some(planned.host),
            Due::Message { to, .. } => Some(*to),
            Due::Elect | Due::PagingTick | Due::FaultStart(_) | Due::FaultEnd(_) => None,
            Due::Join(_) => None,
        };
        if let Some(host) = target.filter(|h| self.hosts[*h].stopped) {
            self.hosts[host].deferred.push_back(due);
            return;
        }
        match due {
            Due::Incident(host) => self.incident(host),
            Due::Task { host, boot, .. } if !self.is_alive(host, boot) => {}
            Due::Task { host, task, .. } => match task {
                Task::ForRun(execution, event) => self.step(host, &execution, *event),
                Task::Synced { cuts, upto } => self.synced(host, cuts, upto),
                Task::Expiry => self.expire(host),
                Task::SubmitReports => self.submit_reports(host),
                Task::Recover => self.recover(host),
                Task::ProbesDone(id) => self.release_shared(host, id),
            },
            Due::Message { from, to, message } => self.receive(from, to, message),
            Due::Heartbeat { host, term } => self.heartbeat(host, term),
            Due::Operation(planned) => self.operation(planned),
            Due::Observe { host, polls } => self.observe_fault(host, polls),
            Due::PagingTick => self.tick_paging(),
            Due::Elect => self.elect(),
            Due::Join(host) => self.join(host),
            Due::FaultStart(fault) => self.start_fault(fault),
            Due::FaultEnd(fault) => self.end_fault(fault),
        }
    }

    fn is_alive(&self, host: usize, boot: u32) -> bool {
        self.hosts[host].up && self.hosts[host].boot == boot
    }

    /// Emits the final state, after the cluster has had time to settle.
    fn end(&mut self) {
        self.emit(What::Quiet);
        for host in 0..self.hosts.len() {
            let entries = self.hosts[host].replica.chain.len() as u64;
            self.emit(What::Ends { host, entries });
        }
    }
}
