//! The sources of telemetry, one folder each.
//!
//! Within a folder, only `sensor`, `receiver` and `discovery` perform I/O. The configuration and
//! the parsers are pure.

pub mod aws;
pub mod checks;
pub(crate) mod clients;
pub(crate) mod containers;
pub(crate) mod directories;
pub mod health;
pub mod journal;
pub(crate) mod kernel;
pub mod kubernetes;
pub mod logs;
pub mod mysql;
pub mod otlp;
pub mod postgres;
pub(crate) mod process;
pub mod prometheus;
pub mod redis;
pub(crate) mod remote_write;
pub(crate) mod statsd;
pub(crate) mod syslog;
pub(crate) mod system;
pub(crate) mod systemd;

pub(crate) use crate::sensors::source::{Context, Schedule};
pub use crate::sensors::source::{Info, Listener, Protocol, Source, Spec, Trial};

use crate::{TelemetryConfig, sensors};
use hale_model::SourceStatus;
use hale_services::Monitoring;

/// Every source, in the order of `hale status`. Kubernetes and AWS have no sensor in the actor,
/// because one node reads them for the whole cluster.
pub static ALL: &[&dyn Source] = &[
    &system::Definition,
    &process::Definition,
    &postgres::Definition,
    &mysql::Definition,
    &redis::Definition,
    &prometheus::Definition,
    &remote_write::Definition,
    &statsd::Definition,
    &otlp::Definition,
    &logs::Definition,
    &syslog::Definition,
    &journal::Definition,
    &health::Definition,
    &checks::Definition,
    &clients::Definition,
    &systemd::Definition,
    &containers::Definition,
    &kernel::Definition,
    &directories::Definition,
    &kubernetes::Definition,
    &aws::Definition,
];

/// Reads each source with [`Trial::Read`] once, without a node. Stores nothing.
pub async fn read_once(config: &TelemetryConfig, monitoring: &Monitoring) -> Vec<SourceStatus> {
    let readable = ALL.iter().filter(|s| s.info().trial == Trial::Read);
    let specs: Vec<_> = readable.flat_map(|s| s.specs(config, &[])).collect();
    let mut status = Vec::new();
    for spec in specs {
        let context = Context {
            monitoring: monitoring.clone(),
            ..Context::default()
        };

        // Only invalid settings keep a sensor from starting, and validation reports those.
        if let Ok(mut sensor) = (spec.start)(context).await {
            status.extend(sensor.read(sensors::now()).await.status);
        }
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_setting_changes_only_the_specs_that_depend_on_it() {
        let config = |key: &str, value| -> TelemetryConfig {
            let mut config = json!({"systemd": true, "mysql": [{}], "redis": [{}]});
            config[key] = value;
            serde_json::from_value(config).unwrap()
        };
        let before = config("kernel", json!(true));
        let changed = |key, value| -> Vec<_> {
            let after = config(key, value);
            let differs = |s: &&&dyn Source| s.specs(&before, &[]) != s.specs(&after, &[]);
            ALL.iter().filter(differs).map(|s| s.info().name).collect()
        };
        assert!(changed("tags", json!({"role": "primary"})).is_empty());
        assert_eq!(changed("redis", json!([{"timeout": "9s"}])), ["redis"]);
        assert_eq!(changed("interval", json!("7s")), ["mysql", "systemd"]);
    }
}
