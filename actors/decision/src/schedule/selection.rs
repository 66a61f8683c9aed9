//! Selects an evaluation's decision from the text's best match, its fallback, the playbook that a
//! measurement nominates, and the restart of last resort.

use super::transient::is_only_logged;
use super::{Attempts, RecheckState};
use crate::catalogue::Entry;
use crate::confidence::{self, last_resort};
use crate::ranking::nomination::{Basis, is_specific_repair};
use crate::ranking::query::Query;
use hale_model::decision::NOMINATED_GATE;
use hale_model::{Decision, Finding, Incident, Route};

/// The result of one search.
#[derive(Debug)]
pub(crate) struct Choice {
    pub(crate) decision: Decision,
    pub(crate) probes: RecheckState,
    /// The level of its playbook forbids even an approval request.
    pub(crate) is_forbidden: bool,
}

impl Choice {
    fn confirmations(&self) -> impl Iterator<Item = &Finding> {
        let findings = self.decision.chosen().into_iter().flat_map(|c| &c.findings);
        findings.filter(|f| f.is_strong && f.found == Some(true))
    }

    fn is_nominated(&self) -> bool {
        self.decision.gate(NOMINATED_GATE).is_some()
    }

    fn is_confirmed(&self) -> bool {
        self.confirmations().next().is_some()
    }

    /// Returns this choice, with the pending probes of one that was passed over.
    fn over(mut self, other: Self) -> Self {
        self.probes.add_pending(other.probes);
        self
    }
}

/// The rules of selection for one incident.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Selection<'a> {
    pub(crate) entries: &'a [Entry],
    pub(crate) attempts: &'a Attempts,
}

impl<'a> Selection<'a> {
    fn position(self, playbook: &str) -> Option<usize> {
        self.entries
            .iter()
            .position(|e| e.name.as_str() == playbook)
    }

