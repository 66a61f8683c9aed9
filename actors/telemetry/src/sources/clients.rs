//! What the clients of each service receive, from [`hale_services::served`].

mod sensor;

use super::{Info, Schedule, Source, Spec, Trial};
use crate::TelemetryConfig;
use hale_model::{HostName, ServiceName};
use serde_json::{Map, Value};
use std::path::Path;

/// A service whose clients are observed.
#[derive(Debug, Clone, PartialEq)]
pub struct ClientsConfig {
    /// The service.
    pub service: ServiceName,
    /// Its settings.
    pub settings: Map<String, Value>,
    /// The local service to which it forwards all requests.
    pub upstream: Option<ServiceName>,
    /// The sensors that test it as a client would, in words.
    pub sensors: Vec<&'static str>,
}

pub(super) struct Definition;

impl Source for Definition {
    fn info(&self) -> Info {
        Info {
            trial: Trial::Read,
            fix: Some("correct the service's `access_log`"),
            schedule: Schedule::Polled,
            ..Info::new(sensor::NAME)
        }
    }

    fn specs(&self, config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        let services = Some(config.clients.clone()).filter(|all| !all.is_empty());
        let settings = services.zip(Some(config.redis.clone()));
        Spec::each(settings, |(services, redis), context| async move {
            let directory = context.log_positions.as_deref().and_then(Path::parent);
            Ok(
                sensor::Clients::start(services, redis, context.monitoring.clone(), directory)
                    .await,
            )
        })
    }
}
