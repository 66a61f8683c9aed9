//! What is known of one address, and when it is asked again. No I/O.

use super::answer::Answer;
use super::protocols::{Protocol, Question};
use crate::health::Failure;
use hale_monitor::Source;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// The times between 2 probes that pass. Mail, FTP and SSH servers log every connection.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(2);
const SHORT_INTERVAL: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_secs(20);
const LOGGED_INTERVAL: Duration = Duration::from_secs(30);
/// While clients are served, a probe only keeps the usual answer current for the time without them.
const SERVED_INTERVAL: Duration = Duration::from_mins(10);
/// The delay after a first answer that was unsuitable. It doubles with each further one.
const MIN_LEARNING_DELAY: Duration = Duration::from_secs(15);
const MAX_LEARNING_DELAY: Duration = Duration::from_hours(6);
/// A server that turns the probe away is left alone as if it had given this many such answers.
pub(super) const TURNED_AWAY_MISSES: u32 = 7;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Knowledge {
    #[default]
    Untried,
    /// It speaks no protocol that Hale knows, and is never asked again.
    Foreign,
    /// It has not given a suitable answer yet, so that a failure proves nothing.
    Unproven(Question),
    Proven(Question, Answer),
}

/// The reason for a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    Routine,
    /// Other evidence deviates.
    Doubt,
    /// A diagnosis, a verification or a snapshot needs a current result.
    Diagnosis,
    /// Another probe of the service, or one of its proxy, has just failed.
    Alarm,
}

/// How the latest probe differed from the usual answer.
#[derive(Debug, Clone)]
pub(super) struct Trouble {
    pub(super) source: Source,
    pub(super) failure: Failure,
    /// When the probes began to differ.
    pub(super) since: Instant,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Record {
    pub(super) knowledge: Knowledge,
    pub(super) trouble: Option<Trouble>,
    /// The name under which the monitor has its results.
    pub(super) subject: Option<String>,
    pub(super) asked_at: Option<Instant>,
    /// Whether the service has changed, restarted or been down since then.
    pub(super) is_stale: bool,
    /// Whether a check with `learn` stands for the address.
    pub(super) is_site: bool,
    /// Whether regular probes would keep a service running that exits when it is idle.
    pub(super) is_on_demand: bool,
    /// Whether the current trouble has been tested for a switch to TLS.
    pub(super) has_tried_switch: bool,
    /// The attempts to learn that have failed in a row.
    pub(super) misses: u32,
    /// The socket on which a site's check last found it.
    pub(super) inode: Option<u64>,
}

impl Record {
    pub(super) fn of(knowledge: Knowledge) -> Self {
        Self {
            knowledge,
            ..Self::default()
        }
    }

    pub(super) fn proven(&self) -> Option<(&Question, &Answer)> {
        match &self.knowledge {
            Knowledge::Proven(question, usual) => Some((question, usual)),
            _ => None,
        }
    }

    /// Returns how its last probe failed, unless the answer has merely changed.
    pub(super) fn failure(&self) -> Option<&Failure> {
        let trouble = self.trouble.as_ref()?;
        (trouble.source != Source::ChangedAnswer).then_some(&trouble.failure)
    }

    pub(super) fn is_due_to_learn(&self, now: Instant) -> bool {
        let factor = 2_u32.saturating_pow(self.misses.saturating_sub(1));
        let delay = MIN_LEARNING_DELAY.saturating_mul(factor);
        let has_waited = |at| now - at >= delay.min(MAX_LEARNING_DELAY);
        matches!(self.knowledge, Knowledge::Untried | Knowledge::Unproven(_))
            && self.asked_at.is_none_or(has_waited)
    }

