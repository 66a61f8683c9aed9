//! A model of Raft (Ongaro, "Consensus: Bridging Theory and Practice", 2014, chapter 3) with the
//! real ledger and expiry state machines.
//!
//! Replication uses the simulated network and disks. Followers acknowledge durable entries, and an
//! entry of the leader's term commits once a majority has it. Vote messages are not modelled: a
//! candidate wins immediately if it reaches a majority whose logs are no newer than its own, and
//! those voters adopt the new term.
//!
//! openraft itself cannot run here, because a seed does not control its async task order. Its crash
//! tests are in `node/consensus/`.

use super::network::{Append, Install, Matched, Message};
use super::registers::Confirming;
use super::{Due, Scenario, Task, World};
use crate::event::What;
use hale_consensus::expiry::{self, Effect, Expiry};
use hale_consensus::ledger::RULES;
use hale_consensus::{Ledger, LedgerEvent};
use hale_executor::run::Event;
use hale_model::Digest;
use hale_model::ledger::{Budget, BudgetLimit, Command, EntryKind, Lease, Signed};
use hale_model::planted::{self, Mistake};
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;

const HEARTBEAT_MS: u64 = 1_000;
/// The number of applied entries between snapshots.
const SNAPSHOT_INTERVAL: usize = 32;
/// A follower that lags by more entries gets a snapshot.
const MAX_LAG: usize = 48;

/// A log entry. A new leader's first entry has no command.
#[derive(Debug, Clone)]
pub(super) struct Slot {
    term: u64,
    command: Option<Arc<Command>>,
}

struct Snapshot {
    applied: usize,
    entries: usize,
    state: Vec<u8>,
}

/// One host's Raft state.
#[derive(Default)]
pub(super) struct Replica {
    log: Vec<Slot>,
    /// The number of durable entries.
    synced: usize,
    /// The number of times that the log was truncated.
    cuts: u32,
    pub(super) term: u64,
    pub(super) commit: usize,
    pub(super) applied: usize,
    pub(super) ledger: Ledger,
    /// The hashes of the audit log's entries.
    pub(super) chain: Vec<Digest>,
    snapshot: Option<Snapshot>,
    /// The length of the prefix that is known to match the leader's log.
    matched: usize,
    /// The last known leader.
    pub(super) leader: Option<usize>,
    pub(super) leads: bool,
    /// On a leader, each follower's durable length. `next` has the index to send from.
    acked: Vec<usize>,
    next: Vec<usize>,
    expiry: Expiry,
    /// The time of the next expiry timer.
    expiry_at_ms: Option<u64>,
    /// The host and request ID that wait for each entry.
    proposals: BTreeMap<usize, (usize, u64)>,
    /// On a leader, the reads that wait for confirmation of its leadership.
    pub(super) confirming: Confirming,
}

impl Replica {
    fn term_at(&self, position: usize) -> Option<u64> {
        self.log.get(position).map(|slot| slot.term)
    }

    fn last(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |s| s.term), self.log.len())
    }

    /// Returns the number of entries that this host may acknowledge.
    fn durable(&self) -> usize {
        match planted::is(Mistake::AckBeforeSync) {
            true => self.log.len(),
            false => self.synced,
        }
    }

    fn follow(&mut self, term: u64) {
        if term > self.term {
            self.term = term;
            self.matched = 0;
            self.leader = None;
        }
        self.leads = false;
        self.proposals.clear();
        self.confirming = Confirming::default();
        self.expiry = Expiry::default();
        self.expiry_at_ms = None;
    }

    /// Simulates a crash that leaves `survives` entries: the durable ones and any prefix of the
    /// rest.
    pub(super) fn crash(&mut self, survives: usize) {
        self.log.truncate(survives);
        self.cuts += 1;
        self.synced = self.log.len();
        self.follow(self.term);
        (self.matched, self.leader) = (0, None);
        self.restore();
    }

    pub(super) fn take_snapshot(&mut self) {
        if let Ok(state) = self.ledger.encode() {
            self.snapshot = Some(Snapshot {
                applied: self.applied,
                entries: self.chain.len(),
                state,
            });
        }
    }

    /// Restores the ledger from the latest snapshot.
    fn restore(&mut self) {
        let usable = self.snapshot.take().filter(|s| s.applied <= self.log.len());
        let state = usable.as_ref().map(|s| Ledger::decode(&s.state));
        let (applied, entries) = usable.as_ref().map_or((0, 0), |s| (s.applied, s.entries));
        self.ledger = state.and_then(Result::ok).unwrap_or_default();
        self.applied = applied;
        self.commit = applied;
        self.chain.truncate(entries);
        self.snapshot = usable;
    }

    pub(super) fn unsynced(&self) -> (usize, usize) {
        (self.synced, self.log.len())
    }
}

