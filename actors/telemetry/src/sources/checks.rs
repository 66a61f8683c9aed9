//! The operator's own checks: programs that follow the monitoring plugin interface, and heartbeats.

mod config;
mod heartbeat;
mod outcome;
mod plugin;
mod schedule;
mod sensor;

pub use config::CheckConfig;
pub use outcome::try_program;

use super::{Info, Schedule, Source, Spec, Trial};
use crate::config::{MAX_SOURCES, at_most};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            trial: Trial::NeedsNode,
            schedule: Schedule::Polled,
            ..Info::new("checks")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let checks = config.checks.clone();
        let settings = (!checks.is_empty()).then_some((checks, config.interval.0));
        Spec::each(settings, |(checks, interval), context| async move {
            Ok(sensor::Checks::new(&checks, interval, &context.monitoring))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("checks", config.checks.len(), MAX_SOURCES)?;
        config::validate(config)
    }
}
