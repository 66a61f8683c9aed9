//! The section `[[telemetry.postgres]]`.

use crate::config::{Secret, TelemetryConfig, unique_names};
use crate::error::Error;
use hale_host::clients::postgres;
use hale_model::products::POSTGRESQL_PORT;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::path::PathBuf;

/// A PostgreSQL server. Its user needs the role `pg_monitor` to see other users' sessions.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PostgresConfig {
    /// The value of the label `instance`, which distinguishes several servers.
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
    /// The server's service.
    pub service: Option<ServiceName>,
    /// The response timeout.
    pub timeout: ConfigDuration,
    /// An application's query that runs longer causes an event. If unset, only the baseline applies.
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

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    let all = &config.postgres;
    unique_names("postgres", all.iter().map(|p| p.name.as_deref()))?;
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
            _ => text.parse::<postgres::Address>().err().map(String::from),
        };
        if let Some(problem) = problem {
            let example = "\"postgres://user@host:5432/dbname?sslmode=require\"";
            return Err(Error::config(field, problem, example));
        }
    }
    Ok(())
}
