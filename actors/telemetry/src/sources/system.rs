//! CPU, memory, load, pressure, disks, file systems and network interfaces.

mod rates;
mod sensor;

use super::{Info, Source, Spec};
use crate::TelemetryConfig;
use crate::sensors::Waker;
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            waker: Some(Waker::links),
            has_spare: true,
            ..Info::new("system")
        }
    }

    fn specs(&self, _config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        Spec::each([()], |(), _| async { Ok(sensor::System::new()) })
    }
}
