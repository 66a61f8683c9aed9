//! Checks an event log for invariant violations. It shares no code with the system under test.

mod audit;
mod paging;
mod rollout;

use crate::event::{Happened, What};
use crate::histories;
use hale_model::ledger::Scope;
use hale_model::{Digest, ExecutionId, Fence, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// A violated invariant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// Two conflicting leases were live at once.
    #[error("at {at_ms} ms fence {later} was granted on a scope still held under fence {earlier}")]
    TwoLeases {
        /// The time in milliseconds.
        at_ms: u64,
        /// The existing lease.
        earlier: Fence,
        /// The new lease.
        later: Fence,
    },
    /// An outage did not reach a person within the deadline.
    #[error(
        "{service} failed on host {host} from {since_ms} ms, and no page was open by the deadline"
    )]
    NotPaged {
        /// When the outage was first measured.
        since_ms: u64,
        /// The host.
        host: usize,
        /// The service.
        service: String,
    },
    /// A fencing token did not increase.
    #[error("at {at_ms} ms fence {later} was granted after fence {earlier}")]
    FenceFell {
        /// The time in milliseconds.
        at_ms: u64,
        /// The highest earlier token.
        earlier: Fence,
        /// The new lease.
        later: Fence,
    },
    /// A step made a change without a live lease.
    #[error("at {at_ms} ms step `{step}` of {execution} ran without a live lease")]
    ActedWithoutLease {
        /// The time in milliseconds.
        at_ms: u64,
        /// The run.
        execution: ExecutionId,
        /// The step's name.
        step: String,
    },
    /// A step that is not idempotent was repeated.
    #[error("at {at_ms} ms step `{step}` of {execution} ran again but is not repeatable")]
    RanAgain {
        /// The time in milliseconds.
        at_ms: u64,
        /// The run.
        execution: ExecutionId,
        /// The step's name.
        step: String,
    },
    /// A grant was closed twice, or was never granted.
    #[error("at {at_ms} ms fence {fence} was closed, and it was not open")]
    ClosedTwice {
        /// The time in milliseconds.
        at_ms: u64,
        /// The fencing token.
        fence: Fence,
    },
    /// A grant was still open at the end.
    #[error("fence {fence} was never closed")]
    LeftOpen {
        /// The fencing token.
        fence: Fence,
    },
    /// The audit log has a gap, a fork or a wrong link.
    #[error("at {at_ms} ms entry {index} does not follow the entry before it")]
    ChainBroken {
        /// The time in milliseconds.
        at_ms: u64,
        /// The entry's index.
        index: u64,
    },
    /// An acknowledged entry is missing from the audit log.
    #[error("entry {index} was acknowledged but is not in the audit log")]
    AcknowledgedLost {
        /// The entry's index.
        index: u64,
    },
    /// The audit logs of two hosts differ.
    #[error(
        "at {at_ms} ms host {host} has an entry {index} that differs from the first one written"
    )]
    ChainsDiffer {
        /// The time in milliseconds.
        at_ms: u64,
        /// The host.
        host: usize,
        /// The entry's index.
        index: u64,
    },
    /// A host's audit log is incomplete after the cluster has settled.
    #[error("host {host} ended with {entries} of the audit log's {all} entries")]
    ChainShort {
        /// The host.
        host: usize,
        /// The number of entries on that host.
        entries: u64,
        /// The total number of entries.
        all: u64,
    },
    /// A term had two leaders.
    #[error("at {at_ms} ms host {host} leads in term {term}, which had a leader")]
    TwoLeaders {
        /// The time in milliseconds.
        at_ms: u64,
        /// The second leader.
        host: usize,
        /// The term.
        term: u64,
    },
    /// A lease was renewed after it had ended.
    #[error("at {at_ms} ms fence {fence} was renewed, and its lease had ended")]
    RenewedLate {
        /// The time in milliseconds.
        at_ms: u64,
        /// The fencing token.
        fence: Fence,
    },
    /// More runs were open at once than the budget allows.
    #[error("at {at_ms} ms fence {fence} was granted as number {open}, {at_most} are allowed")]
    BudgetExceeded {
        /// The time in milliseconds.
        at_ms: u64,
        /// The fencing token.
        fence: Fence,
        /// The number of open grants.
        open: u32,
        /// The limit.
        at_most: u32,
    },
    /// A run got its lease before one that was queued earlier for the same scope.
    #[error("at {at_ms} ms fence {fence} overtook {overtaken}, which was queued earlier")]
    Overtook {
        /// The time in milliseconds.
        at_ms: u64,
        /// The fencing token.
        fence: Fence,
        /// The run that was queued earlier.
        overtaken: ExecutionId,
    },
    /// A history is not linearizable.
    #[error("at {at_ms} ms {what} is not linearizable in the history of {history}")]
    NotLinearizable {
        /// The time of the first event that cannot be linearized.
        at_ms: u64,
        /// The event.
        what: String,
        /// The key or scope.
        history: String,
    },
    /// The linearizability check reached its step limit.
    #[error("the linearizability check of {history} ({events} events) was inconclusive")]
    Undecided {
        /// The key or scope.
        history: String,
        /// The length of the history.
        events: usize,
    },
    /// A shared and an exclusive lease overlapped.
    #[error(
        "at {at_ms} ms fence {later} was granted beside fence {earlier}, one shared and one exclusive"
    )]
    ActedWhileLooking {
        /// The time in milliseconds.
        at_ms: u64,
        /// The existing lease.
        earlier: Fence,
        /// The new lease.
        later: Fence,
    },
    /// A shared lease ended before its TTL without being released.
    #[error("at {at_ms} ms the shared lease under fence {fence} ended after {after_ms} ms")]
    LookEndedEarly {
        /// The time in milliseconds.
        at_ms: u64,
        /// The fencing token.
        fence: Fence,
        /// The lease's age.
        after_ms: u64,
    },
    /// A shared lease never ended.
    #[error("the shared lease under fence {fence} never ended")]
    LooksForever {
        /// The fencing token.
        fence: Fence,
    },
    /// A fix ran on a third host before it had helped on any.
    #[error("at {at_ms} ms a fix that had not helped ran on a third host")]
    RolloutSpread {
        /// The time in milliseconds.
        at_ms: u64,
    },
    /// A fix that helps did not reach every host.
    #[error("a fix that helps never reached {left} hosts")]
    RolloutStalled {
        /// The number of hosts that still fail.
        left: usize,
    },
    /// A lease was granted during a freeze.
    #[error("at {at_ms} ms fence {fence} was granted while the cluster was frozen")]
    StartedFrozen {
        /// The time in milliseconds.
        at_ms: u64,
        /// The fencing token.
        fence: Fence,
    },
    /// A cosigned checkpoint is not a prefix of the audit log, or of a later one of its origin.
    #[error("the checkpoint of {size} entries of {origin} disagrees with the audit log")]
    CheckpointsDisagree {
        /// Its origin.
        origin: String,
        /// Its number of entries.
        size: u64,
    },
    /// A host deleted an entry that the archive lacks.
    #[error("at {at_ms} ms host {host} had pruned entry {index}, which is not in the archive")]
    PrunedEarly {
        /// The time in milliseconds.
        at_ms: u64,
        /// The host.
        host: usize,
        /// The first such entry.
        index: u64,
    },
    /// A step of the simulation failed.
    #[error("at {at_ms} ms the simulation failed: {error}")]
    Failed {
        /// The time in milliseconds.
        at_ms: u64,
        /// The step's error.
        error: String,
    },
}

