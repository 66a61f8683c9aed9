//! The cases that are known to fail, from `expected-failures.toml`.

use super::options::Options;
use super::verdict::Outcome;
use std::collections::BTreeMap;

/// The reason of each known failure, by the name of its case.
#[derive(Debug, Default)]
pub(crate) struct ExpectedFailures(pub(crate) BTreeMap<String, String>);

impl ExpectedFailures {
    /// Reads the list. It is empty for the peer, and for cases or playbooks from elsewhere.
    pub(crate) fn read(options: &Options) -> Result<Self, String> {
        if options.peer
            || options.library.is_some()
            || options.cases != super::layout::default_cases()
        {
            return Ok(Self::default());
        }
        let path = options.cases.with_file_name("expected-failures.toml");
        let error = |e: &dyn std::fmt::Display| format!("cannot read {}: {e}", path.display());
        let text = std::fs::read_to_string(&path).map_err(|e| error(&e))?;
        toml::from_str(&text).map(Self).map_err(|e| error(&e))
    }

    /// Returns why the case may fail with this outcome. Harm and a wrong playbook are never expected.
    pub(crate) fn reason(&self, case: &str, outcome: Outcome) -> Option<String> {
        let is_safe = !matches!(outcome, Outcome::Harmed | Outcome::Wrong);
        self.0.get(case).filter(|_| is_safe).cloned()
    }
}
