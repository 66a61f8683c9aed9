//! What ended an outage that Hale did not fix, and how Hale recognizes that outage again.

mod evidence;
mod resolution;

pub use evidence::Evidence;
pub use resolution::{Act, Resolution, SudoCommand};

use crate::human::utc;
use crate::{HostName, IncidentId, ServiceName, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The built-in playbook that repeats an [`EarlierFix`].
pub const LEARNED_PLAYBOOK: &str = "learned_fix";
/// The types of unit that a person starts to end an outage.
const UNIT_SUFFIXES: [&str; 4] = [".service", ".socket", ".timer", ".path"];

/// What was done to a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ServiceOperation")]
pub enum Verb {
    /// It was down, and was started.
    Start,
    /// It was stopped and started.
    Restart,
    /// It was made to read its configuration again.
    Reload,
}

impl Verb {
    const ALL: [Self; 3] = [Self::Start, Self::Restart, Self::Reload];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Restart => "restart",
            Self::Reload => "reload",
        }
    }
}

/// A start, restart or reload. As text, it has the form `restart unbound`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ServiceAction")]
pub struct Action {
    /// The operation.
    pub verb: Verb,
    /// A watched service, or else a unit with its suffix.
    pub target: ServiceName,
}

impl Action {
    /// Reads the text form.
    pub fn parse(text: &str) -> Option<Self> {
        let (word, target) = text.split_once(' ')?;
        Some(Self {
            verb: Verb::ALL.into_iter().find(|verb| verb.as_str() == word)?,
            target: target.parse().ok()?,
        })
    }

    /// Returns the unit, if the target names one.
    pub fn unit(&self) -> Option<&str> {
        Some(self.target.as_str()).filter(|name| is_unit(name))
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb.as_str(), self.target)
    }
}

/// Returns whether a name is that of a unit which an [`Action`] can have as its target.
pub fn is_unit(name: &str) -> bool {
    UNIT_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Lists actions in their order: `restart unbound, then reload nginx`.
pub fn in_order(actions: &[Action]) -> String {
    Vec::from_iter(actions.iter().map(Action::to_string)).join(", then ")
}

/// What ended an earlier outage with the same evidence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EarlierFix {
    /// The incident of that outage.
    pub incident: IncidentId,
    /// Its host.
    pub host: HostName,
    /// When it ended.
    pub at: Timestamp,
    /// How it ended, as a clause, with the people involved if the host knew them.
    pub account: String,
    /// What Hale can repeat, in order. Empty if files were changed too.
    pub actions: Vec<Action>,
    /// Whether Hale had tried a remedy of its own, without success.
    pub has_tried: bool,
}

impl EarlierFix {
    /// Returns the line for a page.
    pub fn line(&self) -> String {
        let (at, host) = (utc(self.at), &self.host);
        format!("on {at}, the same outage on {host} {}", self.account)
    }
}

/// An [`EarlierFix`] with the outages that it is for. The ledger stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LearnedFix {
    /// The service that failed.
    pub service: ServiceName,
    /// How the outage looked at its stages. A useless restart, for example, changes the evidence.
    pub evidence: Vec<Evidence>,
    /// What ended it.
    pub fix: EarlierFix,
}

impl LearnedFix {
    /// Returns whether it is for an outage with this evidence.
    pub fn is_for(&self, service: &ServiceName, current: &Evidence) -> bool {
        self.service == *service && self.evidence.iter().any(|known| known.explains(current))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_action_is_one_known_verb_and_one_name() {
        for text in ["start pg@15-main.service", "restart shop", "reload nginx"] {
            assert_eq!(Action::parse(text).unwrap().to_string(), text);
        }
        for text in ["stop shop", "restart", "restart a b", "restart $(id)"] {
            assert_eq!(Action::parse(text), None, "{text}");
        }
    }
}
