//! Exclusive leases. Each is granted, may be renewed or expire, and is closed exactly once.

use super::queue::Blocked;
use super::rollout::Candidate;
use super::roster::signature_of;
use super::{Applied, Ledger, LedgerEvent, Row, bad_entry, check, limits};
use hale_model::ledger::{
    Acquire, Answer, ApprovalState, Disposition, EntryKind, Lease, Refusal, Scope, Signed, WaitsFor,
};
use hale_model::planted::{self, Mistake};
use hale_model::{Fence, NodeId, OutcomeStatus};

impl Ledger {
    pub(super) fn acquire(&mut self, index: u64, request: Acquire) -> Result<Applied, Refusal> {
        check::ttl(request.ttl_ms, &limits::TTL_MS)?;
        if let Scope::Custom(name) = &request.scope {
            check::text("the scope", name, limits::MAX_BY_BYTES)?;
        }
        if request.entry.signer != request.holder {
            return Err(Refusal::BadSignature);
        }
        self.check(&request.entry, EntryKind::Intent)?;
        if let Some(answer) = self.existing_grant(&request)? {
            return Ok(Applied::done(answer));
        }
        if let Some(freeze) = &self.head.frozen {
            let (by, reason) = (freeze.by.clone(), freeze.reason.clone());
            return Err(Refusal::Frozen { by, reason });
        }
        self.check_approval(&request)?;
        let standing = self.standing_of(&request)?;
        self.check_queue_owner(&request)?;
        let candidate = self.rollout_candidate(&request);
        if let Some(stopped) = candidate
            .as_ref()
            .and_then(|c| self.stop_rollout(&request, c))
        {
            return Ok(stopped);
        }

        if let Some(blocked) = self.blocked(&request, candidate.as_ref())? {
            return self.wait(index, request, blocked);
        }

        let budgets = self.budgets_of(request.service.as_ref());
        let granted = self.grant(index, request, &budgets);
        self.start_standing_run(standing, self.head.last_fence);
        if let Some(candidate) = candidate {
            self.start_trial(index, self.head.last_fence, candidate);
        }
        Ok(granted)
    }

    /// Returns why a request has to wait, if it does.
    fn blocked(
        &self,
        request: &Acquire,
        candidate: Option<&Candidate>,
    ) -> Result<Option<Blocked>, Refusal> {
        if let Some(blocked) = self.blocked_by_scope(request) {
            return Ok(Some(blocked));
        }
        self.check_grant_limits(request)?;

        let budgets = self.budgets_of(request.service.as_ref());
        let limit = self.blocked_by_budgets(request, &budgets);
        let limit = limit.or_else(|| self.blocked_by_breaker(request));
        Ok(match candidate {
            Some(candidate) => self.blocked_by_rollout(candidate, limit),
            None => limit,
        })
    }

    /// Returns the refusal for a queued request that need not be repeated yet, because it would only
    /// keep its position. This is advice for the run's own node, and no rule of the ledger.
    pub(super) fn keeps_waiting(&self, request: &Acquire) -> Option<Refusal> {
        let queued = self.queued_as(&request.execution)?;
        let candidate = self.rollout_candidate(request);

        // Only the ledger itself ends a wait.
        let is_over = self.head.frozen.is_some()
            || self.check_approval(request).is_err()
            || candidate
                .as_ref()
                .is_some_and(|c| self.is_rollout_stopped(c));
        if is_over {
            return None;
        }

        // What a run waits for decides whom it blocks, so a change of that must be written.
        let blocked = self.blocked(request, candidate.as_ref()).ok()?;
        match blocked.filter(|blocked| blocked.waits_for == queued.waits_for) {
            Some(blocked) => Some(blocked.why),
            None => self.awaits_turn(request).then_some(Refusal::AwaitsTurn),
        }
    }

    fn blocked_by_scope(&self, request: &Acquire) -> Option<Blocked> {
        let conflicts = |l: &&Lease| self.excludes(l) && l.scope.conflicts(&request.scope);
        let held = self.leases().find(conflicts).map(held);
        match held.or_else(|| self.shared_lease_conflict(request)) {
            Some(why) => Some(Blocked {
                waits_for: WaitsFor::Scope,
                why,
            }),
            None => self.queued_for_scope(request),
        }
    }

