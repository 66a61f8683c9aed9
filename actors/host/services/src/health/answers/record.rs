//! What is known of one address, and when it is asked again. No I/O.

use super::answer::{Answer, Severity};
use super::protocols::{Protocol, Question};
use crate::health::Failure;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// The times between 2 probes that pass. Mail, FTP and SSH servers log every connection.
const SITE_INTERVAL: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_secs(20);
const LOGGED_INTERVAL: Duration = Duration::from_secs(30);
const DOUBT_INTERVAL: Duration = Duration::from_secs(10);
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(2);
/// The limits of the time between 2 probes that differ from the usual answer.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(2);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(15);
/// A difference counts once all probes have shown it for this long.
const CONFIRMATION_PERIOD: Duration = Duration::from_secs(10);
/// The same for a proxy's status 503, which is how maintenance is announced. A fault in its access log
/// must last as long.
const MAINTENANCE_PERIOD: Duration = Duration::from_secs(40);
/// After these times, a deviation and a suspect answer are the norm.
const DEVIATION_PERIOD: Duration = Duration::from_secs(180);
pub(super) const SUSPECT_PERIOD: Duration = Duration::from_hours(1);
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

/// An unbroken series of probes that differ from the usual answer.
#[derive(Debug, Clone)]
pub(super) struct Trouble {
    pub(super) severity: Severity,
    pub(super) failure: Failure,
    pub(super) since: Instant,
    pub(super) is_confirmed: bool,
    /// Whether the upstream has been failing too, so that the next probe begins a new series.
    pub(super) is_excused: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Record {
    pub(super) knowledge: Knowledge,
    pub(super) trouble: Option<Trouble>,
    pub(super) asked_at: Option<Instant>,
    /// Whether the service has restarted or been down since then.
    pub(super) is_stale: bool,
    /// Whether the current process has given the usual answer.
    pub(super) has_answered: bool,
    /// Whether regular probes would keep a service running that exits when it is idle.
    pub(super) is_on_demand: bool,
    pub(super) is_proxy: bool,
    /// Whether the current trouble has been tested for a switch to or from TLS.
    pub(super) has_tried_switch: bool,
    /// The attempts to learn that have failed in a row.
    pub(super) misses: u32,
    /// Since when the running service has not listened here.
    pub(super) closed_at: Option<Instant>,
    /// The socket on which a site's check last found it.
    pub(super) inode: Option<u64>,
    /// Whether the last probe was so slow that the next should follow soon.
    pub(super) is_slow: bool,
    /// How long the last probe took, until someone has read that.
    pub(super) took: Option<Duration>,
}

impl Record {
    pub(super) fn proven(&self) -> Option<(&Question, &Answer)> {
        match &self.knowledge {
            Knowledge::Proven(question, usual) => Some((question, usual)),
            _ => None,
        }
    }

    /// Returns how its last probe failed, unless that was only a deviation.
    pub(super) fn failure(&self) -> Option<&Trouble> {
        let trouble = self.trouble.as_ref();
        trouble.filter(|trouble| trouble.severity != Severity::Deviation)
    }

    pub(super) fn is_due_to_learn(&self, now: Instant) -> bool {
        let factor = 2_u32.saturating_pow(self.misses.saturating_sub(1));
        let delay = MIN_LEARNING_DELAY.saturating_mul(factor);
        let has_waited = |at| now - at >= delay.min(MAX_LEARNING_DELAY);
        matches!(self.knowledge, Knowledge::Untried | Knowledge::Unproven(_))
            && self.asked_at.is_none_or(has_waited)
    }

