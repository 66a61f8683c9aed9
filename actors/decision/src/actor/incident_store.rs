//! The incidents that can be asked for, with their decisions: a bounded memory.

use super::{Decided, Kept};
use hale_model::{Decision, Incident, IncidentId, IncidentState, PlaybookName, Route, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// How many incidents are remembered; the oldest resolved one is forgotten first.
const MAX_KNOWN: usize = 256;
/// How many decisions of one incident are remembered and made: an incident that changes on and on
/// is not understood better by deciding again.
const MAX_DECISIONS: usize = 8;

/// How long a run is given before what it changes is decided on anew.
const MENDING: Duration = Duration::from_secs(60);

/// The playbooks that were chosen for an incident and did not end it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Spent {
    /// They found that they are not the ones, and touched nothing.
    pub(super) declined: Vec<PlaybookName>,
    /// They ran, and it was in vain.
    pub(super) in_vain: Vec<PlaybookName>,
    /// The last of these called itself a success: nobody knows yet that it goes on.
    #[serde(default)]
    pub(super) is_untold: bool,
}

/// An incident with its decisions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Known {
    incident: Incident,
    decisions: Vec<Decision>,
    /// The playbook that was chosen last found that it is not the one, and touched nothing.
    #[serde(default)]
    is_declined: bool,
    /// How much spoke of the incident then.
    #[serde(default)]
    gravity_then: usize,
    /// The playbook that was chosen last left it to a person before its first step.
    #[serde(default)]
    was_given_up: bool,
    /// Something else on the host was mended since the last decision.
    #[serde(default)]
    is_eased: bool,
    /// What was chosen since, and did not end it.
    #[serde(default)]
    spent: Spent,
    /// A playbook that declined was given its second look.
    #[serde(default)]
    has_settled: bool,
    /// A person was asked, and has answered.
    #[serde(default)]
    is_answered: bool,
    /// The latest decision, if a maintenance window held it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    held: Option<Decision>,
}

impl Known {
    fn of(incident: &Incident) -> Self {
        Self {
            incident: incident.clone(),
            decisions: vec![],
            is_declined: false,
            gravity_then: 0,
            was_given_up: false,
            is_eased: false,
            spent: Spent::default(),
            has_settled: false,
            is_answered: false,
            held: None,
        }
    }

    /// The playbook that was chosen last to run.
    fn last_chosen(&self) -> Option<PlaybookName> {
        let last = self.decisions.last()?;
        let chosen = last.chosen().filter(|_| last.route != Route::Escalate)?;
        Some(chosen.playbook.clone())
    }

    /// Whether a decision has gone as far with this playbook already. To have come first of those that
    /// did not fit is not to have been tried.
    fn has_had(&self, playbook: Option<&PlaybookName>, route: Route) -> bool {
        let is_it = |d: &Decision| d.chosen().map(|m| &m.playbook) == playbook;
        // What a person has approved has run, and what he has denied is not to.
        let route = if self.is_answered {
            route.min(Route::Ask)
        } else {
            route
        };
        self.decisions.iter().any(|d| is_it(d) && d.route >= route)
    }

    /// The last decision, if a playbook was chosen to run and did not leave it at that.
    fn mending(&self) -> Option<&Decision> {
        let last = self.decisions.last().filter(|d| d.route == Route::Execute);
        last.filter(|_| !self.is_declined && !self.was_given_up && !self.spent.is_untold)
    }
}

/// How much speaks of an incident: a series counts once more when it is at its end.
fn gravity(incident: &Incident) -> usize {
    let at_the_end = incident.anomalies.iter();
    let at_the_end = at_the_end.filter(|a| a.reading.is_at_its_end()).count();
    incident.anomalies.len() + at_the_end
}

/// Why an incident was treated as it was.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Why {
    /// The incident.
    pub incident: Incident,
    /// Its story for people.
    pub narrative: String,
    /// What was decided, oldest first; empty while it is being decided on.
    pub decisions: Vec<Decision>,
}

/// By id, which begins with the time: the oldest come first.
#[derive(Debug, Default)]
pub(super) struct KnownIncidents(BTreeMap<IncidentId, Known>);

impl KnownIncidents {
    pub(super) fn new(known: Vec<Known>) -> Self {
        Self(
            known
                .into_iter()
                .map(|k| (k.incident.id.clone(), k))
                .collect(),
        )
    }

