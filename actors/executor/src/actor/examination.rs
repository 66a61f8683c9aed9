//! Reads the verdict on a service after a run, and the cause if the service still fails.

use super::shared::{Shared, wall};
use crate::run::{Failure, ServiceState};
use hale_facts::facts::Facts;
use hale_model::cause::Kind;
use hale_model::diagnosis::Verdict;
use hale_model::{Incident, ServiceName, redact};
use hale_monitor::Source;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Allows for a check that runs into its timeout, and leaves time for the rest of an examination.
const SENSOR_TIMEOUT: Duration = Duration::from_secs(22);
const SENSOR_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Shared {
    /// Returns the state of an incident's service, even if the playbook has another target.
    pub(super) async fn examine_service(&self, incident: &Incident) -> ServiceState {
        if let Some(service) = &incident.service
            && let Some(name) = self.await_sensors(service).await
        {
            return ServiceState::Unknown(format!("{name} has not passed yet"));
        }
        let env = self.env(incident, &BTreeMap::new()).await;
        let facts = crate::facts::about(&env, &self.tools.resources);

        // The pager waits for clients, so none has to be served yet.
        match Box::pin(hale_facts::verdict::of(&facts, wall())).await {
            Verdict::Serves | Verdict::Works => ServiceState::Works,
            Verdict::Doubtful(why) if !shows_failure(&facts).await => {
                // A server that does not listen yet passes a verification that has nothing to probe.
                let report = facts.report();
                let mut findings = report.findings.iter();
                let has_failed_clients =
                    findings.any(|one| matches!(one.source, Source::Failures | Source::ErrorRate));
                match has_failed_clients && report.served_at <= report.relieved_at {
                    true => ServiceState::Unserved(why),
                    false => ServiceState::Unknown(why),
                }
            }
            Verdict::Doubtful(why) | Verdict::Fails(why) | Verdict::Removed(why) => {
                ServiceState::Fails(Box::pin(failure(&facts, &why)).await)
            }
        }
    }

    /// Waits for the next result of a service's failing check programs, heartbeats, sensors and scraped probes,
    /// because one from before this moment says nothing about the run. Returns the name of one that has none.
    async fn await_sensors(&self, service: &ServiceName) -> Option<String> {
        let (began, deadline) = (wall(), Instant::now() + SENSOR_TIMEOUT);
        let monitoring = &self.tools.resources.monitoring;
        monitoring.request_recheck();
        loop {
            let findings = monitoring.report(service.as_str()).findings.into_iter();
            let sensors = findings.filter(|one| {
                matches!(
                    one.source,
                    Source::Sensor | Source::Awaited | Source::Scrape
                )
            });
            let newest = sensors
                .max_by_key(|one| one.latest)
                .filter(|one| one.latest < began || one.source == Source::Awaited)?;
            if Instant::now() >= deadline {
                return Some(newest.subject);
            }
            sleep(SENSOR_POLL_INTERVAL).await;
        }
    }
}

/// Returns whether a service fails whose manager is still trying to start it.
async fn shows_failure(facts: &Facts) -> bool {
    matches!(facts.health().await, Ok(Some(health)) if !health.is_up)
        || matches!(facts.unit().await, Ok(Some(unit)) if unit.is_changing && unit.is_crash_looping)
}

async fn failure(facts: &Facts, why: &str) -> Failure {
    let cause = facts.cause().await.ok().flatten();
    let is_down = matches!(facts.unit().await, Ok(Some(unit)) if unit.is_down());
    let explained = cause.filter(|cause| cause.is_confirmed && cause.kind != Kind::None);
    let text = explained.map_or(why, |cause| &cause.summary);
    Failure {
        text: redact::output(text).into_owned(),
        kind: cause.map(|cause| cause.kind),
        is_confirmed: cause.is_some_and(|cause| cause.is_confirmed),
        cleared: cause.and_then(|cause| cause.cleared),
        is_down,
    }
}
