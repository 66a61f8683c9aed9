//! Polls the watches, and reports each finding as a failing check.

mod memory;

use super::ClientsConfig;
use crate::config::{QUICK_INTERVAL, RedisConfig};
use crate::sensors::{Found, Hint, Sensor, event};
use hale_model::{EventKind, Harm, Level, Sample, SeriesKey, ServiceName, SourceStatus, Timestamp};
use hale_services::Monitoring;
use hale_services::served::{CHECK_SUFFIX, Closings, RedisServer, Watch};
use memory::Memory;
use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Instant;

pub(super) const NAME: &str = "clients";

#[derive(Debug)]
pub(super) struct Clients {
    services: Vec<ClientsConfig>,
    redis: Vec<RedisConfig>,
    monitoring: Monitoring,
    watches: BTreeMap<ServiceName, Watch>,
    closings: Closings,
    memory: Memory,
    /// The services that have had a finding. Only they need a series that shows its end.
    reported: BTreeSet<ServiceName>,
    due: Instant,
    /// Each service's coverage, until the next inspection or regular cycle.
    statuses: Vec<SourceStatus>,
}

impl Clients {
    /// Creates the sensor, with what an earlier node has stored in `directory`.
    pub(super) async fn start(
        services: Vec<ClientsConfig>,
        redis: Vec<RedisConfig>,
        monitoring: Monitoring,
        directory: Option<&Path>,
    ) -> Self {
        Self {
            services,
            redis,
            monitoring,
            closings: Closings::default(),
            memory: Memory::load(directory).await,
            watches: BTreeMap::new(),
            reported: BTreeSet::new(),
            due: Instant::now(),
            statuses: vec![],
        }
    }

    async fn poll(&mut self) {
        self.due = Instant::now() + QUICK_INTERVAL.mul_f64(0.9);
        let mut prepared = vec![];
        for config in &self.services {
            let mut watch = self
                .watches
                .remove(&config.service)
                .unwrap_or_else(|| self.memory.watch(&self.monitoring, &config.service));
            if watch.target.settings != config.settings {
                watch.target.settings.clone_from(&config.settings);
            }
            watch.upstream = config.upstream.as_ref().map(ToString::to_string);
            let status = Box::pin(watch.prepare()).await;
            if status.is_some() {
                self.statuses.clear();
                // A check program knows better when a worker has stalled.
                watch.brokers = config.sensors.is_empty().then(|| self.brokers());
            }
            prepared.push((config.service.clone(), watch, status));
        }

        let mut closings = std::mem::take(&mut self.closings);
        let polled = tokio::task::spawn_blocking(move || {
            closings.deliver(&mut Vec::from_iter(
                prepared.iter_mut().map(|(_, watch, _)| watch),
            ));
            let poll = |(service, mut watch, status): (_, Watch, _)| {
                watch.poll(status);
                (service, watch)
            };
            (prepared.into_iter().map(poll).collect(), closings)
        });
        (self.watches, self.closings) = polled.await.unwrap_or_default();
        self.memory.save(&self.watches);
    }

    /// Returns the Redis servers whose sensors have a usable login. Those report any other.
    fn brokers(&self) -> Vec<RedisServer> {
        let broker = |config: &RedisConfig| {
            let password = crate::sensors::password(
                config.password_env.as_deref(),
                config.password_file.as_deref(),
            );
            Some(RedisServer {
                server: config.server().ok()?,
                password: password.ok()?,
            })
        };
        self.redis.iter().filter_map(broker).collect()
    }

    fn status(&self, config: &ClientsConfig, watch: &Watch) -> SourceStatus {
        let name = config.service.as_str();
        for log in watch.configured_logs() {
            if let Err(error) = hale_host::path::open(&log) {
                let why = format!("cannot read {}: {error}", log.display());
                return SourceStatus::failing(NAME, name, &why);
            }
        }
        let is_proxied = self
            .watches
            .values()
            .any(|proxy| proxy.upstream.as_deref() == Some(name) && proxy.has_access_log());
        let coverage = watch.coverage(&config.sensors, is_proxied);
        self.monitoring.service(name).publish(coverage.clone());
        SourceStatus::working(NAME, name).with_detail(&coverage.to_string())
    }
}

#[async_trait::async_trait]
impl Sensor for Clients {
    async fn read(&mut self, at: Timestamp) -> Found {
        self.statuses.clear();
        let mut found = self.read_quick(at, Hint::Unknown).await;
        for (service, rates) in self
            .watches
            .iter()
            .filter_map(|(service, watch)| Some((service, watch.rates()?)))
        {
            for (metric, total) in [
                ("requests.total", rates.requests),
                ("requests.failed", rates.failures),
                ("requests.seconds", rates.seconds),
            ] {
                let series = SeriesKey::new(metric).with("service", service.as_str());
                found.samples.push(
                    Sample::counter(series, total)
                        .harm(Harm::Neither)
                        .of(service),
                );
            }
        }

        // Only its proxy's log shows that a service without an access log serves its clients.
        for (service, _) in self.watches.iter().filter(|(_, own)| own.rates().is_none()) {
            let mut proxies = self.watches.values();
            let proxy = proxies.find(|one| one.upstream.as_deref() == Some(service.as_str()));
            let Some(rates) = proxy.and_then(|proxy| proxy.rates()) else {
                continue;
            };
            for (metric, total) in [
                ("proxied.total", rates.requests),
                ("proxied.failed", rates.failures),
            ] {
                let series = SeriesKey::new(metric).with("service", service.as_str());
                let sample = Sample::counter(series, total).harm(Harm::Neither);
                found.samples.push(sample.of(service));
            }
        }
        found
    }

    async fn read_quick(&mut self, at: Timestamp, _hint: Hint) -> Found {
        if Instant::now() >= self.due {
            self.poll().await;
        }
        if self.statuses.is_empty() {
            let status = |c: &ClientsConfig| Some(self.status(c, self.watches.get(&c.service)?));
            self.statuses = self.services.iter().filter_map(status).collect();
        }
        let mut found = Found {
            status: self.statuses.clone(),
            ..Found::default()
        };
        for config in &self.services {
            let service = &config.service;
            let label = format!("{service}{CHECK_SUFFIX}");

            // The runtime and the checks have their own events.
            let report = self.monitoring.report(service.as_str());
            let finding = report.fault_of_clients().filter(|_| !report.is_down());
            let failure = finding.map(|finding| finding.failure.clone());
            self.reported
                .extend(failure.as_ref().map(|_| service.clone()));
            if self.reported.contains(service) {
                let up = Sample::gauge(
                    SeriesKey::new("health.up").with("check", &label),
                    f64::from(u8::from(failure.is_none())),
                );
                found
                    .samples
                    .push(up.up_to(1.0).harm(Harm::Neither).of(service));
            }
            if let Some(why) = failure {
                let message = format!("health check {label} of {service} fails: {}", why.message);
                let event = event(
                    at,
                    EventKind::HealthCheckFailed,
                    Some(service),
                    Level::Error,
                    &message,
                    &label,
                );
                let event = event
                    .with("check", label.as_str())
                    .with("service", service.as_str());
                found.events.push(
                    event
                        .with("cause", why.kind.name())
                        .with("status", why.status)
                        .with("clients", why.message.as_str()),
                );
            }
        }
        found
    }

    fn inherit(&mut self, previous: &mut dyn Any) {
        if let Some(previous) = previous.downcast_mut::<Self>() {
            self.watches = std::mem::take(&mut previous.watches);
            self.closings = std::mem::take(&mut previous.closings);
            self.reported = std::mem::take(&mut previous.reported);
        }
    }
}
