//! Tries a fix on one host before the others that need it, and stops it if it does not help.
//!
//! Each host's latest run is its trial. The lease says whether the run passed its verification, and
//! the host's [`Observer`] whether the fault stayed away. An unknown result counts as a failure,
//! because the fix may be what took the host down.

mod observer;

pub use observer::{Health, Observer, RELAPSE_PERIOD};

use super::queue::Blocked;
use super::{Applied, Ledger, LedgerEvent, RULES_WITH_SHARED_FAULTS, RULES_WITH_URGENCY, Row};
use hale_model::ledger::{
    Acquire, Answer, Disposition, HOST_SHARE_BREAKER, ROLLOUT_TURN, Refusal, RolloutClaim,
    TrialVerdict, Waiting, WaitsFor,
};
use hale_model::planted::{self, Mistake};
use hale_model::{ExecutionId, Fence, NodeId, OutcomeStatus, PlaybookName, ServiceName, Timestamp};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A rollout stops once it has failed on this many hosts.
const MAX_FAILURES: usize = 2;
/// A fault that begins at most this long after another host's run has started is taken to be shared.
const SHARED_PERIOD: Duration = Duration::from_secs(60);
/// A fault that begins this long after a run is unrelated to its result.
const RELATED_PERIOD: Duration = Duration::from_secs(30 * 60);
/// Limit on stored trials. The oldest that has a result goes first.
const MAX_TRIALS: usize = 4096;

/// What the runs of one rollout have in common.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Key {
    service: ServiceName,
    environment: Option<String>,
    /// Absent for any kind of restart.
    playbook: Option<PlaybookName>,
    is_down: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    Running,
    /// The run passed its verification, and its host watches whether the fault stays away.
    Verified,
    Helped,
    /// With the log index at which that became known.
    Failed(u64),
    /// The same for a run that has come to its end without ending the fault. Its host was not lost.
    Useless(u64),
}

impl State {
    /// Returns the log index at which a run became known to have failed.
    fn failed_at(self) -> Option<u64> {
        match self {
            Self::Failed(at) | Self::Useless(at) => Some(at),
            Self::Running | Self::Verified | Self::Helped => None,
        }
    }
}

/// The run of one host in a rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trial {
    key: Key,
    node: NodeId,
    started_at: Timestamp,
    state: State,
    /// The first run that this failure stopped. Its host sends the message.
    announcer: Option<ExecutionId>,
}

/// A request for a lease that belongs to a rollout.
pub(super) struct Candidate {
    trial: Trial,
    fault_since: Timestamp,
    /// The log index of its approval. The approver could see the failures before that.
    approved_at: u64,
}

#[derive(Deserialize)]
struct Intent {
    at: Timestamp,
    rollout: RolloutClaim,
}

#[derive(Default)]
struct Tally {
    running: usize,
    verified: usize,
    helped: usize,
    failed: usize,
}

impl Tally {
    fn of<'a>(trials: impl Iterator<Item = &'a Trial>) -> Self {
        let mut tally = Self::default();
        for trial in trials {
            match trial.state {
                State::Running => tally.running += 1,
                State::Verified => tally.verified += 1,
                State::Helped => tally.helped += 1,
                State::Failed(_) | State::Useless(_) => tally.failed += 1,
            }
        }
        tally
    }

    fn is_proven(&self) -> bool {
        self.helped > self.failed
    }

    fn pending(&self) -> usize {
        self.running + self.verified
    }

    /// Returns how many more hosts may start.
    fn room(&self) -> usize {
        let allowed = if self.is_proven() { 2 * self.helped } else { 1 };
        allowed.saturating_sub(self.pending())
    }
}

/// Returns whether only the runs of other hosts delay a queued run, which then blocks no other.
fn is_paced(waiting: &Waiting) -> bool {
    matches!(&waiting.waits_for, WaitsFor::Budgets(names)
        if names[..] == [ROLLOUT_TURN] || names[..] == [HOST_SHARE_BREAKER])
}

impl Ledger {
    pub(super) fn rollout_candidate(&self, request: &Acquire) -> Option<Candidate> {
        let applies = self.rules() >= RULES_WITH_URGENCY && self.roster.len() > 1;
        let service = request.service.clone().filter(|_| applies)?;
        let Intent { at, rollout } = serde_json::from_slice(&request.entry.body).ok()?;
        let approval = request
            .approval
            .as_ref()
            .and_then(|id| self.approvals.get(id));
        let key = Key {
            service,
            environment: self.environments.get(&request.holder).cloned(),
            playbook: (!rollout.is_restart).then(|| request.playbook.clone()),
            is_down: rollout.is_down,
        };
        Some(Candidate {
            trial: Trial {
                key,
                node: request.holder,
                started_at: at,
                state: State::Running,
                announcer: None,
            },
            fault_since: rollout.since,
            approved_at: approval.map_or(0, |stored| stored.since),
        })
    }

