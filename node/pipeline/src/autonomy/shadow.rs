//! Tracks incidents whose playbook may not run unattended: whether they resolved without
//! intervention, and whether a shadow decision was correct. The state is in memory only, so
//! incidents that span a restart are not counted.

use hale_model::execution::Mode;
use hale_model::ledger::Sighting;
use hale_model::sync::lock;
use hale_model::{
    ExecutionReport, Incident, IncidentId, OutcomeStatus, PlaybookName, ServiceName, Timestamp,
};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

/// Maximum number of tracked incidents. The oldest is evicted first.
const MAX_TRACKED: usize = 256;
/// A manual run later than this after an incident opened is not attributed to it.
const MANUAL_RUN_WINDOW: Duration = Duration::from_secs(24 * 3600);

/// An incident outcome that counts towards a playbook's history.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Evidence {
    pub(crate) playbook: PlaybookName,
    pub(crate) service: Option<ServiceName>,
    pub(crate) what: Sighting,
}

#[derive(Debug, Clone)]
struct Chosen {
    playbook: PlaybookName,
    service: Option<ServiceName>,
    is_shadow: bool,
    opened_at: Timestamp,
    /// A run has started, so the incident did not resolve without intervention.
    run_started: bool,
}

impl Chosen {
    fn evidence(self, what: Sighting) -> Evidence {
        Evidence {
            playbook: self.playbook,
            service: self.service,
            what,
        }
    }
}

/// The chosen playbook of each tracked incident.
#[derive(Debug, Default)]
pub(crate) struct ShadowTracker(Mutex<BTreeMap<IncidentId, Chosen>>);

impl ShadowTracker {
    /// Tracks an incident whose chosen playbook may not run unattended.
    pub(crate) fn chosen(&self, incident: &Incident, playbook: PlaybookName, is_shadow: bool) {
        let mut all = lock(&self.0);
        let oldest = all.iter().min_by_key(|(_, c)| c.opened_at);
        if all.len() >= MAX_TRACKED
            && !all.contains_key(&incident.id)
            && let Some(oldest) = oldest.map(|(id, _)| id.clone())
        {
            all.remove(&oldest);
        }
        let run_started = all.get(&incident.id).is_some_and(|c| c.run_started);
        let chosen = Chosen {
            playbook,
            service: incident.service.clone(),
            is_shadow,
            opened_at: incident.opened_at,
            run_started,
        };
        all.insert(incident.id.clone(), chosen);
    }

    /// Stops tracking an incident whose playbook may run unattended, or that has none.
    pub(crate) fn forget(&self, incident: &IncidentId) {
        lock(&self.0).remove(incident);
    }

    /// Records that a run has started for the incident or its service.
    pub(crate) fn run_started(&self, incident: &IncidentId, service: Option<&ServiceName>) {
        for (id, chosen) in &mut *lock(&self.0) {
            chosen.run_started |= id == incident || chosen.service.as_ref() == service;
        }
    }

    /// Returns the evidence from an incident that has resolved.
    pub(crate) fn resolved(&self, incident: &IncidentId) -> Vec<Evidence> {
        let mut all = lock(&self.0);
        match all.get(incident) {
            Some(c) if !c.run_started => {}
            _ => return vec![],
        }
        Vec::from_iter(all.remove(incident).map(|c| c.evidence(Sighting::WentAway)))
    }

