//! The connections to the host's services, shared by sensors, facts and playbook steps.

pub mod mysql;
pub mod postgres;
pub mod redis;

use crate::http::Request;
use crate::terminal::Terminals;
use crate::{ReadError, Target};
use hale_model::port::{Port, port};
use hale_model::sync::lock;
use hale_model::{ServiceName, products};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// The most rows of a result that are kept.
pub const MAX_ROWS: usize = 1000;
/// The most bytes of a result that are kept.
pub const MAX_RESULT_BYTES: usize = 256 << 10;
const MAX_MESSAGE_CHARS: usize = 500;

/// Returns a secret's value by its name.
pub type Secrets = Port<String, Result<String, ReadError>>;

/// The configuration of a node's clients.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The PostgreSQL databases by name.
    pub databases: BTreeMap<String, postgres::DatabaseConfig>,
    /// The servers that sensors monitor.
    pub monitored: Monitored,
    /// The name of the secret that holds each Redis service's password.
    pub passwords: BTreeMap<ServiceName, String>,
    /// The directories that facts never offer for cleanup.
    pub protected: Vec<std::path::PathBuf>,
    /// The settings of each service.
    pub services: BTreeMap<ServiceName, BTreeMap<String, Value>>,
    /// The terminals of the host.
    pub terminals: Terminals,
}

/// How the sensors reach their services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Monitored {
    /// The client program and its options.
    pub mysql: BTreeMap<ServiceName, mysql::Server>,
    /// The address, the user and the use of TLS.
    pub redis: BTreeMap<ServiceName, redis::Server>,
    /// The HTTP checks, in the order of the configuration. Playbooks never see their headers.
    pub http: Vec<(ServiceName, Request)>,
}

/// The clients of one node.
pub struct Clients {
    /// The PostgreSQL databases.
    pub postgres: postgres::Databases,
    /// The terminals of the host.
    pub terminals: Terminals,
    /// The configuration from which they were created.
    pub settings: Settings,
    secrets: Secrets,
}

impl Default for Clients {
    fn default() -> Self {
        let none =
            port(|_: String| async { Err(ReadError::Absent("no secrets are configured".into())) });
        Self::new(Settings::default(), none)
    }
}

impl Clients {
    /// Creates the clients. None of them connects yet.
    pub fn new(settings: Settings, secrets: Secrets) -> Self {
        Self {
            postgres: postgres::Databases::new(settings.databases.clone(), secrets.clone()),
            terminals: settings.terminals,
            settings,
            secrets,
        }
    }

    /// Returns a target for each of the node's services.
    pub fn targets(&self) -> impl Iterator<Item = Target> {
        let services = self.settings.services.iter();
        services.map(|(name, settings)| Target::of_service(name, settings))
    }

    /// Returns the configured checks of exactly this URL, those of the target first.
    pub fn http_checks(&self, target: &Target, url: &str) -> Vec<&Request> {
        let url = url::Url::parse(url).ok();
        let all = self.settings.monitored.http.iter();
        let mut all = Vec::from_iter(all.filter(|(_, check)| Some(check.url()) == url.as_ref()));
        all.sort_by_key(|(name, _)| Some(name.as_str()) != target.text("name"));
        all.into_iter().map(|(_, check)| check).collect()
    }

    /// Returns the configured check of exactly this URL.
    pub fn http_check(&self, target: &Target, url: &str) -> Option<&Request> {
        self.http_checks(target, url).first().copied()
    }

    /// Returns a check of the target that has this URL's scheme, host and port.
    pub fn http_check_at_origin(&self, target: &Target, url: &url::Url) -> Option<&Request> {
        let mut all = self.settings.monitored.http.iter();
        let found = all.find(|(name, check)| {
            Some(name.as_str()) == target.text("name") && check.url().origin() == url.origin()
        });
        found.map(|(_, check)| check)
    }

    /// Returns the server of the target, or else that of the only service that has one: an
    /// application's incident concerns the database on its host.
    fn locate<T>(&self, target: &Target, of: impl Fn(&Target) -> Option<T>) -> Option<Located<T>> {
        if let Some(server) = of(target) {
            let is_target = true;
            return Some(Located { server, is_target });
        }
        let mut servers = self.targets().filter_map(|other| of(&other));
        let (server, is_target) = (servers.next()?, false);
        let is_only = servers.next().is_none();
        is_only.then_some(Located { server, is_target })
    }
}

