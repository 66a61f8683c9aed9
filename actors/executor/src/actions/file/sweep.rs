//! `sweep`: deletes the entries below a directory that satisfy a condition. It keeps no list, so
//! the directory may have millions of them.

use super::{MAX_REPORTED_PATHS, spared, walk};
use crate::actions::ActionError::{self, Failed, Invalid};
use crate::actions::attempt::blocking;
use crate::actions::targets::{Allowance, Files, file_time, note_unapproved};
use crate::actions::{Attempt, Stop, Tools, Tried, inspect, now, text};
use crate::run::ActionResult;
use hale_host::files::protection;
use hale_host::path::{Access, Resolved};
use hale_model::targets::{FileSet, path_label};
use hale_model::{StepStatus, Timestamp};
use hale_playbooks::steps::file::{FileOperation, FileStep};
use hale_playbooks::{Env, Expr, Prepared};
use rustix::fs::{AtFlags, unlinkat};
use serde_json::json;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(in crate::actions) async fn run(attempt: &Attempt<'_>, step: &FileStep) -> Tried {
    let job = Job::new(attempt.tools, step, attempt.env, &attempt.stop)?;
    let approved = attempt.context.approved_matches(attempt.perform).cloned();
    let is_approved = attempt.context.approved.is_some();
    blocking(move || {
        let mut allowance = Allowance::new(approved.as_ref());
        let is_unread = spared::unread_logs();
        let done = job.sweep(&mut |path, changed_at| {
            (is_approved || !is_unread(path)) && allowance.take(path, changed_at)
        })?;
        Ok(note_unapproved(done, allowance.refused))
    })
    .await
}

/// Decides whether to delete a matching entry, given the time of its last change.
type Confirm<'a> = &'a mut dyn FnMut(&Path, Timestamp) -> bool;

/// A sweep with its directory rendered.
pub(in crate::actions) struct Job {
    path: PathBuf,
    filter: Expr,
    skip: Option<Expr>,
    levels: usize,
    env: Env,
    protected: Vec<PathBuf>,
    stop: Stop,
}

impl Job {
    pub(in crate::actions) fn new(
        tools: &Tools,
        step: &FileStep,
        env: &Env,
        stop: &Stop,
    ) -> Result<Self, ActionError> {
        let FileOperation::Sweep {
            filter,
            skip,
            depth,
        } = &step.operation
        else {
            return Err(Invalid("the step is not a sweep".into()));
        };
        let path = text(&step.path, env)?;
        walk::split(&path)?;
        Ok(Self {
            path: path.into(),
            filter: filter.clone(),
            skip: skip.clone(),
            levels: depth.map_or(walk::MAX_DEPTH, |depth| depth as usize),
            env: env.clone(),
            protected: tools.protected.clone(),
            stop: stop.clone(),
        })
    }

    /// Deletes nothing, and returns the oldest match and the bounds of all matches.
    pub(in crate::actions) async fn survey(self) -> Result<(Files, Option<FileSet>), ActionError> {
        blocking(move || {
            let (mut oldest, mut newest, mut count) = (Files::new(), None, 0_u32);
            let surveyed = self.sweep(&mut |path, changed_at| {
                if oldest.iter().all(|(_, at)| changed_at < *at) {
                    oldest = vec![(path.to_owned(), changed_at)];
                }
                (newest, count) = (newest.max(Some(changed_at)), count.saturating_add(1));
                false
            })?;
            if count == 0 && surveyed.status != StepStatus::Success {
                return Err(Failed(surveyed.message));
            }
            let top = walk::start(&self.path, Access::Replace, &self.protected)?;
            let set = top.zip(newest).map(|(top, changed_until)| FileSet {
                directory: path_label(&top.path()),
                count,
                changed_until,
            });
            Ok((oldest, set))
        })
        .await
    }

    fn sweep(&self, confirm: Confirm<'_>) -> Tried {
        let skip = self.skip.as_ref().map(|skip| skip.prepare(&self.env));
        let mut sweep = Sweep {
            skip: skip.transpose()?,
            confirm,
            filter: self.filter.prepare(&self.env)?,
            protected: &self.protected,
            stop: self.stop.clone(),
            count: 0,
            freed_bytes: 0,
            paths: vec![],
            failed: vec![],
        };
        if let Some(top) = walk::start(&self.path, Access::Replace, &self.protected)?
            && let Err(why) = sweep.visit(&top, self.levels)
        {
            sweep.failed.insert(0, why.to_string());
        }
        Ok(sweep.result())
    }
}

