//! `restore`: returns files, links and directories to their last known good state.

use super::prelude::*;

pub(super) const DEFINITION: Definition =
    Definition::of::<RestoreStep>(Probing::Forbidden).with(check);

fields! {
    /// Undoes changes to the target service from its snapshots, and rolls itself back. Result:
    /// `{changed, count, rejected, safety, can_reapply, done}`.
    pub struct RestoreStep {
        /// What to do: the value of `facts.restore.actions`, or of `facts.rejected.actions`.
        actions: Template = must(Want::Template),
        /// The value of `facts.restore.version`. The step fails if a file has changed since.
        version: Template = must(Want::Template),
    }
}

impl StepType for RestoreStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).input(Use::Target, [&self.actions, &self.version])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Snapshot(self)
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![Effect::Reconfigure]
    }

    fn restores(&self) -> Option<String> {
        Some("the rejected version".into())
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}

/// A rollback needs no approval, so it must not hold a restore.
fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    if section != "steps" {
        findings.error(
            node.at,
            "a restore is valid only in `steps`",
            "move it there",
        );
    }
}
