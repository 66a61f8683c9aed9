//! The simulated hosts' requests to the leader, and the events that record their responses.

use super::network::Message;
use super::registers;
use super::{REQUEST_TIMEOUT_MS, SHARED_TTL_MS, TTL_MS, Task, World};
use crate::event::{Operation, Outcome, What};
use hale_consensus::LedgerEvent;
use hale_executor::journal::{self, JournalRecord};
use hale_executor::plan;
use hale_executor::run::Event;
use hale_model::ledger::{
    Acquire, Answer, Command, EntryKind, Lease, LedgerError, Look, ROLLOUT_TURN, Refusal, Scope,
    Signed, WaitsFor,
};
use hale_model::{ExecutionId, Fence};
use serde_json::json;

/// A request that awaits a response.
#[derive(Debug, Clone)]
pub(super) enum Request {
    Acquire(ExecutionId, u64),
    Renew(ExecutionId, u64),
    /// The report of a run, and the grant that it closes.
    Close(ExecutionId, Fence),
    /// A report without a grant.
    Record(ExecutionId),
    /// A freeze, a thaw or a change to a shared lease, whose response has no effect.
    Untracked,
    /// A client writes a key.
    Write,
    /// A client reads this key.
    Read(usize),
    /// A proposal or a read of the notification engine, with its ID there.
    Engine(u64),
}

impl World {
    /// Sends a command to the node that this host considers the leader.
    pub(super) fn submit(&mut self, host: usize, command: Command, request: Request) {
        let Some(leader) = self.hosts[host].replica.leader else {
            return;
        };
        let ask = self.track(host, operation(&command, &request), request);
        let command = Box::new(command);
        self.send(host, leader, Message::Propose { ask, command });
    }

    /// Registers a request, records its operation in the history, and returns its ID.
    pub(super) fn track(&mut self, host: usize, op: Option<Operation>, request: Request) -> u64 {
        self.last_request += 1;
        let ask = self.last_request;
        if let Some(operation) = op {
            self.emit(What::Asked {
                ask,
                host,
                operation,
            });
        }
        self.hosts[host].requests.insert(ask, request);
        ask
    }

    pub(super) fn request_lease(&mut self, host: usize, execution: ExecutionId, ask: u64) {
        if let Some(acquire) = self.acquire(host, &execution) {
            let request = Request::Acquire(execution.clone(), ask);
            self.submit(host, Command::Acquire(acquire), request);
        }
        // Schedule the client's timeout. The real response may arrive before or after it.
        let answer = Err(LedgerError::NoLeader(REQUEST_TIMEOUT_MS));
        let event = Event::Leased { ask, answer };
        self.reply(REQUEST_TIMEOUT_MS, host, execution, event);
    }

    pub(super) fn request_renewal(
        &mut self,
        host: usize,
        execution: ExecutionId,
        ask: u64,
        fence: Fence,
    ) {
        let command = Command::Renew {
            fence,
            holder: self.hosts[host].key.node_id(),
            ttl_ms: TTL_MS,
        };
        self.submit(host, command, Request::Renew(execution.clone(), ask));
        let answer = Err(LedgerError::NoLeader(REQUEST_TIMEOUT_MS));
        let event = Event::Renewed { ask, answer };
        self.reply(REQUEST_TIMEOUT_MS, host, execution, event);
    }

    pub(super) fn on_response(&mut self, host: usize, ask: u64, answer: Option<Answer>) {
        let Some(request) = self.hosts[host].requests.remove(&ask) else {
            return;
        };
        if let Request::Engine(id) = request {
            return self.answer_engine(host, id, 0, answer);
        }
        let is_logged = !matches!(request, Request::Untracked | Request::Record(_));
        let Some(answer) = answer else {
            if is_logged {
                self.emit(What::Unanswered { ask });
            }
            return;
        };
        if is_logged {
            let outcome = outcome(&request, &answer);
            self.emit(What::Answered { ask, outcome });
        }
        match request {
            Request::Acquire(execution, ask) => {
                let answer = Ok(answer);
                self.step(host, &execution, Event::Leased { ask, answer });
            }
            Request::Renew(execution, ask) => {
                let answer = Ok(answer);
                self.step(host, &execution, Event::Renewed { ask, answer });
            }
            Request::Close(execution, fence) => {
                self.recorded(host, &execution, Some(fence), answer)
            }
            Request::Record(execution) => self.recorded(host, &execution, None, answer),
            Request::Untracked | Request::Write | Request::Read(_) | Request::Engine(_) => {}
        }
    }

