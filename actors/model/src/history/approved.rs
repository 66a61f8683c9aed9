//! The settings that would have spared an approval.

use crate::decision::WITHDRAWAL_GATE;
use crate::{Decision, Gate, PlaybookName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The setting that waives a restore's measurements of loss and data.
pub const FORCED_REVERT: &str = "auto_revert = true";

/// A run that a person approved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApprovedRun")]
pub struct Approved {
    /// Its playbook.
    pub playbook: PlaybookName,
    /// The TOML that lifts all reasons for the request. Null if a reason has no setting.
    pub settings: Option<BTreeSet<String>>,
}

impl Approved {
    /// Derives the settings from the gates that a decision failed.
    pub fn of(decision: &Decision, service: Option<&ServiceName>) -> Option<Self> {
        let playbook = decision.proposed()?.clone();
        let scope = service
            .map(|name| format!("service = \"{name}\"\n"))
            .unwrap_or_default();
        let rule = |setting: &str| {
            Some(format!(
                "[[decision.rules]]\nplaybook = \"{playbook}\"\n{scope}{setting}"
            ))
        };
        let own = |setting: &str| Some(format!("[services.\"{}\"]\n{setting}", service?));
        let lift = |gate: &Gate| match gate.name.as_str() {
            "level" | "mode" if gate.value.contains("is in `ask` mode") => {
                Some("[decision]\nmode = \"safe\"".into())
            }
            "level" if gate.value.contains("max_route") || gate.value.ends_with("replaces") => None,
            "level" | "impact" | WITHDRAWAL_GATE => rule("level = \"auto\""),
            "confidence_to_execute" => rule(&format!(
                "execute_at = {:.1}",
                (decision.confidence.total * 10.0).floor() / 10.0
            )),
            "auto_revert" => own("auto_revert = \"measured\""),
            _ if gate.flip.contains(FORCED_REVERT) => own(FORCED_REVERT),
            _ => None,
        };
        // An unattended restore waits until the files have rested.
        let settings = decision
            .gates
            .iter()
            .filter(|gate| !gate.passed && gate.name != "restore_rest")
            .map(lift)
            .collect();
        Some(Self { playbook, settings })
    }
}