    /// Returns whether a lease blocks its scope. A removed node may be unaware of its removal, so
    /// its grants block until they are closed, when it can no longer act.
    pub(super) fn excludes(&self, lease: &Lease) -> bool {
        lease.live || !self.is_enrolled(&lease.holder)
    }

    /// Handles a repeated request, so that an execution gets at most one grant.
    fn existing_grant(&self, request: &Acquire) -> Result<Option<Answer>, Refusal> {
        if let Some(lease) = self.leases().find(|l| l.execution == request.execution) {
            if lease.holder != request.holder || lease.scope != request.scope {
                return Err(held(lease));
            }
            if lease.plan_digest != request.plan_digest {
                let (approved, asked) = (lease.plan_digest, request.plan_digest);
                return Err(Refusal::PlanChanged { approved, asked });
            }
            if !lease.live {
                return Err(Refusal::StaleFence(lease.fence));
            }
            return Ok(Some(Answer::Granted {
                fence: lease.fence,
                ttl_ms: lease.ttl_ms,
            }));
        }
        let closed = |(fence, execution): &_| (*execution == request.execution).then_some(*fence);
        match self
            .recent
            .values()
            .rev()
            .find_map(|r| r.closed.as_ref().and_then(closed))
        {
            Some(fence) => Err(Refusal::AlreadyClosed(fence)),
            None => Ok(None),
        }
    }

    fn check_approval(&self, request: &Acquire) -> Result<(), Refusal> {
        let Some(id) = &request.approval else {
            return Ok(());
        };
        let approval = self.known_approval(id)?;
        if approval.state != ApprovalState::Approved {
            return Err(Refusal::NotWaiting {
                id: id.clone(),
                state: approval.state,
            });
        }
        if approval.plan_digest != request.plan_digest {
            let (approved, asked) = (approval.plan_digest, request.plan_digest);
            return Err(Refusal::PlanChanged { approved, asked });
        }
        if approval.node != request.holder {
            return Err(Refusal::UnknownApproval(id.clone()));
        }
        Ok(())
    }

    fn check_grant_limits(&self, request: &Acquire) -> Result<(), Refusal> {
        check::capacity(
            "open leases in the cluster",
            self.grants.len(),
            limits::MAX_OPEN_GRANTS,
        )?;
        let own = self.leases().filter(|l| l.holder == request.holder).count();
        check::capacity(
            "open leases of one node",
            own,
            limits::MAX_OPEN_GRANTS_PER_NODE,
        )
    }

    /// Allocates a strictly increasing fencing token: the log index, or the next free number if
    /// several grants share a log entry.
    pub(super) fn next_fence(&mut self, index: u64) -> Fence {
        let fence = Fence(index.max(self.head.last_fence.0.saturating_add(1)));
        self.head.last_fence = fence;
        fence
    }

    fn grant(&mut self, index: u64, request: Acquire, budgets: &[String]) -> Applied {
        let fence = self.next_fence(index);
        let mut out = Applied::done(Answer::Granted {
            fence,
            ttl_ms: request.ttl_ms,
        });
        if let Some(id) = &request.approval {
            self.transition(index, id, ApprovalState::Used, &mut out);
        }
        self.end_wait(&request.execution, &mut out);
        self.charge(budgets, fence, &mut out);
        self.exclude_if_other_version(fence, &request);
        let lease = Lease {
            fence,
            scope: request.scope,
            holder: request.holder,
            ttl_ms: request.ttl_ms,
            generation: 0,
            execution: request.execution,
            plan_digest: request.plan_digest,
            playbook: request.playbook,
            service: request.service,
            live: true,
        };
        self.grants.insert(fence, lease.clone());
        self.touched.insert(Row::Grant(fence));
        out.news.push(LedgerEvent::Granted(lease));
        self.write(fence, request.entry, &mut out);
        out
    }

