//! The settings that would have spared an approval.

use crate::decision::{ObjectionKind, REST_GATE, WITHDRAWAL_GATE};
use crate::{Decision, Gate, PlaybookName, ServiceName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The setting that waives a restore's measurements of loss and data.
pub const FORCED_REVERT: &str = "auto_revert = true";

/// What keeps a playbook's level below `auto`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restriction {
    /// The node's mode.
    Mode,
    /// Its history or a rule, both of which a rule for it overrides.
    Level,
    /// Its own `max_route`, or a rule for a playbook that it replaces.
    Fixed,
}

/// A run that a person approved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ApprovedRun")]
pub struct Approved {
    /// Its playbook.
    pub playbook: PlaybookName,
    /// The TOML that lifts all reasons for the request. Null if a reason has no setting.
    pub settings: Option<BTreeSet<String>>,
    /// Whether it had a reason that no standing approval answers.
    #[serde(default)]
    pub is_beyond_standing: bool,
}

impl Approved {
    /// Derives the settings from the gates that a decision failed.
    pub fn of(
        decision: &Decision,
        service: Option<&ServiceName>,
        restriction: Restriction,
    ) -> Option<Self> {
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
            "level" | "mode" if restriction == Restriction::Mode => {
                Some("[decision]\nmode = \"safe\"".into())
            }
            "level" if restriction == Restriction::Fixed => None,
            "level" | "impact" | WITHDRAWAL_GATE => rule("level = \"auto\""),
            "confidence_to_execute" => rule(&format!(
                "execute_at = {:.1}",
                (decision.confidence.total * 10.0).floor() / 10.0
            )),
            "auto_revert" => own("auto_revert = \"measured\""),
            _ if gate.is(ObjectionKind::Waivable) => own(FORCED_REVERT),
            _ => None,
        };
        // An unattended restore waits until the files have rested.
        let settings = decision
            .gates
            .iter()
            .filter(|gate| !gate.passed && gate.name != REST_GATE)
            .map(lift)
            .collect();
        let is_beyond_standing =
            restriction != Restriction::Level || decision.beyond_standing().is_some();
        Some(Self {
            playbook,
            settings,
            is_beyond_standing,
        })
    }
}
