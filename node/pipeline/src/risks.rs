//! Watches the risks of this host, and sends their notices. Only [`super::upkeep`] turns one into an incident.

use super::cache::Cache;
use super::{Context, History, KnownGood};
use hale_facts::facts::risks;
use hale_host::ReadError;
use hale_model::risk::{Kind, POLL_INTERVAL, Risk, WatchedRisk};
use hale_model::{ServiceName, Timestamp};
use hale_support::{next_tick, now};
use std::sync::Arc;
use std::time::Duration;

/// The longest time between two examinations.
const MAX_INTERVAL: Duration = Duration::from_secs(1800);
/// How long a risk must last before its notice. An edit or a renewal takes several steps.
const NOTICE_DELAY: Duration = Duration::from_secs(60);
/// The watch reads a disk again only if its last sample was at least this high.
const MIN_SAMPLED_PERCENT: f64 = 85.0;

impl KnownGood {
    /// Returns the risks of the disks whose last sample reached a percentage.
    ///
    /// # Errors
    /// If one of them cannot be read.
    pub async fn disk_risks(
        cache: &Cache,
        history: &History,
        min_percent: f64,
    ) -> Result<Vec<Risk>, ReadError> {
        let (known, mut found) = (history.risks().remove("").unwrap_or_default(), vec![]);
        for mount in cache.mounts(min_percent) {
            let is_reported = known.iter().any(|watched| watched.risk.subject == mount);
            found.extend(Box::pin(risks::of_disk(&mount, is_reported)).await?);
        }
        Ok(found)
    }
}

fn is_due(watched: &WatchedRisk, now: Timestamp) -> bool {
    !watched.is_announced
        && (watched.is_new || watched.risk.is_imminent)
        && now.since(watched.since).as_secs_f64().round() >= NOTICE_DELAY.as_secs_f64()
}

/// Returns the risks to watch, and the announced ones that have ended. `known` is `None` at the first look.
fn update(
    known: Option<Vec<WatchedRisk>>,
    found: Vec<Risk>,
    now: Timestamp,
) -> [Vec<WatchedRisk>; 2] {
    let (was_examined, mut known) = (known.is_some(), known.unwrap_or_default());
    let current = Vec::from_iter(found.into_iter().map(|risk| {
        match known.iter().position(|old| old.risk.id() == risk.id()) {
            Some(at) => WatchedRisk {
                risk,
                ..known.remove(at)
            },
            None => WatchedRisk {
                // The service has started without these, so they have appeared since.
                is_new: was_examined
                    || matches!(
                        risk.kind,
                        Kind::Config | Kind::Missing | Kind::Access | Kind::Key
                    ),
                risk,
                since: now,
                is_announced: false,
            },
        }
    }));
    known.retain(|ended| ended.is_announced);
    [current, known]
}

impl Context {
    pub(super) async fn watch_risks(self: Arc<Self>, service: ServiceName) {
        let (store, mut last, mut examined_at) = (&self.known_good.store, None, now());
        let mut certificates = super::upkeep::Certificates::default();
        loop {
            next_tick(POLL_INTERVAL).await;
            let Ok(Some(known)) = store.latest(&service) else {
                continue;
            };
            // A failing service has an incident, which says more.
            if self.report(&service).is_amiss() || self.is_in_maintenance(Some(&service)) {
                continue;
            }
            let changes = Vec::from_iter(
                store
                    .changes(&service, now())
                    .changes
                    .into_iter()
                    .map(|c| (c.at, c.summary)),
            );
            let silenced = self.deps.config.current().notify.silence_risks.clone();
            let watched = self
                .deps
                .history
                .risks()
                .remove(service.as_str())
                .unwrap_or_default();
            let due = watched.iter().filter(|risk| is_due(risk, now())).count();
            let state = Some((risks::fingerprint(known).await, changes, silenced, due));
            // Not every correction shows in that state.
            let interval = if watched.iter().any(|risk| risk.is_announced) {
                NOTICE_DELAY
            } else {
                MAX_INTERVAL
            };
            if state != last || now().since(examined_at) >= interval {
                certificates.changed_at = Some(now());
                match Box::pin(self.examine_risks(&service)).await {
                    Ok(()) => (last, examined_at) = (state, now()),
                    Err(error) => {
                        tracing::debug!(%service, %error, "failed to look for risks");
                        next_tick(NOTICE_DELAY).await;
                    }
                }
            }
            Box::pin(self.watch_certificates(&service, &mut certificates)).await;
        }
    }

