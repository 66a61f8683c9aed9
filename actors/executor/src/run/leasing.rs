//! Before the first check and after a lost lease: what the ledger's answers mean for the run.

use super::{Cursor, Effect, Holding, News, Point, Run, State, Stopping, Then};
use crate::journal::{Ended, Phase, Progressed};
use hale_model::ledger::{Lease, Refusal};
use hale_model::planted::{self, Mistake};
use hale_model::{Fence, LogLine, OutcomeStatus, Stage, StepStatus};
use hale_playbooks::language::Action;
use serde_json::{Value, json};
use std::time::Duration;

impl Run {
    pub(super) fn heard(&mut self, news: Option<News>) {
        match news {
            None => {}
            Some(News::Held(fence)) => self.held(fence),
            Some(News::Refused(refusal)) => self.refused(refusal),
            Some(News::Gone(why)) => self.gone(&why),
            Some(News::Lost(why)) => self.lost(why),
        }
    }

    fn held(&mut self, fence: Fence) {
        let plan = &self.setup.intent.plan;
        let text = format!(
            "acquired the lease on {} (fencing token {fence})",
            plan.scope
        );
        let ttl_ms = self.setup.limits.lease_ttl.as_millis() as u64;
        let detail = json!({"fence": fence, "scope": plan.scope.to_string(), "ttl_ms": ttl_ms});
        match self.state.clone() {
            State::Leasing { .. } => {
                self.tell(Stage::Leased, text, detail);
                self.began = self.now;
                self.guard(self.start_of(Phase::PreChecks, 0), Point::Admission);
            }
            State::Regaining {
                cursor, in_flight, ..
            } => {
                self.tell(Stage::Leased, text, detail);
                self.take_up(cursor, in_flight);
            }
            _ => {}
        }
    }

    fn refused(&mut self, refusal: Refusal) {
        match &self.state {
            State::Regaining { cursor, .. } => self.abandon(&refusal.to_string(), cursor.phase),
            // An older question may still become a grant: it has to be closed then.
            State::Leasing { .. } if !self.lease.is_settled() => {}
            State::Leasing { since } => match refusal {
                Refusal::Held { .. }
                | Refusal::Full { .. }
                | Refusal::Queued { .. }
                | Refusal::LookedAt { .. }
                | Refusal::BudgetSpent { .. } => self.refused_for_now(*since, &refusal),
                Refusal::Frozen { .. } => {
                    self.conclude(
                        OutcomeStatus::Escalated,
                        format!("nothing was run: {refusal}"),
                    );
                }
                _ => {
                    let why = format!("the ledger refused the lease: {refusal}");
                    self.conclude(OutcomeStatus::Escalated, why);
                }
            },
            _ => {}
        }
    }

    fn refused_for_now(&mut self, since: Duration, refusal: &Refusal) {
        let waited = self.now.saturating_sub(since);
        if waited < self.setup.limits.queue_wait {
            return self.reconsider();
        }
        let why = format!(
            "timed out after {} s waiting for the lease: {refusal}; `hale leases` shows the holder",
            waited.as_secs()
        );
        self.conclude(OutcomeStatus::Escalated, why);
    }

    fn gone(&mut self, why: &str) {
        match self.state {
            State::Leasing { .. } if self.predecessor.is_some() => {
                self.abandon(why, Phase::PreChecks)
            }
            State::Leasing { .. } => {
                let why = format!("nothing was run: {why}; `hale status` shows the Raft group");
                self.conclude(OutcomeStatus::Escalated, why);
            }
            State::Regaining { cursor, .. } => self.abandon(why, cursor.phase),
            _ => {}
        }
    }

    /// At this moment nothing of this run may go on.
    fn lost(&mut self, why: String) {
        match self.state.clone() {
            State::Acting {
                ticket,
                cursor,
                until,
                stopping,
            } => {
                self.out.push(Effect::KillChildren);
                let status = StepStatus::Interrupted;
                let since = stopping.map_or(self.now, |s| s.since);
                let stopping = Some(Stopping {
                    status,
                    since,
                    killed: true,
                });
                self.state = State::Acting {
                    ticket,
                    cursor,
                    until,
                    stopping,
                };
            }
            State::Pausing { cursor, .. } | State::Guarding { cursor, .. } => {
                self.regain(cursor, cursor.attempts > 0);
            }
            State::Writing {
                then: Then::Perform(cursor),
                ..
            } => {
                self.out.push(Effect::KillChildren);
                self.regain(cursor, cursor.attempts > 0);
            }
            _ => return,
        }
        let text = format!("lost the lease: {why}");
        self.tell(Stage::Leased, text, json!({"lost": true}));
    }

    /// Asks again for a lost lease, to go on at the cursor.
    pub(super) fn regain(&mut self, cursor: Cursor, in_flight: bool) {
        self.state = State::Regaining {
            since: self.now,
            cursor,
            in_flight,
        };
        self.lease.want_again(self.now);
    }

