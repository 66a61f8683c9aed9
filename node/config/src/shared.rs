//! The configuration in force, which a reload replaces.

use super::Config;
use hale_api::ConfigStatus;
use hale_model::sync::lock;
use hale_support::now;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

/// The configuration in force and the result of the last reload, shared between clones.
#[derive(Debug, Clone)]
pub struct SharedConfig {
    current: watch::Sender<Arc<Config>>,
    status: Arc<Mutex<ConfigStatus>>,
}

impl SharedConfig {
    /// Shares a configuration that was read from `file`.
    pub fn new(config: Config, file: Option<&Path>) -> Self {
        let status = ConfigStatus {
            file: file.map(|path| path.display().to_string()),
            loaded_at: Some(now()),
            ..ConfigStatus::default()
        };
        Self {
            current: watch::Sender::new(Arc::new(config)),
            status: Arc::new(Mutex::new(status)),
        }
    }

    /// Returns the configuration in force. A later reload does not change the returned value.
    pub fn current(&self) -> Arc<Config> {
        Arc::clone(&self.current.borrow())
    }

    /// Returns a receiver that wakes after every accepted reload, even if no value changed.
    pub fn subscribe(&self) -> watch::Receiver<Arc<Config>> {
        self.current.subscribe()
    }

    /// Puts a validated configuration in force.
    pub fn replace(&self, config: Config) {
        self.current.send_replace(Arc::new(config));
    }

    /// Notes a reload, with the changed keys that only a restart applies.
    pub fn record_success(&self, needs_restart: &[&str]) {
        let mut status = lock(&self.status);
        status.loaded_at = Some(now());
        status.reloads += 1;
        status.error = None;
        status.needs_restart = needs_restart.iter().map(|key| (*key).into()).collect();
    }

    /// Notes why a reload was rejected.
    pub fn record_failure(&self, error: String) {
        let mut status = lock(&self.status);
        status.rejected_reloads += 1;
        status.error = Some(error);
    }

    /// Returns the result of the latest reload.
    pub fn status(&self) -> ConfigStatus {
        lock(&self.status).clone()
    }
}
