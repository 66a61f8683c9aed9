//! Lists and closes root-cause notes.

use super::NodeState;
use super::backend::NodeBackend;
use async_trait::async_trait;
use hale_api::backend::NoteBackend;
use hale_api::{CloseNoteRequest, Consistency, Problem, Reply};
use hale_model::ledger::{Closing, Command, EntryKind, Note};
use hale_model::{IncidentId, redact};
use hale_support::now;
use serde_json::json;
use std::cmp::Reverse;

#[async_trait]
impl NoteBackend for NodeBackend {
    async fn notes(&self, consistency: Consistency) -> Reply<Vec<Note>> {
        let mut notes: Vec<Note> = self
            .node
            .ledger(consistency, |l| l.notes().cloned().collect())
            .await?;
        notes.sort_by_key(|n| (n.closed.is_some(), Reverse(n.at)));
        Ok(notes)
    }

    /// Closes a note. If two operators close it concurrently, the first is recorded and both
    /// receive that result.
    async fn close_note(&self, id: IncidentId, request: CloseNoteRequest) -> Reply<Note> {
        let caller = &self.claiming(&request.by)?;
        let (by, mut cause) = (caller.name(), request.cause);
        redact::in_place(&mut cause);
        let mut note = self.node.note(&id).await?;
        note.closed = Some(Closing {
            by,
            cause,
            at: now(),
        });
        let entry = self.node.signed_as(caller, EntryKind::Note, json!(note))?;
        self.node
            .propose_as(caller, Command::Note { entry })
            .await?;
        self.node.note(&id).await
    }
}

impl NodeState {
    async fn note(&self, id: &IncidentId) -> Reply<Note> {
        let found = self.ledger(Consistency::Linearizable, |l| {
            l.notes().find(|n| n.incident == *id).cloned()
        });
        found
            .await?
            .ok_or_else(|| Problem::not_found("note", id, "hale note ls"))
    }
}
