//! The evidence of one outage over time. No I/O.

use super::suspects::Suspects;
use hale_model::Timestamp;
use hale_model::cause::Kind;
use hale_model::learned::Evidence;

const MAX_READINGS: usize = 32;
const MAX_STAGES: usize = 6;

/// What the measurements of an outage have shown.
#[derive(Debug, Clone, Default)]
pub(super) struct Stages {
    /// The distinct readings, oldest first.
    readings: Vec<Reading>,
    pub(super) suspects: Suspects,
}

#[derive(Debug, Clone)]
struct Reading {
    at: Timestamp,
    evidence: Evidence,
    /// Whether Hale decided on it. The next outage will look like this at its own decision.
    is_decisive: bool,
}

impl Stages {
    /// Adds a reading, unless it shows a stop, a start or maintenance, which say nothing about the fault.
    pub(super) fn add(
        &mut self,
        at: Timestamp,
        cause: Option<Kind>,
        evidence: Evidence,
        is_decisive: bool,
    ) {
        if matches!(
            cause,
            Some(Kind::Stopped | Kind::Starting | Kind::Maintenance)
        ) {
            return;
        }
        if let Some(known) = self
            .readings
            .iter_mut()
            .find(|known| known.evidence == evidence)
        {
            known.is_decisive |= is_decisive;
        } else if self.readings.len() < MAX_READINGS {
            self.readings.push(Reading {
                at,
                evidence,
                is_decisive,
            });
        }
    }

    /// Returns the evidence of the decisions before someone acted, and that of the last reading.
    pub(super) fn before(&self, acted_at: Timestamp) -> Vec<Evidence> {
        let mut earlier = Vec::from_iter(self.readings.iter().filter(|known| known.at < acted_at));
        let last = earlier.pop();
        earlier.retain(|known| known.is_decisive);
        earlier.truncate(MAX_STAGES - 1);
        let stages = earlier.into_iter().chain(last);
        stages.map(|known| known.evidence.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_persons_act_has_caused_is_no_evidence_of_the_outage() {
        let mut stages = Stages::default();
        for (second, kind, cause, is_decisive) in [
            (1, Kind::Unknown, "first signs", false),
            (2, Kind::Hung, "decided", true),
            (3, Kind::Stopped, "stopped by Hale", true),
            (4, Kind::Erroring, "last", false),
            (9, Kind::Crashed, "during the fix", true),
        ] {
            let evidence = Evidence {
                cause: cause.into(),
                ..Evidence::default()
            };
            stages.add(
                Timestamp::from_secs(second),
                Some(kind),
                evidence,
                is_decisive,
            );
        }

        let found = stages.before(Timestamp::from_secs(8));
        assert_eq!(
            Vec::from_iter(found.iter().map(|e| &*e.cause)),
            ["decided", "last"]
        );
    }
}