    async fn examine_risks(&self, service: &ServiceName) -> Result<(), ReadError> {
        let facts = self.known_good.facts(service);
        // A stop hides some risks, which would seem new after the next start.
        if facts.service().await?.is_some_and(|own| own.is_running) {
            self.report_risks(service.as_str(), risks::of_service(&facts).await?)
                .await;
        }
        Ok(())
    }

    /// Watches the disks, and ends the risks of services that are no longer watched.
    pub(super) async fn watch_disks(self: Arc<Self>) {
        let (cache, history) = (&self.deps.cache, &self.deps.history);
        loop {
            next_tick(POLL_INTERVAL).await;
            if cache.last_cycle_at().is_none() || self.is_in_maintenance(None) {
                continue;
            }
            if let Ok(found) = KnownGood::disk_risks(cache, history, MIN_SAMPLED_PERCENT).await {
                Box::pin(self.report_risks("", found)).await;
            }
            let config = self.deps.config.current();
            for name in history.risks().into_keys() {
                if name
                    .parse::<ServiceName>()
                    .is_ok_and(|service| !config.executor.services.contains_key(&service))
                {
                    Box::pin(self.report_risks(&name, vec![])).await;
                    history.set_risks(&name, None);
                }
            }
        }
    }

    async fn report_risks(&self, service: &str, mut found: Vec<Risk>) {
        let config = self.deps.config.current();
        found.retain(|risk| !risk.is_among(&config.notify.silence_risks));
        let [mut current, ended] = update(self.deps.history.risks().remove(service), found, now());
        for watched in ended {
            self.notifier.risk(&watched.risk, true).await;
        }
        for watched in &mut current {
            if is_due(watched, now()) && !self.has_incident_for(&watched.risk) {
                self.notifier.risk(&watched.risk, false).await;
                watched.is_announced = true;
            }
        }
        self.deps.history.set_risks(service, Some(current));
    }

    /// Returns whether a disk has filled up in a way that pages.
    fn has_incident_for(&self, risk: &Risk) -> bool {
        let pages = |s: &hale_model::Symptom| {
            s.is_measured_harm() && s.key.strip_prefix("disk:") == Some(&risk.subject)
        };
        !self
            .paging
            .select(|incident| incident.symptoms.iter().any(pages).then_some(()))
            .is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_secs(seconds)
    }

    fn disk(is_imminent: bool) -> Vec<Risk> {
        vec![Risk {
            is_imminent,
            ..Risk::new(Kind::Disk, "/srv", "", "")
        }]
    }

    #[test]
    fn a_risk_that_was_always_there_gets_a_notice_only_once_it_is_imminent() {
        let [first, _] = update(None, disk(false), at(0));
        assert!(!is_due(&first[0], at(900)));
        let [later, _] = update(Some(first), disk(true), at(900));
        assert!(is_due(&later[0], at(900)));
    }

    #[test]
    fn a_new_risk_gets_one_notice_after_a_minute_and_only_then_an_ending() {
        let [mut new, _] = update(Some(vec![]), disk(false), at(0));
        assert_eq!([59, 60].map(|s| is_due(&new[0], at(s))), [false, true]);
        assert_eq!(update(Some(new.clone()), vec![], at(30))[1], []);
        new[0].is_announced = true;
        assert!(!is_due(
            &update(Some(new.clone()), disk(true), at(90))[0][0],
            at(900)
        ));
        assert_eq!(update(Some(new.clone()), vec![], at(90))[1], new);
    }
}