struct Sweep<'a> {
    confirm: Confirm<'a>,
    filter: Prepared<'a>,
    skip: Option<Prepared<'a>>,
    protected: &'a [PathBuf],
    stop: Stop,
    count: u64,
    freed_bytes: u64,
    /// The first entries that were deleted, and the first failures.
    paths: Vec<String>,
    failed: Vec<String>,
}

impl Sweep<'_> {
    /// Sweeps `levels` levels of a directory. Only a condition that cannot be evaluated is an error.
    fn visit(&mut self, directory: &Resolved, levels: usize) -> Result<(), ActionError> {
        let base = directory.path();
        if protection::of(&base, self.protected).is_some() {
            return Ok(());
        }
        let entries = directory
            .entries()
            .inspect_err(|e| self.note_failure(&base, e));
        let device = directory.metadata().ok().map(Metadata::dev);
        for entry in entries.into_iter().flatten() {
            if self.stop.is_requested() {
                break;
            }
            let (name, Ok(metadata)) = (entry.file_name(), entry.metadata()) else {
                continue;
            };
            let path = base.join(&name);
            if let Some(skip) = &self.skip
                && Self::matches(skip, &path, &metadata)?
            {
                continue;
            }
            if metadata.is_dir() {
                if Some(metadata.dev()) != device || walk::check(&path, self.protected).is_err() {
                    continue;
                }
                match directory.child(&name) {
                    Ok(child) if levels > 1 => self.visit(&child, levels - 1)?,
                    Ok(_) => {}
                    Err(error) => self.note_failure(&path, &error),
                }
            }
            if !self.protected.contains(&path)
                && Self::matches(&self.filter, &path, &metadata)?
                && (self.confirm)(&path, file_time(metadata.ctime(), metadata.ctime_nsec()))
            {
                match remove(directory, &name, &metadata) {
                    Ok(()) => self.note_removal(&path, &metadata),
                    Err(error) => self.note_failure(&path, &error),
                }
            }
        }
        Ok(())
    }

    fn matches(
        condition: &Prepared<'_>,
        path: &Path,
        metadata: &Metadata,
    ) -> Result<bool, ActionError> {
        let since = |seconds: i64| (now().as_millis() / 1000).saturating_sub(seconds).max(0);
        let item = json!({
            "path": path.to_string_lossy(),
            "name": path.file_name().unwrap_or_default().to_string_lossy(),
            "type": inspect::kind(metadata),
            "size_bytes": metadata.len(),
            "age_seconds": since(metadata.mtime()),
            "changed_seconds": since(metadata.ctime()),
            "accessed_seconds": since(metadata.atime()),
        });
        inspect::holds(condition, &item)
    }

    fn note_removal(&mut self, path: &Path, metadata: &Metadata) {
        self.count += 1;
        if metadata.is_file() && metadata.nlink() == 1 {
            self.freed_bytes = self.freed_bytes.saturating_add(metadata.len());
        }
        if self.paths.len() < MAX_REPORTED_PATHS {
            self.paths.push(path.to_string_lossy().into_owned());
        }
    }

    fn note_failure(&mut self, path: &Path, error: &io::Error) {
        let is_expected = matches!(
            error.kind(),
            ErrorKind::NotFound | ErrorKind::DirectoryNotEmpty
        );
        if !is_expected && self.failed.len() < MAX_REPORTED_PATHS {
            self.failed.push(format!("{}: {error}", path.display()));
        }
    }

    fn result(self) -> ActionResult {
        let mut message = format!("{} files, {} bytes freed", self.count, self.freed_bytes);
        message.extend(self.failed.first().map(|why| format!("; {why}")));
        let status = match (self.stop.is_requested(), self.failed.is_empty()) {
            (true, _) => StepStatus::Interrupted,
            (false, true) => StepStatus::Success,
            (false, false) => StepStatus::Failed,
        };
        let result = json!({
            "count": self.count,
            "paths": self.paths,
            "freed_bytes": self.freed_bytes,
            "failed": self.failed,
        });
        ActionResult::new(status, result, message)
    }
}

fn remove(directory: &Resolved, name: &OsStr, metadata: &Metadata) -> io::Result<()> {
    directory.require_entry(name, Access::Replace)?;
    let flags = if metadata.is_dir() {
        AtFlags::REMOVEDIR
    } else {
        AtFlags::empty()
    };
    Ok(unlinkat(directory.fd()?, name, flags)?)
}
