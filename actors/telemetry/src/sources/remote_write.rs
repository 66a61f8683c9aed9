//! Prometheus remote write, versions 1.0 and 2.0.

mod config;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;
mod ingester;
mod native;
mod receiver;
mod wire;

pub(crate) use config::RemoteWriteConfig;
pub(crate) use ingester::{Ingester, Outcome, Version};

use super::prometheus::Ownership;
use super::{Info, Listener, Protocol, Source, Spec};
use crate::metrics::{Limits, Value};
use crate::{Error, TelemetryConfig};
use hale_model::HostName;

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info::receiver("remote_write")
    }

    fn specs(&self, config: &TelemetryConfig, hosts: &[HostName]) -> Vec<Spec> {
        let (limits, own) = (Limits::from(&config.limits), Ownership(hosts.to_vec()));
        let settings = config.remote_write.clone().map(|r| (r, limits, own));
        Spec::each(settings, |(config, limits, own), _| async move {
            Ok(receiver::RemoteWrite::start(&config, limits, own).await)
        })
    }

    fn validate(&self, config: &TelemetryConfig) -> Result<(), Error> {
        config::validate(config)
    }

    fn credential_problem(&self, config: &TelemetryConfig) -> Option<(String, String)> {
        let cause = config.remote_write.as_ref()?.access().check().err()?;
        Some(("remote_write".to_owned(), cause))
    }

    fn listeners(&self, config: &TelemetryConfig) -> Vec<Listener> {
        let address = config.remote_write.as_ref().map(|r| r.listen);
        vec![("telemetry.remote_write.listen", Protocol::Tcp, address)]
    }
}

/// The NaN with which Prometheus marks the end of a series.
const STALE_MARKER: u64 = 0x7ff0_0000_0000_0002;

fn number(value: f64) -> Value<'static> {
    match value.to_bits() {
        STALE_MARKER => Value::Stale,
        _ => Value::Number(value),
    }
}
