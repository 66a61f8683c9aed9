//! PostgreSQL servers.

mod config;
pub(crate) mod discovery;
pub mod sensor;

pub use config::PostgresConfig;

use super::{Info, Source, Spec};
use crate::config::{MAX_SOURCES, at_most};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info::database("postgres")
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        Spec::each(config.postgres.clone(), |server, context| async move {
            Ok(sensor::Postgres::new(server, context.evidence))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("postgres", config.postgres.len(), MAX_SOURCES)?;
        config::validate(config)
    }
}
