//! The thread that writes and syncs the log.

use super::index::Slot;
use super::{Callback, MAX_LATENCY_SAMPLES, PendingFrame, Shared, State, frame};
use hale_model::sync::lock;
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Instant;

/// Larger buffers are not reused.
const MAX_SPARE_BYTES: usize = 1 << 20;

pub(super) fn path(dir: &Path, segment: u64) -> PathBuf {
    dir.join(format!("{segment:020}.wal"))
}

/// A sealed frame that is ready to be written.
struct Job {
    segment: u64,
    offset: u64,
    /// The segment offset of the frame's end.
    end: u64,
    bytes: Vec<u8>,
    callbacks: Vec<Callback>,
    /// The index up to which segments may be deleted once the frame is durable.
    purged: Option<u64>,
}

/// The active segment.
struct Current {
    number: u64,
    file: File,
    end: u64,
}

pub(super) fn start(shared: Arc<Shared>) -> io::Result<JoinHandle<()>> {
    thread::Builder::new()
        .name("hale-log".to_owned())
        .spawn(move || run(&shared))
}

fn run(shared: &Shared) {
    let mut current: Option<Current> = None;
    let mut spare = vec![];
    // Segments must be deleted oldest first, or the sequence would have a gap.
    let mut obsolete = vec![];
    while let Some(job) = next(shared, std::mem::take(&mut spare)) {
        let started = Instant::now();
        let result = write(&shared.dir, &mut current, &job);
        let elapsed_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        {
            let mut state = lock(&shared.state);
            match &result {
                Ok(()) if job.bytes.is_empty() => {}
                Ok(()) => {
                    let times = &mut state.times;
                    times.count += 1;
                    times.total_us += elapsed_us;
                    times.max_us = times.max_us.max(elapsed_us);
                    times.written_bytes += job.bytes.len() as u64;
                    times.newest.push_back(elapsed_us);
                    if times.newest.len() > MAX_LATENCY_SAMPLES {
                        times.newest.pop_front();
                    }
                    state.index.shrink((job.segment, job.end));
                    if let Some(purged) = job.purged {
                        obsolete.extend(state.index.take_purged(purged, job.segment));
                    }
                }
                Err(e) => state.failed = Some((e.kind(), e.to_string())),
            }
        }
        for callback in job.callbacks {
            let copy = |e: &io::Error| io::Error::new(e.kind(), e.to_string());
            callback(result.as_ref().copied().map_err(copy));
        }
        if result.is_err() {
            return fail_pending(shared);
        }
        if let Err(e) = delete(&shared.dir, &mut obsolete) {
            // The deletion is retried after the next write, or on the next open.
            tracing::warn!(error = %e, "failed to delete purged Raft log segments");
        }
        if job.bytes.capacity() <= MAX_SPARE_BYTES {
            spare = job.bytes;
        }
    }
    if let Some(Current { file, end, .. }) = current {
        // A failure is harmless, because replay skips the preallocated zeros.
        let _ = file.set_len(end).and_then(|()| file.sync_all());
    }
}

/// Waits for the next job. Returns `None` once the log is closed.
fn next(shared: &Shared, mut spare: Vec<u8>) -> Option<Job> {
    let mut state = lock(&shared.state);
    while !state.next.is_sync_requested {
        if state.is_closing {
            if !state.next.has_records() {
                return None;
            }
            break;
        }
        state = shared
            .work
            .wait(state)
            .unwrap_or_else(PoisonError::into_inner);
    }
    spare.clear();
    Some(take(&mut state, spare))
}

