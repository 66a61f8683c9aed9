//! Copies new entries to one archive.
//!
//! A bucket has one cursor, in the ledger. The leader uploads; another voter takes over if the cursor
//! stalls, so a leader without credentials does not stop the archive. Uploads are conditional, so two
//! at once do no harm. A directory may be local or shared, so every member of the Raft group writes
//! to it, and finds the cursor in the directory itself.

use super::{AuditLog, lock};
use hale_audit::archive::History;
use hale_consensus::{ChainStore, Consensus};
use hale_model::ledger::{Answer, Command, Receipt};
use hale_support::now;
use std::sync::Arc;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long an entry waits for others to share its segment.
const BATCH_DELAY: Duration = Duration::from_secs(10);
/// How long the voter that uploaded last leaves the next segment to the leader.
const INCUMBENT_DELAY: Duration = Duration::from_secs(15);
/// How long any other voter does.
const TAKEOVER_DELAY: Duration = Duration::from_secs(30);
/// The delay after a failure doubles from [`POLL_INTERVAL`] up to this.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(15);

struct Archiver {
    audit: Arc<AuditLog>,
    index: usize,
    consensus: Arc<Consensus>,
    /// Whether the cursor is in the ledger.
    is_shared: bool,
    /// The end of this node's last upload.
    uploaded: Option<u64>,
    /// The last time that another node moved the cursor.
    moved_at: Option<Instant>,
    has_observed: bool,
    has_tried_lifecycle: bool,
}

/// Runs until it is aborted.
pub(super) async fn run(audit: Arc<AuditLog>, index: usize, consensus: Arc<Consensus>) {
    let mut archiver = Archiver {
        is_shared: audit.archives[index].retention().is_some(),
        audit,
        index,
        consensus: Arc::clone(&consensus),
        uploaded: None,
        moved_at: None,
        has_observed: false,
        has_tried_lifecycle: false,
    };
    let mut delay = POLL_INTERVAL;
    let mut change = consensus.next_change();
    loop {
        match archiver.is_idle() {
            true => hale_support::next_tick_after(change, POLL_INTERVAL).await,
            false => tokio::time::sleep(delay).await,
        }
        change = consensus.next_change();
        delay = match archiver.catch_up().await {
            Ok(()) => POLL_INTERVAL,
            Err(error) => {
                if lock(&archiver.audit.progress[index])
                    .error
                    .replace(error.clone())
                    .is_none()
                {
                    tracing::warn!(error, "failed to archive the audit log; will retry");
                }
                (delay * 2).min(MAX_RETRY_DELAY)
            }
        };
    }
}

impl Archiver {
    /// Returns whether only a change of the ledger can give this node something to upload.
    fn is_idle(&self) -> bool {
        let has_lag = lock(&self.audit.progress[self.index]).lag.since().is_some();
        self.has_observed && (!has_lag || !self.consensus.is_raft_member())
    }

    /// Refreshes the cursor and the lag, and returns the cursor.
    fn observe(&mut self, own: Option<Receipt>) -> Option<Receipt> {
        let destination = self.audit.archives[self.index].destination();
        let (entries, shared) = self
            .consensus
            .read_stale(|l| (l.tip().entries, l.archive_cursor(destination).cloned()));
        let mut progress = lock(&self.audit.progress[self.index]);
        let (before, now) = (progress.archived(), Instant::now());
        let known = progress
            .cursor
            .take()
            .into_iter()
            .chain(shared.filter(|_| self.is_shared));
        progress.cursor = known.chain(own).max_by_key(|cursor| cursor.end);
        progress.is_known = self.is_shared || self.consensus.is_raft_member();
        self.has_observed = true;
        let archived = progress.archived();
        if archived > before {
            progress.error = None;
            self.moved_at = (self.uploaded != Some(archived)).then_some(now);
        }
        progress.lag.observe(entries, archived, now);
        progress.cursor.clone()
    }

    /// Returns the log's origin if it is this node's turn to upload.
    fn turn(&self, cursor: Option<&Receipt>) -> Option<String> {
        let me = self.consensus.node();
        let set = self
            .consensus
            .read_stale(|l| l.cosigners().active.as_ref().map(|a| a.set.clone()))?;
        let delay = match () {
            () if !self.consensus.is_raft_member() => return None,
            () if !self.is_shared => BATCH_DELAY,
            () if set.voter(&me).is_none() => return None,
            () if self.consensus.group().leader == Some(me) => BATCH_DELAY,
            () if self.uploaded.is_some() && self.uploaded == cursor.map(|c| c.end) => {
                INCUMBENT_DELAY
            }
            () => TAKEOVER_DELAY,
        };
        let waiting = lock(&self.audit.progress[self.index]).lag.since()?;
        (waiting.max(self.moved_at.unwrap_or(waiting)).elapsed() >= delay).then_some(set.origin)
    }

    /// Uploads the entries that exist now, if they are due.
    async fn catch_up(&mut self) -> Result<(), String> {
        let mut cursor = self.observe(None);
        let Some(origin) = self.turn(cursor.as_ref()) else {
            return Ok(());
        };
        let index = self.index;
        if cursor.is_none() {
            let origin = origin.clone();
            let found = self
                .audit
                .with_log(move |audit, log| audit.archives[index].find_cursor(log, &origin));
            if let Some(found) = found.await? {
                cursor = self.record(found).await?;
            }
        }
        // Without a quorum, the entries are locked now and a later segment's checkpoint covers them.
        let note = self
            .consensus
            .fresh_checkpoint()
            .await
            .filter(|note| note.origin == origin);
        let end = note
            .as_ref()
            .map_or_else(|| self.audit.chain.len(), |note| note.tree.size);
        while cursor.as_ref().map_or(0, |cursor| cursor.end) < end {
            let (origin, note) = (origin.clone(), note.clone());
            let upload = self.audit.with_log(move |audit, log| {
                let mut history = History::new(log, &audit.archives);
                audit.archives[index].upload(
                    &mut history,
                    cursor.as_ref(),
                    (&origin, end),
                    note.as_ref(),
                    now(),
                )
            });
            let receipt = upload.await?;
            cursor = self.record(receipt).await?;
        }
        if self.is_shared && !std::mem::replace(&mut self.has_tried_lifecycle, true) {
            self.install_lifecycle_rule().await;
        }
        Ok(())
    }

    /// Advances the cursor, and returns it.
    async fn record(&mut self, receipt: Receipt) -> Result<Option<Receipt>, String> {
        if self.is_shared {
            let (node, receipt) = (self.consensus.node(), receipt.clone());
            let failed = |cause: String| format!("cannot record the upload in the ledger: {cause}");
            let answer = self
                .consensus
                .propose(Command::Archived { node, receipt })
                .await;
            if let Answer::Refused(refusal) = answer.map_err(|e| failed(e.to_string()))? {
                return Err(failed(refusal.to_string()));
            }
        }
        self.uploaded = Some(receipt.end);
        Ok(self.observe(Some(receipt)))
    }

    /// A store without Deep Archive still locks, so a failure is only reported.
    async fn install_lifecycle_rule(&self) {
        let index = self.index;
        let installed = self
            .audit
            .with_log(move |audit, _| Ok(audit.archives[index].install_lifecycle_rule()?));
        if let Err(error) = installed.await {
            tracing::warn!(error, "archived segments will not move to Deep Archive");
            lock(&self.audit.progress[index]).lifecycle_error = Some(error);
        }
    }
}
