//! Health checks of services over HTTP, TCP and Unix sockets, or by PID file.

mod config;
pub mod sensor;

pub use config::{HealthConfig, Method};

use super::{Info, Schedule, Source, Spec, Trial};
use crate::config::{MAX_SOURCES, QUICK_INTERVAL, at_most};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            trial: Trial::Read,
            fix: Some("change the check in `[[telemetry.health]]`, or the service's `health_url`"),
            schedule: Schedule::Polled,
            ..Info::new("health")
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let mut checks = config.health.clone();
        for check in checks.iter_mut().filter(|check| check.pid_file.is_some()) {
            let service = config.services.iter().find(|s| s.name == check.service);
            check.unit = service.and_then(|service| service.unit.clone());
        }
        let interval = config.interval.0.min(QUICK_INTERVAL);
        let settings = (!checks.is_empty()).then_some((checks, interval));
        Spec::each(settings, |(checks, interval), context| async move {
            let sensor = sensor::Health::new(&checks, interval)?;
            Ok(sensor.reporting_to(context.monitoring))
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        at_most("health", config.health.len(), MAX_SOURCES)?;
        config::validate(config)
    }

    fn credential_problem(&self, config: &TelemetryConfig) -> Option<(String, String)> {
        config.health.iter().enumerate().find_map(|(i, check)| {
            let why = check.request()?.read_access().err()?.to_string();
            Some((format!("health[{i}]"), why))
        })
    }
}
