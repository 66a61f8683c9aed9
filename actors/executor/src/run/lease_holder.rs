//! Acquires, confirms and renews a lease. The holder stops using the lease, by its own clock,
//! before the leader can expire it.

use hale_model::Fence;
use hale_model::ledger::{Answer, LedgerError, Refusal};
use hale_model::planted::{self, Mistake};
use std::collections::BTreeSet;
use std::time::Duration;

/// The maximum number of timed-out requests. No more are sent until one gets a response.
const MAX_TIMED_OUT: usize = 8;
/// A later response counts as no response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Delay before a request is repeated after the ledger did not respond.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A request to send to the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Acquire { ask: u64 },
    Renew { ask: u64, fence: Fence },
}

/// A change in the state of the lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum LeaseEvent {
    /// The lease is now held.
    Held(Fence),
    /// The ledger refused the lease, so this run has no grant.
    Refused(Refusal),
    /// The run had a grant that can no longer be held. This node must close it, unless another node
    /// already has.
    Gone(String),
    /// The lease was held until now. Any action under it must stop immediately.
    Lost(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// No lease is needed.
    Idle,
    /// The lease is needed, and the next request is due at `next`.
    Acquiring { next: Duration },
    /// The lease was granted at an unknown time. Only a renewal establishes how long it is valid.
    Confirming { next: Duration },
    /// Held until `until` by this holder's clock.
    Held { until: Duration, next: Duration },
    /// The lease has expired or was revoked.
    Lost,
}

/// One run's lease. All times are monotonic, since the node started.
#[derive(Debug, Clone)]
pub(super) struct LeaseHolder {
    ttl: Duration,
    margin: Duration,
    state: State,
    /// The ID and send time of the request that awaits a response.
    outstanding: Option<(u64, Duration)>,
    last_request: u64,
    /// Requests that timed out. Any of them may still result in a grant.
    timed_out: BTreeSet<u64>,
    /// Whether any request went unanswered, in which case a grant may predate the latest request.
    was_unanswered: bool,
    /// Whether the ledger may have a grant that the holder is unaware of.
    in_doubt: bool,
    fence: Option<Fence>,
}

impl LeaseHolder {
    /// Creates a holder that stops using its lease a tenth of `ttl` (100 ms to 5 s) early. This
    /// margin covers clock drift and the time to kill child processes.
    pub(super) fn new(ttl: Duration) -> Self {
        let margin = (ttl / 10).clamp(Duration::from_millis(100), Duration::from_secs(5));
        Self {
            ttl,
            margin,
            state: State::Idle,
            outstanding: None,
            last_request: 0,
            timed_out: BTreeSet::new(),
            was_unanswered: false,
            in_doubt: false,
            fence: None,
        }
    }

    /// Returns the fencing token, once there is a grant.
    pub(super) fn fence(&self) -> Option<Fence> {
        self.fence
    }

    /// Returns whether the lease is valid at `now`.
    pub(super) fn holds(&self, now: Duration) -> bool {
        matches!(self.state, State::Held { until, .. } if now < until)
    }

    /// Returns whether the existence or absence of a grant is certain.
    pub(super) fn is_settled(&self) -> bool {
        let is_waiting = self.outstanding.is_some() || !self.timed_out.is_empty();
        self.fence.is_some() || (!is_waiting && !self.in_doubt)
    }

    /// Starts requesting the lease.
    pub(super) fn acquire(&mut self, now: Duration) {
        self.state = State::Acquiring { next: now };
    }

    /// Like [`LeaseHolder::acquire`], for a lease that may have been requested before a crash or
    /// before it was lost.
    pub(super) fn reacquire(&mut self, now: Duration) {
        self.was_unanswered = true;
        self.outstanding = None;
        self.acquire(now);
    }

    /// Adopts a grant of unknown age that was found in the ledger.
    pub(super) fn adopt(&mut self, now: Duration, fence: Fence) {
        self.fence = Some(fence);
        self.outstanding = None;
        self.state = State::Confirming { next: now };
    }

    /// Records a grant from the ledger or the journal that can no longer be held.
    pub(super) fn mark_lost(&mut self, fence: Fence) {
        self.fence = Some(fence);
        self.state = State::Lost;
    }

    /// Stops requesting and renewing the lease.
    pub(super) fn stop(&mut self) {
        self.state = State::Idle;
        self.outstanding = None;
    }

    /// Returns the next deadline.
    pub(super) fn next_wake(&self) -> Option<Duration> {
        let sent_at = self.outstanding.map(|(_, at)| at);
        let is_throttled = self.timed_out.len() >= MAX_TIMED_OUT && sent_at.is_none();
        match self.state {
            State::Idle | State::Lost => None,
            State::Acquiring { .. } if is_throttled => None,
            State::Acquiring { next } | State::Confirming { next } => {
                Some(sent_at.map_or(next, |at| at + RESPONSE_TIMEOUT))
            }
            State::Held { until, next } => {
                Some(until.min(sent_at.map_or(next, |at| at + self.ttl / 3)))
            }
        }
    }