    pub(super) fn is_due(&self, now: Instant, urgency: Urgency, is_site: bool) -> bool {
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
            (Some(trouble), _) if trouble.is_excused => DOUBT_INTERVAL,
            (Some(trouble), _) => {
                ((now - trouble.since) / 4).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY)
            }
            (None, Urgency::Routine) if self.is_on_demand => return false,
            (None, _) if usual.is_costly => LOGGED_INTERVAL,
            (None, Urgency::Diagnosis | Urgency::Alarm) => DIAGNOSIS_INTERVAL,
            (None, Urgency::Doubt) => DOUBT_INTERVAL,
            _ if is_site || self.is_slow => SITE_INTERVAL,
            _ if matches!(question.protocol, Protocol::Http | Protocol::Dns) => INTERVAL,
            _ => LOGGED_INTERVAL,
        };
        now - asked_at >= interval
    }

    /// Notes that the service has a new main process.
    pub(super) fn restart(&mut self) {
        self.is_stale = true;
        self.has_answered = false;
        self.has_tried_switch = false;
        if self.proven().is_none() {
            self.asked_at = None;
        }
    }

    /// Takes an answer that is no worse than the usual one. It becomes the norm unless other
    /// evidence shows a fault.
    pub(super) fn pass(&mut self, question: Question, answer: Answer, is_in_fault: bool) {
        self.trouble = None;
        self.has_answered = true;
        self.has_tried_switch = false;

        if answer.turns_away() {
            self.knowledge = Knowledge::Unproven(question);
            self.misses = TURNED_AWAY_MISSES;
        } else if !is_in_fault || self.proven().is_none_or(|(known, _)| *known != question) {
            self.knowledge = Knowledge::Proven(question, answer);
            self.misses = 0;
        }
    }

    /// Takes the result of a probe that began at `began_at` and differs from the usual answer.
    pub(super) fn differ(&mut self, found: (Severity, Failure), began_at: Instant, now: Instant) {
        let (severity, failure) = found;
        let is_outage = |severity| severity != Severity::Deviation;
        let earlier = self.trouble.take();
        let earlier = earlier.filter(|earlier| {
            !earlier.is_excused && is_outage(earlier.severity) == is_outage(severity)
        });

        let since = earlier.as_ref().map_or(began_at, |earlier| earlier.since);
        let period = match self.is_proxy && failure.status == Some(503) {
            true => MAINTENANCE_PERIOD,
            false => CONFIRMATION_PERIOD,
        };
        self.trouble = Some(Trouble {
            severity,
            failure,
            since,
            is_excused: false,
            is_confirmed: earlier
                .is_some_and(|earlier| earlier.is_confirmed || now - since >= period),
        });
    }

    /// Forgets the usual answer once a difference that may be meant has lasted, so that the new one
    /// is learned.
    pub(super) fn age(&mut self, now: Instant, is_in_fault: bool) {
        let is_norm = self.trouble.as_ref().is_some_and(|trouble| {
            let lasted = now - trouble.since;
            match trouble.severity {
                Severity::Deviation if !is_in_fault => lasted >= DEVIATION_PERIOD,
                Severity::Deviation | Severity::Suspect => lasted >= SUSPECT_PERIOD,
                Severity::Fault => false,
            }
        });
        if is_norm {
            *self = Self::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::protocols::wrong;
    use super::*;

    fn proven(answer: Answer) -> Record {
        let mut record = Record::default();
        record.pass(Question::new(Protocol::Http, false), answer, false);
        record
    }

    #[test]
    fn a_difference_counts_only_if_it_is_unbroken_and_lasts() {
        let origin = Instant::now();
        let at = |second| origin + Duration::from_secs(second);
        let mut record = proven(Answer::default());
        let differ = |record: &mut Record, began, ended| {
            record.differ((Severity::Fault, wrong("no")), at(began), at(ended));
            record.failure().unwrap().is_confirmed
        };

        assert!(!differ(&mut record, 0, 30), "one probe, on a stalled host");
        record.pass(
            Question::new(Protocol::Http, false),
            Answer::default(),
            false,
        );
        assert!(!differ(&mut record, 40, 40) && !differ(&mut record, 44, 44));
        assert!(differ(&mut record, 48, 52));
    }

    #[test]
    fn only_a_proxys_status_503_must_last_longer() {
        let origin = Instant::now();
        for (is_proxy, status, expected) in [(true, 503, 40), (true, 500, 10), (false, 503, 10)] {
            let mut record = proven(Answer::default());
            record.is_proxy = is_proxy;
            let confirmed_at = (0..100).find(|second| {
                let at = origin + Duration::from_secs(*second);
                let mut failure = wrong("no");
                failure.status = Some(status);
                record.differ((Severity::Fault, failure), at, at);
                record.failure().unwrap().is_confirmed
            });
            assert_eq!(confirmed_at, Some(expected), "{is_proxy} {status}");
        }
    }

    #[test]
    fn only_what_may_be_meant_becomes_the_norm_and_not_at_once_during_a_fault() {
        let origin = Instant::now();
        for (severity, minutes, is_in_fault, is_forgotten) in [
            (Severity::Deviation, 2, false, false),
            (Severity::Deviation, 4, false, true),
            (Severity::Deviation, 4, true, false),
            (Severity::Suspect, 50, false, false),
            (Severity::Suspect, 70, true, true),
            (Severity::Fault, 10_000, false, false),
        ] {
            let mut record = proven(Answer::default());
            record.differ((severity, wrong("no")), origin, origin);
            record.age(origin + Duration::from_mins(minutes), is_in_fault);
            assert_eq!(
                record.proven().is_none(),
                is_forgotten,
                "{severity:?} {minutes}"
            );
        }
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

        let mut record = proven(answer(404));
        record.asked_at = Some(origin);
        assert!(!record.is_due(later, Urgency::Diagnosis, false));
        assert!(record.is_due(later, Urgency::Doubt, false));

        record.pass(Question::new(Protocol::Http, false), answer(401), false);
        assert!(!record.is_due(later, Urgency::Diagnosis, false) && !record.is_due_to_learn(later));
    }
}
