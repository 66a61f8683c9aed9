//! Process counts by state, and the largest users of CPU and memory.

mod sensor;

use super::{Info, Source, Spec};
use crate::TelemetryConfig;
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            has_spare: true,
            ..Info::new("process")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        Spec::each([config.services.clone()], |services, context| async move {
            Ok(sensor::Processes::new(services, context.evidence))
        })
    }
}
