//! Derives facts about services from the configuration of the sensors that monitor them.

use super::addresses::{curl_health_url, postgres_address};
use crate::config::{LogConfig, TelemetryConfig};
use hale_model::ServiceName;
use hale_model::products;
use std::collections::BTreeMap;

/// Returns the software of each service for which a sensor, the unit name or the service name
/// identifies it.
pub fn software(config: &TelemetryConfig) -> BTreeMap<ServiceName, String> {
    let checked = config.health.iter().filter_map(|check| {
        Some((
            &check.service,
            products::name_of_service(check.service.as_str())?,
        ))
    });
    let mysql = config.mysql.iter().filter_map(|m| m.service.as_ref());
    let units = config.services.iter().filter_map(|service| {
        let names = [service.unit.as_deref(), Some(service.name.as_str())];
        let software = names
            .into_iter()
            .flatten()
            .find_map(products::name_of_service);
        Some((&service.name, software?))
    });
    let postgres = config.postgres.iter().filter_map(|p| p.service.as_ref());
    let redis = config.redis.iter().filter_map(|r| r.service.as_ref());
    // Later sources override earlier ones.
    checked
        .chain(mysql.map(|service| (service, "mariadb")))
        .chain(units)
        .chain(postgres.map(|service| (service, "postgresql")))
        .chain(redis.map(|service| (service, "redis")))
        .map(|(service, software)| (service.clone(), software.to_owned()))
        .collect()
}

/// Returns the host and port at which each sensor reaches its service, most reliable source first.
pub fn addresses(config: &TelemetryConfig) -> Vec<(ServiceName, String, u16)> {
    let databases = config.postgres.iter().filter_map(|sensor| {
        let (host, port) = match &sensor.url {
            Some(url) => postgres_address(url.reveal())?,
            None => (sensor.host.clone(), sensor.port),
        };
        Some((sensor.service.clone()?, host, port))
    });
    let split = |address: &str| {
        let (host, port) = address.rsplit_once(':')?;
        Some((host.to_owned(), port.parse().ok()?))
    };
    let caches = config.redis.iter().filter_map(|sensor| {
        let (host, port) = sensor.endpoint()?;
        Some((sensor.service.clone()?, host, port))
    });
    let checked = config.health.iter().filter_map(|check| {
        let (host, port) = split(check.tcp.as_deref()?)?;
        Some((check.service.clone(), host, port))
    });
    databases.chain(caches).chain(checked).collect()
}

/// Returns the log file of each service that has exactly one, given without wildcards.
pub fn log_paths(config: &TelemetryConfig) -> impl Iterator<Item = (&ServiceName, &str)> {
    config.named_logs().filter_map(|log| {
        let service = log.service.as_ref()?;
        let is_same_service = |other: &&LogConfig| other.service == log.service;
        let is_only = config.named_logs().filter(is_same_service).count() == 1;
        (is_only && !log.path.contains(['*', '?', '['])).then_some((service, log.path.as_str()))
    })
}

/// Returns the health URLs of services: those of HTTP checks, then those of `curl` commands.
pub fn health_urls(config: &TelemetryConfig) -> impl Iterator<Item = (&ServiceName, String)> {
    // Playbooks treat any status from 200 to 399 as healthy, so a check that expects a specific
    // status does not qualify.
    let http = config.health.iter().filter(|c| c.expect_status.is_none());
    let http = http.filter_map(|check| Some((&check.service, check.http.clone()?)));
    let curl = config
        .checks
        .iter()
        .filter_map(|check| Some((check.service.as_ref()?, curl_health_url(&check.argv)?)));
    http.chain(curl)
}

/// Returns whether a PostgreSQL, MySQL or Redis sensor reads `service`.
pub fn has_database_sensor(config: &TelemetryConfig, service: &ServiceName) -> bool {
    let postgres = config.postgres.iter().map(|p| &p.service);
    let mysql = config.mysql.iter().map(|m| &m.service);
    let redis = config.redis.iter().map(|r| &r.service);
    let mut read = postgres.chain(mysql).chain(redis).flatten();
    read.any(|name| name == service)
}

/// Returns whether a health check, a custom check, or a PostgreSQL or Redis sensor probes `service`.
pub fn is_probed(config: &TelemetryConfig, service: &ServiceName) -> bool {
    let checks = config.checks.iter().map(|c| &c.service);
    let postgres = config.postgres.iter().map(|p| &p.service);
    let redis = config.redis.iter().map(|r| &r.service);
    let health = config.health.iter().map(|h| &h.service);
    let mut probed = checks.chain(postgres).chain(redis).flatten().chain(health);
    probed.any(|name| name == service)
}
