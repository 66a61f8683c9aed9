//! `facts.service`: which software the service is, and whether it runs.

use super::{Facts, Read};
use hale_host::manager::{self, State, Status};
use hale_host::{ReadError, Target, blocking, proc};
use hale_model::products::roles::WEB_PROXIES;
use hale_model::products::{self, PROXY_PROGRAMS, Product};
use serde::Serialize;
use std::time::Duration;

const MAX_PIDS: usize = 256;

/// The service's software and processes. It always applies.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Service {
    /// The product family, such as `mysql` for MariaDB; empty for software that Hale does not know.
    pub product: String,
    /// The names that it is known by: its own, its unit's without instance and type, its `software`
    /// and its product.
    pub names: Vec<String>,
    /// Whether it forwards requests, so that its errors may be those of another server.
    pub is_proxy: bool,
    /// Whether it is a database, queue or similar server that stores data for clients.
    pub is_backend: bool,
    /// Whether it has a unit or a `restart_command`.
    pub can_restart: bool,
    /// Whether its unit is up or in transition. Without a unit: whether it has a process or its
    /// port is open.
    pub is_running: bool,
    /// Whether all of its processes are stopped by a signal or a debugger, or frozen.
    pub is_suspended: bool,
    /// Its processes: those of its unit or container, or else those behind its `pid_file` and port.
    pub pids: Vec<i32>,
    /// The age of its oldest process.
    #[serde(skip)]
    pub(super) age: Option<Duration>,
    /// The files to which its manager writes its output.
    #[serde(skip)]
    pub(super) logs: Vec<std::path::PathBuf>,
}

pub(super) async fn read(facts: &Facts) -> Read<Service> {
    let (target, unit) = (facts.target(), facts.unit().await?);
    let container = super::container::in_place_of_unit(facts).await;
    let status = match container {
        Some(container) => Box::pin(Status::of_container(container.clone())).await?,
        None => Box::pin(manager::locate(target)).await?,
    };
    let identity = identify(target);
    let mut service = blocking(move || {
        let mut all = proc::existing(&status.pids)?;
        all.retain(proc::Process::is_running);
        let active: Vec<i32> = all
            .iter()
            .filter(|p| p.is_active())
            .map(|p| p.pid)
            .collect();
        let frozen = proc::each(&active, |pid| proc::of(pid).is_frozen())?;
        Ok::<_, ReadError>(Service {
            is_running: !all.is_empty() || status.state == State::Running,
            is_suspended: !all.is_empty()
                && frozen.len() == active.len()
                && !frozen.contains(&false),
            age: all.iter().map(proc::Process::elapsed).max(),
            pids: all.iter().map(|p| p.pid).take(MAX_PIDS).collect(),
            logs: status.logs,
            ..identity
        })
    })
    .await??;
    service.can_restart = target.settings.contains_key("restart_command");
    service.is_running |= container.is_some_and(|container| container.pid > 0);
    if let Some(unit) = unit {
        service.can_restart = unit.load_state != "not-found";
        service.is_running = !unit.is_down();
    }
    Ok(Some(service))
}

pub(crate) fn identify(target: &Target) -> Service {
    let unit = target
        .text("unit")
        .map(|unit| unit.rsplit_once('.').map_or(unit, |(stem, _)| stem));
    let unit = unit.and_then(|stem| stem.split('@').next());
    let given = [target.text("software"), unit, target.text("name")];
    let given = given.into_iter().flatten();
    let names = unit.into_iter().chain(target.text("name"));
    let software = products::identify(target.text("software"), names);
    let product = software.and_then(Product::by_name);
    let family = product.map(Product::name);
    let mut names: Vec<String> = given
        .chain(software)
        .chain(family)
        .map(str::to_owned)
        .collect();
    names.sort_unstable();
    names.dedup();
    let has_upstream = target.text("upstream_unit").is_some();
    Service {
        product: family.unwrap_or_default().to_owned(),
        // `ssh` is also the name of the server's unit.
        is_proxy: has_upstream || family != Some("sshd") && names.iter().any(|name| forwards(name)),
        is_backend: product.is_some_and(Product::is_backend),
        names,
        ..Service::default()
    }
}

/// Returns whether a name is that of a proxy.
pub(super) fn forwards(name: &str) -> bool {
    PROXY_PROGRAMS.contains(&name) || WEB_PROXIES.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::super::health::tests::facts;
    use super::*;
    use serde_json::{Value, json};

    fn of(settings: Value) -> Service {
        identify(facts(settings).target())
    }

    #[test]
    fn the_product_is_known_from_the_software_the_unit_or_the_name() {
        let db = of(json!({"name": "db", "unit": "mariadb@shop.service"}));
        assert_eq!(db.names, ["db", "mariadb", "mysql"]);
        assert!(db.is_backend && !db.is_proxy);
        let web = of(json!({"name": "web", "unit": "apache2.service"}));
        assert_eq!((web.product.as_str(), web.is_proxy), ("apache", true));
        assert_eq!(
            of(json!({"name": "shop", "software": "valkey"})).product,
            "redis"
        );
        assert_eq!(of(json!({"name": "redis-exporter"})).product, "");
        let namesake = json!({"name": "mongo-express", "software": products::OTHER});
        assert_eq!(of(namesake).product, "");
    }
}
