//! Reads the schemas of the SQL servers that a service uses, through the node on each server's host.

use super::Context;
use hale_facts::schemas;
use hale_model::map::ServiceRef;
use hale_model::port::port;
use hale_model::products::{self, Product, roles};
use hale_model::{NodeId, ServiceName};
use hale_snapshots::known_good::data::{self, READ_TIMEOUT, Schema, Servers, Stores};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;
use tokio::task::JoinSet;

/// A server's schema, why it cannot be read, or `None` for any other service.
type Response = Option<Result<Schema, data::Unreadable>>;

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    schema_of: ServiceName,
}

/// The latest reading of each local server, with the time at which it began.
pub(super) type Readings = tokio::sync::Mutex<BTreeMap<ServiceName, (Instant, Response)>>;

fn looks_like_sql(address: &str) -> bool {
    let is_product = || {
        products::of_service(address)
            .is_some_and(|product| ["postgresql", "mysql"].contains(&product.name()))
    };
    hale_host::address::split(address).map_or_else(
        || address.contains(".s.PGSQL.") || address.contains("mysql") || is_product(),
        |(_, port)| roles::is_sql_port(port),
    )
}

/// A store can have any name and port, so every server counts that is not known to be something else.
fn may_be_a_store(address: &str, service: Option<&str>) -> bool {
    let is_backend = |name: &str| products::of_service(name).is_some_and(Product::is_backend);
    if service.is_some_and(is_backend) {
        return true;
    }
    match hale_host::address::split(address) {
        Some((_, port)) => roles::may_hold_data(port),
        None => service.map_or_else(|| is_backend(address), |name| !roles::is_system_unit(name)),
    }
}

impl Context {
    pub(super) fn connect_schemas(self: &Arc<Self>) {
        let finder = Arc::downgrade(self);
        let context = Arc::downgrade(self);
        let mapper = Arc::downgrade(self);
        self.known_good.store.connect(Servers {
            local: port(move |service: ServiceName| {
                let all = mapper.upgrade().map(|own| own.local_dependencies(&service));
                std::future::ready(all.unwrap_or_default())
            }),
            addresses: port(move |service: ServiceName| {
                let all = finder.upgrade().map(|own| own.addresses_of(&service));
                std::future::ready(all.unwrap_or_default())
            }),
            read: port(move |addresses: BTreeSet<String>| {
                let mut tasks = JoinSet::new();
                for (address, context) in addresses
                    .into_iter()
                    .filter_map(|address| Some((address, context.upgrade()?)))
                {
                    tasks.spawn(async move { Box::pin(context.store_behind(address)).await });
                }
                async {
                    let mut all = Stores::default();
                    for found in tasks.join_all().await {
                        all.schemas.extend(found.schemas);
                        all.others.extend(found.others);
                    }
                    all
                }
            }),
        });
    }

    /// Returns what a service uses. A server that runs its scripts is replaced by what that uses.
    fn addresses_of(&self, service: &ServiceName) -> BTreeSet<String> {
        let latest = |name: &ServiceName| self.known_good.store.latest(name).ok().flatten();
        let own = latest(service).unwrap_or_default();
        let config = self.deps.config.current();
        let names = config.executor.services.keys();
        let runners =
            names.filter(|name| latest(name).is_some_and(|one| one.runs_scripts_of(&own)));
        let runners = Vec::from_iter(runners);

        let is_runner =
            |one: &ServiceRef| one.host == self.deps.host && runners.contains(&&one.service);
        let users = runners.iter().copied().chain([service]);
        users
            .flat_map(|name| self.map.dependencies(name))
            .filter(|dependency| !dependency.target.service().is_some_and(is_runner))
            .map(|dependency| dependency.address)
            .collect()
    }

    async fn store_behind(&self, address: String) -> Stores {
        let sql = |name: String, schema| Stores {
            schemas: [(name, schema)].into(),
            ..Stores::default()
        };

        let target = self.map.resolve(&address).await;
        let server = target.service();
        if let Some(server) = server {
            match self.ask_schema(server).await {
                Some(Some(schema)) => return sql(server.to_string(), schema),
                None if looks_like_sql(&address) || looks_like_sql(server.service.as_str()) => {
                    return sql(server.to_string(), Err("its node did not respond".into()));
                }
                _ => {}
            }
        }
        if looks_like_sql(&address) {
            let why = "no node watches a server there";
            return sql(format!("the database at {address}"), Err(why.into()));
        }

        let is_store = may_be_a_store(&address, server.map(|server| server.service.as_str()));
        let name = server.map_or_else(|| format!("the server at {address}"), ToString::to_string);
        Stores {
            others: is_store.then_some(name).into_iter().collect(),
            ..Stores::default()
        }
    }

    async fn ask_schema(&self, server: &ServiceRef) -> Option<Response> {
        if server.host == self.deps.host {
            return Some(self.local_schema(&server.service).await);
        }
        let request = serde_json::to_vec(&Request {
            schema_of: server.service.clone(),
        })
        .ok()?;
        let asking = self.deps.cluster.as_ref()?.ask_profile(
            self.node_on(&server.host)?,
            &request,
            READ_TIMEOUT,
        );
        serde_json::from_slice(&asking.await?).ok()
    }

    /// Requests that wait at the same time share one reading, so that 200 clients cause few queries.
    async fn local_schema(&self, service: &ServiceName) -> Response {
        self.deps.config.current().executor.services.get(service)?;
        let (asked_at, mut readings) = (Instant::now(), self.known_good.schemas.lock().await);
        if readings.get(service).is_none_or(|(at, _)| *at < asked_at) {
            let facts = self.known_good.facts(service);
            readings.insert(
                service.clone(),
                (Instant::now(), Box::pin(schemas::of_server(&facts)).await),
            );
        }
        readings.get(service)?.1.clone()
    }

    /// Responds to a member of the same environment.
    pub(super) async fn schema_for(&self, from: &NodeId, request: Request) -> Option<Vec<u8>> {
        let config = self.deps.config.current();
        self.read_stale(|ledger| ledger.environment(from) == Some(&config.node.environment))
            .then_some(())?;
        serde_json::to_vec(&self.local_schema(&request.schema_of).await).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_server_may_be_a_store_unless_it_is_known_as_something_else() {
        for (address, service, expected) in [
            ("127.0.0.1:6379", None, true),
            ("10.0.0.7:7311", Some("ledger"), true),
            ("10.0.0.7:8080", Some("redis"), true),
            ("/run/jobs/socket", Some("jobs"), true),
            ("pay.example.com:443", None, false),
            ("127.0.0.1:4317", Some("collector"), false),
            ("/run/systemd/journal/stdout", None, false),
        ] {
            assert_eq!(may_be_a_store(address, service), expected, "{address}");
        }
    }
}
