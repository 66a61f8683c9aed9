//! The types and helpers that the sensors of all sources share.

pub(crate) mod program;
pub(crate) mod reader;
pub(crate) mod status;
pub mod top;
pub mod trial;
pub mod walk;

use crate::limits::Drops;
use crate::sources::syslog::Router;
use crate::sources::syslog::receiver::Syslog;
use crate::template;
use crate::traces::Traces;
use hale_model::{
    Consumer, Event, EventKind, EventSource, Level, Sample, ServiceName, SourceStatus, Timestamp,
    TraceEvidence,
};
use serde_json::Value;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::error::Error as StdError;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{SystemTime, UNIX_EPOCH};

/// Who works takes CPU; only work that goes on for so many seconds can be too much.
pub(crate) const WORK_LASTS_S: u32 = 30;

/// What one source found in one round.
#[derive(Debug, Default)]
pub struct Found {
    /// The values.
    pub samples: Vec<Sample>,
    /// The output of a [`crate::metrics::Store`], which has applied its own limits.
    pub external: Vec<Sample>,
    /// What happened since the last round.
    pub events: Vec<Event>,
    /// Jobs that have started since the last round, by name.
    pub jobs: BTreeSet<String>,
    /// Values for the snapshot that are no series, by their path.
    pub extra: Vec<(&'static str, Value)>,
    /// What was dropped.
    pub drops: Drops,
    /// The health of the source, with one entry per address or file.
    pub status: Vec<SourceStatus>,
    /// The source saw a failure that another read must confirm.
    pub is_unconfirmed: bool,
}

/// What is known of a source before an extra collection cycle reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hint {
    /// It has changed, or has a failure to confirm.
    Changed,
    /// It is watched, and has not changed.
    Unchanged,
    /// It cannot be watched.
    Unknown,
}

/// A source.
#[derive(Debug)]
pub enum Source {
    /// CPU, memory, load, pressure, disks, network.
    System(Box<crate::sources::system::sensor::System>),
    /// Processes.
    Process(crate::sources::process::sensor::Processes),
    /// A PostgreSQL server.
    Postgres(Box<crate::sources::postgres::sensor::Postgres>),
    /// A MariaDB or MySQL server.
    Mysql(crate::sources::mysql::sensor::Mysql),
    /// A Redis server.
    Redis(crate::sources::redis::sensor::Redis),
    /// Metrics received over UDP.
    Statsd(crate::sources::statsd::receiver::Statsd),
    /// OpenTelemetry metrics, logs and traces.
    Otlp(crate::sources::otlp::receiver::Otlp),
    /// A Prometheus endpoint.
    Prometheus(Box<crate::sources::prometheus::sensor::Scraper>),
    /// Prometheus remote write.
    RemoteWrite(crate::sources::remote_write::receiver::RemoteWrite),
    /// Log files.
    Logs(crate::sources::logs::sensor::Logs),
    /// Messages received as syslog.
    Syslog(Syslog),
    /// The systemd journal.
    Journal(crate::sources::journal::sensor::Journald),
    /// Health checks.
    Health(crate::sources::health::sensor::Health),
    /// The operator's own checks.
    Checks(crate::sources::checks::sensor::Checks),
    /// The units of systemd.
    Units(crate::sources::systemd::sensor::Units),
    /// The kernel's messages.
    Kernel(crate::sources::kernel::sensor::Kernel),
    /// The sizes of directories.
    Directories(crate::sources::directories::sensor::Directories),
}

