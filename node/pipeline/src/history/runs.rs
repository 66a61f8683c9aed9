//! Remembers the recent runs, so that the end of an outage is not ascribed to a person. No I/O.

use hale_model::circumstances::LEAD_PERIOD;
use hale_model::history::MIN_OUTAGE;
use hale_model::{IncidentId, PlaybookName, Timestamp};
use std::collections::VecDeque;
use std::time::Duration;

/// How long after a successful run its incident's symptoms may take to end.
const RECOVERY_PERIOD: Duration = Duration::from_secs(120);
/// Limit on remembering a run whose end was not reported.
const MAX_RUN_TIME: Duration = Duration::from_secs(2 * 3600);
/// Limit on the remembered runs.
const MAX_RUNS: usize = 64;

/// The runs that have changed the host, oldest first.
#[derive(Default)]
pub(super) struct Runs(VecDeque<Run>);

pub(super) struct Run {
    pub(super) incident: IncidentId,
    pub(super) began_at: Timestamp,
    /// It is known once the run has ended.
    pub(super) playbook: Option<PlaybookName>,
    /// Its end, and whether it helped.
    end: Option<(Timestamp, bool)>,
}

impl Run {
    /// Returns whether it was changing the host at a time.
    pub(super) fn covers(&self, at: Timestamp) -> bool {
        let until = self.end.map_or(self.explains_until(), |(end, _)| end);
        (self.began_at..=until).contains(&at)
    }

    /// Returns until when it explains a recovery of its own incident.
    fn explains_until(&self) -> Timestamp {
        match self.end {
            None => self.began_at.plus(MAX_RUN_TIME),
            Some((at, true)) => at.plus(RECOVERY_PERIOD),
            // A rollback may restart the service too.
            Some((at, false)) => at.plus(MIN_OUTAGE),
        }
    }
}

impl Runs {
    pub(super) fn begin(&mut self, id: &IncidentId, now: Timestamp) {
        self.end(id, false, now);
        if self.0.len() >= MAX_RUNS {
            self.0.pop_front();
        }
        self.0.push_back(Run {
            incident: id.clone(),
            began_at: now,
            playbook: None,
            end: None,
        });
    }

    pub(super) fn end(&mut self, id: &IncidentId, is_success: bool, now: Timestamp) {
        if let Some(run) = self.0.iter_mut().rfind(|run| run.incident == *id) {
            run.end.get_or_insert((now, is_success));
        }
    }

    fn latest_of(&self, id: &IncidentId) -> Option<&Run> {
        self.0.iter().rfind(|run| run.incident == *id)
    }

    /// Returns the incident whose run explains why this one has recovered now.
    pub(super) fn behind(&self, id: &IncidentId, now: Timestamp) -> Option<&IncidentId> {
        let explains = |run: &&Run| run.explains_until() > now;
        let is_recent = |run: &&Run| run.end.is_none() || now.since(run.began_at) < MIN_OUTAGE;
        let own = self.latest_of(id).filter(explains);
        let run = own.or(self.0.back().filter(is_recent).filter(explains));
        run.map(|run| &run.incident)
    }

    pub(super) fn has_failed(&self, id: &IncidentId) -> bool {
        self.latest_of(id)
            .is_some_and(|run| matches!(run.end, Some((_, false))))
    }

    pub(super) fn has_acted_for(&self, id: &IncidentId) -> bool {
        self.latest_of(id).is_some()
    }

    pub(super) fn was_acting(&self, at: Timestamp) -> bool {
        self.0.iter().any(|run| run.covers(at))
    }

    /// Notes the playbook of an incident's run, which is about to end.
    pub(super) fn name(&mut self, id: &IncidentId, playbook: &PlaybookName) {
        let is_running = |run: &&mut Run| run.incident == *id && run.end.is_none();
        if let Some(run) = self.0.iter_mut().rfind(is_running) {
            run.playbook = Some(playbook.clone());
        }
    }

    /// Returns the last run that began shortly before a time.
    pub(super) fn before(&self, at: Timestamp) -> Option<&Run> {
        let last = self.0.iter().rfind(|run| run.began_at < at);
        last.filter(|run| run.covers(at) || at.since(run.began_at) < LEAD_PERIOD)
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
