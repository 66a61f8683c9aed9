//! The standing approvals that apply on this host.

use super::levels::Levels;
use crate::Context;
use hale_consensus::ledger::rollout::RELAPSE_PERIOD;
use hale_model::ledger::{Command, EntryKind, STANDING_ENDED, Standing, StandingRun};
use hale_model::{Decision, Incident, OutcomeStatus, PlaybookName, ServiceName};
use hale_support::now;
use serde_json::json;
use std::sync::Arc;

impl Levels<'_> {
    /// Returns the standing approvals under which a playbook may run now.
    pub(super) fn standing(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> Vec<Standing> {
        let mut all = self.active(playbook, service);
        all.retain(|standing| !self.has_just_worked(standing));
        all
    }

    /// Returns whether this host's own settings hold a playbook back. A standing approval lifts only
    /// the defaults of an upgraded cluster.
    pub(super) fn is_switched_off(
        &self,
        playbook: &PlaybookName,
        service: Option<&ServiceName>,
    ) -> bool {
        let (decision, name) = (
            &self.config.decision,
            service.map_or("", ServiceName::as_str),
        );
        decision.extended_repairs == Some(false) && self.is_extended(playbook)
            || decision.holds_worker(name, false)
            || decision
                .held_user_services(false)
                .iter()
                .any(|held| held == name)
            || self.may_undo_hardening(playbook, service)
            || self.is_repair_forbidden(playbook, service)
    }

    fn active(&self, playbook: &PlaybookName, service: Option<&ServiceName>) -> Vec<Standing> {
        let digest = self.library.get(playbook).map(|own| own.playbook.digest);
        let host = self.config.node.host.as_ref();
        let applies = |one: &&Standing| {
            (&one.playbook, Some(&one.service), Some(one.digest)) == (playbook, service, digest)
                && host.is_some_and(|host| self.ledger.is_standing_on(one, host))
        };
        let all = self.ledger.standing_approvals();
        all.filter(applies).cloned().collect()
    }

    /// Returns whether its remedy has ended an outage on this host so recently that another is a relapse.
    fn has_just_worked(&self, standing: &Standing) -> bool {
        // The run may have cited another approval of the same remedy.
        let alike = self.ledger.standing_approvals();
        alike
            .filter(|one| one.is_like(standing))
            .flat_map(|one| &one.runs)
            .any(|StandingRun { host, at, outcome }| {
                Some(host) == self.config.node.host.as_ref()
                    && *outcome == OutcomeStatus::Success
                    && now().since(*at) < RELAPSE_PERIOD
            })
    }
}

impl Context {
    /// Ends the standing approvals of a remedy that is needed again soon after it has worked.
    pub(crate) fn end_relapsed_standing(
        self: &Arc<Self>,
        incident: &Incident,
        decision: &Decision,
    ) {
        let Some(playbook) = decision.proposed() else {
            return;
        };
        let relapsed = self.levels(|levels| {
            let mut all = levels.active(playbook, incident.service.as_ref());
            all.retain(|one| one.terms.actions == incident.actions_of(playbook));
            all.retain(|one| levels.has_just_worked(one));
            all
        });

        for Standing { id, .. } in relapsed {
            let body = json!({
                "schema": "hale.approval.v1",
                "event": STANDING_ENDED,
                "approval": id,
                "reason": format!("the fault returned on {}", self.deps.host),
                "at": now(),
            });
            let Some(entry) = self.signed(EntryKind::Approval, &body) else {
                continue;
            };
            let context = Arc::clone(self);
            tokio::spawn(async move {
                let ended = context.submit("a relapse", Command::EndStanding { entry });
                if let Err(error) = ended.await {
                    tracing::warn!(%error, approval = %id, "failed to end a standing approval");
                }
            });
        }
    }
}
