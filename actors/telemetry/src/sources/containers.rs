//! The state of the Docker and Podman containers that are services.

mod history;
mod sensor;

use super::{Info, Schedule, Source, Spec};
use crate::TelemetryConfig;
use hale_host::container::Reference;
use hale_model::{HostName, ServiceName};

/// The container of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct ContainerConfig {
    /// The service.
    pub service: ServiceName,
    /// Its container.
    pub container: Reference,
    /// Whether a requested stop is a fault too.
    pub keep_running: bool,
    /// Whether an exit with status 0 is no fault.
    pub may_exit: bool,
}

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            fix: Some("run the node as root, or correct the service's `container`"),
            schedule: Schedule::Polled,
            ..Info::new("containers")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let is_enabled = !config.containers.is_empty();
        let settings = is_enabled.then(|| (config.containers.clone(), config.interval.0));
        Spec::each(settings, |(watched, interval), _| async move {
            Ok(sensor::Containers::new(watched, interval))
        })
    }
}
