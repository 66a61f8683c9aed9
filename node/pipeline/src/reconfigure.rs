//! Passes a reloaded configuration to the running actors, which keep their state. The mode, rules,
//! circuit breakers and secrets need no message: they are read at each use.

use super::{Context, Pipeline, step_helper};
use hale_config::Config;
use hale_executor::config::ExecutorConfig;
use hale_model::ServiceName;
use hale_telemetry::config::TelemetryConfig;
use std::time::Duration;

/// Timeout for replacing the sensors, which waits for the current collection cycle.
const SENSORS_TIMEOUT: Duration = Duration::from_secs(30);

impl Pipeline {
    /// Applies the configuration in force. The sensors come last, so that the other actors know a
    /// new service before its first signal arrives.
    pub async fn reconfigure(&self, previous: &Config) {
        let (context, slots) = (&self.context, &self.slots);
        let config = context.deps.config.current();
        // Reports changed tags to the ledger.
        context.pending.wake();
        let executor = Box::new(context.executor_config());
        let baseline = Box::new(config.baseline.clone());
        slots
            .executor
            .send(hale_executor::actor::Message::Reconfigure(executor));
        slots
            .decision
            .send(hale_decision::actor::Message::Software(config.software()));
        slots
            .baseline
            .send(hale_baseline::actor::Message::Reconfigure(baseline));
        if let Err(error) = context.notifier.reconfigure(&config.notify) {
            tracing::error!(%error, "failed to replace the notifiers; keeping the previous ones");
        }
        context.reload_playbooks().await;
        if config.telemetry != previous.telemetry {
            context
                .replace_sensors(&previous.telemetry, &config.telemetry)
                .await;
        }

        // Its sensors are gone by now, so they cannot open another incident.
        for service in config.retired_since(previous) {
            let retired = hale_decision::schedule::Event::Retired(service, hale_support::now());
            slots
                .decision
                .send(hale_decision::actor::Message::Event(retired));
        }
    }
}

impl Context {
    pub(super) fn executor_config(&self) -> ExecutorConfig {
        let mut config = self.deps.config.current().executor.clone();
        config.protected.push(self.deps.data_dir.clone());
        config.data_dir = std::path::absolute(&self.deps.data_dir).ok();
        config.known_good = self.known_good.store.clone();
        config.monitoring = self.known_good.monitoring.clone();
        config.step_helper = step_helper::command_line();
        config
    }

    async fn replace_sensors(&self, previous: &TelemetryConfig, next: &TelemetryConfig) {
        let message = |reply| hale_telemetry::Message::Reconfigure(Box::new(next.clone()), reply);
        let applied = self.slots.telemetry.call(SENSORS_TIMEOUT, message).await;
        if applied.is_none() {
            tracing::warn!("the sensors are busy; they will change after this collection cycle");
        }

        // The last result of a removed check would otherwise count as a failure forever.
        let (monitoring, services) = (
            &self.known_good.monitoring,
            self.deps.config.current().local_services(),
        );
        monitoring.retain(|name| services.iter().any(|service| service.as_str() == name));
        for service in services
            .iter()
            .filter(|one| has_lost_a_check(previous, next, one))
        {
            monitoring.take(service.as_str(), hale_monitor::Input::Reconfigured);
        }
    }
}

/// Returns whether one of a service's checks was changed or removed.
fn has_lost_a_check(old: &TelemetryConfig, new: &TelemetryConfig, service: &ServiceName) -> bool {
    fn lost<T: PartialEq>(old: &[T], new: &[T], is_own: impl Fn(&T) -> bool) -> bool {
        old.iter().any(|c| is_own(c) && !new.contains(c))
    }
    let is_own = |owner: &Option<ServiceName>| owner.as_ref() == Some(service);
    lost(&old.health, &new.health, |c| c.service == *service)
        || lost(&old.checks, &new.checks, |c| is_own(&c.service))
        || lost(&old.postgres, &new.postgres, |c| is_own(&c.service))
        || lost(&old.mysql, &new.mysql, |c| is_own(&c.service))
        || lost(&old.redis, &new.redis, |c| is_own(&c.service))
}
