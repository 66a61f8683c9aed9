//! `file`: inspects, truncates, deletes or compresses files. A link among the matches is never
//! followed, and files of the system or the node are refused. Too many matches are an error before
//! any is changed.

mod compress;
mod listed;
mod spared;
pub(super) mod sweep;
mod walk;

use super::attempt::blocking;
use super::targets::{Allowance, Files, file_time, note_unapproved};
use super::{Attempt, Stop, Tried};
use crate::actions::ActionError::{self, Invalid};
use crate::run::ActionResult;
use hale_host::files::protection;
use hale_host::path::Access;
use hale_model::targets::StepTargets;
use hale_model::{StepStatus, Timestamp};
use hale_playbooks::steps::file::{FileOperation, FileStep};
use hale_playbooks::{Env, Template};
use rustix::fs::{
    AtFlags, Mode, OFlags, StatVfsMountFlags, fstat, fstatvfs, openat, statat, unlinkat,
};
use serde_json::json;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use walk::{Found, Walked};

pub(crate) use spared::cuts;
pub(super) use walk::SYSTEM_DIRS;

/// How many bytes are moved at a time when a file is cut.
const CHUNK_BYTES: usize = 1 << 20;
/// The maximum number of paths in a result.
const MAX_REPORTED_PATHS: usize = 50;

/// The files that a step names.
#[derive(Clone)]
pub(super) enum Selection {
    Glob(String),
    /// Exact paths, usually from a fact.
    List(Vec<String>),
}

impl Selection {
    pub(super) fn render(path: &Template, env: &Env) -> Result<Self, ActionError> {
        match path.render(env) {
            Ok(list @ serde_json::Value::Array(_)) => serde_json::from_value(list)
                .map(Self::List)
                .map_err(|e| Invalid(format!("`path` must be a string or a list of strings: {e}"))),
            _ => super::text(path, env).map(Self::Glob),
        }
    }

    /// Finds the files. This blocks.
    fn find(
        &self,
        operation: &FileOperation,
        protected: &[PathBuf],
        stop: &Stop,
    ) -> Result<Walked, ActionError> {
        let mut walked = match self {
            Self::List(paths) => listed::find(paths, operation, protected),
            Self::Glob(glob) => walk::walk(glob, access(operation), protected, stop),
        }?;
        if *operation != FileOperation::Stat {
            let is_protected = |file: &mut Found| protection::of(&file.path, protected).is_some();
            walked.skipped += walked.files.extract_if(.., is_protected).count();
        }
        Ok(walked)
    }
}

/// Returns what an account must be able to do to a file that its link leads to.
fn access(operation: &FileOperation) -> Access {
    match operation {
        FileOperation::Stat => Access::Stat,
        FileOperation::Truncate { .. } | FileOperation::Release => Access::Write,
        FileOperation::Delete | FileOperation::Compress | FileOperation::Sweep { .. } => {
            Access::Replace
        }
    }
}

/// A step with its templates rendered.
pub(super) struct Wanted {
    pub(super) path: Selection,
    pub(super) operation: FileOperation,
    pub(super) older_than: Option<Duration>,
    pub(super) min_bytes: Option<u64>,
    pub(super) limit: u32,
    /// The files to which an approval limits the step.
    pub(super) approved: Option<StepTargets>,
}

impl Wanted {
    pub(super) fn render(step: &FileStep, env: &Env) -> Result<Self, ActionError> {
        Ok(Self {
            path: Selection::render(&step.path, env)?,
            operation: step.operation.clone(),
            older_than: step.older_than,
            min_bytes: step.min_bytes,
            limit: step.limit,
            approved: None,
        })
    }
}

/// The outcome of an operation on the files.
#[derive(Default)]
struct Done {
    touched: Vec<PathBuf>,
    freed_bytes: u64,
    failed: Vec<String>,
}