/// The server that concerns a target.
#[derive(Debug, Clone)]
pub struct Located<T> {
    /// How to reach it.
    pub server: T,
    /// Whether the target is this server, and not one of its clients.
    pub is_target: bool,
}

/// Why a server did not accept a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// Nothing listens, or the connection was closed without a response.
    Down,
    /// It did not respond in time.
    Timeout,
    /// It is starting, recovering or shutting down.
    Starting,
    /// It is occupied by one client's command.
    Busy,
    /// It has no free connection.
    Full,
    /// It rejected the login.
    Denied,
    /// Hale could not try, for example without the client program or the password file.
    Unknown,
}

/// Why a query or command has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// There was no connection.
    #[error("{1}")]
    Connect(Refusal, String),
    /// The server rejected it, or its response is invalid.
    #[error("{0}")]
    Failed(String),
    /// A stop request ended it.
    #[error("interrupted")]
    Interrupted,
}

/// A failure to read a setting or the host shows nothing about the server.
impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        Self::Connect(Refusal::Unknown, error.to_string())
    }
}

/// The result of an SQL statement.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Rows {
    /// The first rows, as objects, within [`MAX_ROWS`] and [`MAX_RESULT_BYTES`].
    pub rows: Vec<Value>,
    /// How many rows the statement returned.
    pub count: u64,
    /// How many rows it returned or changed.
    pub affected: u64,
}

impl Rows {
    /// Keeps as many of the rows as the limits allow.
    pub fn new(mut rows: Vec<Value>, count: u64, affected: u64) -> Self {
        let mut bytes = 0;
        rows.truncate(MAX_ROWS);
        rows.retain(|row| {
            bytes += row.to_string().len();
            bytes <= MAX_RESULT_BYTES
        });
        Self {
            rows,
            count,
            affected,
        }
    }
}

/// Returns whether the target is a server of a product, and not a proxy or monitor of it.
pub fn is_server(target: &Target, product: &str) -> bool {
    // A discovered application may only be named after a product, as `redis-dashboard` is.
    let checks = target.settings.get("health_checks");
    if checks.is_some_and(|checks| checks[0]["passive"] == true) {
        return false;
    }
    let names = ["unit", "name"].map(|key| target.text(key));
    let name = products::identify(target.text("software"), names.into_iter().flatten());
    name.filter(|name| !["pgbouncer", "proxysql"].contains(name))
        .and_then(products::of_service)
        .is_some_and(|found| found.name() == product)
}

/// Returns a setting that is a list of command-line options, unless it is empty.
fn options(target: &Target, key: &str) -> Option<Vec<String>> {
    let items = target.settings.get(key)?.as_array()?.iter();
    let options: Vec<_> = items.filter_map(|o| Some(o.as_str()?.to_owned())).collect();
    (!options.is_empty()).then_some(options)
}

/// Returns the value that follows one of the option's names.
fn option<'a>(options: &'a [String], names: &[&str]) -> Option<&'a str> {
    let pair = options.windows(2).rfind(|pair| names.contains(&&*pair[0]));
    pair.map(|pair| pair[1].as_str())
}

fn own_port(target: &Target) -> Option<u16> {
    u16::try_from(target.number("port")?)
        .ok()
        .filter(|p| *p > 0)
}

fn service(target: &Target) -> Option<ServiceName> {
    ServiceName::new(target.text("name")?).ok()
}

/// Returns the start of a server's message, redacted.
fn shortened(message: &str) -> String {
    let message = hale_model::redact::text(message);
    message.chars().take(MAX_MESSAGE_CHARS).collect()
}

/// Converts the rows of a fixed query.
pub fn typed<T: DeserializeOwned>(rows: Vec<Value>) -> Result<Vec<T>, Error> {
    let rows = serde_json::from_value(rows.into());
    rows.map_err(|e| Error::Failed(format!("unexpected result: {e}")))
}

/// Limits the time of a connection attempt or of queries.
pub async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let why = || format!("no response within {} s", limit.as_secs());
    let result = tokio::time::timeout(limit, work).await;
    result.unwrap_or_else(|_| Err(Error::Connect(Refusal::Timeout, why())))
}