    /// Requests a shared lease and schedules its release, whether or not it is granted.
    /// Occasionally the release comes long after the TTL.
    pub(super) fn acquire_shared(&mut self, host: usize, id: &ExecutionId) {
        let is_late = self.rng.chance(100);
        let for_ms = match is_late {
            true => 10 * SHARED_TTL_MS,
            false => self.rng.within(1, SHARED_TTL_MS),
        };
        let look = Look {
            scope: Scope::Host(self.hosts[host].name.clone()),
            node: self.hosts[host].key.node_id(),
            ttl_ms: SHARED_TTL_MS,
            id: id.clone(),
        };
        self.submit(host, Command::Look(look), Request::Untracked);
        self.schedule(for_ms, host, Task::ProbesDone(id.clone()));
    }

    pub(super) fn release_shared(&mut self, host: usize, id: ExecutionId) {
        self.emit(What::GivesBack { id: id.clone() });
        let node = self.hosts[host].key.node_id();
        self.submit(host, Command::EndLook { node, id }, Request::Untracked);
    }

    fn recorded(
        &mut self,
        host: usize,
        execution: &ExecutionId,
        closes: Option<Fence>,
        answer: Answer,
    ) {
        match answer {
            Answer::Done { entry: Some(e) } => self.emit(What::Acknowledged {
                index: e.index,
                hash: e.hash,
            }),
            Answer::Done { entry: None } | Answer::Refused(Refusal::AlreadyClosed(_)) => {}
            _ => return,
        }
        let at = &mut self.hosts[host];
        // A late response may belong to an earlier report, or to one that is no longer pending.
        let pending = at.outbox.get(execution).map(|f| f.close.map(|c| c.fence));
        if pending != Some(closes) {
            return self.lose_power();
        }
        let successor = at.outbox.remove(execution).and_then(|f| f.successor);
        at.journal.remove(execution.as_str());
        if let Some(lease) = at.grants.ended(execution, closes.is_some()) {
            self.close_orphan(host, lease);
        }
        if let Some(successor) = successor {
            let at = &mut self.hosts[host];
            let name = successor.intent.plan.execution.to_string();
            at.journal
                .insert(name, vec![(0, JournalRecord::Successor(successor))]);
            self.schedule(1, host, Task::Recover);
        }
        self.lose_power();
    }

    /// Closes a grant that belongs to no run as abandoned.
    pub(super) fn close_orphan(&mut self, host: usize, lease: Lease) {
        let wall = self.wall(host);
        let at = &mut self.hosts[host];
        let finished = journal::orphan(&lease, "simulated", &at.name, wall);
        at.outbox.insert(lease.execution, finished);
        self.schedule(1, host, Task::SubmitReports);
    }

    pub(super) fn submit_reports(&mut self, host: usize) {
        if self.hosts[host].outbox.is_empty() {
            return;
        }
        let waiting: Vec<_> = self.hosts[host].outbox.clone().into_iter().collect();
        for (execution, finished) in waiting {
            let key = &self.hosts[host].key;
            let fence = finished.close.map(|c| c.fence);
            let record = hale_audit::record::of(&finished.report, key.node_id(), fence);
            let entry = hale_audit::record::sign(&record, key);
            let (command, ask) = match finished.close {
                Some(c) => {
                    let close = Command::Close {
                        fence: c.fence,
                        holder: key.node_id(),
                        disposition: c.disposition,
                        outcome: finished.report.outcome.status,
                        entry,
                    };
                    (close, Request::Close(execution, c.fence))
                }
                None => (Command::Append { entry }, Request::Record(execution)),
            };
            self.submit(host, command, ask);
        }
        self.schedule(2_000, host, Task::SubmitReports);
    }

    fn acquire(&self, host: usize, execution: &ExecutionId) -> Option<Acquire> {
        let host = &self.hosts[host];
        let run = host.runs.get(execution)?;
        let intent = run.intent();
        let (plan, decision) = (&intent.plan, intent.decision.as_ref());
        let (mode, at) = (&intent.mode, intent.started_at);
        let (service, pacing) = self.rollout_claim().filter(|_| !run.is_successor()).unzip();
        let body = plan::intent(plan, run.playbook(), decision, mode, at, pacing, None).ok()?;
        Some(Acquire {
            scope: plan.scope.clone(),
            holder: host.key.node_id(),
            ttl_ms: TTL_MS,
            execution: plan.execution.clone(),
            plan_digest: plan.digest().ok()?,
            playbook: plan.playbook.clone(),
            service,
            approval: None,
            entry: Signed::new(EntryKind::Intent, body, &host.key),
        })
    }

