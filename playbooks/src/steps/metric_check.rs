//! `metric_check`: tests the latest value of a series.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<MetricStep>(Probing::Allowed);

fields! {
    /// Checks the latest value of a series. Result: `{value, sigma, baseline}`.
    pub struct MetricStep {
        /// A metric path with labels, or a glob.
        series: Template = must(Want::Template),
        /// A condition on `value`, `sigma` and `baseline`.
        condition: Expr = must(Want::Condition(&["value", "sigma", "baseline"])),
        /// The maximum age of the value. Default 2m.
        max_age: Duration = may(Want::Duration(MAX_STEP_SECONDS)) or Duration::from_secs(120),
    }
}

impl StepType for MetricStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Series(&self.series)).input(Use::Target, [&self.series])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Nothing
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        vec![]
    }
}
