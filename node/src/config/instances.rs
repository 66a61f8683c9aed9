//! Which service a watched cache or database is, where nobody has said it.

use super::{Config, software};
use hale_decision::products;
use hale_model::ServiceName;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A cache or database that is watched.
struct Watched<'a> {
    name: &'a mut Option<String>,
    service: &'a mut Option<ServiceName>,
    port: u16,
}

impl Config {
    /// One that is described under `[services]` is that service. Of several others each is a service of its
    /// own, called after its name or port.
    pub(super) fn tell_instances_apart(&mut self) {
        let caches = self.telemetry.redis.iter_mut().map(|cache| Watched {
            port: port_of(&cache.address),
            name: &mut cache.name,
            service: &mut cache.service,
        });
        tell_apart("redis", caches.collect(), &self.services);
        let databases = self.telemetry.postgres.iter_mut().map(|database| {
            let url = database.url.as_ref();
            let told = url.and_then(|u| software::address_in(u.reveal()));
            Watched {
                port: told.map_or(database.port, |(_, port)| port),
                name: &mut database.name,
                service: &mut database.service,
            }
        });
        tell_apart("postgresql", databases.collect(), &self.services);
        // No port is known of these: all but the first are called after their services.
        for database in self.telemetry.mysql.iter_mut().skip(1) {
            let service = database.service.as_ref().map(ToString::to_string);
            database.name = database.name.take().or(service);
        }
    }
}

fn port_of(address: &str) -> u16 {
    let port = address.rsplit(':').next();
    port.and_then(|p| p.parse().ok()).unwrap_or_default()
}

fn tell_apart(
    product: &str,
    watched: Vec<Watched>,
    services: &BTreeMap<String, BTreeMap<String, Value>>,
) {
    let is_alone = watched.len() == 1;
    let mut seen = BTreeSet::new();
    for one in watched {
        let is_usual = one.service.as_ref().is_some_and(|s| s.as_str() == product);
        // Where the usual name is taken, only the port says which other one it is.
        let is_alone = is_alone && !services.contains_key(product);
        if is_usual && let Some(name) = described(product, one.port, is_alone, services) {
            *one.service = ServiceName::new(name).ok();
        }
        let is_first = seen.is_empty();
        let is_known = !seen.insert(one.service.clone());
        if is_first {
            continue;
        }
        let name = one.name.get_or_insert_with(|| one.port.to_string());
        // Whoever has named the service means the same one.
        if is_known
            && is_usual
            && let Ok(own) = ServiceName::new(format!("{product}-{name}"))
        {
            *one.service = Some(own);
        }
    }
}

/// The one service of this software that is described with this port, or, of the only one that is watched,
/// without any.
fn described<'a>(
    product: &str,
    port: u16,
    is_alone: bool,
    services: &'a BTreeMap<String, BTreeMap<String, Value>>,
) -> Option<&'a str> {
    let mut fitting = services.iter().filter(|(name, facts)| {
        let text = |fact: &str| facts.get(fact).and_then(Value::as_str);
        let named = [text("software"), text("unit"), Some(name.as_str())];
        let software = named
            .into_iter()
            .flatten()
            .find_map(products::name_of_service);
        match facts.get("port").and_then(Value::as_u64) {
            Some(known) => known == u64::from(port) && software.is_none_or(|s| s == product),
            None => is_alone && software == Some(product),
        }
    });
    let (name, _) = fitting.next()?;
    fitting.next().is_none().then_some(name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn databases_of_several_services_need_no_names() {
        let database = |service: &str, port: u16| {
            format!(
                "[[telemetry.postgres]]\nservice = \"{service}\"\n\
                 url = \"postgres://hale@127.0.0.1:{port}/postgres\"\n"
            )
        };
        let text = database("orders", 5432) + &database("stock", 5433);
        let config = Config::parse(Path::new("test"), &text);
        let config = config.and_then(|c| c.settled("machine")).unwrap();
        let [orders, stock] = &config.telemetry.postgres[..] else {
            panic!("two are watched");
        };
        assert_eq!(orders.name, None);
        assert_eq!(stock.name.as_deref(), Some("5433"));
        assert_eq!(stock.service.as_ref().unwrap().as_str(), "stock");
    }

    #[test]
    fn a_mysql_replica_is_called_after_its_service() {
        let text = "[[telemetry.mysql]]\n[[telemetry.mysql]]\nservice = \"replica\"\n";
        let config = Config::parse(Path::new("test"), text);
        let config = config.and_then(|c| c.settled("machine")).unwrap();
        let names = config.telemetry.mysql.iter().map(|m| m.name.as_deref());
        assert_eq!(names.collect::<Vec<_>>(), [None, Some("replica")]);
    }

    #[test]
    fn a_watched_cache_is_the_service_that_is_described() {
        let service = |services: &str| {
            let text = format!("{services}\n[[telemetry.redis]]\naddress = \"127.0.0.1:6380\"");
            let config = Config::parse(Path::new("test"), &text);
            let config = config.and_then(|c| c.settled("machine")).unwrap();
            config.telemetry.redis[0]
                .service
                .as_ref()
                .unwrap()
                .to_string()
        };
        assert_eq!(service("[services.cache]\nport = 6380"), "cache");
        assert_eq!(
            service("[services.cache]\nunit = \"redis-server\""),
            "cache"
        );
        let second = "[services.redis]\nunit = \"redis-server\"\n[services.cache]\nport = 6380";
        assert_eq!(service(second), "cache");
        for other in [
            "",
            "[services.redis]\nunit = \"redis-server\"",
            "[services.cache]\nport = 6379",
            "[services.shop]\nunit = \"shop\"",
            "[services.a]\nunit = \"redis-a\"\n[services.b]\nunit = \"redis-b\"",
        ] {
            assert_eq!(service(other), "redis", "{other}");
        }
    }
}
