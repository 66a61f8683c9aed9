//! Root-cause notes. Each tracks one recurring fault on a host until an operator records its cause.

use super::{Applied, Ledger, RULES_WITH_LEVELS, Row, bad_entry, check, full, limits};
use hale_model::NodeId;
use hale_model::ledger::{EntryKind, Note, Refusal, Signed};

impl Ledger {
    /// Returns the open root-cause notes and the retained closed ones.
    pub fn notes(&self) -> impl Iterator<Item = &Note> {
        self.notes.values()
    }

    /// Opens or closes a note. Repeating either changes nothing.
    pub(super) fn apply_note(&mut self, entry: Signed) -> Result<Applied, Refusal> {
        self.check_sender(&entry.signer, RULES_WITH_LEVELS)?;
        let note: Note = self.read(&entry, EntryKind::Note)?;
        check::text("the schema", &note.schema, limits::MAX_BY_BYTES)?;
        check::text("the title", &note.title, limits::MAX_TEXT_BYTES)?;
        let known = self.notes.get(&note.signature);
        if known.is_some_and(|k| k.incident == note.incident && k.closed.is_some()) {
            return Ok(Applied::nothing());
        }
        match &note.closed {
            None if known.is_some_and(|k| k.closed.is_none()) => return Ok(Applied::nothing()),
            None => self.admit_note(&note, &entry.signer)?,
            Some(closing) => {
                check::text("the name", &closing.by, limits::MAX_BY_BYTES)?;
                check::text("the cause", &closing.cause, limits::MAX_TEXT_BYTES)?;
                let as_opened = Note {
                    closed: None,
                    ..note.clone()
                };
                if known != Some(&as_opened) {
                    return bad_entry("no such note is open");
                }
            }
        }
        self.touched.insert(Row::Note(note.signature));
        self.notes.insert(note.signature, note);
        Ok(self.finish(entry, Applied::nothing()))
    }

    fn admit_note(&mut self, note: &Note, signer: &NodeId) -> Result<(), Refusal> {
        if self.roster.get(signer) != Some(&note.host) {
            return bad_entry("a node can only open notes for its own host");
        }
        let is_open_on_host = |n: &&Note| n.host == note.host && n.closed.is_none();
        let count = self.notes().filter(is_open_on_host).count();
        check::capacity("open root-cause notes", count, limits::MAX_NOTES_PER_HOST)?;
        if self.notes.len() >= limits::MAX_NOTES && !self.notes.contains_key(&note.signature) {
            let closed = |n: &Note| Some((n.closed.as_ref()?.at, n.signature));
            let oldest = self.notes().filter_map(closed).min();
            let (_, signature) =
                oldest.ok_or_else(|| full("open root-cause notes", limits::MAX_NOTES))?;
            self.notes.remove(&signature);
            self.touched.insert(Row::Note(signature));
        }
        Ok(())
    }
}
