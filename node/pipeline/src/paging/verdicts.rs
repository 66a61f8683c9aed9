//! Examines the services whose symptoms have ended, before a message says that they work.

use crate::{Context, timeline};
use hale_decision::paging::Event;
use hale_model::diagnosis::Verdict;
use hale_model::sync::lock;
use hale_model::{Incident, ServiceName, Timestamp};
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

/// How long a service must work without clients before it has recovered.
const MAX_RECOVERY_PERIOD: Duration = Duration::from_secs(30);
/// A node that reads its sensors more often waits for only this many collection cycles.
const RECOVERY_CYCLES: u32 = 2;

impl Context {
    pub(crate) fn recovery_period(&self) -> Duration {
        let interval = self.deps.config.current().telemetry.interval.0;
        interval
            .saturating_mul(RECOVERY_CYCLES)
            .min(MAX_RECOVERY_PERIOD)
    }

    /// Remembers whether an incident's service is watched. One that only an outside alert or a
    /// trace names never is, and so cannot have been removed.
    pub(crate) fn note_watched(&self, incident: &Incident) {
        let tracked = self.paging.select(|incident| incident.service.clone());
        let mut watched = lock(&self.paging.watched);
        watched.retain(|service| tracked.contains(service));
        watched.extend(incident.service.clone().filter(|s| self.is_watched(s)));
    }

    /// Starts the examinations that are due without waiting for them, and corrects the timelines
    /// that earlier ones have disproved.
    pub(super) fn examine_recoveries(self: &Arc<Self>) {
        let disproved = lock(&self.paging.pager).take_disproved(now());
        for (mut incident, why) in disproved {
            incident.updated_at = now();
            self.deps
                .history
                .change(&incident.id, |known| known.harm.is_disproved = true);
            self.publish(timeline::closed(&incident, &why));
        }

        let due = lock(&self.paging.pager).take_examinations(now());
        for examination in due {
            let this = Arc::clone(self);
            tokio::spawn(async move {
                let verdict = this.verdict(&examination.service, examination.since);
                let verdict = match Box::pin(verdict).await {
                    works @ (Verdict::Works | Verdict::Serves) => this
                        .taken_listener(&examination.service)
                        .map_or(works, Verdict::Doubtful),
                    other => other,
                };
                if matches!(verdict, Verdict::Fails(_)) {
                    this.deps
                        .history
                        .change(&examination.incident, |known| known.harm.still_fails(now()));
                } else {
                    this.learning.settled().await;
                }
                this.paging
                    .on(&examination.incident, Event::Examined(verdict));
            });
        }
    }

    /// Returns whether a service works. Only the clients after `since` count as served.
    pub(crate) async fn verdict(&self, service: &ServiceName, since: Timestamp) -> Verdict {
        let was_watched = lock(&self.paging.watched).contains(service);
        if was_watched && !self.is_watched(service) {
            let why = format!("{service} was removed, disabled or is no longer watched");
            return Verdict::Removed(why);
        }

        let facts = self.known_good.facts(service).watching();
        Box::pin(hale_facts::verdict::of(&facts, since)).await
    }

    /// Describes a listener that a service has taken from another, whose clients it then receives. The
    /// loser's incident opens only once that has lasted.
    fn taken_listener(&self, service: &ServiceName) -> Option<String> {
        let monitoring = &self.known_good.monitoring;
        let others = self.deps.config.current().local_services();
        others
            .iter()
            .filter(|one| *one != service)
            .find_map(|other| {
                let mut findings = self.report(other).findings.into_iter();
                let lost =
                    findings.find(|one| monitoring.read(service.as_str(), |m| m.has_taken(one)))?;
                Some(format!(
                    "it listens on {}, which {other} has lost",
                    lost.subject
                ))
            })
    }

    /// Returns what a service's monitor knows. This sends no probe and starts no program.
    pub(crate) fn report(&self, service: &ServiceName) -> hale_monitor::Report {
        self.known_good.monitoring.report(service.as_str())
    }

    pub(crate) fn is_watched(&self, service: &ServiceName) -> bool {
        let config = self.deps.config.current();
        config.executor.services.contains_key(service)
    }
}
