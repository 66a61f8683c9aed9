//! Tracks the appends that are not durable yet.
//!
//! A leader replicates entries while its own disk is still writing them (Ongaro's thesis §10.2.1).
//! [`Syncs::reached`] ensures that no entry is counted, announced or applied as committed before it
//! is durable locally.

use hale_model::sync::lock;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The number of syncs that tell the disk's speed, and for how long they do.
const RECENT_SYNCS: usize = 5;
const RECENT_PERIOD: Duration = Duration::from_secs(60);

/// The syncs of one log. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Syncs {
    state: Arc<Mutex<State>>,
    changed: Arc<watch::Sender<()>>,
    /// The index of the entry that was written last.
    newest: Arc<watch::Sender<u64>>,
}

#[derive(Default)]
struct State {
    last: u64,
    /// The start time and first entry index of each pending sync.
    pending: BTreeMap<u64, (Instant, u64)>,
    /// The end and the duration of the latest syncs.
    recent: VecDeque<(Instant, Duration)>,
    /// The first failure, after which the disk's contents are unknown.
    failed: Option<(io::ErrorKind, String)>,
}

impl Syncs {
    /// Registers a pending sync of the entries from `first` to `last`, if there are any.
    pub(super) fn begin(&self, first: u64, last: Option<u64>) -> InFlight {
        if let Some(last) = last {
            self.newest.send_replace(last);
        }
        let mut state = lock(&self.state);
        state.last += 1;
        let number = state.last;
        state.pending.insert(number, (Instant::now(), first));
        InFlight {
            syncs: self.clone(),
            number,
            is_complete: false,
        }
    }

    /// Returns the age of the oldest pending sync.
    pub(crate) fn oldest(&self) -> Option<Duration> {
        let state = lock(&self.state);
        let oldest = state.pending.first_key_value();
        oldest.map(|(_, (at, _))| at.elapsed())
    }

    /// Returns the median duration of the latest syncs. One or two slow ones do not count.
    pub(crate) fn usual_duration(&self) -> Duration {
        let mut durations = [Duration::ZERO; RECENT_SYNCS];
        for (slot, (ended, duration)) in durations.iter_mut().zip(&lock(&self.state).recent) {
            if ended.elapsed() < RECENT_PERIOD {
                *slot = *duration;
            }
        }
        durations.sort_unstable();
        durations[RECENT_SYNCS / 2]
    }

    /// Waits until all entries up to this index are durable.
    ///
    /// # Errors
    /// Fails if any sync has failed.
    pub(crate) async fn reached(&self, index: u64) -> io::Result<()> {
        let mut changed = self.changed.subscribe();
        loop {
            {
                let state = lock(&self.state);
                if let Some((kind, why)) = &state.failed {
                    return Err(io::Error::new(*kind, why.clone()));
                }
                if state.pending.values().all(|(_, first)| *first > index) {
                    return Ok(());
                }
            }
            changed.changed().await.map_err(io::Error::other)?;
        }
    }

    /// Returns whether an entry after this index is written before the timeout.
    pub(crate) async fn written_beyond(&self, index: u64, within: Duration) -> bool {
        let mut newest = self.newest.subscribe();
        let beyond = newest.wait_for(|newest| *newest > index);
        tokio::time::timeout(within, beyond).await.is_ok()
    }

