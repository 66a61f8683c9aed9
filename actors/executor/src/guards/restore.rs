//! Which restores need approval, whichever playbook has the step. `docs/restores.md` has the table.

use super::{Guards, NOT_EXTENDED, Permit, Reading, Verdict, gate, withdrawal_gate};
use hale_model::Gate;
use hale_model::decision::{ObjectionKind, REST_GATE};
use hale_playbooks::facts::FACTS;
use hale_playbooks::steps::Subject;
use hale_playbooks::{Remedy, Step};
use hale_snapshots::safety::{Question, Row};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// The setting with which a service allows unattended reverts.
pub const AUTO_REVERT: &str = "auto_revert";
/// How long a restore waits for a deploy or an editor to finish before it requests approval.
const MAX_REST_WAIT: Duration = Duration::from_secs(35);
/// The same if the end of the wait is known. A later restore would not prevent the page.
const MAX_TIMED_WAIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The rows that `auto_revert = true` waives.
const WAIVED: [Question; 4] = [
    Question::Failure,
    Question::Scope,
    Question::Data,
    Question::OtherData,
];

/// A value of [`AUTO_REVERT`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub enum AutoRevert {
    /// `false`: every restore needs approval.
    Never,
    /// `"measured"`: a restore runs if every measurement is clear.
    Measured,
    /// `true`: the same, without those of failure, scope and data.
    Always,
}

impl TryFrom<Value> for AutoRevert {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::Bool(false) => Ok(Self::Never),
            Value::Bool(true) => Ok(Self::Always),
            _ if value == "measured" => Ok(Self::Measured),
            _ => Err("must be true or false, without quotes, or \"measured\""),
        }
    }
}

/// Whether a restore waits for the author of the change.
enum Rest {
    /// It may run unattended.
    Over,
    /// It waits for at least this time.
    Pending(Duration),
    /// It needs approval for another reason, although the change has rested.
    Futile,
    /// There is none, or an objection may still pass.
    Unclear,
}

