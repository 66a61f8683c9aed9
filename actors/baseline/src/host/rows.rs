//! Converts baselines to the rows of the store and back, and chooses those that a save writes.

use super::jobs::Jobs;
use super::{HostBaselines, Series};
use crate::engine::Baseline;
use hale_model::{SeriesKey, Timestamp};

/// An external series is in one of this many periodic saves.
pub(super) const SAVE_TURNS: u8 = 12;
/// This many series that arrive in a row share a turn. Their names are similar, so a save rewrites
/// few of the store's pages.
pub(super) const SERIES_PER_TURN: u64 = 256;

/// The store key of the job history. It is not a valid series name.
const JOBS_ROW: &[u8] = b"{jobs}";

/// A row of the store: a series name and its state. `None` deletes the row.
pub type Row = (Vec<u8>, Option<Vec<u8>>);

impl HostBaselines {
    /// Returns the rows that have changed since they were last returned.
    pub fn unsaved(&mut self) -> Vec<Row> {
        self.unsaved_rows(None)
    }

    /// Returns the rows of a periodic save. External series can be far more than built-in ones, so
    /// they take turns, and no more of them are stored than a restart restores.
    pub fn due(&mut self) -> Vec<Row> {
        self.save_turn = (self.save_turn + 1) % SAVE_TURNS;
        self.unsaved_rows(Some(self.save_turn))
    }

    fn unsaved_rows(&mut self, turn: Option<u8>) -> Vec<Row> {
        let now = self.now.map(|now| now.at);
        let mut room = self.room_in_store();
        let mut is_due = |s: &Series| {
            let Some(turn) = turn.filter(|_| s.sample.is_external) else {
                return true;
            };
            // A series takes its place even if it is not its turn, so that the turns stay even.
            if let Some(room) = room.as_mut().filter(|_| !s.is_stored) {
                if *room == 0 || !s.is_live(now) {
                    return false;
                }
                *room -= 1;
            }
            turn == s.save_turn
        };
        let deleted = std::mem::take(&mut self.deleted);
        let mut rows: Vec<Row> = deleted.into_iter().map(|key| (name(&key), None)).collect();
        for series in self.series.values_mut().filter(|s| s.unsaved && is_due(s)) {
            let key = &series.sample.series;
            match series.baseline.to_bytes() {
                Ok(bytes) => rows.push((name(key), Some(bytes))),
                Err(error) => tracing::warn!(series = %key, %error, "failed to encode a baseline"),
            }
            (series.unsaved, series.is_stored) = (false, true);
        }
        let jobs = self.jobs.unsaved();
        rows.extend(jobs.map(|bytes| (JOBS_ROW.to_vec(), Some(bytes))));
        rows
    }

    /// Returns how many more external series the store should get, or `None` if all of them fit.
    /// Silent series hold no place, because a restart prefers recent ones.
    fn room_in_store(&self) -> Option<usize> {
        let now = self.now.map(|now| now.at);
        let has_place = |s: &&Series| s.is_stored && s.sample.is_external && s.is_live(now);
        let (max, stored) = (
            self.config.max_series,
            self.series.values().filter(has_place),
        );
        (self.external > max).then(|| max.saturating_sub(stored.count()))
    }

    /// Marks rows as unsaved again after a failed write.
    pub fn not_saved(&mut self, rows: &[Row]) {
        if rows.iter().any(|(key, _)| key == JOBS_ROW) {
            self.jobs.not_saved();
        }
        for key in rows.iter().filter_map(|(key, _)| series_of(key)) {
            match self.series.get_mut(&key) {
                Some(series) => series.unsaved = true,
                None => drop(self.deleted.insert(key)),
            }
        }
        // Bound the backlog during a long outage of the store. Leftover rows are removed at the
        // next start.
        while self.deleted.len() > self.config.max_series + self.external {
            self.deleted.pop_first();
        }
    }

    /// Loads saved rows. Each baseline resumes when its series is next seen. Returns the number of
    /// unreadable rows, whose series will be relearned.
    pub fn restore(&mut self, rows: Vec<(Vec<u8>, Vec<u8>)>) -> usize {
        let mut unreadable = 0;
        for (key, bytes) in rows {
            if key == JOBS_ROW {
                self.jobs = Jobs::read(&bytes).unwrap_or_default();
                continue;
            }
            match (series_of(&key), Baseline::from_bytes(&bytes)) {
                (Some(key), Ok(mut baseline)) => {
                    baseline.set_window(self.config.window());
                    self.restored.insert(key, Box::new(baseline));
                }
                (key, result) => {
                    unreadable += 1;
                    if let Err(error) = result {
                        tracing::warn!(%error, "skipped an unreadable saved baseline");
                    }
                    self.deleted.extend(key);
                }
            }
        }
        if self.restored.len() > self.config.max_series {
            let mut by_age: Vec<_> = self.restored.drain().collect();
            by_age.sort_by_key(|(key, baseline)| {
                std::cmp::Reverse((SeriesKey::is_built_in(&key.metric), baseline.last_at()))
            });
            let rest = by_age.split_off(self.config.max_series);
            self.deleted.extend(rest.into_iter().map(|(key, _)| key));
            self.restored = by_age.into_iter().collect();
        }
        unreadable
    }
}

impl Series {
    fn is_live(&self, now: Option<Timestamp>) -> bool {
        now.is_none_or(|now| now.since(self.seen_at) <= self.stale_timeout())
    }
}

fn name(key: &SeriesKey) -> Vec<u8> {
    key.to_string().into_bytes()
}

fn series_of(name: &[u8]) -> Option<SeriesKey> {
    std::str::from_utf8(name).ok().and_then(SeriesKey::parse)
}
