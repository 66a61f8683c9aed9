//! The order of preference among an incident's candidates. `docs/policy.md` has it as a table.

use crate::catalogue::Entry;
use crate::ranking::nomination::{Basis, applies, is_specific_repair};
use crate::ranking::query::Query;
use crate::schedule::{Attempts, RecheckState};
use hale_model::decision::NOMINATED_GATE;
use hale_model::diagnosis::{Condition, Diagnosis};
use hale_model::{Decision, Finding, Route};

/// A candidate with the result of its probes and gates.
#[derive(Debug)]
pub(super) struct Choice<'a> {
    /// Its playbook, unless the match is too poor to be named.
    pub(super) entry: Option<&'a Entry>,
    /// The measurement that nominated it, if it is not the match of the text.
    pub(super) basis: Option<Basis>,
    pub(super) decision: Decision,
    pub(super) probes: RecheckState,
    /// The highest route that the configuration and the playbook's history allow.
    pub(super) level: Route,
    pub(super) is_custom: bool,
}

/// The classes of candidate, the preferred one first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// An unattended repair of the logged error. It keeps the rest of a change.
    Correction,
    Restore,
    /// A playbook that `treats` the cause.
    Treatment,
    /// Any other confirmed repair that may run unattended.
    Repair,
    /// A restart frees nothing that another program holds.
    Relief,
    MatchedRestart,
    Report,
    /// A match that a restart must not circumvent.
    Reserved,
    Restart,
    /// A match that nothing confirms.
    Guess,
    RequestedRestart,
    /// A nominated playbook that may not run. It still explains the fault.
    Barred,
    NoMatch,
    Refuted,
}

impl Tier {
    /// Returns its place in [`hale_model::decision::ORDER`], from 1.
    pub(super) fn place(self) -> Option<u8> {
        match self {
            Self::RequestedRestart => Self::Restart.place(),
            Self::Barred | Self::NoMatch | Self::Refuted => None,
            tier => Some(tier as u8 + 1),
        }
    }

    /// Returns the best tier that a nominee can have.
    pub(super) fn of(basis: Basis) -> Self {
        match basis {
            Basis::Change => Self::Restore,
            Basis::Cause => Self::Treatment,
            Basis::Holder => Self::Relief,
            Basis::Report => Self::Report,
            Basis::Unblocked | Basis::Failure => Self::Restart,
        }
    }
}

/// What the candidates are judged by.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) diagnosis: &'a Diagnosis,
    pub(super) attempts: &'a Attempts,
    pub(super) query: &'a Query,
}

/// Returns the preferred candidate, with the pending probes of all.
pub(super) fn decide<'a>(
    situation: Situation<'_>,
    matched: Choice<'a>,
    nominated: Vec<Choice<'a>>,
) -> Choice<'a> {
    nominated.into_iter().fold(matched, |best, next| {
        match next.tier(situation) < best.tier(situation) {
            true => next.over(best),
            false => best.over(next),
        }
    })
}

impl Choice<'_> {
    pub(super) fn tier(&self, situation: Situation<'_>) -> Tier {
        let is_usable = self.is_usable(situation.attempts);
        let runs = is_usable && self.decision.route == Route::Execute;
        match (self.basis, self.entry) {
            (Some(_), _) if self.decision.gate(NOMINATED_GATE).is_none() => Tier::Refuted,
            (Some(_), _) if !is_usable => Tier::Barred,
            (Some(Basis::Failure), _) if !runs => Tier::RequestedRestart,
            (Some(basis), _) => Tier::of(basis),
            (None, Some(entry)) if runs && self.is_confirmed() => {
                if self.probes.confirmed.is_some() && is_specific_repair(entry, situation.query) {
                    Tier::Correction
                } else if entry.is_restart() {
                    Tier::MatchedRestart
                } else {
                    Tier::Repair
                }
            }
            (None, Some(entry)) if self.is_reserved(entry, situation) => Tier::Reserved,
            (None, _) if is_usable => Tier::Guess,
            (None, _) => Tier::NoMatch,
        }
    }

    fn is_reserved(&self, entry: &Entry, situation: Situation<'_>) -> bool {
        let is_usable = self.is_usable(situation.attempts);
        // The text still describes the blocker that has gone, so only a sure match stands.
        if situation.diagnosis.condition == Condition::Unblocked {
            let is_sure = self
                .decision
                .gate("confidence_to_execute")
                .is_some_and(|gate| gate.passed);
            return is_usable && is_sure && self.is_confirmed()
                || entry.is_restart() && self.level == Route::Escalate;
        }
        let has_priority = match entry.is_restart() {
            _ if self.is_foreign(situation.query) => false,
            true => self.level.min(entry.max_route) < Route::Execute,
            false => self.is_confirmed(),
        };
        self.needs_person()
            || is_usable
                && (has_priority || self.is_custom || self.decision.route == Route::Execute)
    }

    /// Returns whether its playbook is forbidden, or exists to say that the fault needs an operator.
    pub(super) fn needs_person(&self) -> bool {
        self.entry.is_some_and(|entry| {
            let is_measured = self
                .confirmations()
                .any(|f| entry.measuring.contains(&f.probe));
            self.level == Route::Escalate
                || entry.max_route == Route::Escalate && (is_measured || !entry.services.is_empty())
        })
    }

    /// Returns whether only the text connects a built-in playbook for another product to the service.
    pub(super) fn is_foreign(&self, query: &Query) -> bool {
        self.basis.is_none()
            && !self.is_custom
            && self.entry.is_some_and(|entry| !applies(entry, query))
    }

    /// Returns whether it has a plan that may be reported.
    pub(super) fn is_usable(&self, attempts: &Attempts) -> bool {
        self.decision.route > Route::Escalate
            && self
                .entry
                .is_some_and(|entry| attempts.is_open(&entry.name))
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmations().next().is_some()
    }

    fn confirmations(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.decision.chosen().into_iter().flat_map(|c| &c.findings);
        findings.filter(|f| f.is_strong && f.found == Some(true))
    }

    /// Returns this choice, with the pending probes of one that was passed over.
    pub(super) fn over(mut self, other: Self) -> Self {
        self.probes.add_pending(other.probes);
        self
    }
}
