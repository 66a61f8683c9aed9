//! The operator's own checks: programs that follow the monitoring plugin interface.

mod config;
mod plugin;
mod sensor;

pub use config::CheckConfig;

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
        Spec::each(settings, |(checks, interval), _| async move {
            Ok(sensor::Checks::new(&checks, interval))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("checks", config.checks.len(), MAX_SOURCES)?;
        config::validate(config)
    }
}
