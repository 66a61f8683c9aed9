//! `undo`: the rollback of a step that rolls itself back.

use super::prelude::*;

/// Restores the state that another step has recorded.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct UndoStep {
    /// A description of that state, for plans.
    pub restores: Template,
}

impl StepType for UndoStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).input(Use::Value, [&self.restores])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Unknown
    }

    /// The guards have examined the step that this one undoes.
    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}
