//! Finds the settings and the log files of a running PostgreSQL server.

use crate::discovery::servers::Server;
use hale_host::path;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// Of a directory with more files, only the current one is followed.
const MAX_DIRECTORY_FILES: usize = 50;
const MAX_LIST_BYTES: u64 = 4_096;

/// Returns the entry of `[[telemetry.postgres]]` that monitors a server.
pub(crate) fn section(server: &Server) -> Value {
    let (port, user) = (server.port(), &server.account);
    match server.socket().and_then(Path::parent) {
        Some(directory) => {
            let host = directory.to_string_lossy();
            json!({ "host": host, "port": port, "user": user, "peer": true })
        }
        None => json!({ "host": server.address().map(|a| a.ip()), "port": port, "user": user }),
    }
}

pub(crate) fn postgres_port(socket: &Path) -> Option<u16> {
    let name = socket.file_name()?.to_str()?;
    name.strip_prefix(".s.PGSQL.")?.parse().ok()
}

/// Returns the file to which PostgreSQL's logging collector writes.
pub(crate) fn collector_file(data_dir: &Path) -> Option<String> {
    let path = data_dir.join("current_logfiles");
    let file = path::open(path).ok()?.take(MAX_LIST_BYTES);
    let mut lines = BufReader::new(file).lines().map_while(Result::ok);
    lines.find_map(|line| Some(line.strip_prefix("stderr ")?.to_owned()))
}

/// Returns a pattern that also matches the collector's later files, which have new names.
pub(crate) fn with_successors(file: PathBuf) -> PathBuf {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let entries = file.parent().and_then(|dir| path::list(dir).ok());
    let is_small = entries.is_some_and(|mut e| e.nth(MAX_DIRECTORY_FILES).is_none());
    if is_small && name.starts_with("postgresql-") && name.ends_with(".log") {
        return file.with_file_name("postgresql-*.log");
    }
    file
}