fn take(state: &mut State, mut spare: Vec<u8>) -> Job {
    let purged = state.index.metadata.purged.map(|p| p.index);
    let PendingFrame {
        segment,
        offset,
        number,
        ..
    } = state.next;
    state.next.is_sync_requested = false;
    let callbacks = std::mem::take(&mut state.next.callbacks);
    let mut bytes = vec![];
    if state.next.has_records() {
        spare.resize(frame::FRAME_HEAD_BYTES, 0);
        bytes = std::mem::replace(&mut state.next.bytes, spare);
        frame::seal(segment, number, &mut bytes);
        state.next.empty_len = frame::FRAME_HEAD_BYTES;
        state.next.number += 1;
        state.next.offset = offset + bytes.len() as u64;
        if state.next.offset >= super::SEGMENT_BYTES {
            state.index.close(segment);
            begin_segment(state, segment + 1);
        }
    }
    Job {
        segment,
        offset,
        end: offset + bytes.len() as u64,
        bytes,
        callbacks,
        purged,
    }
}

/// Starts a new segment, whose first record repeats the current metadata.
pub(super) fn begin_segment(state: &mut State, segment: u64) {
    state.next.segment = segment;
    state.next.offset = frame::HEADER_BYTES as u64;
    let metadata = state.index.metadata;
    state.next.put(&frame::Record::State(metadata));
    state.next.empty_len = state.next.bytes.len();
}

fn write(dir: &Path, current: &mut Option<Current>, job: &Job) -> io::Result<()> {
    if job.bytes.is_empty() {
        // All earlier frames are already durable.
        return Ok(());
    }
    match current {
        Some(current) if current.number == job.segment => {
            current.file.write_all_at(&job.bytes, job.offset)?;
            current.file.sync_data()?;
            current.end = job.end;
        }
        _ => *current = Some(create(dir, job)?),
    }
    Ok(())
}

/// Creates a segment with its first frame.
fn create(dir: &Path, job: &Job) -> io::Result<Current> {
    let file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .open(path(dir, job.segment))?;
    let size = super::SEGMENT_BYTES.max(job.end);
    match fallocate(&file, FallocateFlags::empty(), 0, size) {
        Ok(()) => {}
        // Preallocation is only an optimization. The write reports a full disk.
        Err(e) => tracing::debug!(error = %e, "failed to preallocate space for the Raft log"),
    }
    file.write_all_at(&frame::header(job.segment), 0)?;
    file.write_all_at(&job.bytes, job.offset)?;
    file.sync_all()?;
    File::open(dir)?.sync_all()?;
    Ok(Current {
        number: job.segment,
        file,
        end: job.end,
    })
}

/// Reports a disk failure to the remaining callbacks.
fn fail_pending(shared: &Shared) {
    let mut state = lock(&shared.state);
    let callbacks = std::mem::take(&mut state.next.callbacks);
    let failed = state.failed.clone();
    drop(state);
    for callback in callbacks {
        let failed = failed.as_ref().map(super::failure);
        callback(failed.map_or(Ok(()), Err));
    }
}

/// Deletes segments, oldest first. On an error, the undeleted ones remain in `segments`.
pub(super) fn delete(dir: &Path, segments: &mut Vec<u64>) -> io::Result<()> {
    if segments.is_empty() {
        return Ok(());
    }
    while let Some(oldest) = segments.first() {
        fs::remove_file(path(dir, *oldest))?;
        segments.remove(0);
    }
    File::open(dir)?.sync_all()
}

/// Reads an entry's payload from its segment; the file that was read last stays open.
pub(super) fn payload(
    dir: &Path,
    reading: &mut Option<(u64, File)>,
    slot: &Slot,
) -> io::Result<Vec<u8>> {
    let file = match reading {
        Some((segment, file)) if *segment == slot.segment => file,
        _ => {
            let file = File::open(path(dir, slot.segment))?;
            &mut reading.insert((slot.segment, file)).1
        }
    };
    // The checksum precedes the payload.
    let mut bytes = vec![0; slot.len as usize + 4];
    file.read_exact_at(&mut bytes, slot.offset - 4)?;
    if !frame::is_payload_valid(&bytes) {
        let why = format!(
            "entry {} in {} is corrupt",
            slot.id.index,
            path(dir, slot.segment).display()
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, why));
    }
    Ok(bytes.split_off(4))
}
