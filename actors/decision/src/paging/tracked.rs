//! What the policy knows of one incident, and what it has sent.

use super::dependents::Grouping;
use super::outage::Outage;
use super::recovery::Recovery;
use super::{Event, Report, Withheld};
use crate::incident::{CONFIRMED_KEY, is_mere_deviation};
use hale_model::cause::Kind;
use hale_model::diagnosis::{Diagnosis, Explanation};
use hale_model::notify::NoticeKind;
use hale_model::{
    ApprovalId, Digest, EventKind, Incident, IncidentId, OutcomeStatus, Symptom, SymptomKind,
    Timestamp, Urgency,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long an ended incident is kept for the outcome of its run.
const RETENTION: Duration = Duration::from_secs(60);
/// The number of reports whose repetition is recognized.
const MAX_REPORT_IDS: usize = 8;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Tracked<M> {
    pub(super) incident: Incident,
    pub(super) ending: Option<Ending>,
    pub(super) outage: Outage,
    /// The symptoms of urgency `notice` by key: since when each has waited, or `None` once it is sent.
    pub(super) warnings: BTreeMap<String, Option<Timestamp>>,
    /// When harm last ended, or ordinary work was measured.
    pub(super) disturbed_at: Option<Timestamp>,
    pub(super) needs_measurement: bool,
    /// What Hale last did.
    pub(super) activity: Option<M>,
    pub(super) is_running: bool,
    /// Since when there has been no quorum.
    pub(super) blocked_since: Option<Timestamp>,
    /// Why Hale needs a person.
    pub(super) need: Option<Need<M>>,
    /// A request from before the current run. It stands if a guard stops that run.
    suspended: Option<Need<M>>,
    /// A successful run that has not been announced.
    pub(super) fix: Option<Report<M>>,
    /// That run only made progress, so the message about the next one names it.
    #[serde(default)]
    is_fix_partial: bool,
    /// An earlier one, which was still waiting for its confirmation.
    pub(super) earlier_fix: Option<Report<M>>,
    /// When a run succeeded, unless a person has been needed since.
    pub(super) fixed_at: Option<Timestamp>,
    report_ids: Vec<Digest>,
    pub(super) key: Option<String>,
    /// A message has opened an alert, so a further symptom is worse.
    pub(super) was_announced: bool,
    pub(super) grouping: Grouping,
    pub(super) alert: Option<OpenAlert>,
    /// It opened before this state existed, so it may have an alert.
    pub(super) is_adopted: bool,
    /// A run or an operator has acted on it, so its outcomes are sent even for a deviation.
    #[serde(default)]
    is_attended: bool,
    /// The latest reason that was given for sending nothing.
    pub(super) withheld: Option<Withheld>,
    /// The stage that last held its page.
    pub(super) stage: Option<hale_model::notify::Stage>,
    /// The current run has begun to change the host.
    #[serde(default)]
    pub(super) is_acting: bool,
    /// The causes that were measured before the first run of this outage changed the host.
    #[serde(default)]
    pub(super) original_causes: BTreeSet<String>,
    /// The wait for its service to work, since its symptoms ended.
    #[serde(default)]
    pub(super) recovery: Option<Recovery>,
    /// The incidents of this host that have failed with it.
    #[serde(default)]
    pub(super) dependents: BTreeSet<IncidentId>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) at: Timestamp,
    pub(super) doubt: Option<String>,
    /// Only log lines showed the fault, and they have stopped.
    #[serde(default)]
    pub(super) is_log_quiet: bool,
    /// Someone has disabled or removed its service.
    #[serde(default)]
    pub(super) is_retired: bool,
    /// Harm lasted until it could no longer be measured.
    pub(super) hides_harm: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Need<M> {
    pub(super) report: Report<M>,
    pub(super) at: Timestamp,
    pub(super) is_sent: bool,
    /// It contradicts a run that succeeded.
    pub(super) is_relapse: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct OpenAlert {
    /// The incident under which the outbox knows it.
    pub(super) incident: IncidentId,
    pub(super) urgency: Urgency,
    /// The title of its latest message of that urgency, which the closing message repeats.
    pub(super) title: String,
    /// The kind of its latest message.
    pub(super) kind: NoticeKind,
    /// The failing downstream that it has named.
    pub(super) downstream: Option<String>,
    /// The causes that it has named. Absent in the state of an earlier release.
    pub(super) causes: Option<BTreeSet<String>>,
    /// The text of the cause that its receivers have, which is empty if they have none. Absent in
    /// the state of an earlier release.
    pub(super) cause: Option<String>,
    /// Whether they have the clue about a dependency.
    #[serde(default)]
    pub(super) has_clue: bool,
    /// Whether they have lines from a log.
    #[serde(default)]
    pub(super) has_log_lines: bool,
    /// Since when another cause has been measured.
    pub(super) new_cause_since: Option<Timestamp>,
    /// When the harm began for which it paged, perhaps in an earlier incident.
    pub(super) began_at: Option<Timestamp>,
}

impl<M> Need<M> {
    pub(super) fn is_request(&self) -> bool {
        matches!(self.report.kind, NoticeKind::Approval { .. })
    }

    /// Returns whether a run has started to change the host and has not succeeded.
    pub(super) fn is_failed_run(&self) -> bool {
        use OutcomeStatus::{Abandoned, Failed, RolledBack};
        let kind = &self.report.kind;
        self.report.has_acted
            || matches!(
                kind,
                NoticeKind::Unresolved(Failed | RolledBack | Abandoned)
            )
    }
}

impl<M: Clone> Tracked<M> {
    pub(super) fn new(incident: &Incident, is_adopted: bool) -> Self {
        Self {
            incident: incident.clone(),
            ending: None,
            outage: Outage::default(),
            warnings: BTreeMap::new(),
            disturbed_at: None,
            needs_measurement: false,
            activity: None,
            is_running: false,
            blocked_since: None,
            need: None,
            suspended: None,
            fix: None,
            is_fix_partial: false,
            earlier_fix: None,
            fixed_at: None,
            report_ids: vec![],
            key: None,
            was_announced: false,
            grouping: Grouping::default(),
            alert: None,
            is_adopted,
            is_attended: false,
            withheld: None,
            stage: None,
            is_acting: false,
            original_causes: BTreeSet::new(),
            recovery: None,
            dependents: BTreeSet::new(),
        }
    }

    /// Returns whether the rules for episodes apply to it.
    pub(super) fn is_mere_deviation(&self) -> bool {
        is_mere_deviation(&self.incident)
            && !self.is_attended
            && self.outage.is_empty()
            && !self.is_paged()
    }

    /// Takes it out of its episode. A notice that the episode has withheld stays withheld.
    fn attend(&mut self) {
        if self.is_mere_deviation()
            && let Some(since) = self.warnings.get_mut(CONFIRMED_KEY)
        {
            *since = None;
        }
        self.is_attended = true;
    }

    /// Returns the state with which the next incident of the same outage starts.
    pub(super) fn reopened(self) -> Self {
        Self {
            // A fix that still waits for its confirmation must not get lost.
            fix: self.fix,
            is_fix_partial: self.is_fix_partial,
            recovery: self.recovery,
            outage: self.outage,
            key: self.key,
            was_announced: self.was_announced,
            grouping: self.grouping,
            alert: self.alert,
            ..Self::new(&self.incident, false)
        }
    }

    pub(super) fn update(&mut self, now: Timestamp, incident: &Incident) {
        let before = std::mem::replace(&mut self.incident, incident.clone());
        let is_known = before.id == incident.id && before.updated_at != incident.updated_at;
        if before.id == incident.id {
            self.incident.circumstances = before.circumstances;
            self.incident.circumstances.update(&incident.circumstances);
        }
        if is_known && incident.cause.is_none() {
            self.incident.cause = before.cause;
            self.incident.cause_kind = before.cause_kind;
        }
        self.copy_root();
        // A new incident is measured by its evaluation. Later harm may get none.
        self.needs_measurement |= self.observe(now) && is_known;
    }

    /// Brings the outage and the warnings up to date. Returns whether harm has appeared.
    pub(super) fn observe(&mut self, now: Timestamp) -> bool {
        let keeps_paged = self.page_covers_return(now);
        let symptoms = &self.incident.symptoms;
        let lasts = |s: &&Symptom| s.ended_at.is_none() && self.ending.is_none();
        let harmful = || symptoms.iter().filter(|s| s.urgency == Urgency::Page);
        // The sender of an alert takes minutes to resolve it, so the run's verification counts until
        // then. If there was other harm, the run may have been for that.
        let is_fixed = |s: &Symptom| {
            s.kind == SymptomKind::Alert && Some(s.since) <= self.fixed_at && harmful().count() == 1
        };
        let harm = Vec::from_iter(harmful().filter(lasts).filter(|s| !is_fixed(s)));
        if harm.is_empty() && self.outage.is_lasting() {
            self.disturbed_at = Some(now);
        }
        let before = std::mem::take(&mut self.warnings);
        for symptom in symptoms.iter().filter(|s| s.urgency == Urgency::Notice) {
            let since = before.get(&symptom.key).copied().unwrap_or(Some(now));
            if lasts(&symptom) || since.is_none() {
                let since = since.map(|since| since.min(now));
                self.warnings.insert(symptom.key.clone(), since);
            }
        }
        let has_appeared = self.outage.observe(now, &harm, keeps_paged);
        // An alert has no urgency while Hale measures the same harm.
        let is_restating =
            |s: &&Symptom| s.kind == SymptomKind::Alert && s.urgency == Urgency::None;
        for alert in symptoms.iter().filter(is_restating) {
            self.outage.hand_over(now, &alert.key);
        }
        has_appeared
    }

    pub(super) fn on(&mut self, now: Timestamp, event: Event<M>) {
        match event {
            Event::Measured(measurement) => self.on_measured(now, &measurement),
            Event::Running(activity) => {
                let request = self.need.take_if(|need| need.is_request());
                self.suspended = request.or(self.suspended.take());
                self.set_activity(activity, true);
            }
            Event::Examined(verdict) => {
                if let Some(recovery) = &mut self.recovery {
                    recovery.record(now, verdict);
                }
            }
            Event::Acting => self.on_acting(),
            Event::Manual => self.attend(),
            Event::Approved(activity) => {
                self.attend();
                self.suspended = None;
                self.set_activity(activity, true);
            }
            // The request that continues a run may be reported before the end of that run.
            Event::Idle(_) if self.need.is_some() => {}
            Event::Idle(activity) => {
                self.need = self.suspended.take();
                let request = self.need.as_ref().map(|need| need.report.content.clone());
                (self.activity, self.is_running) = (request.or(Some(activity)), false);
            }
            Event::Denied(activity) => {
                self.suspended = None;
                self.set_activity(activity, false);
            }
            Event::Reported(report) => self.on_report(now, report),
            Event::Progressed(activity, report) => self.on_progress(activity, report),
            Event::Withdrawn(id, content) => self.on_withdrawn(now, &id, content),
        }
    }

    fn on_measured(&mut self, now: Timestamp, measurement: &Diagnosis) {
        measurement.apply_to(&mut self.incident);
        self.copy_root();
        let mut events = self.incident.events.iter();
        self.grouping.is_loose_check =
            measurement.is_only_a_name && events.any(|e| e.kind == EventKind::CheckFailed);
        self.grouping.is_started_by_hand = measurement.is_started_by_hand;
        if measurement.is_failing() {
            self.grouping.is_hint = measurement.is_hint;
            self.grouping.is_proxy = measurement.is_proxy;
            self.grouping.is_missing_since_boot = measurement.is_missing_since_boot;
            self.grouping.blame = Some(measurement.blame.clone());
        }
        // Hale's own restart looks like an operator's.
        let has_acted = self.is_running || self.fix.is_some();
        let found = match measurement.explanation {
            Some(Explanation::Deliberate) if has_acted => Some(Explanation::Starting),
            other => other,
        };
        self.outage.explain(now, found, measurement.is_failing());
        if found > Some(Explanation::Recovering) {
            self.disturbed_at.get_or_insert(now);
        }
    }

    /// Keeps the identity of the fault. A restart that fails turns a hang into a crash, while the
    /// other hosts with the same fault still hang, and all of them must share one page.
    fn on_acting(&mut self) {
        self.is_acting = true;
        self.fix.take_if(|_| self.is_fix_partial);
        if !self.outage.is_lasting() || !self.original_causes.is_empty() {
            return;
        }

        self.original_causes = self.incident.cause_ids();
        if matches!(self.incident.cause_kind, Some(Kind::Hung | Kind::Erroring)) {
            self.key = Some(self.signal().to_owned());
        }
    }

    fn set_activity(&mut self, activity: M, is_running: bool) {
        // A decision can repeat the event of a run that is under way.
        self.is_acting &= self.is_running;
        (self.activity, self.is_running) = (Some(activity), is_running);
        // The next run does not undo what a failed one has left.
        let failed = NoticeKind::Unresolved(OutcomeStatus::Failed);
        (self.need).take_if(|need| need.is_sent || need.report.kind != failed);
    }

    /// Remembers a report. Returns false if it is repeated.
    fn accept(&mut self, report: &Report<M>) -> bool {
        if self.report_ids.contains(&report.id) {
            return false;
        }
        self.suspended = None;
        self.report_ids.insert(0, report.id);
        self.report_ids.truncate(MAX_REPORT_IDS);
        true
    }

    /// The outage goes on, and so does the wait for its deadline.
    fn on_progress(&mut self, activity: M, report: Report<M>) {
        if self.accept(&report) {
            self.attend();
            self.set_activity(activity, false);
            self.fix = Some(report);
            self.is_fix_partial = true;
        }
    }

    fn on_report(&mut self, now: Timestamp, report: Report<M>) {
        if !self.accept(&report) {
            return;
        }
        if std::mem::take(&mut self.is_fix_partial) {
            self.fix = None;
        }
        if matches!(report.kind, NoticeKind::Fixed { .. }) {
            self.attend();
            self.set_activity(report.content.clone(), false);
            self.outage.mark_fixed();
            self.earlier_fix = self.fix.take().filter(|_| self.recovery.is_some());
            self.recovery.take_if(|recovery| recovery.is_settled());
            (self.fix, self.fixed_at) = (Some(report), Some(now));
            return;
        }
        // A fix that only waits for its confirmation is still announced.
        self.fix.take_if(|_| self.recovery.is_none());
        self.is_running = false;
        let mut need = Need {
            report,
            at: now,
            is_sent: false,
            is_relapse: self.fixed_at.take().is_some(),
        };
        if need.is_failed_run() {
            self.attend();
        }
        if let Some(earlier) = self
            .need
            .as_ref()
            .filter(|n| !n.is_sent && n.is_failed_run())
        {
            if !need.is_request() && !need.is_failed_run() {
                return;
            }
            need.at = earlier.at;
        }
        self.activity = Some(need.report.content.clone());
        self.need = Some(need);
    }

    fn on_withdrawn(&mut self, now: Timestamp, withdrawn: &ApprovalId, content: M) {
        let is_withdrawn = |need: &mut Need<M>| match &need.report.kind {
            NoticeKind::Approval { id, .. } => id == withdrawn,
            _ => false,
        };
        self.suspended.take_if(is_withdrawn);
        let Some(need) = self.need.take_if(is_withdrawn) else {
            return;
        };
        self.activity = None;
        self.need = need.is_sent.then_some(Need {
            report: Report {
                kind: NoticeKind::Update,
                content,
                ..need.report
            },
            at: now,
            is_sent: false,
            is_relapse: false,
        });
    }

    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        let is_old = |ending: &Ending| now.since(ending.at) >= RETENTION;
        let is_pending = |need: &Need<M>| !need.is_sent && need.is_failed_run();
        self.ending.as_ref().is_some_and(is_old)
            && self.alert.is_none()
            && !self.awaits_verdict()
            && !self.need.as_ref().is_some_and(is_pending)
    }
}
