//! The configuration of PostgreSQL, MySQL and Redis servers.

use super::{Secret, TelemetryConfig};
use crate::error::Error;
use hale_host::clients::{postgres, redis};
use hale_host::tls::{self, Verify};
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
    /// libpq's `sslmode`.
    pub sslmode: Option<String>,
    /// The trusted certificates, or `system`.
    pub sslrootcert: Option<String>,
    /// The client's certificate.
    pub sslcert: Option<String>,
    /// Its key.
    pub sslkey: Option<String>,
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
            sslmode: None,
            sslrootcert: None,
            sslcert: None,
            sslkey: None,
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
    /// Returns `url`, or the single keys in libpq's form. It can contain a password.
    pub fn connection_string(&self) -> String {
        if let Some(url) = &self.url {
            return url.reveal().to_owned();
        }
        let (host, port) = (self.host.trim_matches(['[', ']']), self.port.to_string());
        let login = [
            ("host", host),
            ("port", &port),
            ("user", &self.user),
            ("dbname", &self.dbname),
        ];
        let pairs = login
            .into_iter()
            .chain(self.tls_keys())
            .map(
                |(key, value)| match value.is_empty() || value.contains([' ', '\'', '\\']) {
                    true => format!(
                        "{key}='{}'",
                        value.replace('\\', "\\\\").replace('\'', "\\'")
                    ),
                    false => format!("{key}={value}"),
                },
            );
        pairs.collect::<Vec<_>>().join(" ")
    }

    fn tls_keys(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let keys = [
            ("sslmode", &self.sslmode),
            ("sslrootcert", &self.sslrootcert),
            ("sslcert", &self.sslcert),
            ("sslkey", &self.sslkey),
        ];
        keys.into_iter()
            .filter_map(|(key, value)| Some((key, value.as_deref()?)))
    }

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
    /// `host:port`, the path of a socket, or a URL, which can contain a password.
    pub address: Secret,
    /// The ACL user.
    #[serde(alias = "username")]
    pub user: Option<String>,
    /// Whether to use TLS. A `rediss://` URL and each of the files imply it.
    pub tls: bool,
    /// Whether to check the server's certificate.
    pub tls_verify: bool,
    /// The trusted certificates, instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The client's certificate.
    pub cert_file: Option<PathBuf>,
    /// Its key.
    pub key_file: Option<PathBuf>,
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
            address: Secret::new(format!("127.0.0.1:{REDIS_PORT}")),
            user: None,
            tls: false,
            tls_verify: true,
            ca_file: None,
            cert_file: None,
            key_file: None,
            password_env: None,
            password_file: None,
            service: ServiceName::new("redis").ok(),
            timeout: ConfigDuration::secs(2),
            is_found: false,
        }
    }
}

impl RedisConfig {
    /// Returns how to reach the server, without the password of `password_env` or `password_file`.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn server(&self) -> Result<redis::Server, String> {
        let mut server: redis::Server = self.address.reveal().parse()?;
        server.user = self.user.clone().or(server.user);
        if server.tls.is_some() || self.tls || self.ca_file.is_some() || self.cert_file.is_some() {
            server.tls = Some(tls::Settings {
                verify: if self.tls_verify {
                    Verify::Issuer
                } else {
                    Verify::Nothing
                },
                ca_file: self.ca_file.clone(),
                cert_file: self.cert_file.clone(),
                key_file: self.key_file.clone(),
            });
        }
        Ok(server)
    }

    /// Returns the host and the port, unless the address is a socket.
    pub fn endpoint(&self) -> Option<(String, u16)> {
        let server = self.server().ok()?;
        let (host, port) = hale_host::address::split(server.address())?;
        Some((host.to_owned(), port))
    }
}

pub(super) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    for (i, redis) in config.redis.iter().enumerate() {
        let forms = "\"127.0.0.1:6379\", \"/run/redis/redis.sock\" or \"rediss://user@host:6379\"";
        let field = format!("redis[{i}].address");
        redis
            .server()
            .map_err(|why| Error::config(field, why, forms))?;
    }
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
        let field = match p.url {
            Some(_) => format!("postgres[{i}].url"),
            None => format!("postgres[{i}]"),
        };
        let text = p.connection_string();
        let is_url = text.starts_with("postgres://") || text.starts_with("postgresql://");
        let problem = match (&p.url, p.tls_keys().next()) {
            (Some(_), _) if !is_url => Some("not a PostgreSQL URL".to_owned()),
            (Some(_), Some((key, _))) => Some(format!("with url, {key} is one of its parameters")),
            _ => text.parse::<postgres::Address>().err(),
        };
        if let Some(problem) = problem {
            let example = "\"postgres://user@host:5432/dbname?sslmode=require\"";
            return Err(Error::config(field, problem, example));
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
