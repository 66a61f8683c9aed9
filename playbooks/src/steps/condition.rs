//! `condition`: evaluates an expression.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<ConditionStep>(Probing::Allowed);

fields! {
    /// Evaluates a CEL condition.
    pub struct ConditionStep {
        /// The condition that must be true.
        condition: Expr = must(Want::Condition(&[])),
    }
}

impl StepType for ConditionStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Computed)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Condition(self.condition.as_str())
    }
}