    fn matched(self, choice: &Choice) -> Option<&'a Entry> {
        self.entries
            .get(self.position(choice.decision.proposed()?.as_str())?)
    }

    /// Returns whether a choice has a plan that may be reported. Once a request stands in for a
    /// declined playbook, the scheduler decides whether that playbook gets another try.
    fn is_usable(self, choice: &Choice) -> bool {
        let attempts = self.attempts;
        let is_open = |e: &Entry| {
            !attempts.includes(&e.name)
                || attempts.is_requested && attempts.declined.contains(&e.name)
        };
        choice.decision.route > Route::Escalate && self.matched(choice).is_some_and(is_open)
    }

    /// Returns whether a fallback makes the search for the best match unnecessary.
    pub(crate) fn is_final(self, fallback: &Choice) -> bool {
        self.attempts.is_unreported
            || fallback.decision.route == Route::Execute && fallback.is_confirmed()
    }

    /// Prefers the best match, unless it was attempted and a strong probe confirms the fallback.
    pub(crate) fn best_or_fallback(self, best: Choice, fallback: Choice) -> Choice {
        match !self.is_usable(&best) && self.is_usable(&fallback) && fallback.is_confirmed() {
            true => fallback.over(best),
            false => best.over(fallback),
        }
    }

    /// Returns whether playbooks that are nominated on this basis take precedence over a match.
    pub(crate) fn yields_to(self, by_text: &Choice, basis: Basis) -> bool {
        let matched = self.matched(by_text);
        let is_plan = self.is_usable(by_text) && by_text.is_confirmed();
        let is_restart = matched.is_some_and(Entry::is_restart);
        match basis {
            Basis::Change => true,
            Basis::Report => !is_plan || by_text.decision.route != Route::Execute,
            // A restart frees nothing that another program holds.
            // If an operator must approve either plan, the request is for the one that treats the cause.
            Basis::Holder => !is_plan || is_restart || by_text.decision.route != Route::Execute,
            // Another start must not circumvent the level of the playbook that matches.
            Basis::Unblocked => {
                let gate = by_text.decision.gate("confidence_to_execute");
                let stands = is_plan && gate.is_some_and(|gate| gate.passed)
                    || is_restart && by_text.is_forbidden;
                !stands && self.attempts.allows_restart(self.entries)
            }
        }
    }

    /// Returns whether the probes of a nominated playbook allow it, and its plan may be reported.
    pub(crate) fn is_nominated_plan(self, choice: &Choice) -> bool {
        choice.is_nominated() && self.is_usable(choice)
    }

    /// Returns the entries that could precede a restore.
    pub(crate) fn specific_repairs(self, query: &Query) -> Vec<usize> {
        let is_rival = |e: &Entry| !self.attempts.includes(&e.name) && is_specific_repair(e, query);
        let rivals = self.entries.iter().enumerate().filter(|(_, e)| is_rival(e));
        rivals.map(|(at, _)| at).collect()
    }

    /// Returns whether a match is a specific repair that its strong probes confirm. It precedes a
    /// restore because it keeps the rest of the change, unless only the restore may run unattended.
    pub(crate) fn precedes(self, by_text: &Choice, restore: &Choice, query: &Query) -> bool {
        self.is_usable(by_text)
            && by_text.probes.confirmed.is_some()
            && by_text.decision.route >= restore.decision.route
            && self
                .matched(by_text)
                .is_some_and(|e| is_specific_repair(e, query))
    }

    /// Prefers a nominated playbook that its probes allow, unless only the match may run.
    pub(crate) fn nominated_or_matched(self, nominated: Choice, by_text: Choice) -> Choice {
        let is_preferred = self.is_usable(&nominated) || !self.is_usable(&by_text);
        match nominated.is_nominated() && is_preferred {
            true => nominated.over(by_text),
            false => by_text.over(nominated),
        }
    }

    /// Returns the entries of the last resort and of the general restart, if one may be offered.
    pub(crate) fn last_resort(self, incident: &Incident, choice: &Choice) -> Option<[usize; 2]> {
        let offered = self.position(last_resort::PLAYBOOK)?;
        // Such a playbook exists to say that its fault needs an operator.
        let advises_against = |e: &Entry| {
            let is_measured = choice
                .confirmations()
                .any(|f| e.measuring.contains(&f.probe));
            e.max_route == Route::Escalate && (is_measured || !e.services.is_empty())
        };
        let is_explained = self
            .matched(choice)
            .is_some_and(|e| choice.is_forbidden || advises_against(e));
        let is_needed = shows_failure(incident) && !self.is_usable(choice) && !is_explained;
        let is_allowed = self.attempts.allows_restart(self.entries)
            && !self.attempts.includes(&self.entries[offered].name);
        let general = self.position(last_resort::GENERAL_RESTART)?;
        (is_needed && is_allowed).then_some([offered, general])
    }

    /// Escalates a decision whose plan was withheld, and adds why other plans are not offered.
    pub(crate) fn explain_withheld(self, decision: &mut Decision) {
        let own = decision
            .proposed()
            .and_then(|name| self.attempts.withheld(name.as_str()));
        if let Some(plan) = own {
            confidence::withhold(decision, &plan.reason);
        }
        if decision.route != Route::Escalate {
            return;
        }
        for plan in &self.attempts.withheld {
            let reason = plan.reason.trim_end_matches('.');
            let subject = match plan.playbook.as_str() {
                last_resort::PLAYBOOK => "A restart",
                name => name,
            };
            if !decision.remarks.iter().any(|known| known.contains(reason)) {
                let remark = format!("{} is not offered: {reason}", subject.to_lowercase());
                decision.remarks.push(remark);
            }
            if !decision.rationale.contains(reason) {
                confidence::add_objection(decision, &format!("{subject} is not offered: {reason}"));
            }
        }
    }
}

/// Returns whether an incident is about a service, and has more than log lines and deviations.
pub(super) fn shows_failure(incident: &Incident) -> bool {
    incident.service.is_some() && !is_only_logged(incident)
}