    /// Waits for a disk failure and returns its cause.
    pub(crate) async fn failed(&self) -> String {
        let mut changed = self.changed.subscribe();
        loop {
            if let Some((_, why)) = &lock(&self.state).failed {
                return why.clone();
            }
            if changed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    fn complete(&self, number: u64, failed: Option<(io::ErrorKind, String)>) {
        let mut state = lock(&self.state);
        if let Some((started, _)) = state.pending.remove(&number) {
            state.recent.push_front((Instant::now(), started.elapsed()));
            state.recent.truncate(RECENT_SYNCS);
        }
        if state.failed.is_none() {
            state.failed = failed;
        }
        drop(state);
        self.changed.send_replace(());
    }
}

/// A pending sync. Dropping it without a result counts as a failure.
pub(super) struct InFlight {
    syncs: Syncs,
    number: u64,
    is_complete: bool,
}

impl InFlight {
    pub(super) fn done(mut self, result: &io::Result<()>) {
        self.is_complete = true;
        let failed = result.as_ref().err().map(|e| (e.kind(), e.to_string()));
        self.syncs.complete(self.number, failed);
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if !self.is_complete {
            let why = "the Raft log writer stopped".to_owned();
            self.syncs
                .complete(self.number, Some((io::ErrorKind::Other, why)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    const SHORT_WAIT: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn an_index_is_reached_once_all_earlier_entries_are_durable() {
        let syncs = Syncs::default();
        let (first, second) = (syncs.begin(5, Some(6)), syncs.begin(7, Some(7)));
        syncs.reached(4).await.unwrap();
        assert!(timeout(SHORT_WAIT, syncs.reached(5)).await.is_err());
        first.done(&Ok(()));
        syncs.reached(6).await.unwrap();
        assert!(timeout(SHORT_WAIT, syncs.reached(7)).await.is_err());
        second.done(&Ok(()));
        syncs.reached(u64::MAX).await.unwrap();
        assert_eq!(syncs.oldest(), None);
    }

    #[tokio::test]
    async fn a_rewritten_tail_needs_another_sync() {
        let syncs = Syncs::default();
        syncs.begin(5, Some(5)).done(&Ok(()));
        let again = syncs.begin(5, Some(5));
        assert!(timeout(SHORT_WAIT, syncs.reached(5)).await.is_err());
        again.done(&Ok(()));
        syncs.reached(5).await.unwrap();
    }

    #[tokio::test]
    async fn written_beyond_tracks_the_newest_entry() {
        let syncs = Syncs::default();
        let _kept = syncs.begin(4, Some(5));
        assert!(syncs.written_beyond(4, Duration::ZERO).await);
        assert!(!syncs.written_beyond(5, SHORT_WAIT).await);
        let waiter = tokio::spawn({
            let syncs = syncs.clone();
            async move { syncs.written_beyond(5, Duration::from_secs(60)).await }
        });
        let _more = syncs.begin(6, Some(6));
        assert!(waiter.await.unwrap());
        // Truncating and rewriting the tail lowers the newest index.
        let _again = syncs.begin(3, Some(3));
        assert!(!syncs.written_beyond(5, SHORT_WAIT).await);
    }

    #[test]
    fn a_disk_is_slow_only_if_most_of_its_recent_syncs_are() {
        let (syncs, slow) = (Syncs::default(), Duration::from_secs(2));
        for expected in [Duration::ZERO, Duration::ZERO, slow] {
            lock(&syncs.state).recent.push_front((Instant::now(), slow));
            assert_eq!(syncs.usual_duration(), expected);
        }
        for index in 1..=3 {
            syncs.begin(index, Some(index)).done(&Ok(()));
        }
        assert!(syncs.usual_duration() < slow);
    }

    #[tokio::test]
    async fn a_failure_is_permanent() {
        let syncs = Syncs::default();
        let (lost, kept) = (syncs.begin(5, Some(5)), syncs.begin(6, Some(6)));
        let waiter = tokio::spawn({
            let syncs = syncs.clone();
            async move { syncs.reached(6).await }
        });
        lost.done(&Err(io::ErrorKind::StorageFull.into()));
        kept.done(&Ok(()));
        let why = waiter.await.unwrap().unwrap_err();
        assert_eq!(why.kind(), io::ErrorKind::StorageFull);
        assert!(syncs.reached(1).await.is_err());
        assert!(!syncs.failed().await.is_empty());
    }

    #[tokio::test]
    async fn a_dropped_sync_is_a_failure() {
        let syncs = Syncs::default();
        drop(syncs.begin(1, Some(1)));
        assert!(syncs.reached(1).await.is_err());
    }
}
