//! The kernel's messages: OOM kills, disk errors and hung tasks.

pub(crate) mod report;
mod sensor;

use super::{Info, Schedule, Source, Spec};
use crate::TelemetryConfig;
use crate::sensors::Waker;
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            fix: Some("let the node read /dev/kmsg, or set `kernel = false` in `[telemetry]`"),
            is_optional: true,
            schedule: Schedule::Woken,
            waker: Some(Waker::kernel_log),
            ..Info::new("kernel")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let owners = || (config.services.clone(), config.containers.clone());
        Spec::each(
            config.kernel.then(owners),
            |(services, containers), _| async move { Ok(sensor::Kernel::new(services, containers)) },
        )
    }
}
