//! Which restores need approval, whichever playbook has the step. `docs/restores.md` has the table.

use super::{Guards, Reading, Verdict, gate, withdrawal_gate};
use hale_model::Gate;
use hale_playbooks::facts::FACTS;
use hale_playbooks::steps::Subject;
use hale_playbooks::{Remedy, Step};
use serde_json::Value;
use std::path::Path;

/// The setting with which a service allows unattended reverts.
pub const AUTO_REVERT: &str = "auto_revert";

impl Guards<'_> {
    /// Returns why the playbook's restore needs approval, given the results of its checks.
    pub(crate) fn foreseen_restore(&self, may_reverse: bool) -> Option<Gate> {
        self.env.get(FACTS)?.get("restore")?;
        self.restore_gate(&self.steps_from(0).certain, may_reverse)
    }

    /// Returns whether the run restores a service that has finished starting. Its checks then choose
    /// between a reload and a restart, and only the restart has to wait for a recovery.
    pub(super) async fn may_only_reload(&self, own: &super::subject::Subject) -> bool {
        let restores = |step: &Step| matches!(step.action.subject(), Subject::Snapshot(_));
        if !self.playbook.steps.iter().any(restores) {
            return false;
        }
        let status = self.status(own).await;
        matches!(status, Ok(Some(status)) if !status.startup.is_starting())
    }

    /// Applies the hazards of a restore to other steps that rewrite the broken file, such as a copy
    /// of its backup.
    pub(super) async fn rewrite_hazard(&self, steps: &[&Step]) -> Reading {
        let mut tied = self
            .intent
            .incident
            .changes
            .iter()
            .filter(|c| c.evidence.is_some());
        if !tied.any(|c| {
            steps
                .iter()
                .any(|step| self.changes_below(step, Path::new(&c.subject)))
        }) {
            return Ok(None);
        }
        let facts = self.facts_about(&self.own());
        let hazard = facts
            .restore()
            .await?
            .and_then(|restore| restore.hazard.as_deref());
        Ok(hazard.map(hazard_gate).map(Verdict::NeedsApproval))
    }

    /// Refuses a general restart with a change that has broken the service before.
    pub(super) async fn returned_change(&self) -> Reading {
        let mut changes = self.intent.incident.changes.iter();
        let tied = changes.find(|change| change.evidence.is_some());
        let Some(change) = tied.filter(|_| self.playbook.remedy == Remedy::GenericRestart) else {
            return Ok(None);
        };
        let facts = self.facts_about(&self.own());
        let has_returned = facts
            .restore()
            .await?
            .is_some_and(|restore| restore.has_returned);
        let why = format!("a restart would not undo the change of {}", change.subject);
        Ok(has_returned.then_some(Verdict::Refused(why)))
    }

    pub(super) fn restore_gate(&self, steps: &[&Step], may_reverse: bool) -> Option<Gate> {
        // The playbook's `target` may name another service, but cannot grant this.
        let target = crate::facts::target(self.env);
        let mut services = self.services.iter();
        let auto_revert = services.any(|(name, settings)| {
            Some(name.as_str()) == target.text("name")
                && settings.get(AUTO_REVERT) == Some(&Value::Bool(true))
        });
        let fact = self
            .env
            .get(FACTS)
            .map_or(&Value::Null, |all| &all["restore"]);
        steps.iter().find_map(|step| match step.action.subject() {
            Subject::Snapshot(restore) => {
                let version = restore.version.render_text(self.env).unwrap_or_default();
                objection(fact, &version, auto_revert, may_reverse)
            }
            _ => None,
        })
    }
}

fn hazard_gate(hazard: &str) -> Gate {
    let flip = "correct the file yourself, or read `hale changes` and approve the plan";
    gate(
        "restore",
        hazard.into(),
        "a restore that undoes only the fault",
        flip,
    )
}

/// Judges a restore of `version` by `facts.restore`.
fn objection(fact: &Value, version: &str, auto_revert: bool, may_reverse: bool) -> Option<Gate> {
    if let Some(hazard) = fact["hazard"].as_str() {
        return Some(hazard_gate(hazard));
    }
    let doubt = match fact["doubt"].as_str() {
        _ if fact["version"] != version => Some("nothing ties these changes to the fault"),
        _ if fact["has_returned"] == true => Some("the change has returned after a restore"),
        doubt => doubt,
    };
    if let Some(doubt) = doubt {
        let flip = "read `hale changes`, and approve the plan";
        return Some(gate(
            "restore",
            doubt.into(),
            "a change that is clearly the cause",
            flip,
        ));
    }
    if let Some(state) = fact["withdrawal"].as_str().filter(|_| !may_reverse) {
        let flip = "a rule that names the playbook".into();
        return Some(Gate {
            flip,
            ..withdrawal_gate(state.into())
        });
    }
    (fact["needs_auto_revert"] != false && !auto_revert).then(|| {
        let why = "it reverts a deploy or an edit, and a migration may have run since";
        let flip = "`auto_revert = true` for the service";
        gate(
            AUTO_REVERT,
            why.into(),
            "a service that is safe to revert",
            flip,
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn auto_revert_and_a_rule_each_lift_only_their_own_gate() {
        for (key, value, expected) in [
            ("fails_test", json!(true), ["", "", ""]),
            (
                "needs_auto_revert",
                json!(true),
                ["auto_revert", "", "auto_revert"],
            ),
            (
                "withdrawal",
                json!("masked"),
                ["withdrawal", "withdrawal", ""],
            ),
            ("doubt", json!("it passed"), ["restore"; 3]),
            ("hazard", json!("a credential"), ["restore"; 3]),
            ("has_returned", json!(true), ["restore"; 3]),
            ("version", json!("other"), ["restore"; 3]),
        ] {
            let mut fact = json!({"version": "v", "needs_auto_revert": false});
            fact[key] = value;
            let gates = [(false, false), (true, false), (false, true)].map(|(setting, rule)| {
                objection(&fact, "v", setting, rule)
                    .map(|gate| gate.name)
                    .unwrap_or_default()
            });
            assert_eq!(gates, expected, "{key}");
        }
    }
}