struct Grant {
    scope: Scope,
    execution: ExecutionId,
    live: bool,
}

struct Share {
    scope: Scope,
    since_ms: u64,
    ttl_ms: u64,
    id: ExecutionId,
    node: NodeId,
}

/// Returns the violations in a log, in the order in which they were found.
pub fn judge(log: &[Happened]) -> Vec<Violation> {
    let mut judge = Checker::default();
    for happened in log {
        judge.observe(happened);
    }
    judge.violations.extend(rollout::judge(log));
    judge.violations.extend(histories::judge(log));
    judge.violations.extend(audit::judge(log));
    judge.violations.extend(paging::judge(log));
    judge.violations
}

#[derive(Default)]
struct Checker {
    violations: Vec<Violation>,
    open: BTreeMap<Fence, Grant>,
    shares: BTreeMap<Fence, Share>,
    released: BTreeSet<ExecutionId>,
    terminated: BTreeSet<NodeId>,
    highest: Fence,
    chain: Vec<Digest>,
    /// The leader of each term.
    terms: BTreeMap<u64, usize>,
    frozen: bool,
    ran: BTreeSet<(ExecutionId, String)>,
    at_most: Option<u32>,
    /// The queued runs and their scopes, by position.
    queue: BTreeMap<u64, (ExecutionId, Option<Scope>)>,
    /// The run that most recently left the queue, and its position.
    dequeued: Option<(ExecutionId, u64)>,
}