    /// Returns the trials of other hosts that bear on a candidate.
    fn precedents(&self, candidate: &Candidate) -> impl Iterator<Item = (&Fence, &Trial)> {
        self.trials.iter().filter(move |(_, trial)| {
            let is_related = candidate.fault_since.since(trial.started_at) < RELATED_PERIOD;
            let counts = match trial.state {
                State::Running | State::Verified => true,
                State::Helped => is_related,
                State::Failed(at) | State::Useless(at) => is_related && at >= candidate.approved_at,
            };
            counts && trial.key == candidate.trial.key && trial.node != candidate.trial.node
        })
    }

    fn tally(&self, key: &Key) -> Tally {
        Tally::of(self.trials.values().filter(|trial| trial.key == *key))
    }

    /// Returns after how many failures on other hosts a run is refused. Services that still run and fail
    /// together most likely lack something that they share, so one useless restart is enough.
    fn max_failures(&self, candidate: &Candidate) -> usize {
        let key = &candidate.trial.key;
        let interrupts = key.playbook.is_none() && !key.is_down;
        let is_shared = self.precedents(candidate).all(|(_, trial)| {
            matches!(trial.state, State::Useless(_))
                && candidate.fault_since.since(trial.started_at) <= SHARED_PERIOD
        });
        if interrupts && is_shared {
            1
        } else {
            MAX_FAILURES
        }
    }

    /// Returns whether a run's fix has failed on too many other hosts.
    pub(super) fn is_rollout_stopped(&self, candidate: &Candidate) -> bool {
        let tally = Tally::of(self.precedents(candidate).map(|(_, trial)| trial));
        tally.failed >= self.max_failures(candidate)
    }

    /// Refuses a run for good if its fix has failed on too many other hosts.
    pub(super) fn stop_rollout(
        &mut self,
        request: &Acquire,
        candidate: &Candidate,
    ) -> Option<Applied> {
        let failed = self
            .precedents(candidate)
            .filter(|(_, t)| t.state.failed_at().is_some());
        let max_failures = self.max_failures(candidate);
        let failed = Vec::from_iter(failed.take(max_failures));
        let fence = *failed.get(max_failures - 1)?.0;
        let hosts = failed
            .iter()
            .filter_map(|(_, trial)| self.roster.get(&trial.node));
        let hosts = Vec::from_iter(hosts.map(ToString::to_string)).join(" and ");
        let announcer = failed.iter().find_map(|(_, trial)| trial.announcer.clone());
        if announcer.is_none() {
            self.trials.get_mut(&fence)?.announcer = Some(request.execution.clone());
            self.touched.insert(Row::Trial(fence));
        }
        let playbook = candidate.trial.key.playbook.as_ref();
        let mut out = Applied::done(Answer::Refused(Refusal::RolloutStopped {
            fix: playbook
                .map_or("a restart", PlaybookName::as_str)
                .to_owned(),
            hosts,
            is_first: announcer.is_none_or(|first| first == request.execution),
        }));
        self.end_wait(&request.execution, &mut out);
        Some(out)
    }

    /// Returns why a run has to wait. A `limit` that the rollout's own runs fill is only its turn.
    pub(super) fn blocked_by_rollout(
        &self,
        candidate: &Candidate,
        limit: Option<Blocked>,
    ) -> Option<Blocked> {
        let tally = Tally::of(self.precedents(candidate).map(|(_, trial)| trial));
        let waits_for = match limit {
            _ if tally.room() == 0 => WaitsFor::Budgets(vec![ROLLOUT_TURN.into()]),
            Some(limit) if tally.running > 0 => limit.waits_for,
            other => return other,
        };
        Some(Blocked {
            waits_for,
            why: Refusal::AwaitsTurn,
        })
    }

    /// Returns whether a queued run need not repeat its request yet, because the runs ahead of it fill
    /// its rollout. This is advice for the run's own node, and no rule of the ledger.
    pub(super) fn awaits_turn(&self, request: &Acquire) -> bool {
        let is_queued = self.queued_as(&request.execution).is_some_and(is_paced);
        let Some(candidate) = self.rollout_candidate(request).filter(|_| is_queued) else {
            return false;
        };
        let tally = Tally::of(self.precedents(&candidate).map(|(_, trial)| trial));
        let share = self.host_share(request).map_or(usize::MAX, |s| s.room());
        let ahead = self
            .before(request)
            .filter(|w| w.service == request.service && is_paced(w));
        // Those ahead may be dead, or wait for another fix, so an idle rollout takes any run.
        tally.pending() > 0
            && tally.failed < MAX_FAILURES
            && ahead.count() >= tally.room().min(share)
    }