    /// Returns the evidence from a finished run.
    pub(crate) fn finished(&self, report: &ExecutionReport) -> Vec<Evidence> {
        let has_run = report.outcome.status != OutcomeStatus::WouldHaveRun;
        let Some(plan) = report.plan.as_ref().filter(|_| has_run) else {
            return vec![];
        };
        let mut all = lock(&self.0);
        let own = all.remove(&report.incident.id);
        match report.outcome.status {
            // An incident that waited for approval is counted when it resolves.
            OutcomeStatus::SelfResolved if own.is_some() || report.mode == Mode::Autonomous => {
                vec![Evidence {
                    playbook: plan.playbook.clone(),
                    service: plan.service.clone(),
                    what: Sighting::WentAway,
                }]
            }
            OutcomeStatus::Success => {
                // A manual run has its own incident, so it is matched by service.
                let is_manual = matches!(report.mode, Mode::Manual { .. });
                let is_related = |c: &Chosen| {
                    is_manual
                        && c.is_shadow
                        && c.service == plan.service
                        && report.ended_at.since(c.opened_at) < MANUAL_RUN_WINDOW
                };
                let related = all.extract_if(.., |_, c| is_related(c)).map(|(_, c)| c);
                own.into_iter()
                    .filter(|c| c.is_shadow)
                    .chain(related)
                    .map(|c| {
                        let what = if c.playbook == plan.playbook {
                            Sighting::Agreed
                        } else {
                            Sighting::Disagreed
                        };
                        c.evidence(what)
                    })
                    .collect()
            }
            _ => vec![],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::execution::Plan;
    use hale_model::ledger::Scope;
    use hale_model::{Digest, ExecutionId, HostName, IncidentState, Outcome, Severity};

    fn name(of: &str) -> PlaybookName {
        PlaybookName::new(of).unwrap()
    }

    fn incident(n: i64) -> Incident {
        let at = Timestamp::from_millis(1_760_000_000_000 + n * 1000);
        Incident {
            id: IncidentId::at(at, n as u32),
            host: HostName::new("host-1").unwrap(),
            environment: "test".into(),
            service: Some(ServiceName::new("shop").unwrap()),
            tags: BTreeMap::new(),
            opened_at: at,
            updated_at: at,
            resolved_at: None,
            state: IncidentState::Open,
            severity: Severity::Warning,
            title: String::new(),
            anomalies: vec![],
            events: vec![],
            traces: None,
            cause: None,
            changes: vec![],
            holders: vec![],
            peers: vec![],
            symptoms: vec![],
            root: None,
            dependency_recovered_at: None,
            cause_kind: None,
            urgency: hale_model::Urgency::None,
            top_consumers: vec![],
            signature: Digest::ZERO,
            recurrence_30d: 0,
            earlier_fix: None,
            circumstances: Default::default(),
        }
    }

    fn report(
        incident: Incident,
        playbook: &str,
        mode: Mode,
        status: OutcomeStatus,
    ) -> ExecutionReport {
        let plan = Plan {
            execution: ExecutionId::new("exe_1").unwrap(),
            incident: incident.id.clone(),
            host: HostName::new("host-1").unwrap(),
            service: incident.service.clone(),
            scope: Scope::Custom("all".into()),
            playbook: name(playbook),
            version: "1.0.0".into(),
            playbook_digest: Digest::ZERO,
            params: BTreeMap::new(),
            idempotent: true,
            targets: None,
            proposed: None,
            standing_approval: None,
        };
        let at = incident.opened_at;
        ExecutionReport {
            incident,
            decision: None,
            plan: Some(plan),
            mode,
            fence: None,
            started_at: at,
            ended_at: at,
            pre_check_log: vec![],
            execution_log: vec![],
            verification_log: vec![],
            rollback_log: vec![],
            outcome: Outcome {
                status,
                resolution_time_seconds: 1.0,
                verification_passed: true,
                verdict: None,
                conclusion: None,
                rollback_triggered: false,
                human_intervention_required: false,
                reason: String::new(),
            },
        }
    }

    fn manual() -> Mode {
        Mode::Manual { by: "ana".into() }
    }

    #[test]
    fn an_incident_that_resolves_without_a_run_counts_as_gone_away() {
        let tracker = ShadowTracker::default();
        tracker.chosen(&incident(1), name("restart"), false);
        let evidence = tracker.resolved(&incident(1).id);
        assert_eq!(evidence[0].what, Sighting::WentAway);
        assert!(tracker.resolved(&incident(1).id).is_empty(), "once");
        // A run has started on the same service.
        tracker.chosen(&incident(2), name("restart"), false);
        tracker.run_started(&incident(9).id, incident(2).service.as_ref());
        assert!(tracker.resolved(&incident(2).id).is_empty());
    }

    #[test]
    fn a_run_that_found_nothing_to_do_counts_as_gone_away() {
        let tracker = ShadowTracker::default();
        let report = report(
            incident(1),
            "restart",
            Mode::Autonomous,
            OutcomeStatus::SelfResolved,
        );
        assert_eq!(tracker.finished(&report)[0].what, Sighting::WentAway);
    }

    #[test]
    fn a_shadow_decision_is_compared_with_the_manual_run() {
        let tracker = ShadowTracker::default();
        for (chosen, ran, what) in [
            ("restart", "restart", Sighting::Agreed),
            ("reload", "restart", Sighting::Disagreed),
        ] {
            tracker.chosen(&incident(1), name(chosen), true);
            let report = report(incident(2), ran, manual(), OutcomeStatus::Success);
            let evidence = tracker.finished(&report);
            assert_eq!((evidence.len(), evidence[0].what), (1, what));
            assert_eq!(evidence[0].playbook, name(chosen));
        }
        // A failed run is no evidence, and neither is a decision outside shadow mode.
        tracker.chosen(&incident(1), name("restart"), true);
        let failed = report(incident(2), "restart", manual(), OutcomeStatus::Failed);
        assert!(tracker.finished(&failed).is_empty());
        tracker.chosen(&incident(1), name("restart"), false);
        let not_shadow = report(incident(2), "reload", manual(), OutcomeStatus::Success);
        assert!(tracker.finished(&not_shadow).is_empty());
    }

    #[test]
    fn the_oldest_incidents_are_evicted() {
        let tracker = ShadowTracker::default();
        for n in 0..(MAX_TRACKED as i64 + 50) {
            tracker.chosen(&incident(n), name("restart"), false);
        }
        assert_eq!(lock(&tracker.0).len(), MAX_TRACKED);
        assert!(tracker.resolved(&incident(0).id).is_empty());
        assert!(
            !tracker
                .resolved(&incident(MAX_TRACKED as i64 + 49).id)
                .is_empty()
        );
    }
}
