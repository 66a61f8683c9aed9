//! The configuration of PostgreSQL, MySQL and Redis servers.

use super::{Secret, TelemetryConfig};
use crate::error::Error;
use hale_model::products::{POSTGRESQL_PORT, REDIS_PORT};
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// A PostgreSQL server. Its user needs the role `pg_monitor` to see other users' sessions.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PostgresConfig {
    /// What to call it where there are several; becomes the label `instance`.
    pub name: Option<String>,
    /// `postgres://user@host:port/dbname`, instead of the single fields.
    pub url: Option<Secret>,
    /// A host name, an address, or the directory of a Unix socket.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The user.
    pub user: String,
    /// The database.
    pub dbname: String,
    /// The environment variable that holds the password.
    pub password_env: Option<String>,
    /// The file that holds the password.
    pub password_file: Option<PathBuf>,
    /// The service it is.
    pub service: Option<ServiceName>,
    /// How long it may take to answer.
    pub timeout: ConfigDuration,
    /// How long a query of an application may run before that is told. If unset, only what is longer
    /// than usual is.
    pub longest_query: Option<ConfigDuration>,
    /// Whether a node that runs as root connects as the owner of the socket, for peer authentication.
    pub peer: bool,
    /// Whether discovery added this sensor.
    #[serde(skip)]
    pub is_found: bool,
}

impl Default for PostgresConfig {
    fn default() -> Self {
        Self {
            name: None,
            url: None,
            host: "/var/run/postgresql".to_owned(),
            port: POSTGRESQL_PORT,
            user: "postgres".to_owned(),
            dbname: "postgres".to_owned(),
            password_env: None,
            password_file: None,
            service: ServiceName::new("postgresql").ok(),
            timeout: ConfigDuration::secs(3),
            longest_query: None,
            peer: false,
            is_found: false,
        }
    }
}

impl PostgresConfig {
    /// Returns the path of the server's socket, if `host` is its directory.
    pub fn socket(&self) -> PathBuf {
        PathBuf::from(format!("{}/.s.PGSQL.{}", self.host, self.port))
    }
}

/// A MariaDB or MySQL server, asked by its own client program.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MysqlConfig {
    /// What to call it where there are several; becomes the label `instance`.
    pub name: Option<String>,
    /// The client program.
    pub client: String,
    /// How it reaches the server and logs in: `["--defaults-file=/etc/hale/mysql.cnf"]`. By the usual socket as the
    /// user that the node runs as, if unset.
    pub connect: Vec<String>,
    /// The service it is.
    pub service: Option<ServiceName>,
    /// How long it may take to answer.
    pub timeout: ConfigDuration,
    /// Whether it was found on the host, and nobody asked for it to be watched.
    #[serde(skip)]
    pub is_found: bool,
    /// Whether this sensor, although it was found, must report that the server is down.
    #[serde(skip)]
    pub is_probe: bool,
}

impl MysqlConfig {
    /// Returns how to reach the server.
    pub fn server(&self) -> hale_host::clients::mysql::Server {
        let (client, connect) = (self.client.clone(), self.connect.clone());
        hale_host::clients::mysql::Server { client, connect }
    }
}

impl Default for MysqlConfig {
    fn default() -> Self {
        Self {
            name: None,
            client: "mysql".to_owned(),
            connect: Vec::new(),
            service: ServiceName::new("mariadb").ok(),
            timeout: ConfigDuration::secs(3),
            is_found: false,
            is_probe: false,
        }
    }
}

/// A Redis server.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedisConfig {
    /// What to call it where there are several; becomes the label `instance`.
    pub name: Option<String>,
    /// `host:port`.
    pub address: String,
    /// The environment variable that holds the password.
    pub password_env: Option<String>,
    /// The file that holds the password.
    pub password_file: Option<PathBuf>,
    /// The service it is.
    pub service: Option<ServiceName>,
    /// How long it may take to answer.
    pub timeout: ConfigDuration,
    /// Whether discovery added this sensor.
    #[serde(skip)]
    pub is_found: bool,
}

impl Default for RedisConfig {
    fn default() -> Self {
        Self {
            name: None,
            address: format!("127.0.0.1:{REDIS_PORT}"),
            password_env: None,
            password_file: None,
            service: ServiceName::new("redis").ok(),
            timeout: ConfigDuration::secs(2),
            is_found: false,
        }
    }
}

pub(super) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    postgres(&config.postgres)?;
    instances("mysql", config.mysql.iter().map(|m| m.name.as_deref()))?;
    instances("redis", config.redis.iter().map(|r| r.name.as_deref()))
}

fn postgres(all: &[PostgresConfig]) -> Result<(), Error> {
    instances("postgres", all.iter().map(|p| p.name.as_deref()))?;
    for (i, p) in all.iter().enumerate() {
        if p.password_env.is_some() && p.password_file.is_some() {
            return Err(Error::config(
                format!("postgres[{i}]"),
                "password_env and password_file are both set",
                "one of them",
            ));
        }
        let Some(url) = &p.url else { continue };
        let url = url.reveal();
        if !(url.starts_with("postgres://") || url.starts_with("postgresql://")) {
            return Err(Error::config(
                format!("postgres[{i}].url"),
                "not a PostgreSQL URL",
                "\"postgres://user@host:5432/dbname\"",
            ));
        }
        if ["sslmode=require", "sslmode=verify"]
            .iter()
            .any(|s| url.contains(s))
        {
            return Err(Error::config(
                format!("postgres[{i}].url"),
                "TLS to PostgreSQL is not supported: a node monitors only the servers on its own host",
                "the server's Unix socket directory as host, or a loopback address",
            ));
        }
    }
    Ok(())
}

/// Several servers of a kind need names, or their series would be the same.
fn instances<'a>(field: &str, names: impl Iterator<Item = Option<&'a str>>) -> Result<(), Error> {
    let mut seen = BTreeSet::new();
    for (i, name) in names.enumerate() {
        if !seen.insert(name.unwrap_or_default()) {
            return Err(Error::config(
                format!("{field}[{i}].name"),
                "another server has the same name or is also unnamed",
                "a unique name for each server, such as name = \"orders\"",
            ));
        }
    }
    Ok(())
}
