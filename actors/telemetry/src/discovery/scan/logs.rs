//! Finds a server's error logs. A file counts only if the server has it open for writing or owns
//! it, so that a server cannot make Hale read a file that the server could not read itself.

use super::endpoints::OpenFiles;
use crate::discovery::servers::{Kind, Server};
use crate::sources::postgres::discovery::{collector_file, with_successors};
use crate::sources::redis::discovery::redis_logfile;
use hale_host::path::{self, Control, Last};
use hale_host::proc::{self, Descriptor, ProcessDir};
use rustix::fs::OFlags;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const MAX_LOGS: usize = 4;

/// Returns the paths or patterns of the error logs.
pub(super) fn find(
    server: &Server,
    process: ProcessDir,
    uid: u32,
    open: Option<&OpenFiles>,
) -> Vec<String> {
    let is_owned = |path: &PathBuf| {
        let found = path::resolve_for(&Control::of_user(uid), path, Last::Keep);
        found.is_ok_and(|f| f.metadata().is_ok_and(|m| m.is_file() && m.uid() == uid))
    };
    let directory = process.cwd().ok();
    let resolve = |name: String| Some(directory.clone().unwrap_or_default().join(name));
    let packaged = || server.kind.packaged_logs().iter().map(PathBuf::from);
    let named = match server.kind {
        Kind::Postgres => directory
            .as_deref()
            .and_then(collector_file)
            .and_then(resolve),
        Kind::Redis => match server.address().and_then(redis_logfile) {
            Some(name) => resolve(name),
            None => packaged().find(is_owned),
        },
        Kind::Mysql | Kind::Nginx => None,
    };
    let named = named.filter(is_owned).filter(|path| is_plain(path));
    let mut logs: Vec<PathBuf> = match (named, open) {
        (Some(file), _) if server.kind == Kind::Postgres => vec![with_successors(file)],
        (Some(file), _) => vec![file],
        (None, Some(open)) => written_logs(server.kind, open).collect(),
        (None, None) => {
            let exists = |path: &PathBuf| path.parent().is_some_and(Path::is_dir);
            packaged().filter(exists).take(1).collect()
        }
    };
    logs.sort();
    logs.dedup();
    let logs = logs.into_iter().take(MAX_LOGS);
    logs.filter_map(|path| path.into_os_string().into_string().ok())
        .collect()
}

/// Returns the logs among an application's open files, without access and audit logs.
pub(in crate::discovery) fn of_application(open: &[Descriptor]) -> Vec<String> {
    let is_log = |fd: &&Descriptor| {
        let name = fd.target.file_name().unwrap_or_default().to_string_lossy();
        // Storage engines also append to files that are called `*.log`.
        let is_in_log_directory = fd.target.iter().any(|part| part == "log" || part == "logs");
        let appends = || {
            fd.info()
                .is_ok_and(|info| info.flags.contains(OFlags::APPEND))
        };
        name.strip_suffix(".log")
            .is_some_and(|stem| stem.contains(char::is_alphabetic))
            && !["access", "audit"].iter().any(|word| name.contains(word))
            && is_plain(&fd.target)
            && fd.is_writable()
            && (fd.number <= 2 || (is_in_log_directory || name.contains("error")) && appends())
    };
    let logs = open
        .iter()
        .filter(is_log)
        .filter_map(|fd| fd.target.to_str());
    let logs: BTreeSet<&str> = logs.collect();
    logs.into_iter().take(MAX_LOGS).map(str::to_owned).collect()
}

/// Returns the files that receive the server's messages, unless they also receive Hale's.
fn written_logs(kind: Kind, open: &OpenFiles) -> impl Iterator<Item = PathBuf> {
    let messages = if kind == Kind::Redis { 1 } else { 2 };
    let own = [1, 2].map(|fd| proc::own().descriptor(fd).ok());
    let is_log = move |(fd, path): &&(i32, PathBuf)| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_error_log = kind == Kind::Nginx && name.contains("error");
        // Between rotation and reopening, the descriptor refers to the renamed file.
        let is_rotated = name.contains(".log.") || name.contains(".log-");
        let is_own = own.iter().flatten().any(|own| own.target == *path);
        (*fd == messages || is_error_log) && !is_rotated && !is_own && path::is_file(path)
    };
    let logs = open.written.iter().filter(is_log);
    logs.map(|(_, path)| path.clone())
        .filter(|path| is_plain(path))
}

/// Returns whether a path is absolute and, as a pattern, matches only itself.
pub(super) fn is_plain(path: &Path) -> bool {
    let text = path.to_string_lossy();
    path.is_absolute() && !text.contains(['*', '?', '[', '{']) && !text.contains(char::is_control)
}