impl Guards<'_> {
    /// Gives the author of a change time to finish or correct it, unless approval is needed anyway.
    /// Outside a run, it only measures again while an objection may pass.
    pub(crate) async fn await_rest(&self) {
        let restores = |step: &Step| matches!(step.action.subject(), Subject::Snapshot(_));
        if !self.is_unattended() || self.asks_anyway() || !self.playbook.steps.iter().any(restores)
        {
            return;
        }

        // Between two crashes, a service can look as if it were starting.
        let began = Instant::now();
        let mut chances = 3;
        while chances > 0 && !self.stop.is_requested() {
            let delay = match Box::pin(self.rest()).await {
                Rest::Over | Rest::Futile => return,
                Rest::Unclear => {
                    chances -= 1;
                    POLL_INTERVAL
                }
                Rest::Pending(_) if !self.may_wait() => return,
                Rest::Pending(left)
                    if began.elapsed() + left <= MAX_TIMED_WAIT && !left.is_zero() =>
                {
                    left
                }
                Rest::Pending(_) if began.elapsed() >= MAX_REST_WAIT => return,
                Rest::Pending(left) => left.clamp(POLL_INTERVAL, 5 * POLL_INTERVAL),
            };

            let due = Instant::now() + delay;
            while Instant::now() < due && !self.stop.is_requested() {
                self.pause(POLL_INTERVAL.min(due - Instant::now())).await;
            }
        }
    }

    /// Measures whether the service's restore waits for the author of the change.
    async fn rest(&self) -> Rest {
        let plan = &self.intent.plan;
        let permit = (self.ports.permit)((plan.playbook.clone(), plan.service.clone())).await;
        let facts = self.facts_of_target();
        let restore = facts.restore().await.ok().flatten();
        let Some(restore) = restore.filter(|restore| !restore.actions.is_empty()) else {
            return Rest::Unclear;
        };

        match objection(&json!(restore), &restore.version, permit) {
            None => Rest::Over,
            Some(gate) if gate.name == REST_GATE => {
                Rest::Pending(Duration::from_millis(restore.rest_ms))
            }
            Some(_) if restore.rest_ms == 0 => Rest::Futile,
            Some(_) => Rest::Unclear,
        }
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
        let is_general = self.playbook.remedy == Remedy::GenericRestart;
        let Some(change) = tied.filter(|_| is_general && !self.asks_anyway()) else {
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

    /// Holds a change to a data directory whose new owner may be intended.
    pub(super) fn handover_gate(&self, steps: &[&Step]) -> Option<Gate> {
        let fact = &self.env.get(FACTS)?["data_owner"];
        let directory = Path::new(fact["directory"].as_str()?);
        let hazard = fact["hazard"].as_str()?;
        steps
            .iter()
            .any(|step| self.changes_below(step, directory))
            .then(|| hazard_gate(hazard))
    }

    /// Holds a change to a data directory whose owner someone may have changed as one step of several.
    fn rollout_gate(&self, steps: &[&Step], permit: Permit) -> Option<Gate> {
        let fact = &self.env.get(FACTS)?["data_owner"];
        let directory = Path::new(fact["directory"].as_str()?);
        let doubt = fact["doubt"].as_str()?;

        let is_waived = permit.is_trusted || permit.auto_revert == Some(AutoRevert::Always);
        let is_changed = steps.iter().any(|step| self.changes_below(step, directory));
        // A hazard is the stronger reason, and no setting waives it.
        (is_changed && !is_waived && !fact["hazard"].is_string())
            .then(|| waivable(hazard_gate(doubt)))
    }

    pub(super) fn restore_gate(&self, steps: &[&Step], mut permit: Permit) -> Option<Gate> {
        // The playbook's `target` may name another service, but cannot grant this.
        let target = crate::facts::target(self.env);
        if target.text("name") != self.intent.plan.service.as_ref().map(|name| name.as_str()) {
            let named = self
                .services
                .iter()
                .find(|(name, _)| Some(name.as_str()) == target.text("name"));
            permit.auto_revert =
                named.and_then(|(_, settings)| settings.get(AUTO_REVERT)?.clone().try_into().ok());
        }
        let fact = self
            .env
            .get(FACTS)
            .map_or(&Value::Null, |all| &all["restore"]);
        let gate = steps.iter().find_map(|step| match step.action.subject() {
            Subject::Snapshot(restore) => {
                let version = restore.version.render_text(self.env).unwrap_or_default();
                objection(fact, &version, permit)
            }
            _ => None,
        });
        gate.or_else(|| self.rollout_gate(steps, permit))
    }
}

/// Says that `auto_revert = true` lifts a gate.
fn waivable(mut gate: Gate) -> Gate {
    gate.flip += &format!("; `{}` waives this", hale_model::history::FORCED_REVERT);
    gate.of_kind(ObjectionKind::Waivable)
}

fn hazard_gate(hazard: &str) -> Gate {
    let flip = "correct the change yourself, or read `hale changes` and approve the plan";
    gate(
        "restore",
        hazard.into(),
        "a restore that is measured safe",
        flip,
    )
}

/// Judges a restore of `version` by `facts.restore`.
fn objection(fact: &Value, version: &str, permit: Permit) -> Option<Gate> {
    let rows = Vec::<Row>::deserialize(&fact["safety"])
        .ok()
        .filter(|_| fact["version"] == version);
    let Some(rows) = rows else {
        return Some(hazard_gate("nothing ties these changes to the fault"));
    };

    // An owner, a mode, a directory, or an edit that the product's own test rejects.
    let is_allowed_change = permit.is_trusted && fact["needs_auto_revert"] == false;
    let is_forced = permit.auto_revert == Some(AutoRevert::Always);
    let withdrawal = fact["withdrawal"].as_str();
    let counts = |row: &Row| match row.question {
        _ if is_forced && WAIVED.contains(&row.question) => false,
        Question::Failure => !is_allowed_change,
        Question::Access => {
            fact["hazard"].is_string() || !is_allowed_change && withdrawal.is_none()
        }
        _ => true,
    };
    let objecting = rows
        .into_iter()
        .filter(|row| counts(row) && !row.reasons.is_empty());
    let (waiting, lasting): (Vec<_>, Vec<_>) =
        objecting.partition(|row| row.question == Question::Rest);
    let waiting = Vec::from_iter(waiting.into_iter().flat_map(|row| row.reasons));

    let withdrawal = withdrawal
        .filter(|_| !permit.may_reverse)
        .map(str::to_owned);
    if !lasting.is_empty() {
        let is_waivable =
            withdrawal.is_none() && lasting.iter().all(|row| WAIVED.contains(&row.question));
        let mut reasons = Vec::from_iter(lasting.into_iter().flat_map(|row| row.reasons));
        reasons.extend(withdrawal.filter(|act| !reasons.contains(act)));
        reasons.extend(waiting);

        let gate = hazard_gate(&reasons.join("; "));
        return Some(if is_waivable { waivable(gate) } else { gate });
    } else if let Some(act) = withdrawal {
        return Some(Gate {
            flip: "a rule that names the playbook".into(),
            ..withdrawal_gate(act)
        });
    }

    if fact["is_upgrade"] == true && !permit.has_extended_repairs {
        let flip = "`extended_repairs = true` in `[decision]`";
        return Some(gate(
            "extended_repairs",
            NOT_EXTENDED.into(),
            "a setting that lets an upgrade go back",
            flip,
        ));
    }

    let why = match permit.auto_revert {
        Some(AutoRevert::Never) => "`auto_revert` is false",
        None if !is_allowed_change => {
            "`auto_revert` is not set, and an upgrade does not turn it on"
        }
        _ if waiting.is_empty() && fact["rest_ms"] == 0 => return None,
        _ => return Some(rest_gate(&waiting, fact["rest_ms"].as_u64().unwrap_or(0))),
    };
    let reasons = Vec::from_iter([why.to_owned()].into_iter().chain(waiting));
    Some(gate(
        AUTO_REVERT,
        reasons.join("; "),
        "a setting that allows restores",
        "`auto_revert = \"measured\"` for the service, or in `[decision]`",
    ))
}

fn rest_gate(reasons: &[String], left_ms: u64) -> Gate {
    let why = match reasons {
        [] => "its files changed less than 15 s ago".into(),
        _ => reasons.join("; "),
    };
    let why = format!("{why}; unless denied, it runs by itself once the change has rested");
    let mut gate = gate(REST_GATE, why, "a change whose author is done", "time");
    if let Some(objection) = gate.objection.as_mut().filter(|_| left_ms > 0) {
        objection.until = Some(crate::actions::now().plus(Duration::from_millis(left_ms)));
    }
    gate
}

#[cfg(test)]
mod tests {
    use super::*;
    use AutoRevert::{Always, Measured, Never};

    fn gate_of(
        changes: &Value,
        auto_revert: Option<AutoRevert>,
        is_trusted: bool,
        may_reverse: bool,
    ) -> String {
        let mut fact =
            json!({"version": "v", "needs_auto_revert": true, "rest_ms": 0, "safety": []});
        fact.as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        let permit = Permit {
            mode: hale_model::NodeMode::Safe,
            may_change: true,
            may_reverse,
            auto_revert,
            is_trusted,
            has_extended_repairs: false,
            may_restart: true,
            may_stand: true,
        };
        objection(&fact, "v", permit)
            .map(|gate| gate.name)
            .unwrap_or_default()
    }

    #[test]
    fn true_waives_only_the_rows_on_failure_scope_and_data() {
        for (question, measured, forced) in [
            ("loss", "restore", ""),
            ("scope", "restore", ""),
            ("data", "restore", ""),
            ("other_data", "restore", ""),
            ("cause", "restore", "restore"),
            ("access", "restore", "restore"),
            ("undo", "restore", "restore"),
            ("work", REST_GATE, REST_GATE),
        ] {
            for answer in ["objects", "unknown"] {
                let fact = json!({"safety": [{"question": question, "answer": answer, "reasons": ["why"]}]});
                assert_eq!(gate_of(&fact, Some(Measured), true, true), measured);
                assert_eq!(gate_of(&fact, Some(Always), true, true), forced);
            }
        }
    }

    #[test]
    fn a_restore_waits_only_if_nothing_else_objects() {
        let row = |question| json!({"question": question, "answer": "objects", "reasons": ["why"]});
        let waiting = json!({"safety": [row("work")]});
        assert_eq!(gate_of(&waiting, Some(Never), true, true), AUTO_REVERT);

        // The mode `auto` does not know better what an edit was meant to do.
        let wide = json!({"needs_auto_revert": false, "safety": [row("work"), row("scope")]});
        assert_eq!(gate_of(&wide, Some(Measured), true, true), "restore");
    }

    #[test]
    fn each_permission_lifts_only_its_own_gate() {
        let (tested, masked) = (
            json!({"needs_auto_revert": false}),
            json!({"withdrawal": "masked"}),
        );
        for (fact, setting, is_trusted, may_reverse, expected) in [
            (&json!({}), Some(Measured), false, false, ""),
            (&json!({}), None, true, true, AUTO_REVERT),
            (
                &json!({"is_upgrade": true}),
                Some(Always),
                true,
                true,
                "extended_repairs",
            ),
            (&tested, None, true, false, ""),
            (&tested, Some(Never), true, true, AUTO_REVERT),
            (&masked, Some(Always), true, false, "withdrawal"),
            (&masked, Some(Measured), true, true, ""),
            (&json!({"rest_ms": 1}), Some(Always), true, true, REST_GATE),
            (
                &json!({"version": "other"}),
                Some(Always),
                true,
                true,
                "restore",
            ),
        ] {
            assert_eq!(
                gate_of(fact, setting, is_trusted, may_reverse),
                expected,
                "{fact}"
            );
        }
    }
}
