//! Ensures that an incident ends only by measured recovery or with a person notified.
//!
//! The rules do not depend on why no notification was sent. They therefore also cover a failed
//! evaluation, an incident that is out of decisions, a run that gets no lease and a lost message.

use super::delays::{ESCALATION_RETRY_DELAY, POST_SILENCE_DELAY, UNATTENDED_TIMEOUT};
use super::evaluation::MAX_FAILURES;
use super::post_check::{Finding, PostCheck};
use super::{Effect, IncidentState, Scheduler, Timer};
use crate::incident::{Change, Doubt, Quiet, is_about_limit};
use hale_model::{Incident, IncidentId, Observed, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Whether an incident still needs a person. Persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Attention {
    /// The incident is escalated at this time, unless one of the other states is reached first.
    Due(Timestamp),
    /// A person was notified that the incident needs them, or denied its plan.
    Notified,
    /// A run passed its verification, and the fault has not shown since.
    Verified,
}

impl Attention {
    /// Returns the state of an incident that Hale starts to handle at `at`.
    pub(super) fn starting(at: Timestamp) -> Self {
        Self::Due(at.plus(UNATTENDED_TIMEOUT))
    }
}

/// Returns whether an incident may end although its recovery is in doubt.
fn may_close(attention: Option<Attention>, state: Option<&IncidentState>, quiet: &Quiet) -> bool {
    if quiet.doubt == Some(Doubt::OnlyLogged) {
        // Errors that are expected or probably harmless justify a notice, but no escalation.
        let is_minor = |s: &IncidentState| {
            s.is_held
                || s.post_check.as_ref().is_some_and(|check| check.was_skipped)
                || s.deferred.as_ref().is_some_and(|d| d.is_unconfirmed)
        };
        return attention == Some(Attention::Notified) || state.is_some_and(is_minor);
    }
    attention == Some(Attention::Notified) && quiet.lasted >= POST_SILENCE_DELAY
}

/// Ends the symptoms that have outlasted a measured recovery, such as log lines.
fn without_symptoms(mut incident: Incident, at: Timestamp) -> Incident {
    for symptom in &mut incident.symptoms {
        symptom.ended_at.get_or_insert(at);
    }
    incident
}

impl Scheduler {
    /// Passes a cycle to the correlator, and keeps open the incidents that may not end yet.
    pub(super) fn correlate(&mut self, observed: &Observed) -> Vec<Change> {
        let (store, states) = (&self.store, &self.states);
        let mut doubts = BTreeMap::new();
        let may_end = |id: &IncidentId, quiet: &Quiet| {
            let unsettled = store.unsettled(id);
            if unsettled.keeps_open(quiet) {
                return false;
            }
            if unsettled.is_left {
                doubts.insert(id.clone(), Doubt::ChangesLeft);
                return true;
            }
            let attention = store.attention(id);
            let is_verified = attention == Some(Attention::Verified);
            let Some(doubt) = quiet.doubt.clone().filter(|_| !is_verified) else {
                return true;
            };
            doubts.insert(id.clone(), doubt);
            may_close(attention, states.get(id), quiet)
        };
        let changes = self.correlator.on_guarded(observed.at, observed, may_end);
        let qualified = changes.into_iter().map(|change| match change {
            Change::Resolved(incident) => match doubts.remove(&incident.id) {
                Some(doubt) => Change::Closed(incident, doubt),
                None => Change::Resolved(without_symptoms(incident, observed.at)),
            },
            other => other,
        });
        let lost = std::mem::take(&mut self.lost).into_iter().map(|incident| {
            let closed = Incident {
                state: hale_model::IncidentState::Resolved,
                resolved_at: Some(observed.at),
                updated_at: observed.at,
                ..incident
            };
            Change::Closed(closed, Doubt::StateLost)
        });
        lost.chain(qualified).collect()
    }

    /// Persists the attention of an open incident.
    pub(super) fn set_attention(&mut self, id: &IncidentId, attention: Attention) {
        self.update(id, |record| record.attention = Some(attention));
    }

    /// Evaluates the incidents whose fault persists or has returned after a run, once per run.
    pub(super) fn run_post_checks(&mut self, now: Instant, observed: &Observed) {
        for id in self.tracked_ids() {
            let check = self.state(&id).post_check.take();
            let Some((mut check, symptoms)) = check.zip(self.correlator.symptoms(&id, observed))
            else {
                continue;
            };
            if self.is_harmless(&id) {
                // Log lines and warnings do not disprove a recovery that was measured.
                self.state(&id).post_check = Some(PostCheck::new(now, check.was_skipped));
                continue;
            }
            let finding = check.record_cycle(now, &symptoms);
            if finding == Finding::Faulty {
                self.on_relapse(now, &id, check.was_skipped, observed.at);
                continue;
            }
            self.state(&id).post_check = Some(check);
            if finding == Finding::Suspect && self.store.attention(&id) == Some(Attention::Verified)
            {
                self.set_attention(&id, Attention::starting(observed.at));
            }
        }
    }

    fn on_relapse(&mut self, now: Instant, id: &IncidentId, was_skipped: bool, at: Timestamp) {
        let mut unsettled = self.store.unsettled(id);
        if std::mem::take(&mut unsettled.is_left) {
            // The fault is no longer hidden, so its recovery can be measured.
            self.set_unsettled(id, unsettled);
        } else if let Some(record) = self.store.get_mut(id) {
            record.relapse(was_skipped);
            self.effects
                .extend((!was_skipped).then(|| Effect::ReportStillFailing(id.clone())));
        }
        self.set_attention(id, Attention::Due(at.plus(ESCALATION_RETRY_DELAY)));
        self.evaluate(now, id);
    }

    /// Starts the escalation of each incident that is overdue. It repeats until
    /// [`super::Event::Notified`] confirms it.
    pub(super) fn run_escalations(&mut self, at: Timestamp) {
        let open: Vec<IncidentId> = self.correlator.open().map(|i| i.id.clone()).collect();
        for id in open {
            let latest = at.plus(UNATTENDED_TIMEOUT);
            let due = match self.store.attention(&id) {
                Some(Attention::Notified | Attention::Verified) => continue,
                _ if self.state(&id).is_held => latest,
                Some(Attention::Due(due)) if due <= at => {
                    self.start_timer(&id, Timer::Escalate, Duration::ZERO);
                    at.plus(ESCALATION_RETRY_DELAY)
                }
                // The clock may have been set back.
                Some(Attention::Due(due)) => due.min(latest),
                None => latest,
            };
            self.store.set_attention(&id, Attention::Due(due));
        }
    }

    /// Escalates an incident that no maintenance window covers.
    pub(super) fn escalate(&mut self, id: &IncidentId) {
        let is_due = matches!(self.store.attention(id), Some(Attention::Due(_)));
        let Some(incident) = self.open_incident(id).filter(|_| is_due).cloned() else {
            return;
        };
        let has_failed = self.state(id).failures >= MAX_FAILURES;
        let reason = match self.correlator.doubt(id) {
            _ if is_about_limit(&incident) => {
                "the least urgent signals wait until other incidents end".to_owned()
            }
            _ if has_failed => "cannot evaluate the incident; see the node's log".to_owned(),
            Some(doubt) => format!("recovery is not confirmed: {doubt}"),
            None => "the incident is still open, and no playbook has fixed it".to_owned(),
        };
        self.effects
            .push(Effect::Escalate(Box::new(incident), reason));
    }
}
