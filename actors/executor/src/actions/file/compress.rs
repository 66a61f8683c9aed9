//! Compresses a file in its directory, even if the disk has no space for a second file.

use super::super::Stop;
use super::{Found, delete, open, size};
use hale_host::Runner;
use rustix::fs::{AtFlags, FallocateFlags, Mode, OFlags, fallocate, fstatvfs, openat, unlinkat};
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::Duration;

// A full disk needs space quickly: the default level takes 3 times as long and saves 20% more.
const GZIP: [&str; 4] = ["gzip", "-n", "-c", "-1"];
/// The first bytes of a gzip file (RFC 1952 section 2.3.1).
const MAGIC: [u8; 2] = [0x1f, 0x8b];
/// How much is compressed at a time on a full disk.
const PIECE_BYTES: usize = 8 << 20;
/// A write is retried because other processes may take the space that a piece has freed.
const MAX_WRITE_ATTEMPTS: u32 = 50;
const WRITE_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Compresses a file to `NAME.gz` and deletes it. An incomplete result is removed.
pub(super) async fn gzip(file: &Found, stop: Stop) -> io::Result<u64> {
    let source = open(file, OFlags::RDONLY)?;
    let mut name = file.name.as_bytes().to_vec();
    name.extend_from_slice(b".gz");
    let name = CString::new(name)?;
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mode = Mode::from_raw_mode(file.stat.st_mode & 0o777);
    let target = File::from(openat(file.directory.as_fd(), &name, flags, mode)?);
    let whole = pipe_through_gzip(source, target.try_clone()?, stop.clone()).await;
    let whole = whole.and_then(|()| target.sync_all());
    let mut outcome = whole.and_then(|()| check_header(&target));
    let is_stuck = outcome.is_err() && !stop.is_requested() && is_full(&target);
    if let (true, Ok(source)) = (is_stuck, open(file, OFlags::RDWR)) {
        target.set_len(0)?;
        let pieces = Pieces::new(source, target.try_clone()?);
        let work = tokio::task::spawn_blocking(move || pieces.run(&stop));
        match work.await.map_err(io::Error::other)? {
            Ok(()) => outcome = Ok(()),
            Err(Incomplete::Untouched(why)) => outcome = Err(why),
            // Each file holds a part of the data, so neither may be deleted.
            Err(Incomplete::Split(why)) => return Err(why),
        }
    }
    if let Err(e) = outcome {
        let _ = unlinkat(file.directory.as_fd(), &name, AtFlags::empty());
        return Err(e);
    }
    let compressed = target.metadata()?.len();
    delete(file)?;
    Ok(size(file).saturating_sub(compressed))
}

fn check_header(file: &File) -> io::Result<()> {
    let mut head = [0; 2];
    file.read_exact_at(&mut head, 0)?;
    match head == MAGIC {
        true => Ok(()),
        false => Err(io::Error::other("gzip produced invalid output")),
    }
}

async fn pipe_through_gzip(source: File, target: File, stop: Stop) -> io::Result<()> {
    let runner = Runner::isolated().stop(stop);
    let output = runner.run_with_files(&GZIP, source, target).await;
    let output = output.map_err(io::Error::other)?;
    if output.was_stopped {
        return Err(io::Error::other("interrupted; the file is unchanged"));
    }
    output.checked().map(drop).map_err(io::Error::other)
}

/// Returns whether the file system lacks the space for one piece.
fn is_full(file: &File) -> bool {
    let free = fstatvfs(file).map(|s| s.f_bfree.saturating_mul(s.f_frsize));
    free.is_ok_and(|free| free < PIECE_BYTES as u64)
}

/// Why the compression is incomplete.
enum Incomplete {
    /// The original is unchanged.
    Untouched(io::Error),
    /// The start of the data is in the compressed file, and the rest in the original.
    Split(io::Error),
}

/// Compresses piece by piece. Each piece is a gzip member (RFC 1952 section 2.2), and its original
/// space is freed before the next one. Without any free space, a compressed piece is first stored
/// in place of its original, so that all data is on the disk at all times.
struct Pieces {
    source: File,
    target: File,
    /// The bytes of the target that are synced.
    written: u64,
    /// The bytes of the source that were freed.
    at: u64,
}

impl Pieces {
    fn new(source: File, target: File) -> Self {
        Self {
            source,
            target,
            written: 0,
            at: 0,
        }
    }