impl Source {
    /// Its name, for messages and counts.
    pub fn name(&self) -> &'static str {
        match self {
            Self::System(_) => "system",
            Self::Process(_) => "process",
            Self::Postgres(_) => "postgres",
            Self::Mysql(_) => "mysql",
            Self::Redis(_) => "redis",
            Self::Prometheus(_) => "prometheus",
            Self::RemoteWrite(_) => "remote_write",
            Self::Statsd(_) => "statsd",
            Self::Otlp(_) => "otlp",
            Self::Logs(_) => "logs",
            Self::Syslog(_) => crate::sources::syslog::SOURCE,
            Self::Journal(_) => crate::sources::journal::SOURCE,
            Self::Health(_) => "health",
            Self::Checks(_) => "checks",
            Self::Units(_) => "systemd",
            Self::Kernel(_) => "kernel",
            Self::Directories(_) => "directories",
        }
    }

    /// Whether it tells of events that should not wait for a long interval to end.
    pub fn is_quick(&self) -> bool {
        matches!(
            self,
            Self::Otlp(_)
                | Self::Logs(_)
                | Self::Syslog(_)
                | Self::Journal(_)
                | Self::Health(_)
                | Self::Kernel(_)
                | Self::Checks(_)
                | Self::Units(_)
        )
    }

    /// Reads it once. It may take long; it bounds its own waits where it can.
    pub async fn read(&mut self, at: Timestamp) -> Found {
        match self {
            Self::System(s) => Box::pin(s.read(at)).await,
            Self::Process(s) => s.read().await,
            Self::Postgres(s) => Box::pin(s.read(at)).await,
            Self::Mysql(s) => Box::pin(s.read(at)).await,
            Self::Redis(s) => Box::pin(s.read(at)).await,
            Self::Prometheus(s) => Box::pin(s.read(at)).await,
            Self::RemoteWrite(s) => Box::pin(s.read(at)).await,
            Self::Statsd(s) => s.read(at).await,
            Self::Otlp(s) => Box::pin(s.read(at)).await,
            Self::Logs(s) => s.read(at).await,
            Self::Syslog(s) => Box::pin(s.read(at)).await,
            Self::Journal(s) => s.read(at),
            Self::Health(s) => Box::pin(s.read(at)).await,
            Self::Checks(s) => Box::pin(s.read(at)).await,
            Self::Units(s) => Box::pin(s.read(at)).await,
            Self::Kernel(s) => s.read(at).await,
            Self::Directories(s) => s.read().await,
        }
    }

    /// Reads it between two full cycles. Such a cycle is discarded unless it has events, so a source
    /// keeps the samples that it cannot report again.
    pub async fn read_quick(&mut self, at: Timestamp, hint: Hint) -> Found {
        match self {
            Self::System(s) => Box::pin(s.read_links(at)).await,
            Self::Health(s) => Box::pin(s.read_quick(at)).await,
            Self::Units(s) => Box::pin(s.read_quick(at, hint)).await,
            Self::Otlp(s) => Box::pin(s.read_quick()).await,
            _ => self.read(at).await,
        }
    }

    /// Takes over the state of the sensor that this one replaces, so that a reload does not hide a
    /// fault in progress.
    pub fn inherit(&mut self, previous: &mut Self) {
        match (self, previous) {
            (Self::Health(new), Self::Health(old)) => new.inherit(old),
            (Self::Checks(new), Self::Checks(old)) => new.inherit(old),
            (Self::Units(new), Self::Units(old)) => new.inherit(old),
            (Self::Kernel(new), Self::Kernel(old)) => new.inherit(old),
            _ => {}
        }
    }

    /// Says that what the last read found was handed on: it need not be read again after a
    /// restart.
    pub async fn commit(&mut self) {
        match self {
            Self::Logs(logs) => logs.commit().await,
            Self::Journal(journal) => journal.commit().await,
            _ => {}
        }
    }

    /// Replaces the services to which the lines of a shared log are attributed.
    pub fn set_router(&mut self, router: &Router) {
        match self {
            Self::Logs(logs) => logs.set_router(router),
            Self::Syslog(syslog) => syslog.set_router(router),
            Self::Journal(journal) => journal.set_router(router),
            _ => {}
        }
    }
}

