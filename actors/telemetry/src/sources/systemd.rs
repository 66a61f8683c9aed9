//! The state of systemd units.

mod sensor;

use super::{Info, Schedule, Source, Spec};
use crate::TelemetryConfig;
use crate::sensors::Waker;
use hale_model::HostName;
use std::collections::BTreeSet;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            fix: Some("let the node run systemctl, or set `systemd = false` in `[telemetry]`"),
            is_optional: true,
            schedule: Schedule::Polled,
            waker: Some(Waker::units),
            ..Info::new("systemd")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let is_enabled = config.systemd.unwrap_or_else(hale_host::systemd::is_booted);
        let checked: BTreeSet<_> = config.health.iter().map(|h| h.service.clone()).collect();
        let settings = is_enabled.then(|| {
            (
                config.services.clone(),
                checked,
                config.may_exit.clone(),
                config.interval.0,
            )
        });
        Spec::each(
            settings,
            |(services, checked, may_exit, interval), _| async move {
                let mut sensor = sensor::Units::new(services, checked, interval);
                sensor.may_exit = may_exit;
                Ok(sensor)
            },
        )
    }
}
