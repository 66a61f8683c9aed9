//! `journal`: reads the systemd journal.

use super::prelude::*;

pub(super) const DEFINITION: Definition =
    Definition::of::<JournalStep>(Probing::NeedsExpect).with(check);

fields! {
    /// Reads the systemd journal. Result: `{lines, count, is_complete}`.
    pub struct JournalStep {
        /// The unit. Default: the target's.
        unit: Option<Template> = may(Want::Template),
        /// Whether to read the kernel's messages instead of a unit's. Default false.
        kernel: bool = may(Want::Bool),
        /// The maximum age of a line. Default 5m.
        since: Duration = may(Want::Duration(YEAR_SECONDS)) or Duration::from_secs(300),
        /// The lowest priority. Default: all.
        priority: Option<String> = may(Want::OneOf(&[
            "emerg", "alert", "crit", "err", "warning", "notice", "info", "debug",
        ])),
        /// A regular expression that selects lines.
        pattern: Option<String> = may(Want::Regex),
        /// The number of latest matches in `lines`. Default 100.
        limit: u32 = may(Want::Whole(0, 1000)) or 100,
    }
}

impl StepType for JournalStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::LogText).input(Use::Unit, &self.unit)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }

    fn programs(&self, _: &Env) -> Vec<String> {
        vec!["journalctl".to_owned()]
    }
}

fn check(_: &str, node: &Node, _: &Node, findings: &mut Findings) {
    if let (Some(unit), Some(_)) = (node.get("unit"), node.get("kernel")) {
        let message = "`unit` and `kernel` exclude each other";
        findings.error(unit.at, message, "remove one of them");
    }
}