impl World {
    /// Gives every host the initial entries: the roster, the rules version and, in 2 of 3
    /// simulations, a global budget.
    pub(super) fn bootstrap(&mut self, scenario: &Scenario) {
        let first = &self.hosts[0].key;
        let mut commands: Vec<Command> = self
            .hosts
            .iter()
            .map(|h| Command::Enrol {
                node: h.key.node_id(),
                host: h.name.clone(),
                entry: hale_audit::enrolment::sign(h.key.node_id(), &h.name, first),
            })
            .collect();
        commands.push(Command::Rules { version: RULES });
        commands.extend(scenario.churn.then(|| self.create_token()).flatten());
        let at_most = self.rng.within(0, 3) as u32;
        let budget = Budget {
            name: "all".into(),
            service: None,
            limit: BudgetLimit::AtMost(at_most),
        };
        let body = hale_model::canonical::to_bytes(&json!({ "budget": budget }));
        if at_most > 0
            && let Ok(body) = body
        {
            let entry = Signed::new(EntryKind::Budget, body, first);
            let by = "operator".to_owned();
            commands.push(Command::SetBudget { budget, by, entry });
            self.emit(What::Budget { at_most });
        }
        let slots = commands.into_iter().map(|c| Slot {
            term: 0,
            command: Some(Arc::new(c)),
        });
        let slots: Vec<Slot> = slots.collect();
        for host in 0..self.hosts.len() {
            let replica = &mut self.hosts[host].replica;
            replica.log = slots.clone();
            (replica.synced, replica.commit) = (slots.len(), slots.len());
            self.apply(host);
        }
    }

    pub(super) fn majority(&self) -> usize {
        self.hosts.len() / 2 + 1
    }

    pub(super) fn is_running(&self, host: usize) -> bool {
        self.hosts[host].up && !self.hosts[host].stopped
    }

    /// Returns the hosts that have a two-way connection to `host`, including itself.
    pub(super) fn reachable_from(&self, host: usize) -> Vec<usize> {
        let is_connected = |other: &usize| {
            self.is_running(*other) && self.can_send(host, *other) && self.can_send(*other, host)
        };
        (0..self.hosts.len()).filter(is_connected).collect()
    }

    /// Returns the leader, if it can commit entries.
    pub(super) fn working_leader(&self) -> Option<usize> {
        let newest = (0..self.hosts.len())
            .filter(|h| self.hosts[*h].replica.leads)
            .max_by_key(|h| self.hosts[*h].replica.term)?;
        // A host with a later term no longer follows it, even if that term has no leader.
        let term = self.hosts[newest].replica.term;
        let mut followers = self.reachable_from(newest);
        followers.retain(|h| self.hosts[*h].replica.term <= term);
        let works = self.is_running(newest)
            && !self.hosts[newest].disk_full
            && followers.len() >= self.majority();
        works.then_some(newest)
    }

    /// Returns the leader if it has applied an entry of its own term, so that its ledger contains
    /// every acknowledged write.
    pub(super) fn reading_leader(&self) -> Option<usize> {
        let leader = self.working_leader()?;
        let replica = &self.hosts[leader].replica;
        let last = replica.applied.checked_sub(1).map(|i| replica.log[i].term);
        (last == Some(replica.term)).then_some(leader)
    }

    pub(super) fn elect(&mut self) {
        let ms = self.rng.within(200, 900);
        self.after(ms, Due::Elect);
        if self.working_leader().is_none() {
            self.elect_another();
        }
    }

    /// Elects an eligible host other than the current leader.
    pub(super) fn elect_another(&mut self) {
        let leads = self.working_leader();
        let all = self.hosts.len();
        let first = self.any_host();
        let electable = (0..all).map(|n| (first + n) % all).find_map(|host| {
            if Some(host) == leads || !self.is_running(host) || self.hosts[host].disk_full {
                return None;
            }
            let last = self.hosts[host].replica.last();
            let mut votes = self.reachable_from(host);
            votes.retain(|v| self.hosts[*v].replica.last() <= last);
            (votes.len() >= self.majority()).then_some((host, votes))
        });
        let Some((host, votes)) = electable else {
            return;
        };
        self.term += 1;
        let term = self.term;
        for voter in votes {
            self.hosts[voter].replica.follow(term);
        }
        self.emit(What::Leads { host, term });
        let (now, all) = (self.clock(host), self.hosts.len());
        let replica = &mut self.hosts[host].replica;
        replica.leads = true;
        replica.leader = Some(host);
        replica.acked = vec![0; all];
        replica.next = vec![replica.log.len(); all];
        let open = expiry::open(&replica.ledger);
        replica.expiry.on(now, expiry::Event::Leading(open));
        self.watch_expiry(host);
        let first = self.write(host, None);
        self.hosts[host].replica.confirming.first = first;
        self.after(HEARTBEAT_MS, Due::Heartbeat { host, term });
    }

