//! Facts: typed, read-only answers about a service and its host.
//!
//! Each fact is one module with a serializable type and a function `read`. It returns `Ok(None)` if
//! the fact does not apply, such as `unit` for a service without one, and an error if the answer
//! is unknown. A [`Facts`] value reads each fact at most once, on first use.
//!
//! Facts start programs only through `hale_host::tool` and `hale_host::config_test`, and
//! `tests/repo/tidy.rs` rejects calls that write. The doc comments of the fields are published in
//! `docs/facts.md`.

pub mod just_before;
pub mod quotes;
pub mod recent_acts;
#[cfg(test)]
mod reference;
mod resources;
pub mod risks;
mod signs;
pub mod snapshots;
#[cfg(test)]
mod test_files;

pub mod activity;
pub mod cause;
pub mod certificate;
pub mod changes;
pub mod clock;
pub mod container;
pub mod core_dumps;
pub mod cron;
pub mod data_owner;
pub mod database;
pub mod deleted_files;
pub mod dependencies;
pub mod disk;
pub mod dns;
pub mod haproxy;
pub mod health;
pub mod holders;
pub mod host;
pub mod job;
pub mod listener;
pub mod log;
pub mod log_files;
pub mod memory;
pub mod mysql;
pub mod nats;
pub mod nginx;
pub mod old_logs;
pub mod open_logs;
pub mod peers;
pub mod port;
pub mod postgres;
pub mod process;
pub mod rabbitmq;
pub mod redis;
pub mod rejected;
pub mod renewal;
pub mod restore;
pub mod rsyslog;
pub mod service;
pub mod space;
pub mod stack;
pub mod store;
pub mod traits;
pub mod trigger;
pub mod unit;
pub mod upstreams;
pub mod worker;

pub use resources::Resources;
pub use signs::Signs;

use futures_util::future::{BoxFuture, join_all};
use hale_host::proc::system::stretched;
use hale_host::reading::TIMEOUT;
use hale_host::{ReadError, Target};
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// A fact's value, `None` if it does not apply, or why it is unknown.
pub type Read<T> = Result<Option<T>, ReadError>;

/// Declares each fact as `name: Type`, where `name` is also its module.
macro_rules! facts {
    ($($name:ident: $type:ident,)*) => {
        /// The names of all facts.
        pub const NAMES: &[&str] = &[$(stringify!($name)),*];

        #[derive(Default)]
        struct Cache {
            $($name: OnceCell<Read<$name::$type>>,)*
        }

        impl Facts {
            $(
                #[doc = concat!("Returns `facts.", stringify!($name), "`.")]
                pub fn $name(&self) -> BoxFuture<'_, Read<&$name::$type>> {
                    let read = || bounded(Box::pin($name::read(self)));
                    Box::pin(async move {
                        let cached = self.cache.$name.get_or_init(read).await;
                        cached.as_ref().map(Option::as_ref).map_err(ReadError::clone)
                    })
                }
            )*

            async fn json(&self, name: &str) -> Read<Value> {
                match name {
                    $(stringify!($name) => self.$name().await?.map(to_json).transpose(),)*
                    _ => Err(no_such_fact()),
                }
            }
        }

        #[cfg(test)]
        fn schemas() -> Vec<(&'static str, Value)> {
            vec![$((stringify!($name), reference::schema::<$name::$type>())),*]
        }
    };
}

facts! {
    activity: Activity,
    cause: Cause,
    certificate: Certificate,
    changes: Changes,
    clock: Clock,
    container: Container,
    core_dumps: CoreDumps,
    cron: Cron,
    data_owner: DataOwner,
    deleted_files: DeletedFiles,
    dependencies: Dependencies,
    disk: Disk,
    dns: Dns,
    haproxy: Haproxy,
    health: Health,
    holders: Holders,
    host: Host,
    job: Job,
    log: Log,
    log_files: LogFiles,
    memory: Memory,
    mysql: Mysql,
    nats: Nats,
    nginx: Nginx,
    old_logs: OldLogs,
    open_logs: OpenLogs,
    peers: Peers,
    port: Port,
    postgres: Postgres,
    process: Process,
    rabbitmq: Rabbitmq,
    redis: Redis,
    rejected: Rejected,
    renewal: Renewal,
    restore: Restore,
    rsyslog: Rsyslog,
    service: Service,
    space: Space,
    stack: Stack,
    store: Store,
    trigger: Trigger,
    unit: Unit,
    upstreams: Upstreams,
    worker: Worker,
}

