//! The rules for choosing a fallback after a playbook did not resolve an incident.

use crate::catalogue::Entry;
use crate::confidence::{self, last_resort};
use hale_model::decision::Withheld;
use hale_model::{Decision, Finding, Incident, PlaybookName, Route};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// After this many unsuccessful playbooks, no fallback is searched for.
const MAX_ATTEMPTS: usize = 3;

/// The incident tag that playbooks read as `incident.failed_playbooks`.
const FAILED_PLAYBOOKS_TAG: &str = "tried_in_vain";

/// Probe findings by catalogue index.
pub(crate) type Findings = BTreeMap<usize, Vec<Finding>>;

/// The playbooks that were chosen for an incident and did not resolve it. Persisted.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Attempts {
    /// Playbooks whose pre-checks failed. They changed nothing.
    pub(super) declined: Vec<PlaybookName>,
    /// Playbooks that ran without effect.
    #[serde(rename = "in_vain")]
    pub(super) ineffective: Vec<PlaybookName>,
    /// The last of those reported success, so the operator does not know that the fault persists.
    #[serde(default, rename = "is_untold")]
    pub(crate) is_unreported: bool,
    /// Playbooks that escalated before their first step.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) gave_up: Vec<PlaybookName>,
    /// Plans for which no approval was requested, because they could not have run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) withheld: Vec<Withheld>,
    /// The last reported plan is an approval request that has not led to a run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_requested: bool,
    /// An operator denied a plan, so the incident is theirs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_denied: bool,
}