    /// Appends an entry to the leader's log, and returns its index.
    pub(super) fn write(&mut self, host: usize, command: Option<Command>) -> usize {
        let replica = &mut self.hosts[host].replica;
        let command = command.map(Arc::new);
        replica.log.push(Slot {
            term: replica.term,
            command,
        });
        let position = replica.log.len();
        self.sync(host);
        self.replicate(host);
        position
    }

    fn sync(&mut self, host: usize) {
        let at = &self.hosts[host];
        let (cuts, upto) = (at.replica.cuts, at.replica.log.len());
        let ms = match at.disk_slow {
            true => self.rng.within(500, 4_000),
            false => self.rng.within(1, 15),
        };
        self.schedule(ms, host, Task::Synced { cuts, upto });
        if planted::is(Mistake::AckBeforeSync) {
            self.on_durable(host);
        }
    }

    pub(super) fn synced(&mut self, host: usize, cuts: u32, upto: usize) {
        if self.hosts[host].replica.cuts != cuts {
            return;
        }
        let replica = &mut self.hosts[host].replica;
        replica.synced = replica.synced.max(upto);
        // A suspended process cannot react yet. The leader's next heartbeat prompts it.
        if !self.hosts[host].stopped {
            self.on_durable(host);
        }
    }

    /// Commits or acknowledges the durable entries, and applies them.
    fn on_durable(&mut self, host: usize) {
        if self.hosts[host].replica.leads {
            self.commit(host);
        } else {
            self.acknowledge(host);
        }
        self.apply(host);
    }

    fn acknowledge(&mut self, host: usize) {
        let replica = &self.hosts[host].replica;
        let (term, len) = (replica.term, replica.matched.min(replica.durable()));
        if let Some(leader) = replica.leader {
            self.send(host, leader, Message::Appended(term, Ok(len)));
        }
    }

    fn replicate(&mut self, host: usize) {
        for to in (0..self.hosts.len()).filter(|to| *to != host) {
            self.send_log(host, to);
        }
    }

    fn send_log(&mut self, host: usize, to: usize) {
        let replica = &self.hosts[host].replica;
        let (term, next) = (replica.term, replica.next[to].min(replica.log.len()));
        if replica.applied > next + MAX_LAG
            && let Ok(state) = replica.ledger.encode()
        {
            let (log, chain) = (
                replica.log[..replica.applied].to_vec(),
                replica.chain.clone(),
            );
            let snapshot = Install {
                term,
                log,
                state,
                chain,
            };
            return self.send(host, to, Message::Install(snapshot));
        }
        let before = (next, next.checked_sub(1).map_or(0, |i| replica.log[i].term));
        let message = Append {
            term,
            before,
            slots: replica.log[next..].to_vec(),
            commit: replica.commit,
        };
        self.send(host, to, Message::Append(message));
    }

    pub(super) fn heartbeat(&mut self, host: usize, term: u64) {
        let at = &self.hosts[host];
        if at.up && at.replica.leads && at.replica.term == term {
            self.replicate(host);
            self.after(HEARTBEAT_MS, Due::Heartbeat { host, term });
        }
    }

    /// Handles the term of a leader's message, and returns whether to process the message.
    pub(super) fn accept_leader(&mut self, from: usize, to: usize, term: u64) -> bool {
        let replica = &mut self.hosts[to].replica;
        if term < replica.term {
            let term = replica.term;
            self.send(to, from, Message::Appended(term, Err(0)));
            return false;
        }
        if term > replica.term || replica.leads {
            replica.follow(term);
        }
        replica.leader = Some(from);
        // A host with a full disk acknowledges nothing.
        !self.hosts[to].disk_full
    }

