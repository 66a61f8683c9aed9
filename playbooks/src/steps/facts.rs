//! `facts`: reads the facts that the run uses.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<FactsStep>(Probing::Forbidden);

fields! {
    /// Reads the facts again, for the checks and steps that follow.
    pub struct FactsStep {}
}

impl StepType for FactsStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Facts)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}
