//! `facts.store`: whether a service holds data for its clients, and what its restart would risk.

use super::service::identify;
use super::{Facts, Read, process};
use hale_host::proc::{self, Process};
use hale_host::{ReadError, address, reading};
use hale_model::pattern::Pattern;
use hale_model::products::{self, Product};
use hale_snapshots::known_good::{DataRole, Snapshot};
use serde::Serialize;

/// The programs that back up, restore or migrate a store.
static TOOL: Pattern = Pattern::new(
    r"(^|[/ ])(pg_(dump(all)?|restore|basebackup|upgrade|repack|rewind)|pgbackrest|barman|wal-g|(mysql|mariadb)[-_]?(dump|pump|upgrade|check|backup)|(maria|xtra)backup|mydumper|myloader|gh-ost|pt-online-schema-change|mongo(dump|restore|export|import)|elasticdump|flyway|liquibase|alembic|(db:)?migrate|--rdb)( |$)",
);

/// The service as a database, cache or broker, which Hale recognizes by its program, its image, its
/// usual port or its `software`. Absent for any other service.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Store {
    /// The product family, such as `mongodb`.
    pub product: String,
    /// Why a restart of the running server could lose data or interrupt work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hazard: Option<String>,
}

/// Returns the product of a service that holds data.
pub(crate) fn product(facts: &Facts) -> Result<Option<&'static str>, ReadError> {
    let known = facts.known_good()?.unwrap_or_default();
    let named = Product::by_name(&identify(facts.target()).product);
    let mut all = recognized(&known).into_iter().chain(named);
    Ok(all.find(|product| product.is_backend()).map(Product::name))
}

fn recognized(known: &Snapshot) -> Vec<Product> {
    let program = known
        .program
        .as_ref()
        .and_then(|path| path.file_name()?.to_str());
    let image = known
        .image_name()
        .and_then(|name| name.rsplit('/').next()?.split([':', '@']).next());
    let ports = known.listens.iter().filter_map(|at| address::split(at));

    let names = program
        .into_iter()
        .chain(image)
        .filter_map(products::name_of_program);
    let names =
        names.chain(ports.filter_map(|(_, port)| usual_listener(port, known.server.as_deref())));
    names.filter_map(products::of_service).collect()
}

/// Returns the product that a port suggests. Web applications choose ports from 8000 to 8999 freely, so
/// there the name of the `server` process must not contradict it.
fn usual_listener(port: u16, server: Option<&str>) -> Option<&'static str> {
    const NAMELESS: [&str; 3] = ["java", "beam.smp", "bao"];
    let product = products::default_listener(port)?;
    let fits = |name: &str| NAMELESS.contains(&name) || name.get(..4) == product.get(..4);
    (!(8000..9000).contains(&port) || server.is_none_or(fits)).then_some(product)
}

pub(super) async fn read(facts: &Facts) -> Read<Store> {
    let Some(product) = product(facts)? else {
        return Ok(None);
    };
    let role = facts.known_good()?.and_then(|known| known.role.clone());
    let pids = process::pids(facts).await?;

    let examine = move || match of_role(role.as_ref()) {
        _ if pids.is_empty() => Ok(None),
        Some(why) => Ok(Some(why.to_owned())),
        None => of_processes(product, &pids),
    };
    Ok(Some(Store {
        product: product.into(),
        hazard: reading::scan("the host's processes", examine).await?,
    }))
}

fn of_role(role: Option<&DataRole>) -> Option<&'static str> {
    match role {
        None => Some("Hale has not seen whether it is standalone and keeps its data on disk"),
        Some(role) if !role.is_primary || !role.replicas.is_empty() => {
            Some("it replicates with other servers")
        }
        Some(role) if !role.persists => Some("it may hold data only in memory"),
        Some(_) => None,
    }
}

fn of_processes(product: &str, pids: &[i32]) -> Result<Option<String>, ReadError> {
    // Redis persists with snapshots too, but loses the writes since the last one.
    if product == "redis" {
        let open = proc::each(pids, |pid| proc::of(pid).descriptors())?;
        if !open
            .iter()
            .flatten()
            .any(|fd| fd.target.extension().is_some_and(|end| end == "aof"))
        {
            return Ok(Some(
                "it has no append-only file, so its latest writes are only in memory".into(),
            ));
        }
    }
    if let Some(manager) = hale_host::boot::cluster_manager()? {
        return Ok(Some(format!("{manager} may manage it")));
    }

    // A command line may hold a password, so only the name is shown.
    let is_tool = |(process, line): &(Process, String)| process.is_running() && TOOL.matches(line);
    let tool = proc::commands()?.into_iter().find(is_tool);
    Ok(tool.map(|(process, _)| {
        format!(
            "a backup or migration is running ({}, process {})",
            process.name, process.pid
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_recognized_whatever_its_service_is_called() {
        let first = |known: Snapshot| recognized(&known).first().map(|product| product.name());
        let program = |path: &str| Snapshot {
            program: Some(path.into()),
            ..Snapshot::default()
        };
        let image = Snapshot {
            image: Some("example.org:5000/library/rabbitmq:3 (sha256:1)".into()),
            ..Snapshot::default()
        };
        let port = Snapshot {
            listens: ["127.0.0.1:9300".into()].into(),
            ..Snapshot::default()
        };

        assert_eq!(first(program("/opt/bin/mongod")), Some("mongodb"));
        assert_eq!(first(image), Some("rabbitmq"));
        assert_eq!(first(port), Some("elasticsearch"));
        assert_eq!(first(program("/srv/shop/bin/shop")), None);
    }
}