    /// Freezes or thaws the cluster through a random host.
    pub(super) fn set_frozen(&mut self, frozen: bool) {
        let host = self.any_host();
        let at = json!({"at": self.now_ms, "frozen": frozen});
        let Ok(body) = hale_model::canonical::to_bytes(&at) else {
            return;
        };
        if !self.hosts[host].up {
            return;
        }
        let entry = Signed::new(EntryKind::Freeze, body, &self.hosts[host].key);
        let (by, reason) = ("operator".to_owned(), "simulated".to_owned());
        let command = Command::Freeze {
            frozen,
            by,
            reason,
            entry,
        };
        self.submit(host, command, Request::Untracked);
    }

    pub(super) fn emit_ledger_event(&mut self, event: &LedgerEvent) {
        match event {
            LedgerEvent::Granted(lease) => {
                let holder = |h: &super::Host| h.key.node_id() == lease.holder;
                let host = self.hosts.iter().position(holder).unwrap_or(0);
                self.emit(What::Granted {
                    fence: lease.fence,
                    scope: lease.scope.clone(),
                    host,
                    execution: lease.execution.clone(),
                });
            }
            LedgerEvent::Looks(share) => self.emit(What::Looks {
                fence: share.fence,
                scope: share.look.scope.clone(),
                ttl_ms: share.look.ttl_ms,
                id: share.look.id.clone(),
                node: share.look.node,
            }),
            LedgerEvent::Removed { host, .. } => self.replaced(host),
            LedgerEvent::LookEnded(fence) => self.emit(What::LookEnded { fence: *fence }),
            LedgerEvent::Renewed(lease) => self.emit(What::Renewed { fence: lease.fence }),
            LedgerEvent::Expired(lease) => self.emit(What::Expired { fence: lease.fence }),
            LedgerEvent::Closed {
                lease, disposition, ..
            } => self.emit(What::Closed {
                fence: lease.fence,
                disposition: *disposition,
            }),
            LedgerEvent::Frozen { frozen, .. } => {
                self.is_frozen = *frozen;
                self.emit(What::Frozen { frozen: *frozen });
            }
            LedgerEvent::Waits(waiting) => self.emit(What::Waits {
                execution: waiting.execution.clone(),
                place: waiting.place,
                scope: match waiting.waits_for {
                    WaitsFor::Scope => Some(waiting.scope.clone()),
                    // A run that waits for its rollout holds no place in a budget's queue.
                    WaitsFor::Budgets(ref names) if names[..] == [ROLLOUT_TURN] => {
                        Some(waiting.scope.clone())
                    }
                    WaitsFor::Budgets(_) => None,
                },
            }),
            LedgerEvent::WaitEnded(execution) => {
                let execution = execution.clone();
                self.emit(What::WaitEnded { execution });
            }
            _ => {}
        }
    }
}

/// Returns the operation that represents a request in the history.
fn operation(command: &Command, ask: &Request) -> Option<Operation> {
    Some(match (command, ask) {
        (Command::Acquire(acquire), _) => Operation::Acquire {
            scope: acquire.scope.clone(),
            execution: acquire.execution.clone(),
        },
        (Command::Renew { fence, .. }, Request::Renew(execution, _)) => Operation::Renew {
            execution: execution.clone(),
            fence: *fence,
        },
        (Command::Close { fence, .. }, Request::Close(execution, _)) => Operation::Close {
            execution: execution.clone(),
            fence: *fence,
        },
        (Command::SetBudget { budget, .. }, _) => registers::write_of(budget)?,
        _ => return None,
    })
}

fn outcome(request: &Request, answer: &Answer) -> Outcome {
    match (request, answer) {
        (Request::Acquire(..), Answer::Granted { fence, .. }) => Outcome::Granted(*fence),
        (Request::Acquire(..), Answer::Refused(Refusal::Held { fence, .. })) => {
            Outcome::Held(*fence)
        }
        (Request::Renew(..), Answer::Renewed { .. }) => Outcome::Renewed,
        (Request::Close(..), Answer::Done { .. } | Answer::Refused(Refusal::AlreadyClosed(_))) => {
            Outcome::Closed
        }
        (Request::Write, Answer::Done { .. }) => Outcome::Written,
        _ => Outcome::Other,
    }
}
