//! The interface by which a source describes its configuration and its sensors.

use crate::config::TelemetryConfig;
use crate::error::Error;
use crate::sensors::{Evidence, Sensor, Waker};
use crate::sources::syslog::Router;
use core::net::SocketAddr;
use hale_model::HostName;
use hale_model::port::Later;
use std::any::Any;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::Notify;

/// A kind of telemetry. [`crate::sources::ALL`] lists the implementations.
pub trait Source: Sync {
    /// Returns the properties that do not depend on the configuration.
    fn info(&self) -> Info;

    /// Returns the sensors that the configuration enables. `hosts` are this host's names.
    fn specs(&self, _config: &TelemetryConfig, _hosts: &[HostName]) -> Vec<Spec> {
        Vec::new()
    }

    /// Returns whether the configuration enables the source.
    fn is_enabled(&self, config: &TelemetryConfig) -> bool {
        !self.specs(config, &[]).is_empty()
    }

    /// Validates the source's section, without I/O.
    fn validate(&self, _config: &TelemetryConfig) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the first section whose secrets or certificates are unreadable, and the cause.
    fn credential_problem(&self, _config: &TelemetryConfig) -> Option<(String, String)> {
        None
    }

    /// Returns the addresses that the source binds.
    fn listeners(&self, _config: &TelemetryConfig) -> Vec<Listener> {
        Vec::new()
    }
}

/// The fixed properties of a source.
#[derive(Clone, Copy, Default)]
pub struct Info {
    /// The name in statuses and counters.
    pub name: &'static str,
    /// How `hale doctor` checks the source while no node runs.
    pub trial: Trial,
    /// The advice of `hale doctor` if the source fails. `{name}` stands for its name.
    pub fix: Option<&'static str>,
    /// Whether the source is on by default although some hosts deny it. A failure is a warning.
    pub is_optional: bool,
    pub(crate) schedule: Schedule,
    pub(crate) waker: Option<NewWaker>,
    /// Whether its sensors need [`Sensor::set_router`] and [`Sensor::commit`].
    pub(crate) reads_logs: bool,
    /// Whether a second sensor samples faster during an incident. That must not load a service.
    pub(crate) has_spare: bool,
}

type NewWaker = fn(&Arc<Notify>) -> std::io::Result<Waker>;

impl Info {
    pub(crate) fn new(name: &'static str) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    pub(crate) fn database(name: &'static str) -> Self {
        let fix = "start the server, or correct its address and credentials in \
                   `[[telemetry.{name}]]`; a password variable must also be set for this command";
        Self {
            trial: Trial::Read,
            fix: Some(fix),
            ..Self::new(name)
        }
    }

    pub(crate) fn receiver(name: &'static str) -> Self {
        Self {
            fix: Some("free the port, or correct `telemetry.{name}`, and restart the node"),
            ..Self::new(name)
        }
    }
}

/// When a source is read between regular cycles.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Schedule {
    /// Only after its waker fires or to confirm a failure. Such a read may cover only a part.
    #[default]
    Regular,
    /// Also while an incident is followed. Its waker announces all of its events.
    Woken,
    /// In every extra cycle, and at least every 2 s.
    Polled,
}

/// How a source is checked while no node runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Trial {
    /// There is nothing to read in advance.
    #[default]
    None,
    /// It is read once.
    Read,
    /// A read would run commands, consume messages or need the cluster's lease.
    NeedsNode,
}

/// A listener's configuration key, protocol and address, if that is set.
pub type Listener = (&'static str, Protocol, Option<SocketAddr>);

/// The transport protocol of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
}

/// What a sensor shares with the actor. The default is detached from it, and stores nothing.
#[derive(Clone, Default)]
pub(crate) struct Context {
    pub(crate) evidence: Arc<Evidence>,
    pub(crate) wake: Arc<Notify>,
    pub(crate) router: Router,
    pub(crate) monitoring: hale_services::Monitoring,
    pub(crate) log_positions: Option<PathBuf>,
}

type Starting = Later<Result<Box<dyn Sensor>, Error>>;

/// The settings and the constructor of one sensor. A reload keeps each sensor whose settings are
/// unchanged, with its connections and counters.
#[derive(Clone)]
pub struct Spec {
    settings: Arc<dyn Any + Send + Sync>,
    equals: fn(&dyn Any, &dyn Any) -> bool,
    pub(crate) start: Arc<dyn Fn(Context) -> Starting + Send + Sync>,
}

impl Spec {
    /// Returns one specification per item of `settings`. `start` cannot capture variables, so a
    /// sensor cannot depend on a setting that a reload does not compare.
    pub(crate) fn each<T, S, F>(
        settings: impl IntoIterator<Item = T>,
        start: fn(T, Context) -> F,
    ) -> Vec<Self>
    where
        T: Any + Clone + PartialEq + Send + Sync,
        S: Sensor,
        F: Future<Output = Result<S, Error>> + Send + 'static,
    {
        let spec = |settings: T| Self {
            settings: Arc::new(settings.clone()),
            equals: |a, b| a.downcast_ref::<T>() == b.downcast_ref::<T>(),
            start: Arc::new(move |context| -> Starting {
                let starting = start(settings.clone(), context);
                Box::pin(async move { Ok(Box::new(starting.await?) as Box<dyn Sensor>) })
            }),
        };
        settings.into_iter().map(spec).collect()
    }
}

impl PartialEq for Spec {
    fn eq(&self, other: &Self) -> bool {
        (self.equals)(&*self.settings, &*other.settings)
    }
}
