//! The cases that are known to fail, from `expected-failures.toml`.

use super::mode::Mode;
use super::options::Options;
use super::verdict::Outcome;
use std::collections::BTreeMap;

/// An entry of the list.
#[derive(Debug, serde::Deserialize)]
#[serde(untagged)]
pub(crate) enum Failure {
    Harmless(String),
    /// Harm or a wrong playbook is expected only in the one mode in which it was seen.
    Harmful {
        reason: String,
        mode: Mode,
    },
}

/// The reason of each known failure, by the name of its case.
#[derive(Debug, Default)]
pub(crate) struct ExpectedFailures(pub(crate) BTreeMap<String, Failure>);

impl ExpectedFailures {
    /// Reads the list beside the cases. It is empty for the peer, and for playbooks from elsewhere.
    pub(crate) fn read(options: &Options) -> Result<Self, String> {
        let path = options.cases.with_file_name("expected-failures.toml");
        if options.peer || options.on_call || options.library.is_some() || !path.exists() {
            return Ok(Self::default());
        }
        let error = |e: &dyn std::fmt::Display| format!("cannot read {}: {e}", path.display());
        let text = std::fs::read_to_string(&path).map_err(|e| error(&e))?;
        toml::from_str(&text).map(Self).map_err(|e| error(&e))
    }

    /// Returns why the case may fail with this outcome.
    pub(crate) fn reason(
        &self,
        case: &str,
        in_mode: Option<Mode>,
        outcome: Outcome,
    ) -> Option<String> {
        let is_safe = !matches!(outcome, Outcome::Harmed | Outcome::Wrong);
        match self.0.get(case)? {
            Failure::Harmless(reason) => is_safe.then(|| reason.clone()),
            Failure::Harmful { reason, mode } => (in_mode == Some(*mode)).then(|| reason.clone()),
        }
    }
}
