//! `tag_check`: compares a tag of the host with a value.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<TagStep>(Probing::Forbidden);

fields! {
    /// Checks a tag of the host.
    pub struct TagStep {
        /// The tag's name.
        tag: String = must(NAME),
        /// The expected value. A missing tag counts as `false`.
        expect_value: serde_json::Value = must(Want::Scalar),
    }
}

impl StepType for TagStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}
