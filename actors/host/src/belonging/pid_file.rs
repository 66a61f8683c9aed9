//! Reads a PID file, and decides which processes it may name. Everything here blocks.

use super::account_of;
use crate::path::{self, Control, Last};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Only the first word of a PID file is used.
const MAX_BYTES: u64 = 256;

/// Why a PID file yields no process.
#[derive(Debug, thiserror::Error)]
pub enum PidFileError {
    /// The file does not exist.
    #[error("{} does not exist", .0.display())]
    Missing(PathBuf),
    /// The file cannot be read.
    #[error("failed to read {}: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    /// The file does not start with a number.
    #[error("{} does not contain a PID", .0.display())]
    Malformed(PathBuf),
    /// The process does not belong to those who chose it.
    #[error(
        "{} leads to process {pid}, but a PID file that {authors} can set may name only a process of \
         that account or of the service's unit; set the service's `unit`, or let only root control \
         the file",
        path.display()
    )]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The process.
        pid: i32,
        /// Who can have written the file or put it in place.
        authors: Control,
    },
}

/// The content of a PID file, and who chose it.
#[derive(Debug, Clone)]
pub struct PidFile {
    path: PathBuf,
    pid: i32,
    age: Duration,
    authors: Control,
}

impl PidFile {
    /// Reads a PID file.
    ///
    /// # Errors
    /// If it is missing, unreadable or malformed.
    pub fn read(path: impl AsRef<Path>) -> Result<Self, PidFileError> {
        let (path, mut bytes) = (path.as_ref().to_owned(), vec![]);
        let read = path::resolve(&path, Last::Follow).and_then(|file| {
            file.open()?.take(MAX_BYTES).read_to_end(&mut bytes)?;
            Ok((file.authors(), file.metadata()?.modified()?))
        });
        let (authors, modified) = read.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => PidFileError::Missing(path.clone()),
            _ => PidFileError::Unreadable(path.clone(), error),
        })?;
        let text = String::from_utf8_lossy(&bytes);
        let pid = text.split_whitespace().next().and_then(|w| w.parse().ok());
        let Some(pid @ 0..) = pid else {
            return Err(PidFileError::Malformed(path));
        };
        let age = modified.elapsed().unwrap_or_default();
        Ok(Self {
            path,
            pid,
            age,
            authors,
        })
    }

    /// Returns the number in the file. Call [`Self::check`] before taking it for the service's.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Returns the time since the file was written.
    pub fn age(&self) -> Duration {
        self.age
    }

    /// Checks that a process which was found through this file belongs to the service.
    ///
    /// # Errors
    /// If an account influenced the file, and the process is neither its own nor in `unit`.
    pub fn check(&self, pid: i32, unit: Option<&str>) -> Result<(), PidFileError> {
        let is_own = |uid| account_of(pid) == Some(uid);
        if self.authors.is_root_alone()
            || self.authors.sole_user().is_some_and(is_own)
            || unit.is_some_and(|unit| crate::proc::of(pid).is_in_unit(unit) == Ok(true))
        {
            return Ok(());
        }
        let (path, authors) = (self.path.clone(), self.authors.clone());
        Err(PidFileError::Foreign { path, pid, authors })
    }
}
