//! Redis servers.

mod config;
pub(crate) mod discovery;
pub mod sensor;

pub use config::RedisConfig;

use super::{Info, Source, Spec};
use crate::config::{MAX_SOURCES, at_most};
use crate::sensors::{Found, Sensor};
use crate::{Error, TelemetryConfig};
use hale_model::{HostName, Timestamp};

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

#[async_trait::async_trait]
impl Sensor for sensor::Redis {
    async fn read(&mut self, at: Timestamp) -> Found {
        Self::read(self, at).await
    }
}
