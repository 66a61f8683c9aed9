//! The shell scripts that `script` steps run. Each is a file in `scripts/` with a test in
//! `scripts/tests/`.

use crate::language::{Action, Playbook};
use std::collections::BTreeSet;

macro_rules! scripts {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../scripts/", $name, ".sh")))),*]
    };
}

/// The name and text of every script.
pub const SCRIPTS: &[(&str, &str)] = scripts!["restore_device"];

/// Returns the text of a script.
pub fn text(name: &str) -> Option<&'static str> {
    let found = SCRIPTS.iter().find(|(known, _)| *known == name);
    found.map(|(_, text)| *text)
}

impl Playbook {
    /// Returns the names of the scripts that it runs.
    pub fn scripts(&self) -> BTreeSet<&str> {
        let mut names = BTreeSet::new();
        for step in self.steps.iter().chain(&self.rollback) {
            if let Action::Script(step) = &step.action {
                names.insert(step.script.as_str());
            }
        }
        names
    }
}