    pub(super) fn append(&mut self, from: usize, to: usize, append: Append) {
        let term = append.term;
        if !self.accept_leader(from, to, term) {
            return;
        }
        let replica = &mut self.hosts[to].replica;
        let (at, previous_term) = append.before;
        let is_match = at == 0 || replica.term_at(at - 1) == Some(previous_term);
        if !is_match {
            // Back up to the first entry of the conflicting term.
            let last = replica.log.len().min(at).saturating_sub(1);
            let conflict_term = replica.log.get(last).map_or(0, |s| s.term);
            let first = replica.log.iter().position(|s| s.term == conflict_term);
            let len = match replica.log.len() < at {
                true => replica.log.len(),
                false => first.unwrap_or(0),
            };
            return self.send(to, from, Message::Appended(term, Err(len)));
        }
        let mut position = at;
        let mut has_appended = false;
        for slot in append.slots {
            let known = replica.term_at(position);
            if known.is_some_and(|t| t != slot.term) {
                replica.log.truncate(position);
                replica.cuts += 1;
                replica.synced = replica.synced.min(position);
                if replica.applied > position {
                    // A committed entry is being replaced. The oracle will detect the fork.
                    replica.restore();
                }
            }
            if known != Some(slot.term) {
                replica.log.push(slot);
                has_appended = true;
            }
            position += 1;
        }
        replica.matched = replica.matched.max(position);
        replica.commit = replica.commit.max(append.commit.min(replica.matched));
        match has_appended {
            true => self.sync(to),
            false => self.acknowledge(to),
        }
        self.apply(to);
    }

    pub(super) fn install(&mut self, from: usize, to: usize, install: Install) {
        if !self.accept_leader(from, to, install.term) {
            return;
        }
        let (log, state, chain) = (install.log, install.state, install.chain);
        let replica = &mut self.hosts[to].replica;
        let len = log.len();
        if len > replica.applied
            && let Ok(ledger) = Ledger::decode(&state)
        {
            // A late snapshot must not discard the entries that follow it in the same log (Ongaro,
            // 2014, figure 5.3, step 6).
            let last = log.last().map(|s| s.term);
            let is_same = replica.term_at(len - 1) == last;
            if is_same && replica.log.len() > len {
                let tail = replica.log.split_off(len);
                replica.log = log;
                replica.log.extend(tail);
                replica.synced = replica.synced.max(len);
            } else {
                replica.log = log;
                replica.cuts += 1;
                replica.synced = len;
            }
            (replica.ledger, replica.chain) = (ledger, chain);
            (replica.applied, replica.commit) = (len, replica.commit.max(len));
            replica.snapshot = Some(Snapshot {
                applied: len,
                entries: replica.chain.len(),
                state,
            });
            let (frozen, last) = (replica.ledger.frozen().is_some(), replica.chain.last());
            if let (Some(hash), Some(index)) = (last.copied(), replica.chain.len().checked_sub(1)) {
                let index = index as u64;
                self.emit(What::Copied {
                    host: to,
                    index,
                    hash,
                });
            }
            self.notify_runs(to, frozen);
            // A snapshot carries no events, so it may contain grants that the host has not seen.
            let held: Vec<Lease> = self.hosts[to].replica.ledger.leases().cloned().collect();
            for lease in held {
                self.granted(to, &lease);
            }
            self.complete_reads(to);
        }
        let replica = &mut self.hosts[to].replica;
        replica.matched = replica.matched.max(len);
        self.acknowledge(to);
    }

    pub(super) fn appended(&mut self, from: usize, to: usize, term: u64, len: Matched) {
        let replica = &mut self.hosts[to].replica;
        if term > replica.term {
            return replica.follow(term);
        }
        if !replica.leads || term < replica.term {
            return;
        }
        let len = match len {
            Ok(len) => len,
            Err(len) => {
                replica.next[from] = replica.next[from].min(len);
                return self.send_log(to, from);
            }
        };
        replica.acked[from] = replica.acked[from].max(len.min(replica.log.len()));
        replica.next[from] = replica.next[from].max(replica.acked[from]);
        self.commit(to);
        self.apply(to);
    }

    fn commit(&mut self, host: usize) {
        let majority = self.majority();
        let replica = &mut self.hosts[host].replica;
        let mut disks = replica.acked.clone();
        disks[host] = replica.durable();
        disks.sort_unstable_by(|a, b| b.cmp(a));
        let reached = disks[majority - 1];
        let is_own = |len: usize| replica.term_at(len - 1) == Some(replica.term);
        if reached > replica.commit && is_own(reached) {
            replica.commit = reached;
        }
    }

