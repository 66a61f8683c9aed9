//! Finds a server's error logs. A file counts only if the server has it open for writing or owns
//! it, so that a server cannot make Hale read a file that the server could not read itself.

use super::endpoints::OpenFiles;
use crate::discovery::servers::{Kind, Server};
use hale_host::path::{self, Control, Last};
use procfs::process::Process;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const MAX_LOGS: usize = 4;
/// Of a directory with more files, only the current one is followed.
const MAX_DIRECTORY_FILES: usize = 50;
const REDIS_TIMEOUT: Duration = Duration::from_millis(300);
const MAX_ANSWER_BYTES: u64 = 4_096;

/// Returns the paths or patterns of the error logs.
pub(super) fn find(
    server: &Server,
    process: &Process,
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

/// Returns the files that receive the server's messages, unless they also receive Hale's.
fn written_logs(kind: Kind, open: &OpenFiles) -> impl Iterator<Item = PathBuf> {
    let messages = if kind == Kind::Redis { 1 } else { 2 };
    let own = ["/proc/self/fd/1", "/proc/self/fd/2"].map(|fd| std::fs::read_link(fd).ok());
    let is_log = move |(fd, path): &&(i32, PathBuf)| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_error_log = kind == Kind::Nginx && name.contains("error");
        // Between rotation and reopening, the descriptor refers to the renamed file.
        let is_rotated = name.contains(".log.") || name.contains(".log-");
        let is_own = own.iter().flatten().any(|own| own == path);
        (*fd == messages || is_error_log) && !is_rotated && !is_own && path.is_file()
    };
    let logs = open.written.iter().filter(is_log);
    logs.map(|(_, path)| path.clone())
        .filter(|path| is_plain(path))
}

/// Returns whether a path is absolute and, as a pattern, matches only itself.
fn is_plain(path: &Path) -> bool {
    let text = path.to_string_lossy();
    path.is_absolute() && !text.contains(['*', '?', '[', '{']) && !text.contains(char::is_control)
}

/// Returns the file to which PostgreSQL's logging collector writes.
fn collector_file(data_dir: &Path) -> Option<String> {
    let path = data_dir.join("current_logfiles");
    let file = path::open(path).ok()?.take(MAX_ANSWER_BYTES);
    let mut lines = BufReader::new(file).lines().map_while(Result::ok);
    lines.find_map(|line| Some(line.strip_prefix("stderr ")?.to_owned()))
}

/// Returns a pattern that also matches the collector's later files, which have new names.
fn with_successors(file: PathBuf) -> PathBuf {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let entries = file.parent().and_then(|dir| path::list(dir).ok());
    let is_small = entries.is_some_and(|mut e| e.nth(MAX_DIRECTORY_FILES).is_none());
    if is_small && name.starts_with("postgresql-") && name.ends_with(".log") {
        return file.with_file_name("postgresql-*.log");
    }
    file
}

/// Asks Redis for its log file, which it opens only to write a line. Fails if it needs a password.
fn redis_logfile(address: SocketAddr) -> Option<String> {
    let mut stream = TcpStream::connect_timeout(&address, REDIS_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(REDIS_TIMEOUT)).ok()?;
    stream.write_all(b"CONFIG GET logfile\r\n").ok()?;
    let mut answer = [0; MAX_ANSWER_BYTES as usize];
    let length = stream.read(&mut answer).ok()?;
    // `*2`, `$7`, `logfile`, `$LENGTH`, the value.
    let answer = str::from_utf8(&answer[..length]).ok()?;
    Some(answer.strip_prefix("*2")?.lines().nth(4)?.to_owned())
}
