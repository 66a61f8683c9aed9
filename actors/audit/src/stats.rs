//! Computes statistics from records, approval entries and the hosts' histories.

mod deploys;
mod history;
mod outages;
mod repeats;

pub use repeats::{REPEAT_PERIOD, most_paged};

use hale_model::chain::Entry;
use hale_model::ledger::EntryKind;
use hale_model::record::Record;
use hale_model::stats::{Distribution, Figures, Outages, Period, Stats, Suggestion};
use hale_model::{IncidentId, OutcomeStatus, Timestamp, Urgency};
use jiff::ToSpan as _;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The kinds of entries that [`Collector::add`] uses.
pub const KINDS: [EntryKind; 3] = [EntryKind::Record, EntryKind::Approval, EntryKind::Deploy];
const NO_SERVICE: &str = "(host)";
const NO_PLAYBOOK: &str = "(none)";

/// The groups that something counts for.
#[derive(Debug, Clone)]
struct Groups {
    at: Timestamp,
    service: String,
    playbook: String,
}

impl Groups {
    fn new(at: Timestamp, service: Option<&str>, playbook: Option<&str>) -> Self {
        Self {
            at,
            service: service.unwrap_or(NO_SERVICE).to_owned(),
            playbook: playbook.unwrap_or(NO_PLAYBOOK).to_owned(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    Unattended,
    Attended,
    SelfResolved,
    Escalated,
    Open,
}

/// An incident as of its last decisive record.
#[derive(Debug)]
struct Incident {
    groups: Groups,
    ending: Ending,
    /// It has had no urgency and no plan, so it is a deviation that does not count.
    is_harmless: bool,
    detect_seconds: Option<f64>,
    resolve_seconds: Option<f64>,
}

#[derive(Debug, Default)]
struct Tally {
    figures: Figures,
    detect: Vec<f64>,
    resolve: Vec<f64>,
}

/// Accumulates statistics. Its memory grows with the number of incidents.
#[derive(Debug, Default)]
pub struct Collector {
    period: Period,
    /// Restricts the statistics to one service and to one playbook.
    only: (Option<String>, Option<String>),
    incidents: HashMap<IncidentId, Incident>,
    /// The groups of the approval requests that have no response yet.
    requests: HashMap<String, Groups>,
    /// The incidents whose remedy has a standing approval since.
    settled: BTreeSet<IncidentId>,
    /// The host-weeks in each period.
    observed: BTreeMap<String, f64>,
    /// For each incident in `observe` mode, whether a run would have started unattended.
    rehearsed: HashMap<IncidentId, bool>,
    /// The playbook and service of each denied request and failed run.
    doubted: BTreeSet<(String, String)>,
    outages: Outages,
    deploys: deploys::Tally,
    suggestions: Vec<Suggestion>,
    total: Tally,
    /// The tallies by period, by service and by playbook.
    groups: [BTreeMap<String, Tally>; 3],
}

impl Collector {
    /// Creates a collector, optionally for one service or one playbook.
    pub fn new(period: Period, service: Option<String>, playbook: Option<String>) -> Self {
        Self {
            period,
            only: (service, playbook),
            ..Self::default()
        }
    }

    /// Counts the next entry.
    pub fn add(&mut self, entry: &Entry) {
        if entry.kind == EntryKind::Record
            && let Ok(record) = serde_json::from_slice(&entry.body)
        {
            return self.add_record(&record, entry.fence.0 != 0);
        }
        let body: Value = serde_json::from_slice(&entry.body).unwrap_or_default();
        let Some(at) = crate::log::time_of(&body) else {
            return;
        };
        match entry.kind {
            EntryKind::Approval => self.add_approval(&body, at),
            EntryKind::Deploy if self.selects(&Groups::new(at, body["service"].as_str(), None)) => {
                if let Ok(deploy) = serde_json::from_value(body) {
                    self.deploys.add(deploy);
                }
            }
            EntryKind::Record if body["schema"] == crate::abandoned::ABANDONED_SCHEMA => {
                self.count(&Groups::new(at, None, body["playbook"].as_str()), |tally| {
                    tally.figures.runs += 1;
                    tally.figures.failures += 1;
                });
            }
            _ => {}
        }
    }

    fn add_record(&mut self, record: &Record, has_lease: bool) {
        use OutcomeStatus as S;
        let (context, decision, outcome) =
            (&record.incident_context, &record.decision, &record.outcome);
        // A record without a plan names the top-ranked playbook even if it is a poor match.
        let playbook = decision
            .playbook_selected
            .as_deref()
            .filter(|_| record.execution_id.is_some());
        let service = context.tags.get("service").map(String::as_str);
        let groups = Groups::new(record.timestamp_end, service, playbook);
        let has_failed = has_failed(record);
        self.count(&groups, |tally| {
            tally.figures.runs += u64::from(has_lease);
            tally.figures.failures += u64::from(has_lease && has_failed);
            tally.figures.rollbacks += u64::from(outcome.rollback_triggered);
        });
        if has_failed || outcome.status == S::Denied {
            self.doubted
                .insert((groups.playbook.clone(), groups.service.clone()));
        } else if outcome.status == S::WouldHaveRun {
            *self
                .rehearsed
                .entry(record.incident_id.clone())
                .or_default() |= outcome.reason.ends_with("` unattended");
        }
        if !is_incident(record) {
            return;
        }
        let ending = match outcome.status {
            S::Success if decision.execution_mode == "autonomous" => Ending::Unattended,
            S::Success => Ending::Attended,
            S::SelfResolved => Ending::SelfResolved,
            _ => Ending::Escalated,
        };
        let earlier = self.incidents.get(&record.incident_id);
        let is_fixed = earlier.is_some_and(|e| e.resolve_seconds.is_some());
        if is_fixed && matches!(outcome.status, S::SelfResolved | S::Aborted) {
            return;
        }
        let detect = record
            .timestamp_first_signal
            .map(|first| record.timestamp_start.since(first));
        let is_harmless = context.urgency == Some(Urgency::None)
            && record.execution_id.is_none()
            && matches!(outcome.status, S::Escalated | S::SelfResolved);
        let incident = Incident {
            is_harmless: is_harmless && earlier.is_none_or(|e| e.is_harmless),
            groups: Groups {
                playbook: earlier
                    .filter(|_| playbook.is_none())
                    .map_or(groups.playbook, |e| e.groups.playbook.clone()),
                ..groups
            },
            ending,
            detect_seconds: earlier
                .and_then(|e| e.detect_seconds)
                .or(detect.map(|d| d.as_secs_f64())),
            resolve_seconds: (outcome.status == S::Success).then_some(record.duration_seconds),
        };
        self.incidents.insert(record.incident_id.clone(), incident);
    }

    /// Notes the incidents whose remedy has a standing approval since. Call it before the histories are added.
    pub fn settle(&mut self, incidents: BTreeSet<IncidentId>) {
        self.settled = incidents;
    }

    fn add_approval(&mut self, body: &Value, at: Timestamp) {
        let id = body["approval"].as_str().unwrap_or_default();
        if let Some(plan) = body.get("plan") {
            let groups = Groups::new(at, plan["service"].as_str(), plan["playbook"].as_str());
            self.count(&groups, |tally| tally.figures.approvals_requested += 1);
            self.requests.insert(id.to_owned(), groups);
            return;
        }
        if body["approve"] == true && body["approvals_missing"].as_u64() > Some(0) {
            return;
        }
        // A response counts with its request, so that a group's figures add up.
        let Some(groups) = self.requests.remove(id) else {
            return;
        };
        self.count(&groups, |tally| match body["approve"].as_bool() {
            Some(true) => tally.figures.approvals_granted += 1,
            Some(false) => tally.figures.approvals_denied += 1,
            None => tally.figures.approvals_expired += u64::from(body["state"] == "expired"),
        });
    }

    fn selects(&self, groups: &Groups) -> bool {
        let (service, playbook) = &self.only;
        service.as_ref().is_none_or(|s| *s == groups.service)
            && playbook.as_ref().is_none_or(|p| *p == groups.playbook)
    }

    fn count(&mut self, groups: &Groups, add: impl Fn(&mut Tally)) {
        if !self.selects(groups) {
            return;
        }
        add(&mut self.total);
        let names = [
            first_day(groups.at, self.period),
            groups.service.clone(),
            groups.playbook.clone(),
        ];
        for (tallies, name) in self.groups.iter_mut().zip(names) {
            add(tallies.entry(name).or_default());
        }
    }

    /// Returns the statistics of the entries added, labelled with their time range.
    pub fn finish(mut self, from: Option<Timestamp>, until: Option<Timestamp>) -> Stats {
        let incidents = std::mem::take(&mut self.incidents).into_values();
        for incident in incidents.filter(|incident| !incident.is_harmless) {
            self.count(&incident.groups, |tally| {
                let figures = &mut tally.figures;
                figures.incidents += 1;
                *match incident.ending {
                    Ending::Unattended => &mut figures.resolved_unattended,
                    Ending::Attended => &mut figures.resolved_attended,
                    Ending::SelfResolved => &mut figures.self_resolved,
                    Ending::Escalated => &mut figures.escalated,
                    Ending::Open => &mut figures.open,
                } += 1;
                tally.detect.extend(incident.detect_seconds);
                tally.resolve.extend(incident.resolve_seconds);
            });
        }
        self.share_observed_time();
        let [by_period, by_service, by_playbook] = self.groups.map(|tallies| {
            tallies
                .into_iter()
                .map(|(name, tally)| (name, tally.finish()))
                .collect()
        });
        Stats {
            from,
            until,
            period: self.period,
            total: self.total.finish(),
            by_period,
            by_service,
            by_playbook,
            silent: vec![],
            outages: Some(self.outages),
            suggestions: self.suggestions,
            deploys: self.deploys.finish(),
        }
    }
}

/// Returns whether a record is of a real incident. A manual run without evidence opens one only to
/// have an ID. Under a policy its mode is `approved` or `none`, so only the evidence identifies it.
pub(crate) fn is_incident(record: &Record) -> bool {
    let context = &record.incident_context;
    record.decision.execution_mode == "autonomous"
        || record.timestamp_first_signal.is_some()
        || !context.anomalies.is_empty()
        || !context.events.is_empty()
}

/// Returns whether a run failed a step or a verification, or did not finish.
pub(crate) fn has_failed(record: &Record) -> bool {
    use OutcomeStatus as S;
    use hale_model::execution::StepStatus::{Failed, TimedOut};
    if record.outcome.is_progress() {
        return false;
    }

    let status = record.outcome.status;
    // A failed run of a playbook without a rollback is recorded as escalated.
    let has_failed_step = record
        .execution_log
        .iter()
        .any(|step| matches!(step.status, Failed | TimedOut));
    matches!(status, S::Failed | S::RolledBack | S::Abandoned)
        || has_failed_step && status != S::Success
        || !record.verification_log.is_empty() && !record.outcome.verification_passed
}

impl Tally {
    fn finish(self) -> Figures {
        let Figures {
            incidents,
            resolved_unattended,
            pages,
            host_weeks,
            ..
        } = self.figures;
        Figures {
            unattended_share: (incidents > 0)
                .then(|| resolved_unattended as f64 / incidents as f64),
            pages_per_host_week: (host_weeks > 0.0).then(|| pages as f64 / host_weeks),
            time_to_detect: distribution(self.detect),
            time_to_resolve: distribution(self.resolve),
            ..self.figures
        }
    }
}

fn distribution(mut seconds: Vec<f64>) -> Option<Distribution> {
    seconds.sort_by(f64::total_cmp);
    let rank = |percent: usize| {
        seconds
            .get((seconds.len() * percent).div_ceil(100).checked_sub(1)?)
            .copied()
    };
    Some(Distribution {
        count: seconds.len() as u64,
        median_seconds: rank(50)?,
        p90_seconds: rank(90)?,
        mean_seconds: seconds.iter().sum::<f64>() / seconds.len() as f64,
    })
}

/// Returns the first day of the period that contains `at`, in UTC.
fn first_day(at: Timestamp, period: Period) -> String {
    let at = jiff::Timestamp::from_millisecond(at.as_millis()).unwrap_or_default();
    let day = jiff::tz::Offset::UTC.to_datetime(at).date();
    let first = match period {
        Period::Day => day,
        Period::Week => day.saturating_sub(i64::from(day.weekday().to_monday_zero_offset()).days()),
        Period::Month => day.first_of_month(),
    };
    first.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record;
    use crate::tests_support::{at, extend, key, report_of};
    use hale_model::Fence;
    use hale_model::execution::Mode;
    use hale_model::ledger::Signed;
    use serde_json::json;

    /// A log with one record for each `(incident, outcome, is_approved, seconds)`.
    fn log(records: &[(&str, OutcomeStatus, bool, i64)]) -> Vec<Entry> {
        let mut log = vec![];
        for (n, (incident, status, is_approved, seconds)) in (1..).zip(records) {
            let mut report = report_of(*status);
            report.incident.id = incident.parse().unwrap();
            report.incident.urgency = Urgency::Page;
            report.incident.anomalies[0].since = at(-n);
            report.ended_at = at(*seconds);
            report.outcome.rollback_triggered = *status == OutcomeStatus::RolledBack;
            if *is_approved {
                report.mode = Mode::Approved { by: "ada".into() };
            }
            let fence = (*status != OutcomeStatus::SelfResolved).then_some(Fence(n as u64));
            let record = record::of(&report, key(1).node_id(), fence);
            extend(
                &mut log,
                fence.map_or(0, |f| f.0),
                record::sign(&record, &key(1)),
            );
        }
        log
    }

    fn stats(log: &[Entry], playbook: Option<&str>) -> Stats {
        let mut collector = Collector::new(Period::Week, None, playbook.map(str::to_owned));
        log.iter().for_each(|entry| collector.add(entry));
        collector.finish(None, None)
    }

    #[test]
    fn an_incident_counts_once_with_its_last_decisive_record() {
        use OutcomeStatus::*;
        let log = log(&[
            ("inc_a", RolledBack, false, 5),
            ("inc_a", Success, false, 10),
            ("inc_a", SelfResolved, false, 15),
            ("inc_b", Success, true, 600),
            ("inc_c", Success, false, 20),
            ("inc_c", Failed, false, 30),
            ("inc_d", SelfResolved, false, 5 * 86_400),
        ]);
        let all = stats(&log, None);
        let t = &all.total;
        let endings = [
            t.resolved_unattended,
            t.resolved_attended,
            t.self_resolved,
            t.escalated,
        ];
        assert_eq!(
            (t.incidents, endings, t.unattended_share),
            (4, [1; 4], Some(0.25))
        );
        assert_eq!((t.runs, t.failures, t.rollbacks), (5, 2, 1));
        let resolve = t.time_to_resolve.unwrap();
        assert_eq!(
            (resolve.count, resolve.median_seconds, resolve.p90_seconds),
            (2, 10.0, 600.0)
        );
        assert_eq!(
            t.time_to_detect.unwrap().mean_seconds,
            (1.0 + 4.0 + 5.0 + 7.0) / 4.0
        );
        let weeks: Vec<_> = all
            .by_period
            .iter()
            .map(|(day, f)| (day.as_str(), f.incidents))
            .collect();
        assert_eq!(weeks, [("2026-02-09", 3), ("2026-02-16", 1)]);
        assert_eq!(all.by_service["postgresql"], all.total);
        assert_eq!(stats(&log, Some("another")).total, Figures::default());
    }

    #[test]
    fn a_record_without_urgency_counts_only_with_a_plan_or_later_harm() {
        let count = |status, has_plan: bool, later: Option<Urgency>| {
            let mut record = record::of(&report_of(status), key(1).node_id(), None);
            record.incident_context.urgency = Some(Urgency::None);
            record.execution_id.take_if(|_| !has_plan);
            let mut collector = Collector::default();
            collector.add_record(&record, false);

            let summary = later.map(|urgency| {
                json!({
                    "id": record.incident_id, "host": "db-01", "title": "", "symptom": "",
                    "urgency": urgency, "opened_at": at(0), "is_announced": false, "pages": [],
                })
            });
            let incidents = Vec::from_iter(summary);
            let history = json!({"host": "db-01", "observed": [], "incidents": incidents});
            let histories = [serde_json::from_value(history).unwrap()];
            collector.add_histories(&histories, &crate::log::Filter::default());
            collector.finish(None, None).total.incidents
        };

        use OutcomeStatus::{Escalated, Expired, SelfResolved, Success};
        assert_eq!(count(Escalated, false, None), 0);
        assert_eq!(count(SelfResolved, false, Some(Urgency::None)), 0);
        assert_eq!(count(Escalated, false, Some(Urgency::Notice)), 1);
        assert_eq!(count(Success, true, Some(Urgency::None)), 1);
        assert_eq!(count(Expired, true, None), 1);
    }

    #[test]
    fn a_manual_run_under_a_policy_is_no_incident() {
        let mut log = vec![];
        for (status, fence) in [
            (OutcomeStatus::Success, Some(Fence(1))),
            (OutcomeStatus::Denied, None),
        ] {
            let mut report = report_of(status);
            (report.decision, report.mode) = (None, Mode::Approved { by: "ada".into() });
            (report.incident.anomalies, report.incident.events) = (vec![], vec![]);
            let record = record::of(&report, key(1).node_id(), fence);
            extend(
                &mut log,
                fence.map_or(0, |f| f.0),
                record::sign(&record, &key(1)),
            );
        }
        let total = stats(&log, None).total;
        assert_eq!(
            (total.runs, total.incidents, total.time_to_resolve),
            (1, 0, None)
        );
    }

    #[test]
    fn an_escalated_run_is_a_failure_if_a_step_failed() {
        let mut record = record::of(&report_of(OutcomeStatus::Success), key(1).node_id(), None);
        record.outcome.status = OutcomeStatus::Escalated;
        assert!(!has_failed(&record));
        record.execution_log[0].status = hale_model::execution::StepStatus::Failed;
        assert!(has_failed(&record));
    }

    #[test]
    fn a_response_counts_for_the_playbook_of_its_request() {
        let mut log = vec![];
        let plan = json!({"playbook": "restart", "service": "shop"});
        for (id, response) in [
            ("a", json!({"approve": true})),
            ("b", json!({"approve": false})),
            ("c", json!({"state": "expired"})),
        ] {
            for mut body in [json!({"plan": plan}), response] {
                (body["approval"], body["at"]) = (json!(id), json!(at(0)));
                extend(
                    &mut log,
                    0,
                    Signed::new(EntryKind::Approval, body.to_string().into_bytes(), &key(1)),
                );
            }
        }
        let f = &stats(&log, None).by_playbook["restart"];
        let counts = [
            f.approvals_requested,
            f.approvals_granted,
            f.approvals_denied,
            f.approvals_expired,
        ];
        assert_eq!(counts, [3, 1, 1, 1]);
    }
}
