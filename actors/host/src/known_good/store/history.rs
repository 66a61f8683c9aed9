//! The changes of one service over time.

use hale_model::change::{Change, Kind, Part, State};
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

const MAX_CLOSED: usize = 200;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    /// The differences from the latest snapshot.
    open: Vec<Change>,
    /// The changes that became good or were undone, oldest first.
    closed: Vec<Change>,
    /// The states that restores have undone, newest first.
    pub(super) rejections: Vec<(Digest, Timestamp)>,
    pub(super) edits: super::edits::Edits,
}

fn is_same(a: &Change, b: &Change) -> bool {
    a.part == b.part && a.subject == b.subject
}

impl History {
    /// Backdates the changes for which the host has no lasting time, and sorts all newest first.
    pub(super) fn date(&self, changes: &mut [Change]) {
        for change in changes.iter_mut() {
            let is_file = matches!(
                change.part,
                Part::Release | Part::Definition | Part::Configuration
            ) && change.subject.starts_with('/');
            if (!is_file || change.kind == Kind::Removed)
                && let Some(seen) = self.open.iter().find(|c| c.summary == change.summary)
            {
                change.at = seen.at;
            }
        }
        changes.sort_by_key(|change| Reverse(change.at));
    }

    /// Replaces the differences, and returns whether they are others than before.
    pub(super) fn set_open(&mut self, changes: &[Change]) -> bool {
        if self.open == changes {
            return false;
        }
        for mut old in std::mem::replace(&mut self.open, changes.to_vec()) {
            if !changes.iter().any(|change| is_same(change, &old)) {
                old.summary += " (since undone)";
                self.close(old);
            }
        }
        true
    }

    /// Records changes as good.
    pub(super) fn accept(&mut self, mut changes: Vec<Change>) {
        self.date(&mut changes);
        for mut change in changes.into_iter().rev() {
            self.open.retain(|open| !is_same(open, &change));
            change.state = State::Good;
            self.close(change);
        }
    }

    fn close(&mut self, change: Change) {
        if self.closed.len() >= MAX_CLOSED {
            self.closed.remove(0);
        }
        self.closed.push(change);
    }

    pub(super) fn list(&self, since: Timestamp) -> Vec<Change> {
        let closed = self.closed.iter().rev().filter(|c| c.at >= since);
        let mut all: Vec<Change> = self.open.iter().chain(closed).cloned().collect();
        all.sort_by_key(|change| Reverse(change.at));
        all
    }
}