    fn apply(&mut self, host: usize) {
        loop {
            let replica = &mut self.hosts[host].replica;
            let position = replica.applied;
            if position >= replica.commit.min(replica.durable()) {
                return self.complete_reads(host);
            }
            replica.applied += 1;
            let command = replica.log[position].command.clone();
            let Some(command) = command else {
                self.emitted = self.emitted.max(position + 1);
                continue;
            };
            let applied = replica
                .ledger
                .apply(position as u64 + 1, (*command).clone());
            replica
                .chain
                .extend(applied.entries.iter().map(|e| e.hash()));
            let is_first = position >= self.emitted;
            for entry in &applied.entries {
                let (index, hash, previous) = (entry.index, entry.hash(), entry.previous);
                self.emit(match is_first {
                    true => What::Appended {
                        index,
                        hash,
                        previous,
                    },
                    false => What::Copied { host, index, hash },
                });
            }
            self.emitted = self.emitted.max(position + 1);
            for ledger_event in &applied.news {
                if is_first {
                    self.emit_ledger_event(ledger_event);
                }
                self.on_ledger_event(host, ledger_event);
            }
            let replica = &mut self.hosts[host].replica;
            if replica.applied.is_multiple_of(SNAPSHOT_INTERVAL) {
                replica.take_snapshot();
            }
            if let Some((to, ask)) = replica.proposals.remove(&(position + 1)) {
                let answer = Some(applied.answer);
                self.send(host, to, Message::Answered { ask, answer });
            }
        }
    }

    /// Handles an event from a host's own replica of the ledger.
    fn on_ledger_event(&mut self, host: usize, ledger_event: &LedgerEvent) {
        match ledger_event {
            LedgerEvent::Frozen { frozen, .. } => self.notify_runs(host, *frozen),
            LedgerEvent::Granted(lease) => self.granted(host, lease),
            _ => {}
        }
        let now = self.clock(host);
        let replica = &mut self.hosts[host].replica;
        if replica.leads {
            for event in expiry::events_of(ledger_event) {
                replica.expiry.on(now, event);
            }
            self.watch_expiry(host);
        }
    }

    /// Handles a grant from a ledger event or a snapshot.
    fn granted(&mut self, host: usize, lease: &Lease) {
        let at = &mut self.hosts[host];
        if lease.holder != at.key.node_id() {
            return;
        }
        let runs = at.runs.contains_key(&lease.execution)
            || at.journal.contains_key(lease.execution.as_str());
        if let Some(lease) = at.grants.granted(lease.clone(), runs) {
            self.close_orphan(host, lease);
        }
    }

    fn notify_runs(&mut self, host: usize, frozen: bool) {
        let runs: Vec<_> = self.hosts[host].runs.keys().cloned().collect();
        for execution in runs {
            self.reply(1, host, execution, Event::Frozen(frozen));
        }
    }

    fn watch_expiry(&mut self, host: usize) {
        let Some(due) = self.hosts[host].replica.expiry.next_due() else {
            return;
        };
        let at = self.now_ms + self.until(host, due);
        let watched = &mut self.hosts[host].replica.expiry_at_ms;
        if watched.is_none_or(|w| at < w || w < self.now_ms) {
            *watched = Some(at);
            self.schedule(at - self.now_ms, host, Task::Expiry);
        }
    }

    pub(super) fn expire(&mut self, host: usize) {
        let now = self.clock(host);
        let at = &mut self.hosts[host];
        at.replica.expiry_at_ms = None;
        if !at.replica.leads {
            return;
        }
        let effects = at.replica.expiry.on(now, expiry::Event::Tick);
        let is_writable = !at.disk_full;
        for effect in effects {
            let command = match effect {
                Effect::Propose(command) => Some(*command),
                Effect::CloseOrphan(fence) => self.abandon(host, fence),
                Effect::CloseApproval(_) => None,
            };
            if command.is_some() && is_writable {
                self.write(host, command);
            }
        }
        self.watch_expiry(host);
    }

    /// Handles a command that host `from` has sent to host `to`.
    pub(super) fn propose(&mut self, from: usize, to: usize, ask: u64, command: Command) {
        if !self.hosts[to].replica.leads || self.hosts[to].disk_full {
            return self.send(to, from, Message::Answered { ask, answer: None });
        }
        // Register the proposal first, because a single-node group may apply it immediately.
        let position = self.hosts[to].replica.log.len() + 1;
        self.hosts[to]
            .replica
            .proposals
            .insert(position, (from, ask));
        self.write(to, Some(command));
    }
}