    /// Handles expired timers. Returns a request to send and a change of state, if any.
    pub(super) fn tick(&mut self, now: Duration) -> (Option<Request>, Option<LeaseEvent>) {
        if let State::Held { until, .. } = self.state
            && now >= until
        {
            self.state = State::Lost;
            self.outstanding = None;
            return (None, Some(LeaseEvent::Lost("renewal timed out".into())));
        }
        let timeout = match self.state {
            State::Held { .. } => self.ttl / 3,
            _ => RESPONSE_TIMEOUT,
        };
        if self.outstanding.is_some_and(|(_, at)| now >= at + timeout) {
            self.on_timeout();
        }
        let next = match self.state {
            State::Acquiring { next } | State::Confirming { next } | State::Held { next, .. } => {
                next
            }
            State::Idle | State::Lost => return (None, None),
        };
        let is_throttled = self.timed_out.len() >= MAX_TIMED_OUT;
        if self.outstanding.is_some() || now < next || is_throttled {
            return (None, None);
        }
        self.last_request += 1;
        let ask = self.last_request;
        self.outstanding = Some((ask, now));
        let request = match (self.state, self.fence) {
            (State::Confirming { .. } | State::Held { .. }, Some(fence)) => {
                Request::Renew { ask, fence }
            }
            _ => Request::Acquire { ask },
        };
        (Some(request), None)
    }

    fn on_timeout(&mut self) {
        let timed_out = self.outstanding.take();
        if matches!(self.state, State::Acquiring { .. }) {
            self.timed_out.extend(timed_out.map(|(ask, _)| ask));
            self.was_unanswered = true;
            self.in_doubt = true;
        }
    }

    /// Handles the response to [`Request::Acquire`].
    pub(super) fn on_acquire_response(
        &mut self,
        now: Duration,
        ask: u64,
        response: Result<Answer, LedgerError>,
    ) -> Option<LeaseEvent> {
        self.timed_out.remove(&ask);
        if !matches!(self.state, State::Acquiring { .. }) {
            return None;
        }
        let sent_at = self
            .outstanding
            .filter(|(id, _)| *id == ask)
            .map(|(_, at)| at);
        if let Ok(Answer::Granted { fence, .. }) = response {
            self.fence = Some(fence);
            self.outstanding = None;
            self.in_doubt = false;
            return match sent_at.filter(|_| !self.was_unanswered) {
                Some(at) => self.hold(now, at, fence),
                None => {
                    self.state = State::Confirming { next: now };
                    None
                }
            };
        }
        // Apart from a grant, a response to an earlier request is stale.
        sent_at?;
        self.outstanding = None;
        match response {
            Ok(Answer::Refused(Refusal::StaleFence(fence))) => {
                self.mark_lost(fence);
                Some(LeaseEvent::Gone(format!(
                    "the lease with fencing token {fence} expired"
                )))
            }
            Ok(Answer::Refused(Refusal::AlreadyClosed(fence))) => {
                self.fence = None;
                self.in_doubt = false;
                self.state = State::Lost;
                Some(LeaseEvent::Gone(format!(
                    "the lease with fencing token {fence} was closed outside this run"
                )))
            }
            Ok(Answer::Refused(refusal)) => {
                self.in_doubt = false;
                self.state = State::Acquiring {
                    next: now + RETRY_DELAY,
                };
                Some(LeaseEvent::Refused(refusal))
            }
            Ok(_) | Err(_) => {
                self.was_unanswered = true;
                self.in_doubt = true;
                self.state = State::Acquiring {
                    next: now + RETRY_DELAY,
                };
                None
            }
        }
    }

    /// Handles the response to [`Request::Renew`].
    pub(super) fn renewed(
        &mut self,
        now: Duration,
        ask: u64,
        response: Result<Answer, LedgerError>,
    ) -> Option<LeaseEvent> {
        let at = self
            .outstanding
            .filter(|(id, _)| *id == ask)
            .map(|(_, at)| at)?;
        let fence = self.fence?;
        self.outstanding = None;
        match (response, self.state) {
            (Ok(Answer::Refused(_)), State::Held { .. } | State::Confirming { .. })
                if planted::is(Mistake::FenceNotChecked) =>
            {
                self.hold(now, at, fence)
            }
            (Ok(Answer::Renewed { .. }), State::Held { .. } | State::Confirming { .. }) => {
                self.hold(now, at, fence)
            }
            (Ok(Answer::Refused(why)), State::Held { .. }) => {
                self.state = State::Lost;
                Some(LeaseEvent::Lost(why.to_string()))
            }
            (Ok(Answer::Refused(why)), State::Confirming { .. }) => {
                self.state = State::Lost;
                Some(LeaseEvent::Gone(why.to_string()))
            }
            (_, State::Held { until, .. }) => {
                let pause = (self.ttl / 12).max(Duration::from_millis(250));
                self.state = State::Held {
                    until,
                    next: now + pause,
                };
                None
            }
            (_, State::Confirming { .. }) => {
                self.state = State::Confirming {
                    next: now + RETRY_DELAY,
                };
                None
            }
            _ => None,
        }
    }

