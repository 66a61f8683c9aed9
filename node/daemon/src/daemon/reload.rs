//! Reloads the configuration on SIGHUP, and when discovery finds or forgets a server. A
//! configuration is applied completely or not at all.

use super::node::Node;
use super::setup::{ConfigSource, resolve_mode};
use super::{Discovery, NodeError, check};
use hale_config::Config;
use hale_model::error::with_causes;
use hale_model::redact::{self, Patterns};
use hale_storage::data_dir;
use hale_support::{logging, text};
use tokio::signal::unix::Signal;

impl Node {
    /// Reloads after each signal, and scans for servers in between. Signals that arrive during a
    /// reload cause one more.
    pub(super) async fn reload_on(&self, mut hangup: Signal, mut source: ConfigSource) {
        let is_unset = self.config.current().telemetry.discover.is_none();
        if is_unset && !data_dir::discovers(self.data.path()) {
            tracing::info!(
                "an earlier version created the data directory, so this node watches only what \
                 is configured; see `hale discover`, and set `discover = true` in [telemetry]"
            );
        }
        let mut recorded = Discovery::default();
        loop {
            source.discovery.record(&recorded, &self.data);
            recorded.clone_from(&source.discovery);
            let interval = self.config.current().telemetry.interval.0;
            tokio::select! {
                Some(()) = hangup.recv() => self.reload(&mut source).await,
                () = source.discovery.pause(interval), if source.discovers() => Box::pin(self.rediscover(&mut source)).await,
                else => std::future::pending().await,
            }
        }
    }

    async fn reload(&self, source: &mut ConfigSource) {
        match self.prepare(source).await {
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

    async fn rediscover(&self, source: &mut ConfigSource) {
        let (mut next, deploys) = (source.clone(), self.pipeline.deploys());
        (next.discovery.deploying, next.discovery.replaced) =
            (deploys.services(), deploys.replaced());
        let scanned = tokio::task::spawn_blocking(move || (next.rediscover(), next));
        if let Ok((config, next)) = scanned.await {
            *source = next;
            if let Some(config) = config {
                self.replace_config(config).await;
            }
        }
    }

    /// Reads and checks the configuration.
    async fn prepare(&self, source: &mut ConfigSource) -> Result<(Config, Patterns), String> {
        let (mut next, library) = (source.clone(), self.library.snapshot());
        let loaded = tokio::task::spawn_blocking(move || {
            let config = next.load_and_discover()?;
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

    /// Puts a configuration in force, and returns the changed keys that need a restart.
    async fn replace_config(&self, mut config: Config) -> Vec<&'static str> {
        let previous = self.config.current();
        let needs_restart = config.keep_until_restart(&previous);
        resolve_mode(&mut config, &self.data);
        logging::set_level(&config.node.log_level);
        self.config.replace(config);
        self.pipeline.reconfigure(&previous).await;
        needs_restart
    }

    async fn apply(&self, config: Config, patterns: Patterns) {
        patterns.install();
        let needs_restart = self.replace_config(config).await;
        tracing::info!("reloaded the configuration");
        if !needs_restart.is_empty() {
            let keys = needs_restart.join(", ");
            tracing::warn!("these changes take effect only after a restart: {keys}");
        }
        self.config.record_success(&needs_restart);
    }
}
