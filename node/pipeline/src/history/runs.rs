//! Remembers the recent runs, so that the end of an outage is not ascribed to a person. No I/O.

use hale_model::history::MIN_OUTAGE;
use hale_model::{IncidentId, Timestamp};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long after a successful run its incident's symptoms may take to end.
const RECOVERY_PERIOD: Duration = Duration::from_secs(120);
/// Limit on remembering a run whose end was not reported.
const MAX_RUN_TIME: Duration = Duration::from_secs(2 * 3600);

/// The latest run of each incident that has changed the host.
#[derive(Default)]
pub(super) struct Runs(BTreeMap<IncidentId, Run>);

struct Run {
    began_at: Timestamp,
    /// Until when it explains a recovery of its own incident.
    until: Timestamp,
    has_ended: bool,
}

impl Runs {
    pub(super) fn begin(&mut self, id: &IncidentId, now: Timestamp) {
        self.0.retain(|_, run| run.until > now);
        let run = Run {
            began_at: now,
            until: now.plus(MAX_RUN_TIME),
            has_ended: false,
        };
        self.0.insert(id.clone(), run);
    }

    pub(super) fn end(&mut self, id: &IncidentId, is_success: bool, now: Timestamp) {
        if let Some(run) = self.0.get_mut(id).filter(|run| !run.has_ended) {
            // A rollback may restart the service too.
            let period = if is_success {
                RECOVERY_PERIOD
            } else {
                MIN_OUTAGE
            };
            (run.until, run.has_ended) = (now.plus(period), true);
        }
    }

    /// Returns the incident whose run explains why this one has recovered now.
    pub(super) fn behind(&self, id: &IncidentId, now: Timestamp) -> Option<&IncidentId> {
        let own = self.0.get_key_value(id).filter(|(_, run)| run.until > now);
        let latest = self.0.iter().max_by_key(|(_, run)| run.began_at);
        own.or(latest.filter(|(_, run)| !run.has_ended || now.since(run.began_at) < MIN_OUTAGE))
            .filter(|(_, run)| run.until > now)
            .map(|(id, _)| id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_explains_only_the_recoveries_that_soon_follow_it() {
        let [shop, proxy] = ["inc_shop", "inc_proxy"].map(|id| id.parse::<IncidentId>().unwrap());
        let at = Timestamp::from_secs;
        for (is_success, recovered, second, is_explained) in [
            (true, &shop, 100, true),
            (true, &shop, 600, false),
            (false, &shop, 10, true),
            (false, &shop, 100, false),
            (true, &proxy, 10, true),
            (true, &proxy, 100, false),
        ] {
            let mut runs = Runs::default();
            runs.begin(&shop, at(0));
            assert_eq!(runs.behind(recovered, at(60)), Some(&shop));
            runs.end(&shop, is_success, at(5));
            // The report of a later request is no run.
            runs.end(&shop, false, at(6));
            let expected = is_explained.then_some(&shop);
            assert_eq!(
                runs.behind(recovered, at(second)),
                expected,
                "{recovered} at {second}"
            );
        }
    }
}