    fn run(mut self, stop: &Stop) -> Result<(), Incomplete> {
        // A reader, such as a log shipper, would find zeros.
        let found = self.source.metadata().map_err(Incomplete::Untouched)?;
        let open = hale_host::files::open::all().map_err(io::Error::other);
        let open = open.map_err(Incomplete::Untouched)?;
        if open.iter().any(|h| h.id == (found.dev(), found.ino())) {
            let why = "the disk is full and another process has the file open";
            return Err(Incomplete::Untouched(io::Error::other(why)));
        }
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            match self.next(&mut piece, stop) {
                Ok(true) => {}
                Ok(false) => return Ok(()),
                Err(why) if self.at == 0 => return Err(Incomplete::Untouched(why)),
                Err(why) => {
                    return Err(Incomplete::Split(io::Error::other(format!(
                        "the first {} bytes were moved to the compressed file, and the rest remains in the \
                         original: {why}",
                        self.at
                    ))));
                }
            }
        }
    }

    /// Moves the next piece. Returns `false` at the end of the file.
    fn next(&mut self, piece: &mut [u8], stop: &Stop) -> io::Result<bool> {
        if stop.is_requested() {
            return Err(io::Error::other("interrupted"));
        }
        let n = read(&self.source, piece, self.at)?;
        if n == 0 {
            return Ok(false);
        }
        let raw = &piece[..n];
        let packed = deflate(raw)?;
        if !self.write(&packed)? {
            self.write_via_source(raw, &packed)?;
        }
        // From here on the piece is in the target.
        let begin = self.at;
        self.at += n as u64;
        let freed = self.punch_hole(begin, n as u64);
        if begin == 0 && matches!(&freed, Err(e) if e.kind() == io::ErrorKind::Unsupported) {
            self.at = 0;
        }
        freed.map(|()| true)
    }

    /// Stores a compressed piece in place of its original, frees the remainder, and then appends
    /// the piece to the target.
    #[allow(clippy::disallowed_methods, reason = "this runs on a blocking thread")]
    fn write_via_source(&mut self, raw: &[u8], packed: &[u8]) -> io::Result<()> {
        let (kept, length) = (packed.len() as u64, raw.len() as u64);
        if kept * 2 > length {
            return Err(io::Error::other("the file does not compress well enough"));
        }
        let (begin, rest) = (self.at, self.at + kept);
        let parked = self.source.write_all_at(packed, begin);
        let parked = parked.and_then(|()| self.source.sync_data());
        if let Err(why) = parked.and_then(|()| self.punch_hole(rest, length - kept)) {
            self.source.write_all_at(&raw[..packed.len()], begin)?;
            return Err(why);
        }
        let mut why = io::Error::other("other processes immediately use the freed space");
        for _ in 0..MAX_WRITE_ATTEMPTS {
            match self.write(packed) {
                Ok(true) => return Ok(()),
                Ok(false) => std::thread::sleep(WRITE_RETRY_DELAY),
                Err(other) => {
                    why = other;
                    break;
                }
            }
        }
        // The compressed copy is overwritten only after the remainder has been restored.
        let restored = self.source.write_all_at(&raw[packed.len()..], rest);
        let restored = restored.and_then(|()| self.source.sync_data());
        if restored.is_err() {
            self.at += length;
            let kept = format!("{why}; {kept} bytes at offset {begin} are already compressed");
            return Err(io::Error::other(kept));
        }
        self.source.write_all_at(&raw[..packed.len()], begin)?;
        Err(why)
    }

    fn punch_hole(&self, from: u64, length: u64) -> io::Result<()> {
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        Ok(fallocate(&self.source, hole, from, length)?)
    }

    /// Appends a piece. Returns `false` if there is no space.
    fn write(&mut self, packed: &[u8]) -> io::Result<bool> {
        let written = self.target.write_all_at(packed, self.written);
        match written.and_then(|()| self.target.sync_data()) {
            Ok(()) => {
                self.written += packed.len() as u64;
                Ok(true)
            }
            Err(e) if is_out_of_space(&e) => self.target.set_len(self.written).map(|()| false),
            Err(e) => Err(e),
        }
    }
}

fn is_out_of_space(e: &io::Error) -> bool {
    matches!(
        e.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Reads until the piece is full or the file ends.
fn read(source: &File, piece: &mut [u8], at: u64) -> io::Result<usize> {
    let mut n = 0;
    while n < piece.len() {
        match source.read_at(&mut piece[n..], at + n as u64) {
            Ok(0) => break,
            Ok(more) => n += more,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(n)
}

fn deflate(piece: &[u8]) -> io::Result<Vec<u8>> {
    let packed = Runner::isolated().filter_blocking(&GZIP, piece);
    let packed = packed.map_err(io::Error::other)?;
    match packed.starts_with(&MAGIC) {
        true => Ok(packed),
        false => Err(io::Error::other("gzip produced invalid output")),
    }
}
