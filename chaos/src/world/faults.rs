//! The simulation's faults. The whole schedule is generated from the seed in advance, so that
//! omitting one fault does not change the others.

use super::network::usual_loss;
use super::playbooks::setup;
use super::{Due, REQUEST_TIMEOUT_MS, Scenario, Task, World};
use crate::event::What;
use hale_executor::grants::Grants;
use hale_executor::journal::{self, Recovery};
use hale_executor::run::{Event, Run};
use hale_model::ExecutionId;
use hale_model::ledger::Lease;
use serde::Serialize;
use std::collections::BTreeSet;

/// A kind of fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// A host crashes and may lose unsynced writes.
    Crash(usize),
    /// A host is suspended, as by SIGSTOP, and resumes later.
    Stop(usize),
    /// A host is isolated.
    CutOff(usize),
    /// Traffic from the first host to the second is dropped.
    OneWay(usize, usize),
    /// These hosts are partitioned from the others.
    Partition(Vec<usize>),
    /// Packets are lost at this rate, per mille.
    Loss(u64),
    /// A host's disk rejects writes.
    DiskFull(usize),
    /// A host's writes take seconds.
    DiskSlow(usize),
    /// A host's wall clock jumps by this many milliseconds, and later back.
    ClockJump(usize, i64),
    /// A healthy leader is replaced.
    Election,
    /// An operator freezes the cluster.
    Freeze,
    /// All hosts lose power just as one receives the acknowledgement of its record.
    PowerLoss,
    /// A host is terminated with its journal, and a new node later takes its name.
    Replace(usize),
}

/// A scheduled fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Fault {
    /// The start, in milliseconds since the start of the simulation.
    pub from_ms: u64,
    /// The end.
    pub until_ms: u64,
    /// The kind of fault.
    pub kind: FaultKind,
}

impl World {
    pub(super) fn plan_faults(&mut self, scenario: &Scenario) {
        let faults = scenario.faults as usize;
        let replacements = if scenario.churn { faults / 4 } else { 0 };
        for number in 0..faults + replacements {
            let mut fault = self.plan_fault(scenario.duration_ms);
            if number >= faults {
                fault.kind = FaultKind::Replace(self.any_host());
            }
            if !scenario.without.contains(&number) {
                self.at(fault.from_ms, Due::FaultStart(number));
                self.at(fault.until_ms, Due::FaultEnd(number));
            }
            self.faults.push(fault);
        }
    }

    fn plan_fault(&mut self, duration_ms: u64) -> Fault {
        let from_ms = self.rng.within(0, duration_ms);
        let length_ms = self.rng.within(100, 90_000);
        let (host, other) = (self.any_host(), self.any_host());
        let kind = match self.rng.within(0, 17) {
            0..=4 => FaultKind::Crash(host),
            5 => FaultKind::Stop(host),
            6 => FaultKind::CutOff(host),
            7 => FaultKind::OneWay(host, other),
            8..=9 => {
                let some = (0..self.hosts.len()).filter(|_| self.rng.chance(500));
                FaultKind::Partition(some.collect())
            }
            10 => FaultKind::Loss(self.rng.within(100, 600)),
            11 => FaultKind::DiskFull(host),
            12 => FaultKind::DiskSlow(host),
            13 => FaultKind::ClockJump(host, self.rng.within(0, 1_200_000) as i64 - 900_000),
            14 => FaultKind::Election,
            15 => FaultKind::Freeze,
            _ => FaultKind::PowerLoss,
        };
        let until_ms = (from_ms + length_ms).min(duration_ms);
        Fault {
            from_ms,
            until_ms,
            kind,
        }
    }

    pub(super) fn start_fault(&mut self, number: usize) {
        let kind = self.faults[number].kind.clone();
        self.emit(What::Fault {
            fault: format!("{number} begins: {kind:?}"),
        });
        self.active.insert(number);
        match kind {
            FaultKind::Crash(host) => self.crash(host),
            FaultKind::Replace(host) => self.terminate(host),
            FaultKind::ClockJump(host, ms) => self.hosts[host].wall_ms += ms,
            FaultKind::Election => self.elect_another(),
            FaultKind::Freeze => self.set_frozen(true),
            // See `lose_power`.
            FaultKind::PowerLoss => {}
            _ => self.apply_active_faults(),
        }
    }

    pub(super) fn end_fault(&mut self, number: usize) {
        let kind = self.faults[number].kind.clone();
        if self.active.remove(&number) {
            self.emit(What::Fault {
                fault: format!("{number} ends: {kind:?}"),
            });
        }
        match kind {
            FaultKind::Crash(host) => self.restart(host),
            FaultKind::Replace(host) => self.join(host),
            FaultKind::ClockJump(host, ms) => self.hosts[host].wall_ms -= ms,
            FaultKind::PowerLoss => (0..self.hosts.len()).for_each(|host| self.restart(host)),
            FaultKind::Election => {}
            FaultKind::Freeze => {
                if self.is_active(|k| *k == FaultKind::Freeze) {
                    return;
                }
                // Retry until the thaw takes effect.
                if self.is_frozen || self.now_ms < self.end_ms + REQUEST_TIMEOUT_MS {
                    self.set_frozen(false);
                    self.after(REQUEST_TIMEOUT_MS, Due::FaultEnd(number));
                }
            }
            _ => self.apply_active_faults(),
        }
    }

    /// Crashes all hosts if a power loss is armed.
    pub(super) fn lose_power(&mut self) {
        let armed = |n: &&usize| self.faults[**n].kind == FaultKind::PowerLoss;
        let Some(number) = self.active.iter().find(armed).copied() else {
            return;
        };
        self.active.remove(&number);
        self.emit(What::Fault {
            fault: format!("{number}: all hosts lose their power"),
        });
        for host in 0..self.hosts.len() {
            self.crash(host);
        }
    }