    pub(super) fn mind_the_regaining(&mut self, since: Duration, cursor: Cursor) {
        let wait = self.setup.limits.regain_wait;
        if self.now >= since + wait {
            let why = format!("failed to reacquire the lease within {} s", wait.as_secs());
            self.abandon(&why, cursor.phase);
        }
    }

    pub(super) fn mind_the_queue(&mut self, since: Duration) {
        let wait = self.setup.limits.queue_wait;
        if self.now < since + wait {
            return;
        }
        if self.lease.is_settled() {
            let why = format!(
                "timed out after {} s waiting for the lease; `hale leases` shows the holders",
                wait.as_secs()
            );
            self.conclude(OutcomeStatus::Escalated, why);
        } else if !self.was_told {
            // There may be a grant: until that is known, the run can't end, or nobody closes it.
            self.was_told = true;
            let text = format!(
                "no response from the ledger within {} s; nothing runs until it responds. \
                 `hale status` shows the Raft group",
                wait.as_secs()
            );
            self.tell(Stage::Escalated, text, Value::Null);
        }
    }

    pub(super) fn resume(&mut self, lease: Option<Lease>, is_open: bool) {
        let Some(progressed) = self.recovered.take() else {
            return;
        };
        self.began = self.now;
        self.is_resolved = !is_open;
        let cursor = self.close_the_gap(&progressed);
        match lease {
            Some(lease) if lease.live || planted::is(Mistake::FenceNotChecked) => {
                self.state = State::Regaining {
                    since: self.now,
                    cursor,
                    in_flight: progressed.in_flight.is_some(),
                };
                self.lease.adopt(self.now, lease.fence);
            }
            Some(lease) => {
                self.lease.know(lease.fence);
                self.state = State::Leasing { since: self.now };
                self.abandon(
                    "the node stopped during the run and its lease expired",
                    cursor.phase,
                );
            }
            None if progressed.in_flight.is_some() => {
                self.state = State::Leasing { since: self.now };
                self.abandon(
                    "the node stopped during the run and its lease was closed",
                    cursor.phase,
                );
            }
            None if is_open || self.predecessor.is_some() => {
                self.state = State::Leasing { since: self.now };
                self.lease.want_again(self.now);
            }
            None => {
                self.state = State::Leasing { since: self.now };
                self.conclude(OutcomeStatus::SelfResolved, resolved_alone());
            }
        }
    }

    /// What was in flight gets its line in the log. Gives back where it was.
    fn close_the_gap(&mut self, progressed: &Progressed) -> Cursor {
        let Some(f) = &progressed.in_flight else {
            return self.start_of(Phase::PreChecks, 0);
        };
        let mut cursor = self.start_of(f.phase, self.position_of(f.phase, f.index));
        cursor.since_wall = f.at;
        if let Some(step) = self.step_at(&cursor) {
            let line = LogLine {
                step: step.name.clone(),
                kind: step.action.kind().into(),
                at: f.at,
                duration_ms: self.wall.since(f.at).as_millis() as u64,
                status: StepStatus::Interrupted,
                result: Value::Null,
                message: "the node stopped during this step".into(),
                attempts: f.attempt,
            };
            // Written with the next record: that it ran must outlast another death of the node.
            self.append(Ended {
                phase: f.phase,
                index: f.index,
                line,
            });
        }
        cursor
    }

    /// The lease is held again. What was begun goes on only where that can't do harm.
    pub(super) fn take_up(&mut self, cursor: Cursor, in_flight: bool) {
        // Whatever is verified is verified from its beginning.
        self.holding = Holding::default();
        if !self.has_touched() {
            self.guard(self.start_of(Phase::PreChecks, 0), Point::Admission);
            return;
        }
        let is_idempotent = self.setup.playbook.idempotent;
        // Restoring a journaled state twice does no harm.
        let is_undo = self
            .step_at(&cursor)
            .is_some_and(|step| matches!(step.action, Action::Undo { .. }));
        match cursor.phase {
            Phase::PreChecks if self.predecessor.is_some() => {
                self.began = self.now;
                self.guard(cursor, Point::Admission);
            }
            Phase::PreChecks => self.go(self.start_of(Phase::PreChecks, 0)),
            Phase::Steps if is_idempotent && !self.is_resolved => {
                self.go(self.start_of(Phase::Steps, cursor.at));
            }
            Phase::Steps => {
                let why = if is_idempotent {
                    "its incident is closed"
                } else {
                    "the playbook is not idempotent"
                };
                self.roll_back(format!("the run was interrupted and cannot resume: {why}"));
            }
            Phase::Verification => self.go(self.start_of(Phase::Verification, 0)),
            Phase::Rollback if in_flight && !is_idempotent && !is_undo => {
                let name = self
                    .step_at(&cursor)
                    .map_or("a rollback step", |s| s.name.as_str())
                    .to_owned();
                self.undo_failed = Some(format!("`{name}` was interrupted and not retried"));
                self.go(self.start_of(Phase::Rollback, cursor.at + 1));
            }
            Phase::Rollback => self.go(self.start_of(Phase::Rollback, cursor.at)),
        }
    }
}

pub(super) fn resolved_alone() -> String {
    "the signals returned to normal before any change was made".into()
}
