//! The state of a service's data, by which Hale measures whether an earlier release still fits it.

pub(super) mod files;
pub mod schema;
pub(super) mod sqlite;
mod stores;

pub use files::DataListing;
pub use schema::Schema;
pub use stores::Stores;
pub(super) use stores::{is_store_client, names_a_store};

use super::scan::Scan;
use super::{Snapshot, Store, layout};
use hale_host::{ReadError, address, blocking, proc};
use hale_model::pattern::Pattern;
use hale_model::port::Port;
use hale_model::products::roles;
use hale_model::{Digest, ServiceName};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The time for reading all schemas of one server.
pub const READ_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_ADDRESSES: usize = 8;
const DRIVERS: &str = "psycopg psycopg2 pg8000 asyncpg pymysql MySQLdb aiomysql pg mysql2 pyodbc pymssql mssql oracledb";

/// The tables in which migration tools record their work.
pub static MIGRATION_TABLE: Pattern = Pattern::new(
    r"(^|[._])(migrations?(_\w+)?|efmigrationshistory|alembic_version|schema_?(versions?|history|info)|db_version|databasechangelog|sequelizemeta)$",
);
static SQL_URL: Pattern =
    Pattern::new(r"\b(postgres|mysql|mariadb)[\w+]*://(?:[^\s/]*@)?([a-z0-9][\w.-]*)(:\d+)?");
static SQL_SETTING: Pattern = Pattern::new(
    r"\b(postgres|mysql|mariadb|mssql|sqlserver|oracle)[\w+]*://|\bjdbc:|\b(pgsql|mysql):host|backends\.(postg|mysql|oracle)|adapter: *(postg|mysql|trilogy)|\b(db_?host|pghost|pgdatabase|dbname)\b",
);
static SQL_LIBRARY: Pattern =
    Pattern::new(r"/(libpq|libmysqlclient|libmariadb|mysqli|pdo_mysql)[.-]");
/// A setting with the literal name of a database's host: in quotes, or alone on a line.
static SQL_HOST: Pattern = Pattern::new(
    r#"\b(?:db_?host|pghost)(?:["']? *(?:,|=>?|:) *["']([\w.-]+)["':]|=([\w.-]+)(?::\d+)?\s*$)"#,
);

/// The schemas of a service's databases by their places, or why one cannot be read.
pub type Schemas = BTreeMap<String, Result<Schema, Unreadable>>;

/// Why a database cannot be read. It can be sent to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{0}")]
pub struct Unreadable(String);

impl<T: Into<String>> From<T> for Unreadable {
    fn from(why: T) -> Self {
        Self(why.into())
    }
}

/// How the node finds and reads the SQL servers that a service uses.
pub struct Servers {
    /// Returns the services of this host that a service has been seen to use.
    pub local: Port<ServiceName, BTreeSet<ServiceName>>,
    /// Returns the addresses that a service, or a server that runs its scripts, has been seen to use.
    pub addresses: Port<ServiceName, BTreeSet<String>>,
    /// Reads those of the addresses that are SQL servers, and names the other stores.
    pub read: Port<BTreeSet<String>, Stores>,
}

pub(super) fn is_driver(directory: &str) -> bool {
    layout::is_in(DRIVERS, layout::name(directory.as_ref()))
}

/// Returns whether a line of settings names a database on another host.
pub fn names_a_remote_server(line: &str) -> bool {
    let is_remote = |host: &&str| *host != "localhost" && !host.starts_with("127.");
    SQL_HOST.groups(line).iter().any(is_remote)
}

/// Returns whether the addresses show a local socket, and nothing that could be a remote SQL server.
/// One pool of workers can serve several sites, so the local database may be another site's.
pub fn lacks_a_remote_server(addresses: &BTreeSet<String>) -> bool {
    let is_sql =
        |one: &String| address::split(one).is_some_and(|(_, port)| roles::is_sql_port(port));
    addresses.iter().any(|one| one.starts_with('/')) && !addresses.iter().any(is_sql)
}

/// What a snapshot knows of the service's databases.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Databases {
    /// The servers that its settings name.
    pub(crate) named: BTreeSet<String>,
    /// What shows that it uses an SQL server.
    pub(super) sign: Option<String>,
    /// The settings that name an SQL server on another host, without a URL.
    pub(super) remote_sign: Option<String>,
    /// The settings that refer to another kind of store.
    pub store_sign: Option<String>,
    /// The object that holds each schema, as it was when the release was first seen to work.
    pub schemas: BTreeMap<String, Digest>,
}