/// What sources know that explains trouble, kept for [`top::answer`].
#[derive(Debug, Default)]
pub struct Evidence {
    /// The processes that use the most CPU.
    pub cpu: Mutex<Vec<Consumer>>,
    /// The processes that hold the most memory.
    pub memory: Mutex<Vec<Consumer>>,
    /// Who holds connections, by server.
    pub connections: Mutex<BTreeMap<String, Holders>>,
    /// Directories that are known to grow: configured ones, and the data of databases.
    pub directories: Mutex<BTreeMap<PathBuf, Option<ServiceName>>>,
    /// The span aggregator, while a receiver owns one.
    traces: Mutex<Weak<Mutex<Traces>>>,
}

impl Evidence {
    /// Creates the span aggregator from which trace evidence is read until the caller drops it.
    pub fn open_traces(&self, max_series: usize) -> Arc<Mutex<Traces>> {
        let traces = Arc::new(Mutex::new(Traces::new(max_series)));
        *lock(&self.traces) = Arc::downgrade(&traces);
        traces
    }

    /// Returns the evidence in the spans received so far, for each local service that sends them.
    pub fn traces(&self) -> BTreeMap<ServiceName, TraceEvidence> {
        let traces = lock(&self.traces).upgrade();
        traces.map(|t| lock(&t).evidence()).unwrap_or_default()
    }
}

/// Who holds the connections of one database server.
#[derive(Debug, Clone, Default)]
pub struct Holders {
    /// The service that the server is.
    pub service: Option<ServiceName>,
    /// Its clients, those with the most connections first.
    pub consumers: Vec<Consumer>,
}

/// Locks; a panic elsewhere does not make what is behind the lock useless.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `read` where it may block. `None` if it panicked or the runtime ends.
pub(crate) async fn blocking<T, R>(
    state: &Arc<Mutex<T>>,
    read: impl FnOnce(&mut T) -> R + Send + 'static,
) -> Option<R>
where
    T: Send + 'static,
    R: Send + 'static,
{
    let state = Arc::clone(state);
    tokio::task::spawn_blocking(move || read(&mut lock(&state)))
        .await
        .inspect_err(|e| tracing::error!(error = %e, "sensor read was aborted"))
        .ok()
}

/// The wall clock.
pub fn now() -> Timestamp {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Timestamp::from_millis(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}

/// An event with its secrets masked and its template made.
pub(crate) fn event(
    at: Timestamp,
    kind: EventKind,
    service: Option<&ServiceName>,
    level: Level,
    message: &str,
    origin: &str,
) -> Event {
    let mut message = hale_model::redact::text(message).into_owned();
    template::truncate(&mut message, crate::fold::MAX_MESSAGE_BYTES);
    Event {
        at,
        source: source_of(kind),
        kind,
        fields: Default::default(),
        service: service.cloned(),
        level,
        template: template::template(&message),
        message,
        count: 1,
        origin: hale_model::redact::text(origin).into_owned(),
    }
}

fn source_of(kind: EventKind) -> EventSource {
    match kind {
        EventKind::Log => EventSource::Log,
        EventKind::HealthCheckFailed | EventKind::CheckFailed => EventSource::Health,
        EventKind::Kernel | EventKind::ProcessOomKilled => EventSource::Kernel,
        EventKind::UnitFailed
        | EventKind::UnitDown
        | EventKind::UnitSuspended
        | EventKind::UnitOpenFilesExhausted => EventSource::Unit,
        _ => EventSource::Sensor,
    }
}

/// An error with its causes, in one line.
pub(crate) fn chain(error: &dyn StdError) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        source = cause.source();
    }
    text
}

/// A password from an environment variable or a file, read anew at each connection so that a
/// rotated one is found.
pub(crate) fn password(
    env: Option<&str>,
    file: Option<&std::path::Path>,
) -> Result<Option<String>, String> {
    if let Some(name) = env {
        return std::env::var(name)
            .map(Some)
            .map_err(|_| format!("the environment variable {name} with the password is not set"));
    }
    let Some(path) = file else { return Ok(None) };
    hale_host::path::read_to_string(path)
        .map(|text| Some(text.trim_end_matches(['\n', '\r']).to_owned()))
        .map_err(|e| format!("the password file {} can't be read: {e}", path.display()))
}
