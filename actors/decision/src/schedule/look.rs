//! The one loop that looks at an open incident again. The host can change without a new signal: a
//! window ends, a session becomes idle, or a blocker goes away.

use super::delays::{EVIDENCE_DELAY, MAX_EVIDENCE_DELAY, MAX_LOOK_INTERVAL, MIN_LOOK_INTERVAL};
use super::record::Occasion;
use super::{Effect, Evaluation, Scheduler, Timer};
use hale_model::{Digest, IncidentId};
use std::time::{Duration, Instant};

/// The interval is the time since the loop last sped up, divided by this.
const BACKOFF_DIVISOR: u64 = 60;
/// Limit on the times that an incident's objections are examined again.
const MAX_RETRIES: u32 = 8;

/// The state of one incident's loop.
#[derive(Debug, PartialEq)]
pub(super) struct Look {
    since: Instant,
    /// The number of looks since then.
    count: u32,
    /// The time of the next look. A timer for another time is outdated.
    due: Instant,
    /// From when a look decides again in any case.
    decide_at: Option<Instant>,
    /// When the objections of checks expire.
    retry_at: Option<Instant>,
    pub(super) retries: u32,
    /// The time after which a look measures the cause. It is `None` during a measurement.
    pub(super) measure_at: Option<Instant>,
    /// The fingerprint of the last measurement.
    pub(super) measured: Option<Digest>,
}

impl Scheduler {
    /// Starts the loop of an open incident, or returns it to its shortest interval.
    pub(super) fn look_soon(&mut self, now: Instant, id: &IncidentId) -> &mut Look {
        let due = now + MIN_LOOK_INTERVAL;
        let look = &mut self.states.entry(id.clone()).or_default().look;
        if look.as_ref().is_none_or(|look| look.due > due) {
            self.effects.push(Effect::StartTimer(
                id.clone(),
                Timer::Look(due),
                MIN_LOOK_INTERVAL,
            ));
        }
        let look = look.get_or_insert(Look {
            since: now,
            count: 0,
            due,
            decide_at: None,
            retry_at: None,
            retries: 0,
            measure_at: Some(due),
            measured: None,
        });
        (look.since, look.count, look.due) = (now, 0, look.due.min(due));
        look
    }

    /// Decides again once more evidence may have arrived.
    pub(super) fn decide_later(&mut self, now: Instant, id: &IncidentId) {
        self.look_soon(now, id).decide_at = Some(now + EVIDENCE_DELAY);
    }

    /// Lets the objections of checks expire, each time after twice as long.
    pub(super) fn retry_later(&mut self, now: Instant, id: &IncidentId) {
        let look = self.look_soon(now, id);
        if look.retry_at.is_none() && look.retries < MAX_RETRIES {
            look.retry_at = Some(now + MAX_EVIDENCE_DELAY * (1 << look.retries));
            look.retries += 1;
        }
    }

    pub(super) fn on_look(&mut self, now: Instant, id: &IncidentId, due: Instant) {
        let is_replacing = self
            .store
            .get(id)
            .is_some_and(|r| r.occasion == Some(Occasion::Withheld));
        let state = self.states.entry(id.clone()).or_default();
        let Some(look) = state.look.as_mut().filter(|look| look.due == due) else {
            return;
        };
        if state.is_held {
            look.since = now;
        }
        let seconds = now.saturating_duration_since(look.since).as_secs() / BACKOFF_DIVISOR;
        let interval = Duration::from_secs(seconds).clamp(MIN_LOOK_INTERVAL, MAX_LOOK_INTERVAL);
        (look.due, look.count) = (now + interval, look.count.saturating_add(1));
        self.effects.push(Effect::StartTimer(
            id.clone(),
            Timer::Look(look.due),
            interval,
        ));
        if state.is_held {
            return self.poll_window(id);
        }
        // On a slow host, a retry would discard the decision that replaces a withheld plan.
        let may_retry = !is_replacing || state.evaluation.is_none();
        let has_expired = look
            .retry_at
            .take_if(|at| *at <= now && may_retry)
            .is_some();
        let is_due = look.decide_at.take_if(|at| *at <= now).is_some()
            || state.deferred.is_some() && look.count.is_power_of_two();
        if has_expired && self.store.get_mut(id).is_some_and(|record| record.retry()) || is_due {
            self.reevaluate(now, id);
        }
        self.recheck(now, id);
        self.measure(now, id);
    }

    /// Starts an evaluation if pending probes are due.
    fn recheck(&mut self, now: Instant, id: &IncidentId) {
        let is_answered = self.store.is_answered(id);
        let Some(incident) = self.open_incident(id).filter(|_| !is_answered).cloned() else {
            self.state(id).recheck = None;
            return;
        };
        if self.is_about_to_resolve(now, id) {
            return;
        }
        let state = self.state(id);
        let is_due = state.recheck.as_mut().is_some_and(|r| r.take_turn(now));
        if is_due && state.evaluation.is_none() && self.has_index && !self.store.has_run(id) {
            let recheck = Evaluation {
                is_recheck: true,
                ..Evaluation::default()
            };
            self.start_evaluation(incident, recheck);
        }
    }
}
