//! The stages that can hold a page before it is queued. See [`Stage`] for the whole list.

use super::outage::{Harm, is_explicable};
use super::rules::{ESCALATED, GATHER_DELAY};
use super::tracked::{Need, Tracked};
use super::{Effect, Settings, Withheld};
use hale_model::notify::{NoticeKind, Stage};
use hale_model::planted::{self, Mistake};
use hale_model::{EventKind, Incident, OutcomeStatus, SymptomKind, Timestamp};
use std::time::Duration;

/// A cluster without a leader for this long is not merely holding an election.
const ELECTION_PERIOD: Duration = Duration::from_secs(15);
/// How long a dependent lets its root page first when both are due.
const ROOT_PRECEDENCE: Duration = Duration::from_millis(1000);
const ABORTED: NoticeKind = NoticeKind::Unresolved(OutcomeStatus::Aborted);

impl<M: Clone> Tracked<M> {
    /// Returns whether a window covers the incident, or a root to which it has a measured link.
    pub(super) fn is_in_window(&mut self, covers: impl Fn(&Incident) -> bool) -> bool {
        self.grouping.is_detached = false;
        self.copy_root();
        let is_guess = self.grouping.link.iter().any(|link| link.is_guess)
            && !planted::is(Mistake::GuessHoldsPage);
        self.grouping.is_detached = is_guess && covers(&self.incident);
        self.copy_root();
        covers(&self.incident)
    }

    /// Returns the first stage that holds the page for its unpaged harm. Only a window holds a first
    /// page beyond the deadline.
    pub(super) fn held_by(
        &self,
        now: Timestamp,
        settings: &Settings,
        is_in_window: bool,
    ) -> Option<Stage> {
        let unpaged = || self.outage.unpaged(now).map(|(_, harm)| harm);
        let since = unpaged().map(|harm| harm.since).min()?;
        let is_urgent =
            unpaged().any(|harm| harm.is_lasting() && self.needs_person(now, harm, settings));
        let may_wait = |since| !is_urgent && !settings.is_due(now, since);

        // Someone has the page already, and what outlasts the run pages then.
        let is_own_doing = self.is_acting && self.is_running && self.outage.may_only_restart(now);
        [
            (Stage::Window, is_in_window),
            (
                Stage::Dependency,
                self.grouping.shared().is_some() && may_wait(since.plus(ROOT_PRECEDENCE)),
            ),
            (Stage::Wait, may_wait(since) || is_own_doing),
        ]
        .into_iter()
        .find_map(|(stage, holds)| holds.then_some(stage))
    }

    /// Reports the stage that holds its page, whenever that changes.
    pub(super) fn note_stage(
        &mut self,
        now: Timestamp,
        settings: &Settings,
        is_in_window: bool,
    ) -> Option<Effect<M>> {
        // Every page waits briefly for a decision.
        let has_waited = self
            .outage
            .unpaged(now)
            .any(|(_, harm)| now.since(harm.since) >= settings.deadline / 4);
        let stage = self
            .held_by(now, settings, is_in_window)
            .filter(|stage| *stage != Stage::Wait || has_waited && !self.is_running)?;
        (self.stage.replace(stage) != Some(stage))
            .then(|| Effect::Withhold(Box::new(self.incident.clone()), Withheld::Stage(stage)))
    }

    /// Returns whether waiting for the deadline is pointless.
    fn needs_person(&self, now: Timestamp, harm: &Harm, settings: &Settings) -> bool {
        if self.grouping.is_waiting(now) {
            return false;
        }
        let need = self.settled_need(now);
        if need.is_some_and(|n| !n.is_sent && (n.is_failed_run() || settings.every_anomaly)) {
            return true;
        }

        // A playbook whose pre-checks failed is retried, or another takes its place.
        let is_final = |need: &Need<M>| match &need.report.kind {
            kind if *kind == ESCALATED => !self.awaits_sensors(now, harm, settings),
            kind => *kind != ABORTED,
        };
        let has_given_up =
            need.is_some_and(|need| need.is_request() || need.at >= harm.since && is_final(need));
        let is_unexplained =
            !is_explicable(harm.kind) || harm.is_measured && harm.explanation.is_none();
        let is_settling = self.need.is_some() && need.is_none();
        let is_blocked = self
            .blocked_since
            .is_some_and(|at| now.since(at) >= ELECTION_PERIOD);
        (has_given_up || is_blocked || self.is_paged() && !self.is_running && !is_settling)
            && is_unexplained
            && now.since(harm.seen_at) >= GATHER_DELAY
    }

    /// Returns whether the team's check has seen an outage sooner than Hale's own sensors can. What
    /// they find may still lead to a fix, or to the service that is at fault.
    fn awaits_sensors(&self, now: Timestamp, harm: &Harm, settings: &Settings) -> bool {
        let mut events = self.incident.events.iter();
        harm.kind == SymptomKind::Check
            && events.any(|event| event.kind == EventKind::CheckFailed)
            && (settings.recovery_period).is_some_and(|lag| now.since(harm.since) < lag)
    }
}