    /// Takes in an incident as it is now; says what is to be kept and forgotten.
    pub(super) fn put(&mut self, incident: &Incident) -> Vec<Kept> {
        let known = self.0.entry(incident.id.clone());
        let known = known.or_insert_with(|| Known::of(incident));
        // A decision that was on its way must not open what has resolved.
        if known.incident.state == IncidentState::Open {
            known.incident = incident.clone();
        }
        let mut kept: Vec<Kept> = vec![];
        if let Ok(bytes) = serde_json::to_vec(known) {
            kept.push((incident.id.to_string(), Some(bytes)));
        }
        while self.0.len() > MAX_KNOWN {
            let resolved = self
                .0
                .values()
                .find(|k| k.incident.state == IncidentState::Resolved);
            let oldest = resolved
                .or_else(|| self.0.values().next())
                .map(|k| k.incident.id.clone());
            let Some(id) = oldest else { break };
            self.0.remove(&id);
            kept.push((id.to_string(), None));
        }
        kept
    }

    /// Takes in a decision; says whether it chooses or routes otherwise than the one before.
    pub(super) fn decided(&mut self, decided: &Decided) -> bool {
        let id = decided.incident.id.clone();
        let known = self.0.entry(id);
        let known = known.or_insert_with(|| Known::of(&decided.incident));
        let playbook = |d: &Decision| d.chosen().map(|m| m.playbook.clone());
        let outcome = |d: &Decision| (playbook(d), d.route);
        let mut is_news = known
            .decisions
            .last()
            .is_none_or(|last| outcome(last) != outcome(&decided.decision));
        // People were told already, and two that leave it to them do not take turns.
        if known.was_given_up {
            let chosen = playbook(&decided.decision);
            let is_other = !known.has_had(chosen.as_ref(), decided.decision.route);
            is_news &= decided.decision.route != Route::Escalate && is_other;
        }
        // People were told that the playbook declined: only another one is news to them, or that more has
        // gone wrong since, for which the same may be the right one after all.
        if known.is_declined {
            let chosen = playbook(&decided.decision);
            let is_worse = gravity(&decided.incident) > known.gravity_then;
            let is_other = !known.has_had(chosen.as_ref(), decided.decision.route);
            is_news = chosen.is_some() && (is_news && is_other || is_worse);
            known.is_declined = !is_news;
        }
        let was_untold = std::mem::take(&mut known.spent.is_untold);
        if was_untold {
            (is_news, known.is_declined) = (true, false);
        }
        // What it could not do on a full disk, or without a database, it may be able to do now.
        let was_eased = std::mem::take(&mut known.is_eased);
        if was_eased && decided.decision.route == Route::Execute {
            (is_news, known.is_declined) = (true, false);
        }
        // The playbook may have declined only because the window had started.
        let was_held = known.held.take().is_some();
        if was_held && known.is_declined && decided.decision.route != Route::Escalate {
            (is_news, known.is_declined) = (true, false);
        }
        if is_news {
            // Once people know that it was in vain, the same is not tried again.
            known.was_given_up = was_untold && decided.decision.route != Route::Execute;
        }
        let last = known.decisions.last().map(outcome);
        if was_eased && !is_news && last == Some(outcome(&decided.decision)) {
            // To have thought of it again in vain uses up none of the decisions that are left.
            known.decisions.pop();
        }
        if known.decisions.len() == MAX_DECISIONS {
            known.decisions.remove(1);
        }
        known.decisions.push(decided.decision.clone());
        is_news
    }

    /// Stores a decision that a maintenance window holds, and returns the one it replaces.
    pub(super) fn hold(&mut self, decided: &Decided) -> Option<Decision> {
        let known = self.0.entry(decided.incident.id.clone());
        let known = known.or_insert_with(|| Known::of(&decided.incident));
        known.spent.declined.clear();
        known.held.replace(decided.decision.clone())
    }

    /// Returns the latest decision if a maintenance window held it.
    pub(super) fn held(&self, id: &IncidentId) -> Option<&Decision> {
        self.0.get(id)?.held.as_ref()
    }

    /// Whether it would do more with its playbook than any decision before, and nobody has answered.
    pub(super) fn goes_further(&self, decided: &Decided) -> bool {
        let (id, new) = (&decided.incident.id, &decided.decision);
        let playbook = new.chosen().map(|m| &m.playbook);
        let is_new = |k: &Known| !k.is_answered && !k.has_had(playbook, new.route);
        new.route > Route::Escalate && self.0.get(id).is_some_and(is_new)
    }

    /// A person has answered; says what is to be kept.
    pub(super) fn answered(&mut self, id: &IncidentId) -> Vec<Kept> {
        let Some(known) = self.0.get_mut(id) else {
            return vec![];
        };
        known.is_answered = true;
        let incident = known.incident.clone();
        self.put(&incident)
    }

