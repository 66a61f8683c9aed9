//! The bounded, persisted history of ended incidents, for cooldowns and recurrence counts.

use super::Open;
use hale_model::cause::Kind;
use hale_model::{Digest, Incident, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How far back recurrences are counted.
const HORIZON: Duration = Duration::from_secs(30 * 86_400);
/// Limit on remembered incidents. It allows over 100 a day.
const MAX_PAST: usize = 4096;

/// An incident that ended. Ordered by its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Remembered {
    ended_at: Timestamp,
    opened_at: Timestamp,
    signature: Digest,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<Kind>,
}

impl Remembered {
    /// Returns a name that is unique on the host.
    pub(crate) fn id(&self) -> String {
        format!("{}/{}", self.ended_at.as_millis(), self.signature.short())
    }
}

/// The incidents that ended.
#[derive(Debug, Clone, Default)]
pub(super) struct Memory {
    /// Oldest first.
    past: VecDeque<Remembered>,
    /// When each signature's root cause was fixed. Kept for the incidents that were open then.
    since: BTreeMap<Digest, Timestamp>,
}

impl Memory {
    pub(super) fn ended(&mut self, incident: &Incident, cause: Option<Kind>, now: Timestamp) {
        if self.past.len() == MAX_PAST {
            self.past.pop_front();
        }
        self.past.push_back(Remembered {
            signature: incident.signature,
            opened_at: incident.opened_at,
            cause,
            ended_at: now,
        });
        self.past.retain(|r| now.since(r.opened_at) <= HORIZON);
        self.forget_explained();
    }

    pub(super) fn reset_recurrences(&mut self, since: BTreeMap<Digest, Timestamp>) {
        self.since = since;
        self.forget_explained();
    }

    fn forget_explained(&mut self) {
        let counts = |r: &Remembered| {
            self.since
                .get(&r.signature)
                .is_none_or(|at| r.opened_at > *at)
        };
        self.past.retain(counts);
    }

    /// Counts the incidents with a signature that ended within `span`.
    pub(super) fn ended_within(&self, signature: &Digest, now: Timestamp, span: Duration) -> usize {
        // An end in the future means that the clock was set back. It must not suppress anything.
        let is_recent = |r: &&Remembered| r.ended_at <= now && now.since(r.ended_at) < span;
        let same = self.past.iter().filter(|r| r.signature == *signature);
        same.filter(is_recent).count()
    }

    /// Counts the earlier incidents with a signature and, once that is measured, the same cause.
    pub(super) fn count_before(
        &self,
        signature: &Digest,
        cause: Option<Kind>,
        now: Timestamp,
    ) -> u32 {
        let same = self
            .past
            .iter()
            .filter(|r| r.signature == *signature && now.since(r.opened_at) <= HORIZON)
            .filter(|r| cause.is_none() || r.cause == cause);
        u32::try_from(same.count()).unwrap_or(u32::MAX)
    }
}

/// The correlator's persisted state.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Saved {
    open: Vec<Open>,
    pub(crate) past: Vec<Remembered>,
}

impl Saved {
    pub(super) fn of(open: &[Open], memory: &Memory) -> Self {
        Self {
            open: open.to_vec(),
            past: memory.past.iter().copied().collect(),
        }
    }

    pub(super) fn into_parts(mut self, max_open: usize) -> (Vec<Open>, Memory) {
        self.open.truncate(max_open);
        let start = self.past.len().saturating_sub(MAX_PAST);
        let memory = Memory {
            past: self.past.split_off(start).into(),
            ..Memory::default()
        };
        (self.open, memory)
    }
}
