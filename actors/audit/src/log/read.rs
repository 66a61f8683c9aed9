//! Reads and verifies ranges of entries across segments.

use super::format::{self, BATCH_HEADER, FRAME_HEADER};
use super::recover;
use crate::error::AuditError;
use hale_model::Digest;
use hale_model::chain::Entry;
use std::collections::VecDeque;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

/// The read buffer starts at the first size, and doubles up to the second while reads are
/// sequential.
const MIN_WINDOW: usize = 4 << 10;
const MAX_WINDOW: usize = 256 << 10;

/// The location of a range of entries.
pub(super) enum Source {
    /// A sealed segment, whose index is loaded on demand.
    Sealed(Arc<Path>),
    /// Deleted, up to this index.
    Pruned(u64),
    /// The active segment.
    Active {
        file: Arc<File>,
        path: Arc<Path>,
        offsets: Vec<u32>,
    },
}

/// An iterator over the entries that existed when it was created. It checks each entry's checksum
/// and its link to the previous one, and stops after the first error.
pub struct Entries {
    sources: VecDeque<(u64, Source)>,
    range: Range<u64>,
    open: Option<Open>,
    previous: Option<Digest>,
}

struct Open {
    path: Arc<Path>,
    file: Arc<File>,
    first: u64,
    offsets: Vec<u32>,
    window: Vec<u8>,
    window_at: u64,
}

impl Entries {
    /// Creates an iterator over `range`. Each source comes with the index of its first entry, and
    /// together they must cover the range.
    pub(super) fn new(sources: VecDeque<(u64, Source)>, range: Range<u64>) -> Self {
        Self {
            sources,
            range,
            open: None,
            previous: None,
        }
    }

    /// Continues at `index` if it is in the open segment and before the end of the range, and
    /// returns whether it is.
    pub(crate) fn seek(&mut self, index: u64) -> bool {
        if index >= self.range.end {
            return false;
        }
        if index == self.range.start {
            return true;
        }
        let holds = |o: &Open| (o.first..o.first + o.offsets.len() as u64).contains(&index);
        let is_open = self.open.as_ref().is_some_and(holds);
        if is_open {
            (self.range.start, self.previous) = (index, None);
        }
        is_open
    }

    fn read(&mut self, index: u64) -> Result<Entry, AuditError> {
        let (asked, have) = (index + 1, index);
        let too_short = || AuditError::TooShort { asked, have };
        let is_exhausted = |o: &Open| index >= o.first + o.offsets.len() as u64;
        while self.open.as_ref().is_none_or(is_exhausted) {
            let (first, source) = self.sources.pop_front().ok_or_else(too_short)?;
            self.open = Some(Open::new(first, source)?);
        }
        let open = self.open.as_mut().ok_or_else(too_short)?;
        let offset = u64::from(open.offsets[(index - open.first) as usize]);
        let head = open.bytes(offset, FRAME_HEADER)?.to_vec();
        let len = format::frame_len(&head);
        let len =
            len.ok_or_else(|| AuditError::damaged(&open.path, offset, "invalid entry length"))?;
        let path = open.path.clone();
        let bytes = open.bytes(offset + FRAME_HEADER as u64, len)?;
        let framed = format::read_frame(offset, &head, bytes)
            .map_err(|what| AuditError::damaged(&path, offset, what))?;
        let follows = self.previous.is_none_or(|p| p == framed.entry.previous);
        if framed.entry.index != index || !follows {
            let what = format!("entry {index} does not follow the previous entry");
            return Err(AuditError::damaged(&path, offset, what));
        }
        self.previous = Some(framed.hash);
        Ok(framed.entry)
    }
}

impl Iterator for Entries {
    type Item = Result<Entry, AuditError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.range.next()?;
        Some(self.read(index).inspect_err(|_| self.range = 0..0))
    }
}

impl Open {
    fn new(first: u64, source: Source) -> Result<Self, AuditError> {
        let (path, file, offsets) = match source {
            Source::Active {
                file,
                path,
                offsets,
            } => (path, file, offsets),
            Source::Pruned(end) => return Err(AuditError::Pruned(end)),
            Source::Sealed(path) => {
                let file = File::open(&path).map_err(AuditError::io("opening", &path))?;
                let (footer, _) = recover::footer(&path, &file)?
                    .ok_or_else(|| AuditError::damaged(&path, 0, "the footer is missing"))?;
                (path, Arc::new(file), footer.offsets)
            }
        };
        Ok(Self {
            path,
            file,
            first,
            offsets,
            window: vec![],
            window_at: 0,
        })
    }

    /// Returns `len` bytes at offset `at`, using the read buffer.
    fn bytes(&mut self, at: u64, len: usize) -> Result<&[u8], AuditError> {
        let within =
            at >= self.window_at && at + len as u64 <= self.window_at + self.window.len() as u64;
        if !within {
            self.fill(at, len)?;
        }
        let start = (at - self.window_at) as usize;
        let cut_short = || AuditError::damaged(&self.path, at, "the file is truncated");
        self.window.get(start..start + len).ok_or_else(cut_short)
    }

    fn fill(&mut self, at: u64, len: usize) -> Result<(), AuditError> {
        let reach = self.window_at + (self.window.len() + BATCH_HEADER) as u64;
        let size = match (self.window_at..=reach).contains(&at) {
            true => (2 * self.window.len()).clamp(MIN_WINDOW, MAX_WINDOW),
            false => MIN_WINDOW,
        };
        self.window.resize(len.max(size), 0);
        self.window_at = at;
        let mut filled = 0;
        while filled < self.window.len() {
            match self
                .file
                .read_at(&mut self.window[filled..], at + filled as u64)
            {
                Ok(0) => break,
                Ok(n) => filled += n,
                Err(e) if e.kind() == std::io::ErrorKind::Interrupted => {}
                Err(e) => return Err(AuditError::io("reading", &self.path)(e)),
            }
        }
        self.window.truncate(filled);
        Ok(())
    }
}
