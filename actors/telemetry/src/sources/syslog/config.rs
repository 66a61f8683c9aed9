//! The section `[telemetry.syslog]`.

use crate::error::Error;
use crate::receivers::access::Access;
use core::net::SocketAddr;
use hale_model::{Level, ServiceName};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The syslog listener.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SyslogConfig {
    /// The address for UDP.
    pub udp: Option<SocketAddr>,
    /// The address for TCP.
    pub tcp: Option<SocketAddr>,
    /// The file with the token that each message must carry.
    pub token_file: Option<PathBuf>,
    /// The environment variable with that token.
    pub token_env: Option<String>,
    /// Messages below this level are only counted.
    pub min_level: Level,
    /// The service of each program whose name does not identify it.
    pub programs: BTreeMap<String, ServiceName>,
}

impl Default for SyslogConfig {
    fn default() -> Self {
        Self {
            udp: None,
            tcp: None,
            token_file: None,
            token_env: None,
            min_level: Level::Warning,
            programs: BTreeMap::new(),
        }
    }
}

impl SyslogConfig {
    /// Returns the token's keys.
    pub fn access(&self) -> Access {
        Access {
            token_file: self.token_file.clone(),
            token_env: self.token_env.clone(),
            ..Access::default()
        }
    }

    /// Checks that there is an address, and a token if other hosts can reach it.
    pub(crate) fn validate(&self) -> Result<(), Error> {
        if self.udp.is_none() && self.tcp.is_none() {
            let expected = "udp or tcp, such as udp = \"127.0.0.1:5514\"";
            return Err(Error::config("syslog", "no address is set", expected));
        }
        let mut addresses = self.udp.into_iter().chain(self.tcp);
        addresses.try_for_each(|address| self.access().validate("syslog", address))
    }
}