impl Attempts {
    /// Returns findings that rule out the attempted playbooks, or none if no fallback is wanted.
    /// A restart that was ineffective or called for an operator rules out every other restart.
    pub(crate) fn exclusions(&self, entries: &[Entry]) -> Findings {
        if self.all().count() >= MAX_ATTEMPTS && !self.is_unreported {
            return Findings::new();
        }
        let was_restarted = entries
            .iter()
            .any(|e| e.has_restart_tag() && self.ineffective.contains(&e.name));
        let is_vetoed = entries
            .iter()
            .any(|e| e.is_restart() && self.has_objected(&e.name));
        let is_excluded = |e: &Entry| {
            self.includes(&e.name)
                || was_restarted && e.has_restart_tag()
                || is_vetoed && e.is_restart()
        };
        let excluded = entries.iter().enumerate().filter(|(_, e)| is_excluded(e));
        let finding = exclusion("this playbook or an equivalent one did not resolve the incident");
        excluded
            .map(|(at, _)| (at, vec![finding.clone()]))
            .collect()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &PlaybookName> {
        let started = self
            .declined
            .iter()
            .chain(&self.ineffective)
            .chain(&self.gave_up);
        started.chain(self.withheld.iter().map(|plan| &plan.playbook))
    }

    /// Returns whether a playbook was chosen and did not resolve the incident.
    pub(crate) fn includes(&self, playbook: &PlaybookName) -> bool {
        self.all().any(|attempted| attempted == playbook)
    }

    /// Returns why the plan of a playbook was withheld, if it was.
    pub(super) fn withheld(&self, playbook: &str) -> Option<&Withheld> {
        self.withheld
            .iter()
            .find(|plan| plan.playbook.as_str() == playbook)
    }

    fn has_objected(&self, playbook: &PlaybookName) -> bool {
        self.gave_up.contains(playbook)
            || self
                .withheld(playbook.as_str())
                .is_some_and(|plan| plan.needs_operator)
    }

    /// Returns whether a check or guard has called for an operator. A fallback then needs approval.
    pub(crate) fn needs_operator(&self) -> bool {
        self.all().any(|playbook| self.has_objected(playbook))
    }

    /// Returns whether no restart was tried or refused, and no plan was denied. The checks that
    /// withheld a general restart do not count, because the next one makes those that protect.
    pub(crate) fn allows_restart(&self, entries: &[Entry]) -> bool {
        let forbids = |e: &Entry| {
            let was_tried = (e.restarts || e.is_restart()) && self.ineffective.contains(&e.name);
            let was_refused = match e.is_generic_restart() {
                true => self.gave_up.contains(&e.name),
                false => e.is_restart() && self.has_objected(&e.name),
            };
            was_tried || was_refused
        };
        !self.is_denied && !entries.iter().any(forbids)
    }

    /// Escalates a decision whose plan was withheld, and adds why other plans are not offered.
    pub(crate) fn explain_withheld(&self, decision: &mut Decision) {
        let own = decision
            .proposed()
            .and_then(|name| self.withheld(name.as_str()));
        if let Some(plan) = own {
            confidence::withhold(decision, &plan.reason);
        }
        if decision.route != Route::Escalate {
            return;
        }
        let mut stated = std::collections::BTreeSet::new();
        for plan in &self.withheld {
            let reason = plan.reason.trim_end_matches('.');
            let subject = match plan.playbook.as_str() {
                last_resort::PLAYBOOK => "A restart",
                name => name,
            };
            if stated.insert(reason) {
                let remark = format!("{} is not offered: {reason}", subject.to_lowercase());
                decision.remarks.push(remark);
                if own.is_none_or(|own| own.reason != plan.reason) {
                    confidence::add_objection(
                        decision,
                        &format!("{subject} is not offered: {reason}"),
                    );
                }
            }
        }
    }

    /// Returns whether a playbook may be reported. Once a request stands in for a declined playbook,
    /// the scheduler decides whether that playbook gets another try.
    pub(crate) fn is_open(&self, playbook: &PlaybookName) -> bool {
        !self.includes(playbook) || self.is_requested && self.declined.contains(playbook)
    }

    /// Returns whether no restart has been chosen yet, and one may run without an operator.
    pub(crate) fn allows_first_restart(&self, entries: &[Entry]) -> bool {
        self.allows_restart(entries)
            && !self.needs_operator()
            && self.all().count() < MAX_ATTEMPTS
            && !entries
                .iter()
                .any(|e| e.is_restart() && self.includes(&e.name))
    }

    /// Forgets the attempts that changed nothing, because the host is no longer as they found it.
    pub(super) fn forget_objections(&mut self) {
        self.declined.clear();
        self.gave_up.clear();
        self.withheld.clear();
    }

    /// Returns the incident as probes see it. Some playbooks apply only after a milder one failed.
    pub(crate) fn annotate(&self, incident: &Incident) -> Incident {
        let names: Vec<&str> = self.ineffective.iter().map(PlaybookName::as_str).collect();
        let mut incident = incident.clone();
        let tag = FAILED_PLAYBOOKS_TAG.to_owned();
        incident.tags.insert(tag, names.join(" "));
        incident
    }

    /// Returns the incident as a run sees it. A failed restart may be what ties a change to the
    /// fault, so the checks of a restore must know of it as the probes did.
    pub(crate) fn for_run(&self, incident: Incident) -> Incident {
        let is_tied = incident.changes.iter().any(|c| c.evidence.is_some());
        match is_tied && !self.ineffective.is_empty() {
            true => self.annotate(&incident),
            false => incident,
        }
    }
}

/// Builds a finding that rules a playbook out as a fallback.
pub(super) fn exclusion(reason: &str) -> Finding {
    Finding {
        probe: "in_place_of_another".to_owned(),
        found: Some(false),
        is_strong: true,
        rules_out: true,
        timed_out: false,
        saw: reason.to_owned(),
        facts: Default::default(),
        took_ms: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::CatalogueLine;

    #[test]
    fn attempted_playbooks_are_excluded_and_the_search_ends_after_3() {
        let names = ["service_restart", "nginx_service_restart", "disk_cleanup"];
        let entries = names.map(|name| {
            let line = CatalogueLine {
                playbook: name.to_owned(),
                services: vec![],
                metrics: vec![],
                description: name.replace('_', " "),
            };
            let mut entry = Entry::of_line(line).unwrap();
            if name.ends_with("restart") {
                entry.tags.push("restart".to_owned());
            }
            entry
        });
        let excluded = |declined: &[&str], ineffective: &[&str]| {
            let named = |names: &[&str]| {
                let names = names.iter().map(|n| PlaybookName::new(*n).unwrap());
                names.collect::<Vec<_>>()
            };
            let attempts = Attempts {
                declined: named(declined),
                ineffective: named(ineffective),
                ..Attempts::default()
            };
            let exclusions = attempts.exclusions(&entries);
            exclusions.into_keys().collect::<Vec<_>>()
        };
        assert_eq!(excluded(&[], &[]), [0; 0]);
        assert_eq!(excluded(&names[..1], &[]), [0]);
        assert_eq!(excluded(&[], &names[..1]), [0, 1]);
        assert_eq!(excluded(&names[1..], &names[..1]), [0; 0]);
    }
}
