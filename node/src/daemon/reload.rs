//! Reloads the configuration on SIGHUP. A configuration is applied completely or not at all.

use super::node::Node;
use super::setup::{ConfigSource, resolve_mode};
use super::{NodeError, check};
use crate::config::Config;
use crate::support::{logging, text, with_causes};
use hale_model::redact::{self, Patterns};
use tokio::signal::unix::Signal;

impl Node {
    /// Reloads after each signal. Signals that arrive during a reload cause one more.
    pub(super) async fn reload_on(&self, mut hangup: Signal, mut source: ConfigSource) {
        while hangup.recv().await.is_some() {
            match self.prepare(&mut source).await {
                Ok((config, patterns)) => self.apply(config, patterns).await,
                Err(error) => {
                    let error = text::one_line(&redact::text(&error));
                    tracing::error!(
                        "failed to reload the configuration; the previous one stays in force: {error}"
                    );
                    self.config.record_failure(error);
                }
            }
        }
        std::future::pending().await
    }

    /// Reads and checks the configuration.
    async fn prepare(&self, source: &mut ConfigSource) -> Result<(Config, Patterns), String> {
        let (mut next, library) = (source.clone(), self.library.snapshot());
        let loaded = tokio::task::spawn_blocking(move || {
            let config = next.load()?;
            check(&config, &library)?;
            let patterns = config.redaction.compile()?;
            Ok((next, config, patterns))
        });
        match loaded.await.map_err(|e| e.to_string())? {
            Ok((next, config, patterns)) => {
                *source = next;
                Ok((config, patterns))
            }
            Err(NodeError::Config(error)) => Err(error.summary()),
            Err(error) => Err(with_causes(&error)),
        }
    }

    async fn apply(&self, mut config: Config, patterns: Patterns) {
        let previous = self.config.current();
        let needs_restart = config.keep_until_restart(&previous);
        resolve_mode(&mut config, &self.data);
        patterns.install();
        logging::set_level(&config.node.log_level);
        self.config.replace(config);
        self.pipeline.reconfigure(&previous).await;
        tracing::info!("reloaded the configuration");
        if !needs_restart.is_empty() {
            let keys = needs_restart.join(", ");
            tracing::warn!("these changes take effect only after a restart: {keys}");
        }
        self.config.record_success(&needs_restart);
    }
}
