//! Recognizes a team's check that may flap. Its failure counts at once, but has to last before it is a
//! reason for another restart.

use crate::evidence::Evidence;
use crate::failure::FailureKind;
use crate::table::{PERSISTENCE, Source, UNCONFIRMED_NORM_DELAY};
use hale_model::Timestamp;

/// A frequent check has shown enough after this many of its intervals.
const MAX_INTERVALS: u32 = 15;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Flaps {
    /// When one of the team's checks last passed after a failure that had counted.
    recovered_at: Option<Timestamp>,
    /// When the latest failure will have lasted, if it is a relapse.
    lasts_at: Option<Timestamp>,
}

impl Flaps {
    /// Notes the end of a failure that had counted.
    pub(crate) fn note_recovery(&mut self, source: Source, at: Timestamp) {
        if source.is_teams() {
            self.recovered_at = Some(at);
        }
    }

    /// Notes the first failure of a check that had passed at an earlier time.
    pub(crate) fn note_failure(&mut self, source: Source, passed_at: Timestamp, at: Timestamp) {
        if source.is_teams() {
            let is_relapse =
                (self.recovered_at).is_some_and(|t| at.since(t) < UNCONFIRMED_NORM_DELAY);
            let length = PERSISTENCE.min(at.since(passed_at) * MAX_INTERVALS);
            self.lasts_at = is_relapse.then(|| at.plus(length));
        }
    }

    /// Returns when the failure will have lasted. A service that answers no one has no such time. A
    /// program's timeout does not show that, because the program may wait for anything.
    pub(crate) fn until(&self, evidence: &Evidence) -> Option<Timestamp> {
        use FailureKind::{NoSocket, Refused, Timeout};
        let is_silent = evidence.iter().any(|((source, _), series)| match source {
            Source::Runtime => true,
            Source::Url | Source::Check => {
                matches!(series.failure.kind, NoSocket | Refused | Timeout)
            }
            _ => false,
        });
        self.lasts_at.filter(|_| !is_silent)
    }
}
