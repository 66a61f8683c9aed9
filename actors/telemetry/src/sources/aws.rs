//! Reads CloudWatch metrics, and EventBridge events from an SQS queue.

mod config;
mod events;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod points;
mod sensor;
#[cfg(test)]
mod tests;

pub use config::{AwsConfig, MetricConfig};
pub use sensor::run;

use super::{Info, Source, Trial};
use crate::{Error, TelemetryConfig};

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            trial: Trial::NeedsNode,
            ..Info::new("aws")
        }
    }

    fn is_enabled(&self, config: &TelemetryConfig) -> bool {
        config.aws.is_some()
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        config.aws.iter().try_for_each(AwsConfig::validate)
    }
}
