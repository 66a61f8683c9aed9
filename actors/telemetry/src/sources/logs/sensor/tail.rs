//! Reads the lines that are appended to one file.

use super::find::{Candidate, FileId};
use super::positions::Position;
use crate::config::LimitsConfig;
use crate::limits::Drops;
use crate::lines::Splitter;
use rustix::fs::SeekFrom;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

/// The number of leading bytes that distinguish a file from its replacement.
const HEAD_BYTES: usize = 128;
const CHUNK_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Tail {
    file: File,
    /// The path at which the file was opened.
    path: PathBuf,
    max_line: usize,
    offset: u64,
    splitter: Splitter,
    head: Vec<u8>,
    /// The length and modification time at the last read.
    seen: (u64, i64, i64),
}

impl Tail {
    /// Opens a file where it was left, at its start or at its end. One that was truncated since it
    /// was left stays [`Self::is_truncated`] until it is restarted.
    pub(super) fn open(
        found: &Candidate,
        known: Option<&Position>,
        from_start: bool,
        max_line: usize,
    ) -> io::Result<Self> {
        let file = hale_host::path::open(&found.path)?;
        let meta = file.metadata()?;
        if FileId::of(&meta) != found.id {
            return Err(io::Error::other("it was replaced meanwhile"));
        }
        let offset = match known {
            Some(position) => position.offset,
            None if from_start => 0,
            None => end_of_last_line(&file, meta.len()),
        };
        let mut tail = Self {
            file,
            path: found.path.clone(),
            max_line,
            offset,
            splitter: Splitter::new(max_line),
            head: known
                .map(|position| position.head.clone())
                .unwrap_or_default(),
            seen: (u64::MAX, 0, 0),
        };
        if known.is_none() {
            tail.remember_head();
        }
        Ok(tail)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether the bytes that were read are gone, as after `copytruncate` or `> file`.
    pub(super) fn is_truncated(&self) -> bool {
        self.file.metadata().is_ok_and(|meta| {
            let has_changed = (meta.len(), meta.mtime(), meta.mtime_nsec()) != self.seen;
            meta.len() < self.offset || has_changed && !starts_with(&self.file, &self.head)
        })
    }

    /// Continues at the start of the file.
    pub(super) fn restart(&mut self) {
        self.splitter = Splitter::new(self.max_line);
        self.offset = 0;
        self.head.clear();
    }

    /// Returns whether `other` is a copy of this file or of its start, and so has no line of its own.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let length = other.file.metadata().map_or(0, |meta| meta.len());
        let count = length.min(HEAD_BYTES as u64);
        let is_same = |at| bytes_at(&self.file, at, count) == bytes_at(&other.file, at, count);
        is_same(0) && is_same(length - count)
            || self.is_truncated() && starts_with(&other.file, &self.head)
    }

    /// Opens a copy of this file's former contents at the first line that was not read.
    pub(super) fn continue_in(&self, copy: &Candidate) -> Option<Self> {
        let mut tail = Self::open(copy, None, true, self.max_line).ok()?;
        let unread = self.offset.saturating_sub(self.splitter.unfinished());
        tail.offset = unread.min(tail.file.metadata().ok()?.len());
        tail.remember_head();
        (!self.head.is_empty() && starts_with(&tail.file, &self.head)).then_some(tail)
    }

    /// Emits the appended lines, up to the byte limit of one cycle.
    pub(super) fn read(
        &mut self,
        limits: &LimitsConfig,
        drops: &mut Drops,
        sink: &mut impl FnMut(&str),
    ) -> io::Result<()> {
        let meta = self.file.metadata()?;
        let seen = (meta.len(), meta.mtime(), meta.mtime_nsec());
        if seen == self.seen && meta.len() == self.offset {
            return Ok(());
        }
        if self.is_truncated() {
            // The next cycle looks for its copy.
            return Ok(());
        }
        self.seen = seen;
        self.skip_hole();
        self.skip_backlog(meta.len(), limits, drops);
        self.read_chunks(limits.read_bytes, sink)?;
        drops.add("log_line_cut", self.splitter.take_cut());
        self.remember_head();
        Ok(())
    }

    /// A writer that does not append continues at its old offset after a truncation. The hole before
    /// that can have gigabytes.
    fn skip_hole(&mut self) {
        if self.offset == 0 {
            self.offset = rustix::fs::seek(&self.file, SeekFrom::Data(0)).unwrap_or(0);
        }
    }

    fn read_chunks(&mut self, most: u64, sink: &mut impl FnMut(&str)) -> io::Result<()> {
        let mut buffer = vec![0; CHUNK_BYTES];
        let stop = self.offset.saturating_add(most);
        while self.offset < stop {
            let n = self.file.read_at(&mut buffer, self.offset)?;
            if n == 0 {
                break;
            }
            self.splitter.feed(&buffer[..n], sink);
            self.offset += n as u64;
        }
        Ok(())
    }

    /// Skips and counts the oldest data of a file that grows faster than it can be read.
    fn skip_backlog(&mut self, length: u64, limits: &LimitsConfig, drops: &mut Drops) {
        if length.saturating_sub(self.offset) > limits.backlog_bytes {
            drops.add("log_backlog", 1);
            self.splitter = Splitter::new(limits.line_bytes);
            self.offset = length.saturating_sub(limits.read_bytes);
        }
    }

    /// Returns whether the file is fully read.
    pub(super) fn is_at_end(&self) -> bool {
        self.file
            .metadata()
            .map_or(true, |m| m.len() <= self.offset)
    }

    /// Emits the unterminated last line.
    pub(super) fn finish(&mut self, sink: &mut impl FnMut(&str)) {
        self.splitter.finish(sink);
    }

    pub(super) fn position(&self, id: FileId, path: &str) -> Position {
        Position {
            path: path.to_owned(),
            device: id.device,
            inode: id.inode,
            offset: self.offset.saturating_sub(self.splitter.unfinished()),
            head: self.head.clone(),
        }
    }

    /// Records the first bytes. Those before the offset change only if the file is replaced.
    fn remember_head(&mut self) {
        let want = usize::try_from(self.offset)
            .unwrap_or(HEAD_BYTES)
            .min(HEAD_BYTES);
        if self.head.len() < want {
            let mut head = vec![0; want];
            if self.file.read_exact_at(&mut head, 0).is_ok() {
                self.head = head;
            }
        }
    }
}

/// Finds the end of the last complete line, so that a partial line is read once it is complete.
fn end_of_last_line(file: &File, length: u64) -> u64 {
    let mut buffer = vec![0; CHUNK_BYTES];
    let from = length.saturating_sub(CHUNK_BYTES as u64);
    let n = file.read_at(&mut buffer, from).unwrap_or(0);
    match buffer[..n].iter().rposition(|b| *b == b'\n') {
        Some(at) => from + at as u64 + 1,
        None if from == 0 => 0,
        None => length,
    }
}

fn bytes_at(file: &File, offset: u64, count: u64) -> Option<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(count).ok()?];
    file.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
}

fn starts_with(file: &File, head: &[u8]) -> bool {
    bytes_at(file, 0, head.len() as u64).is_some_and(|bytes| bytes == head)
}
