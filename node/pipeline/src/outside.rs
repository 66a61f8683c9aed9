//! Passes what the team's outside monitoring reports to the monitor of the service that was probed.

mod scrapes;

use crate::Context;
use crate::map::Probed;
use hale_model::map::HostMap;
use hale_model::sync::lock;
use hale_model::{Batch, Event, IncidentId, ServiceName, Timestamp};
use hale_monitor::{Failure, FailureKind, Input, Observation, Source, Standing};
use std::cell::{LazyCell, RefCell};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The alerts that fire, and the probes that are scraped.
#[derive(Debug, Default)]
pub(crate) struct Outside {
    alerts: Mutex<Alerts>,
    probes: Mutex<scrapes::Probes>,
}

/// Both maps are by the alert's ID.
#[derive(Debug, Default)]
struct Alerts {
    /// What is behind each alert's address. An alert keeps that, and thus its incident, while it fires.
    places: BTreeMap<String, Place>,
    /// The services whose monitors have an alert.
    outages: BTreeMap<String, ServiceName>,
}

/// The service to which a failed probe is attributed.
#[derive(Debug, Clone)]
struct Place {
    service: ServiceName,
    /// The proxy through which the probe reaches it.
    proxy: Option<ServiceName>,
}

impl Context {
    /// Gives the alerts and the scraped probes of a collection cycle their services.
    pub(crate) fn take_outside_reports(&self, batch: &mut Batch) {
        self.take_alerts(batch);
        self.take_scrapes(batch);
    }

    /// Notes that an incident's service may have been repaired, so that earlier reports are in doubt.
    pub(crate) fn note_treatment(&self, id: &IncidentId, at: Timestamp) {
        let own = |incident: &hale_model::Incident| {
            incident.service.clone().filter(|_| incident.id == *id)
        };
        for service in self.paging.select(own) {
            self.known_good
                .monitoring
                .take(service.as_str(), Input::Treated(at));
        }
    }

    fn take_alerts(&self, batch: &mut Batch) {
        let mut alerts = lock(&self.outside.alerts);
        let (map, places) = (
            LazyCell::new(|| self.map.local()),
            RefCell::new(BTreeMap::new()),
        );
        let locate = |event: &Event, address: &str| {
            let id = id_of(event)?;
            let place = alerts.places.get(id).cloned().or_else(|| {
                let probed = Probed::parse(address)?;
                let is_named =
                    event.labels().contains_key("hale_host") || self.is_own_name(&probed);
                let started_at =
                    Timestamp::from_millis(event.fields.get("started_at_ms")?.as_i64()?);
                let since = started_at
                    .min(event.at)
                    .minus(hale_model::signal::OutageAlert::ONSET_LAG);
                self.place(&map, (&probed, is_named), since)
            })?;
            places.borrow_mut().insert(id.to_owned(), place.clone());
            Some(place.service)
        };
        crate::relay::alerts::interpret(&self.deps.config.current(), &locate, batch);
        alerts.places = places.into_inner();

        let mut ended = std::mem::take(&mut alerts.outages);
        for event in &batch.events {
            let (Some(alert), Some(id), Some(service)) =
                (event.outage_alert(), id_of(event), &event.service)
            else {
                continue;
            };
            let failure = Failure::new(
                FailureKind::Other,
                format!("the alert {} is firing", event.template),
            );
            let observation = Observation {
                began_at: Some(alert.failed_since(batch.at)),
                ..Observation::new(Source::Alert, id, Some(failure))
            };
            let proxy = alerts.places.get(id).and_then(|place| place.proxy.as_ref());
            self.report_failure(batch.at, (service, proxy), observation);

            ended.retain(|other, owner| other != id || owner != service);
            alerts.outages.insert(id.to_owned(), service.clone());
        }
        for (id, service) in ended {
            let withdrawn = Input::Observed(Observation::unknown(Source::Alert, id));
            self.known_good.monitoring.take(service.as_str(), withdrawn);
        }
    }

    /// Returns whether an address has one of this host's names. The ledger routes an alert for loopback
    /// only in a cluster of one.
    fn is_own_name(&self, probed: &Probed) -> bool {
        self.map.member(probed.host()).as_ref() == Some(&self.deps.host)
    }

    /// Returns the service of this host that has failed a probe at some time after `since`.
    fn place(
        &self,
        map: &HostMap,
        (probed, is_named): (&Probed, bool),
        since: Timestamp,
    ) -> Option<Place> {
        let behind = probed.behind(map, is_named)?;
        let (front, report) = (
            behind.front.service.clone(),
            self.report(&behind.front.service),
        );

        // While a proxy is down, its backend cannot be reached.
        let was_down = report.is_down() || report.relieved_at >= Some(since);
        let backend = behind
            .backend
            .filter(|own| own.host == map.host && !was_down);
        Some(match backend {
            Some(backend) => Place {
                service: backend.service,
                proxy: Some(front),
            },
            None => Place {
                service: front,
                proxy: None,
            },
        })
    }

    /// Tells a service's monitor of a failed probe, and of what else on its way may have failed it.
    fn report_failure(
        &self,
        now: Timestamp,
        (service, proxy): (&ServiceName, Option<&ServiceName>),
        observation: Observation,
    ) -> Standing {
        let needs = self.map.dependencies(service);
        let needs = needs.iter().filter_map(|need| need.target.service());
        let needs = needs
            .filter(|need| need.host == self.deps.host)
            .map(|need| &need.service);
        let returned_at = needs
            .chain(proxy)
            .filter_map(|other| self.report(other).relieved_at);
        let is_cut_off = proxy.is_some_and(|proxy| self.report(proxy).is_down());
        let relieved_at = returned_at.chain(is_cut_off.then_some(now)).max();

        let monitoring = &self.known_good.monitoring;
        if let Some(at) = relieved_at.filter(|at| Some(*at) > self.report(service).relieved_at) {
            monitoring.take(service.as_str(), Input::Treated(at));
        }
        monitoring.take(service.as_str(), Input::Observed(observation))
    }
}

fn id_of(alert: &Event) -> Option<&str> {
    alert.fields.get("id")?.as_str()
}