    pub(super) fn renew(
        &mut self,
        fence: Fence,
        holder: NodeId,
        ttl_ms: u64,
    ) -> Result<Applied, Refusal> {
        check::ttl(ttl_ms, &limits::TTL_MS)?;
        let lease = self
            .grants
            .get_mut(&fence)
            .filter(|l| l.live || planted::is(Mistake::RenewedAfterExpiry))
            .filter(|l| l.holder == holder)
            .ok_or(Refusal::StaleFence(fence))?;
        lease.live = true;
        lease.generation += 1;
        lease.ttl_ms = ttl_ms;
        let mut out = Applied::done(Answer::Renewed {
            generation: lease.generation,
        });
        out.news.push(LedgerEvent::Renewed(lease.clone()));
        self.touched.insert(Row::Grant(fence));
        Ok(out)
    }

    pub(super) fn expire(&mut self, fence: Fence, generation: u64) -> Result<Applied, Refusal> {
        let lease = self
            .grants
            .get_mut(&fence)
            .filter(|l| l.live && l.generation == generation)
            .ok_or(Refusal::StaleFence(fence))?;
        lease.live = false;
        let mut out = Applied::nothing();
        out.news.push(LedgerEvent::Expired(lease.clone()));
        self.touched.insert(Row::Grant(fence));
        Ok(out)
    }

    /// Closes a grant for its holder. After the lease expires, any member may report it as
    /// abandoned, because the holder may never return.
    pub(super) fn close(
        &mut self,
        fence: Fence,
        holder: NodeId,
        disposition: Disposition,
        outcome: OutcomeStatus,
        entry: Signed,
    ) -> Result<Applied, Refusal> {
        self.check(&entry, EntryKind::Record)?;
        let Some(lease) = self.grants.get(&fence) else {
            return self.repeat_close(fence, &entry);
        };
        if lease.holder != holder {
            return Err(Refusal::StaleFence(fence));
        }
        let reported = disposition == Disposition::Abandoned && !lease.live;
        if entry.signer != holder && !reported {
            return Err(Refusal::BadSignature);
        }
        self.check_closing(&entry, fence, &holder)?;
        if outcome == OutcomeStatus::Success && disposition != Disposition::Done {
            return bad_entry("a successful execution must be closed as done");
        }
        let stays_open = planted::is(Mistake::ClosedTwice);
        if self.find_duplicate(&entry).is_some() && !stays_open {
            return bad_entry("this record was already written");
        }
        let lease = lease.clone();
        if !stays_open {
            self.grants.remove(&fence);
        }
        self.touched.insert(Row::Grant(fence));
        self.count(&lease, outcome);
        self.close_standing_run(&lease, (disposition, outcome), &entry);
        let mut out = Applied::nothing();
        self.end_wait(&lease.execution, &mut out);
        self.write_record(entry, Some(&lease), &mut out);
        out.news.push(LedgerEvent::Closed {
            lease,
            disposition,
            outcome,
        });
        Ok(out)
    }

    /// Expires the leases of a removed node.
    pub(super) fn orphan_grants_of(&mut self, node: &NodeId, out: &mut Applied) {
        for lease in self.grants.values_mut().filter(|l| l.holder == *node) {
            if lease.live {
                lease.live = false;
                self.touched.insert(Row::Grant(lease.fence));
                out.news.push(LedgerEvent::Expired(lease.clone()));
            }
            out.news.push(LedgerEvent::Orphaned(lease.clone()));
        }
    }

    /// Returns the original response for a retried close, and refuses a different one.
    fn repeat_close(&self, fence: Fence, entry: &Signed) -> Result<Applied, Refusal> {
        let has_fence = |r: &&super::Recent| r.closed.as_ref().is_some_and(|(f, _)| *f == fence);
        let recent = self
            .recent
            .values()
            .rev()
            .find(has_fence)
            .ok_or(Refusal::StaleFence(fence))?;
        if recent.signature != signature_of(entry) {
            return Err(Refusal::AlreadyClosed(fence));
        }
        Ok(Applied::logged(recent.entry.clone()))
    }
}

pub(super) fn held(lease: &Lease) -> Refusal {
    Refusal::Held {
        scope: lease.scope.clone(),
        fence: lease.fence,
        holder: lease.holder,
        playbook: lease.playbook.clone(),
    }
}
