//! PostgreSQL. One connection to each database is kept open, so that there is one when the server
//! refuses new ones.

mod address;
mod failure;
mod instance;
mod locks;
mod owner;
mod query;
mod session;
mod values;

pub use address::Address;
pub use failure::Failure;
pub use instance::{DEFAULT_NAME, Instance};
pub use owner::Owner;
pub use query::Query;
pub use session::{Session, TextRow};
pub use values::read as read_value;

use super::{Error, Located, Refusal, Rows, Secrets, lock};
use crate::{ReadError, Stop, Target};
use hale_model::ServiceName;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tokio_postgres::Client;

/// The message with which a client requests TLS.
pub const SSL_REQUEST: &[u8] = b"\0\0\0\x08\x04\xd2\x16\x2f";
const APPLICATION_NAME: &str = "hale-executor";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a denied login, except for steps. The server logs each one as a fatal error, so
/// frequent attempts would open an incident.
const LOGIN_RETRY_DELAY: Duration = Duration::from_secs(300);

/// A database that playbooks may query.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DatabaseConfig {
    /// `postgres://user@host:port/dbname`, without the password.
    pub url: String,
    /// The name of the secret that holds the password.
    #[serde(default)]
    pub password_secret: Option<String>,
    /// Its service. A query without a database goes to that of the incident's service.
    #[serde(default)]
    pub service: Option<ServiceName>,
    /// The socket as whose owner a node that runs as root connects, for peer authentication.
    #[serde(skip)]
    pub peer_socket: Option<PathBuf>,
}

/// How facts reach a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Server {
    /// By the name of a configured database.
    Database(String),
    /// By its host or socket directory and its port, without a login.
    Address(String, u16),
}

type Slot = Arc<tokio::sync::Mutex<Option<Client>>>;

/// The configured databases and a connection to each.
pub struct Databases {
    configured: BTreeMap<String, DatabaseConfig>,
    secrets: Secrets,
    kept: Mutex<BTreeMap<String, Slot>>,
    /// When and why each database last denied a login.
    denied: Mutex<BTreeMap<String, (Instant, Error)>>,
}

impl Databases {
    /// Creates the pool without connecting.
    pub fn new(configured: BTreeMap<String, DatabaseConfig>, secrets: Secrets) -> Self {
        Self {
            configured,
            secrets,
            kept: Mutex::default(),
            denied: Mutex::default(),
        }
    }

    /// Opens the missing connections, and closes those to a server that is shutting down. Call it
    /// periodically. Returns the databases that could not be reached, and why.
    pub async fn stay_connected(&self) -> Vec<(String, String)> {
        let mut failed = vec![];
        for name in self.configured.keys() {
            let slot = self.slot(name);
            let Ok(mut kept) = slot.try_lock() else {
                continue;
            };
            if kept.as_ref().is_some_and(|client| !client.is_closed()) {
                // A playbook may need it meanwhile.
                drop(kept);
                if let Err(Error::Connect(Refusal::Starting, _)) =
                    self.connect_unless_denied(name).await
                    && let Ok(mut kept) = slot.try_lock()
                {
                    // A smart shutdown waits for all clients.
                    *kept = None;
                }
                continue;
            }
            match self.connect_unless_denied(name).await {
                Ok(client) => *kept = Some(client),
                Err(why) => failed.push((name.clone(), why.to_string())),
            }
        }
        failed
    }

    /// Shares the connection to each database whose settings are unchanged.
    pub fn inherit(&self, previous: &Self) {
        for (name, config) in &self.configured {
            if previous.configured.get(name) == Some(config) {
                lock(&self.kept).insert(name.clone(), previous.slot(name));
                let denied = lock(&previous.denied).remove_entry(name);
                lock(&self.denied).extend(denied);
            }
        }
    }

    /// Returns the name of the database that is given, else the service's, else the only one.
    ///
    /// # Errors
    /// If there is none.
    pub fn choose(
        &self,
        name: Option<&str>,
        service: Option<&ServiceName>,
    ) -> Result<&str, ReadError> {
        let found = match name {
            Some(name) => self.configured.get_key_value(name),
            None => service.and_then(|s| self.of(s)).or_else(|| self.only()),
        };
        found.map(|(name, _)| name.as_str()).ok_or_else(|| {
            let all: Vec<_> = self.configured.keys().map(String::as_str).collect();
            let problem = match name {
                Some(name) => format!(
                    "database `{name}` is not configured; add `[executor.databases.{name}]`"
                ),
                None => "the incident's service has no database; set `database` in the step".into(),
            };
            ReadError::Absent(format!("{problem} (configured: {})", all.join(", ")))
        })
    }

    /// Returns the server that the target is or uses. Unlike [`Self::choose`], it does not take
    /// another service's database for a target that is a PostgreSQL server itself.
    pub fn locate(&self, target: &Target) -> Option<Located<Server>> {
        let own = super::service(target).and_then(|service| self.of(&service));
        let has_options = super::options(target, "postgres_connect").is_some();
        let is_target = own.is_some() || has_options || super::is_server(target, "postgresql");
        let only = self
            .only()
            .filter(|(_, c)| !is_target || c.service.is_none());
        let server = match own.or(only) {
            Some((name, _)) => Server::Database(name.clone()),
            None => address(target).filter(|_| is_target)?,
        };
        Some(Located { server, is_target })
    }

