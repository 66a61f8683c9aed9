//! Assigns monitored databases and caches to services where the operator has not done so.

use super::addresses::postgres_address;
use crate::config::TelemetryConfig;
use hale_model::ServiceName;
use hale_model::products;
use std::collections::BTreeSet;

/// A service that the operator declared.
#[derive(Debug, Clone, Copy)]
pub struct DeclaredService<'a> {
    /// The service name.
    pub name: &'a str,
    /// The configured software.
    pub software: Option<&'a str>,
    /// The configured unit.
    pub unit: Option<&'a str>,
    /// The configured port.
    pub port: Option<u64>,
}

/// A monitored database or cache.
struct Instance<'a> {
    name: &'a mut Option<String>,
    service: &'a mut Option<ServiceName>,
    port: u16,
}

/// Sets the `service` and `name` of each database and cache sensor.
///
/// An instance that matches a declared service belongs to that service. Each further instance of a
/// product becomes a service of its own, named after the instance or its port.
pub fn assign_services(config: &mut TelemetryConfig, declared: &[DeclaredService<'_>]) {
    let caches = config.redis.iter_mut().map(|cache| Instance {
        port: cache.endpoint().map_or(0, |(_, port)| port),
        name: &mut cache.name,
        service: &mut cache.service,
    });
    assign("redis", caches.collect(), declared);
    let databases = config.postgres.iter_mut().map(|database| {
        let url = database.url.as_ref();
        let address = url.and_then(|u| postgres_address(u.reveal()));
        Instance {
            port: address.map_or(database.port, |(_, port)| port),
            name: &mut database.name,
            service: &mut database.service,
        }
    });
    assign("postgresql", databases.collect(), declared);
    // MySQL sensors have no port, so all but the first are named after their services.
    for database in config.mysql.iter_mut().skip(1) {
        let service = database.service.as_ref().map(ToString::to_string);
        database.name = database.name.take().or(service);
    }
}

fn assign(product: &str, instances: Vec<Instance<'_>>, declared: &[DeclaredService<'_>]) {
    // If a service with the default name is declared, only a port can select a different one.
    let is_only = instances.len() == 1 && declared.iter().all(|s| s.name != product);
    let mut seen = BTreeSet::new();
    for instance in instances {
        let is_default = instance
            .service
            .as_ref()
            .is_some_and(|s| s.as_str() == product);
        if is_default && let Some(name) = find_declared(product, instance.port, is_only, declared) {
            *instance.service = ServiceName::new(name).ok();
        }
        let is_first = seen.is_empty();
        let is_duplicate = !seen.insert(instance.service.clone());
        if is_first {
            continue;
        }
        let name = instance
            .name
            .get_or_insert_with(|| instance.port.to_string());
        // Instances for which the operator named the same service do share it.
        if is_duplicate
            && is_default
            && let Ok(own) = ServiceName::new(format!("{product}-{name}"))
        {
            *instance.service = Some(own);
        }
    }
}

/// Returns the one declared service that has this port and no other software. The only instance of
/// a product also matches a service of that product that has no port.
fn find_declared<'a>(
    product: &str,
    port: u16,
    is_only: bool,
    declared: &[DeclaredService<'a>],
) -> Option<&'a str> {
    let mut matching = declared.iter().filter(|service| {
        let names = [service.software, service.unit, Some(service.name)];
        let software = names
            .into_iter()
            .flatten()
            .find_map(products::name_of_service);
        match service.port {
            Some(known) => known == u64::from(port) && software.is_none_or(|s| s == product),
            None => is_only && software == Some(product),
        }
    });
    let first = matching.next()?;
    matching.next().is_none().then_some(first.name)
}
