//! Log files.

mod config;
pub mod sensor;

pub use config::LogConfig;

use super::{Info, Schedule, Source, Spec, Trial};
use crate::config::{MAX_SOURCES, at_most};
use crate::sensors::{Sensor, Waker};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            trial: Trial::Read,
            fix: Some(
                "let the node's user read the file, or correct `path` in `[[telemetry.logs]]`",
            ),
            schedule: Schedule::Polled,
            waker: Some(Waker::files),
            reads_logs: true,
            ..Info::new("logs")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let settings = (config.logs.clone(), config.limits.clone());
        let settings = (!config.logs.is_empty()).then_some(settings);
        Spec::each(settings, |(configs, limits), context| async move {
            let mut logs = sensor::Logs::new(configs, limits, context.log_positions);
            logs.set_router(&context.router);
            Ok(logs)
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("logs", config.named_logs().count(), MAX_SOURCES)?;
        let mut logs = config.named_logs().enumerate();
        logs.try_for_each(|(i, log)| config::validate(i, log))
    }
}
