//! What a standing approval answers for in a decision, and what it never does.

use super::{Decision, Gate, Route, WITHDRAWAL_GATE};
use crate::ApprovalId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of the gate that fails while a learned fix has no standing approval.
pub const LEARNED_GATE: &str = "learned";

/// The gates that doubt whether a playbook fits the fault. A person has settled that for one outage.
const DOUBTS: [&str; 4] = ["confidence_to_execute", "evidence", "nearest", "runner_up"];

/// The gates that would fail for the next outage too, and that only an approval of each run passes.
const BEYOND: [&str; 11] = [
    WITHDRAWAL_GATE,
    "restore",
    "auto_revert",
    "extended_repairs",
    "data_store",
    "other_service",
    "measured",
    "danger",
    "product",
    "not_when",
    "direction",
];

/// The standing approval that covers a decision's playbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "CitedApproval")]
pub struct Citation {
    /// Its ID.
    pub id: ApprovalId,
    /// Those who gave it.
    pub by: String,
    /// Whether the outage has the evidence that they saw.
    pub is_same_outage: bool,
}

impl Decision {
    /// Applies a standing approval. It settles doubts only for the outage that its approver saw.
    pub fn cite(&mut self, citation: Citation) {
        let is_doubt = |gate: &&mut Gate| {
            citation.is_same_outage
                && DOUBTS.contains(&gate.name.as_str())
                && gate.route() == Route::Ask
        };
        for gate in self.gates.iter_mut().filter(is_doubt) {
            (gate.passed, gate.objection) = (true, None);
            gate.value += &format!("; {} has approved it for this outage", citation.by);
        }
        self.standing = Some(Box::new(citation));
        self.settle();
    }

    /// Returns the standing approval under which the playbook runs unattended.
    pub fn runs_under(&self) -> Option<&Citation> {
        let standing = self.standing.as_deref();
        standing.filter(|_| self.route == Route::Execute)
    }

    /// Returns the objection that no standing approval answers.
    pub fn beyond_standing(&self) -> Option<&Gate> {
        let mut failed = self.gates.iter().filter(|gate| !gate.passed);
        failed.find(|gate| BEYOND.contains(&gate.name.as_str()))
    }
}