impl Checker {
    fn report(&mut self, violation: Violation) {
        self.violations.push(violation);
    }

    fn observe(&mut self, happened: &Happened) {
        let at_ms = happened.at_ms;
        match &happened.what {
            What::Granted {
                fence,
                scope,
                execution,
                ..
            } => self.granted(at_ms, *fence, scope, execution),
            &What::Renewed { fence } => {
                if !self.open.get(&fence).is_some_and(|grant| grant.live) {
                    self.report(Violation::RenewedLate { at_ms, fence });
                }
            }
            &What::Copied { host, index, hash } => {
                if self.chain.get(index as usize) != Some(&hash) {
                    self.report(Violation::ChainsDiffer { at_ms, host, index });
                }
            }
            &What::Leads { host, term } => {
                if self.terms.insert(term, host).is_some() {
                    self.report(Violation::TwoLeaders { at_ms, host, term });
                }
            }
            &What::Ends { host, entries } => {
                let all = self.chain.len() as u64;
                if entries != all {
                    self.report(Violation::ChainShort { host, entries, all });
                }
            }
            What::Expired { fence } => {
                if let Some(grant) = self.open.get_mut(fence) {
                    grant.live = false;
                }
            }
            &What::Closed { fence, .. } => {
                if self.open.remove(&fence).is_none() {
                    self.report(Violation::ClosedTwice { at_ms, fence });
                }
            }
            What::Looks {
                fence,
                scope,
                ttl_ms,
                id,
                node,
            } => {
                let share = Share {
                    scope: scope.clone(),
                    since_ms: at_ms,
                    ttl_ms: *ttl_ms,
                    id: id.clone(),
                    node: *node,
                };
                self.shared_granted(at_ms, *fence, share);
            }
            What::GivesBack { id } => drop(self.released.insert(id.clone())),
            What::Terminated { node } => drop(self.terminated.insert(*node)),
            What::LookEnded { fence } => self.shared_ended(at_ms, *fence),
            &What::Appended {
                index,
                hash,
                previous,
            } => {
                let last = self.chain.last().copied().unwrap_or(Digest::ZERO);
                if index != self.chain.len() as u64 || previous != last {
                    self.report(Violation::ChainBroken { at_ms, index });
                }
                self.chain.push(hash);
            }
            What::Acknowledged { index, hash } => {
                if self.chain.get(*index as usize) != Some(hash) {
                    self.report(Violation::AcknowledgedLost { index: *index });
                }
            }
            What::Acted {
                execution,
                step,
                idempotent,
                ..
            } => self.acted(at_ms, execution, step, *idempotent),
            What::Frozen { frozen } => self.frozen = *frozen,
            What::Budget { at_most } => self.at_most = Some(*at_most),
            What::Waits {
                execution,
                place,
                scope,
            } => {
                self.queue
                    .insert(*place, (execution.clone(), scope.clone()));
            }
            What::WaitEnded { execution } => {
                let place = self.queue.iter().find(|(_, (e, _))| e == execution);
                self.dequeued = place.map(|(place, _)| (execution.clone(), *place));
                self.queue.retain(|_, (e, _)| e != execution);
            }
            // See `rollout`.
            What::SharedFault { .. } | What::Cured { .. } => {}
            // See `histories`.
            What::Asked { .. } | What::Answered { .. } | What::Unanswered { .. } => {}
            // See `paging`.
            What::Failing { .. } | What::Paged { .. } | What::PageResolved { .. } => {}
            // See `audit`.
            What::Logged { .. } | What::Cosigned { .. } => {}
            What::Archived { .. } | What::Pruned { .. } | What::Failed { .. } => {}
            What::Fault { .. } => {}
            What::Quiet => {
                let unclosed = self
                    .open
                    .keys()
                    .map(|fence| Violation::LeftOpen { fence: *fence });
                self.violations.extend(unclosed);
                let shares = self.shares.keys();
                let shares = shares.map(|fence| Violation::LooksForever { fence: *fence });
                self.violations.extend(shares);
            }
        }
    }

