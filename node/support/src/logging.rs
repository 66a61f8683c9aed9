//! Logging to standard error, as text or JSON.

use std::io::{self, Write};
use std::sync::OnceLock;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, fmt, reload};

static FILTER: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    /// One human-readable line per event.
    #[default]
    Text,
    /// One JSON object per event.
    Json,
}

/// Standard error without control codes. Any field of an event may quote a service, and the log is
/// read on a terminal sooner or later.
struct Escaping;

impl Write for Escaping {
    /// Receives one whole event.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let escaped = crate::text::escape(&String::from_utf8_lossy(event));
        io::stderr().write_all(escaped.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Starts logging at `level`. `HALE_LOG` overrides it, in `tracing`'s filter syntax. Later calls
/// have no effect.
pub fn start(level: &str, format: LogFormat) {
    let (filter, handle) = reload::Layer::new(filter(level));
    let registry = Registry::default().with(filter);
    let out = fmt::layer()
        .with_writer(|| Escaping)
        .with_ansi(false)
        .with_target(false);
    let started = match format {
        LogFormat::Text => registry.with(out).try_init(),
        LogFormat::Json => registry.with(out.json()).try_init(),
    };
    if started.is_err() || FILTER.set(handle).is_err() {
        tracing::debug!("logging is already initialized");
    }
}

/// Changes the level, unless `HALE_LOG` overrides it.
pub fn set_level(level: &str) {
    if let Some(Err(error)) = FILTER.get().map(|handle| handle.reload(filter(level))) {
        tracing::warn!(%error, "failed to change the log level");
    }
}

fn filter(level: &str) -> EnvFilter {
    // openraft logs every vote and lost message, which are normal; the ledger reports its failures.
    // ractor_cluster warns whenever a session ends, which is normal too.
    EnvFilter::try_from_env("HALE_LOG").unwrap_or_else(|_| {
        EnvFilter::new(format!(
            "{level},openraft=off,sled=warn,ractor=warn,ractor_cluster=error"
        ))
    })
}
