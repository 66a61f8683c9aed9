//! `sysctl`: reads or sets a kernel parameter.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<SysctlStep>(Probing::NeedsExpect);

fields! {
    /// Reads or sets a kernel parameter, and rolls itself back. Result: `{value, previous,
    /// changed}`.
    pub struct SysctlStep {
        /// The parameter, such as `net.core.somaxconn`.
        key: Template = must(Want::Template),
        /// The new value. Without it, the step is read-only.
        value: Option<Template> = may(Want::Template),
    }
}

impl StepType for SysctlStep {
    fn flow(&self) -> Flow<'_> {
        // Some kernel parameters hold a program.
        let used = self.value.as_ref().map_or(Use::Target, |_| Use::Code);
        Flow::new(Output::Measured)
            .input(used, [&self.key])
            .payload(used, &self.value)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Host.only_if(self.value.is_some())
    }

    fn effects(&self, _: &Env) -> Vec<Effect> {
        Vec::from_iter(self.value.is_some().then_some(Effect::Reconfigure))
    }

    fn restores(&self) -> Option<String> {
        let is_change = self.value.is_some();
        is_change.then(|| format!("the previous value of {}", self.key.as_str()))
    }
}