    pub(super) fn is_answered(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|k| k.is_answered)
    }

    pub(super) fn is_decided(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|k| !k.decisions.is_empty())
    }

    pub(super) fn is_decided_enough(&self, id: &IncidentId) -> bool {
        self.0
            .get(id)
            .is_some_and(|k| k.decisions.len() >= MAX_DECISIONS && k.held.is_none())
    }

    /// Whether a playbook was just chosen to run: what changes while it does is its own doing.
    pub(super) fn is_being_mended(&self, id: &IncidentId, now: Timestamp) -> bool {
        self.is_mended_by(id, now).is_some()
    }

    /// The playbook that was just chosen to run.
    pub(super) fn is_mended_by(&self, id: &IncidentId, now: Timestamp) -> Option<&PlaybookName> {
        let mending = self.0.get(id).and_then(Known::mending);
        let mending = mending.filter(|d| now.since(d.at) < MENDING);
        mending?.chosen().map(|c| &c.playbook)
    }

    /// The playbook that was chosen touched nothing; `current` is the incident as it is by now.
    pub(super) fn declined(&mut self, id: &IncidentId, current: Option<&Incident>) {
        if let Some(known) = self.0.get_mut(id) {
            known.is_declined = true;
            known.spent.declined.extend(known.last_chosen());
            known.gravity_then = gravity(current.unwrap_or(&known.incident));
        }
    }

    /// Whether the playbook that was chosen last touched nothing.
    pub(super) fn is_declined(&self, id: &IncidentId) -> bool {
        self.0.get(id).is_some_and(|known| known.is_declined)
    }

    /// The playbook that was chosen left it to a person, and touched nothing.
    pub(super) fn gave_up(&mut self, id: &IncidentId) {
        if let Some(known) = self.0.get_mut(id) {
            known.was_given_up = true;
        }
    }

    /// The playbook that was chosen ran, and did not help.
    pub(super) fn ran_in_vain(&mut self, id: &IncidentId) {
        if let Some(known) = self.0.get_mut(id) {
            known.was_given_up = true;
            known.spent.in_vain.extend(known.last_chosen());
        }
    }

    /// The playbook that was chosen ran with success, and it goes on all the same.
    pub(super) fn was_not_helped(&mut self, id: &IncidentId) {
        if let Some(known) = self.0.get_mut(id) {
            known.spent.is_untold = true;
            known.spent.in_vain.extend(known.last_chosen());
        }
    }

    /// Whether a playbook that declined may be thought of again: once, and unless another was chosen since.
    pub(super) fn may_settle(&mut self, id: &IncidentId) -> bool {
        let known = self.0.get_mut(id);
        let known = known.filter(|k| k.is_declined && !k.has_settled);
        let settles = |known: &mut Known| {
            known.has_settled = true;
            known.is_eased = true;
            known.spent.declined.clear();
        };
        known.map(settles).is_some()
    }

    /// What was chosen for it and did not end it.
    pub(super) fn spent(&self, id: &IncidentId) -> Spent {
        self.0.get(id).map(|k| k.spent.clone()).unwrap_or_default()
    }

    /// Whether a playbook was chosen to run for it, and did.
    pub(super) fn was_mended(&self, id: &IncidentId) -> bool {
        self.0.get(id).and_then(Known::mending).is_some()
    }

    /// Something else on the host was mended: says whether that may change what was decided.
    pub(super) fn eased(&mut self, id: &IncidentId) -> bool {
        let is_left = !self.was_mended(id);
        let known = self
            .0
            .get_mut(id)
            .filter(|k| is_left && !k.decisions.is_empty());
        let eased = |known: &mut Known| {
            known.is_eased = true;
            known.spent = Spent::default();
        };
        known.map(eased).is_some()
    }

    pub(super) fn incident(&self, id: &IncidentId) -> Option<&Incident> {
        self.0.get(id).map(|k| &k.incident)
    }

    pub(super) fn why(&self, incident: Incident) -> Why {
        let decisions = self
            .0
            .get(&incident.id)
            .map(|k| k.decisions.iter().chain(&k.held).cloned().collect())
            .unwrap_or_default();
        Why {
            narrative: crate::describe::narrative(&incident),
            incident,
            decisions,
        }
    }

    /// Newest first; those that are open as they are now.
    pub(super) fn list<'a>(&self, open: impl Iterator<Item = &'a Incident>) -> Vec<Incident> {
        let mut all: BTreeMap<&IncidentId, &Incident> = self
            .0
            .iter()
            .map(|(id, known)| (id, &known.incident))
            .collect();
        all.extend(open.map(|i| (&i.id, i)));
        all.into_values().rev().cloned().collect()
    }
}
