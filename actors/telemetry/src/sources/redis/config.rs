//! The section `[[telemetry.redis]]`.

use crate::config::{Secret, TelemetryConfig, unique_names};
use crate::error::Error;
use hale_host::clients::redis;
use hale_host::tls::{self, Verify};
use hale_model::products::REDIS_PORT;
use hale_model::{ConfigDuration, ServiceName};
use serde::Deserialize;
use std::path::PathBuf;

/// A Redis server.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedisConfig {
    /// The value of the label `instance`, which distinguishes several servers.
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
    /// The server's service.
    pub service: Option<ServiceName>,
    /// The response timeout.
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

pub(crate) fn validate(config: &TelemetryConfig) -> Result<(), Error> {
    for (i, redis) in config.redis.iter().enumerate() {
        let forms = "\"127.0.0.1:6379\", \"/run/redis/redis.sock\" or \"rediss://user@host:6379\"";
        let field = format!("redis[{i}].address");
        redis
            .server()
            .map_err(|why| Error::config(field, why, forms))?;
    }
    unique_names("redis", config.redis.iter().map(|r| r.name.as_deref()))
}