    /// Holds the lease for the TTL minus the margin, measured from when the request was *sent*. The
    /// leader starts its timer later than that.
    fn hold(&mut self, now: Duration, sent_at: Duration, fence: Fence) -> Option<LeaseEvent> {
        let was_held = matches!(self.state, State::Held { .. });
        let until = sent_at + self.ttl - self.margin;
        if now >= until && !was_held {
            // The response took so long that the lease must be renewed before it is safe to use.
            self.state = State::Confirming { next: now };
            return None;
        }
        let until = match self.state {
            State::Held { until: before, .. } => until.max(before),
            _ => until,
        };
        self.state = State::Held {
            until,
            next: sent_at + self.ttl / 3,
        };
        (!was_held).then_some(LeaseEvent::Held(fence))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(30);
    const FENCE: Fence = Fence(7);

    fn secs(s: u64) -> Duration {
        Duration::from_secs(s)
    }

    fn granted() -> Result<Answer, LedgerError> {
        Ok(Answer::Granted {
            fence: FENCE,
            ttl_ms: 30_000,
        })
    }

    fn renewed() -> Result<Answer, LedgerError> {
        Ok(Answer::Renewed { generation: 1 })
    }

    fn requesting(at: Duration) -> LeaseHolder {
        let mut h = LeaseHolder::new(TTL);
        h.acquire(at);
        assert_eq!(h.tick(at).0, Some(Request::Acquire { ask: 1 }));
        h
    }

    #[test]
    fn the_ttl_starts_when_the_request_is_sent() {
        let mut h = requesting(secs(100));
        assert_eq!(
            h.on_acquire_response(secs(110), 1, granted()),
            Some(LeaseEvent::Held(FENCE))
        );
        assert!(h.holds(secs(126)));
        assert!(!h.holds(secs(127)), "a tenth of the ttl is the margin");
        assert_eq!(
            h.tick(secs(110)).0,
            Some(Request::Renew {
                ask: 2,
                fence: FENCE
            })
        );
    }

    #[test]
    fn a_grant_after_an_unanswered_request_is_renewed_before_use() {
        let mut h = requesting(secs(0));
        assert_eq!(
            h.on_acquire_response(secs(5), 1, Err(LedgerError::NoLeader(5))),
            None
        );
        assert!(!h.is_settled());
        assert_eq!(h.tick(secs(6)).0, Some(Request::Acquire { ask: 2 }));
        assert_eq!(h.on_acquire_response(secs(7), 2, granted()), None);
        assert!(!h.holds(secs(7)));
        assert_eq!(
            h.tick(secs(7)).0,
            Some(Request::Renew {
                ask: 3,
                fence: FENCE
            })
        );
        assert_eq!(
            h.renewed(secs(8), 3, renewed()),
            Some(LeaseEvent::Held(FENCE))
        );
        assert!(h.holds(secs(33)) && !h.holds(secs(34)));
    }

    #[test]
    fn a_response_slower_than_the_ttl_is_not_trusted() {
        let mut h = requesting(secs(0));
        assert_eq!(
            h.on_acquire_response(secs(14), 1, granted()),
            Some(LeaseEvent::Held(FENCE))
        );
        let mut h = LeaseHolder::new(secs(5));
        h.acquire(secs(0));
        h.tick(secs(0));
        assert_eq!(h.on_acquire_response(secs(14), 1, granted()), None);
        assert!(!h.holds(secs(14)));
    }

    #[test]
    fn a_lease_that_cannot_be_renewed_expires_by_the_local_clock() {
        let mut h = requesting(secs(0));
        h.on_acquire_response(secs(0), 1, granted());
        let mut now = secs(0);
        let mut lost = None;
        while lost.is_none() {
            now = h.next_wake().unwrap().max(now + Duration::from_millis(1));
            let (request, lease_event) = h.tick(now);
            if let Some(Request::Renew { ask, .. }) = request {
                assert_eq!(h.renewed(now, ask, Err(LedgerError::Busy)), None);
            }
            lost = lease_event;
        }
        assert!(matches!(lost, Some(LeaseEvent::Lost(_))));
        assert_eq!(now, secs(27));
        assert!(!h.holds(now));
    }

    #[test]
    fn a_stale_renewal_response_is_ignored() {
        let mut h = requesting(secs(0));
        h.on_acquire_response(secs(0), 1, granted());
        h.tick(secs(10));
        h.renewed(secs(10), 2, Err(LedgerError::Busy));
        h.tick(secs(13));
        assert_eq!(h.renewed(secs(26), 2, renewed()), None);
        assert!(!h.holds(secs(27)), "a stale renewal must not count");
    }
}