pub(super) async fn run(attempt: &Attempt<'_>, step: &FileStep) -> Tried {
    if matches!(step.operation, FileOperation::Sweep { .. }) {
        return sweep::run(attempt, step).await;
    }
    let mut wanted = Wanted::render(step, attempt.env)?;
    wanted.approved = attempt.context.approved_matches(attempt.perform).cloned();
    let (protected, stop) = (attempt.tools.protected.as_slice(), attempt.stop.clone());
    if wanted.operation == FileOperation::Release {
        let protected = protected.to_vec();
        let (done, skipped) = blocking(move || listed::release(&wanted, &protected)).await?;
        return Ok(report(done, skipped, false));
    }
    let mut walked = select(&wanted, protected, &stop).await?;
    let mut allowance = Allowance::new(wanted.approved.as_ref());
    walked
        .files
        .retain(|file| allowance.take(&file.path, changed_at(file)));
    if wanted.operation == FileOperation::Stat {
        return Ok(stat(&walked, super::now().as_millis() / 1000));
    }
    if walked.files.len() > wanted.limit as usize {
        return Ok(ActionResult::failed(
            json!({"count": walked.files.len()}),
            format!(
                "{} files match, but the limit is {}; nothing was changed. Narrow the path or \
                 raise `limit`",
                walked.files.len(),
                wanted.limit
            ),
        ));
    }

    // Only a person may accept that a reader of a log is harmed.
    let (operation, timeout) = (&wanted.operation, attempt.perform.timeout);
    let spared = match attempt.context.approved {
        Some(_) => vec![],
        None => Box::pin(spared::take(&mut walked.files, operation, timeout)).await?,
    };

    let skipped = walked.skipped + spared.len();
    let done = match wanted.operation {
        FileOperation::Compress => compress_all(walked.files, &stop).await,
        operation => {
            let stop = stop.clone();
            blocking(move || Ok(each(walked.files, &operation, &stop))).await?
        }
    };
    let mut result = report(done, skipped, stop.is_requested());
    if let Some(why) = spared.first() {
        result.message += &format!("; left {} alone: {why}", spared.len());
    }
    Ok(note_unapproved(result, allowance.refused))
}

/// Returns the real paths of the files that a step would act on, for an approval request.
pub(super) async fn targets(
    wanted: Wanted,
    protected: &[PathBuf],
    stop: &Stop,
) -> Result<Files, ActionError> {
    if wanted.operation == FileOperation::Release {
        return blocking(move || listed::deleted_logs(&wanted)).await;
    }
    let walked = select(&wanted, protected, stop).await?;
    let mut files = Files::from_iter(walked.files.iter().map(|f| (f.path.clone(), changed_at(f))));
    // An earlier step may create the file that this one names.
    if let Selection::Glob(name) = &wanted.path
        && files.is_empty()
        && !name.contains(['*', '?', '[', '{'])
    {
        files.push((walked.base.join(hale_host::files::name(name)), super::now()));
    }
    Ok(files)
}

fn changed_at(file: &Found) -> Timestamp {
    file_time(file.stat.st_ctime, file.stat.st_ctime_nsec as i64)
}

/// Returns the files that a step would act on, without changing them.
async fn select(
    wanted: &Wanted,
    protected: &[PathBuf],
    stop: &Stop,
) -> Result<Walked, ActionError> {
    let (path, operation) = (wanted.path.clone(), wanted.operation.clone());
    let (protected, stop) = (protected.to_vec(), stop.clone());
    let mut walked = blocking(move || path.find(&operation, &protected, &stop)).await?;
    let now = super::now().as_millis() / 1000;
    walked.files.retain(|f| {
        let age = now.saturating_sub(f.stat.st_mtime).max(0) as u64;
        wanted.older_than.is_none_or(|t| age >= t.as_secs())
            && wanted.min_bytes.is_none_or(|m| size(f) >= m)
    });
    Ok(walked)
}

fn size(f: &Found) -> u64 {
    f.stat.st_size.max(0) as u64
}

fn stat(walked: &Walked, now: i64) -> ActionResult {
    let bytes: u64 = walked.files.iter().map(size).sum();
    let newest = walked.files.iter().map(|f| f.stat.st_mtime).max();
    let fs = walked
        .base_fd
        .as_ref()
        .and_then(|fd| fstatvfs(fd.as_fd()).ok());
    let free = fs.as_ref().map(|s| s.f_bavail.saturating_mul(s.f_frsize));
    let used = fs.as_ref().filter(|s| s.f_blocks > 0).map(|s| {
        // As in df(1), the blocks that are reserved for root do not count.
        let used = s.f_blocks.saturating_sub(s.f_bfree) as f64;
        100.0 * used / (used + s.f_bavail as f64).max(1.0)
    });
    let result = json!({
        "exists": !walked.files.is_empty(),
        "count": walked.files.len(),
        "size_bytes": bytes,
        "age_seconds": newest.map(|t| now.saturating_sub(t).max(0)),
        "free_bytes": free,
        "used_percent": used,
        "read_only": fs.is_some_and(|s| s.f_flag.contains(StatVfsMountFlags::RDONLY)),
    });
    let message = format!(
        "{} files, {bytes} bytes, in {}",
        walked.files.len(),
        walked.base.display()
    );
    ActionResult::success(result, message)
}

