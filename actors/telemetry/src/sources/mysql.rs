//! MariaDB and MySQL servers.

mod config;
pub(crate) mod discovery;
pub mod sensor;

pub use config::MysqlConfig;

use super::{Info, Source, Spec};
use crate::config::{MAX_SOURCES, at_most, unique_names};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info::database("mysql")
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let settings = config.mysql.iter().map(|s| (s.clone(), config.interval.0));
        Spec::each(settings, |(server, interval), _| async move {
            Ok(sensor::Mysql::new(server, interval))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("mysql", config.mysql.len(), MAX_SOURCES)?;
        unique_names("mysql", config.mysql.iter().map(|m| m.name.as_deref()))
    }
}
