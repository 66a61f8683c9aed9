//! Keeps an incident open while a run's changes may still be rolled back, and after a rollback that
//! left some of them. In both states a healthy service says nothing about its files.

use super::Scheduler;
use super::delays::{LEFT_CHANGES_TIMEOUT, PENDING_CHANGES_TIMEOUT};
use super::post_check::PostCheck;
use crate::incident::Quiet;
use hale_model::IncidentId;
use serde::{Deserialize, Serialize};
use std::time::Instant;

/// What has become of the changes of a run that has a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Changes {
    /// The run is about to make them.
    Pending,
    /// The run has ended, and rolled them back or kept them on purpose.
    Settled,
    /// The run has ended without completing its rollback.
    Left,
}

/// The changes that keep an incident open. Persisted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Unsettled {
    pub(super) is_pending: bool,
    pub(super) is_left: bool,
}

impl Unsettled {
    /// Returns whether an incident stays open although its signals have stopped.
    pub(super) fn keeps_open(self, quiet: &Quiet) -> bool {
        self.is_pending && quiet.lasted < PENDING_CHANGES_TIMEOUT
            || self.is_left && quiet.lasted < LEFT_CHANGES_TIMEOUT
    }
}

impl Scheduler {
    pub(super) fn on_changes(&mut self, now: Instant, id: &IncidentId, changes: Changes) {
        let before = self.store.unsettled(id);
        if before.is_pending {
            // The cycles so far measured changes that may be gone.
            self.correlator.measure_again(id);
        }
        let leaves = before.is_pending && changes == Changes::Left;
        if leaves {
            self.state(id).post_check = Some(PostCheck::new(now, false));
        }
        let after = Unsettled {
            is_pending: changes == Changes::Pending,
            is_left: before.is_left || leaves,
        };
        self.set_unsettled(id, after);
    }

    pub(super) fn set_unsettled(&mut self, id: &IncidentId, unsettled: Unsettled) {
        if self.store.unsettled(id) != unsettled {
            self.update(id, |record| record.unsettled = unsettled);
        }
    }
}
