//! Lists the regular files that processes have open.

use super::holds::{self, Reason};
use super::{FileId, log_name, protection};
use crate::proc::{self, Descriptor};
use crate::{Optional, ReadError};
use rustix::fs::OFlags;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const LIST_TIMEOUT: Duration = Duration::from_secs(3);

/// One process's descriptor for a regular file.
#[derive(Debug, Clone, PartialEq)]
pub struct Handle {
    /// The process.
    pub pid: i32,
    /// The descriptor, as `/proc/PID/fd/N`.
    pub link: String,
    /// The file's path, or its last one if it was deleted.
    pub path: String,
    /// The file's device and inode.
    pub id: FileId,
    /// The space that the file takes.
    pub bytes: u64,
    /// Whether the file has no name left.
    pub is_deleted: bool,
    /// The descriptor's offset in the file.
    pub position: u64,
    /// The bytes between that position and the end of the file.
    pub unread_bytes: u64,
    flags: OFlags,
}

impl Handle {
    fn read(pid: i32, fd: &Descriptor) -> Result<Option<Self>, ReadError> {
        let Some(metadata) = fd.regular_file()? else {
            return Ok(None);
        };
        let path = fd.target.to_string_lossy();
        Ok(fd.info().if_visible()?.map(|info| Self {
            pid,
            link: fd.link().display().to_string(),
            path: path.trim_end_matches(" (deleted)").to_owned(),
            id: (metadata.dev(), metadata.ino()),
            bytes: metadata.blocks().saturating_mul(512),
            is_deleted: metadata.nlink() == 0,
            position: info.position,
            unread_bytes: metadata.len().saturating_sub(info.position),
            flags: info.flags,
        }))
    }

    /// Returns whether the process can write through it.
    pub fn writes(&self) -> bool {
        self.flags.intersects(OFlags::WRONLY | OFlags::RDWR)
    }

    /// Returns whether the process can read through it.
    pub fn reads(&self) -> bool {
        !self.flags.contains(OFlags::WRONLY)
    }

    /// Returns whether the position shows how far the process has read. That of a descriptor which
    /// appends shows its last write instead.
    pub fn follows(&self) -> bool {
        self.reads() && !self.flags.intersects(OFlags::APPEND | OFlags::PATH)
    }

    /// Returns whether the process reads and writes anywhere in the file, as a database does.
    pub fn is_random_access(&self) -> bool {
        self.flags.contains(OFlags::RDWR) && !self.flags.contains(OFlags::APPEND)
    }

    /// Returns whether the process may have a terminal, as an operator's programs do.
    pub fn is_interactive(&self) -> bool {
        let process = proc::of(self.pid).stat();
        process.map_or_else(|error| !error.is_absent(), |process| process.has_terminal)
    }

    /// Returns why a deleted file must not be emptied, or `None` for a log that is only written.
    pub fn hold(&self, all: &[Self], protected: &[PathBuf]) -> Option<Reason> {
        let needs_it = |h: &Self| h.reads() && (h.writes() || h.unread_bytes > 0);
        if !log_name::is_any_log(&self.path) || holds::is_in_data_directory(&self.path) {
            Some(Reason::NotALog)
        } else if all.iter().any(|h| h.id == self.id && needs_it(h)) {
            Some(Reason::InUse)
        } else if let Some(hold) = protection::of(&self.path, protected) {
            Some(hold.reason)
        } else {
            holds::by_name(&self.path)
        }
    }
}

/// Returns the open files of some processes.
///
/// # Errors
/// If a read fails or the list takes too long. A partial list cannot show that a file is unused.
pub fn of(pids: impl IntoIterator<Item = i32>) -> Result<Vec<Handle>, ReadError> {
    let deadline = Instant::now() + LIST_TIMEOUT;
    let mut handles = vec![];
    for pid in pids {
        for fd in proc::of(pid).descriptors().if_visible()?.iter().flatten() {
            if Instant::now() > deadline {
                return Err(ReadError::TimedOut(
                    "timed out listing the open files".into(),
                ));
            }
            handles.extend(Handle::read(pid, fd)?);
        }
    }
    Ok(handles)
}

/// Returns the open files of all processes but this one.
///
/// # Errors
/// As for [`of`].
pub fn all() -> Result<Vec<Handle>, ReadError> {
    let pids = proc::list()?.into_iter();
    of(pids.filter(|pid| u32::try_from(*pid) != Ok(std::process::id())))
}

/// Returns the files that any process has open for writing.
pub fn written() -> Result<BTreeSet<FileId>, ReadError> {
    let mut files = BTreeSet::new();
    for pid in proc::list()? {
        let open = proc::of(pid).descriptors().if_visible()?;
        for fd in open.iter().flatten().filter(|fd| fd.is_writable()) {
            files.extend(fd.regular_file()?.map(|found| (found.dev(), found.ino())));
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::create;
    use std::fs;

    #[test]
    fn only_a_deleted_log_without_a_reader_may_be_emptied() {
        let root = tempfile::tempdir().unwrap();
        let hold = |name: &str, is_read: bool| {
            let path = create(root.path(), name, b"line\n", 0);
            let _writer = fs::File::options().append(true).open(&path).unwrap();
            let _reader = is_read.then(|| fs::File::open(&path).unwrap());
            fs::remove_file(&path).unwrap();
            let all = of([std::process::id() as i32]).unwrap();
            let handle = all.iter().find(|h| h.path == path && h.writes()).unwrap();
            assert!(handle.is_deleted && !handle.reads());
            handle.hold(&all, &[root.path().join("b")])
        };
        assert_eq!(hold("shop.log", false), None);
        assert_eq!(hold("shop.log", true), Some(Reason::InUse));
        assert_eq!(hold("b/shop.log", false), Some(Reason::OnHold));
        assert_eq!(hold("audit.log", false), Some(Reason::AuditTrail));
        assert_eq!(hold("000012.log", false), Some(Reason::NotALog));
        assert_eq!(hold("recording.wav", false), Some(Reason::NotALog));
    }
}
