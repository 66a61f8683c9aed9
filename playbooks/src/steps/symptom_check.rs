//! `symptom_check`: verifies that a symptom of the run's incident has ended.

use super::prelude::*;

pub(super) const DEFINITION: Definition =
    Definition::of::<SymptomStep>(Probing::Forbidden).with(check);

fields! {
    /// Checks that a symptom of the incident has ended, such as an alert or a log line.
    pub struct SymptomStep {
        /// The symptom's key, such as `alert:QueueStuck`. `*` stands for any characters.
        symptom: Option<String> = may(Want::Text(300)),
        /// A regular expression for a message that must have stopped.
        pattern: Option<String> = may(Want::Regex),
        /// How long no message may have matched `pattern`. Default 30s.
        quiet: Duration = may(Want::Duration(MAX_STEP_SECONDS)) or Duration::from_secs(30),
    }
}

impl StepType for SymptomStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::LogText)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    if section != "verification" {
        let message = format!("a `symptom_check` cannot run in `{section}`");
        findings.error(node.at, message, "move it to `verification`");
    }
    if node.get("symptom").is_some() == node.get("pattern").is_some() {
        let message = "a `symptom_check` needs either `symptom` or `pattern`";
        findings.error(node.at, message, "set exactly one of them");
    }
}
