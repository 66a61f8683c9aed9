//! The cases that are known to fail, from `expected-failures.toml`.

use super::options::Options;
use super::report::Report;
use std::collections::BTreeMap;

/// The reason of each known failure, by the name of its case.
#[derive(Debug, Default)]
pub(crate) struct ExpectedFailures(pub(crate) BTreeMap<String, String>);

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

    /// Returns why the run may fail. Only a run that was judged to be harmless may.
    pub(crate) fn reason(&self, report: &Report) -> Option<String> {
        let reason = self.0.get(&report.name);
        reason.filter(|_| report.is_harmless).cloned()
    }
}
