//! Decides whether the errors in a service's log need a person.
//!
//! A service that works logs errors too: for a scanner's requests, for one bad input, or in a table
//! whose header has the word. Their wording does not tell them from a fault, so they have no urgency
//! until a measurement confirms them, or until they keep coming.

use super::sign::value_of;
use hale_model::diagnosis::Condition;
use hale_model::log_meaning::{Meaning, is_any};
use hale_model::{Observed, SeriesKey, ServiceName, Symptom, SymptomKind, Timestamp, Urgency};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Errors keep coming once this many cycles have had one, over [`PERSISTENCE_DELAY`].
const MIN_CYCLES: u32 = 4;
const PERSISTENCE_DELAY: Duration = Duration::from_secs(30);
/// The same while clients are served, and may thus be provoking the errors. It outlasts a scan.
const PROVOKED_PERSISTENCE_DELAY: Duration = Duration::from_secs(600);
/// An error after a longer pause starts a new streak.
const MAX_PAUSE: Duration = Duration::from_secs(90);

/// What a service may report only once, while it goes on responding: data is lost or not written.
const DAMAGE: [Meaning; 5] = [
    Meaning::DataCorrupt,
    Meaning::DatabaseFull,
    Meaning::NoSpace,
    Meaning::ReadOnlyFilesystem,
    Meaning::StorageQuota,
];

/// What is known about the errors that one incident's service has logged. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct LoggedErrors {
    is_confirmed: bool,
    streak: Option<Streak>,
    /// Whether the service worked when that was last measured.
    #[serde(default)]
    works: Option<bool>,
    /// Whether they have come with a fault, after which the service has not been seen to work.
    #[serde(default)]
    is_evidence: bool,
    #[serde(skip)]
    is_in_latest_cycle: bool,
}

/// Errors without a long pause, and the service's requests meanwhile.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Streak {
    since: Timestamp,
    last_at: Timestamp,
    cycles: u32,
    /// The sums of the rates that the access log showed in each cycle.
    requests: f64,
    failures: f64,
}

impl Streak {
    fn starting(now: Timestamp) -> Self {
        Self {
            since: now,
            last_at: now,
            cycles: 0,
            requests: 0.0,
            failures: 0.0,
        }
    }

    fn is_persistent(&self) -> bool {
        let serves_clients = self.failures < super::series::MIN_FAILING_SHARE * self.requests;
        let delay = match serves_clients {
            true => PROVOKED_PERSISTENCE_DELAY,
            false => PERSISTENCE_DELAY,
        };
        self.cycles >= MIN_CYCLES && self.last_at.since(self.since) >= delay
    }
}

impl LoggedErrors {
    /// Returns the state of an incident that an earlier release stored, which held no error back.
    pub(super) fn inherited() -> Self {
        Self {
            is_confirmed: true,
            ..Self::default()
        }
    }

    pub(super) fn confirm(&mut self) {
        self.is_confirmed = true;
    }

    /// Takes a measurement. Errors that a working service has logged are no evidence of a later fault.
    pub(super) fn measure(&mut self, condition: Condition) {
        // On a busy host, a measurement may find nothing for once.
        if condition == Condition::Unknown && self.works.is_some() {
            return;
        }

        let works = condition == Condition::Working;
        self.is_evidence |= !works && (self.works.is_none() || self.is_in_latest_cycle);
        self.works = Some(works);
    }

    /// Takes the text of an error.
    pub(super) fn read(&mut self, text: &str) {
        self.is_confirmed = self.is_confirmed || is_any(text, &DAMAGE);
    }

    /// Takes a cycle, and whether the service logged an error in it.
    pub(super) fn observe(
        &mut self,
        now: Timestamp,
        service: Option<&ServiceName>,
        observed: &Observed,
        has_error: bool,
    ) {
        // Without a service, nothing can show that the writer of the log works.
        let Some(service) = service else {
            return self.confirm();
        };

        self.is_in_latest_cycle = has_error;
        self.streak
            .take_if(|streak| now < streak.last_at || now.since(streak.last_at) > MAX_PAUSE);
        if has_error {
            let streak = self.streak.get_or_insert_with(|| Streak::starting(now));
            streak.last_at = now;
            streak.cycles = streak.cycles.saturating_add(1);
        }

        let Some(streak) = &mut self.streak else {
            return;
        };
        let rate = |metric| {
            let series = SeriesKey::new(metric).with("service", service.as_str());
            value_of(observed, &series).unwrap_or(0.0)
        };
        let requests = rate("requests.total") + rate("proxied.total");
        let failures = rate("requests.failed") + rate("proxied.failed");
        streak.requests = (streak.requests + requests).min(f64::MAX);
        streak.failures = (streak.failures + failures).min(f64::MAX);
        self.is_confirmed |= streak.is_persistent();
    }

