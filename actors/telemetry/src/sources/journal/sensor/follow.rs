//! Keeps `journalctl --follow` running, and restarts it after the last entry that it delivered.

use super::State;
use super::position::Position;
use crate::lines::Splitter;
use crate::sensors::{lock, now};
use crate::sources::journal::{Entry, FIELDS};
use hale_host::journal::Start;
use hale_host::{Error, Journal, Runner};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The maximum size of an entry in JSON, where a byte can take 4 characters.
const MAX_ENTRY_BYTES: usize = 1 << 20;
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
const MIN_RESTART_DELAY: Duration = Duration::from_millis(250);
const MAX_RESTART_DELAY: Duration = Duration::from_secs(60);

pub(super) struct Follower {
    directory: Option<PathBuf>,
    state: Arc<Mutex<State>>,
}

impl Follower {
    pub(super) fn new(directory: Option<PathBuf>, state: Arc<Mutex<State>>) -> Self {
        Self { directory, state }
    }

    /// Returns whether the journal is readable, and finds its end if there is no position yet.
    pub(super) async fn prepare(&self) -> bool {
        let journal = Journal::new(Runner::isolated().timeout(QUERY_TIMEOUT));
        let last = journal.last_entry(self.directory.as_deref()).await;
        let mut state = lock(&self.state);
        state.set_failure(last.as_ref().err().map(describe));
        if let Ok(line) = &last {
            let end = Entry::parse(line).as_ref().map(Position::of);
            state.position.get_or_insert(end.unwrap_or_default());
        }
        last.is_ok()
    }

    pub(super) async fn run(self, mut is_readable: bool) {
        let mut delay = MIN_RESTART_DELAY;
        loop {
            let started = Instant::now();
            if is_readable {
                self.follow().await;
            }
            if started.elapsed() > MAX_RESTART_DELAY {
                delay = MIN_RESTART_DELAY;
            }
            tokio::time::sleep(delay).await;
            delay = MAX_RESTART_DELAY.min(delay * 2);
            is_readable = self.prepare().await;
        }
    }

    /// Reads entries until `journalctl` exits.
    async fn follow(&self) {
        let from = lock(&self.state).position.clone().unwrap_or_default();
        let start = match (from.cursor.as_str(), from.micros) {
            ("", 0) => Start::Beginning,
            ("", micros) => Start::Micros(micros.saturating_add(1)),
            (cursor, _) => Start::Cursor(cursor),
        };
        let mut splitter = Splitter::new(MAX_ENTRY_BYTES);
        let mut sink = |bytes: &[u8]| splitter.feed(bytes, &mut |line| self.take(line, &from));
        let journal = Journal::new(Runner::isolated());
        let directory = self.directory.as_deref();
        let ended = journal.follow(directory, start, FIELDS, &mut sink).await;
        let cause = ended.as_ref().err().map(describe);
        let cause = cause.unwrap_or_else(|| "`journalctl` exited".to_owned());
        let mut state = lock(&self.state);
        if let Some(position) = state.position.as_mut().filter(|_| cause.contains("cursor")) {
            // Without a time either, the position is unknown: the history must not be replayed.
            position.cursor.clear();
            state.position.take_if(|position| position.micros == 0);
        }
        state.set_failure(Some(cause));
    }

    fn take(&self, line: &str, from: &Position) {
        let state = &mut *lock(&self.state);
        let Some(entry) = Entry::parse(line) else {
            return state.drops.add("journal_entry_too_large", 1);
        };
        let position = Position::of(&entry);
        if position.cursor != from.cursor {
            state.position = Some(position);
            state.entries += 1;
            state.filter.route(&entry, &mut state.log, now());
            state.wake.notify_one();
        }
    }
}

fn describe(error: &Error) -> String {
    let cause = error.to_string();
    if cause.to_ascii_lowercase().contains("permission") {
        let cause = cause.trim_end_matches('.');
        return format!("{cause}; run the node as root or in the group systemd-journal");
    }
    cause
}
