//! The active segment file, and atomic file creation.

use super::format::{FILE_HEADER, FileHeader};
use crate::error::AuditError;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) const SUFFIX: &str = "seg";
pub(super) const SUMMARY_SUFFIX: &str = "idx";

/// Returns the path of the segment that starts with entry `first`.
pub(super) fn segment_path(dir: &Path, first: u64) -> PathBuf {
    dir.join(format!("{first:020}.{SUFFIX}"))
}

/// The segment that is being appended to.
pub(super) struct Active {
    pub(super) file: Arc<File>,
    pub(super) path: Arc<Path>,
    pub(super) first: u64,
    /// The offset of the next batch.
    pub(super) end: u64,
    /// The preallocated length of the file.
    allocated: u64,
    /// The number of bytes that are synced.
    pub(super) synced: u64,
}

/// A file is extended with zeros in writes of this size.
const FILL_BYTES: usize = 64 << 10;

impl Active {
    pub(super) fn create(dir: &Path, header: FileHeader) -> Result<Self, AuditError> {
        let path = segment_path(dir, header.first);
        write_atomically(dir, &path, &header.to_bytes())?;
        Self::open(&path, header.first, FILE_HEADER as u64)
    }

    /// Opens a file for writing after `end`, up to which it is synced.
    pub(super) fn open(path: &Path, first: u64, end: u64) -> Result<Self, AuditError> {
        let io = || AuditError::io("opening", path);
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(path)
            .map_err(io())?;
        let allocated = file.metadata().map_err(io())?.len();
        Ok(Self {
            file: Arc::new(file),
            path: path.into(),
            first,
            end,
            allocated,
            synced: end,
        })
    }

    pub(super) fn write(&mut self, bytes: &[u8], ahead: u64) -> std::io::Result<()> {
        let end = self.end + bytes.len() as u64;
        if end > self.allocated && ahead > 0 {
            let zeros = vec![0; FILL_BYTES];
            while self.allocated < end + ahead {
                let some = (end + ahead - self.allocated).min(FILL_BYTES as u64);
                match self
                    .file
                    .write_all_at(&zeros[..some as usize], self.allocated)
                {
                    Ok(()) => self.allocated += some,
                    // There may still be space for the batch itself.
                    Err(_) => {
                        self.forget_tail()?;
                        break;
                    }
                }
            }
        }
        self.file.write_all_at(bytes, self.end)?;
        self.allocated = self.allocated.max(end);
        self.end = end;
        Ok(())
    }

    pub(super) fn forget_tail(&mut self) -> std::io::Result<()> {
        self.file.set_len(self.end)?;
        self.allocated = self.end;
        Ok(())
    }

    pub(super) fn seal(&self, footer: &[u8]) -> std::io::Result<()> {
        // Syncs the entries first: a footer must not cover data that a crash could still lose.
        self.file.sync_data()?;
        self.file.write_all_at(footer, self.end)?;
        self.file.set_len(self.end + footer.len() as u64)?;
        self.file.sync_all()
    }
}

pub(super) fn sync_dir(dir: &Path) -> Result<(), AuditError> {
    File::open(dir)
        .and_then(|d| d.sync_all())
        .map_err(AuditError::io("syncing", dir))
}

/// Writes a file atomically.
pub(super) fn write_atomically(dir: &Path, path: &Path, bytes: &[u8]) -> Result<(), AuditError> {
    let part = path.with_extension("part");
    let write = || {
        let file = File::create(&part)?;
        file.write_all_at(bytes, 0)?;
        file.sync_all()?;
        fs::rename(&part, path)
    };
    if let Err(error) = write() {
        // On a full disk, the log needs the space. Opening it removes the file if this fails.
        fs::remove_file(&part).ok();
        return Err(AuditError::io("writing", path)(error));
    }
    sync_dir(dir)
}