    fn check_fence_order(&mut self, at_ms: u64, fence: Fence) {
        if fence <= self.highest {
            self.report(Violation::FenceFell {
                at_ms,
                earlier: self.highest,
                later: fence,
            });
        }
        self.highest = self.highest.max(fence);
    }

    fn shared_granted(&mut self, at_ms: u64, fence: Fence, share: Share) {
        self.check_fence_order(at_ms, fence);
        let mut acting = self.open.iter();
        let acts = |g: &Grant| g.live && g.scope.conflicts(&share.scope);
        if let Some((earlier, _)) = acting.find(|(_, g)| acts(g)) {
            self.report(Violation::ActedWhileLooking {
                at_ms,
                earlier: *earlier,
                later: fence,
            });
        }
        self.shares.insert(fence, share);
    }

    fn shared_ended(&mut self, at_ms: u64, fence: Fence) {
        let Some(share) = self.shares.remove(&fence) else {
            return;
        };
        let after_ms = at_ms.saturating_sub(share.since_ms);
        let is_unused = self.released.contains(&share.id) || self.terminated.contains(&share.node);
        if !is_unused && after_ms < share.ttl_ms {
            self.report(Violation::LookEndedEarly {
                at_ms,
                fence,
                after_ms,
            });
        }
    }

    fn granted(&mut self, at_ms: u64, fence: Fence, scope: &Scope, execution: &ExecutionId) {
        self.check_fence_order(at_ms, fence);
        let mut shares = self.shares.iter();
        if let Some((earlier, _)) = shares.find(|(_, s)| s.scope.conflicts(scope)) {
            self.report(Violation::ActedWhileLooking {
                at_ms,
                earlier: *earlier,
                later: fence,
            });
        }
        if self.frozen {
            self.report(Violation::StartedFrozen { at_ms, fence });
        }
        let held = self
            .open
            .iter()
            .find(|(_, g)| g.live && g.scope.conflicts(scope));
        if let Some((earlier, _)) = held {
            self.report(Violation::TwoLeases {
                at_ms,
                earlier: *earlier,
                later: fence,
            });
        }
        // A queued run leaves the queue just before its grant. Any other run ranks last.
        let dequeued = self.dequeued.take().filter(|(e, _)| e == execution);
        let place = dequeued.map_or(u64::MAX, |(_, place)| place);
        let competes = |on: &Option<Scope>| on.as_ref().is_none_or(|s| s.conflicts(scope));
        let mut earlier = self.queue.range(..place);
        if let Some((_, (overtaken, _))) = earlier.find(|(_, (_, on))| competes(on)) {
            self.report(Violation::Overtook {
                at_ms,
                fence,
                overtaken: overtaken.clone(),
            });
        }
        if let Some(at_most) = self.at_most {
            let open = self.open.len() as u32 + 1;
            if open > at_most {
                self.report(Violation::BudgetExceeded {
                    at_ms,
                    fence,
                    open,
                    at_most,
                });
            }
        }
        let grant = Grant {
            scope: scope.clone(),
            execution: execution.clone(),
            live: true,
        };
        self.open.insert(fence, grant);
    }

    fn acted(&mut self, at_ms: u64, execution: &ExecutionId, step: &str, idempotent: bool) {
        let leased = self
            .open
            .values()
            .any(|g| g.live && g.execution == *execution);
        if !leased {
            self.report(Violation::ActedWithoutLease {
                at_ms,
                execution: execution.clone(),
                step: step.to_owned(),
            });
        }
        if !self.ran.insert((execution.clone(), step.to_owned())) && !idempotent {
            self.report(Violation::RanAgain {
                at_ms,
                execution: execution.clone(),
                step: step.to_owned(),
            });
        }
    }
}

#[cfg(test)]
mod tests;
