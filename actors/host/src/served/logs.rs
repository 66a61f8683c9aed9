//! Finds and reads the files that may be a service's access logs. Everything here blocks.

use super::MAX_POLL_BYTES;
use super::formats::Format;
use crate::proc::{self, Descriptor, View};
use crate::{path, proxy_config};
use std::collections::BTreeSet;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

const MAX_CONFIG_FILES: usize = 200;
const SERVERS: [&str; 4] = ["nginx", "apache2", "httpd", "haproxy"];

/// Returns whether a file's name says that it is an access log.
pub(super) fn is_named(log: &Path) -> bool {
    log.file_name()
        .is_some_and(|name| name.to_string_lossy().contains("access"))
}

/// Returns the logs among the open files of a process.
pub(super) fn written(pid: i32, open: &[Descriptor]) -> BTreeSet<PathBuf> {
    let is_log = |fd: &&Descriptor| {
        let is_in_log_directory = fd.target.iter().any(|part| part == "log" || part == "logs");
        (fd.number <= 2 || is_in_log_directory || is_named(&fd.target))
            && fd.target.is_absolute()
            && fd.is_writable()
            && path::is_file(&fd.target)
    };
    match proc::of(pid).shares(View::Root) {
        Ok(true) => open
            .iter()
            .filter(is_log)
            .map(|fd| fd.target.clone())
            .collect(),
        _ => BTreeSet::new(),
    }
}

/// Returns the formats in a web server's configuration directory.
pub(super) fn formats(server: &proc::Process) -> Vec<Format> {
    if !SERVERS.contains(&server.name.as_str()) {
        return vec![];
    }
    let command = proc::of(server.pid).cmdline().unwrap_or_default();
    let mut words = command
        .split(' ')
        .skip_while(|word| !["-c", "-f"].contains(word));
    let mut files = Vec::from_iter(words.nth(1).map(PathBuf::from));
    for entry in path::list(Path::new("/etc").join(&server.name))
        .into_iter()
        .flatten()
    {
        if !entry.to_string_lossy().ends_with("-available") {
            files.extend(
                path::list(&entry)
                    .into_iter()
                    .flatten()
                    .take(MAX_CONFIG_FILES),
            );
            files.insert(0, entry);
        }
    }
    let texts = files
        .iter()
        .take(MAX_CONFIG_FILES)
        .map(|file| proxy_config::read(file));
    Format::all_in(
        &Vec::from_iter(texts.filter(|text| text.contains("ormat") || text.contains("CustomLog")))
            .join("\n"),
    )
}

/// The position in a log. The file is opened for each read, so a rotated one is never held open.
#[derive(Debug, Default)]
pub(super) struct Tail {
    /// The inode and the offset, after the first read.
    position: Option<(u64, u64)>,
    /// Whether a line was a request.
    pub(super) has_requests: bool,
}

impl Tail {
    pub(super) fn is_new(&self) -> bool {
        self.position.is_none()
    }

    /// Returns the newest of the complete lines since the last read, and how many times more there were.
    pub(super) fn read(&mut self, log: &Path) -> std::io::Result<(String, f64)> {
        let known = *self.position.get_or_insert_default();
        if path::identify(log).is_ok_and(|m| (m.ino(), m.len()) == known) {
            return Ok((String::new(), 1.0));
        }
        let file = path::open(log)?;
        let (inode, length) = file.metadata().map(|m| (m.ino(), m.len()))?;
        let offset = if known.0 == inode && known.1 <= length {
            known.1
        } else {
            0
        };
        let from = offset.max(length.saturating_sub(MAX_POLL_BYTES as u64));
        let mut bytes = vec![0; (length - from) as usize];
        let count = file.read_at(&mut bytes, from)?;
        let end = bytes[..count]
            .iter()
            .rposition(|b| *b == b'\n')
            .map_or(0, |at| at + 1);
        self.position = Some((inode, from + end as u64));
        let start = bytes[..end]
            .iter()
            .position(|b| *b == b'\n')
            .filter(|_| from > offset)
            .map_or(0, |at| at + 1);
        let weight = ((length - offset) as f64 / MAX_POLL_BYTES as f64).max(1.0);
        Ok((
            String::from_utf8_lossy(&bytes[start..end]).into_owned(),
            weight,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn it_follows_rotation_and_samples_a_flood() {
        let directory = tempfile::tempdir().unwrap();
        let (log, mut tail) = (directory.path().join("access.log"), Tail::default());
        let mut after = |text: &str| {
            let file = std::fs::File::options()
                .append(true)
                .create(true)
                .open(&log);
            file.unwrap().write_all(text.as_bytes()).unwrap();
            tail.read(&log).unwrap()
        };
        assert_eq!(after("one\ntw").0, "one\n");
        assert_eq!(after("o\n").0, "two\n");
        std::fs::rename(&log, log.with_extension("1")).unwrap();
        assert_eq!(after("renamed and new\n").0, "renamed and new\n");
        std::fs::write(&log, "").unwrap();
        assert_eq!(after("truncated\n").0, "truncated\n");
        let (text, weight) = after(&"some line\n".repeat(4 * MAX_POLL_BYTES));
        assert!(text.len() <= MAX_POLL_BYTES && text.lines().all(|line| line == "some line"));
        assert_eq!(weight, 40.0);
    }
}