    fn is_active(&self, predicate: impl Fn(&FaultKind) -> bool) -> bool {
        self.active.iter().any(|n| predicate(&self.faults[*n].kind))
    }

    /// Recomputes the state of the network, disks and suspended hosts from the active faults.
    fn apply_active_faults(&mut self) {
        let all: Vec<usize> = (0..self.hosts.len()).collect();
        let mut cuts = BTreeSet::new();
        let mut loss = usual_loss(self.is_wide_area);
        for number in &self.active {
            let inside: &[usize] = match &self.faults[*number].kind {
                FaultKind::CutOff(host) => std::slice::from_ref(host),
                FaultKind::Partition(hosts) => hosts,
                FaultKind::OneWay(from, to) => {
                    cuts.insert((*from, *to));
                    continue;
                }
                FaultKind::Loss(per_mille) => {
                    loss = loss.max(*per_mille);
                    continue;
                }
                _ => continue,
            };
            for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (*a, *b))) {
                if inside.contains(&a) != inside.contains(&b) {
                    cuts.insert((a, b));
                }
            }
        }
        (self.cuts, self.loss) = (cuts, loss);
        for host in all {
            self.hosts[host].disk_full = self.is_active(|k| *k == FaultKind::DiskFull(host));
            self.hosts[host].disk_slow = self.is_active(|k| *k == FaultKind::DiskSlow(host));
            let was_stopped = self.hosts[host].stopped;
            self.hosts[host].stopped = self.is_active(|k| *k == FaultKind::Stop(host));
            if was_stopped && !self.hosts[host].stopped {
                for due in std::mem::take(&mut self.hosts[host].deferred) {
                    self.after(0, due);
                }
            }
        }
    }

    pub(super) fn crash(&mut self, host: usize) {
        if !self.hosts[host].up {
            return;
        }
        // Unsynced writes may be lost: the tail of the log, and each run's last journal record.
        let (synced, written) = self.hosts[host].replica.unsynced();
        let survives = self.rng.within(synced as u64, written as u64 + 1) as usize;
        let lose = self.rng.chance(500);
        let at = &mut self.hosts[host];
        at.up = false;
        at.deferred.clear();
        at.requests.clear();
        at.reads.clear();
        at.wakes.clear();
        at.grants = Grants::default();
        at.replica.crash(survives);
        for (execution, run) in std::mem::take(&mut at.runs) {
            let unconfirmed = run.running().doing == "writes its journal";
            if lose
                && unconfirmed
                && let Some(records) = at.journal.get_mut(execution.as_str())
            {
                records.pop();
            }
        }
    }

    pub(super) fn restart(&mut self, host: usize) {
        let at = &self.hosts[host];
        if at.up || at.successor.is_some() || self.is_active(|k| *k == FaultKind::Crash(host)) {
            return;
        }
        let now_ms = self.now_ms;
        let at = &mut self.hosts[host];
        at.up = true;
        at.boot += 1;
        at.booted_ms = now_ms;
        self.schedule(100, host, Task::Recover);
        self.schedule(1, host, Task::SubmitReports);
    }

    /// Recovers the runs in a host's journal, once a leader can report the state of their leases.
    pub(super) fn recover(&mut self, host: usize) {
        let leader = self.reading_leader();
        let Some(leader) = leader.filter(|l| {
            let (to, back) = (self.can_send(host, *l), self.can_send(*l, host));
            to && back && self.hosts[host].replica.leader.is_some()
        }) else {
            return self.schedule(1_000, host, Task::Recover);
        };
        let node = self.hosts[host].key.node_id();
        let own = |l: &&Lease| l.holder == node;
        let ledger = &self.hosts[leader].replica.ledger;
        let own: Vec<Lease> = ledger.leases().filter(own).cloned().collect();
        for lease in own {
            let at = &mut self.hosts[host];
            let is_known = at.journal.contains_key(lease.execution.as_str())
                || at.outbox.contains_key(&lease.execution);
            if !is_known {
                at.grants.ended(&lease.execution, true);
                self.close_orphan(host, lease);
            }
        }
        for (name, records) in self.hosts[host].journal.clone() {
            let Ok(execution) = ExecutionId::new(name.clone()) else {
                continue;
            };
            let at = &self.hosts[host];
            if at.outbox.contains_key(&execution) || at.runs.contains_key(&execution) {
                continue;
            }
            match journal::recover(&records) {
                Recovery::HandOver(finished, _) => {
                    self.hosts[host].outbox.insert(execution, *finished);
                }
                Recovery::TakeUp(progressed) => {
                    let idempotent = progressed.intent.plan.idempotent;
                    let playbook = self.playbooks[usize::from(!idempotent)].clone();
                    let run =
                        Run::recovered(setup(progressed.intent.clone(), playbook), *progressed);
                    self.hosts[host].runs.insert(execution.clone(), run);
                    let ledger = &self.hosts[leader].replica.ledger;
                    let frozen = ledger.frozen().is_some();
                    let is_of_run = |l: &&Lease| l.execution == execution;
                    let lease = ledger.leases().find(is_of_run).cloned();
                    let is_open = self.rng.chance(700);
                    self.step(host, &execution, Event::Frozen(frozen));
                    self.step(host, &execution, Event::Resume { lease, is_open });
                }
                Recovery::Lost => {
                    self.hosts[host].journal.remove(&name);
                }
            }
        }
        self.schedule(1, host, Task::SubmitReports);
    }
}
