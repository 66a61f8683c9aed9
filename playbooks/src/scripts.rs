//! The scripts that `script` steps run. A built-in one is a file in `scripts/` with a test in
//! `scripts/tests/`. A playbook's own are in its `scripts` section, which [`embed`] fills from files.

pub(crate) mod embedding;
pub(crate) mod own;

pub use embedding::embed;
pub use own::{MAX_SCRIPT_BYTES, ScriptError, check_path, decode};

use crate::language::{Action, Playbook};
use crate::steps::script::ScriptStep;
use std::collections::BTreeMap;

macro_rules! scripts {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../scripts/", $name, ".sh")))),*]
    };
}

/// The name and text of every built-in script.
pub const SCRIPTS: &[(&str, &str)] = scripts!["restore_device"];

/// Returns the text of a built-in script.
pub fn text(name: &str) -> Option<&'static str> {
    let found = SCRIPTS.iter().find(|(known, _)| *known == name);
    found.map(|(_, text)| *text)
}

impl Playbook {
    /// Returns a step for each script that it runs, by the script's name.
    pub fn scripts(&self) -> BTreeMap<&str, &ScriptStep> {
        let mut scripts = BTreeMap::new();
        for step in self.steps.iter().chain(&self.rollback) {
            if let Action::Script(step) = &step.action {
                scripts.insert(step.script.as_str(), step);
            }
        }
        scripts
    }
}
