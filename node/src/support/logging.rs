//! Logging to standard error, as text or JSON.

use std::io::IsTerminal;
use tracing_subscriber::EnvFilter;

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LogFormat {
    /// One human-readable line per event.
    #[default]
    Text,
    /// One JSON object per event.
    Json,
}

/// Starts logging at `level`. `HALE_LOG` overrides it, in `tracing`'s filter syntax. Later calls
/// have no effect.
pub(crate) fn start(level: &str, format: LogFormat) {
    // openraft logs every vote and lost message, which are normal; the ledger reports its failures.
    // ractor_cluster warns whenever a session ends, which is normal too.
    let filter = EnvFilter::try_from_env("HALE_LOG").unwrap_or_else(|_| {
        EnvFilter::new(format!(
            "{level},openraft=off,sled=warn,ractor=warn,ractor_cluster=error"
        ))
    });
    let out = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        .with_target(false);
    let started = match format {
        LogFormat::Text => out.try_init(),
        LogFormat::Json => out.json().try_init(),
    };
    if started.is_err() {
        tracing::debug!("logging is already initialized");
    }
}
