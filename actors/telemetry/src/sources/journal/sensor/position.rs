//! Stores the position in the journal across restarts.

use crate::sources::journal::Entry;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;

/// The last entry that was read. The default is the start of an empty journal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    /// Empty if `journalctl` rejected it.
    pub(super) cursor: String,
    /// The entry's time, which replaces a rejected cursor.
    pub(super) micros: u64,
}

impl Position {
    pub(super) fn of(entry: &Entry) -> Self {
        Self {
            cursor: entry.field("__CURSOR").to_owned(),
            micros: entry.micros(),
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Saved {
    directory: Option<PathBuf>,
    position: Option<Position>,
}

/// The file with the position.
#[derive(Debug)]
pub(super) struct Store {
    path: Option<PathBuf>,
    saved: Saved,
    is_failing: bool,
}

impl Store {
    /// Reads the file. A position in another journal, or in a damaged file, is ignored.
    pub(super) fn open(path: Option<PathBuf>, directory: Option<PathBuf>) -> Self {
        let bytes = path.as_ref().and_then(|path| std::fs::read(path).ok());
        let saved = bytes.and_then(|bytes| {
            let saved = serde_json::from_slice::<Saved>(&bytes).inspect_err(|error| {
                tracing::warn!(%error, "the journal cursor is corrupt; following from the end");
            });
            saved.ok().filter(|saved| saved.directory == directory)
        });
        let position = saved.and_then(|saved| saved.position);
        Self {
            path,
            saved: Saved {
                directory,
                position,
            },
            is_failing: false,
        }
    }

    pub(super) fn position(&self) -> Option<&Position> {
        self.saved.position.as_ref()
    }

    /// Replaces the file atomically.
    pub(super) fn save(&mut self, position: Position) {
        let previous = self.saved.position.replace(position);
        let result = self.write();
        let was_failing = std::mem::replace(&mut self.is_failing, result.is_err());
        if let Err(error) = result {
            self.saved.position = previous;
            if !was_failing {
                tracing::warn!(%error, "failed to save the journal cursor; entries may be read twice after a restart");
            }
        }
    }

    fn write(&self) -> io::Result<()> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        let next = path.with_extension("next");
        std::fs::write(&next, serde_json::to_vec(&self.saved)?)?;
        std::fs::rename(next, path)
    }
}
