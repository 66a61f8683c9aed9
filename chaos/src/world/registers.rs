//! Clients that read and write ledger keys through any host. A key is the budget of an unused
//! service.
//!
//! Reads use the read index protocol, as Hale does (Ongaro, 2014, section 6.4). The leader confirms
//! its leadership with a majority and returns an index, and the host responds from its own replica
//! once it has applied that index.

use super::clients::Request;
use super::network::Message;
use super::{Due, Scenario, World};
use crate::event::{Operation, Outcome, What};
use hale_model::ServiceName;
use hale_model::ledger::{Answer, Budget, BudgetLimit, Command, EntryKind, Signed};
use hale_model::planted::{self, Mistake};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const KEYS: u64 = 2;
/// The number of operations in a burst.
const BURST_SIZE: u64 = 4;
/// The duration of a burst.
const BURST_MS: u64 = 3_000;

/// A scheduled client operation.
#[derive(Debug)]
pub(super) struct Planned {
    pub(super) host: usize,
    key: usize,
    /// The value to write, or `None` for a read.
    writes: Option<u32>,
}

/// A read that waits for the log to be applied.
#[derive(Debug)]
pub(super) struct Read {
    ask: u64,
    key: usize,
    /// The read index.
    index: usize,
}

/// The reads for which a leader is confirming its leadership.
#[derive(Debug, Default)]
pub(super) struct Confirming {
    /// The index of the leader's first entry. Earlier entries may be committed without its
    /// knowledge.
    pub(super) first: usize,
    rounds: BTreeMap<u64, Round>,
}

#[derive(Debug)]
struct Round {
    /// The requesting host and its request ID.
    request: (usize, u64),
    index: usize,
    /// The hosts that have confirmed.
    by: BTreeSet<usize>,
}

fn name_of(key: usize) -> String {
    format!("r{key}")
}

/// Returns the write that setting this budget represents.
pub(super) fn write_of(budget: &Budget) -> Option<Operation> {
    match budget.limit {
        BudgetLimit::AtMost(value) => Some(Operation::Write {
            key: budget.name.clone(),
            value: u64::from(value),
        }),
        _ => None,
    }
}

impl World {
    pub(super) fn plan_operations(&mut self, scenario: &Scenario) {
        let mut from = 0;
        for n in 0..scenario.operations {
            if n % BURST_SIZE == 0 {
                from = self.rng.within(1_000, scenario.duration_ms);
            }
            let at = from + self.rng.within(0, BURST_MS);
            let host = self.any_host();
            let key = self.rng.within(0, KEYS) as usize;
            let writes = self.rng.chance(400).then_some(n as u32 + 1);
            self.at(at, Due::Operation(Planned { host, key, writes }));
        }
    }

    pub(super) fn operation(&mut self, planned: Planned) {
        let Planned { host, key, writes } = planned;
        if !self.hosts[host].up {
            return;
        }
        match writes {
            Some(value) => self.write_key(host, key, value),
            None => self.read_key(host, key),
        }
    }

    fn write_key(&mut self, host: usize, key: usize, value: u32) {
        let Ok(unused) = ServiceName::new("nothing") else {
            return;
        };
        let budget = Budget {
            name: name_of(key),
            service: Some(unused),
            limit: BudgetLimit::AtMost(value),
        };
        let Ok(body) = hale_model::canonical::to_bytes(&json!({ "budget": budget })) else {
            return;
        };
        let entry = Signed::new(EntryKind::Budget, body, &self.hosts[host].key);
        let by = "client".to_owned();
        self.submit(
            host,
            Command::SetBudget { budget, by, entry },
            Request::Write,
        );
    }

    fn read_key(&mut self, host: usize, key: usize) {
        let Some(leader) = self.hosts[host].replica.leader else {
            return;
        };
        let operation = Operation::Read { key: name_of(key) };
        let ask = self.track(host, Some(operation), Request::Read(key));
        self.send(host, leader, Message::ReadIndex { ask });
    }

    /// Handles a request for a read index.
    pub(super) fn read_index(&mut self, from: usize, to: usize, ask: u64) {
        let alone = self.majority() == 1;
        let replica = &mut self.hosts[to].replica;
        if !replica.leads {
            return;
        }
        let (term, index) = (replica.term, replica.commit.max(replica.confirming.first));
        if alone || planted::is(Mistake::ReadUnconfirmed) {
            return self.send(to, from, Message::ReadAt { ask, index });
        }
        self.last_request += 1;
        let round = self.last_request;
        let (request, by) = ((from, ask), [to].into());
        let pending = Round { request, index, by };
        replica.confirming.rounds.insert(round, pending);
        for other in (0..self.hosts.len()).filter(|other| *other != to) {
            self.send(to, other, Message::Confirm { term, round });
        }
    }

    pub(super) fn confirm(&mut self, from: usize, to: usize, term: u64, round: u64) {
        if self.accept_leader(from, to, term) {
            self.send(to, from, Message::Confirmed { term, round });
        }
    }

    pub(super) fn confirmed(&mut self, from: usize, to: usize, term: u64, round: u64) {
        let majority = self.majority();
        let replica = &mut self.hosts[to].replica;
        if !replica.leads || replica.term != term {
            return;
        }
        let rounds = &mut replica.confirming.rounds;
        let Some(pending) = rounds.get_mut(&round) else {
            return;
        };
        pending.by.insert(from);
        if pending.by.len() >= majority
            && let Some(Round { request, index, .. }) = rounds.remove(&round)
        {
            let (requester, ask) = request;
            self.send(to, requester, Message::ReadAt { ask, index });
        }
    }

    /// Handles the leader's response with a read index.
    pub(super) fn read_at(&mut self, host: usize, ask: u64, index: usize) {
        match self.hosts[host].requests.remove(&ask) {
            Some(Request::Read(key)) => {
                self.hosts[host].reads.push(Read { ask, key, index });
                self.complete_reads(host);
            }
            Some(Request::Engine(id)) => {
                self.answer_engine(host, id, index, Some(Answer::Done { entry: None }))
            }
            _ => {}
        }
    }

    /// Completes the reads whose index has been applied.
    pub(super) fn complete_reads(&mut self, host: usize) {
        let at = &mut self.hosts[host];
        let applied = at.replica.applied;
        let ready: Vec<Read> = at.reads.extract_if(.., |r| r.index <= applied).collect();
        for Read { ask, key, .. } in ready {
            let ledger = &self.hosts[host].replica.ledger;
            let budget = ledger.budget(&name_of(key));
            let value = budget.and_then(|b| match b.limit {
                BudgetLimit::AtMost(value) => Some(u64::from(value)),
                _ => None,
            });
            let outcome = Outcome::Value(value);
            self.emit(What::Answered { ask, outcome });
        }
    }
}
