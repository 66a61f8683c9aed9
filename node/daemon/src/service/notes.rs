//! Lists and closes root-cause notes.

use super::NodeState;
use crate::support::now;
use hale_api::{CloseNoteRequest, Consistency, Problem};
use hale_model::access::Caller;
use hale_model::ledger::{Closing, Command, EntryKind, Note};
use hale_model::{IncidentId, redact};
use serde_json::json;
use std::cmp::Reverse;

impl NodeState {
    pub(crate) async fn notes(&self, consistency: Consistency) -> Result<Vec<Note>, Problem> {
        let mut notes: Vec<Note> = self
            .ledger(consistency, |l| l.notes().cloned().collect())
            .await?;
        notes.sort_by_key(|n| (n.closed.is_some(), Reverse(n.at)));
        Ok(notes)
    }

    /// Closes a note. If two operators close it concurrently, the first is recorded and both
    /// receive that result.
    pub(crate) async fn close_note(
        &self,
        caller: &Caller,
        id: IncidentId,
        request: CloseNoteRequest,
    ) -> Result<Note, Problem> {
        let (by, mut cause) = (caller.name(), request.cause);
        redact::in_place(&mut cause);
        let mut note = self.note(&id).await?;
        note.closed = Some(Closing {
            by,
            cause,
            at: now(),
        });
        let entry = self.signed_as(caller, EntryKind::Note, json!(note))?;
        self.propose_as(caller, Command::Note { entry }).await?;
        self.note(&id).await
    }

    async fn note(&self, id: &IncidentId) -> Result<Note, Problem> {
        let found = self.ledger(Consistency::Linearizable, |l| {
            l.notes().find(|n| n.incident == *id).cloned()
        });
        found
            .await?
            .ok_or_else(|| Problem::not_found("note", id, "hale note ls"))
    }
}