    /// Records the run that has just got a lease.
    pub(super) fn start_trial(&mut self, index: u64, fence: Fence, candidate: Candidate) {
        let mut trial = candidate.trial;
        let mut all = self.trials.iter();
        let earlier = all.find(|(_, t)| t.key == trial.key && t.node == trial.node);
        if let Some((earlier, known)) = earlier.map(|(fence, t)| (*fence, t.clone())) {
            // A host that needs the fix again counts as failed until a run succeeds.
            trial.state = match known.state {
                State::Running | State::Helped => State::Running,
                State::Failed(at) | State::Useless(at) if at < candidate.approved_at => {
                    State::Running
                }
                State::Useless(_) => State::Useless(index),
                State::Verified | State::Failed(_) => State::Failed(index),
            };
            trial.announcer = known.announcer.filter(|_| trial.state != State::Running);
            self.remove_trials(|fence, _| fence == earlier);
        }
        if self.trials.len() >= MAX_TRIALS {
            let is_pending = |t: &Trial| matches!(t.state, State::Running | State::Verified);
            let oldest = self
                .trials
                .iter()
                .min_by_key(|(_, t)| is_pending(t))
                .map(|(fence, _)| *fence);
            self.remove_trials(|fence, _| Some(fence) == oldest);
        }
        self.trials.insert(fence, trial);
        self.touched.insert(Row::Trial(fence));
    }

    /// Applies the end of a lease or of a membership to the trials.
    pub(super) fn follow_trials(&mut self, index: u64, event: &LedgerEvent) {
        match event {
            LedgerEvent::Expired(lease) if planted::is(Mistake::LostTrialForgotten) => {
                self.settle(lease.fence, None)
            }
            LedgerEvent::Expired(lease) => self.settle(lease.fence, Some(State::Failed(index))),
            LedgerEvent::Closed {
                lease,
                disposition,
                outcome,
            } => {
                let before = self.trials.get(&lease.fence).map(|trial| trial.state);
                let state = match (outcome, disposition) {
                    (OutcomeStatus::Success, _) => Some(State::Verified),
                    (_, Disposition::Released) => before.filter(|state| *state != State::Running),
                    (_, Disposition::Done) => Some(self.useless(index)),
                    _ => Some(State::Failed(index)),
                };
                self.settle(lease.fence, state);
            }
            LedgerEvent::Removed { node, .. } => self.remove_trials(|_, trial| trial.node == *node),
            _ => {}
        }
    }

    /// Applies a verdict. One that is late or repeated has no effect.
    pub(super) fn judge_trial(
        &mut self,
        index: u64,
        node: NodeId,
        fence: Fence,
        verdict: TrialVerdict,
    ) -> Result<Applied, Refusal> {
        use TrialVerdict::{Helped, Lost, Obsolete, Persists};
        self.check_sender(&node, RULES_WITH_URGENCY)?;
        let trial = self.trials.get(&fence);
        if verdict != Lost && trial.is_some_and(|trial| trial.node != node) {
            return Err(Refusal::StaleFence(fence));
        }
        match (trial.map(|trial| trial.state), verdict) {
            (Some(State::Verified), Helped) => self.settle(fence, Some(State::Helped)),
            (Some(State::Verified), Persists) => self.settle(fence, Some(self.useless(index))),
            (Some(State::Verified), Lost) | (Some(State::Helped), Persists) => {
                self.settle(fence, Some(State::Failed(index)))
            }
            (Some(State::Helped | State::Failed(_) | State::Useless(_)), Obsolete) => {
                self.settle(fence, None)
            }
            _ => {}
        }
        Ok(Applied::nothing())
    }

    fn useless(&self, index: u64) -> State {
        match self.rules() >= RULES_WITH_SHARED_FAULTS {
            true => State::Useless(index),
            false => State::Failed(index),
        }
    }

    /// Sets a trial's state or removes it. Successes end with their rollout, so that the next fault
    /// starts on one host again.
    fn settle(&mut self, fence: Fence, state: Option<State>) {
        let Some(trial) = self.trials.remove(&fence) else {
            return;
        };
        let key = trial.key.clone();
        self.trials
            .extend(state.map(|state| (fence, Trial { state, ..trial })));
        self.touched.insert(Row::Trial(fence));
        if !self.is_rolling_out(&key) {
            self.remove_trials(|_, trial| trial.key == key && trial.state == State::Helped);
        }
    }

    fn is_rolling_out(&self, key: &Key) -> bool {
        self.tally(key).pending() > 0
            || self
                .waiting()
                .any(|w| w.service.as_ref() == Some(&key.service))
    }

    fn remove_trials(&mut self, is_removed: impl Fn(Fence, &Trial) -> bool) {
        self.trials.retain(|fence, trial| {
            let is_removed = is_removed(*fence, trial);
            self.touched
                .extend(is_removed.then_some(Row::Trial(*fence)));
            !is_removed
        });
    }
}
