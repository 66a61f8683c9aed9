//! The guards on the services that a `services` step names.

use super::{Guards, Reading, Steps, approval, target_of};
use hale_facts::facts::snapshots;
use hale_model::change::{Part, State};
use hale_model::learned::LEARNED_PLAYBOOK;
use hale_playbooks::effects::{Effect, Target};
use hale_playbooks::language::Action;

impl Guards<'_> {
    pub(super) fn is_learned(&self) -> bool {
        self.intent.plan.playbook.as_str() == LEARNED_PLAYBOOK
    }

    /// Applies each service's own rules, and protects a data store that runs.
    pub(super) async fn named_services(&self, steps: &Steps<'_>) -> Reading {
        let named = steps
            .certain
            .iter()
            .filter(|step| matches!(step.action, Action::Services(_)));
        for effect in Vec::from_iter(named.flat_map(|step| step.effects(self.env))) {
            let Some(target) = target_of(&effect) else {
                continue;
            };
            let subject = self.subject(target).await?;

            // The decision has considered only the rules for the incident's service.
            let place = (self.intent.plan.playbook.clone(), subject.service.clone());
            if *target != Target::Service && !(self.ports.permit)(place).await.may_restart {
                let why = format!("a rule or a setting restricts restarts of {}", subject.name);
                let flip = "a rule with `level = \"auto\"` for that service";
                return Ok(Some(approval("other_service", why, "execute", flip)));
            }

            let facts = self.facts_about(&subject);
            if matches!(effect, Effect::Restart(_))
                && let Some(why) = facts.store().await?.and_then(|store| store.hazard.clone())
            {
                let needed = "a standalone store that loses nothing";
                return Ok(Some(approval(
                    "data_store",
                    why,
                    needed,
                    "approve the plan",
                )));
            }

            // The earlier fix put no edit in force, and this one may be unfinished.
            if self.is_learned() && matches!(effect, Effect::Restart(_)) {
                let changes = Box::pin(snapshots::differences(&facts)).await?;
                let mut untried = changes.iter().filter(|change| change.state != State::Good);
                if let Some(change) = untried.find(|change| change.part != Part::Network) {
                    let (name, what) = (&subject.name, &change.subject);
                    let why = format!("{name} has not yet worked with the change of {what}");
                    let needed = "a service that is as it was when it worked";
                    return Ok(Some(approval(
                        "untried_change",
                        why,
                        needed,
                        "approve the plan",
                    )));
                }
            }
        }
        Ok(None)
    }
}
