//! What a node outside the Raft group needs of a range of writes: the last value of each changed
//! row, and the events that concern it. It thus neither receives nor verifies audit entries.

use super::{Change, Content, Ledger, Row, StateError};
use crate::ledger::{Applied, LedgerEvent};
use hale_model::NodeId;
use hale_model::ledger::Command;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What the commands of one log entry did.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) rows: BTreeSet<Row>,
    pub(crate) events: Vec<LedgerEvent>,
}

/// The difference between 2 states, for one node.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Delta {
    pub(crate) rows: Vec<Change>,
    /// By log index, because the node may have published some of them as a Raft member.
    pub(crate) events: Vec<(u64, Vec<LedgerEvent>)>,
}

impl Ledger {
    /// Like [`Self::apply`], and adds the changed rows and the events to `effects`.
    pub(crate) fn apply_tracked(
        &mut self,
        index: u64,
        command: Command,
        effects: &mut Effects,
    ) -> Applied {
        let unstored = std::mem::take(&mut self.touched);
        let applied = self.apply(index, command);
        let rows = std::mem::replace(&mut self.touched, unstored);

        self.touched.extend(rows.iter().cloned());
        effects.rows.extend(rows);
        effects.events.extend_from_slice(&applied.news);
        applied
    }

    /// Returns what `node` needs of the latest log entries.
    pub(crate) fn delta<'a>(
        &self,
        node: &NodeId,
        entries: impl Iterator<Item = (u64, &'a Effects)>,
    ) -> Result<Delta, StateError> {
        let (mut delta, mut rows) = (Delta::default(), BTreeSet::new());
        let host = self.host_of(node);
        for (index, effects) in entries {
            rows.extend(&effects.rows);
            let events = effects.events.iter().filter(|e| e.concerns(node, host));
            delta.events.push((index, events.cloned().collect()));
        }
        delta.events.retain(|(_, events)| !events.is_empty());

        for row in rows {
            delta.rows.push((row.clone(), self.content(row)?));
        }
        Ok(delta)
    }

    /// Takes over changed rows, or none of them if one cannot be decoded.
    pub(crate) fn patch(&mut self, rows: Vec<Change>) -> Result<(), StateError> {
        let contents = rows.iter().filter_map(|(_, bytes)| bytes.as_deref());
        let contents: Vec<Content> = contents.map(Content::decode).collect::<Result<_, _>>()?;

        // A position in the queue may now belong to another execution, which changes the index.
        for (row, bytes) in rows {
            if bytes.is_none() || matches!(row, Row::Wait(_)) {
                self.unload(row);
            }
        }
        contents.into_iter().for_each(|content| self.load(content));
        Ok(())
    }
}
