//! Reads a service's resource usage, data files and log files.

use hale_host::path::{self, Last};
use hale_host::proc::data_files::is_outside_data;
use hale_host::{Optional, Properties, ReadError, Target, files, log_lines, proc};
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// How many directory entries are read in one observation.
const MAX_ENTRIES: usize = 2000;
/// How much of a log's end is read.
const TAIL_BYTES: usize = 16 << 10;

/// Where a service keeps its data and logs.
pub(super) struct Paths {
    data: Vec<PathBuf>,
    logs: Vec<PathBuf>,
}

impl Paths {
    pub(super) fn of(service: &Target, unit: &Properties) -> Self {
        let names = service.text("name").into_iter();
        let state = names.chain(unit.list("StateDirectory"));
        let state = state.map(|name| Path::new("/var/lib").join(name));
        let named = service.text("data_dir").into_iter();
        let named = named
            .chain([unit.get("WorkingDirectory")])
            .map(PathBuf::from);
        let logs = ["log_path", "log_dir"]
            .into_iter()
            .filter_map(|f| service.text(f));
        Self {
            // A top-level directory is shared with other programs.
            data: state
                .chain(named)
                .filter(|p| p.components().count() > 2)
                .collect(),
            logs: logs.map(PathBuf::from).collect(),
        }
    }

    /// Returns the last lines of each log that was written within `recent`, up to an age of `max_age`.
    pub(super) fn recent_lines(
        &self,
        recent: Duration,
        max_age: Duration,
        lines: usize,
    ) -> Vec<String> {
        let is_recent = |at: &SystemTime| at.elapsed().is_ok_and(|age| age < recent);
        let logs = files_below(&self.logs)
            .into_iter()
            .filter(|(_, at)| is_recent(at));
        let tail = |(path, modified): (PathBuf, SystemTime)| {
            let bytes = files::read_end(&path, TAIL_BYTES)?;
            let all = log_lines::lines_within(&String::from_utf8_lossy(&bytes), modified, max_age);
            Some(all.into_iter().rev().take(lines))
        };
        logs.filter_map(tail).flatten().collect()
    }
}

/// Returns the regular files at or below the roots with their modification times.
fn files_below(roots: &[PathBuf]) -> Vec<(PathBuf, SystemTime)> {
    let mut queue: Vec<PathBuf> = roots.to_vec();
    let (mut files, mut next) = (vec![], 0);
    while let Some(path) = queue.get(next).cloned() {
        let last = if next < roots.len() {
            Last::Enter
        } else {
            Last::Keep
        };
        next += 1;
        let Ok(resolved) = path::resolve(&path, last) else {
            continue;
        };
        match resolved.metadata() {
            Ok(found) if found.is_dir() => {
                let entries = resolved.entries().into_iter().flatten();
                let capacity = MAX_ENTRIES.saturating_sub(queue.len());
                queue.extend(
                    entries
                        .take(capacity)
                        .map(|entry| path.join(entry.file_name())),
                );
            }
            Ok(found) if found.is_file() => files.extend(found.modified().map(|at| (path, at))),
            _ => {}
        }
    }
    files
}

fn is_data(path: &Path) -> bool {
    let name = path.to_string_lossy().to_ascii_lowercase();
    let logs = [".log", ".err", ".out", ".pid", "_log", "/log/", "/logs/"];
    !is_outside_data(path)
        && !path.starts_with("/usr")
        && !path.starts_with("/etc")
        && !logs.iter().any(|part| name.contains(part))
}

/// What a service's processes have used so far.
#[derive(Debug, Clone, Default)]
pub(super) struct Usage {
    pub(super) cpu_ms: u64,
    /// The bytes that were read and written.
    pub(super) io: u64,
    /// Resident memory in bytes.
    pub(super) memory: u64,
    pub(super) commands: Vec<String>,
    /// Each data file's modification time, and the position in it if it is open.
    pub(super) files: BTreeMap<PathBuf, (Option<SystemTime>, u64)>,
}

impl Usage {
    pub(super) fn of(pids: &[i32], paths: &Paths) -> Result<Self, ReadError> {
        let files = files_below(&paths.data)
            .into_iter()
            .filter(|(path, _)| is_data(path));
        let mut usage = Self {
            files: files.map(|(path, at)| (path, (Some(at), 0))).collect(),
            ..Self::default()
        };
        for pid in pids {
            match usage.add(*pid, paths).optional() {
                // A process without a command line is exiting, and only root can still read it.
                Err(_)
                    if proc::of(*pid)
                        .cmdline()
                        .optional()?
                        .is_none_or(|l| l.is_empty()) => {}
                Err(error) => return Err(error),
                Ok(_) => {}
            }
        }
        Ok(usage)
    }

    fn add(&mut self, pid: i32, paths: &Paths) -> Result<(), ReadError> {
        let process = proc::of(pid);
        let stat = process.stat()?;
        self.cpu_ms += stat.cpu_ms();
        self.memory += stat.rss_bytes;
        self.commands.push(process.cmdline()?);
        let io = process.io().optional()?;
        self.io += io.map_or(0, |io| io.rchar + io.wchar + io.read_bytes);
        for fd in process.first_descriptors(MAX_ENTRIES)? {
            let is_log = paths.logs.iter().any(|log| fd.target.starts_with(log));
            if fd.target.is_absolute() && is_data(&fd.target) && !is_log {
                let found = fd.metadata().ok();
                // Workers touch an empty, unlinked file to show their master that they are alive.
                if found
                    .as_ref()
                    .is_some_and(|m| m.nlink() == 0 && m.size() == 0)
                {
                    continue;
                }
                let changed = found.and_then(|m| m.modified().ok());
                let position = fd.info().optional()?.map_or(0, |info| info.position);
                self.files.insert(fd.target, (changed, position));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_line_does_not_make_the_old_ones_recent() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let text = "10:00:00 LOG:  redo starts at 0/1\n11:00:00 ERROR:  permission denied\n";
        std::fs::write(log.path(), text).unwrap();
        let paths = Paths {
            data: vec![],
            logs: vec![log.path().to_owned()],
        };
        let minutes = |n: u64| Duration::from_secs(60 * n);
        let lines = |max_age| paths.recent_lines(minutes(10), max_age, 20);
        assert_eq!(lines(minutes(10)), ["11:00:00 ERROR:  permission denied"]);
        assert_eq!(lines(Duration::MAX).len(), 2);
    }
}
