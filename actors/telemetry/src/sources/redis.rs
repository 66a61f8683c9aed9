//! Redis servers.

mod config;
pub(crate) mod discovery;
pub mod sensor;

pub use config::RedisConfig;

use super::{Info, Source, Spec};
use crate::config::{MAX_SOURCES, at_most};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info::database("redis")
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        Spec::each(config.redis.clone(), |server, _| async move {
            Ok(sensor::Redis::new(server))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("redis", config.redis.len(), MAX_SOURCES)?;
        config::validate(config)
    }
}
