//! The audit log's background work on this node: archiving, pruning and outside witnesses.

mod archiver;
mod lag;
mod pruner;
mod witness;

pub use witness::Witnesses;

use hale_api::ArchiveView;
use hale_audit::archive::{Archive, ArchiveError};
use hale_audit::log::Segments;
use hale_config::audit::AuditConfig;
use hale_consensus::{Consensus, SegmentChain};
use hale_model::ledger::Receipt;
use hale_model::sync::lock;
use lag::Lag;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::task::JoinSet;

/// An archive that is further behind than this is a problem in `hale status`.
const MAX_LAG: Duration = Duration::from_secs(60);

/// The local log with its archives.
pub struct AuditLog {
    chain: Arc<SegmentChain>,
    /// The configured archives.
    pub archives: Vec<Archive>,
    /// One for each archive.
    progress: Vec<Mutex<Progress>>,
    /// The reason why pruning last failed.
    prune_error: Mutex<Option<String>>,
    config: AuditConfig,
}

/// This node's view of one archive.
#[derive(Default)]
struct Progress {
    /// Whether this node knows the cursor. Only members of the Raft group know that of a directory.
    is_known: bool,
    cursor: Option<Receipt>,
    lag: Lag,
    error: Option<String>,
    lifecycle_error: Option<String>,
}

impl Progress {
    fn archived(&self) -> u64 {
        self.cursor.as_ref().map_or(0, |cursor| cursor.end)
    }
}

/// Returns the configured archives, the directory first because it is the cheaper to read.
pub fn archives(config: &AuditConfig) -> Result<Vec<Archive>, ArchiveError> {
    let directory = config
        .directory
        .iter()
        .map(|d| Ok(Archive::directory(&d.path)));
    let bucket = config
        .s3
        .iter()
        .map(|s3| Archive::s3(&s3.settings(), Handle::current()));
    directory.chain(bucket).collect()
}

impl AuditLog {
    /// Opens the configured archives.
    pub fn new(config: &AuditConfig, chain: Arc<SegmentChain>) -> Result<Self, ArchiveError> {
        let archives = archives(config)?;
        Ok(Self {
            chain,
            progress: archives.iter().map(|_| Mutex::default()).collect(),
            archives,
            prune_error: Mutex::default(),
            config: config.clone(),
        })
    }

    /// Starts the background tasks. They run until the returned set is dropped.
    pub fn start(self: &Arc<Self>, consensus: &Arc<Consensus>) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for index in 0..self.archives.len() {
            tasks.spawn(archiver::run(
                Arc::clone(self),
                index,
                Arc::clone(consensus),
            ));
        }
        tasks.spawn(pruner::summarize(Arc::clone(self)));
        if let Some(age) = self.config.prune_after.0 {
            tasks.spawn(pruner::run(Arc::clone(self), age));
        }
        tasks
    }

    /// Runs blocking work on the log.
    async fn with_log<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self, &Segments) -> Result<T, hale_audit::AuditError> + Send + 'static,
    ) -> Result<T, String> {
        let this = Arc::clone(self);
        let log = self.chain.segments().map_err(|e| e.to_string())?;
        let result = tokio::task::spawn_blocking(move || work(&this, &log)).await;
        result
            .map_err(|e| e.to_string())?
            .map_err(|e| e.to_string())
    }

    /// Returns the state of each archive, for a log of `entries` entries.
    pub fn views(&self, entries: u64) -> Vec<ArchiveView> {
        let view = |(archive, progress): (&Archive, &Mutex<Progress>)| {
            let progress = lock(progress);
            let bucket = archive.retention().and(self.config.s3.as_ref());
            let archived = progress.is_known.then(|| progress.archived());
            ArchiveView {
                destination: archive.destination().to_owned(),
                endpoint: bucket.and_then(|s3| s3.endpoint.clone()),
                region: bucket.and_then(|s3| s3.region.clone()),
                retention_seconds: archive.retention().map(|r| r.as_secs()),
                deep_archive_after_seconds: bucket
                    .and_then(|s3| s3.deep_archive_after.0)
                    .map(|age| age.as_secs()),
                entries: archived,
                lag_entries: archived.map(|archived| entries.saturating_sub(archived)),
                lag_seconds: archived.map(|_| progress.lag.age(Instant::now()).as_secs()),
                error: progress.error.clone(),
                lifecycle_error: progress.lifecycle_error.clone(),
            }
        };
        self.archives.iter().zip(&self.progress).map(view).collect()
    }

    /// Returns the problems that need an operator.
    pub fn problems(&self, entries: u64) -> Vec<String> {
        let behind = self.views(entries).into_iter().filter_map(|view| {
            let lag = view
                .lag_seconds
                .filter(|lag| *lag > MAX_LAG.as_secs() || view.error.is_some())?;
            let cause = view
                .error
                .unwrap_or_else(|| "check `hale status` on the voters".into());
            Some(format!(
                "the audit archive {} is {lag} s behind: {cause}",
                view.destination
            ))
        });
        let pruning = lock(&self.prune_error)
            .clone()
            .map(|e| format!("cannot prune the audit log: {e}"));
        behind.chain(pruning).collect()
    }
}
