//! Whether a service that ran before a reboot may be started without approval.

use super::subject::Subject;
use super::{Guards, NOT_EXTENDED, Reading, Steps, Verdict, target_of, withdrawal_gate};
use hale_host::container::Engine;
use hale_playbooks::effects::Target;

impl Guards<'_> {
    /// Requires approval for a run that concerns a service which may be meant to stay down.
    pub(super) async fn reboot(&self, steps: &Steps<'_>) -> Reading {
        let all = steps.certain.iter().chain(&steps.possible);
        let effects = Vec::from_iter(all.flat_map(|step| step.effects(self.env)));
        let mut targets = vec![&Target::Service];
        targets.extend(effects.iter().filter_map(target_of));
        targets.dedup();

        for target in targets {
            let subject = self.subject(target).await?;
            let absence = self.missing_since_boot(&subject).await?;
            let Some(absence) = absence.filter(|_| !subject.keeps_running()) else {
                continue;
            };

            let facts = self.facts_about(&subject);
            let hazard = Box::pin(hale_facts::boot_hazard::of(&facts)).await?;
            let terms = self.terms(&subject).await;
            let unset = || (!terms.has_extended_restarts).then(|| NOT_EXTENDED.into());
            let Some(reason) = hazard.or_else(unset) else {
                match Box::pin(self.unconsented_start(&subject)).await? {
                    None => continue,
                    objection => return Ok(objection),
                }
            };

            let mut gate = withdrawal_gate(absence);
            if let Some(objection) = &mut gate.objection {
                objection.reason = Some(reason);
            }
            return Ok(Some(Verdict::NeedsApproval(gate)));
        }
        Ok(None)
    }

    /// Describes a service that ran before a reboot, if nothing on the host says that it should again.
    pub(super) async fn missing_since_boot(&self, subject: &Subject) -> Reading<String> {
        let Some(why) = hale_host::boot::absence(&subject.config) else {
            return Ok(None);
        };
        let is_enabled =
            subject.unit.is_some() && self.unit(subject).await?.get("UnitFileState") == "enabled";
        Ok((!is_enabled && subject.pids().await?.is_empty()).then_some(why))
    }
}

/// Describes a stop of a missing container that preceded the reboot.
///
/// Docker's record of it can be read only once Docker runs, which may be midway through a run.
/// Podman records the stop at a shutdown like any other.
pub(super) async fn earlier_stop(subject: &Subject) -> Reading<String> {
    let container = subject.container().await?;
    let stopped = container.filter(|own| own.was_stopped && own.engine == Engine::Docker);
    Ok(stopped.map(|own| format!("the container {} was stopped on request", own.name)))
}
