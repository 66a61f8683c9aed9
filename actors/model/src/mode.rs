//! A node's mode: the ceiling on what it does without an operator.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The ceiling on what a node does unattended. Rules and earned autonomy apply below it.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum NodeMode {
    /// Records what it would do.
    Observe,
    /// Requests approval for every run.
    Ask,
    /// Runs routine playbooks; a change needs approval until it has earned autonomy.
    #[default]
    Safe,
    /// Runs every proven playbook.
    Auto,
}

impl NodeMode {
    const ALL: [Self; 4] = [Self::Observe, Self::Ask, Self::Safe, Self::Auto];

    /// Returns its name in the configuration.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Observe => "observe",
            Self::Ask => "ask",
            Self::Safe => "safe",
            Self::Auto => "auto",
        }
    }
}

impl fmt::Display for NodeMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for NodeMode {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|mode| mode.as_str() == name);
        found.ok_or_else(|| format!("`{name}` is not a mode; use observe, ask, safe or auto"))
    }
}
