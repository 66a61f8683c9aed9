//! `concurrency_check`: checks that no other work is in progress.

use super::prelude::*;
use crate::language::ScopeKind;

pub(super) const DEFINITION: Definition = Definition::of::<ConcurrencyStep>(Probing::Forbidden);

fields! {
    /// Checks that no other run is active in the scope and, for a host, that no package manager is
    /// running.
    pub struct ConcurrencyStep {
        /// The scope to check. Default `host`.
        scope: ScopeKind = may(Want::Scope) or ScopeKind::Host,
        /// The number of other runs allowed. Default 0.
        max: u32 = may(Want::Whole(0, 1000)) or 0,
    }
}

impl StepType for ConcurrencyStep {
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