fn report(done: Done, skipped: usize, was_stopped: bool) -> ActionResult {
    let reported: Vec<&PathBuf> = done.touched.iter().take(MAX_REPORTED_PATHS).collect();
    let result = json!({
        "count": done.touched.len(),
        "paths": reported,
        "freed_bytes": done.freed_bytes,
        "failed": done.failed.iter().take(MAX_REPORTED_PATHS).collect::<Vec<_>>(),
        "left_alone": skipped,
    });
    let message = format!(
        "{} files, {} bytes freed",
        done.touched.len(),
        done.freed_bytes
    );
    match (was_stopped, done.failed.first()) {
        (true, why) => {
            let why = why.map(|why| format!("; {why}")).unwrap_or_default();
            ActionResult::new(StepStatus::Interrupted, result, message + &why)
        }
        (_, Some(why)) => ActionResult::failed(result, format!("{message}; {why}")),
        _ => ActionResult::success(result, message),
    }
}

fn each(files: Vec<Found>, operation: &FileOperation, stop: &Stop) -> Done {
    let mut done = Done::default();
    for file in files {
        if stop.is_requested() {
            break;
        }
        let freed = match operation {
            FileOperation::Delete => delete(&file),
            FileOperation::Truncate {
                keep_bytes,
                record_bytes,
            } => truncate(&file, *keep_bytes, *record_bytes),
            FileOperation::Stat
            | FileOperation::Compress
            | FileOperation::Release
            | FileOperation::Sweep { .. } => Ok(0),
        };
        done.note(file.path, freed);
    }
    done
}

impl Done {
    fn note(&mut self, path: PathBuf, freed: io::Result<u64>) {
        match freed {
            Ok(bytes) => {
                self.freed_bytes += bytes;
                self.touched.push(path);
            }
            Err(e) => self.failed.push(format!("{}: {e}", path.display())),
        }
    }
}

fn delete(file: &Found) -> io::Result<u64> {
    let now = statat(
        file.directory.as_fd(),
        &file.name,
        AtFlags::SYMLINK_NOFOLLOW,
    )?;
    if (now.st_dev, now.st_ino) != (file.stat.st_dev, file.stat.st_ino) {
        return Err(io::Error::other(
            "skipped: the file was replaced after the scan",
        ));
    }
    unlinkat(file.directory.as_fd(), &file.name, AtFlags::empty())?;
    // A file with other hard links still occupies its space.
    Ok(if now.st_nlink == 1 { size(file) } else { 0 })
}

/// Opens exactly the file that was found.
fn open(file: &Found, flags: OFlags) -> io::Result<File> {
    let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let fd = openat(file.directory.as_fd(), &file.name, flags, Mode::empty())?;
    let now = fstat(&fd)?;
    if (now.st_dev, now.st_ino) != (file.stat.st_dev, file.stat.st_ino) {
        return Err(io::Error::other(
            "skipped: the file was replaced after the scan",
        ));
    }
    if now.st_nlink != 1 {
        return Err(io::Error::other("skipped: the file has other hard links"));
    }
    Ok(File::from(fd))
}

/// Moves the end of the file to its start and truncates the rest. Writers keep their descriptors,
/// and one that appends continues at the new end. The retained part starts with a whole line or
/// record.
fn truncate(file: &Found, keep_bytes: u64, record_bytes: Option<u64>) -> io::Result<u64> {
    let handle = open(file, OFlags::RDWR)?;
    let len = handle.metadata()?.len();
    if len <= keep_bytes {
        return Ok(0);
    }
    let mut from = len - keep_bytes;
    let mut chunk = vec![0; CHUNK_BYTES];
    if let Some(record) = record_bytes {
        from = from
            .checked_next_multiple_of(record)
            .unwrap_or(len)
            .min(len);
    } else if keep_bytes > 0 {
        let n = handle.read_at(&mut chunk, from)?;
        let line = chunk[..n].iter().position(|b| *b == b'\n');
        from += line.map_or(0, |at| at as u64 + 1);
    }
    let mut to = 0;
    loop {
        let n = handle.read_at(&mut chunk, from)?;
        if n == 0 {
            break;
        }
        handle.write_all_at(&chunk[..n], to)?;
        from += n as u64;
        to += n as u64;
    }
    // A full disk leaves half a record at the end, and `lastb` reads from there.
    to -= record_bytes
        .and_then(|record| to.checked_rem(record))
        .unwrap_or(0);
    handle.set_len(to)?;
    handle.sync_data()?;
    Ok(len - to)
}

async fn compress_all(files: Vec<Found>, stop: &Stop) -> Done {
    let mut done = Done::default();
    // Data that is written after the compression would be lost.
    let written = hale_host::reading::scan("the open files", hale_host::files::open::written).await;
    let Ok(written) = written.map_err(|why| done.failed.push(why.to_string())) else {
        return done;
    };
    for file in files {
        if stop.is_requested() {
            break;
        }
        let is_compressed = Path::new(&file.path).extension().is_some_and(|e| e == "gz");
        if is_compressed || written.contains(&(file.stat.st_dev, file.stat.st_ino)) {
            continue;
        }
        let freed = compress::gzip(&file, stop.clone()).await;
        done.note(file.path, freed);
    }
    done
}