    /// Returns whether its probe is due. `is_serving` says whether its clients are seen to be served.
    pub(super) fn is_due(&self, now: Instant, urgency: Urgency, is_serving: bool) -> bool {
        let Some((question, usual)) = self.proven() else {
            return false;
        };
        let has_reason =
            self.trouble.is_some() || matches!(urgency, Urgency::Doubt | Urgency::Alarm);
        if usual.is_costly && !has_reason {
            return false;
        }
        let Some(asked_at) = self.asked_at.filter(|_| !self.is_stale) else {
            return true;
        };

        let interval = match (&self.trouble, urgency) {
            (Some(_), Urgency::Diagnosis | Urgency::Alarm) => DIAGNOSIS_INTERVAL,
            (Some(trouble), _) => {
                ((now - trouble.since) / 4).clamp(DIAGNOSIS_INTERVAL, SHORT_INTERVAL)
            }
            (None, Urgency::Routine) if self.is_on_demand => return false,
            (None, Urgency::Routine | Urgency::Doubt) if is_serving => SERVED_INTERVAL,
            (None, _) if usual.is_costly => LOGGED_INTERVAL,
            (None, Urgency::Diagnosis | Urgency::Alarm) => DIAGNOSIS_INTERVAL,
            _ if self.is_site || urgency == Urgency::Doubt => SHORT_INTERVAL,
            _ if matches!(question.protocol, Protocol::Http | Protocol::Dns) => INTERVAL,
            _ => LOGGED_INTERVAL,
        };
        now - asked_at >= interval
    }

    /// Notes that the service has a new main process.
    pub(super) fn restart(&mut self) {
        self.is_stale = true;
        self.has_tried_switch = false;
        if self.proven().is_none() {
            self.asked_at = None;
        }
    }

    /// Takes an answer that is no worse than the usual one. It becomes the norm unless other
    /// evidence shows a fault.
    pub(super) fn pass(&mut self, question: Question, answer: Answer, is_in_fault: bool) {
        self.trouble = None;
        self.has_tried_switch = false;

        if answer.turns_away() {
            self.knowledge = Knowledge::Unproven(question);
            self.misses = TURNED_AWAY_MISSES;
        } else if !is_in_fault || self.proven().is_none_or(|(known, _)| *known != question) {
            self.knowledge = Knowledge::Proven(question, answer);
            self.misses = 0;
        }
    }

    /// Takes an answer that differs from the usual one.
    pub(super) fn differ(&mut self, source: Source, failure: Failure, now: Instant) {
        let since = self.trouble.as_ref().map_or(now, |earlier| earlier.since);
        self.trouble = Some(Trouble {
            source,
            failure,
            since,
        });
    }

    /// Forgets the usual answer, so that the present one is learned.
    pub(super) fn forget(&mut self) {
        *self = Self {
            is_site: self.is_site,
            inode: self.inode,
            ..Self::default()
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proven(answer: Answer, asked_at: Instant) -> Record {
        let mut record = Record::default();
        record.pass(Question::new(Protocol::Http, false), answer, false);
        record.asked_at = Some(asked_at);
        record
    }

    #[test]
    fn served_clients_stand_in_for_a_probe_until_a_change_or_a_verification() {
        let origin = Instant::now();
        let later = origin + Duration::from_mins(5);
        let mut record = proven(Answer::default(), origin);
        assert!(record.is_due(later, Urgency::Routine, false));
        assert!(!record.is_due(later, Urgency::Routine, true));
        assert!(record.is_due(later, Urgency::Diagnosis, true));

        record.is_stale = true;
        assert!(record.is_due(later, Urgency::Routine, true));
    }

    #[test]
    fn a_probe_that_leaves_an_error_needs_a_reason_and_a_login_ends_it() {
        let origin = Instant::now();
        let later = origin + Duration::from_mins(5);
        let answer = |status| Answer {
            status: Some(status),
            is_costly: true,
            ..Answer::default()
        };

        let mut record = proven(answer(404), origin);
        assert!(!record.is_due(later, Urgency::Diagnosis, false));
        assert!(record.is_due(later, Urgency::Doubt, false));

        record.pass(Question::new(Protocol::Http, false), answer(401), false);
        assert!(!record.is_due(later, Urgency::Diagnosis, false) && !record.is_due_to_learn(later));
    }
}
