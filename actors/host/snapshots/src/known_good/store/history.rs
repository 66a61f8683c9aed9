//! The changes of one service over time.

use crate::known_good::Revert;
use hale_model::change::{Change, Kind, Part, State};
use hale_model::{Digest, Timestamp};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

const MAX_CLOSED: usize = 200;
const MAX_UNDONE: usize = 64;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    /// The differences from the latest snapshot.
    open: Vec<Change>,
    /// The changes that became good or were undone, oldest first.
    closed: Vec<Change>,
    /// The states that restores have undone, newest first.
    pub(super) rejections: Vec<(Digest, Timestamp)>,
    /// The changes that restores have undone, newest first.
    pub(super) undone: Vec<(Change, Revert)>,
    /// The last restores, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) restores: Vec<Change>,
    pub(super) edits: super::edits::Edits,
    /// The good changes that no client has used.
    pub(super) unused: Option<super::unused::Unused>,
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
        self.supersede(changes);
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
        self.supersede(&changes);
        for mut change in changes.into_iter().rev() {
            self.open.retain(|open| !is_same(open, &change));
            change.state = State::Good;
            self.close(change);
        }
    }

    /// Forgets that some changes became good. The next comparison finds them again.
    pub(super) fn retract(&mut self, is_selected: impl Fn(&Change) -> bool) {
        self.closed.retain(|change| !is_selected(change));
    }

    /// Notes a restore, or forgets the one that a reversal has undone.
    pub(super) fn undo(&mut self, revert: &Revert, at: Timestamp) {
        let is_it = |change: &Change| {
            change.part == revert.part && revert.path.as_os_str() == change.subject.as_str()
        };
        self.undone.retain(|(change, _)| !is_it(change));
        let change = self
            .open
            .iter()
            .chain(self.closed.iter().rev())
            .find(|change| is_it(change));
        if let Some(change) =
            change.filter(|_| !revert.is_reversal && revert.part != Part::Directory)
        {
            self.undone.insert(
                0,
                (
                    Change {
                        rejected_at: Some(at),
                        ..change.clone()
                    },
                    revert.clone(),
                ),
            );
            self.undone.truncate(MAX_UNDONE);
        }
    }

    /// Returns the changes that are not in force. A rollback withdraws the rejection.
    pub(super) fn undone(&self) -> impl Iterator<Item = &(Change, Revert)> {
        self.undone.iter().filter(|(_, revert)| {
            self.rejections
                .iter()
                .any(|(state, _)| *state == revert.fingerprint)
        })
    }

    fn supersede(&mut self, changes: &[Change]) {
        let is_replaced = |old: &Change| {
            changes.iter().any(|new| {
                old.part == new.part
                    && std::path::Path::new(&new.subject).starts_with(&old.subject)
                    && Some(new.at) > old.rejected_at
            })
        };
        self.undone.retain(|(old, _)| !is_replaced(old));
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
        for (rejected, _) in self.undone() {
            all.retain(|change| !is_same(change, rejected) || change.at != rejected.at);
            all.push(rejected.clone());
        }
        all.sort_by_key(|change| Reverse(change.at));
        all
    }
}
