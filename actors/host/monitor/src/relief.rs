//! Remembers what may have ended a failure. Outside monitoring lags, and Hale cannot ask it again, so
//! what it has seen before such an event only casts doubt.

use crate::evidence::{Evidence, Series};
use crate::table::COINCIDENCE;
use hale_model::Timestamp;
use std::ops::RangeInclusive;

#[derive(Debug, Clone, Default)]
pub(crate) struct Relief {
    /// The latest start, repair or recovery.
    pub(crate) at: Option<Timestamp>,
    treated_at: Option<Timestamp>,
    /// The latest fault that the runtime or a check has seen begin and end.
    fault: Option<RangeInclusive<Timestamp>>,
}

impl Relief {
    /// Notes a start of the service.
    pub(crate) fn note(&mut self, at: Timestamp, evidence: &mut Evidence) {
        self.at = self.at.max(Some(at));
        evidence.reset(|source, series| source.is_outside() && series.latest <= at);
    }

    /// Notes the start of a repair.
    pub(crate) fn note_treatment(&mut self, at: Timestamp, evidence: &mut Evidence) {
        self.treated_at = self.treated_at.max(Some(at));
        self.note(at, evidence);
    }

    /// Notes that the runtime or a check has seen a fault end.
    pub(crate) fn note_recovery(
        &mut self,
        since: Timestamp,
        at: Timestamp,
        evidence: &mut Evidence,
    ) {
        // A restart makes the checks fail for a moment, also if they cannot see what it was for.
        let is_of_repair =
            (self.treated_at).is_some_and(|t| t <= since && since.since(t) < 2 * COINCIDENCE);
        if !is_of_repair {
            self.fault = Some(since..=at);
        }
        self.note(at, evidence);
    }

    /// Returns whether an alert shows only a fault whose end Hale has measured itself.
    pub(crate) fn explains(&self, alert: &Series) -> bool {
        self.fault.as_ref().is_some_and(|fault| {
            fault.start().since(alert.since) <= COINCIDENCE && alert.latest <= *fault.end()
        })
    }
}