impl Databases {
    /// Finds the signs of SQL servers in a service's files and processes. This blocks.
    pub(crate) fn find(scan: &Scan, processes: &[proc::Process]) -> Self {
        let mut found = Self::default();
        let files = scan
            .state
            .files
            .keys()
            .filter_map(|path| Some((path.display().to_string(), scan.text(path)?)));
        let environment = processes
            .first()
            .and_then(|main| proc::of(main.pid).environment().ok());
        for (place, text) in
            files.chain(environment.map(|all| ("its environment".into(), all.join("\n"))))
        {
            if found.store_sign.is_none() && names_a_store(&text) {
                found.store_sign = Some(place.clone());
            }
            let lines = text
                .lines()
                .filter(|line| !line.trim_start().starts_with(['#', ';']));
            for line in lines
                .take(if SQL_SETTING.matches(&text) {
                    usize::MAX
                } else {
                    0
                })
                .filter(|line| SQL_SETTING.matches(line))
            {
                found.sign.get_or_insert_with(|| place.clone());
                if names_a_remote_server(line) {
                    found.remote_sign.get_or_insert_with(|| place.clone());
                }
                if let [product, host, port @ ..] = &SQL_URL.groups(line)[..]
                    && found.named.len() < MAX_ADDRESSES
                {
                    let usual = if product.eq_ignore_ascii_case("postgres") {
                        ":5432"
                    } else {
                        ":3306"
                    };
                    found.named.insert(format!(
                        "{host}{}",
                        port.first()
                            .filter(|port| !port.is_empty())
                            .unwrap_or(&usual)
                    ));
                }
            }
        }
        let library = |process: &proc::Process| {
            Some(
                (*SQL_LIBRARY
                    .groups(&proc::of(process.pid).maps().ok()?)
                    .first()?)
                .to_owned(),
            )
        };
        found.sign = found
            .sign
            .or_else(|| processes.iter().take(2).find_map(library));
        found
    }
}

impl Snapshot {
    /// Returns the addresses behind which the service may have a database.
    pub async fn database_addresses(
        &self,
        store: &Store,
        service: &ServiceName,
    ) -> BTreeSet<String> {
        let mut all = &self.databases.named | &self.peers;
        if let Some(servers) = store.servers() {
            all.extend((servers.addresses)(service.clone()).await);
        }
        let runners = self.runners(store, service);
        for runner in &runners {
            all.extend(&runner.databases.named | &runner.peers);
        }
        for runner in &runners {
            all = &all - &runner.listens;
        }
        &all - &self.listens
    }

    /// Returns the snapshots of the servers that run the service's scripts, and so hold their connections.
    fn runners(&self, store: &Store, service: &ServiceName) -> Vec<std::sync::Arc<Self>> {
        let others = store.others(service).into_iter();
        others.filter(|other| other.runs_scripts_of(self)).collect()
    }

    /// Reads the current schemas of the service's servers and SQLite files.
    pub async fn read_stores(
        self: &std::sync::Arc<Self>,
        store: &Store,
        service: &ServiceName,
    ) -> Result<Stores, ReadError> {
        let addresses = self.database_addresses(store, service).await;
        let is_only_local = lacks_a_remote_server(&addresses);
        let mut stores = match store.servers() {
            Some(servers) => (servers.read)(addresses).await,
            None => Stores::default(),
        };

        let runners = self.runners(store, service);
        let known = || runners.iter().chain([self]).map(|one| &one.databases);
        stores.others.extend(runners.iter().filter_map(|runner| {
            let sign = runner.databases.store_sign.as_ref()?;
            Some(format!("a store that {sign} names"))
        }));

        // A database that Hale has not found must not count as unchanged.
        let all = &mut stores.schemas;
        let driver = self.trees.values().find_map(|tree| tree.driver.as_ref());
        let sign = match all.is_empty() {
            true => known()
                .filter_map(|one| one.sign.as_ref())
                .next_back()
                .or(driver),
            false => known()
                .find_map(|one| one.remote_sign.as_ref())
                .filter(|_| is_only_local),
        };
        if let Some(sign) = sign {
            all.insert(
                "its SQL database".into(),
                Err(format!(
                    "{sign} suggests one, but Hale has not found it; name it in `depends_on`"
                )
                .into()),
            );
        }
        let own = std::sync::Arc::clone(self);
        all.extend(blocking(move || files::schemas(&own)).await?);
        Ok(stores)
    }

    /// Returns what has changed in each database, or why that is unknown. This blocks.
    pub fn compare_schemas(&self, store: &Store, now: &Schemas) -> Vec<Result<String, Unreadable>> {
        let compare = |place: &String| {
            let known = self
                .databases
                .schemas
                .get(place)
                .and_then(|digest| store.objects().json::<Schema>(digest).ok());
            let why = match (known, now.get(place)) {
                (Some(old), Some(Ok(new))) => match new.change_since(&old) {
                    Some(change) => return Some(Ok(format!("{change} in {place}"))),
                    None => new.gap_since(&old)?,
                },
                (_, Some(Err(why))) => why.0.as_str(),
                (None, _) => "the snapshot lacks its schema",
                (_, None) => "Hale no longer finds it",
            };
            Some(Err(format!(
                "Hale cannot read whether a migration has run in {place}: {why}"
            )
            .into()))
        };
        BTreeSet::from_iter(now.keys().chain(self.databases.schemas.keys()))
            .into_iter()
            .filter_map(compare)
            .collect()
    }
}
