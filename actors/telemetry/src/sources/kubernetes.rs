//! Reads node conditions, Warning events and the states of workloads from the Kubernetes API.

mod config;
mod events;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod labels;
mod nodes;
mod objects;
mod sensor;
#[cfg(test)]
mod tests;
mod workloads;

pub use config::KubernetesConfig;
pub use sensor::run;

use super::{Info, Source, Trial};
use crate::{Error, TelemetryConfig};

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            trial: Trial::NeedsNode,
            ..Info::new("kubernetes")
        }
    }

    fn is_enabled(&self, config: &TelemetryConfig) -> bool {
        config.kubernetes.is_some()
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        config.kubernetes.iter().try_for_each(|k| k.validate())
    }

    fn credential_problem(&self, config: &TelemetryConfig) -> Option<(String, String)> {
        let cause = config.kubernetes.as_ref()?.check().err()?;
        Some(("kubernetes".to_owned(), cause))
    }
}