    /// Tests whether the server accepts a new connection.
    pub async fn ping(&self, server: &Server) -> Result<(), Error> {
        let (host, port) = match server {
            Server::Database(name) => return self.connect_unless_denied(name).await.map(drop),
            Server::Address(host, port) => (host, *port),
        };
        let address = format!("host='{}' port={port}", host.trim_matches(['[', ']']));
        address.parse::<Address>()?.ping(CONNECT_TIMEOUT).await?;
        Err(Error::Connect(
            Refusal::Denied,
            "no login is configured".into(),
        ))
    }

    /// Runs a fact's query in a read-only transaction.
    pub async fn read(
        &self,
        name: &str,
        text: &str,
        bind: Vec<Value>,
        timeout: Duration,
    ) -> Result<Vec<Value>, Error> {
        let query = Query::read_only(text, bind, timeout);
        let (_running, stop) = Stop::channel();
        Ok(self.run(name, &query, stop).await?.rows)
    }

    /// Runs a statement on a configured database.
    ///
    /// # Errors
    /// If there is no connection, the statement fails or a stop request cancels it.
    pub async fn run(&self, name: &str, query: &Query<'_>, stop: Stop) -> Result<Rows, Error> {
        let (_, address) = self.config(name)?;
        if query.new_connection {
            let client = &self.connect(name).await?;
            return query
                .run(client, Box::pin(address.cancel(client)), stop)
                .await;
        }
        let slot = self.slot(name);
        let mut slot = timeout(query.timeout, slot.lock()).await.map_err(|_| {
            let why = "the connection was busy until the step timed out";
            Error::Connect(Refusal::Unknown, why.into())
        })?;
        let is_usable = match slot.as_ref() {
            Some(client) => client.batch_execute("").await.is_ok(),
            None => false,
        };
        let client = match slot.take().filter(|_| is_usable) {
            Some(client) => client,
            None => self.connect(name).await?,
        };
        let client = &*slot.insert(client);
        query
            .run(client, Box::pin(address.cancel(client)), stop)
            .await
    }

    fn of(&self, service: &ServiceName) -> Option<(&String, &DatabaseConfig)> {
        let mut all = self.configured.iter();
        all.find(|(name, c)| c.service.as_ref() == Some(service) || service.as_str() == *name)
    }

    fn only(&self) -> Option<(&String, &DatabaseConfig)> {
        let first = self.configured.iter().next();
        first.filter(|_| self.configured.len() == 1)
    }

    fn slot(&self, name: &str) -> Slot {
        Arc::clone(lock(&self.kept).entry(name.to_owned()).or_default())
    }

    /// Connects. After a recent denial, only tests whether the server still responds.
    async fn connect_unless_denied(&self, name: &str) -> Result<Client, Error> {
        let last = lock(&self.denied).get(name).cloned();
        if let Some((_, denial)) = last.filter(|(at, _)| at.elapsed() < LOGIN_RETRY_DELAY) {
            let (_, to) = self.config(name)?;
            to.ping(CONNECT_TIMEOUT).await?;
            return Err(denial);
        }
        self.connect(name).await.inspect_err(|error| {
            if let Error::Connect(Refusal::Denied, _) = error {
                lock(&self.denied).insert(name.to_owned(), (Instant::now(), error.clone()));
            }
        })
    }

    fn config(&self, name: &str) -> Result<(&DatabaseConfig, Address), Error> {
        let config = self.configured.get(name);
        let parsed = config.and_then(|config| Some((config, config.url.parse().ok()?)));
        parsed.ok_or_else(|| {
            let example = "postgres://hale@127.0.0.1:5432/postgres";
            let why = format!("invalid `url`; use a PostgreSQL URL such as {example}");
            Error::Connect(Refusal::Unknown, why)
        })
    }

    async fn connect(&self, name: &str) -> Result<Client, Error> {
        let (config, mut to) = self.config(name)?;
        if let Some(secret) = &config.password_secret {
            to.config.password((self.secrets)(secret.clone()).await?);
        }
        to.config.application_name(APPLICATION_NAME);
        let Session(client) = to
            .connect(config.peer_socket.as_deref(), CONNECT_TIMEOUT)
            .await?;
        lock(&self.denied).remove(name);
        Ok(client)
    }
}

/// Returns the address in a server's settings. A guess could reach another cluster.
fn address(target: &Target) -> Option<Server> {
    let options = super::options(target, "postgres_connect").unwrap_or_default();
    let host = super::option(&options, &["-h", "--host"]).or(target.text("host"));
    let port = super::option(&options, &["-p", "--port"]).and_then(|port| port.parse().ok());
    let port = port.or(super::own_port(target))?;
    Some(Server::Address(host.unwrap_or("127.0.0.1").into(), port))
}
