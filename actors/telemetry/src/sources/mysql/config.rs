//! The section `[[telemetry.mysql]]`.

use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;

/// A MariaDB or MySQL server, which is queried through its client program.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MysqlConfig {
    /// The value of the label `instance`, which distinguishes several servers.
    pub name: Option<String>,
    /// The client program.
    pub client: String,
    /// The client's connection options, such as `["--defaults-file=/etc/hale/mysql.cnf"]`. By
    /// default it uses the standard socket and the node's account.
    pub connect: Vec<String>,
    /// The server's service.
    pub service: Option<ServiceName>,
    /// The response timeout.
    pub timeout: ConfigDuration,
    /// Whether discovery added this sensor.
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
