//! Root-cause notes of this host: opened where the same would be mended once too often, heeded when a
//! person has closed them.

use super::Line;
use crate::support::now;
use hale_decision::actor::Message;
use hale_decision::confidence;
use hale_model::ledger::{Command, EntryKind, NOTE_SCHEMA, Note};
use hale_model::{Decision, Incident};
use std::collections::BTreeMap;
use std::sync::Arc;

impl Line {
    /// Opens a note if the decision calls for one. The ledger keeps one for each kind of trouble; where
    /// it can't be reached, the next incident of the kind opens it.
    pub(super) fn open_note(self: &Arc<Self>, incident: &Incident, decision: &Decision) {
        let Some(chosen) = decision
            .chosen()
            .filter(|_| confidence::asks_for_the_cause(decision))
        else {
            return;
        };
        // One that was counted before the last note was closed opens no other.
        let is_settled = |n: &Note| {
            n.signature == incident.signature
                && n.closed.as_ref().is_none_or(|c| incident.opened_at <= c.at)
        };
        if self
            .parts
            .consensus
            .read_stale(|l| l.notes().any(is_settled))
        {
            return;
        }
        let note = Note {
            schema: NOTE_SCHEMA.into(),
            incident: incident.id.clone(),
            signature: incident.signature,
            host: self.parts.host.clone(),
            service: incident.service.clone(),
            title: incident.title.clone(),
            playbook: chosen.playbook.clone(),
            times: incident.recurrence_30d,
            at: now(),
            closed: None,
        };
        let Some(entry) = self.signed(EntryKind::Note, &note) else {
            return;
        };
        let line = Arc::clone(self);
        tokio::spawn(async move {
            match line
                .tell("a root-cause note", Command::Note { entry })
                .await
            {
                Ok(true) => {
                    tracing::warn!(incident = %note.incident, note.times, "it keeps coming back; `hale note ls`");
                    line.notifier.noted(&note);
                }
                Ok(false) => {}
                Err(e) => {
                    tracing::warn!(incident = %note.incident, "no root-cause note is opened: {e}")
                }
            }
        });
    }

    /// What came before a cause was seen to counts no more.
    pub(super) fn heed_closed_notes(&self) {
        let closed: BTreeMap<_, _> = self.parts.consensus.read_stale(|l| {
            let own = l.notes().filter(|n| n.host == self.parts.host);
            own.filter_map(|n| Some((n.signature, n.closed.as_ref()?.at)))
                .collect()
        });
        if !closed.is_empty() {
            self.slots.decision.tell(Message::CausesFound(closed));
        }
    }
}
