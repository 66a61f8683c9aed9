//! Reads a service's resource usage, data files and log files.

use super::{Subject, Unit};
use crate::actions::process;
use hale_host::path::{self, Last};
use hale_host::proc::usage::field;
use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// How many directory entries are read in one observation.
const MAX_ENTRIES: usize = 2000;
/// How much of a log's end is read.
const TAIL_BYTES: u64 = 16 << 10;

/// Where a service keeps its data and logs.
pub(super) struct Paths {
    data: Vec<PathBuf>,
    logs: Vec<PathBuf>,
}

impl Paths {
    pub(super) fn of(subject: &Subject, unit: &Unit) -> Self {
        let names = subject.service.iter().map(hale_model::ServiceName::as_str);
        let state = names.chain(unit.list("StateDirectory"));
        let state = state.map(|name| Path::new("/var/lib").join(name));
        let named = subject.fact("data_dir").into_iter();
        let named = named
            .chain([unit.get("WorkingDirectory")])
            .map(PathBuf::from);
        let logs = ["log_path", "log_dir"]
            .into_iter()
            .filter_map(|f| subject.fact(f));
        Self {
            // A top-level directory is shared with other programs.
            data: state
                .chain(named)
                .filter(|p| p.components().count() > 2)
                .collect(),
            logs: logs.map(PathBuf::from).collect(),
        }
    }

    /// Returns the last lines of each log that was written within `recent`.
    pub(super) fn recent_lines(&self, recent: Duration, lines: usize) -> Vec<String> {
        let is_recent = |at: &SystemTime| at.elapsed().is_ok_and(|age| age < recent);
        let logs = files_below(&self.logs)
            .into_iter()
            .filter(|(_, at)| is_recent(at));
        logs.filter_map(|(path, _)| tail(&path, lines))
            .flatten()
            .collect()
    }
}

fn tail(path: &Path, lines: usize) -> Option<Vec<String>> {
    let mut file = path::open(path).ok()?;
    let from = file.metadata().ok()?.len().saturating_sub(TAIL_BYTES);
    file.seek(SeekFrom::Start(from)).ok()?;
    let mut bytes = vec![];
    file.take(TAIL_BYTES).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    Some(text.lines().rev().take(lines).map(str::to_owned).collect())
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
                let room = MAX_ENTRIES.saturating_sub(queue.len());
                queue.extend(entries.take(room).map(|entry| path.join(entry.file_name())));
            }
            Ok(found) if found.is_file() => files.extend(found.modified().map(|at| (path, at))),
            _ => {}
        }
    }
    files
}

fn is_data(path: &Path) -> bool {
    let name = path.to_string_lossy().to_ascii_lowercase();
    let others = [
        "/dev/",
        "/proc/",
        "/sys/",
        "/run/",
        "/var/log/",
        "/usr/",
        "/etc/",
    ];
    let logs = [".log", ".err", ".out", ".pid", "_log", "/log/", "/logs/"];
    !others.iter().any(|root| name.starts_with(root))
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
    pub(super) fn of(pids: &[i32], paths: &Paths) -> Self {
        let files = files_below(&paths.data)
            .into_iter()
            .filter(|(path, _)| is_data(path));
        let mut usage = Self {
            files: files.map(|(path, at)| (path, (Some(at), 0))).collect(),
            ..Self::default()
        };
        for pid in pids {
            let read =
                |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default();
            let io = read("io");
            usage.cpu_ms += process::cpu_ms(*pid);
            usage.io += ["rchar", "wchar", "read_bytes"]
                .map(|f| field(&io, f))
                .iter()
                .sum::<u64>();
            usage.memory += field(&read("status"), "VmRSS") * 1024;
            usage.commands.push(process::cmdline(*pid));
            let open = fs::read_dir(format!("/proc/{pid}/fd"))
                .into_iter()
                .flatten()
                .flatten();
            for fd in open.take(MAX_ENTRIES) {
                let path = fs::read_link(fd.path()).unwrap_or_default();
                let is_log = paths.logs.iter().any(|log| path.starts_with(log));
                if path.is_absolute() && is_data(&path) && !is_log {
                    let info = read(&format!("fdinfo/{}", fd.file_name().to_string_lossy()));
                    let changed = fs::metadata(fd.path()).and_then(|m| m.modified());
                    usage
                        .files
                        .insert(path, (changed.ok(), field(&info, "pos")));
                }
            }
        }
        usage
    }
}
