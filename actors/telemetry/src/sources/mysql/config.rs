//! The section `[[telemetry.mysql]]`.

use crate::config::{TelemetryConfig, unique_names};
use crate::error::Error;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;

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

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    unique_names("mysql", config.mysql.iter().map(|m| m.name.as_deref()))
}
