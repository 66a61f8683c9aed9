//! `wait`: pauses the run.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<WaitStep>(Probing::Forbidden);

fields! {
    /// Waits for a fixed time.
    pub struct WaitStep {
        /// The time to wait.
        duration: Duration = must(Want::Duration(MAX_STEP_SECONDS)),
    }
}

impl StepType for WaitStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Computed)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}