/// The facts about one target at one time.
pub struct Facts {
    target: Target,
    pub(crate) resources: Arc<Resources>,
    cache: Cache,
    /// The differences from the snapshot, which several facts need.
    pub(crate) differences: OnceCell<Result<Vec<hale_model::Change>, ReadError>>,
    /// The properties of the unit, which several facts need.
    properties: OnceCell<Result<hale_host::Properties, ReadError>>,
    /// Whether a recent answer about a unit that keeps running is good enough.
    is_watching: bool,
    /// The log as it was after the health check.
    checked_log: OnceCell<Result<log::Log, ReadError>>,
}

/// Some facts as JSON. One that does not apply is in neither map.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Snapshot {
    /// The values by name.
    pub values: Map<String, Value>,
    /// Why a fact could not be read, by name.
    pub errors: BTreeMap<String, String>,
}

impl Facts {
    /// Creates the facts about a target. Nothing is read yet.
    pub fn new(target: Target, resources: Arc<Resources>) -> Self {
        Self {
            target,
            resources,
            cache: Cache::default(),
            differences: OnceCell::new(),
            properties: OnceCell::new(),
            is_watching: false,
            checked_log: OnceCell::new(),
        }
    }

    /// Marks these as one of many readings that watch whether a service keeps working. The state of
    /// a unit may then be up to 5 s old, as long as it is active and has the same main process.
    #[must_use]
    pub fn watching(mut self) -> Self {
        self.is_watching = true;
        self
    }

    /// Returns what the facts are about.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Returns what the service's monitor knows. This sends no probe.
    pub fn report(&self) -> hale_monitor::Report {
        self.resources.monitoring.report(self.name())
    }

    pub(crate) fn name(&self) -> &str {
        self.target.text("name").unwrap_or_default()
    }

    /// Returns the facts about another target on this host, such as a dependency.
    pub fn about(&self, target: Target) -> Self {
        Self::new(target, Arc::clone(&self.resources))
    }

    /// Returns the facts about one of the node's services, without an incident.
    pub fn of_service(&self, name: &hale_model::ServiceName) -> Option<Self> {
        let settings = self.resources.clients.settings.services.get(name)?;
        Some(self.about(Target::of_service(name, settings)))
    }

    fn protected(&self) -> Vec<std::path::PathBuf> {
        self.resources.clients.settings.protected.clone()
    }

    /// Reads the named facts concurrently, in at most [`TIMEOUT`].
    pub async fn snapshot(&self, names: &[String]) -> Snapshot {
        let results = join_all(names.iter().map(|name| self.json(name))).await;
        let mut snapshot = Snapshot::default();
        for (name, result) in names.iter().cloned().zip(results) {
            match result {
                Ok(Some(value)) => drop(snapshot.values.insert(name, value)),
                Ok(None) => {}
                Err(why) => drop(snapshot.errors.insert(name, why.to_string())),
            }
        }
        snapshot
    }
}

fn no_such_fact() -> ReadError {
    ReadError::Malformed(format!("no such fact; the facts are {}", NAMES.join(", ")))
}

async fn bounded<T>(read: BoxFuture<'_, Read<T>>) -> Read<T> {
    let limit = stretched(TIMEOUT);
    let result = tokio::time::timeout(limit, read).await;
    result.map_err(|_| ReadError::TimedOut(format!("timed out after {} s", limit.as_secs())))?
}

fn to_json<T: Serialize>(fact: &T) -> Result<Value, ReadError> {
    serde_json::to_value(fact).map_err(|e| ReadError::Malformed(e.to_string()))
}