    /// Takes the urgency from the logged errors among an incident's symptoms, unless they are confirmed.
    pub(super) fn hold_back(&mut self, symptoms: &mut [Symptom]) {
        // They are the evidence of any other fault. Deviations have their own rules.
        let is_fault = |s: &Symptom| {
            s.urgency > Urgency::None
                && s.ended_at.is_none()
                && !matches!(s.kind, SymptomKind::Logged | SymptomKind::Deviation)
        };
        let has_fault = symptoms.iter().any(is_fault) || self.works == Some(false);
        self.is_evidence = match has_fault {
            true => self.is_evidence || self.is_in_latest_cycle || self.works.is_none(),
            false => self.is_evidence && self.works.is_none(),
        };
        if self.is_confirmed || self.is_evidence {
            return;
        }

        for symptom in symptoms {
            if symptom.kind == SymptomKind::Logged {
                symptom.urgency = Urgency::None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::incident::tests::{at, cycle, line};
    use crate::incident::{Correlator, Settings};
    use hale_model::diagnosis::{Condition, Diagnosis};
    use hale_model::{Event, EventKind, EventSource, Level, SeriesKey, Urgency};

    /// A service that logs 3 errors in some cycles, which are 5 s apart.
    #[derive(Clone, Copy)]
    struct Case {
        service: Option<&'static str>,
        condition: Condition,
        text: &'static str,
        logs_at: fn(i64) -> bool,
        /// The rates of all requests and of the failed ones, if it has an access log.
        rates: Option<[f64; 2]>,
        /// Whose log that is: `requests` for its own, or `proxied`.
        log: &'static str,
    }

    const BURST: Case = Case {
        service: Some("shop"),
        condition: Condition::Working,
        text: "cannot render the page",
        logs_at: |second| second == 0,
        rates: None,
        log: "requests",
    };
    const STEADY: Case = Case {
        logs_at: |_| true,
        ..BURST
    };

    /// Returns the second, within 15 min, at which an incident first has an urgency.
    fn notice_at(case: Case) -> Option<i64> {
        let mut correlator = Correlator::new(Settings::default());
        let measurement = Diagnosis {
            condition: case.condition,
            ..Diagnosis::default()
        };

        let mut has_opened = false;
        let found = (0..900).step_by(5).find(|&second| {
            let error = line(case.service, Level::Error, case.text, 3);
            let errors = Vec::from_iter((case.logs_at)(second).then_some(error));
            let mut observed = cycle(second, &[], &errors);
            let metrics = ["total", "failed"].map(|name| format!("{}.{name}", case.log));
            let series =
                metrics.map(|metric| SeriesKey::new(metric.as_str()).with("service", "shop"));
            observed.values =
                Vec::from_iter(series.into_iter().zip(case.rates.into_iter().flatten()));
            correlator.on(at(second), &observed);

            let Some(incident) = correlator.open().next().cloned() else {
                return false;
            };
            has_opened = true;
            correlator.explain(&incident.id, &measurement);
            incident.urgency > Urgency::None
        });
        assert!(has_opened);
        found
    }

    #[test]
    fn errors_that_a_working_service_logs_now_and_then_have_no_urgency() {
        let patterns: [fn(i64) -> bool; 3] = [
            |second| second == 0,
            |second| second <= 25,
            |second| second % 120 == 0,
        ];
        for logs_at in patterns {
            assert_eq!(notice_at(Case { logs_at, ..BURST }), None);
        }
    }

    #[test]
    fn errors_that_keep_coming_are_a_notice() {
        assert_eq!(notice_at(STEADY), Some(30));

        let logs_at = |second| second % 45 == 0;
        assert_eq!(notice_at(Case { logs_at, ..BURST }), Some(135));
    }

    #[test]
    fn a_scan_is_no_notice_while_clients_are_served() {
        let scan = Case {
            logs_at: |second| second < 300,
            rates: Some([20.0, 0.1]),
            ..BURST
        };
        assert_eq!(notice_at(scan), None);
        let log = "proxied";
        assert_eq!(notice_at(Case { log, ..scan }), None);

        // Requests explain the errors neither if they fail, nor if there are none, nor forever.
        for (rates, expected) in [([20.0, 2.0], 30), ([0.0, 0.0], 30), ([20.0, 0.0], 600)] {
            let rates = Some(rates);
            assert_eq!(notice_at(Case { rates, ..STEADY }), Some(expected));
        }
    }

    #[test]
    fn one_burst_is_a_notice_unless_its_writer_is_measured_to_work() {
        // A job that has ended has no state to measure.
        for condition in [Condition::Unknown, Condition::Failing, Condition::Blocked] {
            assert_eq!(notice_at(Case { condition, ..BURST }), Some(5));
        }

        let service = None;
        assert_eq!(notice_at(Case { service, ..BURST }), Some(0));
    }

    #[test]
    fn a_later_fault_confirms_only_the_errors_that_come_with_it_and_only_while_it_lasts() {
        let mut correlator = Correlator::new(Settings::default());
        let mut step = |second, has_error: bool, condition| {
            let errors = has_error.then(|| line(Some("shop"), Level::Error, BURST.text, 3));
            correlator.on(at(second), &cycle(second, &[], errors.as_slice()));
            let incident = correlator.open().next().unwrap().clone();
            let measurement = Diagnosis {
                condition,
                ..Diagnosis::default()
            };
            correlator.explain(&incident.id, &measurement);
            incident.symptoms[0].urgency
        };

        // Each cycle follows the measurement of the step before it.
        assert_eq!(step(0, true, Condition::Working), Urgency::None);
        assert_eq!(step(1, false, Condition::Unknown), Urgency::None);
        assert_eq!(step(2, true, Condition::Working), Urgency::None);
        assert_eq!(step(3, false, Condition::Failing), Urgency::None);
        assert_eq!(step(4, false, Condition::Failing), Urgency::None);
        assert_eq!(step(5, true, Condition::Working), Urgency::Notice);
        assert_eq!(step(6, false, Condition::Working), Urgency::None);

        // A last error is followed by no other.
        assert_eq!(step(7, true, Condition::Failing), Urgency::None);
        assert_eq!(step(8, false, Condition::Failing), Urgency::Notice);
    }

    #[test]
    fn a_lost_write_need_not_recur() {
        let text = "cannot save the order: No space left on device";
        assert_eq!(notice_at(Case { text, ..BURST }), Some(0));
    }

    #[test]
    fn the_errors_of_a_service_that_fails_its_check_are_not_held_back() {
        let error = line(Some("shop"), Level::Error, BURST.text, 3);
        let failure = Event {
            source: EventSource::Health,
            kind: EventKind::HealthCheckFailed,
            ..line(Some("shop"), Level::Error, "it fails", 1)
        };
        let mut correlator = Correlator::new(Settings::default());
        correlator.on(at(0), &cycle(0, &[], &[error]));
        correlator.on(at(1), &cycle(1, &[], &[failure]));

        let symptoms = &correlator.open().next().unwrap().symptoms;
        let urgencies = Vec::from_iter(symptoms.iter().map(|symptom| symptom.urgency));
        assert_eq!(urgencies, [Urgency::Page, Urgency::Notice]);
    }

    #[test]
    fn a_line_with_words_replaces_a_bare_id_as_the_title() {
        let mut correlator = Correlator::new(Settings::default());
        let texts = ["[3f2a9c1e-77b0-4d52]", "no route matches", "another error"];
        let errors = texts.map(|text| line(Some("shop"), Level::Error, text, 1));
        correlator.on(at(0), &cycle(0, &[], &errors));

        let title = &correlator.open().next().unwrap().title;
        assert_eq!(title, "shop logs: no route matches");
    }
}
